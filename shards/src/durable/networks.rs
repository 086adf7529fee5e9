//! The networks from which namespaces accept registrations. They stay in the Raft log with an
//! external database.

use crate::codec::DecodeError;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::{Table, record};
use crate::naming::networks::{AllowedNetworks, NetworkRules};
use bytes::Bytes;
use nacre_proto::code::Code;
use std::sync::Arc;

const RULES_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct NetworkState {
    rules: NetworkRules,
    is_dirty: bool,
}

impl ResourceKind for NetworkState {
    const TABLES: &[Table] = &[Table::Networks];
    const OPCODES: &[u8] = &[opcode::SET_NETWORKS];
    const IN_DATABASE: bool = false;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Command::SetNetworks { namespace, networks } = *command else {
            return kind::unhandled_reply();
        };
        let allowed = match AllowedNetworks::parse(networks) {
            Ok(allowed) => allowed,
            Err(error) => return CommandReply::rejected(Code::InvalidParam, error.to_string()),
        };

        let key = Bytes::copy_from_slice(namespace.as_bytes());
        if networks.is_empty() {
            self.rules.remove(namespace);
            cx.records.push(record::delete_record(Table::Networks, key));
        } else if self.rules.len() >= RULES_MAX && !self.rules.contains_key(namespace) {
            let text = format!("at most {RULES_MAX} namespaces can restrict their networks");
            return CommandReply::rejected(Code::OverThreshold, text);
        } else {
            let mut value = record::value_writer(networks.len() + 4);
            value.text(networks);
            self.rules.insert(namespace.into(), Arc::new(allowed));
            cx.records.push(record::put(Table::Networks, key, value));
        }

        self.is_dirty = true;
        cx.revision += 1;
        cx.done_reply()
    }

    fn load(
        &mut self,
        _: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        let namespace = std::str::from_utf8(key).map_err(|_| "a name that is not UTF-8")?;
        let mut reader = record::open_value(value)?;
        let allowed = AllowedNetworks::parse(reader.text()?).map_err(|_| "an invalid network")?;
        reader.finish()?;

        self.rules.insert(namespace.into(), Arc::new(allowed));
        self.is_dirty = true;
        Ok(())
    }

    fn clear(&mut self) {
        self.is_dirty |= !std::mem::take(&mut self.rules).is_empty();
    }

    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        if std::mem::take(&mut self.is_dirty) {
            cx.tables.set_networks(self.rules.clone());
        }
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        let set = |namespace, networks| Command::SetNetworks { namespace, networks }.encode();
        vec![set("staging", "10.0.0.0/8,fd00::/8"), set("lab", "10.0.0.1"), set("lab", "")]
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &crate::config::table::Tables) -> String {
        format!("{:?}", **tables.networks())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::Record;
    use crate::durable::state::ReplicatedState;

    fn apply(state: &mut ReplicatedState, command: &Command<'_>) -> Vec<Record> {
        let mut records = Vec::new();
        state.apply(1, &command.encode(), &mut records);
        records.retain(|record| record.table == Table::Networks);
        records
    }

    fn new_state() -> ReplicatedState {
        let mut state = ReplicatedState::new(Arc::default());
        apply(&mut state, &Command::RaiseVersion { version: crate::durable::version::OLDEST });
        state
    }

    #[test]
    fn command_and_record_keep_their_encoding() {
        let command = Command::SetNetworks { namespace: "dev", networks: "::1" };
        let record = apply(&mut new_state(), &command).remove(0);

        assert_eq!(command.encode(), &b"\x01\x52\x03dev\x03::1"[..]);
        assert_eq!((record.table as u8, &record.key[..]), (19, &b"dev"[..]));
        assert_eq!(record.value.as_deref(), Some(&b"\x01\x03::1"[..]));
    }

    #[test]
    fn only_existing_rules_change_at_the_limit() {
        let mut state = new_state();
        let mut is_stored = |number: usize| {
            let command = Command::SetNetworks { namespace: &number.to_string(), networks: "::1" };
            !apply(&mut state, &command).is_empty()
        };

        assert!((0..RULES_MAX).all(&mut is_stored));
        assert!(!is_stored(RULES_MAX));
        assert!(is_stored(0));
    }
}
