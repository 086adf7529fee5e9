//! The cluster version: the replicated number that gates new commands.
//!
//! Only two versions are ever live: [`OLDEST`], which the previous release supports, and the next.
//!
//! To add a command, a variant of one, a table or a record format: increment [`SUPPORTED`] (once
//! per release) and return it from the kind's `required_version` for the commands that use the
//! addition. After that release, raise [`OLDEST`] to it, and delete those gates again.

use crate::codec::DecodeError;
use crate::durable::Table;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, INVALID_CONFIG_NAME, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::naming::INVALID_SERVICE_NAME;
use crate::durable::record::{open_value, put, value_writer};
use bytes::Bytes;

/// The cluster version of a state without a version record. It accepts no writes.
pub const UNSET: u16 = 1;

/// The lowest cluster version in which a node accepts writes: that of [`PREVIOUS_RELEASE`].
pub const OLDEST: u16 = 11;

/// The oldest release that can be a peer, and the only one that can still open this node's data.
pub const PREVIOUS_RELEASE: &str = "0.7.0";

/// The highest cluster version that this binary supports.
pub const SUPPORTED: u16 = 12;

/// The first cluster version in which a deletion in a batch also ends the config's gray releases.
pub const WHOLE_DELETIONS: u16 = 12;

/// The first cluster version in which the history's size limit spares the versions of the last day.
pub const RECENT_HISTORY: u16 = 12;

/// The key of the version record, in [`Table::Cluster`].
pub const KEY: &[u8] = b"version";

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

/// The replicated cluster version. It never decreases.
#[derive(Debug)]
pub(super) struct ClusterVersion(pub u16);

impl Default for ClusterVersion {
    fn default() -> Self {
        Self(UNSET)
    }
}

impl ResourceKind for ClusterVersion {
    const TABLES: &[Table] = &[Table::Cluster];
    const OPCODES: &[u8] = &[opcode::RAISE_VERSION, opcode::CHECK_STATE];
    const IN_DATABASE: bool = false;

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

pub fn decode_version_record(key: &[u8], value: &[u8]) -> Result<u16, DecodeError> {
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
        for required in OLDEST..=SUPPORTED {
            assert_eq!(
                CommitError::ClusterVersion { required }.message(),
                format!("This operation needs cluster version {required}: {UPGRADE_REMEDY}.")
            );
        }
    }

    #[test]
    fn cluster_version_never_decreases_and_loads_from_its_record() {
        let mut state = ReplicatedState::new(Arc::default());
        assert_eq!((state.cluster_version(), raise_version(&mut state, UNSET)), (UNSET, vec![]));
        let records = raise_version(&mut state, 2);
        assert_eq!((raise_version(&mut state, 1), raise_version(&mut state, 2)), (vec![], vec![]));
        assert_eq!((state.cluster_version(), state.revision()), (2, 0));
        state.clear();
        assert_eq!(state.cluster_version(), UNSET);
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
