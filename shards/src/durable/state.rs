//! The replicated state, built from committed commands. Lives on the Raft core.
//!
//! Applying a command is deterministic and returns a reply for any input. The same commands in the
//! same order give the same state, replies and records, whatever the node, its clock or its
//! settings. What readers see changes only in [`ReplicatedState::swap_tables`],
//! [`ReplicatedState::finish_loading`] and a preload. So a batch becomes visible atomically, and
//! reads continue while a snapshot is loaded.

pub use crate::durable::configs::{Author, ConfigChange, Removal};
pub use crate::durable::kind::StateScope;

use crate::auth::identities::Identities;
use crate::budget::usage::Ledger;
use crate::codec::DecodeError;
use crate::config::table::Tables;
use crate::durable::answer::CommandReply;
use crate::durable::capacity::Capacities;
use crate::durable::command::Command;
use crate::durable::history::{History, Order};
use crate::durable::kind::ApplyContext;
use crate::durable::kinds::Kinds;
use crate::durable::locks::{self, Locks};
use crate::durable::namespace::Namespaces;
use crate::durable::sharing::guard::SharingValidator;
use crate::durable::{
    Record, RecordError, Table, namespace_cleanup, record, replay, sites, version,
};
use nacre_proto::code::Code;
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug)]
pub struct ReplicatedState {
    pub(super) kinds: Kinds,
    pub(super) cx: ApplyContext,
}

impl ReplicatedState {
    pub fn new(tables: Arc<Tables>) -> Self {
        Self::with_scope(tables, StateScope::All)
    }

    pub fn with_scope(tables: Arc<Tables>, scope: StateScope) -> Self {
        let ledger = Ledger::new(tables.budget().usage().clone());
        let (version, records) = (version::UNSET, Vec::new());
        let cx = ApplyContext { tables, scope, index: 0, version, ledger, revision: 0, records };
        Self { kinds: Kinds::default(), cx }
    }

    /// Applies one committed command, which must have passed
    /// [`super::version::check_command_supported`], and appends the changed records to `records`.
    /// `index` numbers the commands, several of which may share a Raft entry. 1 KiB takes 5 µs.
    pub fn apply(&mut self, index: u64, command: &[u8], records: &mut Vec<Record>) -> CommandReply {
        self.cx.index = index;
        self.cx.version = self.cluster_version();
        let before = self.cx.revision;
        let reply = match Command::decode(command) {
            Ok(command) if replay::is_needed(self) => replay::apply(self, command),
            Ok(command) => {
                let is_held = self.cx.version < version::RECENT_HISTORY;
                let order = if is_held { Order::LastContents } else { Order::RecentVersions };
                self.kinds.configs.history.set_order(order);
                self.apply_decoded(&command)
            }
            Err(reason) => CommandReply::rejected(Code::ServerError, reason),
        };
        records.append(&mut self.cx.records);
        if self.cx.revision != before {
            records.push(record::revision_record(self.cx.revision));
        }
        reply
    }

    pub(super) fn check_sharing(&self, command: &Command<'_>) -> Result<(), CommandReply> {
        let Kinds { sharing, namespaces, configs, .. } = &self.kinds;
        let (changes, config_counts) = (&configs.changes.table, &configs.counts);
        SharingValidator { rules: &sharing.rules, namespaces, changes, config_counts }
            .check(command)
    }

    pub(super) fn apply_decoded(&mut self, command: &Command<'_>) -> CommandReply {
        if let Err(rejection) = self.check_sharing(command) {
            return rejection;
        }

        let Kinds { sharing, configs, .. } = &self.kinds;
        if let Command::Site { edit } = command {
            for implied in sites::implied_commands(&sharing.rules, configs, edit) {
                let applied = Command::decode(&implied).map(|it| self.apply_checked(&it));
                debug_assert!(matches!(applied, Ok(CommandReply::Done { .. })), "{applied:?}");
            }
        }

        self.apply_checked(command)
    }

    /// Applies a command to its own resource kind, and its consequences to the others.
    fn apply_checked(&mut self, command: &Command<'_>) -> CommandReply {
        match (self.kinds.apply(command, &mut self.cx), command) {
            (CommandReply::Done { .. }, Command::DeleteNamespace { id }) => {
                namespace_cleanup::delete_dependents(&mut self.kinds.configs, id, &mut self.cx);
                self.cx.done_reply()
            }
            (CommandReply::Done { .. }, Command::Identity(change)) => {
                let applied = Command::Identity(change.unconditional());
                self.kinds.configs.void_revoked_approvals(&applied, &mut self.cx);
                self.cx.done_reply()
            }
            (CommandReply::Done { .. }, Command::RevokeToken { .. }) => {
                self.kinds.configs.void_revoked_approvals(command, &mut self.cx);
                self.cx.done_reply()
            }
            (reply, _) => reply,
        }
    }

