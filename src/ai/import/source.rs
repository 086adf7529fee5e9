//! A registry from which MCP servers are imported. Only the operator can configure one.

use super::fetch::{self, Client, FetchError};
use crate::registry::server_json::OFFICIAL_META_KEY;
use crate::{Context, Error, Result, document};
use nacre_transport::outbound::Endpoint;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

/// The (ID, display name) of each import source. Both use the MCP community registry API.
pub const SOURCES: [(&str, &str); 2] =
    [("mcp-official", "Official MCP registry"), ("mcp-registry-protocol", "MCP registry")];

const PATH_ESCAPE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

pub struct ImportSource(Endpoint);

impl ImportSource {
    pub fn from_request(cx: &Context) -> Result<Self> {
        let (kind, id) = (cx.required("resourceType")?, cx.required("sourceId")?);
        if kind != "mcp" {
            return Err(Error::unsupported("only the resource type `mcp` can be imported"));
        }
        if !SOURCES.iter().any(|(source_id, _)| *source_id == id) {
            return Err(Error::not_found(format!("import source `{id}` not found")));
        }
        let setting = if id == "mcp-official" { "enabled" } else { "endpoint" };
        let key = format!("nacos.plugin.ai-resource-import.{id}.{setting}");
        let url = crate::settings().import_endpoints.get(id).ok_or_else(|| {
            Error::not_found(format!("import source `{id}` is disabled; set {key}"))
        })?;
        let url = Endpoint::parse(url).ok().filter(Endpoint::is_http);
        url.map(Self).ok_or_else(|| Error::internal(format!("{key} is no http or https URL")))
    }

    /// Fetches one page of servers, each in its latest version.
    pub async fn search(self, query: Vec<(&'static str, String)>) -> Result<Value> {
        let page = fetch::run_import(self.0, None, move |client| get(client, &[], &query)).await?;
        match page["servers"].is_array() {
            true => Ok(page),
            false => Err(FetchError::Protocol("the list has no servers".to_owned()).into()),
        }
    }

    /// Fetches the `server.json` of each (name, version); `None` if the source does not have it.
    pub async fn fetch_servers(
        self,
        requested: Vec<(String, String)>,
    ) -> Result<Vec<Option<Value>>> {
        let read_all = move |client: &Client| {
            let read = |(name, version): &(String, String)| match get(
                client,
                &[name, "versions", version],
                &[],
            ) {
                Ok(entry) => Ok(Some(into_server_json(entry))),
                Err(FetchError::Status(404)) => Ok(None),
                Err(error) => Err(error),
            };
            requested.iter().map(read).collect()
        };
        Ok(fetch::run_import(self.0, None, read_all).await?)
    }
}

/// Returns a registry entry's `server.json`. In early registries, that is the entry itself.
pub fn entry_server_json(entry: &Value) -> &Value {
    entry.get("server").unwrap_or(entry)
}

/// Returns a registry entry's status. Early registries keep it in the `server.json`.
pub fn entry_status(entry: &Value) -> &Value {
    entry["_meta"][OFFICIAL_META_KEY].get("status").unwrap_or(&entry_server_json(entry)["status"])
}

fn into_server_json(mut entry: Value) -> Value {
    let status = entry_status(&entry).clone();
    let mut server = entry.get_mut("server").map(Value::take).unwrap_or(entry);
    document::merge_non_null(&mut server, serde_json::json!({"status": status}));
    server
}

/// Sends a GET for a path under `/servers`. The configured URL points to `/servers` or to the
/// registry's root; its query string is added to every request.
fn get(client: &Client, segments: &[&str], query: &[(&str, String)]) -> Result<Value, FetchError> {
    let target = &client.server.target;
    let (path, fixed) = target.split_once('?').unwrap_or((target, ""));
    let mut target = path.trim_end_matches('/').to_owned();
    if !target.ends_with("/servers") {
        target.push_str("/v0/servers");
    }
    for segment in segments {
        target.push('/');
        target.extend(utf8_percent_encode(segment, PATH_ESCAPE_SET));
    }
    if !fixed.is_empty() {
        target.extend(["?", fixed]);
    }
    let request =
        client.new_http_agent()?.get(client.url(&target)).header("accept", "application/json");
    let request = query.iter().fold(request, |request, (name, value)| request.query(name, value));
    client.read_json(request.call()?)
}
