//! Properties that must hold for every SDK on a server that requires a login.

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::sdk::judge::{Instance, Judge};
use nacre_testkit::http::{self, metric, send, send_ok};
use nacre_testkit::server::Server;

/// Lifetime of tokens that must expire during the test, in seconds.
const SHORT_S: u32 = 2;
/// Lifetime of tokens that an SDK renews during the test, in seconds.
const RENEWED_S: u32 = 20;
/// Lifetime of tokens that must not expire, in seconds.
const LONG_S: u32 = 18_000;
/// The retry interval. More frequent logins would be throttled as password guessing.
const TRY_AGAIN: Duration = Duration::from_millis(250);
/// Java checks every 5 s whether to log in again, Rust every 30 s. After a rejection Java waits 60
/// s.
const RECOVERS_WITHIN: Duration = Duration::from_secs(100);

const NAME: &str = "judge";
const PASSWORD: &str = "the-judges-own";
const RIGHT: &str = "role=worker&resource=public:*:*&action=rw";

/// The SDK logs in, is denied without the permission, and works as soon as it has it. Then, on a
/// server with short-lived tokens, its password is changed and its token expires. Once the password
/// is valid again, the SDK recovers by itself.
pub fn logs_in_is_refused_and_recovers(sdk: &str) {
    let town_hall = TownHall::open(LONG_S);
    let mut judge = Judge::connect_as(sdk, &town_hall.server, NAME, PASSWORD);
    let instance = Instance::new(1, "guarded");
    let refused = judge.try_register("orders", &instance);
    assert!(refused.is_err(), "{sdk} does not say that it was refused");
    assert!(!town_hall.lists("orders"), "{sdk} registered without a right");
    town_hall.must("POST", "permission", RIGHT);
    judge.try_register("orders", &instance).expect("a right counts at once");
    assert!(town_hall.lists("orders"));

    let town_hall = TownHall::open(SHORT_S);
    town_hall.must("POST", "permission", RIGHT);
    judge.join(&town_hall.server, NAME, PASSWORD);
    until(sdk, "works with its right", || judge.try_register("orders", &instance).is_ok());
    town_hall.set_password("another-one");
    let wrong = r#"nacre_passwords_total{outcome="wrong"}"#;
    if sdk.starts_with("java") {
        // After a rejection Java waits a minute, so the test sends no request until Java has tried
        // to log in.
        until(sdk, "logs in again", || town_hall.metric(wrong) > 0.0);
        town_hall.set_password(PASSWORD);
        let right = r#"nacre_passwords_total{outcome="right"}"#;
        let before = town_hall.metric(right);
        until(sdk, "logs in again", || town_hall.metric(right) > before);
    } else {
        until(sdk, "is refused when its token ended", || {
            judge.try_register("orders", &instance).is_err()
        });
        town_hall.set_password(PASSWORD);
    }
    until(sdk, "recovers", || judge.try_register("orders", &instance).is_ok());
    assert!(town_hall.lists("orders"));
}

/// The SDK's password is set again, which revokes its token and closes its connection. After its
/// next login it registers and subscribes again by itself.
pub fn recovers_from_a_revocation(sdk: &str) {
    let town_hall = TownHall::open(RENEWED_S);
    town_hall.must("POST", "permission", RIGHT);
    let mut judge = Judge::connect_as(sdk, &town_hall.server, NAME, PASSWORD);
    judge.register("orders", &Instance::new(1, "guarded"));
    judge.subscribe("payments");
    town_hall.set_password(PASSWORD);
    let closed = r#"nacre_connections_closed_total{reason="revoked"}"#;
    until(sdk, "is disconnected", || town_hall.metric(closed) > 0.0);
    until(sdk, "registers again", || town_hall.lists("orders"));
    until(sdk, "subscribes again", || town_hall.metric("nacre_subscribers") > 0.0);
}

/// Polls until an SDK has reached a state.
pub fn until(sdk: &str, what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + RECOVERS_WITHIN;
    while !holds() {
        assert!(Instant::now() < deadline, "{sdk} {what}: not within {RECOVERS_WITHIN:?}");
        std::thread::sleep(TRY_AGAIN);
    }
}

/// A server that requires a login. The administrator logs in for each request.
struct TownHall {
    server: Server,
}

impl TownHall {
    /// Creates a user with a role that has no permission yet.
    fn open(token_s: u32) -> Self {
        let ttl = format!("nacos.core.auth.plugin.nacos.token.expire.seconds={token_s}");
        let arguments = ["-D", "nacos.core.auth.enabled=true", "-D", &ttl];
        let town_hall = Self { server: Server::start_with(&arguments) };
        let first = "/nacos/v3/auth/user/admin?password=mayor";
        send_ok(&town_hall.server, "POST", first);
        town_hall.must("POST", "user", &format!("username={NAME}&password={PASSWORD}"));
        town_hall.must("POST", "role", &format!("username={NAME}&role=worker"));
        town_hall
    }

    /// One series of the metrics by its full name; 0 when it is not there.
    fn metric(&self, series: &str) -> f64 {
        metric(&self.server, series).unwrap_or_default()
    }

    fn set_password(&self, password: &str) {
        self.must("PUT", "user", &format!("username={NAME}&newPassword={password}"));
    }

    fn must(&self, method: &str, what: &str, form: &str) {
        let (status, text) = self.ask(method, &format!("/nacos/v3/auth/{what}?{form}"));
        assert_eq!(status, 200, "{method} {what}: {text}");
    }

    /// Whether the service has instances.
    fn lists(&self, service: &str) -> bool {
        let query = format!("serviceName={service}&groupName=JUDGED");
        let (status, text) = self.ask("GET", &format!("/nacos/v1/ns/instance/list?{query}"));
        assert_eq!(status, 200, "{text}");
        let list: Value = serde_json::from_str(&text).expect("a list is JSON");
        list["hosts"].as_array().is_some_and(|hosts| !hosts.is_empty())
    }

    /// One request as administrator: status and body. Logs in each time, since tokens expire so
    /// soon.
    fn ask(&self, method: &str, target: &str) -> (u16, String) {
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
