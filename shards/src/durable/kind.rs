//! The interface between the replicated state and one kind of resource.

use crate::budget::usage::Ledger;
use crate::codec::DecodeError;
use crate::config::table::Tables;
use crate::durable::answer::CommandReply;
use crate::durable::command::Command;
use crate::durable::{Record, Table};
use nacre_proto::code::Code;
use std::sync::Arc;

/// A kind of replicated resource. The implementing type holds its mutable state on the Raft core.
pub(super) trait ResourceKind: Default {
    /// The tables of this kind's records. Each table belongs to one kind.
    const TABLES: &[Table];
    /// The opcodes of this kind's commands. Each opcode belongs to one kind.
    const OPCODES: &[u8];
    /// True if an external database, when configured, stores this kind instead of the Raft log.
    const IN_DATABASE: bool;

    /// The cluster version that a command requires, if the previous release cannot apply it.
    fn required_version(_: &Command<'_>) -> Option<u16> {
        None
    }

    /// Returns true if this command is stored in the external database. Override it if some
    /// commands of a database-backed resource kind go to the Raft log instead.
    fn is_in_database(_: &Command<'_>) -> bool {
        Self::IN_DATABASE
    }

    /// Applies a command (see [`Self::OPCODES`]) deterministically, without making it visible yet.
    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply;

    /// Loads a record of one of [`Self::TABLES`]. Records arrive in any order.
    fn load(
        &mut self,
        table: Table,
        key: &[u8],
        value: &[u8],
        cx: &mut ApplyContext,
    ) -> Result<(), DecodeError>;

    /// Called after the last record is loaded, before [`Self::swap_tables`].
    fn finish_loading(&mut self, _: &ApplyContext) {}

    /// Clears the working copy. Readers keep the old data until [`Self::swap_tables`].
    fn clear(&mut self);

    /// Makes all changes since the last call visible to readers.
    fn swap_tables(&mut self, cx: &mut ApplyContext);

    /// Encoded commands that succeed in this order on an empty state. They must use every opcode
    /// and leave a record in every table.
    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<bytes::Bytes>;

    /// Formats the reader-visible state of the resources in [`Self::examples`].
    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &Tables) -> String;
}

/// Selects the resource kinds that a replicated state publishes to readers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateScope {
    All,
    /// The kinds that stay in the Raft log when there is an external database.
    Log,
    Database,
}

impl StateScope {
    pub(super) fn includes<K: ResourceKind>(self) -> bool {
        match self {
            StateScope::All => true,
            StateScope::Log => !K::IN_DATABASE,
            StateScope::Database => K::IN_DATABASE,
        }
    }
}

/// The state that all resource kinds share while a command is applied.
#[derive(Debug)]
pub(super) struct ApplyContext {
    pub tables: Arc<Tables>,
    pub scope: StateScope,
    pub index: u64,
    /// The cluster version before the current command.
    pub version: u16,
    /// Memory use by namespace.
    pub ledger: Ledger,
    /// Incremented by every change. It also supplies config ids and history row numbers.
    pub revision: u64,
    /// The records that the current command has changed.
    pub records: Vec<Record>,
}

impl ApplyContext {
    pub fn done_reply(&self) -> CommandReply {
        CommandReply::Done { revision: self.revision }
    }
}

/// The reply to a command that its resource kind does not handle; reaching this is a bug.
pub(super) fn unhandled_reply() -> CommandReply {
    CommandReply::rejected(Code::ServerError, "no resource kind handles this command")
}
