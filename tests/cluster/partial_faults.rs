//! Tests faults of individual links, also in one direction only. `nacre-shards` tests their timing.

use super::availability::{ALL, assert_listed, connect, register_provider, wait_listed};
use nacre_client::messages::GrpcStream;
use nacre_client::{Client, ServiceName};
use nacre_proto::typed::naming::{
    ListServicesRequest, ListServicesResponse, Service, SubscribeRequest, SubscribeResponse,
};
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::http::{Client as HttpClient, Response};
use nacre_testkit::server::binary;
use nacre_testkit::testbed::firewall::{ConnectionKind, Rule};
use nacre_testkit::testbed::{DEADLINE, STABLE_LEADER, Testbed, assert_throughout, wait_until};
use nacre_testkit::tool;
use std::process::Command;
use std::time::Duration;

const INSTANCE_PATH: &str = "/nacos/v1/ns/instance";

fn send_v1(
    bed: &Testbed,
    node: usize,
    method: &str,
    path: &str,
    query: &[(&str, &str)],
) -> Response {
    let client = HttpClient::new(bed[node].endpoint().http_address(), DEADLINE);
    client
        .request(method, path)
        .header("User-Agent", "Nacos-Java-Client:v1.4.8")
        .query(query)
        .send()
}

fn wait_redirected(client: &Client) {
    wait_until("a redirect", || {
        client.drain_pushes().iter().any(|push| push.kind == "ConnectResetRequest")
    });
}

fn subscribe_typed(bed: &Testbed, node: usize, name: &str) -> GrpcStream<SubscribeResponse> {
    let path = "/nacre.naming.v1.NamingService/Subscribe";
    let mut call =
        GrpcStream::open(bed[node].endpoint().grpc(), path, &[], DEADLINE).expect("open");
    let service = Some(Service { name: name.into(), ..Service::default() });
    call.send(&SubscribeRequest { service, ..SubscribeRequest::default() }).expect("send");
    call.half_close().expect("end the request");
    call.next(DEADLINE).expect("the first list");
    call
}

fn create_mcp_server(bed: &Testbed, node: usize) {
    let server = r#"{"name":"m","protocol":"mcp-sse","frontProtocol":"mcp-sse",
        "versionDetail":{"version":"1.0.0"},"remoteServerConfig":{"exportPath":"/sse"}}"#;
    let endpoint = r#"{"type":"REF",
        "data":{"namespaceId":"public","groupName":"DEFAULT_GROUP","serviceName":"orders"}}"#;
    let query =
        [("mcpName", "m"), ("serverSpecification", server), ("endpointSpecification", endpoint)];
    let response = send_v1(bed, node, "POST", "/nacos/v3/admin/ai/mcp", &query);
    assert_eq!(response.status, 200, "{response:?}");
}

/// The checks run concurrently, because the unready node delays each rejection by a second.
fn assert_lists_are_served_only_to_operators(bed: &Testbed, node: usize) {
    let endpoint = &bed[node].endpoint();
    std::thread::scope(|scope| {
        for (path, expected) in [
            ("/nacos/v1/ns/instance/list?serviceName=orders", 503),
            ("/nacos/v3/client/ns/instance/list?serviceName=orders", 503),
            ("/nacos/v2/ns/instance?serviceName=orders&ip=192.0.2.1&port=80", 503),
            ("/nacos/v2/ns/service/list", 503),
            ("/nacos/v1/ns/api/allDomNames", 503),
            ("/nacos/v3/client/ai/mcp?mcpName=m", 503),
            ("/v1/catalog/services", 503),
            ("/v1/health/service/orders", 503),
            ("/v1/status/leader", 200),
            ("/nacos/v3/admin/ns/service/list", 200),
            ("/nacos/v3/admin/ai/mcp?mcpName=m", 200),
        ] {
            let status = move || endpoint.get(path).map(|(status, _)| status);
            scope.spawn(move || assert_eq!(status(), Ok(expected), "{path}"));
        }
        let [watcher, agent] = [node; 2].map(|node| connect(bed, node));
        let query = br#"{"namespaceId":"public","mcpName":"m"}"#;
        let response = agent.call_raw("QueryMcpServerRequest", query, &[]).expect("a response");
        assert_eq!(response.parse_status().expect("JSON").error_code, 503);
        let path = "/nacre.naming.v1.NamingService/ListServices";
        let mut list: GrpcStream<ListServicesResponse> =
            GrpcStream::open(endpoint.grpc(), path, &[], DEADLINE).expect("open");
        list.send(&ListServicesRequest::default()).expect("send");
        list.half_close().expect("end the request");
        assert!(list.wait_status(DEADLINE).expect("a status").starts_with("14 "));
        assert!(watcher.fuzzy_watch("public>>DEFAULT_GROUP>>*", &[], true).is_err());
    });
}

