//! Faults of single links and directions. The tests of `nacre-shards` cover their timing.

use super::availability::{ALL, assert_listed, connect, register_provider, wait_listed};
use nacre_client::messages::GrpcStream;
use nacre_client::{Client, ServiceName};
use nacre_proto::typed::naming::{Service, SubscribeRequest, SubscribeResponse};
use nacre_testkit::http::{Client as HttpClient, Response};
use nacre_testkit::testbed::firewall::Rule;
use nacre_testkit::testbed::{DEADLINE, STABLE_LEADER, Testbed, assert_throughout, wait_until};
use std::time::Duration;

const INSTANCE_PATH: &str = "/nacos/v1/ns/instance";

fn send(bed: &Testbed, node: usize, method: &str, path: &str, query: &[(&str, &str)]) -> Response {
    let client = HttpClient::new(bed[node].endpoint().http(), DEADLINE);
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

#[test]
fn mutually_unreachable_followers_shed_subscribers_and_keep_overrides() {
    let (bed, [leader, first, second]) = Testbed::running(&[
        STABLE_LEADER,
        "nacre.cluster.state-check-interval-ms=0",
        "nacos.naming.clean.expired-metadata.interval=100",
        "nacos.naming.clean.expired-metadata.expired-time=2000",
        "nacre.consul.enabled=true",
    ]);
    let subscriber = connect(&bed, first);
    subscriber.subscribe(&ServiceName::public("other"), "").expect("subscribe");
    let mut stream = subscribe_typed(&bed, first, "other");
    let rule = Rule::DROP.from(first).to(second);
    [rule, rule.reversed()].into_iter().for_each(|rule| bed.network.add_rule(rule));
    let provider = register_provider(&bed, second, "orders");
    wait_listed(&bed, &[leader], "orders", 1);
    let disable =
        [("serviceName", "orders"), ("ip", "192.0.2.1"), ("port", "80"), ("enabled", "false")];
    assert_eq!(send(&bed, leader, "PUT", INSTANCE_PATH, &disable).status, 200);

    wait_until("unready followers", || {
        [first, second].iter().all(|follower| !bed[*follower].endpoint().is_ready())
    });
    assert!(bed[first].status().json["alerts"]["incomplete-view"].is_string());
    for path in [
        "/nacos/v1/ns/instance/list?serviceName=orders",
        "/nacos/v3/client/ns/instance/list?serviceName=orders",
        "/nacos/v2/ns/instance?serviceName=orders&ip=192.0.2.1&port=80",
        "/nacos/v2/ns/service/list",
        "/v1/catalog/services",
        "/v1/health/service/orders",
    ] {
        assert_eq!(bed[first].endpoint().get(path).map(|(status, _)| status), Ok(503), "{path}");
    }
    let [querier, newcomer] = [first; 2].map(|node| connect(&bed, node));
    assert!(querier.query(&ServiceName::public("orders"), "", false).is_err());
    assert!(newcomer.subscribe(&ServiceName::public("orders"), "").is_err());
    wait_redirected(&newcomer);
    assert_eq!(bed[first].endpoint().read("app"), Ok(None), "configs are still served");
    subscriber.wait_closed(DEADLINE).expect("the node closes the subscriber");
    assert!(stream.status(DEADLINE).expect("the stream ends").starts_with("14 "));
    assert_listed(&bed, &[leader], "orders", 0);

    bed.network.heal();
    bed.wait_healthy(&ALL);
    assert_listed(&bed, &ALL, "orders", 0);
    let applied = || bed[leader].status().json["store"]["applied"].as_u64().expect("an index");
    let before = applied();
    let instance = nacre_client::instance("192.0.2.1", 80, &[]);
    provider.deregister(&ServiceName::public("orders"), &instance).expect("it is still connected");
    wait_until("the removal of the unused override", || applied() > before);
    provider.register(&ServiceName::public("orders"), &instance).expect("register");
    wait_listed(&bed, &ALL, "orders", 1);
}

#[test]
fn followers_accept_writes_when_they_cannot_reach_the_leader() {
    let (bed, [leader, first, second]) = Testbed::running(&[]);
    bed.network.add_rule(Rule::DROP.to(leader));
    for node in [first, second] {
        wait_until("a write", || bed[node].endpoint().publish("app", "v2").is_ok());
    }
    wait_until("the old leader to step down", || !bed[leader].endpoint().is_leader());
}

#[test]
fn isolated_member_keeps_live_providers_while_dead_instances_expire() {
    let (bed, _) = Testbed::running(&["nacre.naming.unreachable-retention-ms=3600000"]);
    let provider = register_provider(&bed, 2, "live");
    wait_listed(&bed, &ALL, "live", 1);
    // Register enough instances that node 2 is responsible for checking some.
    for port in 1..=20 {
        let port = port.to_string();
        let query = [("serviceName", "dead"), ("ip", "192.0.2.2"), ("port", &port)];
        wait_until("a registration", || send(&bed, 0, "POST", INSTANCE_PATH, &query).status == 200);
    }
    [Rule::REJECT.to(2), Rule::REJECT.from(2)]
        .into_iter()
        .for_each(|rule| bed.network.add_rule(rule));
    wait_redirected(&provider);
    let heartbeat = [("serviceName", "dead"), ("ip", "192.0.2.2"), ("port", "1")];
    let response = send(&bed, 2, "PUT", "/nacos/v1/ns/instance/beat", &heartbeat);
    assert!(response.status == 503 && response.text().contains("no quorum"), "{response:?}");
    wait_listed(&bed, &[0, 1], "dead", 0);
    // Together with the wait above, this exceeds the retention time of a stopped node's instances.
    assert_throughout(Duration::from_secs(12), || assert_listed(&bed, &ALL, "live", 1));
    assert!(bed[2].endpoint().is_ready());
    assert!(provider.query(&ServiceName::public("live"), "", false).is_ok());
}
