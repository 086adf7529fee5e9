//! Imports of tools from a mock MCP server, and of servers from another node, all on loopback.

use crate::ai::mcp::{field_values, mcp_spec, put_server_with_address};
use crate::ai::support::*;
use nacre_testkit::http;
use nacre_testkit::http::mock::{CLOSE, MockRequest, MockServer};
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpStream;

const ALLOW_LOOPBACK: &str = "nacos.console.ai.mcp.import.allowed-private-addresses=127.0.0.1";
const SSE_HEAD: &str = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n";

/// A mock MCP server whose behaviour depends on the request path.
struct MockMcpServer(MockServer);

impl MockMcpServer {
    fn start() -> Self {
        let mut open_streams = Vec::new();
        // Ignore write errors: the client closes early when it rejects a response.
        Self(MockServer::start(move |request| _ = respond(request, &mut open_streams)))
    }

    fn import_tools(&self, console: &Http, host: &str, transport: &str, path: &str) -> Response {
        let base = format!("http://{host}:{}", self.0.port());
        let parameters = [
            ("transportType", transport),
            ("baseUrl", &base),
            ("endpoint", path),
            ("authToken", "secret"),
        ];
        console.get("/v3/console/ai/mcp/importToolsFromMcp", &parameters)
    }
}

/// Responds to one request. `open_streams` holds the open connections; the last is the SSE stream.
fn respond(http: &MockRequest, open_streams: &mut Vec<TcpStream>) -> std::io::Result<()> {
    let (mut stream, path) = (&http.stream, &*http.target);
    let request: Value = serde_json::from_slice(&http.body).unwrap_or_default();
    let result = match (request["method"].as_str(), request["params"]["cursor"].as_str()) {
        (Some("initialize"), _) => json!({"protocolVersion": "2025-03-26"}),
        _ if path == "/many" => json!({"tools": vec![json!({"name": "a"}); 1001]}),
        (_, None) => json!({"tools": [{"name": "a", "x-cost": 1}], "nextCursor": "2"}),
        (_, Some(_)) => json!({"tools": [{"name": "b"}]}),
    };
    let message = json!({"jsonrpc": "2.0", "id": request["id"], "result": result});
    let has_session =
        request["method"] == "initialize" || http.header("mcp-session-id") == Some("7");
    let status = |status| http.respond_with(status, &[CLOSE], "");
    match path {
        _ if http.header("authorization") != Some("Bearer secret") => status(401),
        "/redirect" => http.respond_with(307, &[("location", "/json"), CLOSE], ""),
        "/sse" | "/elsewhere" | "/stall" => {
            let target = if path == "/sse" { "/messages?id=7" } else { "http://127.0.0.1:0/" };
            if path != "/stall" {
                write!(stream, "{SSE_HEAD}event: endpoint\r\ndata: {target}\r\n\r\n")?;
            }
            open_streams.push(stream.try_clone()?);
        }
        "/release" => {
            open_streams.clear();
            status(200);
        }
        _ if request["id"].is_null() => status(202),
        "/messages?id=7" => {
            status(202);
            write!(open_streams.last().unwrap(), "event: message\r\ndata: {message}\r\n\r\n")?;
        }
        _ if !has_session => status(400),
        "/large" => write!(stream, "{SSE_HEAD}{}", ":".repeat(11 << 20))?,
        "/html" => write!(stream, "HTTP/1.1 200 OK\r\n\r\n<p>internal</p>")?,
        "/stream" => write!(
            stream,
            "HTTP/1.1 200 OK\r\nMcp-Session-Id: 7\r\nContent-Type: text/event-stream\r\n\r\n\
             data: {message}\n\n"
        )?,
        _ => write!(stream, "HTTP/1.1 200 OK\r\nMcp-Session-Id: 7\r\n\r\n{message}")?,
    }
    Ok(())
}

#[track_caller]
fn assert_fails(reply: &Response, expected: &str) {
    let text = reply.text();
    assert!(reply.status == 200 && reply.code() != 0 && text.contains(expected), "{text}");
}

#[test]
fn import_from_private_address_is_rejected_by_default() {
    let (mock, console) = (MockMcpServer::start(), shared_node().console_client(0));
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
        for transport in ["mcp-sse", "mcp-streamable"] {
            assert_fails(
                &mock.import_tools(&console, host, transport, "/json"),
                "private or local",
            );
        }
    }
    let url = format!("http://127.0.0.1:{}/json", mock.0.port());
    for path in [&url, &url["http:".len()..]] {
        assert_fails(&mock.import_tools(&console, "127.0.0.1", "mcp-sse", path), "must be a path");
    }
    assert_fails(&mock.import_tools(&console, "a:b@127.0.0.1", "mcp-sse", "/sse"), "credentials");
    assert_fails(&mock.import_tools(&console, "127.0.0.1", "stdio", "/sse"), "transportType");
    assert_eq!(mock.0.connection_count(), 0);
}

