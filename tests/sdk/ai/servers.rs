//! SDK tests of MCP servers and A2A agent cards, with their endpoints.

use serde_json::{Value, json};

use super::{CONSUMER_NODE, Cluster, PROVIDER_NODE};
use crate::sdk::driver::SdkDriver;

const ADDRESS: &str = "192.0.2.1";
const CARD_URL: &str = "http://192.0.2.9:9000/published";

pub fn mcp_server(name: &str, version: &str, protocol: &str) -> Value {
    let mut server = json!({
        "name": name, "description": format!("version {version}"), "protocol": protocol,
        "frontProtocol": protocol, "versionDetail": {"version": version},
    });
    if protocol != "stdio" {
        server["remoteServerConfig"] = json!({"exportPath": "/mcp"});
    }
    server
}

pub fn tools() -> Value {
    let schema = json!({"type": "object", "properties": {"city": {"type": "string"}}});
    json!({"tools": [{"name": "forecast", "description": "天气", "inputSchema": schema}]})
}

pub fn card(name: &str, version: &str) -> Value {
    json!({
        "name": name, "version": version, "description": "Plans trips", "url": CARD_URL,
        "protocolVersion": "0.3.0", "preferredTransport": "JSONRPC",
        "capabilities": {"streaming": true},
        "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        "security": [{"token": ["read"]}],
        "defaultInputModes": ["text"], "defaultOutputModes": ["text"],
        "skills": [{"id": "plan", "name": "Plan", "description": "Plans", "tags": ["travel"]}],
    })
}

/// The backend endpoints of an MCP server, as `address:port/path`.
pub fn endpoints(server: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let format_endpoint =
        |it: &Value| format!("{}:{}{}", text(&it["address"]), it["port"], text(&it["path"]));
    server["backendEndpoints"].as_array().into_iter().flatten().map(format_endpoint).collect()
}

/// A provider and a consumer process of one SDK. Their resources are named after the SDK.
pub struct SdkClients<'a> {
    sdk: &'a str,
    name: String,
    provider: SdkDriver,
    pub consumer: SdkDriver,
}

impl<'a> SdkClients<'a> {
    pub fn connect(cluster: &Cluster, sdk: &'a str) -> Self {
        let provider = cluster.connect_client(sdk, PROVIDER_NODE, "writer");
        let consumer = cluster.connect_client(sdk, CONSUMER_NODE, "reader");
        Self { sdk, name: sdk.replace('.', "-"), provider, consumer }
    }

    fn is_java(&self) -> bool {
        self.sdk.starts_with("java")
    }

    pub fn check_mcp_servers(&mut self) {
        let (is_java, Self { name, provider, consumer, .. }) = (self.is_java(), self);
        let service = json!({"namespaceId": "public", "groupName": "MCP", "serviceName": name});
        let reference = json!({"type": "REF", "data": service});
        let release =
            |version| json!([mcp_server(name, version, "mcp-streamable"), tools(), reference]);
        consumer.assert_ai_fails("getMcpServer", json!([name, null]), 404);
        consumer.assert_ai_fails("releaseMcpServer", release("1.0.0"), 403);
        // Only the Java SDK can subscribe to an MCP server that does not exist yet.
        if is_java {
            assert_eq!(consumer.call_ai("subscribeMcpServer", json!([name, null])), Value::Null);
        }
        let id = provider.call_ai("releaseMcpServer", release("1.0.0"));
        provider.assert_ai_fails("releaseMcpServer", release("1.0.0"), 409);
        let found = consumer.call_ai_until("getMcpServer", json!([name, null]), Value::is_object);
        assert_eq!((&found["id"], &found["version"]), (&id, &json!("1.0.0")), "{found}");
        for member in ["name", "description", "inputSchema"] {
            assert_eq!(found["toolSpec"]["tools"][0][member], tools()["tools"][0][member]);
        }
        if !is_java {
            consumer.call_ai("subscribeMcpServer", json!([name, null]));
        }
        consumer.wait_ai_event("/versionDetail/version", json!("1.0.0"));

        assert_eq!(provider.call_ai("releaseMcpServer", release("1.1.0")), id);
        provider.call_ai("registerMcpServerEndpoint", json!([name, ADDRESS, 8000, "1.1.0"]));
        consumer.wait_ai_event("/versionDetail/version", json!("1.1.0"));
        let old = consumer.call_ai("getMcpServer", json!([name, "1.0.0"]));
        assert_eq!(old["description"], "version 1.0.0");
        assert_eq!(old["allVersions"].as_array().map(Vec::len), Some(2), "{old}");
        // The Python SDK cannot deregister endpoints.
        if is_java {
            let latest = json!([name, null]);
            consumer.call_ai_until("getMcpServer", latest.clone(), |it| endpoints(it).len() == 1);
            provider.call_ai("deregisterMcpServerEndpoint", json!([name, ADDRESS, 8000]));
            consumer.call_ai_until("getMcpServer", latest, |it| endpoints(it).is_empty());
            provider.call_ai("registerMcpServerEndpoint", json!([name, ADDRESS, 8000, "1.1.0"]));
        }

        let local = format!("{name}-local");
        provider
            .call_ai("releaseMcpServer", json!([mcp_server(&local, "1.0.0", "stdio"), null, null]));
        provider.assert_ai_fails(
            "registerMcpServerEndpoint",
            json!([local, ADDRESS, 8000, null]),
            404,
        );
    }

