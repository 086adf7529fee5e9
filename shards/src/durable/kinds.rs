//! The list of all replicated resource kinds, and dispatch to them.

use crate::codec::DecodeError;
use crate::durable::Table;
use crate::durable::answer::CommandReply;
use crate::durable::command::Command;
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::{
    api_tokens, configs, enforcement, identity, locks, namespace, networks, services, sharing,
    switches, version,
};

#[cfg(any(test, feature = "sim"))]
#[derive(Debug, Clone, Copy)]
pub struct KindDescriptor {
    pub name: &'static str,
    pub tables: &'static [Table],
    pub opcodes: &'static [u8],
    pub in_database: bool,
    /// Encoded commands that succeed in this order on an empty state.
    pub examples: fn() -> Vec<bytes::Bytes>,
}

macro_rules! kinds {
    ($($name:ident: $kind:ty,)+) => {
        #[derive(Debug, Default)]
        pub(super) struct Kinds {
            $(pub $name: $kind,)+
        }

        #[cfg(any(test, feature = "sim"))]
        pub const ALL: &[KindDescriptor] = &[$(KindDescriptor {
            name: stringify!($name),
            tables: <$kind>::TABLES,
            opcodes: <$kind>::OPCODES,
            in_database: <$kind>::IN_DATABASE,
            examples: <$kind>::examples,
        },)+];

        impl Kinds {
            pub fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
                $(if <$kind>::OPCODES.contains(&command.opcode()) {
                    return self.$name.apply(command, cx);
                })+
                kind::unhandled_reply()
            }

            pub fn load(
                &mut self,
                table: Table,
                key: &[u8],
                value: &[u8],
                cx: &mut ApplyContext,
            ) -> Result<(), DecodeError> {
                $(if <$kind>::TABLES.contains(&table) {
                    return self.$name.load(table, key, value, cx);
                })+
                Err("no resource kind owns this table")
            }

            pub fn finish_loading(&mut self, cx: &ApplyContext) {
                $(self.$name.finish_loading(cx);)+
            }

            pub fn clear(&mut self) {
                $(self.$name.clear();)+
            }

            pub fn swap_tables(&mut self, cx: &mut ApplyContext) {
                $(if cx.scope.includes::<$kind>() {
                    self.$name.swap_tables(cx);
                })+
            }

            #[cfg(any(test, feature = "sim"))]
            pub fn dump(&self, cx: &ApplyContext) -> Vec<(&'static str, String)> {
                vec![$((stringify!($name), self.$name.dump(&cx.tables)),)+]
            }
        }

        impl Command<'_> {
            pub fn required_version(&self) -> u16 {
                $(if <$kind>::OPCODES.contains(&self.opcode()) {
                    return <$kind>::required_version(self).unwrap_or(version::OLDEST);
                })+
                u16::MAX
            }

            /// Whether the external database, if there is one, stores what this command changes.
            pub fn is_in_database(&self) -> bool {
                $((<$kind>::OPCODES.contains(&self.opcode()) && <$kind>::is_in_database(self)))||+
            }
        }
    };
}

// Resource kinds are published to readers in this order.
kinds! {
    services: services::DurableServices,
    switches: switches::SwitchState,
    configs: configs::Configs,
    namespaces: namespace::Namespaces,
    identity: identity::IdentityState,
    version: version::ClusterVersion,
    locks: locks::Locks,
    api_tokens: api_tokens::ApiTokenState,
    sharing: sharing::SharingState,
    enforcement: enforcement::EnforcementState,
    networks: networks::NetworkState,
}

#[cfg(test)]
mod tests;
