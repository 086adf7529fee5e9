//! Replication makes progress on slow links, and does not send data repeatedly.

use nacre_testkit::random::Random;
use nacre_testkit::testbed::network::Link;
use nacre_testkit::testbed::{DEADLINE, STABLE_LEADER, Testbed, wait_for};
use std::time::{Duration, Instant};

const ALL: [usize; 3] = [0, 1, 2];
/// The default of Nacos' `maxContent` setting, the maximum size of a config.
const CONFIG_BYTES_MAX: usize = 10 << 20;

/// Generates config content that compression cannot shrink by more than a quarter.
fn noise(seed: u64, bytes: usize) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut random = Random::new(seed);
    (0..bytes).map(|_| char::from(DIGITS[random.below(64) as usize])).collect()
}

fn assert_payload_sent_once(bed: &Testbed, node: usize, before: u64, payload: usize) {
    let sent = bed.network.bytes_sent_to(node) - before;
    let ratio = sent as f64 / payload as f64;
    println!("node {node} was sent {sent} bytes, {ratio:.2} times the payload");
    assert!((0.7..=1.5).contains(&ratio), "{sent} bytes were sent for a payload of {payload}");
}

fn replicate_large_config(link: Link, bytes: usize) {
    let (bed, [leader, followers @ ..]) = Testbed::start_cluster(&[STABLE_LEADER]);
    let large = noise(1, bytes);
    bed.network.set_links(&ALL, &ALL, link);
    bed.publish(leader, "small", "v1");
    let before = followers.map(|node| bed.network.bytes_sent_to(node));
    let started_at = Instant::now();
    let endpoint = bed[leader].endpoint().with_timeout(DEADLINE);
    endpoint.publish("large", &large).expect("the large config is acknowledged");
    println!("{bytes} bytes were acknowledged after {:?}", started_at.elapsed());
    bed.publish(leader, "small", "v2");
    bed.wait_content(&ALL, "small", "v2");
    bed.wait_content(&ALL, "large", &large);
    for (node, before) in followers.into_iter().zip(before) {
        assert_payload_sent_once(&bed, node, before, bytes);
    }
}

#[test]
fn a_large_config_does_not_block_later_writes_at_100_mbit() {
    replicate_large_config(Link { bits_per_second: Some(100_000_000), ..Link::FAST }, 3_000_000);
}

#[test]
fn the_largest_config_is_sent_once_at_10_mbit_with_a_300_ms_round_trip() {
    replicate_large_config(Link::SLOW, CONFIG_BYTES_MAX);
}

#[test]
fn a_follower_forwards_the_largest_config_on_a_slow_link() {
    let (bed, [_, follower, _]) = Testbed::start_cluster(&[STABLE_LEADER]);
    let large = noise(1, CONFIG_BYTES_MAX);
    bed.network.set_links(&ALL, &ALL, Link::SLOW);
    let endpoint = bed[follower].endpoint().with_timeout(DEADLINE);
    endpoint.publish("large", &large).expect("the large config is acknowledged");
    bed.wait_content(&ALL, "large", &large);
}

#[test]
fn every_node_accepts_writes_with_a_long_round_trip() {
    let (bed, _) = Testbed::start_cluster(&[]);
    for round_trip_ms in [130, 300] {
        let delay = Duration::from_millis(round_trip_ms / 2);
        bed.network.set_links(&ALL, &ALL, Link { delay, ..Link::FAST });
        for node in ALL {
            let value = format!("{round_trip_ms}-{node}");
            bed.publish(node, "app", &value);
            bed.wait_content(&ALL, "app", &value);
        }
    }
    bed.wait_healthy(&ALL);
}

fn read_log_index(bed: &Testbed, node: usize, field: &str) -> u64 {
    bed[node].status().json["store"][field].as_u64().unwrap_or(0)
}

#[test]
fn a_lagging_follower_catches_up_from_the_log_on_a_slow_link() {
    const CONFIGS: usize = 24;
    const CONTENT_BYTES: usize = 256 << 10;
    let (mut bed, [leader, lagging, _]) = Testbed::start_cluster(&[]);
    let applied = read_log_index(&bed, lagging, "applied");
    bed[lagging].kill();
    let last_before = read_log_index(&bed, leader, "log_last");
    for config in 0..CONFIGS {
        bed.publish(leader, &format!("config-{config}"), &noise(config as u64, CONTENT_BYTES));
    }
    assert!(read_log_index(&bed, leader, "log_purged") <= applied, "the log is still complete");
    // Count the entries: a write with an unknown outcome is retried, and may be logged twice.
    let entries = (read_log_index(&bed, leader, "log_last") - last_before) as usize;

    bed.network.set_links(&[lagging], &ALL, Link::SLOW);
    let before = bed.network.bytes_sent_to(lagging);
    bed[lagging].start();
    bed.publish(leader, "last", "v1");
    bed.wait_content(&[lagging], "last", "v1");
    bed.wait_content(&[lagging], "config-0", &noise(0, CONTENT_BYTES));
    assert_payload_sent_once(&bed, lagging, before, entries * CONTENT_BYTES);
    bed.wait_healthy(&ALL);
}

#[test]
fn a_lagging_follower_catches_up_from_a_snapshot_on_a_slow_link() {
    const CONTENT_BYTES: usize = 2 << 20;
    // A short history keeps the snapshot much smaller than the log.
    let (mut bed, [leader, lagging, other]) =
        Testbed::start_cluster(&["nacre.config.history.max-bytes=1048576"]);
    bed[lagging].kill();
    bed.publish(leader, "first", "v1");
    let missed = read_log_index(&bed, leader, "log_last");
    let large = noise(1, CONTENT_BYTES);
    let mut writes = 0;
    wait_for("the log to be purged", || {
        // Write 40 MiB, which is more than the log retains for followers.
        while writes < 20 {
            writes += 1;
            bed.publish(leader, "large", &format!("{writes}{large}"));
        }
        bed.publish(leader, "filler", "v1");
        let purged = [leader, other].map(|node| read_log_index(&bed, node, "log_purged"));
        purged.iter().all(|&index| index >= missed).then_some(()).ok_or(format!("{purged:?}"))
    });

    bed.network.set_links(&[lagging], &ALL, Link::SLOW);
    bed[lagging].start();
    bed.publish(leader, "last", "v1");
    bed.wait_content(&[lagging], "last", "v1");
    bed.wait_content(&[lagging], "first", "v1");
    bed.wait_content(&[lagging], "large", &format!("{writes}{large}"));
    bed.wait_healthy(&ALL);
}
