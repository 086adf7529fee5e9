//! The replicated rules of the observe mode. They stay in the Raft log with an external database.

use crate::auth::enforcement::{
    ALL_NAMESPACES, Enforcement, EnforcementRule, EnforcementRules, RULES_MAX,
};
use crate::codec::DecodeError;
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::{Table, record};
use bytes::Bytes;
use nacre_proto::code::Code;

#[derive(Debug, Default)]
pub(super) struct EnforcementState {
    rules: EnforcementRules,
    is_dirty: bool,
}

impl ResourceKind for EnforcementState {
    const TABLES: &[Table] = &[Table::Enforcement];
    const OPCODES: &[u8] = &[opcode::SET_ENFORCEMENT];
    const IN_DATABASE: bool = false;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Command::SetEnforcement { namespace, is_enforced, at_ms } = *command else {
            return kind::unhandled_reply();
        };
        let key = |namespace: &str| Bytes::copy_from_slice(namespace.as_bytes());

        if namespace == ALL_NAMESPACES {
            self.rules.remove(ALL_NAMESPACES);
            for replaced in std::mem::take(&mut self.rules).keys() {
                cx.records.push(record::delete_record(Table::Enforcement, key(replaced)));
            }
        } else if self.rules.len() >= RULES_MAX && !self.rules.contains_key(namespace) {
            let text = format!("at most {RULES_MAX} namespaces can be switched one by one");
            return CommandReply::rejected(Code::OverThreshold, text);
        }

        let mut value = record::value_writer(8);
        value.u8(is_enforced.into());
        value.u64(at_ms);
        cx.records.push(record::put(Table::Enforcement, key(namespace), value));

        self.rules.insert(namespace.into(), EnforcementRule { is_enforced, since_ms: at_ms });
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
        let rule = EnforcementRule { is_enforced: reader.u8()? != 0, since_ms: reader.u64()? };
        reader.finish()?;

        self.rules.insert(namespace.into(), rule);
        self.is_dirty = true;
        Ok(())
    }

    fn clear(&mut self) {
        self.is_dirty |= !std::mem::take(&mut self.rules).is_empty();
    }

    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        if std::mem::take(&mut self.is_dirty) {
            cx.tables.identities().set_enforcement(Enforcement::new(self.rules.clone()));
        }
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        let set = |namespace, is_enforced| {
            Command::SetEnforcement { namespace, is_enforced, at_ms: 7 }.encode()
        };
        vec![set("shop", true), set(ALL_NAMESPACES, true), set("dev", false)]
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &crate::config::table::Tables) -> String {
        format!("{:?}", tables.identities().load().enforcement())
    }
}