#[test]
fn tools_are_imported_from_an_allowed_address_within_limits() {
    let (mock, node) = (MockMcpServer::start(), TestCluster::start_node(&[ALLOW_LOOPBACK]));
    let console = node.console_client(0);
    let import = |transport, path| mock.import_tools(&console, "127.0.0.1", transport, path);
    for (transport, path) in
        [("mcp-streamable", "/json"), ("mcp-streamable", "stream"), ("mcp-sse", "/sse")]
    {
        assert_eq!(
            import(transport, path).data(),
            json!([{"name": "a", "x-cost": 1}, {"name": "b"}])
        );
    }
    assert_fails(&import("mcp-streamable", "/redirect"), "redirects are not followed");
    assert_fails(&import("mcp-streamable", "/large"), "exceed 10485760 bytes");
    assert_fails(&import("mcp-streamable", "/many"), "more than 1000 tools");
    assert_fails(&import("mcp-streamable", "/html"), "not JSON");
    assert_fails(&import("mcp-sse", "/elsewhere"), "another server");

    let stalled = mock.0.connection_count() + 4;
    std::thread::scope(|scope| {
        let imports = [(); 4].map(|()| scope.spawn(|| import("mcp-sse", "/stall")));
        until("four imports have connected", || mock.0.connection_count() == stalled);
        assert_fails(&import("mcp-streamable", "/json"), "4 imports are in progress");
        // Close the stalled streams instead of waiting for the node's 10 s timeout.
        let release = http::request(mock.0.port(), "GET", "/release");
        release.header("authorization", "Bearer secret").send_ok();
        for import in imports {
            assert_fails(&import.join().unwrap(), "import failed");
        }
    });
    import("mcp-streamable", "/json").data();
}

#[test]
fn no_import_source_is_enabled_by_default() {
    let admin = shared_node().admin(0);
    assert_eq!(admin.get("/v3/admin/ai/import/sources", &[]).data(), json!([]));
    for source in ["mcp-registry-protocol", "other"] {
        let fields = [("resourceType", "mcp"), ("sourceId", source)];
        assert_eq!(admin.post("/v3/admin/ai/import/search", &fields).status, 404);
    }
}

#[test]
fn mcp_servers_are_imported_from_the_configured_registry() {
    let source = shared_node().admin(0);
    put_server_with_address(&source, &mcp_spec("copied/remote", "1.0.0", "mcp-streamable"), 81);
    let mut local = mcp_spec("copied/local", "2.0.0", "stdio");
    local["packages"] = json!([{"registryType": "npm", "identifier": "a", "x-note": 1}]);
    put_server_with_address(&source, &local, 81);
    let node = TestCluster::start_node(&[&format!(
        "nacos.plugin.ai-resource-import.mcp-registry-protocol.endpoint=http://127.0.0.1:{}",
        shared_node().mcp_registry_client(0).port
    )]);
    let admin = node.admin(0);
    let call = |action: &str, fields: &[(&str, &str)]| {
        let source = [("resourceType", "mcp"), ("sourceId", "mcp-registry-protocol")];
        admin.post(&format!("/v3/admin/ai/import/{action}"), &[&source, fields].concat())
    };
    let sources = admin.get("/v3/admin/ai/import/sources", &[]).data();
    assert_eq!(field_values(&sources, "sourceId"), json!(["mcp-registry-protocol"]));
    let first = call("search", &[("query", "copied/"), ("limit", "1")]).data();
    let cursor = first["nextCursor"].as_str().unwrap();
    let second = call("search", &[("query", "copied/"), ("cursor", cursor)]).data();
    assert_eq!(second["hasMore"], false);

    let items = json!([first["items"][0], second["items"][0], {"externalId": "copied/none"}]);
    let items = items.to_string();
    let selected = ("selectedItems", items.as_str());
    let validated = call("validate", &[selected]).data();
    assert_eq!(field_values(&validated["items"], "status"), json!(["VALID", "VALID", "INVALID"]));
    assert_eq!(call("execute", &[selected]).status, 400);
    let token = ("validationToken", validated["validationToken"].as_str().unwrap());
    let execute = |more| call("execute", &[selected, token, ("skipInvalid", "true"), more]);
    let statuses = |more| field_values(&execute(more).data()["results"], "status");
    assert_eq!(statuses(("overwriteExisting", "false")), json!(["SUCCESS", "SUCCESS", "SKIPPED"]));
    assert_eq!(statuses(("overwriteExisting", "false")), json!(["SKIPPED", "SKIPPED", "SKIPPED"]));
    assert_eq!(statuses(("overwriteExisting", "true")), json!(["SUCCESS", "SUCCESS", "SKIPPED"]));

    let get = |name| admin.get("/v3/admin/ai/mcp", &[("mcpName", name)]).data();
    let mut packages = local["packages"].clone();
    packages[0]["transport"] = json!({"type": "stdio"});
    assert_eq!(get("copied/local")["packages"], packages);
    let backend = json!([{
        "address": "127.0.0.1", "port": 81, "path": "/mcp", "protocol": "http", "headers": null,
    }]);
    until("the address is listed", || get("copied/remote")["backendEndpoints"] == backend);

    local["description"] = "changed".into();
    put_server_with_address(&source, &local, 81);
    assert_eq!(execute(("overwriteExisting", "true")).status, 409);
    for items in [Value::from(vec![json!({"name": "a"}); 501]), json!([{"name": ".."}])] {
        assert_eq!(call("validate", &[("selectedItems", &items.to_string())]).status, 400);
    }
}
