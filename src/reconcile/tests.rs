//! A seeded simulation of one item on two sides: users edit, revert and delete it, sides are
//! restored and wiped, reads are stale, and the reconciler crashes between any two steps.
//!
//! Clock skew cannot matter, because no input is a time. The revisions of both sides advance at
//! unrelated rates instead. Replay one run with `NACRE_RECONCILE_SEED=N`.

use super::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;

pub const SEEDS: u64 = 20_000;
pub const EVENTS: usize = 60;
pub const SIDES: [Replica; 2] = [Replica::Local, Replica::Remote];

/// One version of the item on a replica, with history that the reconciler cannot see.
#[derive(Debug, Clone, Default)]
struct ItemState {
    content: Option<u32>,
    revision: u64,
    /// The ID of the user write that produced this state; 0 for an empty store.
    write: u32,
    /// The IDs of the writes that `write` has superseded.
    ancestors: BTreeSet<u32>,
}

/// The history of the item on one replica, oldest state first.
#[derive(Debug)]
struct Store(Vec<ItemState>);

impl Store {
    fn current(&self) -> &ItemState {
        self.0.last().unwrap()
    }

    fn push(&mut self, state: ItemState, random: &mut StdRng) {
        // Skip some revisions, as if other items had been written in between.
        let revision = self.current().revision + random.random_range(1..4);
        self.0.push(ItemState { revision, ..state });
    }
}

struct Simulation {
    random: StdRng,
    stores: [Store; 2],
    cluster: u128,
    baseline: Option<Baseline<u32>>,
    writes: u32,
    has_faults: bool,
    /// How often each decision was made: in sync, copy, delete, conflict.
    decisions: [u32; 4],
}

