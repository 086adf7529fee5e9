//! What Nacos has as plugins: encryption of configs, hooks on their changes, and limits by point.
//!
//! Each decision is made here once, for the HTTP API, the gRPC API and the typed API.

pub mod encryption;
pub mod format;
mod publish;
pub mod webhook;

use std::path::PathBuf;

/// What the operator has switched on. Read once at the start, the same on every core.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plugins {
    /// Whether the server encrypts contents for writers over HTTP.
    pub encryption: bool,
    /// Whether a content must have the format of its type.
    pub formats: bool,
    /// The types of configs that an import may contain; `None`: all.
    pub imported_types: Option<Vec<String>>,
    pub webhook: Option<webhook::Settings>,
    /// Where the files with rules for requests and connections are; `None`: there are no rules.
    pub rules: Option<PathBuf>,
}

impl Default for Plugins {
    fn default() -> Self {
        Self { encryption: true, formats: false, imported_types: None, webhook: None, rules: None }
    }
}

impl Plugins {
    /// Whether a config of this type may be imported.
    pub fn may_import(&self, config_type: &str) -> bool {
        self.imported_types.as_ref().is_none_or(|types| types.iter().any(|it| it == config_type))
    }
}
