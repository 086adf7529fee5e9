//! The state machine's mutable copy of config changes and approval policies, and their records.

use crate::budget::usage::Amount;
use crate::codec::fields::{Encodable, encoded, read_extended, write_extended};
use crate::codec::{DecodeError, Reader, Writer};
use crate::config::change::ChangeState;
use crate::config::change::limits::CLOSED_MAX;
use crate::config::change::policy::Policy;
use crate::config::change::table::{ChangeTable, NamespaceChanges, StoredChange};
use crate::config::table::Tables;
use crate::durable::footprint::OBJECT_BYTES;
use crate::durable::kind::{ApplyContext, StateScope};
use crate::durable::{Record, Table, record};
use bytes::Bytes;
use std::cmp::Reverse;
use std::sync::Arc;

encoded! {
    /// The parts of a change, stored separately so that a state transition rewrites no content.
    #[derive(Copy)]
    pub enum ChangePart {
        Change = 1,
        Batch = 2,
        Undo = 3,
    }
}

encoded! {
    pub enum RecordKey {
        LastId = 1,
        Policies { namespace: String } = 2,
        Change { namespace: String, id: u64, part: ChangePart } = 3,
    }
}

impl RecordKey {
    fn put_record(&self, write: &dyn Fn(&mut Writer)) -> Record {
        let mut writer = record::value_writer(OBJECT_BYTES);
        write(&mut writer);
        record::put(Table::Change, encode(self).into(), writer)
    }

    fn delete_record(&self) -> Record {
        record::delete_record(Table::Change, encode(self).into())
    }
}

fn encode(value: &impl Encodable) -> Vec<u8> {
    let mut writer = Writer::default();
    write_extended(value, &mut writer);
    writer.finish()
}

/// Returns the bytes that a config change counts against the memory budget and storage quota.
fn footprint(stored: &StoredChange) -> usize {
    /// The approximate ratio of a change's decoded size to its encoded size.
    const EXPANSION: usize = 3;
    OBJECT_BYTES + EXPANSION * encode(&stored.change).len() + content_bytes(stored)
}

pub fn content_bytes(stored: &StoredChange) -> usize {
    stored.batch.len() + stored.undo.len()
}

#[derive(Debug, Default)]
pub struct ChangeStore {
    pub table: ChangeTable,
    last_id: u64,
    is_published: bool,
}

impl ChangeStore {
    pub fn next_id(&self) -> u64 {
        self.last_id + 1
    }

    pub fn set_policies(&mut self, namespace: &str, policies: Vec<Policy>, cx: &mut ApplyContext) {
        let key = RecordKey::Policies { namespace: namespace.to_owned() };
        cx.revision += 1;
        cx.records.push(match policies.is_empty() {
            true => key.delete_record(),
            false => key.put_record(&|writer| write_extended(&policies, writer)),
        });
        self.modify(namespace, |all| all.policies = Arc::new(policies));
    }

    /// Stores the config changes that a command modified; their new events get its revision.
    pub fn commit(&mut self, modified: Vec<StoredChange>, cx: &mut ApplyContext) {
        if modified.is_empty() {
            return;
        }
        cx.revision += 1;
        self.table.revision = cx.revision;
        for mut stored in modified {
            let new_events = stored.change.events.iter_mut().filter(|event| event.revision == 0);
            new_events.for_each(|event| event.revision = cx.revision);
            let (namespace, id) = (&*stored.change.namespace.clone(), stored.change.id);
            if id > self.last_id {
                self.last_id = id;
                cx.records.push(RecordKey::LastId.put_record(&|writer| writer.u64(id)));
            }
            let key = |part| RecordKey::Change { namespace: namespace.to_owned(), id, part };
            cx.records.push(
                key(ChangePart::Change)
                    .put_record(&|writer| write_extended(&stored.change, writer)),
            );
            let old = self.table.get(namespace, id);
            if old.is_none_or(|old| old.batch != stored.batch || old.undo != stored.undo) {
                cx.records
                    .push(key(ChangePart::Batch).put_record(&|writer| writer.bytes(&stored.batch)));
                cx.records
                    .push(key(ChangePart::Undo).put_record(&|writer| writer.bytes(&stored.undo)));
            }
            self.replace_change(namespace, id, Some(stored), cx);
        }
    }

