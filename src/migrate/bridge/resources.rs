//! Reconciles AI resources. The configs of a resource are one item, so that it is never merged, and
//! never copied without its scope.

mod plan;
mod snapshot;

use super::conflicts::{Conflict, ID_DIGITS};
use super::discovery::{Changes, Discovery};
use super::journal::Digest;
use super::options::{Mode, Options, REPLICAS, SIDE_NAMES, index};
use super::stored::Report;
use crate::ai_layout::{self, Id};
use crate::ai_storage::is_unavailable;
use crate::configs::{Name, hex};
use crate::http::Fault;
use crate::item::Item;
use crate::side::Side;
use crate::state::{StateDirectory, StateError, write_record};
use nacre_reconcile::{ClusterId, Replica};
use nacre_shards::config::class::AI_RECORD_GROUP;
use nacre_shards::config::md5::Md5;
use plan::{Parts, Plan};
use serde::{Deserialize, Serialize};
use serde_json::json;
use snapshot::Snapshot;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::io::{self, Write as _};

const BASELINES: &str = "ai-resources.json";

/// Interval of listing the records, and of repeating what has failed.
const POLL_EVERY_MS: u64 = 3_000;

/// The window of [`Options::deletions_max`].
const DELETION_WINDOW_MS: u64 = 60_000;

/// The last state that both servers had.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Baseline {
    configs: Parts,
    nacos_revision: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Baselines {
    /// The servers that they are valid for.
    clusters: [Option<ClusterId>; 2],
    namespaces: BTreeMap<String, BTreeMap<Id, Baseline>>,
}

/// Why a resource is not in sync.
#[derive(Debug, Clone)]
enum Problem {
    Conflict(Conflict),
    Failure(String),
    Skipped(String),
    /// Skipped by the mode, although the options ask for equal servers.
    Unmet(String),
}

/// The state of one namespace.
#[derive(Default)]
struct Namespace {
    /// A digest of the records of both servers, or why they cannot be listed.
    records: Option<Result<Md5, String>>,
    /// Changed configs in the registry's groups, until it is known whose they are.
    changed: BTreeSet<Name>,
    is_due: bool,
    problems: Vec<Problem>,
}

