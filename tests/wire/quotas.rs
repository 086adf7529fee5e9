//! Tests of namespace quotas, and that one namespace cannot exhaust a limit for another.

use crate::wire::memory::{publish, service_in};
use crate::wire::support::*;
use nacre_client::{ClientError, instance};
use nacre_testkit::http::{Response, send, send_ok, send_with};
use nacre_testkit::server::Server;
use serde_json::json;

fn assert_http_over_quota(response: &Response, key: &str) {
    assert!(response.status == 503 && response.text().contains(key), "{response:?}");
}

fn assert_over_instance_quota(result: Result<(), ClientError>) {
    let Err(ClientError::Rejected { error_code: 503, message, .. }) = result else {
        panic!("{result:?}")
    };
    assert!(message.contains("nacre.quota.instances"), "{message}");
}

#[test]
fn the_instance_quota_covers_every_kind_of_instance() {
    let server = Server::start_with(&["-D", "nacre.quota.instances=*=3,free=unlimited"]);
    let register = |namespace: &str, name: &str, is_ephemeral: bool| {
        let query = format!("namespaceId={namespace}&serviceName={name}&ephemeral={is_ephemeral}");
        send(&server, "POST", &format!("/nacos/v1/ns/instance?{query}&ip=127.0.0.1&port=1"))
    };
    let (first, one) = (client(&server), instance("127.0.0.1", 1, &[]));
    first.register(&service_in("a", "grpc"), &one).unwrap();
    assert_eq!(register("a", "http", true).status, 200);
    assert_eq!(register("a", "persistent", false).status, 200);

    assert_over_instance_quota(first.register(&service_in("a", "more"), &one));
    assert_over_instance_quota(
        first.batch_register(&service_in("a", "grpc"), &[one.clone(), one.clone()]),
    );
    assert_http_over_quota(&register("a", "more-http", true), "nacre.quota.instances");
    assert_http_over_quota(&register("a", "more-persistent", false), "nacre.quota.instances");
    assert_eq!(metric(&server, r#"nacre_quota_rejected_total{quota="instances"}"#), 4.0);

    assert_eq!(register("a", "http", true).status, 200, "a repeated registration");
    assert_eq!(register("a", "persistent", false).status, 200, "a repeated registration");
    first.register(&service_in("b", "grpc"), &one).unwrap();
    first.batch_register(&service_in("free", "grpc"), &vec![one.clone(); 10]).unwrap();

    // One reconnect may exceed the quota while the old connection is open, but a second may not.
    let (second, third) = (client(&server), client(&server));
    second.register(&service_in("a", "grpc"), &one).unwrap();
    assert_over_instance_quota(third.register(&service_in("a", "grpc"), &one));
    drop((first, second));
    until("disconnecting frees quota", || register("a", "more-http", true).status == 200);
}

#[test]
fn batch_with_new_addresses_gets_no_reconnect_exemption_from_the_quota() {
    let server = Server::start_with(&["-D", "nacre.quota.instances=3"]);
    let (first, second, service) = (client(&server), client(&server), service_in("a", "s"));
    let batch = |ports: [u16; 3]| ports.map(|port| instance("127.0.0.1", port, &[]));
    first.batch_register(&service, &batch([1, 2, 3])).unwrap();
    assert_over_instance_quota(second.batch_register(&service, &batch([1, 8, 9])));
    second.batch_register(&service, &batch([1, 2, 3])).unwrap();
}

#[test]
fn the_storage_quota_covers_every_kind_of_content_and_survives_a_restart() {
    let mut server = Server::start_with(&["-D", "nacre.quota.stored-bytes=a=10KiB"]);
    let content = "x".repeat(9_700);
    assert_eq!(publish(&server, "a", "full", &content).status, 200);
    send_ok(
        &server,
        "POST",
        "/nacos/v1/ns/instance?namespaceId=a&serviceName=s&ip=127.0.0.1&port=1",
    );
    let text = "y".repeat(900);
    let service = "namespaceId=a&serviceName=s&ip=127.0.0.1&port=1";
    let config = "/nacos/v1/cs/configs?tenant=a&group=g";
    let checker =
        "healthChecker=%7B%22type%22:%22NONE%22%7D&checkPort=1&useInstancePort4Check=true";
    for (method, target) in [
        ("POST", format!("{config}&dataId=new&content={text}")),
        ("POST", format!("{config}&dataId=full&content={text}&tag=gray")),
        ("POST", format!("{config}&dataId=full&content={content}&schema={text}")),
        (
            "POST",
            format!(
                "/nacos/v1/ns/instance?{service}&groupName=p&ephemeral=false&metadata=k={text}"
            ),
        ),
        ("PUT", format!("/nacos/v1/ns/instance?{service}&metadata=k={text}")),
        ("PUT", format!("/nacos/v1/ns/service?{service}&protectThreshold=0&metadata=k={text}")),
        (
            "PUT",
            format!("/nacos/v1/ns/cluster?{service}&clusterName=c&{checker}&metadata=k={text}"),
        ),
    ] {
        let response = send(&server, method, &target);
        assert_eq!(response.status, 503, "{method} {}: {}", &target[..70], response.text());
        assert_http_over_quota(&response, "nacre.quota.stored-bytes");
    }
    assert_eq!(publish(&server, "b", "new", &content.repeat(2)).status, 200);
    server.kill_and_restart();
    assert_http_over_quota(&publish(&server, "a", "new", &text), "nacre.quota.stored-bytes");
    assert_eq!(publish(&server, "a", "full", &content.replace('x', "z")).status, 200);
    send_ok(&server, "DELETE", &format!("{config}&dataId=full"));
    assert_eq!(publish(&server, "a", "new", &content).status, 200);
}

#[test]
fn concurrent_publishes_do_not_exceed_the_quota() {
    let server = Server::start_with(&["-D", "nacre.quota.stored-bytes=55000"]);
    let client = config_client(&server);
    let start = |number| {
        let body =
            json!({"dataId": format!("d{number}"), "group": "g", "content": "x".repeat(10_000)});
        client.start_call("ConfigPublishRequest", body.to_string().as_bytes()).unwrap()
    };
    let calls: Vec<_> = (0..50).map(start).collect();
    let stored = calls.iter().filter(|call| summary(&call.recv().unwrap().unwrap()).2 == 0).count();
    assert!((1..=5).contains(&stored), "{stored}");
}

#[test]
fn gray_variants_count_against_the_capacity_limits_of_nacos() {
    let settings = ["isCapacityLimitCheck=true", "defaultTenantQuota=2", "defaultMaxSize=10"];
    let server = Server::start_with(&settings.map(|setting| ["-D", setting]).concat());
    let publish = |data_id: &str, content: &str, lines: &str| {
        let query = format!("namespaceId=a&groupName=g&dataId={data_id}&content={content}");
        let target = format!("/nacos/v3/admin/cs/config?{query}");
        send_with(&server, "POST", &target, lines, b"").json()["code"].clone()
    };
    let beta = "betaIps: 127.0.0.1\r\n";
    assert_eq!(publish("one", "more-than-ten-bytes", beta), 5034);
    assert_eq!([publish("one", "x", beta), publish("two", "x", beta)], [0, 0]);
    assert_eq!([publish("three", "x", beta), publish("three", "x", "")], [5033, 5033]);
    assert_eq!([publish("one", "y", beta), publish("one", "y", "")], [0, 0]);
}

#[test]
fn fuzzy_patterns_are_limited_for_each_namespace() {
    let server = Server::start_with(&["--cores", "0"]);
    let client = client(&server);
    for (kind, prefix) in [("NamingFuzzyWatchRequest", "s"), ("ConfigFuzzyWatchRequest", "c")] {
        let watch = |namespace: &str, number: usize| {
            let pattern = format!("{namespace}>>g>>{prefix}{number}*");
            let body =
                json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true});
            summary(&call(&client, kind, &body)).2
        };
        assert!((0..20).all(|number| watch("a", number) == 0));
        assert_eq!((watch("a", 20), watch("b", 0)), (50_310, 0), "{kind}");
    }
}
