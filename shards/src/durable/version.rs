//! The cluster version: the replicated number that gates new commands.
//!
//! To add a command, a variant of one, a table or a record format: increment [`SUPPORTED`] (once
//! per release) and make it the `MIN_VERSION` of a new resource kind, or return it from the
//! `required_version` of an existing kind for the commands that use the addition.

use crate::codec::DecodeError;
use crate::durable::Table;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, INVALID_CONFIG_NAME, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::naming::INVALID_SERVICE_NAME;
use crate::durable::record::{open_value, put, value_writer};
use bytes::Bytes;

/// The cluster version of a state without a version record.
pub const INITIAL: u16 = 1;

/// The highest cluster version that this binary supports.
pub const SUPPORTED: u16 = 11;

/// The first cluster version in which a config publish can carry a comment.
pub const COMMENTS: u16 = 3;

/// The first cluster version with atomic batches and credential baselines (for token revocation).
pub const BATCHES: u16 = 4;

/// The first cluster version in which a write can skip the history.
pub const NO_HISTORY: u16 = 4;

/// The first cluster version with config changes, approval policies and API tokens.
pub const CHANGES: u16 = 5;

/// The first cluster version with exports and links.
pub const SHARING: u16 = 5;

/// The first cluster version with the extensions of changes, policies, API tokens and exports:
/// rollouts that select clients, metric conditions, rejections, retries and minimum plans.
pub const EXTENSIONS: u16 = 6;

/// The first cluster version with consumer patterns in exports, and edits of single consumers.
pub const CONSUMER_PATTERNS: u16 = 7;

/// The first cluster version with sites, mirrors, and exports to roles.
pub const SITES: u16 = 7;

/// The first cluster version that shares Dubbo metadata, and in which a mirror can disable one
/// instance or release one config.
pub const FAILOVER_OPTIONS: u16 = 8;

/// The first cluster version in which overrides are staged, and a gate's counts are replicated.
pub const GATE_RECORDS: u16 = 8;

/// The first cluster version in which the observe mode can enforce namespaces.
pub const ENFORCEMENT: u16 = 8;

/// The first cluster version in which deleting a namespace also deletes its dependent records.
pub const NAMESPACE_CLEANUP: u16 = 8;

/// The first cluster version with drains, and with resets of single fields of an override.
pub const DRAINS: u16 = 8;

/// The first cluster version with the maintenance of hosts, and with chosen deadlines of drains.
pub const DRAIN_KINDS: u16 = 9;

/// The first cluster version with the gate's finding `most-stopped`.
pub const MOST_STOPPED: u16 = 9;

/// The first cluster version in which administrators can be added and removed.
pub const ADMINISTRATORS: u16 = 9;

/// The first cluster version in which a rollout can have a check, and keeps its evidence.
pub const CHECKS: u16 = 10;

/// The first cluster version in which the history's limits take from whoever holds the most. A
/// standalone node does so in any version; see [`crate::config::rules::Eviction`].
pub const FAIR_HISTORY: u16 = 10;

/// The first cluster version in which a namespace can restrict the networks of registrations.
pub const NETWORKS: u16 = 10;

/// The first cluster version in which each config's last different content is evicted last, and in
/// which a trim of the history has its own opcode.
pub const LAST_CONTENTS: u16 = 11;

const KEY: &[u8] = b"version";

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedError {
    #[error("unknown command ({0})")]
    Encoding(DecodeError),
    #[error("cluster version {0} (this binary supports up to {SUPPORTED})")]
    Version(u16),
}

/// Checks that this binary can apply a committed command exactly as its proposer does. On error the
/// node must halt, because skipping the command would make its state diverge.
pub fn check_command_supported(command: &[u8]) -> Result<(), UnsupportedError> {
    match Command::decode(command) {
        Ok(Command::RaiseVersion { version }) if version > SUPPORTED => {
            Err(UnsupportedError::Version(version))
        }
        // Invalid names come from clients, which must not be able to halt a node. Every release
        // rejects them in the same way, so the states do not diverge.
        Ok(_) | Err(INVALID_CONFIG_NAME | INVALID_SERVICE_NAME) => Ok(()),
        Err(reason) => Err(UnsupportedError::Encoding(reason)),
    }
}

impl Command<'_> {
    /// The cluster version from which the command has its full effect. It is also valid, with less
    /// effect, from [`Self::required_version`] on.
    pub fn preferred_version(&self) -> u16 {
        match self {
            Self::DeleteNamespace { .. } => NAMESPACE_CLEANUP,
            _ if self.keeps_history() => self.required_version(),
            _ => self.required_version().max(NO_HISTORY),
        }
    }
}

/// The replicated cluster version. It never decreases.
#[derive(Debug)]
pub(super) struct ClusterVersion(pub u16);

impl Default for ClusterVersion {
    fn default() -> Self {
        Self(INITIAL)
    }
}

impl ResourceKind for ClusterVersion {
    const TABLES: &[Table] = &[Table::Cluster];
    const OPCODES: &[u8] = &[opcode::RAISE_VERSION, opcode::CHECK_STATE];
    const MIN_VERSION: u16 = 1;
    const IN_DATABASE: bool = false;

