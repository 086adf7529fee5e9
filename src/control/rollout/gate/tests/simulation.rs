//! Random users, clients and leader changes from a seed, checked against the invariants C1 to C8
//! of `shards/src/durable/README.md`. `NACRE_CHANGE_SEEDS` sets the number of seeds.

use crate::rollout::gate::{GateInput, RolloutGate};
use nacre_shards::config::change::observation::{Listeners, Observation, Survey};
use nacre_shards::config::change::step::Step;
use nacre_shards::config::change::{Change, ChangeAction, ChangeState, EventKind, Reason};
use nacre_shards::config::md5::Md5;
use nacre_shards::sim::changes::{BAKE_SECONDS, Replicas, client, policy, rollout_plan};
use nacre_shards::sim::random::Random;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

const CONFIGS: [&str; 4] = ["p1", "p2", "p3", "free"];
const USERS: [&str; 6] = ["ann", "bo", "cy", "oncall", "robot", ""];
const CLIENTS: [&str; 6] = ["::1", "::2", "::3", "::4", "::5", "::6"];

#[derive(Default)]
struct ExpectedChange {
    editors: BTreeSet<&'static str>,
    approvers: BTreeSet<&'static str>,
    selected: BTreeSet<&'static str>,
    /// The number of complete health observations by the current leader in this rollout stage.
    observations: u32,
}

struct Simulation {
    random: Random,
    replicas: Replicas,
    expected: BTreeMap<u64, ExpectedChange>,
    formal: BTreeMap<String, Option<Md5>>,
    gates: BTreeMap<u64, RolloutGate>,
    /// Stale snapshots of config changes, used to simulate slow users and deposed leaders.
    outdated: Vec<Change>,
    now_ms: u64,
}

impl Simulation {
    fn random_content(&mut self) -> String {
        match self.random.below(10) {
            0 => String::new(),
            1..=2 => format!("crash {}", self.random.next_u64()),
            _ => self.random.next_u64().to_string(),
        }
    }

    fn pick_change(&mut self) -> Option<Change> {
        let all =
            if self.random.chance(15) { self.outdated.clone() } else { self.replicas.changes() };
        let recent = &all[all.len().saturating_sub(3)..];
        (!recent.is_empty()).then(|| self.random.pick(recent))
    }

    fn save_random_draft(&mut self, user: &'static str) {
        let replaces = self.pick_change().filter(|_| self.random.chance(40));
        let data_ids = BTreeSet::from([(); 2].map(|()| self.random.pick(&CONFIGS)));
        let contents = [self.random_content(), self.random_content()];
        let items: Vec<_> = data_ids.into_iter().zip(contents.iter().map(|it| &**it)).collect();
        let plan = rollout_plan().filter(|_| self.random.chance(70));
        if let Ok(change) = self.replicas.save_draft(user, replaces.as_ref(), &items, plan) {
            let expected = self.expected.entry(change.id).or_default();
            expected.editors.insert(user);
            expected.approvers.clear();
            self.outdated.extend(replaces);
        }
    }

    fn write_random_config(&mut self, user: &str) {
        let (data_id, content) =
            (self.random.pick(&CONFIGS), self.random_content().replace("crash", ""));
        let is_written =
            self.replicas.write_config(user, data_id, &content, &[("src_user", "robot")]).is_ok();
        assert_eq!(is_written, user == "robot" || data_id == "free", "C3, C7");
        if is_written {
            self.formal
                .insert(data_id.into(), (!content.is_empty()).then(|| Md5::digest(&content)));
        }
    }

