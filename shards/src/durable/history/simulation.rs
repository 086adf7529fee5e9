//! Random writers, snapshots and two upgrades from a seed, on three members. `NACRE_HISTORY_SEEDS`
//! sets the number of seeds.

use super::losses::HistoryLimit;
use super::since::Lookback;
use super::tests::OldestFirstModel;
use super::{HistoryTrim, Operation};
use crate::config::details::Details;
use crate::config::gray::{Rule, RuleKind};
use crate::config::md5::Md5;
use crate::config::rules::{ConfigSettings, Limits};
use crate::durable::command::{Command, GrayDraft, Publish, Remove};
use crate::durable::state::ReplicatedState;
use crate::durable::test_disk::{self, Disk};
use crate::durable::{Record, Table, record, version};
use crate::key::{ConfigKey, ConfigName};
use crate::sim::random::Random;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

const ENTRIES_MAX: u32 = 8;
const BYTES_MAX: u64 = 60_000;

/// The lowest limits of a trim. The busy configs then still hold more than the quiet ones.
const TRIM_MIN: HistoryTrim =
    HistoryTrim { bytes_max: 40_000, rows_max: 42, truncated_until_ms: 0 };

/// The first is alone in its namespace. The second shares one with busy configs.
const QUIET: [ConfigName<'static>; 2] = [name("prod", "quiet"), name("dev", "quiet")];
const QUIET_VERSIONS: usize = 3;

const BUSY: [ConfigName<'static>; 6] = [
    name("dev", "a"),
    name("dev", "b"),
    name("dev", "c"),
    name("test", "a"),
    name("test", "b"),
    name("ci", "a"),
];

/// A job with unique names shares its namespace with this config, which is larger than the job's.
const EDITED: ConfigName<'static> = name("ci", "edited");

const fn name(namespace: &'static str, data_id: &'static str) -> ConfigName<'static> {
    ConfigName { data_id, group: "g", namespace }
}