    pub fn remove(&mut self, namespace: &str, id: u64, cx: &mut ApplyContext) {
        for part in [ChangePart::Change, ChangePart::Batch, ChangePart::Undo] {
            let key = RecordKey::Change { namespace: namespace.to_owned(), id, part };
            cx.records.push(key.delete_record());
        }
        self.replace_change(namespace, id, None, cx);
    }

    /// Removes a namespace's changes, except those whose content clients are receiving.
    pub fn remove_all_but_rollouts(&mut self, namespace: &str, cx: &mut ApplyContext) {
        let changes = self.table.in_namespace(namespace).map(|stored| &stored.change);
        let ids: Vec<_> = changes.filter(|it| !it.state.in_rollout()).map(|it| it.id).collect();
        for id in ids {
            self.remove(namespace, id, cx);
        }
    }

    pub fn evict_closed(&mut self, namespace: &str, bytes_max: u64, cx: &mut ApplyContext) {
        let all = self.table.in_namespace(namespace);
        let mut closed: Vec<_> = all.filter(|it| !it.change.state.is_open()).cloned().collect();
        // Evict completed changes last, because they can still be reverted.
        closed.sort_by_key(|it| {
            (it.change.state != ChangeState::Completed, Reverse(it.change.revision()))
        });
        let newest = closed.iter().map(|stored| stored.change.revision()).max().unwrap_or(0);
        let mut bytes = 0;
        for (rank, stored) in closed.iter().enumerate() {
            bytes += footprint(stored) as u64;
            let is_over_limit = rank >= CLOSED_MAX || bytes > bytes_max;
            if is_over_limit && rank > 0 && stored.change.revision() < newest {
                self.remove(namespace, stored.change.id, cx);
            }
        }
    }

    fn replace_change(
        &mut self,
        namespace: &str,
        id: u64,
        new: Option<StoredChange>,
        cx: &mut ApplyContext,
    ) {
        let added = new.as_ref().map_or(0, footprint);
        let in_rollout = |stored: &StoredChange| usize::from(stored.change.state.in_rollout());
        self.table.rollouts += new.as_ref().map_or(0, in_rollout);
        let old = self.modify(namespace, |all| match new {
            Some(new) => all.changes.insert(id, Arc::new(new)),
            None => all.changes.remove(&id),
        });
        self.table.rollouts -= old.as_deref().map_or(0, in_rollout);

        if cx.scope == StateScope::All {
            let removed = old.as_deref().map_or(0, footprint);
            cx.ledger.add(namespace, Amount::stored(added) - Amount::stored(removed));
        }
    }

    fn modify<T>(&mut self, namespace: &str, edit: impl FnOnce(&mut NamespaceChanges) -> T) -> T {
        self.is_published = false;
        let all = Arc::make_mut(self.table.namespaces.entry(namespace.into()).or_default());
        let result = edit(all);
        if all.policies.is_empty() && all.changes.is_empty() {
            self.table.namespaces.remove(namespace);
        }
        result
    }

    pub fn load<'a>(
        &mut self,
        key: &[u8],
        value: &'a [u8],
        cx: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        let mut value = record::open_value(value)?;
        let take = |value: &mut Reader<'a>| std::mem::replace(value, Reader::new(&[]));
        match RecordKey::read(&mut Reader::new(key))? {
            RecordKey::LastId => self.last_id = value.u64()?,
            RecordKey::Policies { namespace } => {
                let policies = Arc::new(read_extended(take(&mut value))?);
                self.modify(&namespace, |all| all.policies = policies);
            }
            RecordKey::Change { namespace, id, part } => {
                let find = |table: &ChangeTable| table.get(&namespace, id).cloned();
                let mut stored = Arc::unwrap_or_clone(find(&self.table).unwrap_or_default());
                // Readers keep the old table during a snapshot load, so reuse its equal buffers.
                let visible = find(&cx.tables.changes()).unwrap_or_default();
                let share = |old: &Bytes, new: &[u8]| match old == new {
                    true => old.clone(),
                    false => Bytes::copy_from_slice(new),
                };
                match part {
                    ChangePart::Change => stored.change = read_extended(take(&mut value))?,
                    ChangePart::Batch => stored.batch = share(&visible.batch, value.bytes()?),
                    ChangePart::Undo => stored.undo = share(&visible.undo, value.bytes()?),
                }
                self.replace_change(&namespace, id, Some(stored), cx);
            }
        }
        value.finish()
    }

    pub fn swap_tables(&mut self, tables: &Tables) {
        if !std::mem::replace(&mut self.is_published, true) {
            tables.set_changes(self.table.clone());
        }
    }
}