pub struct Resources<'a> {
    sides: [&'a Side; 2],
    options: &'a Options,
    directory: &'a StateDirectory,
    baselines: Baselines,
    namespaces: BTreeMap<String, Namespace>,
    /// Read by [`Resources::scan`] for [`Resources::reconcile`].
    snapshots: Vec<(String, Snapshot<'a>)>,
    requests: HashMap<String, Replica>,
    deleted_ms: VecDeque<u64>,
    poll_due_ms: u64,
    /// Copies and deletions on the old and the new server since the start.
    copied: [u64; 2],
    removed: [u64; 2],
}

impl<'a> Resources<'a> {
    /// # Errors
    /// The baselines are unreadable or damaged.
    pub fn open(
        sides: [&'a Side; 2],
        options: &'a Options,
        directory: &'a StateDirectory,
    ) -> Result<Self, StateError> {
        Ok(Self {
            sides,
            options,
            directory,
            baselines: directory.load(BASELINES)?.unwrap_or_default(),
            namespaces: BTreeMap::new(),
            snapshots: Vec::new(),
            requests: HashMap::new(),
            deleted_ms: VecDeque::new(),
            poll_due_ms: 0,
            copied: [0; 2],
            removed: [0; 2],
        })
    }

    fn problems(&self) -> impl Iterator<Item = &Problem> {
        self.namespaces.values().flat_map(|namespace| &namespace.problems)
    }

    pub fn conflicts(&self) -> impl Iterator<Item = &Conflict> {
        self.problems()
            .filter_map(|it| if let Problem::Conflict(it) = it { Some(it) } else { None })
    }

    /// Adds the state of the resources.
    pub fn report(&self, report: &mut Report) {
        for at in 0..2 {
            report.copied[at] += self.copied[at];
            report.removed[at] += self.removed[at];
        }
        for problem in self.problems().cloned() {
            report.differing += 1;
            report.unmet += usize::from(matches!(problem, Problem::Unmet(_)));
            match problem {
                Problem::Conflict(conflict) => report.conflicts.push(conflict),
                Problem::Failure(line) => report.failures.push(line),
                Problem::Skipped(line) | Problem::Unmet(line) => report.skipped.push(line),
            }
        }
    }

    /// Reads the namespaces in which resources may have changed, and takes their configs out of
    /// `changes`.
    pub fn scan(
        &mut self,
        clusters: [Option<ClusterId>; 2],
        discovery: &mut Discovery<'_>,
        changes: &mut Changes,
        now_ms: u64,
    ) {
        if self.baselines.clusters != clusters {
            self.baselines = Baselines { clusters, ..Baselines::default() };
            (self.namespaces, self.poll_due_ms) = (BTreeMap::new(), 0);
        }
        for items in [&mut changes.listed, &mut changes.notified] {
            items.retain(|item| match item {
                Item::Config(name) if ai_layout::is_registry_group(&name.group) => {
                    let namespace = self.namespaces.entry(name.namespace.clone()).or_default();
                    namespace.is_due |= namespace.changed.insert(name.clone());
                    false
                }
                _ => true,
            });
        }
        if now_ms >= self.poll_due_ms && self.options.mode != Mode::InstancesOnly {
            self.poll_due_ms = now_ms + POLL_EVERY_MS;
            discovery.namespaces.iter().for_each(|id| self.poll(id));
        }
        for (id, namespace) in self.namespaces.iter_mut().filter(|(_, it)| it.is_due) {
            namespace.is_due = false;
            let snapshot = match Snapshot::read(self.sides, id, self.options.jobs) {
                Ok(snapshot) => snapshot,
                Err(fault) => {
                    let failure = format!("AI resources of namespace {id}: {fault}");
                    namespace.problems = vec![Problem::Failure(failure)];
                    continue;
                }
            };
            for name in std::mem::take(&mut namespace.changed) {
                if !snapshot.contains(&name) {
                    changes.notified.push(Item::Config(name));
                    continue;
                }
                for (at, scanner) in discovery.scanners.iter_mut().enumerate() {
                    scanner.update(&name, snapshot.row(at, &name).map(|row| row.md5));
                }
            }
            self.snapshots.push((id.clone(), snapshot));
        }
    }

    /// Lists the records of a namespace, which no listener reports.
    fn poll(&mut self, id: &str) {
        let namespace = self.namespaces.entry(id.to_owned()).or_default();
        let is_denied = |error: &String| error.starts_with(ai_layout::UNAVAILABLE);
        // Without resources, a request that the server denies is not worth repeating.
        if namespace.records.as_ref().is_some_and(|it| it.as_ref().is_err_and(is_denied))
            && namespace.problems.is_empty()
        {
            return;
        }
        let mut listed = String::new();
        let result = self.sides.iter().try_for_each(|side| {
            let rows = side.internal_configs(id, AI_RECORD_GROUP)?;
            listed.extend(rows.into_iter().map(|row| hex(row.md5)).chain([" ".to_owned()]));
            Ok::<(), Fault>(())
        });
        let records = result.map(|()| Md5::of(&listed)).map_err(|fault| match &fault {
            _ if is_unavailable(&fault) => format!("{}: {fault}", ai_layout::UNAVAILABLE),
            _ => fault.to_string(),
        });
        // An empty namespace need not be read at the start.
        let previous = namespace.records.replace(records.clone());
        let has_changed = previous.map_or(!listed.trim().is_empty(), |it| it != records);
        let has_failed = namespace.problems.iter().any(|it| matches!(it, Problem::Failure(_)));
        namespace.is_due |= has_changed || has_failed;
    }

    /// Reconciles what the last scan has read, and the conflicts that users have resolved.
    ///
    /// # Errors
    /// The state directory cannot be written.
    pub fn reconcile(
        &mut self,
        requests: &HashMap<String, Replica>,
        now_ms: u64,
    ) -> Result<(), StateError> {
        let before = std::mem::replace(&mut self.requests, requests.clone());
        self.deleted_ms.retain(|ms| now_ms < ms + DELETION_WINDOW_MS);
        for (namespace, snapshot) in std::mem::take(&mut self.snapshots) {
            let saved = self.baselines.namespaces.remove(&namespace).unwrap_or_default();
            let mut baselines = saved.clone();
            baselines.retain(|id, _| snapshot.resources.contains_key(id));
            let is_deleted = |id: &&Id| {
                let [old, new] = snapshot.parts(id);
                old.is_empty() != new.is_empty()
            };
            let deletions = self.deleted_ms.len() + baselines.keys().filter(is_deleted).count();
            let pass = Pass {
                namespace: &namespace,
                snapshot: &snapshot,
                pauses_deletions: deletions > self.options.deletions_max,
                now_ms,
            };
            let mut problems = Vec::new();
            for id in snapshot.resources.keys() {
                let result =
                    self.reconcile_one(&pass, id, baselines.entry(id.clone()).or_default());
                let failure = |fault| Problem::Failure(format!("{}: {fault}", snapshot.title(id)));
                problems.extend(result.unwrap_or_else(|fault| Some(failure(fault))));
            }
            baselines.retain(|_, baseline| !baseline.configs.is_empty());
            self.namespaces.entry(namespace.clone()).or_default().problems = problems;
            let has_changed = baselines != saved;
            self.baselines.namespaces.insert(namespace, baselines);
            if has_changed && !self.options.dry_run {
                self.directory.save(BASELINES, &self.baselines)?;
            }
        }
        for namespace in self.namespaces.values_mut() {
            let is_requested = |problem: &Problem| match problem {
                Problem::Conflict(Conflict { id, .. }) => requests.get(id) != before.get(id),
                _ => false,
            };
            namespace.is_due |= namespace.problems.iter().any(is_requested);
        }
        Ok(())
    }

    /// Whether the next scan has work that is known already.
    pub fn is_waiting(&self) -> bool {
        self.namespaces.values().any(|namespace| namespace.is_due)
    }

    fn reconcile_one(
        &mut self,
        pass: &Pass<'_>,
        id: &Id,
        baseline: &mut Baseline,
    ) -> Result<Option<Problem>, Fault> {
        let Pass { namespace, snapshot, .. } = *pass;
        if let Some(Err(reason)) = self.namespaces.get(namespace).and_then(|it| it.records.as_ref())
        {
            return Err(Fault::rejected(reason.clone()));
        }
        let (parts, title) = (snapshot.parts(id), snapshot.title(id));
        let (from, reason) = match plan::plan(&baseline.configs, &parts) {
            Plan::InSync => {
                if baseline.configs != parts[0] {
                    let nacos_revision = snapshot.nacos_revision(id)?;
                    *baseline = Baseline { configs: parts[0].clone(), nacos_revision };
                }
                let omission = snapshot.omission(0, id).or(snapshot.omission(1, id));
                return Ok(omission.map(|reason| Problem::Skipped(format!("{title}: {reason}"))));
            }
            Plan::Conflict => (None, "it differs, and has changed on both servers"),
            Plan::CopyFrom(from) if baseline.configs.is_empty() => (Some(from), ""),
            Plan::CopyFrom(from) if snapshot.is_outdated(from, id, baseline.nacos_revision)? => {
                (None, "a server has an older state, or has lost it without a deletion")
            }
            Plan::CopyFrom(from) if parts[from].is_empty() && pass.pauses_deletions => {
                (None, "too many deletions in a minute")
            }
            Plan::CopyFrom(from) => (Some(from), ""),
        };
        let conflict = conflict(&title, reason, &parts);
        let overwrites = self.options.overwrite && parts.iter().all(|it| !it.is_empty());
        let winner = overwrites.then(|| self.options.mode.winner());
        let Some(from) = from.or(self.requests.get(&conflict.id).copied().or(winner).map(index))
        else {
            return Ok(Some(Problem::Conflict(conflict)));
        };
        let (to, is_deletion) = (1 - from, parts[from].is_empty());
        let action = match parts[to].is_empty() {
            _ if is_deletion => "delete",
            true => "create",
            false => "update",
        };
        let line = format!("{title}: {action} on the {} server", SIDE_NAMES[to]);
        let is_allowed = self.options.mode.writes_to(REPLICAS[to]);
        if self.options.dry_run || !is_allowed {
            let is_unmet = !is_allowed && (!parts[to].is_empty() || self.options.overwrite);
            return Ok(Some(if is_unmet { Problem::Unmet(line) } else { Problem::Skipped(line) }));
        }
        if let Some(reason) = snapshot.omission(to, id) {
            return Err(Fault::rejected(format!(
                "not replaced on the {} server: {reason}",
                SIDE_NAMES[to]
            )));
        }
        let item = Item::Config(ai_layout::record_name(namespace, id));
        let record = write_record(action, SIDE_NAMES[to], &item, &snapshot.replaced(from, id)?);
        self.directory.log_writes(&record).map_err(|error| Fault::lost(error.to_string()))?;
        snapshot.copy(from, id)?;
        // A closed pipe must not stop the bridge.
        let _ = writeln!(io::stdout(), "{line}");
        (if is_deletion { &mut self.removed } else { &mut self.copied })[to] += 1;
        self.deleted_ms.extend(is_deletion.then_some(pass.now_ms));
        baseline.configs.clone_from(&parts[from]);
        baseline.nacos_revision = snapshot.nacos_revision(id)?;
        Ok(None)
    }
}

/// The reconciliation of one namespace.
struct Pass<'a> {
    namespace: &'a str,
    snapshot: &'a Snapshot<'a>,
    pauses_deletions: bool,
    now_ms: u64,
}

/// Its ID depends on both states, so a request never applies to content that was not listed.
fn conflict(title: &str, reason: &str, parts: &[Parts; 2]) -> Conflict {
    let digest = |parts: &Parts| Digest::from(Md5::of(&json!(parts).to_string()));
    let [old, new] = parts.each_ref().map(|parts| (!parts.is_empty()).then(|| digest(parts)));
    let id = hex(Md5::of(&json!([title, old, new]).to_string()))[..ID_DIGITS].to_owned();
    Conflict { id, item: title.to_owned(), reason: reason.to_owned(), old, new }
}