struct Simulation {
    random: Random,
    members: [ReplicatedState; 3],
    disk: Disk,
    /// The rules of the releases before cluster version 10, until the upgrade.
    earlier_release: Option<OldestFirstModel<ConfigKey>>,
    /// Each content that a formal config has had since the upgrade, without repeats.
    contents: BTreeMap<ConfigKey, Vec<Md5>>,
    /// The config, row number and time of each deletion of a formal config since the upgrade.
    deletions: Vec<(ConfigKey, u64, u64)>,
    upgraded_ms: u64,
    now_ms: u64,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut simulation = Self {
            random: Random::new(seed),
            members: [(); 3].map(|()| ReplicatedState::new(Arc::default())),
            disk: Disk::new(),
            earlier_release: Some(OldestFirstModel::default()),
            contents: BTreeMap::new(),
            deletions: Vec::new(),
            upgraded_ms: 0,
            now_ms: 0,
        };
        simulation.apply(Command::RaiseVersion { version: 9 });
        simulation
    }

    fn apply(&mut self, command: Command<'_>) -> Vec<Record> {
        let command = command.encode();
        let [first, others @ ..] = self.members.each_mut().map(|member| {
            let mut records = Vec::new();
            member.apply(1, &command, &mut records);
            member.swap_tables();
            records
        });

        assert!(others.iter().all(|other| *other == first), "the members diverge");
        test_disk::store(&mut self.disk, first.clone());
        first
    }

    fn limits(&self) -> Limits {
        let defaults = ConfigSettings::default().limits();
        Limits { history_entries_max: ENTRIES_MAX, history_bytes_max: BYTES_MAX, ..defaults }
    }

    fn current_content(&self, name: ConfigName<'_>) -> Option<String> {
        Some(self.members[0].tables().get(name)?.formal.as_ref()?.content().into_owned())
    }

    fn write(&mut self, name: ConfigName<'_>, command: Command<'_>) {
        let existed = self.current_content(name).is_some();
        let records = self.apply(command);
        let key = ConfigKey::from_valid(name);
        if let Some(model) = &mut self.earlier_release {
            return check_earlier_release(model, key, &records);
        }

        if let Some(md5) = self.current_content(name).map(|content| Md5::digest(&content)) {
            let contents = self.contents.entry(key.clone()).or_default();
            contents.push(md5);
            contents.dedup();
        } else if existed {
            self.deletions.push((key.clone(), self.members[0].revision(), self.now_ms));
        }

        let history = self.members[0].history();
        assert!(history.row_count(&key) <= ENTRIES_MAX);
        assert_eq!(history.needed_trim(BYTES_MAX, u64::MAX), None);
    }

    fn publish(&mut self, name: ConfigName<'_>, content: &str, description: &str) {
        self.now_ms += 1;
        let details = Details { description, source_user: "job", ..Details::default() };
        let publish = Publish::new(self.now_ms, self.limits(), name, content);
        self.write(name, Command::Publish(Publish { details, ..publish }));
    }

    fn write_busy_config(&mut self) {
        let name = self.random.pick(&BUSY);
        let new =
            format!("{}{}", self.now_ms, "x".repeat(self.random.in_range(600, 3_000) as usize));
        let old = self.current_content(name).unwrap_or_else(|| new.clone());
        let (at_ms, limits) = (self.now_ms, self.limits());

        match self.random.below(12) {
            0..4 => self.publish(name, &new, ""),
            4..8 => self.publish(name, &old, ""),
            8 => self.publish(name, &old, &at_ms.to_string()),
            9 | 10 => {
                let expression = self.random.pick(&["a", "a", "b"]);
                let rule = Rule { kind: RuleKind::Tag, expression, priority: 1 };
                let gray = Some(GrayDraft { name: "tag_a", rule });
                let publish = Publish { gray, ..Publish::new(at_ms, limits, name, &old) };
                self.write(name, Command::Publish(publish));
            }
            _ => {
                let (gray, source_user, source_ip) = (self.random.pick(&["", "tag_a"]), "", "");
                let remove = Remove { at_ms, limits, name, gray, source_user, source_ip };
                self.write(name, Command::Remove(remove));
            }
        }
    }

    fn run_step(&mut self) {
        match self.random.below(40) {
            // A restart and a snapshot both load the records. The first member never does.
            0..2 => self.members[1 + self.random.below(2) as usize] = test_disk::reload(&self.disk),
            2 | 3 if self.earlier_release.is_none() => {
                let bytes_max = self.random.in_range(TRIM_MIN.bytes_max, BYTES_MAX);
                let rows_max = self.random.in_range(TRIM_MIN.rows_max, TRIM_MIN.rows_max + 2);
                self.trim(HistoryTrim { bytes_max, rows_max, ..TRIM_MIN });
            }
            _ => self.write_busy_config(),
        }
    }

    fn trim(&mut self, trim: HistoryTrim) {
        self.apply(Command::TrimHistory(trim));
    }

    /// Publishes and deletes a config with a new name.
    fn run_job(&mut self) {
        let data_id = format!("job-{}", self.now_ms);
        let name = ConfigName { data_id: &data_id, ..EDITED };
        self.publish(name, &"j".repeat(800), "");

        let (at_ms, limits) = (self.now_ms, self.limits());
        let remove = Remove { at_ms, limits, name, gray: "", source_user: "", source_ip: "" };
        self.write(name, Command::Remove(remove));
    }

    /// The content from before a bad edit outlasts every older config of the job.
    fn check_edit_beside_job(&mut self) {
        let good = format!("{}{}", self.now_ms, "x".repeat(2_000));
        self.publish(EDITED, &good, "");
        self.publish(EDITED, "bad", "");
        let edited = self.members[0].revision();

        for _ in 0..40 {
            self.run_job();
            self.run_step();
            self.check_contents();

            let history = self.members[0].history();
            let has_older_job = self.deletions.iter().any(|(key, number, _)| {
                key.name().data_id.starts_with("job-")
                    && *number < edited
                    && history.row_count(key) > 0
            });
            let contents = self.stored_contents(&ConfigKey::from_valid(EDITED));
            assert!(contents.contains(&Md5::digest(&good)) || !has_older_job);
        }
        self.check_deletions();
    }

    fn upgrade(&mut self) {
        self.earlier_release = None;
        self.apply(Command::RaiseVersion { version: 10 });
        if let Some(trim) = self.members[0].history().needed_marker(0) {
            self.trim(trim);
        }
        self.upgraded_ms = self.now_ms;
    }

    /// The contents of the formal config's rows and the current one, without repeats.
    fn stored_contents(&self, key: &ConfigKey) -> Vec<Md5> {
        let mut contents = Vec::new();
        let mut inserted = None;
        for number in self.members[0].history().row_numbers(key) {
            let value = &self.disk[&(Table::History, record::history_key(number))];
            let (row, ..) = record::read_history(value).unwrap();
            if row.gray.is_some() {
                continue;
            }

            // An insert has no content of its own, so the next row must have the same.
            assert!(inserted.take().is_none_or(|md5| md5 == row.draft.md5));
            inserted = (row.operation == Operation::Insert).then_some(row.draft.md5);
            contents.push(row.draft.md5);
        }

        let current = self.current_content(key.name()).map(|content| Md5::digest(&content));
        assert!(inserted.is_none() || inserted == current);
        contents.extend(current);
        contents.dedup();
        contents
    }

    /// Each deletion is in the history, or every member knows that one may be missing.
    fn check_deletions(&self) {
        for (key, number, at_ms) in &self.deletions {
            let lookback = Lookback { since_ms: at_ms - 1, expired_before_ms: 0, entries_max: 0 };
            for history in self.members.iter().map(ReplicatedState::history) {
                let unknown = history.deletions_unknown_before_ms(key.name().namespace, lookback);
                assert!(unknown.is_some() || history.row_numbers(key).contains(number), "{key:?}");
                assert!(history.horizon.lost_deletion_ms("prod") <= Some(self.upgraded_ms));
            }
        }
    }

    /// No content is missing between the oldest row of a config and the present.
    fn check_contents(&self) {
        for (key, written) in &self.contents {
            let stored = self.stored_contents(key);
            assert!(written.ends_with(&stored) || stored.ends_with(written), "{key:?}");
        }
    }
}

