//! Properties that must hold for every SDK on a server that requires a login.

mod renewal;

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::sdk::driver::{Instance, SdkDriver};
use nacre_testkit::http::{self, metric, send, send_ok};
use nacre_testkit::server::Server;

/// Lifetime of tokens that must expire during the test, in seconds.
const SHORT_TTL_S: u32 = 2;
/// Lifetime of tokens that an SDK renews during the test, in seconds.
const RENEWED_TTL_S: u32 = 20;
const LONG_TTL_S: u32 = 18_000;
/// Pause between attempts. More frequent logins would be throttled as password guessing.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Java retries its login every 5 s, or 60 s after a rejected request; Rust every 30 s.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(100);

const NAME: &str = "judge";
const PASSWORD: &str = "the-judges-own";
const PERMISSION: &str = "role=worker&resource=public:*:*&action=rw";

/// Checks that the SDK is denied until it gets the permission. Then its password is changed and its
/// token expires; once the password is valid again, the SDK must recover by itself.
pub fn logs_in_is_denied_and_recovers(sdk: &str) {
    let auth = AuthServer::start(LONG_TTL_S);
    let mut driver = SdkDriver::connect_as(sdk, &auth.server, NAME, PASSWORD);
    let instance = Instance::new(1, "guarded");
    let denied = driver.try_register("orders", &instance);
    assert!(denied.is_err(), "{sdk} did not report the denial");
    assert!(!auth.has_instances("orders"), "{sdk} registered without permission");
    auth.request_ok("POST", "permission", PERMISSION);
    driver.try_register("orders", &instance).expect("the permission applies immediately");
    assert!(auth.has_instances("orders"));

    let auth = AuthServer::start(SHORT_TTL_S);
    auth.request_ok("POST", "permission", PERMISSION);
    driver.add_client(&auth.server, NAME, PASSWORD);
    until(sdk, "can register", || driver.try_register("orders", &instance).is_ok());
    auth.set_password("another-one");
    let wrong = r#"nacre_passwords_total{outcome="wrong"}"#;
    if sdk.starts_with("java") {
        // The Java SDK delays its next login by a minute if a request is denied, so send none now.
        until(sdk, "logs in again", || auth.metric(wrong) > 0.0);
        auth.set_password(PASSWORD);
        let right = r#"nacre_passwords_total{outcome="right"}"#;
        let before = auth.metric(right);
        until(sdk, "logs in again", || auth.metric(right) > before);
    } else {
        until(sdk, "is denied after its token expires", || {
            driver.try_register("orders", &instance).is_err()
        });
        auth.set_password(PASSWORD);
    }
    until(sdk, "recovers", || driver.try_register("orders", &instance).is_ok());
    assert!(auth.has_instances("orders"));
}

/// Resetting the user's password revokes the SDK's token and closes its connection. After its next
/// login, the SDK registers and subscribes again by itself.
pub fn recovers_from_a_revocation(sdk: &str) {
    let auth = AuthServer::start(RENEWED_TTL_S);
    auth.request_ok("POST", "permission", PERMISSION);
    let mut driver = SdkDriver::connect_as(sdk, &auth.server, NAME, PASSWORD);
    driver.register("orders", &Instance::new(1, "guarded"));
    driver.subscribe("payments");
    auth.set_password(PASSWORD);
    let closed = r#"nacre_connections_closed_total{reason="revoked"}"#;
    until(sdk, "is disconnected", || auth.metric(closed) > 0.0);
    until(sdk, "registers again", || auth.has_instances("orders"));
    until(sdk, "subscribes again", || auth.metric("nacre_subscribers") > 0.0);
}

