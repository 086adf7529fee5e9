//! Cuts links between nodes while clients run. The majority keeps accepting writes, the minority
//! rejects them, and all nodes converge when the links are restored.

use crate::cluster::clients::{Clients, NodeAddresses, is_healthy, try_publish};
use crate::cluster::hosts::Hosts;
use nacre_testkit::http::get_text;
use nacre_testkit::wait::until;
use std::thread::sleep;
use std::time::{Duration, Instant};

const NODES: u8 = 3;

/// Sets the number of one-minute rounds, each of which partitions every host in each direction.
const ROUNDS_VARIABLE: &str = "NACRE_ALL_PARTITIONS";

/// Longer than a leader election, but shorter than an unreachable node's instances are kept.
const PARTITION_DURATION: Duration = Duration::from_secs(5);

/// The time limit for rejecting a write, even if it is queued behind other blocked writes.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(20);

const FLAPS: u32 = 6;
const FLAP_DURATION: Duration = Duration::from_millis(300);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Both,
    Out,
    In,
}

fn for_each_link(hosts: &Hosts, victim: u8, direction: Direction, action: fn(&Hosts, u8, u8)) {
    for other in (1..=NODES).filter(|other| *other != victim) {
        if direction != Direction::In {
            action(hosts, victim, other);
        }
        if direction != Direction::Out {
            action(hosts, other, victim);
        }
    }
}

#[test]
fn majority_keeps_serving_and_all_nodes_converge() {
    let Some(mut hosts) = Hosts::create(NODES) else { return };
    hosts.start_nodes(NODES);
    let addresses: Vec<NodeAddresses> = (1..=NODES)
        .map(|host| NodeAddresses {
            http: hosts.http_address(host),
            grpc: hosts.grpc_address(host),
        })
        .collect();
    let ready = "/nacos/v3/console/health/readiness";
    until("all nodes serve", || addresses.iter().all(|node| get_text(node.http, ready).is_some()));
    let mut clients = Clients::start_providers(addresses.clone());
    let all_healthy = |round| addresses.iter().all(|node| is_healthy(*node, round));
    until("all instances are listed", || all_healthy(0));
    clients.start_writers_and_watchers();

    let mut round = 0;
    let times =
        std::env::var(ROUNDS_VARIABLE).ok().map(|times| times.parse().expect("a round count"));
    let all = times.is_some();
    let directions = [Direction::Both, Direction::Out, Direction::In].repeat(times.unwrap_or(1));
    for (host_number, direction) in (1..).zip(directions) {
        for victim in (1..=NODES).filter(|victim| all || *victim == host_number) {
            round += 1;
            for_each_link(&hosts, victim, direction, Hosts::cut);
            let started_at = Instant::now();
            let others = || (1..=NODES).filter(|host| *host != victim);
            until("the majority accepts writes", || {
                others()
                    .all(|host| try_publish(addresses[usize::from(host - 1)], "more", "of-them"))
            });
            let gap = started_at.elapsed();
            if direction == Direction::Both {
                let isolated = addresses[usize::from(victim - 1)];
                let started_at = Instant::now();
                assert!(!try_publish(isolated, "fewer", "of-them"), "minority accepted a write");
                assert!(
                    started_at.elapsed() < REJECTION_TIMEOUT,
                    "after {:?}",
                    started_at.elapsed()
                );
                let read = get_text(isolated.http, "/nacos/v1/cs/configs?dataId=swapped&group=g");
                assert!(read.is_some(), "the minority still serves reads");
            }
            sleep(PARTITION_DURATION.saturating_sub(started_at.elapsed()));
            for_each_link(&hosts, victim, direction, Hosts::heal);
            let started_at = Instant::now();
            until("all nodes are healthy", || all_healthy(round));
            println!(
                "{direction:?} of {victim}: others write after {gap:?}, whole after {:?}",
                started_at.elapsed()
            );
            clients.assert_watchers_running();
        }
    }
    for _ in 0..FLAPS {
        for_each_link(&hosts, 1, Direction::Both, Hosts::cut);
        sleep(FLAP_DURATION);
        for_each_link(&hosts, 1, Direction::Both, Hosts::heal);
        sleep(FLAP_DURATION);
    }
    until("all nodes are healthy after a flapping link", || all_healthy(round + 1));
    clients.stop_and_verify();
}
