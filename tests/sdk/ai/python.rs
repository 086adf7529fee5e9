//! nacos-maintainer-sdk-python, and a real MCP server behind nacos-mcp-wrapper-python.

use std::net::TcpStream;

use serde_json::{Value, json};

use super::servers::{card, endpoints, mcp_server, tools};
use super::{ADMIN_NODE, CONSUMER_NODE, Cluster, PROVIDER_NODE, PYTHON, PYTHON_MCP};
use crate::sdk::driver::SdkDriver;
use nacre_testkit::server::free_port;
use nacre_testkit::wait::until;

pub fn check_maintainer_and_wrapper(cluster: &Cluster) {
    let mut client = cluster.connect_client(PYTHON, CONSUMER_NODE, "reader");
    client.call_ok("connect_maintainer", cluster.connect_fields(ADMIN_NODE, "nacos"));
    let mut maintain =
        |method: &str, args| client.call_ok("maintain", json!({"method": method, "args": args}));
    check_mcp_server_api(&mut maintain);
    check_agent_api(&mut maintain);
    // On the second run, the wrapper finds the first run's release and checks its compatibility.
    for _ in 0..2 {
        check_wrapped_mcp_server(cluster, &mut client);
    }
}

/// The maintainer SDK returns lists as tuples: (total, page number, page count, items).
fn check_mcp_server_api(maintain: &mut impl FnMut(&str, Value) -> Value) {
    let server = |version| mcp_server("maintained", version, "mcp-sse");
    let at = |port| json!({"type": "DIRECT", "data": {"address": "127.0.0.1", "port": port}});
    let create = json!(["", "maintained", server("1.0.0"), tools(), at("8001")]);
    assert_eq!(maintain("createMcpServer", create), true);
    let update = json!(["", "maintained", true, server("2.0.0"), tools(), at("8002")]);
    assert_eq!(maintain("updateMcpServer", update), true);
    for (version, endpoint) in [("1.0.0", "127.0.0.1:8001/mcp"), ("", "127.0.0.1:8002/mcp")] {
        let mut detail = Value::Null;
        until("the fixed address is listed", || {
            detail = maintain("getMcpServerDetail", json!(["", "maintained", version]));
            !endpoints(&detail).is_empty()
        });
        assert_eq!(endpoints(&detail), [endpoint]);
        assert_eq!(detail["toolSpec"]["tools"][0]["name"], "forecast");
    }
    assert_eq!(maintain("listMcpServers", json!(["", "maintain", 1, 10]))[0], 0);
    let found = maintain("searchMcpServer", json!(["", "maintain", 1, 10]));
    assert_eq!((&found[0], &found[3][0]["name"]), (&json!(1), &json!("maintained")));
    assert_eq!(maintain("deleteMcpServer", json!(["", "maintained"])), true);
    assert_eq!(maintain("listMcpServers", json!(["", "maintained", 1, 10]))[0], 0);
}

fn check_agent_api(maintain: &mut impl FnMut(&str, Value) -> Value) {
    let name = "Travel Agent";
    assert_eq!(maintain("registerAgent", json!([card(name, "1.0.0"), "", "URL"])), true);
    assert_eq!(maintain("updateAgentCard", json!([card(name, "2.0.0"), "", true, "URL"])), true);
    assert_eq!(maintain("getAgentCard", json!([name, "", "", "URL"]))["version"], "2.0.0");
    let versions = maintain("listAllVersionOfAgent", json!([name, ""]));
    assert_eq!(versions.as_array().map(Vec::len), Some(2), "{versions}");
    let found = maintain("searchAgentCardsByName", json!(["", "Travel", 1, 10]));
    assert_eq!(found[3][0]["latestPublishedVersion"], "2.0.0", "{found}");
    assert_eq!(maintain("deleteAgent", json!([name, "", "2.0.0"])), true);
    assert_eq!(maintain("getAgentCard", json!([name, "", "", "URL"]))["version"], "1.0.0");
    assert_eq!(maintain("deleteAgent", json!([name, "", ""])), true);
    assert_eq!(maintain("listAgentCardsByName", json!(["", name, 1, 10]))[0], 0);
}

fn check_wrapped_mcp_server(cluster: &Cluster, client: &mut SdkDriver) {
    let (mut server, port) = (SdkDriver::start(PYTHON_MCP), free_port());
    server.call_ok("load_mcp", json!({}));
    let mut request = cluster.connect_fields(PROVIDER_NODE, "writer");
    request["name"] = "calculator".into();
    request["port"] = port.into();
    server.call_ok("serve_mcp", request);
    let query = json!(["calculator", null]);
    let found = client.call_ai_until("getMcpServer", query.clone(), |it| !endpoints(it).is_empty());
    assert_eq!(endpoints(&found), [format!("127.0.0.1:{port}/mcp")]);
    // The wrapper registers the MCP server before its port is open.
    until("the MCP server listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
    let call = json!({
        "url": format!("http://{}", endpoints(&found)[0]),
        "tool": found["toolSpec"]["tools"][0]["name"],
        "arguments": {"a": 19, "b": 23},
    });
    assert_eq!(server.call_ok("call_tool", call)["content"][0]["text"], "42");
    drop(server);
    client.call_ai_until("getMcpServer", query, |it| endpoints(it).is_empty());
}
