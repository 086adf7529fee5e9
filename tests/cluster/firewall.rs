//! Tests that the testbed's firewall rules match the intended connections. Core links are
//! recognized by the lengths of their first messages, so a protocol change can break this.

use nacre_testkit::testbed::firewall::{ConnectionKind, Rule};
use nacre_testkit::testbed::network::proxy_peer_address;
use nacre_testkit::testbed::{STABLE_LEADER, Testbed, wait_for, wait_until};
use std::io::ErrorKind;
use std::net::TcpStream;

fn await_core_link_counts(bed: &Testbed, expected: [u32; 3]) {
    let count = |node: usize| -> u32 {
        let (_, page) = bed[node].endpoint().get("/metrics").expect("the metrics");
        let series = page.lines().filter(|line| line.starts_with("nacre_distro_links{"));
        let received = series.filter(|line| line.contains("receiver"));
        received.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u32>().ok()).sum()
    };
    wait_for("the core links", || match [0, 1, 2].map(count) {
        counts if counts == expected => Ok(()),
        counts => Err(format!("the nodes have {counts:?}, expected {expected:?}")),
    });
}

#[test]
fn firewall_rules_match_connections_by_direction_and_kind() {
    let (bed, _) = Testbed::start_cluster(&[STABLE_LEADER, "nacre.shards=1"]);
    await_core_link_counts(&bed, [2, 2, 2]);
    bed.network.add_rule(Rule::REJECT.from(0).to(1).with_kind(ConnectionKind::CoreLink));
    await_core_link_counts(&bed, [2, 1, 2]);
    bed.network.add_rule(Rule::DROP.with_kind(ConnectionKind::CoreLink));
    await_core_link_counts(&bed, [0, 0, 0]);
    (0..3).for_each(|node| bed.publish(node, "app", "over control connections"));

    let connect =
        || TcpStream::connect(proxy_peer_address(bed[2].endpoint().ip())).map_err(|e| e.kind());
    bed.network.add_rule(Rule::REJECT.to(2));
    wait_until("a refused connection", || connect().err() == Some(ErrorKind::ConnectionRefused));
    bed.network.heal();
    await_core_link_counts(&bed, [2, 2, 2]);
}
