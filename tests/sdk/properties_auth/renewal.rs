//! The Java config clients that have no thread left to renew their token.

use super::{AuthServer, NAME, PASSWORD, PERMISSION, until};
use crate::sdk::driver::SdkDriver;
use nacre_testkit::prepared::can_run_sdk_driver;
use serde_json::{Value, json};

/// The token is overdue in its last three seconds.
const TTL_S: u32 = 40;

fn connect(sdk: &str, auth: &AuthServer, options: String) -> SdkDriver {
    let mut driver = SdkDriver::start_with(sdk, &[("JAVA_TOOL_OPTIONS".to_owned(), options)]);
    let login = json!({"server": auth.server.address(), "username": NAME, "password": PASSWORD});
    driver.call_ok("connect_config", login);
    driver
}

fn find_problem(auth: &AuthServer, kind: &str) -> Option<Value> {
    let (_, text) = auth.request("GET", "/nacos/v3/console/nacre/problems");
    let list: Value = serde_json::from_str(&text).expect("JSON");
    list["data"]["rows"].as_array().expect("rows").iter().find(|it| it["kind"] == kind).cloned()
}

fn is_reported_with_a_remedy_that_works(sdk: &str, cpus: u8) {
    if !can_run_sdk_driver(sdk) {
        return;
    }
    let auth = AuthServer::start(TTL_S);
    auth.request_ok("POST", "permission", PERMISSION);
    let host = format!("-XX:ActiveProcessorCount={cpus}");
    let logins = || auth.metric(r#"nacre_passwords_total{outcome="right"}"#);

    let mut driver = connect(sdk, &auth, host.clone());
    let read = json!({"data_id": "app", "group": "JUDGED"});
    driver.call_ok("get", read.clone());
    until(sdk, "is denied", || driver.call("get", read.clone()).is_err());
    drop(driver);

    let overdue = find_problem(&auth, "overdue-token").expect("a report before the expiry");
    let expired = find_problem(&auth, "expired-token").expect("a report after the expiry");
    let option = overdue["jvmOption"].as_str().expect("a remedy");
    assert_eq!(expired["jvmOption"], option);

    let _driver = connect(sdk, &auth, format!("{host} {option}"));
    let before = logins();
    until(sdk, "logs in again", || logins() > before);
}

#[test]
#[ignore = "slow: tests/run --all"]
fn java_3_0_3_on_two_cpus() {
    is_reported_with_a_remedy_that_works("java-3.0.3", 2);
}

#[test]
#[ignore = "slow: tests/run --all"]
fn java_2_0_3_on_one_cpu() {
    is_reported_with_a_remedy_that_works("java-2.0.3", 1);
}
