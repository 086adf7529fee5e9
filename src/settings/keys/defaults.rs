//! The defaults of keys. If a module's settings have a `Default`, its keys take theirs from it.

use nacre_node::hooks::PluginSettings;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::naming::rules::NamingSettings;
use nacre_shards::settings::Settings as ShardSettings;
use nacre_storage::raft::timing::Timing;
use nacre_transport::grpc;
use std::fmt;

/// A default as it would be written in a file; empty means "not set".
#[derive(Debug, Clone, Copy)]
pub struct DefaultValue(pub(super) fn() -> String);

impl DefaultValue {
    pub fn is_empty(self) -> bool {
        self.0().is_empty()
    }
}

impl fmt::Display for DefaultValue {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0())
    }
}

impl PartialEq for DefaultValue {
    fn eq(&self, other: &Self) -> bool {
        self.0() == other.0()
    }
}

impl Eq for DefaultValue {}

pub(super) fn shard() -> ShardSettings {
    ShardSettings::default()
}

pub(super) fn naming() -> NamingSettings {
    NamingSettings::default()
}

pub(super) fn config() -> ConfigSettings {
    ConfigSettings::default()
}

pub(super) fn grpc() -> grpc::Limits {
    grpc::Limits::default()
}

pub(super) fn raft() -> Timing {
    Timing::default()
}

pub(super) fn plugins() -> PluginSettings {
    PluginSettings::default()
}

/// A field of the AI registry's defaults. A build without the registry has none.
macro_rules! ai {
    ($($field:tt)*) => {
        cfg_select! {
            feature = "ai" => nacre_ai::Settings::default().$($field)*,
            _ => "",
        }
    };
}

pub(super) use ai;
