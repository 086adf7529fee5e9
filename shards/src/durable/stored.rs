//! Rows kept in an external database instead of the Raft log: configs, namespaces, quotas, users.
//!
//! The database thread reads rows and evaluates commands with a [`ScratchState`]; the Raft core
//! loads the resulting rows into the [`ReplicatedState`] that readers see. So a command has the
//! same rules and replies whichever store is used.

use crate::auth::identities::{Identities, Permission, PermissionAction, User};
use crate::auth::resource::ResourcePattern;
use crate::codec::DecodeError;
use crate::config::entry::{self, Entry, Gray, Variant};
use crate::config::table::Tables;
use crate::durable::answer::CommandReply;
use crate::durable::capacity::Capacity;
use crate::durable::command::{Command, Scope};
use crate::durable::configs::Configs;
use crate::durable::identity::IdentityState;
use crate::durable::kind::ApplyContext;
use crate::durable::namespace::Namespace;
use crate::durable::query::HistoryRow;
use crate::durable::record;
use crate::durable::state::{ReplicatedState, StateScope};
use crate::durable::{Record, Table, version};
use crate::key::PUBLIC;
use crate::key::{ConfigKey, ConfigName};
use std::sync::Arc;

/// The current state of one row; `None`, or an empty list, if it was deleted.
#[derive(Debug, Clone, PartialEq)]
pub enum StoredRow {
    /// A config with its gray (canary) variants, in the order of [`sorted_grays`].
    Config {
        key: ConfigKey,
        formal: Option<Variant>,
        grays: Box<[Gray]>,
    },
    Namespace {
        id: Box<str>,
        namespace: Option<Namespace>,
    },
    Capacity {
        scope: Scope,
        id: Box<str>,
        capacity: Option<Capacity>,
    },
    User {
        name: Box<str>,
        user: Option<User>,
    },
    Role {
        name: Box<str>,
        permissions: Vec<Permission>,
    },
}

impl StoredRow {
    pub fn as_deleted(&self) -> Self {
        match self {
            Self::Config { key, .. } => {
                Self::Config { key: key.clone(), formal: None, grays: [].into() }
            }
            Self::Namespace { id, .. } => Self::Namespace { id: id.clone(), namespace: None },
            Self::Capacity { scope, id, .. } => {
                Self::Capacity { scope: *scope, id: id.clone(), capacity: None }
            }
            Self::User { name, .. } => Self::User { name: name.clone(), user: None },
            Self::Role { name, .. } => Self::Role { name: name.clone(), permissions: Vec::new() },
        }
    }
}

pub fn sorted_grays(mut grays: Vec<Gray>) -> Box<[Gray]> {
    entry::sort_grays(&mut grays);
    grays.into()
}

/// Parses a permission from its database columns; `None` if Nacos does not define the action.
pub fn parse_permission(resource: &str, action: &str) -> Option<Permission> {
    let action = PermissionAction::parse(action)?;
    Some(Permission { pattern: ResourcePattern::new(resource), action })
}

impl ReplicatedState {
    /// Loads a database row. Readers see it after the next [`Self::swap_tables`].
    pub fn load_row(&mut self, row: StoredRow) {
        match row {
            StoredRow::Config { key, formal, grays } => {
                self.kinds.configs.load_row(&key, formal, grays, &mut self.cx);
            }
            StoredRow::Namespace { id, .. } if *id == *PUBLIC => {}
            StoredRow::Namespace { id, namespace } => self.kinds.namespaces.set(id, namespace),
            StoredRow::Capacity { scope, id, capacity } => {
                let configs = &mut self.kinds.configs;
                configs.capacities_published &=
                    configs.capacities.get(scope, &id) == capacity.as_ref();
                configs.capacities.set(scope, id, capacity);
            }
            StoredRow::User { name, user } => {
                let users = &mut self.kinds.identity.working.users;
                self.kinds.identity.is_dirty |=
                    users.get(&*name).map(|current| &**current) != user.as_ref();
                match user {
                    Some(user) => _ = users.insert((&*name).into(), Arc::new(user)),
                    None => _ = users.remove(&*name),
                }
            }
            StoredRow::Role { name, permissions } => {
                let roles = &mut self.kinds.identity.working.permissions;
                let current = roles.get(&*name).map_or(&[][..], |current| current);
                self.kinds.identity.is_dirty |= *current != *permissions;
                match permissions.is_empty() {
                    true => _ = roles.remove(&*name),
                    false => _ = roles.insert((&*name).into(), Arc::new(permissions)),
                }
            }
        }
    }

