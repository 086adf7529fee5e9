//! Injects consecutive faults while clients write, register and watch. No acknowledged write is
//! lost, no watcher receives an empty list, and all nodes converge after each fault.

use crate::cluster::clients::{Clients, NodeAddresses, is_healthy};
use nacre_testkit::agent::send_signal;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::random::{Random, env_number};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use rustix::process::Signal;
use std::fs;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const DEFAULT_FAULTS: u64 = 6;
const DOWN_MS_MAX: u64 = 2_000;

fn kill_and_restart(node: &mut Server, downtime: Duration) -> &'static str {
    node.kill();
    thread::sleep(downtime);
    node.start_again();
    "a node is killed"
}

/// Injects one random fault and recovers from it. Returns its name.
fn inject_fault(nodes: &mut Nodes, random: &mut Random) -> &'static str {
    let victim = random.below(nodes.nodes.len() as u64) as usize;
    // This is how long the fault lasts; the sleep does not wait for any condition.
    let duration = Duration::from_millis(random.below(DOWN_MS_MAX));
    let node = &mut nodes.nodes[victim];
    match random.below(6) {
        0 | 1 => kill_and_restart(node, duration),
        2 => {
            node.terminate();
            node.start_again();
            "a node is restarted gracefully"
        }
        3 => {
            send_signal(node.pid(), Signal::STOP);
            thread::sleep(duration);
            send_signal(node.pid(), Signal::CONT);
            "a node is frozen"
        }
        4 => {
            node.kill();
            fs::remove_dir_all(node.home().join("data")).expect("lose the disk");
            node.start_again();
            "a node loses its disk"
        }
        _ => {
            nodes.nodes.iter_mut().for_each(Server::kill);
            nodes.nodes.iter_mut().for_each(Server::respawn);
            nodes.nodes.iter_mut().for_each(Server::wait_ready);
            "all nodes are killed"
        }
    }
}

#[test]
fn random_faults_cause_no_lost_write_or_empty_list() {
    // With `NACRE_KILLS`, the only fault is killing the nodes in turn.
    let kills = env_number("NACRE_KILLS");
    let faults = kills.or_else(|| env_number("NACRE_FAULTS")).unwrap_or(DEFAULT_FAULTS);
    let seed_from_clock =
        || SystemTime::now().duration_since(UNIX_EPOCH).map_or(7, |now| now.as_nanos());
    let seed = env_number("NACRE_SEED").unwrap_or_else(|| seed_from_clock() as u64);
    let number = if kills.is_some() { "NACRE_KILLS" } else { "NACRE_FAULTS" };
    println!(
        "the same faults: NACRE_SEED={seed} {number}={faults} \
         tests/run --test faults cluster::faults::"
    );
    let mut random = Random::new(seed);
    let mut nodes = Nodes::start(3);
    let addresses: Vec<NodeAddresses> =
        nodes.nodes.iter().map(NodeAddresses::from_server).collect();
    let mut clients = Clients::start_providers(addresses.clone());
    let all_healthy = |round| addresses.iter().all(|node| is_healthy(*node, round));
    until("all instances are listed", || all_healthy(0));
    until("each node has saved the instances", || {
        let saved =
            |node: &Server| fs::read(node.home().join("data/instances")).unwrap_or_default();
        nodes.nodes.iter().all(|node| saved(node).windows(8).any(|part| part == b"10.0.0.1"))
    });
    clients.start_writers_and_watchers();

    let mut longest = Duration::ZERO;
    for round in 1..=faults {
        let started_at = Instant::now();
        let name = match kills {
            Some(_) => {
                let downtime = Duration::from_millis(random.below(DOWN_MS_MAX));
                kill_and_restart(&mut nodes.nodes[round as usize % 3], downtime)
            }
            None => inject_fault(&mut nodes, &mut random),
        };
        let (took, started_at) = (started_at.elapsed(), Instant::now());
        until(name, || all_healthy(round));
        longest = longest.max(started_at.elapsed());
        println!("{round}: {name} for {took:?}; whole after {:?}", started_at.elapsed());
        clients.assert_watchers_running();
    }
    println!("whole after {longest:?} at most");
    clients.stop_and_verify();
}
