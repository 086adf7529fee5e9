//! The AI registry's settings. They are the same on every core and never change.

use std::collections::BTreeMap;
use std::sync::OnceLock;

static SETTINGS: OnceLock<Settings> = OnceLock::new();

/// `Default` allows nothing, and applies while the registry is not installed. The keys have the
/// defaults of a running registry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// Whether requests without credentials may read public skills and agent specs.
    pub anonymous: bool,
    pub skill_upload_bytes: usize,
    pub agentspec_upload_bytes: usize,
    pub mcp_registry: bool,
    pub skill_registry: bool,
    pub registry_port: u16,
    /// Whether the console may fetch tools from a running MCP server.
    pub tool_import: bool,
    /// Private addresses and networks that the tool import may connect to.
    pub tool_import_allowed: Vec<String>,
    pub import_endpoints: BTreeMap<String, String>,
}

pub fn try_init(settings: &Settings) -> bool {
    SETTINGS.set(settings.clone()).is_ok()
}

pub fn settings() -> &'static Settings {
    SETTINGS.get_or_init(Settings::default)
}
