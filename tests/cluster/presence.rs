//! Who is listed, with a bound on both sides: live clients keep their instances and locks through
//! stalls, freezes and restarts, and dead ones lose them in time.

mod clients;
mod heartbeats;
mod proxy_locks;
mod retention;
mod stalls;

use nacre_testkit::http::send_ok;
use nacre_testkit::server::Server;

/// The number of enabled instances, whether they are healthy or not.
fn listed_count(node: &Server, service: &str) -> usize {
    let list = send_ok(node, "GET", &format!("/nacos/v1/ns/instance/list?serviceName={service}"));
    list.json()["hosts"].as_array().expect("instances").len()
}