    pub fn copy_signing_key(&mut self, log: &Identities) {
        if self.kinds.identity.working.signing_key != log.signing_key {
            self.kinds.identity.working.signing_key.clone_from(&log.signing_key);
            self.kinds.identity.is_dirty = true;
        }
    }
}

impl Configs {
    fn load_row(
        &mut self,
        key: &ConfigKey,
        formal: Option<Variant>,
        grays: Box<[Gray]>,
        cx: &mut ApplyContext,
    ) {
        let current = self.entries.get(key.name()).cloned();
        let old = current.as_deref();
        let (old_formal, old_grays) =
            old.map_or((None, &[][..]), |old| (old.formal.as_ref(), &*old.grays));
        let key = old.map_or_else(|| key.clone(), |old| old.key.clone());
        let mut entry = Entry { key, formal, grays };
        entry.inherit_types();

        let Entry { formal, grays, .. } = &entry;
        if old_formal == formal.as_ref() && *old_grays == **grays {
            return;
        }
        let md5 = |variant: Option<&Variant>| variant.map(|variant| variant.md5);
        let gray_md5 = |gray: &Gray| gray.variant.md5;
        let same_grays = old_grays.len() == grays.len()
            && old_grays.iter().zip(grays).all(|(old, new)| {
                (gray_md5(old), &old.name, old.rule()) == (gray_md5(new), &new.name, new.rule())
            });
        let notifies = md5(old_formal) != md5(formal.as_ref()) || !same_grays;
        let existed = old_formal.is_some();
        match (existed, formal.is_some()) {
            (false, true) => self.counts.increment(entry.key.name().namespace),
            (true, false) => self.counts.decrement(entry.key.name().namespace),
            _ => {}
        }
        cx.revision += 1;
        self.upsert(entry, existed, notifies, cx);
    }
}

#[derive(Debug, PartialEq)]
pub struct DryRun {
    pub reply: CommandReply,
    /// The rows that the command changes. The database assigns the ids and times of new rows.
    pub rows: Vec<StoredRow>,
    pub history: Vec<HistoryRow>,
}

/// A record that a command has just written could not be decoded. This indicates a bug.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("failed to decode a record of an applied command: {0}")]
pub struct ScratchError(DecodeError);

/// A temporary state that evaluates one command at a time against rows read from the database.
#[derive(Debug)]
pub struct ScratchState(ReplicatedState);

impl Default for ScratchState {
    fn default() -> Self {
        Self(ReplicatedState::with_scope(Arc::<Tables>::default(), StateScope::Database))
    }
}

/// Counts of formal (non-gray) configs, for commands that enforce quotas.
#[derive(Debug, Clone, Copy, Default)]
pub struct QuotaUsage {
    pub total: usize,
    pub in_namespace: usize,
}

impl ScratchState {
    /// Applies a command to `rows`, which must include every row that it depends on.
    pub fn evaluate(
        &mut self,
        command: &Command<'_>,
        rows: Vec<StoredRow>,
        usage: QuotaUsage,
    ) -> Result<DryRun, ScratchError> {
        for row in rows {
            self.0.load_row(row);
        }
        let namespace = match command {
            Command::Publish(publish) => Some(publish.name.namespace),
            Command::Batch(batch) => Some(batch.namespace),
            _ => None,
        };
        if let Some(namespace) = namespace {
            self.0.kinds.configs.counts.reset_to(namespace, usage.total, usage.in_namespace);
        }
        let mut records = Vec::new();
        self.0.kinds.version.0 = version::SUPPORTED;
        let reply = self.0.apply(0, &command.encode(), &mut records);
        let result =
            self.changed_rows(&records).map(|(rows, history)| DryRun { reply, rows, history });
        self.reset();
        result.map_err(ScratchError)
    }