    fn apply_random_action(&mut self, user: &'static str) {
        use ChangeAction::*;
        let Some(seen) = self.pick_change() else { return };
        let rare = [Bypass, Withdraw, Pause, Advance, Rollback, Revert, Reject, Comment, Retry];
        let actions = if self.random.chance(20) { &rare[..] } else { &[Approve, Publish, Resume] };
        let (action, before) = (self.random.pick(actions), self.replicas.change(seen.id));
        if self.replicas.apply_action(user, &seen, action).is_err() {
            let is_valid = before.state.in_rollout() && seen.digest == before.digest;
            return assert!(action != Rollback || !is_valid || user.is_empty(), "C6");
        }
        assert_eq!((&seen.items, &seen.plan), (&before.items, &before.plan), "C1");
        let is_covered = before.items.iter().any(|item| item.data_id != "free");
        let ExpectedChange { editors, approvers, selected, observations } =
            self.expected.get_mut(&seen.id).unwrap();
        match action {
            Approve => assert!(!editors.contains(user) && approvers.insert(user), "C2"),
            Publish if is_covered && *editors != ["robot"].into() => {
                assert!(approvers.len() >= 2 && !approvers.contains(""), "C1, C2");
            }
            Bypass if is_covered => assert_eq!(user, "oncall", "C3"),
            Retry => {
                assert_eq!(before.state, ChangeState::RolledBack, "C1");
                selected.clear();
                *observations = 0;
                self.gates.remove(&seen.id);
            }
            Revert => {
                let revert = self.replicas.changes().pop().unwrap();
                let restored = revert.items.iter().map(|item| item.md5);
                assert!(restored.eq(before.items.iter().map(|item| item.base)), "C3");
                self.expected.entry(revert.id).or_default().editors.insert(user);
                self.record_completed_writes(revert.id);
            }
            _ => {}
        }
        if matches!(action, Publish | Bypass) {
            self.record_completed_writes(seen.id);
        }
    }

    fn record_completed_writes(&mut self, id: u64) {
        let change = self.replicas.change(id);
        for item in change.items.into_iter().filter(|_| change.state == ChangeState::Completed) {
            assert_eq!(self.formal.insert(item.data_id, item.md5), Some(item.base), "C4");
        }
    }

    /// Returns what the nodes report, and whether a client has crashed. A client exits on content
    /// that starts with "crash".
    fn survey(&mut self, change: &Change, is_slow: bool) -> (Survey, bool) {
        let (mut survey, mut has_crashed) = (Survey::default(), false);
        let staged: Vec<_> =
            change.items.iter().enumerate().filter(|it| it.1.is_update()).collect();
        for ip in CLIENTS {
            let is_selected = change.selects(&client(ip));
            let mut contents =
                staged.iter().map(|it| self.replicas.served_content(&it.1.data_id, ip).unwrap());
            if is_selected && contents.any(|content| content.starts_with("crash")) {
                has_crashed = true;
                continue;
            }

            let updated = (is_selected && !is_slow).into();
            let listeners = |item| Listeners {
                client: client(ip),
                item,
                total: 1,
                updated,
                connected_ms: None,
                is_resumed: false,
                is_slow_sdk: false,
            };
            survey.listeners.extend(staged.iter().map(|it| listeners(it.0)));
        }

        if self.random.chance(10) {
            survey.listeners.retain(|_| self.random.chance(50));
            survey.unreachable.push("node".into());
        }
        (survey, has_crashed)
    }

    /// Simulates the leader's rollout health check.
    fn simulate_rollout_gate(&mut self, change: &Change) {
        let is_slow = self.random.chance(10);
        let (survey, has_crashed) = self.survey(change, is_slow);
        let observed = &Observation::new(change, survey);

        let expected = self.expected.get_mut(&change.id).unwrap();
        let is_evidence = observed.unreachable.is_empty() && !is_slow && !has_crashed;
        expected.observations += u32::from(is_evidence);

        let now_ms = self.now_ms;
        let gate = self.gates.entry(change.id).or_insert_with(|| RolloutGate::new(change, now_ms));
        let input = GateInput { change, observed, metrics: None, cluster: 1, now_ms };
        let Some((step, _)) = gate.next_step(&input) else { return };

        if matches!(step, Step::Select { starts_stage: true, .. } | Step::Complete) {
            let has_baked = is_evidence && expected.observations > BAKE_SECONDS;
            let is_first = change.progress.stage == 0 && observed.unreachable.is_empty();
            assert!(has_baked || is_first || change.progress.is_advance_requested, "C8");
            expected.observations = 0;
        }
        assert!(step != Step::RollBack || has_crashed, "a good change was rolled back");

        self.replicas.apply_step(change, step.clone()).unwrap();
        self.record_completed_writes(change.id);
        if !matches!(step, Step::Select { starts_stage: false, .. }) {
            assert!(self.replicas.apply_step(change, step).is_err(), "C8: a step applies once");
        }
        self.outdated.push(change.clone());
    }

