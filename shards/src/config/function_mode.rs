//! `nacos.functionMode`: whether a node serves the naming module, the config module or both.
//!
//! The mode affects only the APIs and background work. Every node stores and replicates the data
//! of both modules, so members may have different modes, and removing the mode restores the module.

use std::sync::atomic::{AtomicU8, Ordering};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Module {
    Naming = 1,
    Config = 2,
}

impl Module {
    pub const fn disabled_message(self) -> &'static str {
        match self {
            Self::Naming => "the naming module is disabled: nacos.functionMode is config",
            Self::Config => "the config module is disabled: nacos.functionMode is naming",
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FunctionMode {
    #[default]
    All,
    Naming,
    Config,
}

impl FunctionMode {
    pub const fn serves(self, module: Module) -> bool {
        self.bits() & module as u8 != 0
    }

    pub const fn disabled_module(self) -> Option<Module> {
        match self {
            Self::All => None,
            Self::Naming => Some(Module::Config),
            Self::Config => Some(Module::Naming),
        }
    }

    pub const fn includes(self, other: Self) -> bool {
        self.bits() & other.bits() == other.bits()
    }

    /// The value of `nacos.functionMode`; `None` if it is unset.
    pub const fn name(self) -> Option<&'static str> {
        match self {
            Self::All => None,
            Self::Naming => Some("naming"),
            Self::Config => Some("config"),
        }
    }

    /// Encodes the mode as members exchange it: one bit for each served [`Module`].
    pub const fn bits(self) -> u8 {
        match self {
            Self::All => Module::Naming as u8 | Module::Config as u8,
            Self::Naming => Module::Naming as u8,
            Self::Config => Module::Config as u8,
        }
    }

    /// Decodes the result of [`FunctionMode::bits`]. Unknown bits of a newer release mean `All`.
    pub fn from_bits(bits: u8) -> Self {
        [Self::Naming, Self::Config]
            .into_iter()
            .find(|mode| mode.bits() == bits)
            .unwrap_or_default()
    }
}

#[derive(Debug, Default)]
pub struct ClusterFunctionModes {
    local: FunctionMode,
    /// The union of the other members' [`FunctionMode::bits`].
    peers: AtomicU8,
}

impl ClusterFunctionModes {
    pub fn new(local: FunctionMode) -> Self {
        Self { local, peers: AtomicU8::new(0) }
    }

    pub fn local(&self) -> FunctionMode {
        self.local
    }

    pub fn set_peer_modes(&self, modes: impl IntoIterator<Item = FunctionMode>) {
        let bits = modes.into_iter().fold(0, |bits, mode| bits | mode.bits());
        self.peers.store(bits, Ordering::Relaxed);
    }

    /// Returns true if any member serves the module. Every member then does its share of the
    /// module's background work, regardless of its own mode.
    pub fn is_served(&self, module: Module) -> bool {
        self.local.serves(module) || self.peers.load(Ordering::Relaxed) & module as u8 != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_is_active_while_any_member_serves_it() {
        let modules = ClusterFunctionModes::new(FunctionMode::Config);
        assert!(modules.is_served(Module::Config) && !modules.is_served(Module::Naming));
        modules.set_peer_modes([FunctionMode::Config, FunctionMode::All]);
        assert!(modules.is_served(Module::Naming));
        modules.set_peer_modes([FunctionMode::Config]);
        assert!(!modules.is_served(Module::Naming));
    }
}
