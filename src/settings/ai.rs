use super::{Reader, Settings};
use crate::settings::keys::{self, Key};
use nacre_proto::list;
use nacre_shards::config::function_mode::FunctionMode;
use nacre_shards::health::policy::Network;
use nacre_transport::outbound::Endpoint;
use std::collections::BTreeMap;
use std::net::SocketAddr;

const OFFICIAL_MCP_REGISTRY: &str = "https://registry.modelcontextprotocol.io/v0/servers";

/// The keys that have no effect while the registry is disabled.
const DEPENDENT_KEYS: [&Key; 11] = [
    &keys::AI_ANONYMOUS,
    &keys::AI_SKILL_UPLOAD,
    &keys::AI_AGENTSPEC_UPLOAD,
    &keys::AI_MCP_REGISTRY,
    &keys::AI_SKILL_REGISTRY,
    &keys::AI_REGISTRY_PORT,
    &keys::AI_TOOL_IMPORT,
    &keys::AI_TOOL_IMPORT_ALLOWED,
    &keys::AI_IMPORT_OFFICIAL,
    &keys::AI_IMPORT_REGISTRY,
    &keys::AI_IMPORT_ENDPOINT,
];

#[derive(Debug, Clone)]
pub struct AiSettings {
    pub(crate) registry: nacre_ai::Settings,
    /// Listen addresses of the AI registry's port; empty if that port is disabled.
    pub(crate) addresses: Vec<SocketAddr>,
}

/// Reads the AI registry's settings; `None` if the registry, naming or config is disabled.
pub(super) fn read(reader: &mut Reader<'_>, settings: &Settings) -> Option<AiSettings> {
    if !reader.flag(&keys::AI) || settings.function_mode != FunctionMode::All {
        reader.layers.mark_keys_unused(&DEPENDENT_KEYS);
        return None;
    }
    let registry = nacre_ai::Settings {
        anonymous: reader.flag(&keys::AI_ANONYMOUS),
        skill_upload_bytes: (reader.integer(&keys::AI_SKILL_UPLOAD) as usize) << 20,
        agentspec_upload_bytes: (reader.integer(&keys::AI_AGENTSPEC_UPLOAD) as usize) << 20,
        mcp_registry: reader.flag(&keys::AI_MCP_REGISTRY),
        skill_registry: reader.flag(&keys::AI_SKILL_REGISTRY),
        registry_port: reader.integer(&keys::AI_REGISTRY_PORT) as u16,
        tool_import: reader.flag(&keys::AI_TOOL_IMPORT),
        tool_import_allowed: read_tool_import_allowlist(reader),
        import_endpoints: read_import_endpoints(reader),
    };
    let (is_on, port) = (registry.mcp_registry || registry.skill_registry, registry.registry_port);
    let console = settings.console.iter().flat_map(|console| &console.addresses);
    let mut others = settings.http.iter().chain(&settings.grpc).chain(console);
    if is_on && others.any(|address| address.port() == port) {
        let (text, origin) = reader.text(&keys::AI_REGISTRY_PORT);
        let reason = "conflicts with another port of this node; allowed: any other port";
        reader.reject(&keys::AI_REGISTRY_PORT, &text, origin, reason.to_owned());
    }
    if !is_on {
        reader.layers.mark_keys_unused(&[&keys::AI_REGISTRY_PORT]);
    }
    let hosts = settings.http.iter().filter(|_| is_on);
    let addresses = hosts.map(|address| SocketAddr::new(address.ip(), port)).collect();
    Some(AiSettings { registry, addresses })
}

fn read_tool_import_allowlist(reader: &mut Reader<'_>) -> Vec<String> {
    let key = &keys::AI_TOOL_IMPORT_ALLOWED;
    let (value, origin) = reader.text(key);
    let entries = || list::words(&value);
    if let Some(entry) = entries().find(|entry| Network::parse(entry).is_none()) {
        let reason = format!("invalid entry '{entry}'; allowed: {}", key.value_type.describe());
        reader.reject(key, &value, origin, reason);
    }
    entries().map(str::to_owned).collect()
}

fn read_import_endpoints(reader: &mut Reader<'_>) -> BTreeMap<String, String> {
    let mut endpoints = BTreeMap::new();
    if reader.flag(&keys::AI_IMPORT_OFFICIAL) {
        endpoints.insert("mcp-official".to_owned(), OFFICIAL_MCP_REGISTRY.to_owned());
    }
    let key = &keys::AI_IMPORT_ENDPOINT;
    if !reader.flag(&keys::AI_IMPORT_REGISTRY) {
        reader.layers.mark_keys_unused(&[key]);
        return endpoints;
    }
    let (url, origin) = reader.text(key);
    if url.is_empty() {
        return endpoints;
    }
    if !Endpoint::parse(&url).is_ok_and(|endpoint| endpoint.is_http()) {
        reader.reject(key, &url, origin, key.value_type.error_message());
    }
    endpoints.insert("mcp-registry-protocol".to_owned(), url);
    endpoints
}
