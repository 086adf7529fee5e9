//! The AI registry's settings. They are the same on every core and never change.

use std::collections::BTreeMap;
use std::sync::OnceLock;

static SETTINGS: OnceLock<Settings> = OnceLock::new();

#[derive(Debug, Clone, PartialEq, Eq)]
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

impl Default for Settings {
    fn default() -> Self {
        Self {
            anonymous: false,
            skill_upload_bytes: 10 << 20,
            agentspec_upload_bytes: 50 << 20,
            mcp_registry: false,
            skill_registry: false,
            registry_port: 9080,
            tool_import: true,
            tool_import_allowed: Vec::new(),
            import_endpoints: BTreeMap::new(),
        }
    }
}

pub fn try_init(settings: &Settings) -> bool {
    SETTINGS.set(settings.clone()).is_ok()
}

pub fn settings() -> &'static Settings {
    SETTINGS.get_or_init(Settings::default)
}
