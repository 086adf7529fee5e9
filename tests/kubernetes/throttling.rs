//! Tests of API server throttling and overload. A plain HTTP proxy injects the error responses and
//! forwards all other requests to the real server.

use crate::kubernetes::incoming::{IMPORT, wait_for_instances};
use crate::kubernetes::support::{Namespace, until, wait_for_alert, wait_for_log};
use nacre_testkit::http::mock::{CLOSE, MockServer};
use serde_json::json;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The times at which the proxy received list and watch requests for Kubernetes Services.
type RequestTimes = Arc<Mutex<Vec<Instant>>>;

enum Reply {
    Forward,
    /// Responds with this status and these headers, without a body.
    Status(u16, &'static [(&'static str, &'static str)]),
    NoResponse,
}

/// Starts the proxy. `reply` decides the response to each request for Services, given its index and
/// whether it is a watch. Forwarded watches end immediately.
fn start_proxy(kube: &Namespace, reply: fn(usize, bool) -> Reply) -> RequestTimes {
    let (api, arrivals) = (kube.api, RequestTimes::default());
    let (shared, mut held) = (arrivals.clone(), Vec::new());
    let proxy = MockServer::start(move |request| {
        let path = &request.target;
        let is_watch = path.contains("watch=true");
        let reply = match path.contains("/services") {
            true => {
                let mut arrivals = shared.lock().unwrap();
                arrivals.push(Instant::now());
                reply(arrivals.len() - 1, is_watch)
            }
            false => Reply::Forward,
        };
        match reply {
            Reply::NoResponse => held.push(request.stream.try_clone().expect("clone the socket")),
            Reply::Status(status, headers) => {
                request.respond_with(status, &[headers, &[CLOSE]].concat(), "")
            }
            Reply::Forward if is_watch => request.respond_with(200, &[CLOSE], ""),
            Reply::Forward => {
                request.respond_with(200, &[CLOSE], &api.request("GET", path, None).1.to_string())
            }
        }
    });
    let server = format!("http://127.0.0.1:{}", proxy.port());
    kube.write_kubeconfig(json!({ "server": server }), &json!({}));
    arrivals
}

/// Waits for request `number` (from 0), and returns how long after the first request it arrived.
fn time_until_nth_request(arrivals: &RequestTimes, number: usize) -> Duration {
    until("the request arrives", || arrivals.lock().unwrap().len() > number);
    let arrivals = arrivals.lock().unwrap();
    arrivals[number] - arrivals[0]
}

#[test]
fn request_is_retried_only_after_the_retry_after_delay() {
    let Some(kube) = Namespace::create() else { return };
    kube.add_service("orders", &["192.0.2.1"]);
    let arrivals = start_proxy(&kube, |number, _| match number {
        0 => Reply::Status(429, &[("Retry-After", "3")]),
        _ => Reply::Forward,
    });
    let node = kube.start_node(&IMPORT);
    wait_for_instances(node.http_port(), "orders", &["192.0.2.1"]);
    assert!(time_until_nth_request(&arrivals, 1) > Duration::from_millis(2_900));
    wait_for_log(&node, "HTTP 429");
}

#[test]
fn watches_that_end_immediately_are_reopened_with_backoff() {
    let Some(kube) = Namespace::create() else { return };
    let arrivals = start_proxy(&kube, |_, _| Reply::Forward);
    let _node = kube.start_node(&IMPORT);
    // Expect a list, a watch and four retries (after 0.25, 0.5, 1 and 2 s), or a 1 s watch.
    assert!(time_until_nth_request(&arrivals, 5) > Duration::from_millis(1_500));
}

#[test]
fn repeatedly_expiring_watch_is_relisted_with_backoff() {
    let Some(kube) = Namespace::create() else { return };
    let arrivals = start_proxy(&kube, |_, is_watch| match is_watch {
        true => Reply::Status(410, &[]),
        false => Reply::Forward,
    });
    let node = kube.start_node(&IMPORT);
    assert!(time_until_nth_request(&arrivals, 6) > Duration::from_millis(1_500));
    wait_for_alert(&node, "HTTP 410");
}

#[test]
fn a_request_without_a_response_times_out() {
    let Some(kube) = Namespace::create() else { return };
    start_proxy(&kube, |_, is_watch| if is_watch { Reply::NoResponse } else { Reply::Forward });
    wait_for_alert(&kube.start_node(&IMPORT), "no response within 15s");
}
