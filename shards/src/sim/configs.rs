//! Configs in the simulation: a log that replaces Raft, the expected content of each config, and
//! what clients know of the configs they listen to.
//!
//! A listening client behaves like an SDK: it sends a listen request with its md5, queries the
//! configs reported as changed, and listens again. After that only a notification triggers a listen
//! request, so a missed one leaves stale content for the oracle to find.

use crate::config::md5::Md5;
use crate::config::table::Tables;
use crate::durable::answer::CommitError;
use crate::durable::state::{ConfigChange, ReplicatedState};
use crate::durable::{Record, Table};
use crate::key::{ConnKey, Core};
use crate::message::Message;
use crate::message::waiter::{Purpose, Waiter};
use crate::sim::client::{Op, Session, matches_pattern};
use crate::sim::random::Random;
use crate::sim::reading::DecodedMessage;
use crate::sim::server::Input;
use bytes::Bytes;
use nacre_proto::config as wire;
use nacre_proto::request::Request;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// Patterns of the clients' fuzzy watches of configs.
pub const PATTERNS: [&str; 3] = ["public>>*>>*", "public>>g>>c1*", ">>g>>c2"];

pub struct SimulatedLog {
    pub tables: Arc<Tables>,
    state: ReplicatedState,
    records: BTreeMap<(Table, Bytes), Bytes>,
    waiting: VecDeque<Proposal>,
    /// For each config: all contents it had, in order. The first entry is `None`, for no config.
    versions: BTreeMap<String, Vec<Option<String>>>,
    /// For each applied write, the index of its content in `versions`.
    applied: BTreeMap<(ConnKey, u32), usize>,
    /// For each config: the latest index in `versions` whose write was confirmed to a client.
    confirmed: BTreeMap<String, usize>,
    pub commits: u64,
}

/// The changed configs and changed service slots of one applied batch, sent to the cores.
type AppliedBatch = (Arc<[ConfigChange]>, Arc<[u32]>);

#[derive(Debug)]
pub struct Proposal {
    pub from: Core,
    pub waiter: Waiter,
    pub purpose: Purpose,
    pub command: Bytes,
}

impl Default for SimulatedLog {
    fn default() -> Self {
        let tables = Arc::new(Tables::default());
        Self {
            state: ReplicatedState::new(tables.clone()),
            tables,
            records: BTreeMap::new(),
            waiting: VecDeque::new(),
            versions: BTreeMap::new(),
            applied: BTreeMap::new(),
            confirmed: BTreeMap::new(),
            commits: 0,
        }
    }
}

impl SimulatedLog {
    pub fn propose(&mut self, proposal: Proposal) {
        self.waiting.push_back(proposal);
    }

    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Applies some of the waiting commands as one batch. Returns the results for the Raft core.
    pub fn commit(&mut self, reject_percent: u64, random: &mut Random) -> Vec<Input> {
        let count = random.in_range(1, self.waiting.len().max(1) as u64) as usize;
        let batch: Vec<_> = self.waiting.drain(..count.min(self.waiting.len())).collect();
        let mut replies = Vec::new();
        for Proposal { from, waiter, purpose, command } in batch {
            let outcome = if random.chance(reject_percent) {
                Err(CommitError::Full)
            } else {
                let mut records = Vec::new();
                let reply = self.state.apply(self.commits, &command, &mut records);
                records.into_iter().for_each(|record| self.put_or_delete_record(record));
                self.record_expected_content(waiter, &command);
                Ok(reply)
            };
            replies.push(Input::ProposalDone { to: from, waiter, purpose, outcome });
        }
        self.commits += 1;
        let changes = self.state.swap_tables();
        let slots = self.state.take_changed_slots();
        std::iter::once(Input::Applied { changes, slots }).chain(replies).collect()
    }

    /// Loads the config records from disk, after the log was replayed or the store was reopened.
    pub fn reload_state(&mut self) -> Result<AppliedBatch, String> {
        let was_ready = self.tables.is_ready();
        self.state.clear();
        for ((table, key), value) in &self.records {
            let (table, key, value) = (*table, key.clone(), Some(value.clone()));
            self.state.load(Record { table, key, value }).map_err(|error| error.to_string())?;
        }
        let changes = self.state.finish_loading();
        self.tables.set_ready();
        if was_ready && !changes.is_empty() {
            return Err(format!("the loaded state differs from the applied one: {changes:?}"));
        }
        Ok((changes, self.state.take_changed_slots()))
    }