    fn check_served_contents(&mut self) {
        let md5 = |content: Option<String>| content.map(|content| Md5::digest(&content));
        let mut rollouts = self.replicas.changes();
        for draft in rollouts.iter().filter(|change| change.state == ChangeState::Draft) {
            let is_stale = draft.items.iter().any(|item| item.base != self.formal[&item.data_id]);
            assert!(!is_stale || draft.approvals.is_empty(), "C1: a stale base voids approvals");
            self.expected.get_mut(&draft.id).unwrap().approvers.retain(|_| !is_stale);
        }
        rollouts.retain(|change| change.state.in_rollout());
        for (data_id, formal) in &self.formal {
            assert_eq!(md5(self.replicas.non_gray_content(data_id)), *formal, "C3, C4, C6");
            let items = rollouts.iter().flat_map(|it| it.items.iter().map(move |item| (it, item)));
            let items: Vec<_> = items.filter(|(_, item)| item.data_id == *data_id).collect();
            assert!(items.len() <= 1 && items.iter().all(|it| it.1.base == *formal), "C7");
            for ip in CLIENTS {
                let staged =
                    items.iter().find(|(it, item)| item.is_update() && it.selects(&client(ip)));
                let expected = staged.map_or(*formal, |(_, item)| item.md5);
                assert_eq!(md5(self.replicas.served_content(data_id, ip)), expected, "C5, C6");
            }
        }
        for change in rollouts {
            let selected: BTreeSet<_> =
                CLIENTS.into_iter().filter(|ip| change.selects(&client(ip))).collect();
            let expected = self.expected.get_mut(&change.id).unwrap();
            let has_crashed = |ip: &&str| {
                let content = |data_id| self.replicas.served_content(data_id, ip);
                CONFIGS.into_iter().filter_map(content).any(|it| it.starts_with("crash"))
            };
            let may_drop_clients = selected.iter().any(has_crashed);
            assert!(selected.is_superset(&expected.selected) || may_drop_clients, "C5");
            expected.selected = selected;
        }
    }

    fn run_step(&mut self) {
        let user = self.random.pick(&USERS);
        match self.random.below(100) {
            0 => {
                self.replicas.restart();
                self.gates.clear();
                self.expected.values_mut().for_each(|expected| expected.observations = 0);
            }
            1..=3 => self.write_random_config(user),
            4..=9 => self.save_random_draft(user),
            10..=59 => self.apply_random_action(user),
            _ => {
                self.now_ms += 1_000;
                let all = self.replicas.changes();
                all.iter()
                    .filter(|it| it.state.in_rollout())
                    .for_each(|it| self.simulate_rollout_gate(it));
            }
        }
        self.check_served_contents();
    }
}

#[test]
fn change_invariants_hold_for_random_users_and_faults() {
    let seeds = std::env::var("NACRE_CHANGE_SEEDS").map_or(12, |seeds| seeds.parse().unwrap());
    let mut events = Vec::new();
    for seed in 0..seeds {
        let mut world = Simulation {
            random: Random::new(seed),
            replicas: Replicas::new(&CONFIGS, policy(2)),
            expected: BTreeMap::new(),
            formal: CONFIGS.map(|data_id| (data_id.into(), Some(Md5::digest("0")))).into(),
            gates: BTreeMap::new(),
            outdated: Vec::new(),
            now_ms: 0,
        };
        let run = AssertUnwindSafe(|| (0..600).for_each(|_| world.run_step()));
        assert!(catch_unwind(run).is_ok(), "seed {seed}");
        events.extend(world.replicas.changes().into_iter().flat_map(|change| change.events));
    }
    for outcome in [
        (EventKind::Completed, Reason::GatesPassed),
        (EventKind::Completed, Reason::Bypass),
        (EventKind::RolledBack, Reason::InstancesLost),
        (EventKind::RolledBack, Reason::BaseChanged),
        (EventKind::ApprovalsVoided, Reason::BaseChanged),
    ] {
        assert!(events.iter().any(|it| (it.kind, it.reason) == outcome), "no {outcome:?}");
    }
}