    pub fn check_agent_cards(&mut self) {
        let Self { name, provider, consumer, .. } = self;
        let query = |version: &str, kind: &str| json!([name, version, kind]);
        consumer.assert_ai_fails("getAgentCard", query("", ""), 404);
        provider.call_ai("releaseAgentCard", json!([card(name, "1.0.0"), "SERVICE", false]));
        provider.call_ai("releaseAgentCard", json!([card(name, "1.0.0"), "SERVICE", false]));
        provider.call_ai("releaseAgentCard", json!([card(name, "2.0.0"), "SERVICE", false]));
        consumer.call_ai_until("getAgentCard", query("2.0.0", ""), Value::is_object);
        let latest = consumer.call_ai("subscribeAgentCard", json!([name, ""]));
        assert_eq!((&latest["version"], &latest["url"]), (&json!("1.0.0"), &json!(CARD_URL)));
        assert_eq!(latest["skills"][0]["tags"], json!(["travel"]));
        assert_eq!(latest["security"], json!([{"token": ["read"]}]));

        provider.call_ai("registerAgentEndpoint", json!([name, "2.0.0", ADDRESS, 8002]));
        let second = format!("http://{ADDRESS}:8002");
        consumer.call_ai_until("getAgentCard", query("2.0.0", ""), |it| it["url"] == second);
        assert_eq!(consumer.call_ai("getAgentCard", query("2.0.0", "URL"))["url"], CARD_URL);
        assert_eq!(consumer.call_ai("getAgentCard", query("1.0.0", ""))["url"], CARD_URL);
        provider.call_ai("deregisterAgentEndpoint", json!([name, "2.0.0", ADDRESS, 8002]));
        consumer.call_ai_until("getAgentCard", query("2.0.0", ""), |it| it["url"] == CARD_URL);

        provider.call_ai("registerAgentEndpoint", json!([name, "1.0.0", ADDRESS, 8001]));
        consumer.wait_ai_event("/url", json!(format!("http://{ADDRESS}:8001")));
        self.wait_for_endpoints();
    }

    /// The connection that registered the MCP endpoint, according to the node that the provider
    /// uses.
    pub fn publisher_connection(&self, cluster: &Cluster) -> Option<String> {
        let service = [("groupName", "MCP"), ("serviceName", self.name.as_str())];
        let path = "admin/ns/client/service/publisher/list";
        let list = cluster.request(PROVIDER_NODE, "GET", path, &service).ok()?;
        list["data"][0]["clientId"].as_str().map(str::to_owned)
    }

    pub fn wait_for_endpoints(&mut self) {
        let Self { name, consumer, .. } = self;
        let (mcp, agent) = ([format!("{ADDRESS}:8000/mcp")], format!("http://{ADDRESS}:8001"));
        consumer.call_ai_until("getMcpServer", json!([name, null]), |it| endpoints(it) == mcp);
        consumer.call_ai_until("getAgentCard", json!([name, "", ""]), |it| it["url"] == agent);
    }

    pub fn check_endpoints_removed_with_provider(self) {
        let Self { name, provider, mut consumer, .. } = self;
        drop(provider);
        consumer.call_ai_until("getMcpServer", json!([name, null]), |it| endpoints(it).is_empty());
        consumer.call_ai_until("getAgentCard", json!([name, "", ""]), |it| it["url"] == CARD_URL);
    }
}