    fn put_or_delete_record(&mut self, Record { table, key, value }: Record) {
        match value {
            Some(value) => _ = self.records.insert((table, key), value),
            None => _ = self.records.remove(&(table, key)),
        }
    }

    fn record_expected_content(&mut self, waiter: Waiter, command: &[u8]) {
        use crate::durable::command::Command;
        let (data_id, content) = match Command::decode(command) {
            Ok(Command::Publish(publish)) => {
                (publish.name.data_id, Some(publish.content.to_owned()))
            }
            Ok(Command::Remove(remove)) => (remove.name.data_id, None),
            other => panic!("an unexpected command: {other:?}"),
        };
        let truth = self.versions.entry(data_id.to_owned()).or_insert_with(|| vec![None]);
        truth.push(content);
        self.applied.insert((waiter.conn, waiter.stream), truth.len() - 1);
    }

    pub fn current_content(&self, data_id: &str) -> Option<&str> {
        self.versions.get(data_id)?.last()?.as_deref()
    }

    pub fn confirmed_version(&self, data_id: &str) -> usize {
        self.confirmed.get(data_id).copied().unwrap_or(0)
    }

    /// Checks that a query's result is not older than any write acknowledged before it was sent.
    pub fn verify_response(
        &mut self,
        conn: ConnKey,
        stream: u32,
        op: &Op,
        decoded: &DecodedMessage,
    ) -> Result<(), String> {
        match op {
            Op::ConfigPublish(data_id, _) | Op::ConfigRemove(data_id) if decoded.is_success() => {
                let Some(at) = self.applied.get(&(conn, stream)) else {
                    return Err(format!("{op:?} was answered but not applied"));
                };
                let floor = self.confirmed.entry(data_id.clone()).or_default();
                *floor = (*floor).max(*at);
            }
            Op::ConfigQuery(data_id, floor) => {
                let Some(seen) = queried_content(decoded) else { return Ok(()) };
                let truth = self.versions.get(data_id).map_or(&[None][..], Vec::as_slice);
                let after = truth
                    .iter()
                    .skip(*floor)
                    .any(|content_at| content_at.as_deref() == seen.as_deref());
                if !after {
                    return Err(format!(
                        "a query of {data_id} shows {seen:?}, older than what was answered before \
                         it was asked ({floor} of {truth:?})"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub fn data_ids(&self) -> BTreeSet<String> {
        let existing =
            self.versions.iter().filter(|(_, contents)| matches!(contents.last(), Some(Some(_))));
        existing.map(|(data_id, _)| data_id.clone()).collect()
    }
}

/// A query response's content: `None` if rejected, `Some(None)` if the config does not exist.
fn queried_content(read: &DecodedMessage) -> Option<Option<String>> {
    let absent = read.kind == "ConfigQueryResponse" && read.error_code() == 300;
    (read.is_success() || absent).then(|| read.is_success().then(|| read.string_field("content")))
}

#[derive(Debug, Default)]
pub struct ClientConfigs {
    /// The client's copy of each config that it listens to.
    pub configs: BTreeMap<String, Option<String>>,
    pub names: BTreeMap<&'static str, BTreeSet<String>>,
}

/// The tenant that `op` sends. For the default one, SDKs send `public`, "" or no field.
fn request_tenant(op: &Op) -> Option<&'static str> {
    match op {
        Op::ConfigPublish(..) => Some(""),
        Op::ConfigQuery(..) => None,
        _ => Some("public"),
    }
}

pub fn to_config_request(op: &Op) -> Option<Request<'static>> {
    let text = |text: &str| Some(text.to_owned().into());
    let tenant = request_tenant(op).and_then(text);
    let context = |data_id: &String, content: &Option<String>| wire::ListenContext {
        group: text("g"),
        md5: content.as_ref().and_then(|content| {
            text(std::str::from_utf8(&Md5::digest(content).hex_bytes()).expect("digits"))
        }),
        data_id: text(data_id),
        tenant: text("public"),
    };
    Some(match op {
        Op::ConfigPublish(data_id, content) => Request::ConfigPublish(wire::ConfigPublishRequest {
            data_id: text(data_id),
            group: text("g"),
            tenant,
            content: text(content),
            ..Default::default()
        }),
        Op::ConfigRemove(data_id) => Request::ConfigRemove(wire::ConfigRemoveRequest {
            data_id: text(data_id),
            group: text("g"),
            tenant,
            tag: None,
        }),
        Op::ConfigQuery(data_id, _) => Request::ConfigQuery(wire::ConfigQueryRequest {
            data_id: text(data_id),
            group: text("g"),
            tenant,
            tag: None,
        }),
        Op::ConfigListen(data_id, content) => {
            Request::ConfigBatchListen(wire::ConfigBatchListenRequest {
                listen: true,
                contexts: Some(vec![context(data_id, content)]),
            })
        }
        Op::ConfigUnlisten(data_id) => Request::ConfigBatchListen(wire::ConfigBatchListenRequest {
            listen: false,
            contexts: Some(vec![context(data_id, &None)]),
        }),
        Op::ConfigWatch(pattern, known) => {
            let key = |name: &String| format!("{name}+g+public").into();
            Request::ConfigFuzzyWatch(wire::ConfigFuzzyWatchRequest {
                group_key_pattern: text(pattern),
                received_group_keys: known.as_ref().map(|known| known.iter().map(key).collect()),
                watch_type: text("WATCH"),
                initializing: known.is_none(),
            })
        }
        Op::ConfigCancel(pattern) => Request::ConfigFuzzyWatch(wire::ConfigFuzzyWatchRequest {
            group_key_pattern: text(pattern),
            watch_type: text("CANCEL_WATCH"),
            ..Default::default()
        }),
        _ => return None,
    })
}

/// Updates a simulated client with a response, and returns the requests that it sends next.
pub fn on_response(online: &mut Session, op: &Op, decoded: &DecodedMessage) -> Vec<Op> {
    let state = &mut online.configs;
    let absent = matches!(op, Op::ConfigQuery(..)) && queried_content(decoded).is_some();
    if !decoded.is_success() && !absent {
        // The request was rejected, so the client retries it.
        return match op {
            Op::ConfigListen(..) | Op::ConfigQuery(..) | Op::ConfigUnlisten(..) => vec![op.clone()],
            _ => Vec::new(),
        };
    }
    match op {
        Op::ConfigListen(data_id, sent) => {
            state.configs.entry(data_id.clone()).or_insert_with(|| sent.clone());
            let changed = decoded.json["changedConfigs"].as_array();
            if changed.is_some_and(|changed| !changed.is_empty()) {
                return vec![Op::ConfigQuery(data_id.clone(), 0)];
            }
        }
        Op::ConfigUnlisten(data_id) => _ = state.configs.remove(data_id),
        Op::ConfigQuery(data_id, _) => {
            if let Some(known) = state.configs.get_mut(data_id) {
                *known = queried_content(decoded).expect("checked above");
                return vec![Op::ConfigListen(data_id.clone(), known.clone())];
            }
        }
        Op::ConfigWatch(pattern, known) => {
            if known.is_none() {
                state.names.insert(pattern, BTreeSet::new());
            } else {
                let sent = || known.iter().flatten().cloned().collect();
                state.names.entry(pattern).or_insert_with(sent);
            }
        }
        Op::ConfigCancel(pattern) => _ = state.names.remove(pattern),
        _ => {}
    }
    Vec::new()
}

/// Handles a config push and returns the client's next requests; `None` for other pushes.
pub fn on_push(online: &mut Session, decoded: &DecodedMessage) -> Result<Option<Vec<Op>>, String> {
    match decoded.kind {
        "ConfigChangeNotifyRequest" => {
            let data_id = decoded.string_field("dataId");
            let is_pending = online.calls.values().any(|op| {
                matches!(op, Op::ConfigListen(id, _) | Op::ConfigUnlisten(id)
                    if *id == data_id)
            });
            match online.configs.configs.get(&data_id) {
                Some(content) => Ok(Some(vec![Op::ConfigListen(data_id, content.clone())])),
                // Only query the config: the pending listen response will also report the change.
                None if is_pending => Ok(Some(vec![Op::ConfigQuery(data_id, 0)])),
                None => Err(format!("a notification of {data_id}, which is not listened to")),
            }
        }
        "ConfigFuzzyWatchSyncRequest" => {
            let pattern = decoded.string_field("groupKeyPattern");
            let names = &mut online.configs.names;
            if let Some((_, known)) = names.iter_mut().find(|(key, _)| **key == pattern) {
                for (name, is_added) in fuzzy_watch_changes(decoded) {
                    if is_added {
                        known.insert(name)
                    } else {
                        known.remove(&name)
                    };
                }
            }
            Ok(Some(Vec::new()))
        }
        "ConfigFuzzyWatchChangeNotifyRequest" => {
            let name = parse_data_id(&decoded.string_field("groupKey"));
            let is_added = decoded.json["changeType"] == "CONFIG_CHANGED";
            for (pattern, known) in &mut online.configs.names {
                if matches_data_id(pattern, &name) {
                    if is_added {
                        known.insert(name.clone())
                    } else {
                        known.remove(&name)
                    };
                }
            }
            Ok(Some(Vec::new()))
        }
        _ => Ok(None),
    }
}

fn fuzzy_watch_changes(read: &DecodedMessage) -> Vec<(String, bool)> {
    let contexts = read.json["contexts"].as_array();
    let context = |value: &serde_json::Value| {
        let key = value["groupKey"].as_str().unwrap_or_default();
        (parse_data_id(key), value["changedType"] == "ADD_CONFIG")
    };
    contexts.into_iter().flatten().map(context).collect()
}

fn parse_data_id(group_key: &str) -> String {
    group_key.split('+').next().unwrap_or_default().to_owned()
}

/// Matches a dataId against a pattern. Supports only the patterns that the simulation uses.
pub fn matches_data_id(pattern: &str, data_id: &str) -> bool {
    let pattern =
        if pattern.starts_with(">>") { format!("public{pattern}") } else { pattern.into() };
    matches_pattern(&pattern, &format!("public@@g@@{data_id}"))
}

pub fn verify_client_configs(online: &Session, log: &SimulatedLog) -> Result<(), String> {
    for (data_id, content) in &online.configs.configs {
        let expected = log.current_content(data_id);
        if content.as_deref() != expected {
            return Err(format!("has {content:?} of {data_id}, but there is {expected:?}"));
        }
    }
    for (pattern, known) in &online.configs.names {
        let expected: BTreeSet<_> =
            log.data_ids().into_iter().filter(|name| matches_data_id(pattern, name)).collect();
        if *known != expected {
            return Err(format!("knows configs {known:?} of {pattern}, but there is {expected:?}"));
        }
    }
    Ok(())
}

pub fn to_raft_core_message(input: &Input) -> Option<Message<'static>> {
    match input {
        Input::Applied { changes, slots } => {
            let (changes, slots) = (changes.clone(), slots.clone());
            Some(Message::Applied { changes, removals: Vec::new(), slots })
        }
        Input::ProposalDone { to, waiter, purpose, outcome } => Some(Message::ProposalDone {
            to: *to,
            waiter: *waiter,
            purpose: *purpose,
            outcome: outcome.clone(),
        }),
        _ => None,
    }
}

pub fn random_op(online: &Session, number: u64, serial: &mut u16, random: &mut Random) -> Op {
    let data_id = format!("c{}", random.below(4));
    let listened: Vec<_> = online.configs.configs.iter().collect();
    match random.below(100) {
        0..30 => {
            *serial += 1;
            Op::ConfigPublish(data_id, format!("{number}\n{serial}"))
        }
        30..38 => Op::ConfigRemove(data_id),
        38..60 => Op::ConfigQuery(data_id, 0),
        60..80 => {
            let known = online.configs.configs.get(&data_id).cloned().flatten();
            Op::ConfigListen(data_id, known)
        }
        80..85 if !listened.is_empty() => Op::ConfigUnlisten(random.pick(&listened).0.clone()),
        85..90 => Op::ConfigCancel(random.pick(&PATTERNS)),
        _ => {
            let pattern = random.pick(&PATTERNS);
            let known = online.configs.names.get(pattern).filter(|_| random.chance(50));
            Op::ConfigWatch(pattern, known.map(|known| known.iter().cloned().collect()))
        }
    }
}
