//! Tests that one subscriber that stops reading does not affect a thousand others.

use crate::wire::support::*;
use nacre_client::{Client, Profile, connect_many_clients, instance};
use nacre_testkit::server::Server;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SUBSCRIBERS: usize = 1_000;
/// Instance changes per round. The rounds are: warm-up, all clients reading, one client paused.
const CHANGES_PER_ROUND: u16 = 40;
/// How much more memory the server may use with a paused client than without. It buffers under 1
/// MiB for the client, and the allocator makes identical rounds differ by 1.6 MiB.
const GROWTH_BYTES_MAX: u64 = 3 << 20;
/// How long to wait for a push; enough for a debug build on two shared cores.
const PUSH_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn one_paused_subscriber_does_not_affect_the_others() {
    let server = Server::start();
    let publisher = client(&server);
    let service = service("thousand");
    let all =
        connect_many_clients(server.grpc_address(), &Profile::default(), SUBSCRIBERS).unwrap();
    for subscriber in &all {
        subscriber.subscribe(&service, "").unwrap();
    }
    let padding = "x".repeat(900);
    let (slow, others) = all.split_last().unwrap();
    let run_round = |number: u16, subscribers: &[Arc<Client>]| {
        let before = server.anonymous_rss_bytes();
        let last = number * CHANGES_PER_ROUND;
        for port in last - CHANGES_PER_ROUND + 1..=last {
            let instance = instance("10.0.0.1", port, &[("p", &padding)]);
            publisher.register(&service, &instance).unwrap();
        }
        let started_at = Instant::now();
        wait_for_push_with_port(subscribers, last);
        let growth = server.anonymous_rss_bytes().saturating_sub(before);
        println!("{SUBSCRIBERS}: {:?} after the last change, {growth} bytes", started_at.elapsed());
        growth
    };
    run_round(1, &all);
    let without = run_round(2, &all);
    slow.pause_reading();
    let paused = Instant::now();
    let with = run_round(3, others);
    assert!(with <= without + GROWTH_BYTES_MAX, "{with} bytes, {without} without it");
    assert_caught_up_or_ejected(slow, paused, i64::from(3 * CHANGES_PER_ROUND));
}

fn wait_for_push_with_port(subscribers: &[Arc<Client>], port: u16) {
    for subscriber in subscribers {
        let has_port = |info: &nacre_proto::client::ServiceInfo| {
            info.hosts.first().is_some_and(|host| host.port == i64::from(port))
        };
        subscriber.wait_for_push(PUSH_TIMEOUT, has_port).unwrap();
    }
}
