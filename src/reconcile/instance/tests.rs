//! A seeded simulation of one persistent instance on two sides: clients register it with new or
//! equal content, deregister it and switch sides; servers restart and are restored, with or without
//! a new cluster id; and the reconciler crashes between any two steps.
//!
//! Replay one run with `NACRE_RECONCILE_SEED=N`.

use super::*;
use crate::tests::{EVENTS, SEEDS, SIDES, SeedReporter};
use crate::{ClusterId, Version};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// What produced an instance's state. The reconciler under test cannot see this.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Cause {
    #[default]
    Reconciler,
    Client,
    Restore,
}

#[derive(Debug, Clone, Copy, Default)]
struct InstanceState {
    content: Option<u32>,
    stamp: u64,
    origin: Cause,
    /// A client has registered the instance since the last stored baseline.
    is_unsynced: bool,
    /// A client has re-registered the instance since it was recorded in a stored baseline.
    is_claimed: bool,
}

#[derive(Default)]
struct SimServer {
    state: InstanceState,
    snapshots: Vec<InstanceState>,
    is_exact: bool,
    is_watched: bool,
    /// The instance is in the last stored baseline, and has existed ever since.
    is_in_baseline: bool,
}

struct Simulation {
    random: StdRng,
    servers: [SimServer; 2],
    cluster: u128,
    baseline: Option<Baseline<u32>>,
    registrations: LastRegistrations,
    stamps: u64,
    has_faults: bool,
    /// Counts per outcome: in sync, copy, delete, conflict, unwatched, registered.
    results: [u64; 6],
}

fn side_index(side: Replica) -> usize {
    usize::from(side == Replica::Remote)
}

impl Simulation {
    fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            // The remote server simulates Nacos for odd seeds.
            servers: [true, seed.is_multiple_of(2)]
                .map(|is_exact| SimServer { is_exact, ..SimServer::default() }),
            cluster: 1,
            baseline: None,
            registrations: LastRegistrations::default(),
            stamps: 0,
            has_faults: true,
            results: [0; 6],
        }
    }

    fn maybe_crash(&mut self) -> bool {
        let crashes = self.has_faults && self.random.random_ratio(1, 12);
        self.servers.iter_mut().for_each(|server| server.is_watched &= !crashes);
        crashes
    }

    fn write(&mut self, at: usize, content: Option<u32>, origin: Cause) {
        self.stamps += 1;
        let server = &mut self.servers[at];
        server.snapshots.push(server.state);
        server.is_in_baseline &= content.is_some();
        let is_unsynced = origin == Cause::Client && content.is_some();
        let is_claimed = server.is_in_baseline && (server.state.is_claimed || is_unsynced);
        server.state =
            InstanceState { content, stamp: self.stamps, origin, is_unsynced, is_claimed };
    }

    fn restart(&mut self, at: usize) {
        self.stamps += 1;
        let server = &mut self.servers[at];
        server.is_watched = false;
        if !server.is_exact {
            server.state.stamp = self.stamps;
        }
    }

    /// Restores a server. `nacre restore` generates a new cluster id; a disk snapshot keeps it.
    fn restore(&mut self, at: usize) {
        let server = &mut self.servers[at];
        let chosen = self.random.random_range(0..=server.snapshots.len());
        let InstanceState { content, stamp, .. } =
            server.snapshots.get(chosen).copied().unwrap_or_default();
        server.state =
            InstanceState { content, stamp, origin: Cause::Restore, ..InstanceState::default() };
        server.is_in_baseline = false;
        self.cluster += u128::from(at == 0 && self.random.random_bool(0.5));
        self.restart(at);
    }

    fn stamp(&self, side: Replica) -> Option<RegistrationStamp> {
        let SimServer { state, is_exact, .. } = &self.servers[side_index(side)];
        state.content.map(|_| RegistrationStamp { value: state.stamp, is_exact: *is_exact })
    }

    fn store_baseline(&mut self, baseline: Baseline<u32>, registrations: LastRegistrations) {
        (self.baseline, self.registrations) = (Some(baseline), registrations);
        for server in &mut self.servers {
            (server.is_watched, server.state.is_unsynced) = (true, false);
            server.is_in_baseline = server.state.content.is_some();
        }
    }

    /// Runs one reconciliation pass; `winner` resolves a conflict. Returns false on a conflict.
    fn reconcile(&mut self, winner: Option<Replica>) -> bool {
        let [local, remote] =
            self.servers.each_ref().map(|it| Version { digest: it.state.content, revision: None });
        let seen = Observation { cluster: ClusterId(self.cluster), local, remote };
        let valid = self.baseline.clone().filter(|it| it.cluster == seen.cluster);
        let pending = valid.as_ref().and_then(|it| it.pending.as_ref()).map(|it| it.target);
        for server in self.servers.iter_mut().filter(|_| pending.is_none()) {
            server.is_watched |= valid.as_ref().is_some_and(|it| it.digest == server.state.content);
        }
        let evidence = |side| InstanceEvidence {
            stamp: self.stamp(side),
            is_watched: self.servers[side_index(side)].is_watched,
        };
        let result = match winner {
            Some(winner) => Ok(seen.resolve_to(winner)),
            None => decide(self.baseline.as_ref(), &self.registrations, &seen, &evidence),
        };
        let (kind, target) = match result {
            Ok(Decision::InSync) => (0, None),
            Ok(Decision::Copy { to }) => (1, Some(to)),
            Ok(Decision::Delete { from }) => (2, Some(from)),
            Ok(Decision::Conflict(_)) => (3, None),
            Err(WriteAmbiguity::Unwatched(_)) => (4, None),
            Err(WriteAmbiguity::Registered(_) | WriteAmbiguity::Unreported(_)) => (5, None),
        };
        self.results[kind] += 1;
        if kind == 0 && !self.maybe_crash() {
            let registrations = self.registrations.after_in_sync(pending, &|side| self.stamp(side));
            // The reconciler cannot tell a client's registration from its own interrupted write.
            pending.inspect(|side| self.servers[side_index(*side)].state.is_claimed = false);
            self.store_baseline(seen.synced_baseline(self.baseline.as_ref()), registrations);
        }
        if let Some(target) = target {
            if winner.is_none() {
                self.assert_write_is_safe(target, valid.is_some());
            }
            self.copy_instance(&seen, target);
        }
        kind < 3
    }

    /// Asserts the safety properties of a write that no user has confirmed.
    fn assert_write_is_safe(&self, target: Replica, has_baseline: bool) {
        let (server, source) =
            (&self.servers[side_index(target)], &self.servers[side_index(target.other())]);
        let (replaced, source) = (server.state, source.state);
        assert!(has_baseline || replaced.content.is_none(), "replaced without a baseline");
        assert!(!has_baseline || source.origin != Cause::Restore, "copied a restored {source:?}");
        assert!(!replaced.is_unsynced, "lost the registration {replaced:?}");
        let is_client_deleted = source.content.is_none() && server.is_exact && replaced.is_claimed;
        assert!(!is_client_deleted, "deleted {replaced:?}, whose client has moved there");
    }

    fn copy_instance(&mut self, seen: &Observation<u32>, target: Replica) {
        self.baseline =
            seen.baseline_before_write(self.baseline.as_ref(), target).or(self.baseline.take());
        if self.maybe_crash() {
            return;
        }
        self.write(side_index(target), seen.version(target.other()).digest, Cause::Reconciler);
        // Once a user has overwritten a client's registration, the invariants no longer protect it.
        self.servers[side_index(target)].state.is_claimed &=
            self.registrations.for_side(target).is_claimed;
        if !self.maybe_crash() {
            let (source, written) = (self.stamp(target.other()), self.stamp(target));
            let registrations = self.registrations.after_write(target, source, written);
            self.store_baseline(seen.baseline_after_write(target, None), registrations);
        }
    }

    fn run(&mut self) {
        for _ in 0..EVENTS {
            let at = self.random.random_range(0..2);
            // Use only two contents, so that re-registrations with equal content are frequent.
            let content = Some(self.random.random_range(0..2));
            match self.random.random_range(0..40) {
                0..6 => self.write(at, content, Cause::Client),
                6..9 => self.write(at, None, Cause::Client),
                9..11 => {
                    let moved = self.servers[at].state.content;
                    self.write(at, None, Cause::Client);
                    self.write(1 - at, moved.or(content), Cause::Client);
                }
                11 => self.restart(at),
                12 => self.restore(at),
                13..16 => drop(self.reconcile(Some(SIDES[at]))),
                _ => drop(self.reconcile(None)),
            }
        }
        self.has_faults = false;
        if !self.reconcile(None) {
            let winner = SIDES[self.random.random_range(0..2)];
            self.reconcile(Some(winner));
        }
        let [local, remote] = self.servers.each_ref().map(|it| it.state.content);
        assert_eq!(local, remote, "neither converged nor reported a conflict");
    }
}

