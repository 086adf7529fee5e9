//! The naming module's runtime settings (Nacos' "switches"), replicated as one record.

use crate::codec::DecodeError;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::record::{open_value, put, value_writer};
use crate::durable::{Record, Table};
use crate::naming::switches::SwitchValues;
use bytes::Bytes;
use nacre_proto::code::Code;

/// The key of the switches record in [`Table::Global`].
const KEY: &[u8] = b"switches";

#[derive(Debug, Default)]
pub(super) struct SwitchState {
    values: SwitchValues,
    dirty: bool,
}

impl SwitchState {
    fn load_record(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        let mut reader = open_value(bytes)?;
        let mut values = SwitchValues::default();
        for _ in 0..reader.u64()? {
            values.push_unchecked(reader.text()?, reader.text()?);
        }
        reader.finish()?;
        self.values = values;
        self.dirty = true;
        Ok(())
    }

    fn to_record(&self) -> Record {
        let mut writer = value_writer(64);
        writer.u64(self.values.iter().count() as u64);
        for (entry, value) in self.values.iter() {
            writer.text(entry);
            writer.text(value);
        }
        put(Table::Global, Bytes::from_static(KEY), writer)
    }
}

impl ResourceKind for SwitchState {
    const TABLES: &[Table] = &[Table::Global];
    const OPCODES: &[u8] = &[opcode::SET_SWITCH];
    const IN_DATABASE: bool = false;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Command::SetSwitch { entry, value } = command else { return kind::unhandled_reply() };
        if let Err(error) = self.values.put(entry, value) {
            return CommandReply::rejected(Code::ParameterValidateError, error);
        }
        self.dirty = true;
        cx.revision += 1;
        cx.records.push(self.to_record());
        cx.done_reply()
    }

    fn load(
        &mut self,
        _: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        if key != KEY {
            return Err("unknown global record");
        }
        self.load_record(value)
    }

    fn clear(&mut self) {
        *self = Self { dirty: true, ..Self::default() };
    }

    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        if std::mem::take(&mut self.dirty) {
            cx.tables.switches().store_replicated(&self.values);
        }
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        vec![Command::SetSwitch { entry: "healthCheckTimes", value: "9" }.encode()]
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &crate::config::table::Tables) -> String {
        format!("{:?}", **tables.switches().load())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::table::Tables;
    use crate::durable::state::ReplicatedState;
    use std::sync::Arc;

    fn empty_state() -> (ReplicatedState, Arc<Tables>) {
        let tables = Arc::new(Tables::default());
        (ReplicatedState::new(tables.clone()), tables)
    }

    fn set_switch(
        state: &mut ReplicatedState,
        entry: &str,
        value: &str,
    ) -> (CommandReply, Vec<Record>) {
        let mut records = Vec::new();
        let command = Command::SetSwitch { entry, value }.encode();
        (state.apply(1, &command, &mut records), records)
    }

    #[test]
    fn switch_is_visible_after_publish_and_loads_from_its_record() {
        let (mut one, tables) = empty_state();
        let (reply, _) = set_switch(&mut one, "healthCheckTimes", "9");
        assert_eq!(reply, CommandReply::Done { revision: 1 });
        assert_eq!(tables.switches().load().check_times, 3);
        one.swap_tables();
        assert_eq!(tables.switches().load().check_times, 9);
        let (_, records) = set_switch(&mut one, "pushEnabled", "false");
        assert_eq!(records.len(), 2, "the switches and the revision");
        let (mut two, tables) = empty_state();
        for record in records {
            two.load(record).unwrap();
        }
        two.finish_loading();
        let now = tables.switches().load();
        assert_eq!((now.check_times, now.push_enabled, two.revision()), (9, false, 2));
        drop(now);
        two.clear();
        two.swap_tables();
        assert_eq!(tables.switches().load().check_times, 3);
    }

    #[test]
    fn rejected_switch_changes_nothing() {
        let (mut state, _) = empty_state();
        for (entry, value) in [("no such entry", "1"), ("pushCacheMillis", "1")] {
            let (reply, records) = set_switch(&mut state, entry, value);
            assert!(matches!(reply, CommandReply::Rejected(_)) && records.is_empty(), "{entry}");
        }
        assert_eq!(state.revision(), 0);
    }

    #[test]
    fn switch_encoding_matches_released_format() {
        let command = Command::SetSwitch { entry: "check", value: "false" }.encode();
        assert_eq!(&command[..], b"\x01\x20\x05check\x05false");
        assert_eq!(
            Command::decode(&command),
            Ok(Command::SetSwitch { entry: "check", value: "false" })
        );
        let (mut state, _) = empty_state();
        let (_, records) = set_switch(&mut state, "check", "false");
        assert_eq!(records[0].value.as_deref(), Some(&b"\x01\x01\x05check\x05false"[..]));
        for cut in 0..command.len() {
            assert!(Command::decode(&command[..cut]).is_err());
        }
        for cut in 0..13 {
            assert!(
                SwitchState::default().load_record(&b"\x01\x01\x05check\x05false"[..cut]).is_err()
            );
        }
    }
}