fn assert_cli_skips_unready_node(bed: &Testbed, unready: usize, ready: usize) {
    let servers =
        [unready, ready].map(|node| bed[node].endpoint().http_address().to_string()).join(",");
    let output = tool::run(Command::new(binary()).args(["service", "list", "--server", &servers]));
    assert!(output.stdout.contains("orders"), "{}", output.text);
}

/// Asserts that subscribing raises the list's revision. The subscriber may have come from an
/// unready node, where it could have received a revision as high as the current time.
fn assert_new_subscriber_raises_revision(bed: &Testbed, node: usize) {
    let list = bed[node].endpoint().instance_list("orders").expect("a list");
    let moved = connect(bed, node).subscribe(&ServiceName::public("orders"), "");
    let before = list["lastRefTime"].as_i64().expect("a revision");
    assert!(moved.expect("subscribe").last_ref_time > before);
}

#[test]
fn mutually_unreachable_followers_shed_subscribers_and_keep_overrides() {
    let (bed, [leader, first, second]) = Testbed::start_cluster(&[
        STABLE_LEADER,
        "nacre.cluster.state-check-interval-ms=0",
        "nacos.naming.clean.expired-metadata.interval=100",
        "nacos.naming.clean.expired-metadata.expired-time=2000",
        "nacre.consul.enabled=true",
    ]);
    create_mcp_server(&bed, leader);
    let subscriber = connect(&bed, first);
    subscriber.subscribe(&ServiceName::public("other"), "").expect("subscribe");
    let mut stream = subscribe_typed(&bed, first, "other");
    let rule = Rule::DROP.from(first).to(second);
    [rule, rule.reversed()].into_iter().for_each(|rule| bed.network.add_rule(rule));
    let provider = register_provider(&bed, second, "orders");
    wait_listed(&bed, &[leader], "orders", 1);
    let disable =
        [("serviceName", "orders"), ("ip", "192.0.2.1"), ("port", "80"), ("enabled", "false")];
    assert_eq!(send_v1(&bed, leader, "PUT", INSTANCE_PATH, &disable).status, 200);

    wait_until("unready followers", || {
        [first, second].iter().all(|follower| !bed[*follower].endpoint().is_ready())
    });
    assert!(bed[first].status().json["alerts"]["incomplete-view"].is_string());
    assert_lists_are_served_only_to_operators(&bed, first);
    assert_cli_skips_unready_node(&bed, first, leader);
    assert_new_subscriber_raises_revision(&bed, leader);
    let [querier, newcomer] = [first; 2].map(|node| connect(&bed, node));
    assert!(querier.query(&ServiceName::public("orders"), "", false).is_err());
    assert!(newcomer.subscribe(&ServiceName::public("orders"), "").is_err());
    wait_redirected(&newcomer);
    assert_eq!(bed[first].endpoint().read_config("app"), Ok(None), "configs are still served");
    subscriber.wait_closed(DEADLINE).expect("the node closes the subscriber");
    assert!(stream.wait_status(DEADLINE).expect("the stream ends").starts_with("14 "));
    assert_listed(&bed, &[leader], "orders", 0);

    bed.network.heal();
    bed.wait_healthy(&ALL);
    assert_listed(&bed, &ALL, "orders", 0);
    let applied = || bed[leader].status().json["store"]["applied"].as_u64().expect("an index");
    let before = applied();
    let instance = nacre_client::instance("192.0.2.1", 80, &[]);
    provider.deregister(&ServiceName::public("orders"), &instance).expect("deregister");
    wait_until("the removal of the unused override", || applied() > before);
    provider.register(&ServiceName::public("orders"), &instance).expect("register");
    wait_listed(&bed, &ALL, "orders", 1);
}

#[test]
fn followers_accept_writes_when_they_cannot_reach_the_leader() {
    let (bed, [leader, first, second]) = Testbed::start_cluster(&[]);
    bed.network.add_rule(Rule::DROP.to(leader));
    for node in [first, second] {
        wait_until("a write", || bed[node].endpoint().publish("app", "v2").is_ok());
    }
    wait_until("the old leader to step down", || !bed[leader].endpoint().is_leader());
}