    fn changed_rows(
        &self,
        records: &[Record],
    ) -> Result<(Vec<StoredRow>, Vec<HistoryRow>), DecodeError> {
        let (mut rows, mut history) = (Vec::new(), Vec::new());
        for record in records {
            match record.table {
                Table::Config => rows.push(self.config_row(record::read_config_key(&record.key)?)),
                Table::Gray => rows.push(self.config_row(record::read_gray_key(&record.key)?.0)),
                Table::History => {
                    let value = record.value.as_deref().ok_or("a deleted row of history")?;
                    let number = record::read_history_key(&record.key)?;
                    history.push(HistoryRow::read(number, value, false)?);
                }
                // A content record directly follows the history row that it belongs to.
                Table::HistoryRow => {
                    let value = record.value.as_deref().ok_or("a deleted row of history")?;
                    let row = history.last_mut().ok_or("a content without its row")?;
                    row.content = Some(HistoryRow::read_content(value)?);
                }
                Table::Namespace => {
                    let id = std::str::from_utf8(&record.key).map_err(|_| "an id")?;
                    let namespace = self.0.kinds.namespaces.get(id).cloned();
                    rows.push(StoredRow::Namespace { id: id.into(), namespace });
                }
                Table::Capacity => {
                    let capacities = self.0.kinds.configs.capacities.iter();
                    rows.extend(capacities.map(|(scope, id, capacity)| StoredRow::Capacity {
                        scope,
                        id: id.into(),
                        capacity: Some(*capacity),
                    }));
                }
                Table::Identity => rows.push(self.identity_row(&record.key)?),
                // Ignore the revision record and resources that the database does not store.
                _ => {}
            }
        }
        for row in &mut history {
            self.fill_history_content(row);
        }
        Ok((rows, history))
    }

    fn config_row(&self, name: ConfigName<'_>) -> StoredRow {
        let entry = self.0.kinds.configs.entries.get(name);
        StoredRow::Config {
            key: ConfigKey::from_valid(name),
            formal: entry.and_then(|entry| entry.formal.clone()),
            grays: entry.map_or_else(Default::default, |entry| entry.grays.clone()),
        }
    }

    /// Copies the config's content into an insert's history row, which is stored without content.
    fn fill_history_content(&self, row: &mut HistoryRow) {
        if row.content.is_none() {
            let entry = self.0.kinds.configs.entries.get(row.key.name());
            row.content =
                entry.and_then(|entry| Some(row.matching_variant(entry)?.content().into_owned()));
        }
    }

    fn identity_row(&self, key: &[u8]) -> Result<StoredRow, DecodeError> {
        let identities = &self.0.kinds.identity.working;
        Ok(match IdentityState::decode_record_key(key)? {
            (true, name) => {
                let user = identities.users.get(name).map(|user| (**user).clone());
                StoredRow::User { name: name.into(), user }
            }
            (false, role) => {
                let rows = identities.permissions.get(role);
                let permissions = rows.map_or_else(Vec::new, |rows| (**rows).clone());
                StoredRow::Role { name: role.into(), permissions }
            }
        })
    }

    /// Drops all rows, but keeps the tables' memory for the next command.
    fn reset(&mut self) {
        let ReplicatedState { kinds, cx } = &mut self.0;
        let configs = &mut kinds.configs;
        for touched in std::mem::take(&mut configs.dirty) {
            configs.entries.remove(touched.key.name());
        }
        configs.removals.clear();
        configs.private = Default::default();
        configs.counts = Default::default();
        configs.history.clear();
        (configs.baselines, configs.applies) = Default::default();
        configs.capacities = Default::default();
        kinds.namespaces = Default::default();
        kinds.identity = IdentityState::default();
        cx.ledger.clear();
    }
}

#[cfg(test)]
mod tests;