    /// Makes applied changes visible to readers, and returns those that every core must be notified
    /// of. Call after each batch of entries, before sending their replies.
    pub fn swap_tables(&mut self) -> Arc<[ConfigChange]> {
        self.kinds.swap_tables(&mut self.cx);
        self.cx.ledger.flush();
        self.kinds.configs.take_changes(self.cx.scope)
    }

    /// Takes the removed configs with their authors. [`Self::swap_tables`] discards them.
    pub fn take_removed_configs(&mut self) -> Vec<Removal> {
        std::mem::take(&mut self.kinds.configs.removals)
    }

    /// Takes the lock grants and offers for waiters. [`Self::swap_tables`] discards them.
    pub fn take_lock_events(&mut self) -> Vec<locks::LockEvent> {
        std::mem::take(&mut self.kinds.locks.events)
    }

    /// Takes the slots with changed services, whose owner cores must be notified. Call after
    /// [`Self::swap_tables`] or [`Self::finish_loading`].
    pub fn take_changed_slots(&mut self) -> Arc<[u32]> {
        self.kinds.services.take_changed_slots()
    }

    /// Starts the next preload pass. Preloading replaces configs one by one when memory may not
    /// hold both the old and the new state. Call before [`Self::clear`]; while it returns `true`,
    /// pass every snapshot record to [`Self::preload_record`].
    pub fn next_preload_pass(&mut self) -> bool {
        self.cx.scope == StateScope::All && self.kinds.configs.advance_preload_pass(&self.cx.tables)
    }

    /// Replaces a served config or gray release with its snapshot record, freeing the old content.
    pub fn preload_record(&mut self, record: &Record) -> Result<(), RecordError> {
        let Record { table, key, value } = record;
        let value = value.as_deref().unwrap_or_default();
        let result = self.kinds.configs.preload_record(*table, (key, value), &self.cx.tables);
        result.map_err(|reason| RecordError { table: *table, reason })
    }

    /// Clears the state before loading a snapshot or reopening. Readers keep the old data.
    pub fn clear(&mut self) {
        self.kinds.clear();
        self.cx.ledger.clear();
        self.cx.revision = 0;
    }

    /// Loads one record of a checkpoint or snapshot. The tables may come in any order. An invalid
    /// record is an error, and leaves the state unchanged.
    pub fn load(&mut self, record: Record) -> Result<(), RecordError> {
        let table = record.table;
        self.load_record(&record).map_err(|reason| RecordError { table, reason })
    }

    fn load_record(&mut self, record: &Record) -> Result<(), DecodeError> {
        let Some(value) = &record.value else { return Err("the record is deleted") };
        if record.table == Table::Global && record.key == record::REVISION_KEY {
            self.cx.revision = record::read_revision(value)?;
            return Ok(());
        }
        self.kinds.load(record.table, &record.key, value, &mut self.cx)
    }

    /// Finishes loading and publishes the state; call after the last [`ReplicatedState::load`]. At
    /// the first start, readers see it only once the log has been replayed ([`Tables::set_ready`]).
    /// Returns the changes that every core must be notified of, which are none at the first start.
    pub fn finish_loading(&mut self) -> Arc<[ConfigChange]> {
        self.kinds.finish_loading(&self.cx);
        self.swap_tables()
    }

    pub fn tables(&self) -> &Arc<Tables> {
        &self.cx.tables
    }

    pub fn history(&self) -> &History {
        &self.kinds.configs.history
    }

    pub fn locks(&self) -> &Locks {
        &self.kinds.locks
    }

    pub fn namespaces(&self) -> &Namespaces {
        &self.kinds.namespaces
    }

    pub fn capacities(&self) -> &Capacities {
        &self.kinds.configs.capacities
    }

    pub fn config_count(&self, namespace: &str) -> usize {
        self.kinds.configs.counts.get(namespace)
    }

    /// The namespaces with approval policies, links or mirrors, which need the embedded store.
    pub fn namespaces_requiring_embedded_store(&self) -> BTreeSet<&str> {
        let changes = self.kinds.configs.changes.table.namespaces.iter();
        let protected = changes.filter(|(_, it)| !it.policies.is_empty()).map(|(id, _)| &**id);
        let rules = &self.kinds.sharing.rules;
        let mirrors = rules.sites.mirrors.keys().map(String::as_str);
        protected.chain(rules.linking_namespaces()).chain(mirrors).collect()
    }

    pub fn revision(&self) -> u64 {
        self.cx.revision
    }

    pub fn cluster_version(&self) -> u16 {
        self.kinds.version.0
    }

    /// Users, roles and permissions including changes not published to readers yet.
    pub fn identities(&self) -> &Identities {
        &self.kinds.identity.working
    }

    /// Returns each resource kind's name with a text dump of what readers see of its test data.
    #[cfg(any(test, feature = "sim"))]
    pub fn dump(&self) -> Vec<(&'static str, String)> {
        self.kinds.dump(&self.cx)
    }

    /// Numbers of persistent instances, services with settings, and instances with overrides.
    #[cfg(test)]
    pub fn service_counts(&self) -> (usize, usize, usize) {
        self.kinds.services.counts()
    }
}

#[cfg(test)]
mod tests;
