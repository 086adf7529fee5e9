//! Linearizable config reads through every API.

use nacre_proto::typed::config::{GetConfigRequest, Key};
use nacre_testkit::grpc;
use nacre_testkit::http::send;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use prost::Message;
use serde_json::json;

const LINEARIZABLE: &str = "nacre.config.linearizable-reads=true";

/// The response to a read, or `None` if the API returned its retryable error.
type ReadResult = Option<String>;

const HTTP_PATHS: [&str; 5] = [
    "v1/cs/configs?dataId=d&group=g",
    "v2/cs/config?dataId=d&group=g",
    "v3/client/cs/config?dataId=d&groupName=g",
    "v3/admin/cs/config?dataId=d&groupName=g",
    "v1/cs/configs?search=accurate&dataId=d&group=g&pageNo=1&pageSize=1",
];

/// The number of read APIs: the HTTP paths, Nacos' gRPC and the typed API.
const API_COUNT: usize = HTTP_PATHS.len() + 2;

fn read_via_http(node: &Server, path: &str) -> ReadResult {
    let response = send(node, "GET", &format!("/nacos/{path}"));
    (response.status != 503).then(|| response.text().to_owned())
}

fn read_via_nacos_grpc(nodes: &Nodes, node: usize) -> ReadResult {
    let query = json!({"dataId": "d", "group": "g", "tenant": ""});
    let response = grpc::call_json(&nodes.client(node), "ConfigQueryRequest", &query, &[]);
    (response["errorCode"] != 503).then(|| response.to_string())
}

fn read_via_typed_api(node: &Server) -> ReadResult {
    let key = Key { namespace: String::new(), group: "g".to_owned(), data_id: "d".to_owned() };
    let request = GetConfigRequest { key: Some(key) }.encode_to_vec();
    let path = "/nacre.config.v1.ConfigService/GetConfig";
    let response = grpc::call_raw_typed(node, path, &request, &[]);
    let is_unavailable = response.header("grpc-status") == Some("14");
    (!is_unavailable).then(|| String::from_utf8_lossy(&response.data).into_owned())
}

fn read_through_api(nodes: &Nodes, node: usize, api: usize) -> ReadResult {
    match HTTP_PATHS.get(api) {
        Some(path) => read_via_http(&nodes.nodes[node], path),
        None if api == HTTP_PATHS.len() => read_via_nacos_grpc(nodes, node),
        None => read_via_typed_api(&nodes.nodes[node]),
    }
}

#[test]
fn a_read_right_after_a_publish_on_another_node_is_never_stale() {
    let nodes = Nodes::start_with(3, &[LINEARIZABLE]);
    for round in 0..API_COUNT * 3 * 4 {
        let (api, writer) = (round % API_COUNT, round % 3);
        let content = format!("content-{round}-end");
        until("the cluster accepts the write", || nodes.publish(writer, "d", &content));
        until("the read is confirmed", || {
            let response = read_through_api(&nodes, (writer + 1 + round % 2) % 3, api);
            response.inspect(|text| assert!(text.contains(&content), "{content}: {text}")).is_some()
        });
    }
}

#[test]
fn without_a_quorum_every_api_returns_a_retryable_error() {
    let mut nodes = Nodes::start_with(3, &[LINEARIZABLE]);
    until("the cluster accepts the write", || nodes.publish(0, "d", "kept"));
    nodes.nodes[1..].iter_mut().for_each(Server::kill);
    std::thread::scope(|scope| {
        for api in 0..API_COUNT {
            let nodes = &nodes;
            scope.spawn(move || assert_eq!(read_through_api(nodes, 0, api), None, "API {api}"));
        }
    });
    nodes.nodes[1].respawn();
    for api in 0..API_COUNT {
        until("reads succeed again", || {
            read_through_api(&nodes, 0, api).is_some_and(|it| it.contains("kept"))
        });
    }
}