impl Simulation {
    fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            stores: SIDES.map(|_| Store(vec![ItemState::default()])),
            cluster: 1,
            baseline: None,
            writes: 0,
            has_faults: true,
            decisions: [0; 4],
        }
    }

    fn should_inject_fault(&mut self) -> bool {
        self.has_faults && self.random.random_ratio(1, 6)
    }

    fn write_as_user(&mut self, at: usize) {
        self.writes += 1;
        let store = &mut self.stores[at];
        let content = match self.random.random_range(0..5) {
            0 => None,
            // A rollback by the user is a new write of old content.
            1 => store.0[self.random.random_range(0..store.0.len())].content,
            _ => Some(self.writes),
        };
        if content != store.current().content {
            let mut ancestors = store.current().ancestors.clone();
            ancestors.insert(store.current().write);
            store.push(
                ItemState { content, revision: 0, write: self.writes, ancestors },
                &mut self.random,
            );
        }
    }

    /// Restores a random earlier state, possibly empty. A restored nacre gets a new cluster id.
    fn restore_earlier_state(&mut self, at: usize) {
        let kept = self.random.random_range(1..=self.stores[at].0.len());
        self.stores[at].0.truncate(kept);
        self.cluster += u128::from(SIDES[at] == Replica::Local);
    }

    fn read(&mut self, at: usize, may_lag: bool) -> ItemState {
        let lag =
            if may_lag && self.should_inject_fault() { self.random.random_range(1..4) } else { 0 };
        let states = &self.stores[at].0;
        states[(states.len() - 1).saturating_sub(lag)].clone()
    }

    /// Runs one reconciliation pass. If `winner` is set, reads never lag and that replica wins.
    fn reconcile(&mut self, winner: Option<Replica>) -> Decision {
        let states = [0, 1].map(|at| self.read(at, winner.is_none()));
        let [local, remote] =
            states.each_ref().map(|it| Version { digest: it.content, revision: Some(it.revision) });
        let seen = Observation { cluster: ClusterId(self.cluster), local, remote };
        let decision =
            winner.map_or_else(|| decide(self.baseline.as_ref(), &seen), |it| seen.resolve_to(it));
        let (kind, target) = match decision {
            Decision::InSync => (0, None),
            Decision::Copy { to } => (1, Some(to)),
            Decision::Delete { from } => (2, Some(from)),
            Decision::Conflict(_) => (3, None),
        };
        self.decisions[kind] += 1;
        // See `Observation::synced_baseline` for why a first baseline needs current reads.
        let is_valid = self.baseline.as_ref().is_some_and(|it| it.cluster == seen.cluster);
        let is_current = [0, 1].map(|at| states[at].revision == self.stores[at].current().revision);
        if decision == Decision::InSync
            && (is_valid || is_current == [true; 2])
            && !self.should_inject_fault()
        {
            self.baseline = Some(seen.synced_baseline(self.baseline.as_ref()));
        }
        let Some(target) = target else { return decision };
        let to = usize::from(target == Replica::Remote);
        self.baseline =
            seen.baseline_before_write(self.baseline.as_ref(), target).or(self.baseline.take());
        if self.should_inject_fault() {
            let at = self.random.random_range(0..2);
            self.write_as_user(at);
        }
        // Skip the write if the reconciler crashes or the compare-and-set fails.
        let replaced = self.stores[to].current().clone();
        if self.should_inject_fault() || replaced.revision != states[to].revision {
            return decision;
        }
        let source = &states[1 - to];
        if winner.is_none() && replaced.content.is_some() {
            assert!(source.write != 0, "deleted what no user deleted");
            assert!(
                !replaced.ancestors.contains(&source.write),
                "replaced {replaced:?} by the older {source:?}"
            );
        }
        let mut written = source.clone();
        if winner.is_some() {
            self.writes += 1;
            written.write = self.writes;
        }
        self.stores[to].push(written, &mut self.random);
        if !self.should_inject_fault() {
            self.baseline =
                Some(seen.baseline_after_write(target, Some(self.stores[to].current().revision)));
        }
        decision
    }

    fn are_replicas_equal(&self) -> bool {
        self.stores[0].current().content == self.stores[1].current().content
    }

    fn run(&mut self) {
        for _ in 0..EVENTS {
            let at = self.random.random_range(0..2);
            match self.random.random_range(0..40) {
                0..10 => self.write_as_user(at),
                10 => self.restore_earlier_state(at),
                11 if self.should_inject_fault() => self.baseline = None,
                12..15 => drop(self.reconcile(Some(SIDES[at]))),
                _ => drop(self.reconcile(None)),
            }
        }
        self.has_faults = false;
        if let Decision::Conflict(_) = self.reconcile(None) {
            let winner = SIDES[self.random.random_range(0..2)];
            self.reconcile(Some(winner));
        }
        assert!(self.are_replicas_equal(), "neither converged nor reported a conflict");
        assert_eq!(self.reconcile(None), Decision::InSync);
    }
}

/// Prints the simulation seed if it is dropped during a panic.
pub struct SeedReporter(pub u64);

impl Drop for SeedReporter {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("replay with NACRE_RECONCILE_SEED={}", self.0);
        }
    }
}

#[test]
fn sync_loses_no_write_and_converges_or_reports_conflict() {
    if let Ok(seed) = std::env::var("NACRE_RECONCILE_SEED") {
        return Simulation::new(seed.parse().unwrap()).run();
    }
    let mut decisions = [0; 4];
    for seed in 0..SEEDS {
        let (_replay, mut simulation) = (SeedReporter(seed), Simulation::new(seed));
        simulation.run();
        decisions.iter_mut().zip(simulation.decisions).for_each(|(sum, count)| *sum += count);
    }
    assert!(decisions.iter().all(|count| u64::from(*count) > SEEDS / 2), "{decisions:?}");
}

#[test]
fn one_sided_changes_never_conflict_without_faults() {
    for seed in 0..100 {
        let mut simulation = Simulation { has_faults: false, ..Simulation::new(seed) };
        for _ in 0..EVENTS {
            let at = simulation.random.random_range(0..2);
            simulation.write_as_user(at);
            let written = simulation.stores[at].current().content;
            simulation.reconcile(None);
            assert_eq!(simulation.stores[1 - at].current().content, written, "seed {seed}");
        }
    }
}