#[test]
fn sync_never_loses_registrations_or_resurrects_instances() {
    if let Ok(seed) = std::env::var("NACRE_RECONCILE_SEED") {
        return Simulation::new(seed.parse().unwrap()).run();
    }
    let mut results = [0; 6];
    for seed in 0..SEEDS {
        let (_replay, mut simulation) = (SeedReporter(seed), Simulation::new(seed));
        simulation.run();
        results.iter_mut().zip(simulation.results).for_each(|(sum, count)| *sum += count);
    }
    assert!(results.iter().all(|count| *count > SEEDS / 4), "{results:?}");
}

#[test]
fn deregistering_before_switching_servers_never_conflicts() {
    for seed in 0..100 {
        let mut simulation = Simulation { has_faults: false, ..Simulation::new(seed) };
        let mut at = 0;
        for _ in 0..EVENTS {
            let content = Some(simulation.random.random_range(0..3)).filter(|it| *it > 0);
            simulation.write(at, content, Cause::Client);
            assert!(simulation.reconcile(None), "seed {seed}");
            assert_eq!(simulation.servers[1 - at].state.content, content, "seed {seed}");
            if content.is_none() {
                at = simulation.random.random_range(0..2);
            }
        }
    }
}

#[test]
fn server_without_registration_stamps_propagates_updates_but_not_deletions() {
    let version = |digest| Version { digest, revision: None };
    let seen = |remote| Observation { cluster: ClusterId(1), local: version(Some(1)), remote };
    let baseline = seen(version(Some(1))).synced_baseline(None);
    let evidence = |_| InstanceEvidence { stamp: None, is_watched: true };
    let decided = |digest| {
        decide(Some(&baseline), &LastRegistrations::default(), &seen(version(digest)), &evidence)
    };
    assert_eq!(decided(Some(2)), Ok(Decision::Copy { to: Replica::Local }));
    assert_eq!(decided(None), Err(WriteAmbiguity::Unreported(Replica::Local)));
}
