//! A 1.x client whose removal time is shorter than the default heartbeat interval.

use nacre_testkit::http::{get_json, send_ok};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use std::time::{Duration, Instant};

const INSTANCE: &str = "/nacos/v1/ns/instance";
const ADDRESS: &str = "serviceName=orders&ip=127.0.0.1&port=8080";
const TIMEOUTS: &str = "metadata=preserved.heart.beat.interval=300,\
                        preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=1000";

#[test]
fn client_that_registers_again_is_kept_for_the_interval_that_it_was_sent() {
    let server = Server::start();
    let register = || send_ok(&server, "POST", &format!("{INSTANCE}?{ADDRESS}&{TIMEOUTS}"));
    let is_removed = || {
        let list = get_json(&server, &format!("{INSTANCE}/list?serviceName=orders"));
        list["hosts"].as_array().expect("hosts").is_empty()
    };
    register();
    until("the pause removes the instance", is_removed);

    let sent_at = Instant::now();
    let response = send_ok(&server, "PUT", &format!("{INSTANCE}/beat?{ADDRESS}")).json();
    assert_eq!(response["code"], 20_404);
    register();

    // The Java SDK now sleeps for the interval in that response.
    let interval = Duration::from_millis(response["clientBeatInterval"].as_u64().expect("a time"));
    until("a client that stays silent is removed", is_removed);
    assert!(sent_at.elapsed() > interval, "removed after {:?}", sent_at.elapsed());
}