/// In the observe mode, the SDK works without a login, with a wrong password and without a
/// permission, and the check reports each. Enforcement then fails none of its requests.
pub fn moves_from_observed_to_enforced(sdk: &str) {
    let auth = AuthServer::start_with("nacre.auth.observe=true", LONG_TTL_S);
    let check = || auth.request("GET", "/nacos/v3/auth/enforcement?windowSeconds=1").1;
    let instance = Instance::new(1, "observed");

    let mut anonymous = SdkDriver::connect(sdk, &auth.server);
    anonymous.register("forgotten", &instance);
    until(sdk, "is listed without credentials", || check().contains("no-credentials"));
    anonymous.add_client(&auth.server, "nobody", "unchecked");
    anonymous.register("outdated", &instance);
    until(sdk, "is listed with a failed login", || check().contains("not-logged-in"));
    drop(anonymous);

    let mut driver = SdkDriver::connect_as(sdk, &auth.server, NAME, PASSWORD);
    driver.register("orders", &instance);
    driver.subscribe("payments");
    until(sdk, "is listed without a permission", || check().contains("permission-denied"));

    auth.request_ok("POST", "permission", PERMISSION);
    until(sdk, "is no longer listed", || check().contains(r#""denied":[]"#));
    for namespace in ["public", "*"] {
        auth.request_ok("PUT", "enforcement", &format!("namespaceId={namespace}&enforced=true"));
        let instance = Instance::new(2, namespace);
        driver.register("payments", &instance);
        driver.wait_push("payments", &[instance].into());
    }
}

pub fn until(sdk: &str, what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + RECOVERY_TIMEOUT;
    while !holds() {
        assert!(Instant::now() < deadline, "{sdk} {what}: not within {RECOVERY_TIMEOUT:?}");
        std::thread::sleep(RETRY_INTERVAL);
    }
}

struct AuthServer {
    server: Server,
}

impl AuthServer {
    /// Starts the server, and creates a user with a role that has no permission yet.
    fn start(token_ttl_s: u32) -> Self {
        Self::start_with("nacos.core.auth.enabled=true", token_ttl_s)
    }

    fn start_with(mode: &str, token_ttl_s: u32) -> Self {
        let ttl = format!("nacos.core.auth.plugin.nacos.token.expire.seconds={token_ttl_s}");
        let arguments = ["-D", mode, "-D", &ttl];
        let auth = Self { server: Server::start_with(&arguments) };
        let first = "/nacos/v3/auth/user/admin?password=mayor";
        send_ok(&auth.server, "POST", first);
        auth.request_ok("POST", "user", &format!("username={NAME}&password={PASSWORD}"));
        auth.request_ok("POST", "role", &format!("username={NAME}&role=worker"));
        auth
    }

    /// Returns the value of `series` (a metric name with its labels), or 0 if it is absent.
    fn metric(&self, series: &str) -> f64 {
        metric(&self.server, series).unwrap_or_default()
    }

    fn set_password(&self, password: &str) {
        self.request_ok("PUT", "user", &format!("username={NAME}&newPassword={password}"));
    }

    fn request_ok(&self, method: &str, resource: &str, form: &str) {
        let (status, text) = self.request(method, &format!("/nacos/v3/auth/{resource}?{form}"));
        assert_eq!(status, 200, "{method} {resource}: {text}");
    }

    fn has_instances(&self, service: &str) -> bool {
        let query = format!("serviceName={service}&groupName=JUDGED");
        let (status, text) = self.request("GET", &format!("/nacos/v1/ns/instance/list?{query}"));
        assert_eq!(status, 200, "{text}");
        let list: Value = serde_json::from_str(&text).expect("a list is JSON");
        list["hosts"].as_array().is_some_and(|hosts| !hosts.is_empty())
    }

    /// Sends a request as the administrator. Logs in each time, because tokens are short-lived.
    fn request(&self, method: &str, target: &str) -> (u16, String) {
        const LOGIN: &str = "/nacos/v3/auth/user/login?username=nacos&password=mayor";
        let mut token = Value::Null;
        until("the administrator", "logs in", || {
            let response = send(&self.server, "POST", LOGIN);
            token = serde_json::from_slice(&response.body).unwrap_or_default();
            response.status == 200
        });
        let token = token["accessToken"].as_str().expect("a token");
        let response =
            http::request(&self.server, method, target).header("accessToken", token).send();
        (response.status, response.text().to_owned())
    }
}
