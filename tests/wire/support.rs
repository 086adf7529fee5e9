//! Shared helpers: servers, clients, metrics, and waits with a timeout.

use nacre_client::{CallResponse, Client, ClientError, Profile, ServiceName};
use nacre_testkit::http::{get_text, send_ok};
use nacre_testkit::server::Server;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

pub use nacre_testkit::grpc::{client, client_as, config_client, expect_push};
pub use nacre_testkit::wait::{WAIT, until};

/// How long a test waits to confirm that no push arrives: six times the push latency under load.
pub const QUIET: Duration = Duration::from_millis(300);
/// The server measures a delay in whole milliseconds from the start of the event-loop iteration
/// that received the request, so a delayed message may arrive this much earlier.
const TIMER_TOLERANCE: Duration = Duration::from_millis(20);

pub fn assert_elapsed(elapsed: Duration, min: Duration) {
    assert!(elapsed + TIMER_TOLERANCE >= min, "{elapsed:?}, not {min:?}");
}

/// A server with default settings, shared by the running tests and killed when the last one ends.
/// Tests use unique service names, so that they do not disturb each other.
pub fn shared_server() -> Arc<Server> {
    static SHARED: Mutex<Weak<Server>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    shared.upgrade().unwrap_or_else(|| {
        let server = Arc::new(Server::start());
        nacre_testkit::failure::share(server.home());
        *shared = Arc::downgrade(&server);
        server
    })
}

/// Connects without the bidirectional stream and its setup, so only unary calls are possible.
pub fn unary_client(server: &Server) -> Client {
    client_as(server, Profile { setup: false, ..Profile::default() })
}

/// A service in the default namespace. `name` must be unique among the tests of this process.
pub fn service(name: &str) -> ServiceName {
    ServiceName::public(name)
}

/// A response's type, `resultCode`, `errorCode` and message.
pub fn summary(response: &CallResponse) -> (String, i64, i64, String) {
    let body = response.json().expect("a JSON response");
    let number = |key: &str| body[key].as_i64().expect("a number");
    let text = body["message"].as_str().unwrap_or_default().to_owned();
    (response.kind.clone(), number("resultCode"), number("errorCode"), text)
}

pub fn expected_outcome(
    kind: &str,
    result: i64,
    error: i64,
    text: &str,
) -> (String, i64, i64, String) {
    (kind.to_owned(), result, error, text.to_owned())
}

pub fn call(client: &Client, kind: &str, body: &Value) -> CallResponse {
    client.call_raw(kind, body.to_string().as_bytes(), &[]).expect("a response")
}

pub fn publish_config(client: &Client, data_id: &str, content: &str) {
    let body = json!({"dataId": data_id, "group": "G", "tenant": "", "content": content});
    let response = call(client, "ConfigPublishRequest", &body).json().expect("JSON");
    assert_eq!(response, json!({"resultCode": 200, "errorCode": 0, "success": true}));
}

#[track_caller]
pub fn get_data(server: &Server, path: &str) -> Value {
    send_ok(server, "GET", path).data()
}

pub fn metrics(server: &Server) -> String {
    get_text(server.http_port(), "/nacos/actuator/prometheus").expect("the metrics page")
}

/// Returns the value of a metric series, or 0 if it is absent. `series` includes the labels.
pub fn metric(server: &Server, series: &str) -> f64 {
    let page = metrics(server);
    let line = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.map_or(0.0, |value| value.parse().expect("a number"))
}

/// Waits until a metric series is at least `min`. Cores update their metrics every 100 ms.
pub fn until_metric(server: &Server, series: &str, min: f64) {
    until(series, || metric(server, series) >= min);
}

/// Returns a metric's value once it has been unchanged for a second (ten metric refreshes).
pub fn stable_metric(server: &Server, series: &str) -> f64 {
    let mut last = metric(server, series);
    until(series, || {
        std::thread::sleep(Duration::from_secs(1));
        let before = std::mem::replace(&mut last, metric(server, series));
        before == last
    });
    last
}

/// A client that stops reading for less than this stays connected: the server sends a detection
/// request after 20 s of silence, and closes a connection whose output is blocked for 30 s.
pub const SAFE_PAUSE: Duration = Duration::from_secs(19);

/// Resumes a client that has not read since `paused`, and asserts that it gets the final state.
/// After a pause longer than [`SAFE_PAUSE`], being disconnected is also accepted.
pub fn assert_caught_up_or_ejected(client: &Client, paused: Instant, port: i64) {
    let paused = paused.elapsed();
    client.resume_reading();
    let last =
        client.wait_for_push(WAIT, |info| info.hosts.first().is_some_and(|host| host.port == port));
    match last {
        Ok(_) => {}
        Err(ClientError::Closed(_)) if paused > SAFE_PAUSE => {}
        Err(error) => panic!("paused for {paused:?}: {error}"),
    }
}
