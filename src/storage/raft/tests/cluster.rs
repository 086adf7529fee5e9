//! Simulates whole Raft groups: real openraft, log and checkpoints on simulated disks, over a
//! network with loss, delay and partitions. Members stall, lose power, or lose their disks and are
//! replaced. Clients write continuously, and [`history`] validates the responses.
//!
//! `NACRE_RAFT_SEEDS=1000 cargo test -p nacre-storage --lib raft::tests::cluster` runs more seeds;
//! `NACRE_RAFT_SEED=7` runs only seed 7.

mod clients;
mod history;
mod members;
mod network;
mod registers;

use crate::raft::runtime::spawn;
use crate::raft::{ProposeError, RaftRole};
use history::History;
use members::SimCluster;
use nacre_runtime::executor::{now, simulated, sleep};
use registers::RegisterWrite;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// Number of seeds per test run. `NACRE_RAFT_SEEDS` overrides it.
const SEEDS: u64 = 2;

/// A test run with at least this many seeds must cover every kind of fault and outcome.
const FULL_COVERAGE_SEEDS: u64 = 10;

/// A disk that skips fsyncs must be detected within this many seeds.
const SKIPPED_FSYNC_SEEDS: u64 = 100;

const CLIENTS: usize = 5;

/// Duration of the fault injection. The group must then recover within `RECOVERY_TIMEOUT`.
const FAULT_PERIOD: Duration = Duration::from_secs(30);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Counts of the simulated events, so that a test can check that its runs covered them.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
struct RunSummary {
    kills: u64,
    stops: u64,
    replaced: u64,
    stalls: u64,
    partitions: u64,
    lost_messages: u64,
    late_messages: u64,
    applied: u64,
    rejected: u64,
    unknown: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FsyncMode {
    Durable,
    /// The disks acknowledge fsyncs without performing them.
    Skipped,
}

fn run(seed: u64, disks: FsyncMode) -> Result<RunSummary, String> {
    let outcome = simulated::run(seed, async {
        let history = Rc::new(RefCell::new(History::default()));
        let members = SimCluster::start(disks).await?;
        let clients: Vec<_> = (0..CLIENTS)
            .map(|_| spawn(clients::run_writer(members.clone(), history.clone())))
            .collect();
        members.inject_faults(FAULT_PERIOD).await?;
        members.heal().await?;
        for client in clients {
            client.await.map_err(|error| error.to_string())??;
        }
        let state = members.wait_for_convergence(RECOVERY_TIMEOUT).await?;
        members.stop_all().await;
        let mut summary = members.summary();
        history.borrow().verify(&state, &mut summary)?;
        Ok(summary)
    });
    outcome.expect("an executor").map_err(|reason: String| {
        format!(
            "seed {seed}: {reason}\nreplay: NACRE_RAFT_SEED={seed} cargo test -p nacre-storage --lib \
             raft::tests::cluster -- --nocapture"
        )
    })
}

fn env_number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

#[test]
fn writes_are_linearizable_under_faults() {
    let seeds = match env_number("NACRE_RAFT_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..env_number("NACRE_RAFT_SEEDS").unwrap_or(SEEDS),
    };
    let mut total = RunSummary::default();
    for seed in seeds.clone() {
        let summary = run(seed, FsyncMode::Durable).unwrap_or_else(|failure| panic!("{failure}"));
        total.kills += summary.kills;
        total.stops += summary.stops;
        total.replaced += summary.replaced;
        total.stalls += summary.stalls;
        total.partitions += summary.partitions;
        total.lost_messages += summary.lost_messages;
        total.late_messages += summary.late_messages;
        total.applied += summary.applied;
        total.rejected += summary.rejected;
        total.unknown += summary.unknown;
    }
    println!("{total:?}");
    if seeds.end - seeds.start >= FULL_COVERAGE_SEEDS {
        let RunSummary { kills, stops, replaced, stalls, partitions, .. } = total;
        let RunSummary {
            lost_messages: lost,
            late_messages: late,
            applied: done,
            rejected,
            unknown,
            ..
        } = total;
        let faults = [kills, stops, replaced, stalls, partitions, lost, late];
        let is_idle = faults.contains(&0) || [rejected, unknown].contains(&0);
        assert!(!is_idle && done > 100 * FULL_COVERAGE_SEEDS, "these runs prove little: {total:?}");
    }
}

#[test]
fn simulation_is_deterministic_for_a_seed() {
    let first = run(0, FsyncMode::Durable).expect("seed 0 passes");
    assert_eq!(first, run(0, FsyncMode::Durable).expect("seed 0 passes"));
}

#[test]
fn simulation_detects_skipped_fsync() {
    let found = (0..SKIPPED_FSYNC_SEEDS).any(|seed| run(seed, FsyncMode::Skipped).is_err());
    assert!(found, "none of {SKIPPED_FSYNC_SEEDS} seeds notices lost writes");
}

#[test]
fn large_write_to_hung_leader_does_not_delay_later_writes() {
    let write = |number| RegisterWrite { number, key: 0, expected: None }.encode();
    let scenario = async {
        let members = SimCluster::start(FsyncMode::Durable).await.unwrap();
        members.heal().await.unwrap();
        members.wait_for_convergence(RECOVERY_TIMEOUT).await.unwrap();
        let group = |at| members.group(at).expect("a running member").0;
        let leader =
            (0..members.member_count()).find(|at| group(*at).status().role == RaftRole::Leader);
        let leader = leader.expect("a leader");
        let follower = group((leader + 1) % members.member_count());
        follower.propose_and_wait(write(1)).await.unwrap();
        // The connections stay open, as they do when the leader's process hangs.
        members.network().stall(leader, FAULT_PERIOD);
        let start = now();
        let large = [&write(2)[..], &vec![0; 11 << 20]].concat();
        let result = follower.propose_and_wait(large.into()).await;
        assert!(matches!(result, Err(ProposeError::Interrupted(_))), "{result:?}");
        follower.propose_and_wait(write(3)).await.unwrap();
        assert!(now() - start < Duration::from_secs(10), "{:?}", now() - start);
        assert_eq!(
            follower.with_machine(|it| it.state[&0].clone()),
            [1, 3],
            "write 2 is not retried"
        );
        members.network().heal();
        sleep(Duration::from_secs(1)).await;
        members.stop_all().await;
    };
    simulated::run(0, scenario).expect("an executor");
}