fn check_earlier_release(
    model: &mut OldestFirstModel<ConfigKey>,
    key: ConfigKey,
    records: &[Record],
) {
    let rows = || records.iter().filter(|it| it.table == Table::History);
    let number = |row: &Record| record::read_history_key(&row.key).unwrap();
    let Some(added) = rows().find(|row| row.value.is_some()) else { return };

    let (row, _, size) = record::read_history(added.value.as_deref().unwrap()).unwrap();
    let row = (number(added), row.at_ms, size.bytes(), key);
    let deleted: Vec<_> = rows().filter(|row| row.value.is_none()).map(number).collect();
    assert_eq!(deleted, model.append(row, ENTRIES_MAX, BYTES_MAX));
}

fn run_seed(seed: u64) -> Simulation {
    let mut simulation = Simulation::new(seed);
    for _ in 0..simulation.random.below(200) {
        simulation.run_step();
    }
    simulation.upgrade();

    for version in 0..QUIET_VERSIONS {
        for name in QUIET {
            simulation.publish(name, &version.to_string(), "");
        }
        for _ in 0..150 {
            simulation.run_step();
            simulation.check_contents();
            simulation.check_deletions();
        }
    }

    for key in QUIET.map(ConfigKey::from_valid) {
        assert_eq!(simulation.stored_contents(&key).len(), QUIET_VERSIONS, "{key:?}");
    }

    (0..40).for_each(|_| simulation.run_job());
    simulation.apply(Command::RaiseVersion { version: version::OLDEST });
    (0..3).for_each(|_| simulation.check_edit_beside_job());

    let [alone, beside_busy] = QUIET.map(ConfigKey::from_valid);
    assert_eq!(simulation.stored_contents(&alone).len(), QUIET_VERSIONS);
    assert!(simulation.stored_contents(&beside_busy).len() >= 2);
    simulation
}

#[test]
fn history_invariants_hold_across_snapshots_and_an_upgrade() {
    let seeds = std::env::var("NACRE_HISTORY_SEEDS").map_or(4, |it| it.parse().unwrap());
    let mut reached = [false; HistoryLimit::ALL.len()];
    for seed in 0..seeds {
        let result = catch_unwind(AssertUnwindSafe(|| run_seed(seed)));
        let simulation = result.unwrap_or_else(|_| panic!("seed {seed}"));

        let counts = simulation.members[0].history().losses().counts();
        for (is_reached, count) in reached.iter_mut().zip(counts) {
            *is_reached |= count.changes > 0 && count.repeats > 0;
        }
    }
    assert_eq!(reached, [true; 3], "each limit has deleted changes and repeats");
}
