//! Converts between Nacos' server specification and the community's `server.json`.

use super::{schema, secrets};
use crate::document::{self, format_date, items, text, without_nulls};
use crate::mcp::spec::{Content, ServerSpec};
use crate::record::{Record, Version};
use crate::{Error, Result};
use nacre_transport::outbound::{Endpoint, authority};
use serde_json::{Value, json};

pub const OFFICIAL_META_KEY: &str = "io.modelcontextprotocol.registry/official";

/// The status of an MCP server version that its publisher or a moderator has withdrawn.
pub const DELETED: &str = "deleted";

const COMMON_MEMBERS: &[&str] =
    &["$schema", "title", "description", "websiteUrl", "icons", "repository", "packages", "_meta"];

const TRANSPORTS: [(&str, &str); 2] = [("mcp-sse", "sse"), ("mcp-streamable", "streamable-http")];

fn find_transport(name: &Value) -> Option<(&'static str, &'static str)> {
    TRANSPORTS.into_iter().find(|(nacos, community)| name == nacos || name == community)
}

/// When the version or its MCP server last changed. A new latest version changes the server too.
pub fn last_modified_ms(record: &Record, version: &Version) -> u64 {
    version.update_time.max(record.update_time)
}

pub fn registry_entry_json(
    record: &Record,
    version: &Version,
    content: &Content,
    backend: &[Value],
    frontend: &[Value],
) -> Value {
    let mut server = json!({"name": record.name, "version": version.version, "description": ""});
    document::merge_non_null(&mut server, document::pick_fields(&content.server, COMMON_MEMBERS));
    let native = find_transport(&content.server["protocol"]);
    // Prefer frontend endpoints: the backend behind a translating gateway does not speak MCP.
    let (endpoints, default) = match frontend.is_empty() {
        true => (backend, native),
        false => (frontend, find_transport(&content.server["frontProtocol"]).or(native)),
    };
    let remote = |endpoint: &Value| {
        let (_, kind) = find_transport(&endpoint["type"]).or(default)?;
        Some(without_nulls(
            json!({"type": kind, "url": endpoint_url(endpoint)?, "headers": endpoint["headers"]}),
        ))
    };
    let remotes: Vec<_> = endpoints.iter().filter_map(remote).collect();
    if !remotes.is_empty() {
        server["remotes"] = remotes.into();
    }
    schema::rename_legacy_fields(&mut server);
    secrets::remove_secrets(&mut server);
    schema::conform_to_schema(&mut server);
    let status = text(&content.server["status"]).filter(|it| ["deprecated", DELETED].contains(it));
    let official = json!({
        "status": status.unwrap_or("active"),
        "publishedAt": format_date(version.publish_time),
        "updatedAt": format_date(last_modified_ms(record, version)),
        "isLatest": crate::mcp::is_latest(record, version),
    });
    json!({"server": server, "_meta": {OFFICIAL_META_KEY: official}})
}

fn endpoint_url(endpoint: &Value) -> Option<String> {
    let port = u16::try_from(endpoint["port"].as_u64()?).ok()?;
    let scheme = match text(&endpoint["protocol"]) {
        Some(scheme @ ("http" | "https")) => scheme,
        _ if port == 443 => "https",
        _ => "http",
    };
    let port = (port != default_port(scheme)).then_some(port);
    let path = text(&endpoint["path"]).unwrap_or_default().trim_start_matches('/');
    Some(format!("{scheme}://{}/{path}", authority(endpoint["address"].as_str()?, port)))
}

fn default_port(scheme: &str) -> u16 {
    if scheme == "https" { 443 } else { 80 }
}

/// Converts a `server.json` to Nacos' specification. The first remote becomes its direct endpoint.
pub fn to_specification(namespace: &str, mut server: Value) -> Result<ServerSpec> {
    if !server.is_object() {
        return Err(Error::invalid("the source's entry is not a JSON object"));
    }
    schema::rename_legacy_fields(&mut server);
    let version = server["versionDetail"]["version"].clone();
    document::set_if_empty(&mut server, "version", version);
    // Drop Nacos-specific fields from the input; only this conversion may set them.
    for name in ["id", "enabled", "versionDetail", "remoteServerConfig", "localServerConfig"] {
        document::take_field(&mut server, name);
    }
    let remotes = document::take_field(&mut server, "remotes");
    let remotes: Vec<_> = items(&remotes).iter().filter_map(Remote::new).collect();
    let (protocol, endpoint) = match remotes.first() {
        Some(first) => {
            let configs: Vec<_> = remotes.iter().map(Remote::front_endpoint).collect();
            server["remoteServerConfig"] =
                json!({"exportPath": first.url.target, "frontEndpointConfigList": configs});
            let Endpoint { host, scheme, .. } = &first.url;
            let data = json!({"address": host, "port": first.port(), "transportProtocol": scheme});
            (first.transport.0, json!({"type": "DIRECT", "data": data}))
        }
        None if items(&server["packages"]).is_empty() => {
            return Err(Error::invalid("the server has no package and no remote with a fixed URL"));
        }
        None => ("stdio", Value::Null),
    };
    document::merge_non_null(&mut server, json!({"protocol": protocol, "frontProtocol": protocol}));
    ServerSpec::new(namespace, server, None, None, &endpoint)
}

struct Remote<'a> {
    transport: (&'static str, &'static str),
    url: Endpoint,
    headers: &'a Value,
}

impl<'a> Remote<'a> {
    /// Parses a `remotes` entry; `None` if its transport is unknown or its URL is a template.
    fn new(remote: &'a Value) -> Option<Self> {
        let url = text(&remote["url"]).filter(|url| !url.contains('{'))?;
        let url = Endpoint::parse(url).ok().filter(Endpoint::is_http)?;
        Some(Self { transport: find_transport(&remote["type"])?, url, headers: &remote["headers"] })
    }

    fn port(&self) -> u16 {
        self.url.port.unwrap_or(default_port(&self.url.scheme))
    }

    fn front_endpoint(&self) -> Value {
        without_nulls(json!({
            "type": self.transport.1,
            "protocol": self.url.scheme,
            "endpointType": "DIRECT",
            "endpointData": authority(&self.url.host, Some(self.port())),
            "path": self.url.target,
            "headers": self.headers,
        }))
    }
}