#[test]
fn isolated_member_keeps_live_providers_while_dead_instances_expire() {
    let (bed, _) = Testbed::start_cluster(&["nacre.naming.unreachable-retention-ms=3600000"]);
    let provider = register_provider(&bed, 2, "live");
    wait_listed(&bed, &ALL, "live", 1);
    // Register enough instances that node 2 is responsible for checking some.
    for port in 1..=20 {
        let port = port.to_string();
        let query = [("serviceName", "dead"), ("ip", "192.0.2.2"), ("port", &port)];
        wait_until("a registration", || {
            send_v1(&bed, 0, "POST", INSTANCE_PATH, &query).status == 200
        });
    }
    [Rule::REJECT.to(2), Rule::REJECT.from(2)]
        .into_iter()
        .for_each(|rule| bed.network.add_rule(rule));
    wait_redirected(&provider);
    let heartbeat = [("serviceName", "dead"), ("ip", "192.0.2.2"), ("port", "1")];
    let response = send_v1(&bed, 2, "PUT", "/nacos/v1/ns/instance/beat", &heartbeat);
    assert!(response.status == 503 && response.text().contains("no quorum"), "{response:?}");
    let poll = HttpClient::new(bed[2].endpoint().http_address(), DEADLINE);
    let poll = std::thread::spawn(move || {
        let request = poll.request("POST", "/nacos/v1/cs/configs/listener");
        let request = request.header("User-Agent", "Java/17").header("Client-Version", "1.4.8");
        let request = request.header("Long-Pulling-Timeout", "10000");
        request.form(&[("Listening-Configs", "app\u{2}g\u{2}\u{1}")]).send().status
    });
    wait_listed(&bed, &[0, 1], "dead", 0);
    // Both waits together exceed the time for which a stopped node's instances are retained.
    assert_throughout(Duration::from_secs(12), || assert_listed(&bed, &ALL, "live", 1));
    assert_eq!(poll.join().expect("a response"), 503, "the listener moves to another node");
    assert!(bed[2].endpoint().is_ready());
    assert!(provider.query(&ServiceName::public("live"), "", false).is_ok());
}

#[test]
fn agent_fails_over_from_an_isolated_node() {
    let (bed, _) = Testbed::start_cluster(&[]);
    let addresses = ALL.map(|node| bed[node].endpoint().http_address().to_string());
    let home = AgentEnv::new(&addresses.join(","));
    let agent = home.start("--watch orders");
    agent.wait_status("/live", true);
    let current = || addresses.iter().position(|it| agent.status()["server"] == **it);
    let node = current().expect("a server");
    bed.network.add_rule(Rule::REJECT.to(node));
    bed.network.add_rule(Rule::REJECT.from(node));
    wait_until("a failover", || current().is_some_and(|other| other != node));
}

/// Applies the fault `rule` to each node's link to the next, so no node sees all instances.
fn assert_lists_converge_in_ring(rule: Rule) {
    let (bed, _) = Testbed::start_cluster(&["nacre.naming.unreachable-retention-ms=1000"]);
    let providers = ALL.map(|node| register_provider(&bed, node, &format!("dead-{node}")));
    let _live = register_provider(&bed, 0, "live");
    for service in ["dead-0", "dead-1", "dead-2", "live"] {
        wait_listed(&bed, &ALL, service, 1);
    }
    ALL.into_iter().for_each(|node| bed.network.add_rule(rule.from(node).to((node + 1) % 3)));
    drop(providers);
    let _new = register_provider(&bed, 0, "new");
    for service in ["dead-0", "dead-1", "dead-2"] {
        wait_listed(&bed, &ALL, service, 0);
    }
    for service in ["live", "new"] {
        wait_listed(&bed, &ALL, service, 1);
    }
    bed.network.heal();
    bed.wait_healthy(&ALL);
    assert_listed(&bed, &ALL, "live", 1);
}

#[test]
fn instance_lists_converge_despite_one_way_link_failures_in_a_ring() {
    assert_lists_converge_in_ring(Rule::DROP);
}

#[test]
fn instance_lists_converge_when_core_links_fail_in_a_ring_of_nodes() {
    assert_lists_converge_in_ring(Rule::DROP.with_kind(ConnectionKind::CoreLink));
}