    fn required_version(command: &Command<'_>) -> u16 {
        if matches!(command, Command::CheckState) { 2 } else { Self::MIN_VERSION }
    }

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        match *command {
            Command::RaiseVersion { version } if version > self.0 => {
                self.0 = version;
                let mut writer = value_writer(3);
                writer.u64(version.into());
                cx.records.push(put(Table::Cluster, Bytes::from_static(KEY), writer));
                cx.done_reply()
            }
            Command::RaiseVersion { .. } | Command::CheckState => cx.done_reply(),
            _ => kind::unhandled_reply(),
        }
    }

    fn load(
        &mut self,
        _: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        self.0 = decode_version_record(key, value)?;
        Ok(())
    }

    fn clear(&mut self) {
        *self = Self::default();
    }

    /// Does nothing: only the Raft core reads the version.
    fn swap_tables(&mut self, _: &mut ApplyContext) {}

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        vec![Command::CheckState.encode(), Command::RaiseVersion { version: SUPPORTED }.encode()]
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, _: &crate::config::table::Tables) -> String {
        self.0.to_string()
    }
}

fn decode_version_record(key: &[u8], value: &[u8]) -> Result<u16, DecodeError> {
    if key != KEY {
        return Err("unknown key");
    }
    let mut reader = open_value(value)?;
    let version = u16::try_from(reader.u64()?).ok().filter(|version| *version <= SUPPORTED);
    reader.finish()?;
    version.ok_or("the cluster version is higher than this binary supports")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::Record;
    use crate::durable::answer::{CommitError, UPGRADE_REMEDY};
    use crate::durable::state::ReplicatedState;
    use std::sync::Arc;

    fn raise_version(state: &mut ReplicatedState, version: u16) -> Vec<Record> {
        let mut records = Vec::new();
        state.apply(1, &Command::RaiseVersion { version }.encode(), &mut records);
        records
    }

    #[test]
    fn rejection_names_the_required_version_and_the_remedy() {
        for required in INITIAL + 1..=SUPPORTED {
            assert_eq!(
                CommitError::ClusterVersion { required }.message(),
                format!("This operation needs cluster version {required}: {UPGRADE_REMEDY}.")
            );
        }
    }

    #[test]
    fn cluster_version_never_decreases_and_loads_from_its_record() {
        let mut state = ReplicatedState::new(Arc::default());
        assert_eq!(
            (state.cluster_version(), raise_version(&mut state, INITIAL)),
            (INITIAL, vec![])
        );
        let records = raise_version(&mut state, 2);
        assert_eq!((raise_version(&mut state, 1), raise_version(&mut state, 2)), (vec![], vec![]));
        assert_eq!((state.cluster_version(), state.revision()), (2, 0));
        state.clear();
        assert_eq!(state.cluster_version(), INITIAL);
        records.into_iter().for_each(|record| state.load(record).unwrap());
        assert_eq!(state.cluster_version(), 2);
    }

    #[test]
    fn version_commands_and_record_keep_their_released_encoding() {
        assert_eq!(Command::RaiseVersion { version: 2 }.encode(), &b"\x01\x21\x02"[..]);
        assert_eq!(Command::CheckState.encode(), &b"\x01\x22"[..]);
        let [record] = &raise_version(&mut ReplicatedState::new(Arc::default()), 2)[..] else {
            panic!()
        };
        assert_eq!((record.table as u8, &record.key[..]), (11, &b"version"[..]));
        assert_eq!(record.value.as_deref(), Some(&b"\x01\x02"[..]));
    }

    #[test]
    fn commands_and_records_of_a_newer_release_are_unsupported() {
        let unknown: [&[u8]; 6] =
            [b"", b"\x02\x01", b"\x01\x7f", b"\x01\x10\x7f", b"\x01\x11\x7f", b"\x01\x22\x00"];
        for command in unknown {
            let checked = check_command_supported(command);
            assert!(matches!(checked, Err(UnsupportedError::Encoding(_))), "{command:?}");
        }
        let newer = SUPPORTED + 1;
        let command = Command::RaiseVersion { version: newer }.encode();
        assert_eq!(check_command_supported(&command), Err(UnsupportedError::Version(newer)));
        assert!(decode_version_record(KEY, &[1, newer as u8]).is_err());
        assert!(decode_version_record(b"other", &[1, 2]).is_err());
    }

    #[test]
    fn command_with_an_invalid_config_name_does_not_halt_a_node() {
        use crate::config::rules::ConfigSettings;
        use crate::durable::command::Remove;
        use crate::key::ConfigName;
        let limits = ConfigSettings::default().limits();
        let name = ConfigName { data_id: "a\0b", group: "g", namespace: "public" };
        let remove = Remove { at_ms: 1, limits, name, gray: "", source_user: "", source_ip: "" };
        let command = Command::Remove(remove).encode();
        assert!(Command::decode(&command).is_err());
        assert_eq!(check_command_supported(&command), Ok(()));
    }
}
