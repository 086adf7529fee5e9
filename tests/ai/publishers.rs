//! MCP endpoints of HTTP clients.

use crate::ai::mcp::{mcp_spec, send_heartbeat};
use crate::ai::support::{Http, Response, TestCluster, shared_node, until};
use serde_json::Value;

const ENDPOINTS: &str = "/v3/client/ai/mcp/endpoints";

fn release_server(http: &Http, name: &str) {
    let specification = mcp_spec(name, "1", "mcp-sse").to_string();
    let fields = [("mcpName", name), ("serverSpecification", &specification)];
    http.post("/v3/client/ai/mcp", &fields).data();
}

fn with_client_id(http: &Http, id: &str) -> Http {
    http.with_header("X-Nacos-Client-Id", id)
}

fn call_endpoint(http: &Http, method: &str, name: &str, port: &str) -> Response {
    http.send(method, ENDPOINTS, &[("mcpName", name), ("address", "127.0.0.1"), ("port", port)])
}

fn endpoint_ports(http: &Http, name: &str) -> Vec<Value> {
    let server = http.get("/v3/client/ai/mcp", &[("mcpName", name)]).data();
    let endpoints = server["backendEndpoints"].as_array().into_iter().flatten();
    endpoints.map(|endpoint| endpoint["port"].clone()).collect()
}

#[test]
fn a_client_removes_only_its_own_registration() {
    let (admin, name) = (shared_node().admin(0), "publishers-shared");
    let other_user = with_client_id(
        &shared_node().create_user(0, name, &[("public:*:ai/*", "rw")]),
        "publishers-y",
    );
    let (x, y) = (with_client_id(&admin, "publishers-x"), with_client_id(&admin, "publishers-y"));
    release_server(&admin, name);
    let requests = [
        (&x, "POST", "81"),
        (&y, "POST", "81"),
        (&x, "DELETE", "81"),
        (&other_user, "DELETE", "81"),
        (&other_user, "POST", "81"),
        (&other_user, "DELETE", "81"),
        (&x, "POST", "81"),
        (&x, "POST", "82"),
        (&x, "DELETE", "82"),
    ];
    for (http, method, port) in requests {
        call_endpoint(http, method, name, port).data();
    }
    send_heartbeat(&y).data();
    assert_eq!(send_heartbeat(&x).code(), 50404);
    assert_eq!(endpoint_ports(&admin, name), [81]);
    call_endpoint(&y, "DELETE", name, "81").data();
    assert!(endpoint_ports(&admin, name).is_empty());
}

#[test]
fn mcp_servers_of_one_client_may_share_an_address() {
    let http = with_client_id(&shared_node().admin(0), "publishers-two");
    let names = ["publishers-first", "publishers-second"];
    for name in names {
        release_server(&http, name);
        call_endpoint(&http, "POST", name, "81").data();
    }
    call_endpoint(&http, "DELETE", names[1], "81").data();
    send_heartbeat(&http).data();
    assert_eq!(names.map(|name| endpoint_ports(&http, name).len()), [1, 0]);
}

#[test]
fn endpoints_count_against_the_quota_of_their_own_namespace() {
    let node = TestCluster::start_node(&["nacre.quota.instances=*=3"]);
    let (admin, specification) = (node.admin(0), mcp_spec("s", "1", "mcp-sse").to_string());
    for (namespace, ports) in [("a", ["81", "82", "83", "84"]), ("b", ["81"; 4])] {
        let name = [("namespaceId", namespace), ("mcpName", "s")];
        admin
            .post(
                "/v3/client/ai/mcp",
                &[&name[..], &[("serverSpecification", &specification)]].concat(),
            )
            .data();
        for (index, port) in ports.into_iter().enumerate() {
            let fields = [name, [("address", "127.0.0.1"), ("port", port)]].concat();
            let reply =
                with_client_id(&admin, &format!("{namespace}{index}")).post(ENDPOINTS, &fields);
            assert_eq!(reply.status == 200, index < 3, "{namespace} {index}: {reply:?}");
            assert_eq!(reply.text().contains("instance quota"), index == 3, "{reply:?}");
        }
    }
}

#[test]
fn endpoints_can_be_registered_without_a_quorum() {
    let (mut cluster, name) = (TestCluster::start_cluster(&[]), "alone");
    let http = with_client_id(&cluster.admin(0), "x");
    release_server(&http, name);
    cluster.servers.truncate(1);
    until("the endpoint is registered", || call_endpoint(&http, "POST", name, "81").status == 200);
    until("the endpoint is listed", || endpoint_ports(&http, name) == [81]);
    send_heartbeat(&http).data();
    call_endpoint(&http, "DELETE", name, "81").data();
    until("the endpoint is removed", || endpoint_ports(&http, name).is_empty());
}

#[test]
fn endpoint_from_a_refused_network_is_not_registered() {
    let node = TestCluster::start_node(&[]);
    let client = with_client_id(&node.admin(0), "laptop");
    release_server(&client, "restricted");
    let rule = [("namespaceId", "public"), ("networks", "10.0.0.0/8")];
    client.put("/v3/console/nacre/networks", &rule).data();

    assert_eq!(call_endpoint(&client, "POST", "restricted", "81").status, 403);
    assert!(endpoint_ports(&client, "restricted").is_empty());
}
