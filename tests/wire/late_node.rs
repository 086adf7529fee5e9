//! A node that is too slow for its clients is late, but never wrong.

use nacre_client::http2::frame::{kind, put_frame};
use nacre_client::messages::GrpcStream;
use nacre_client::raw::{RawPeer, unary_frames};
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_proto::typed::naming;
use nacre_testkit::grpc::{call_json, client, connect_as};
use nacre_testkit::http::{send, send_ok};
use nacre_testkit::lag::Slowdown;
use nacre_testkit::rollout::{Application, Rollout, plan, publish_old_content};
use nacre_testkit::server::{Directory, Server, setting_args};
use nacre_testkit::testbed::assert_throughout;
use nacre_testkit::timeline::{expect_rows, fetch};
use nacre_testkit::wait::{WAIT, until};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const LONG_GRACE: &str = "nacre.naming.redirect-grace-ms=3600000";
const SHORT_GRACE: &str = "nacre.naming.redirect-grace-ms=2000";

/// The HTTP/2 error code of a request that its client no longer needs.
const CANCEL: u32 = 8;

struct Node {
    server: Server,
    slowdown: Slowdown,
}

impl Node {
    fn start(settings: &[&str]) -> Self {
        let slowdown = Slowdown::new();
        let arguments = setting_args(settings);
        let server =
            Server::start_in(Directory::new("late"), &arguments, &[slowdown.environment()]);
        Self { server, slowdown }
    }

    fn metric(&self, name: &str) -> f64 {
        let page = send(&self.server, "GET", "/metrics");
        let value = page.text().lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(' '));
        value.expect(name).parse().unwrap()
    }

    fn wait_metric(&self, name: &str, value: f64) {
        until(name, || self.metric(name) == value);
    }

    /// No pause is long enough to be a stall.
    fn slow_down(&self) {
        self.slowdown.start(350);
        self.wait_metric("nacre_late", 1.0);

        // The shards do not all become late at the same moment, and no metric shows each of them.
        assert_throughout(Duration::from_secs(2), || assert_eq!(self.metric("nacre_late"), 1.0));
    }

    fn recover(&self) {
        self.slowdown.end();
        self.wait_metric("nacre_late", 0.0);
    }

    fn provide(&self, service: &str, port: u16) -> Client {
        let provider = client(&self.server);
        provider
            .register(&ServiceName::public(service), &instance("127.0.0.7", port, &[]))
            .unwrap();
        provider
    }

    fn listed(&self, service: &str) -> usize {
        let target = format!("/nacos/v1/ns/instance/list?serviceName={service}");
        send(&self.server, "GET", &target).text().matches("\"ip\"").count()
    }

    fn has_outage(&self, service: &str) -> bool {
        let names_service = |row: &Value| row["services"].to_string().contains(service);
        let outages = fetch(&self.server, "/outages");
        outages["rows"].as_array().unwrap().iter().any(names_service)
    }

    /// Returns when the node has decided on all earlier losses of services.
    fn cause_control_outage(&self) {
        let consumer = client(&self.server);
        consumer.subscribe(&ServiceName::public("control"), "").unwrap();
        self.provide("control", 1).close().unwrap();
        until("the outage", || self.has_outage("control"));
    }
}

#[test]
fn providers_that_give_up_on_a_slow_node_stay_listed() {
    let node = Node::start(&[LONG_GRACE]);
    let mut providers = Vec::from_iter((1..=10).map(|port| node.provide("orders", port)));
    let subscriber = client(&node.server);
    subscriber.subscribe(&ServiceName::public("orders"), "").unwrap();

    node.slow_down();
    providers.split_off(5).into_iter().for_each(Client::kill);
    node.recover();
    providers.into_iter().for_each(|it| it.close().unwrap());

    node.wait_metric("nacre_instances_retained", 10.0);
    node.wait_metric("nacre_late_disconnects_total", 10.0);
    let status = node.server.run_command(&["status"]).text;
    assert!(status.contains(", 10 retained)"), "{status}");

    let providers = Vec::from_iter((1..=10).map(|port| node.provide("orders", port)));
    node.wait_metric("nacre_instances_retained", 0.0);
    node.cause_control_outage();
    assert!(!node.has_outage("orders"));
    for push in subscriber.drain_pushes() {
        let list = String::from_utf8_lossy(&push.body);
        assert!(!list.contains("hosts") || list.matches("\"ip\"").count() == 10, "{list}");
    }

    // These connections were served on time.
    for provider in providers {
        provider.health_check().unwrap();
        provider.kill();
    }
    until("the removal", || node.listed("orders") == 0);
}

#[test]
fn a_provider_that_dies_on_a_slow_node_is_removed_after_the_recovery() {
    let node = Node::start(&[SHORT_GRACE]);
    let provider = node.provide("orders", 1);

    node.slow_down();
    provider.kill();
    assert_throughout(Duration::from_secs(7), || assert_eq!(node.listed("orders"), 1));

    node.recover();
    until("the removal", || node.listed("orders") == 0);
    node.wait_metric("nacre_instances_retained", 0.0);
}

#[test]
fn an_instance_whose_stream_ends_on_a_slow_node_stays_for_its_lease() {
    let node = Node::start(&[]);
    let path = "/nacre.naming.v1.NamingService/HoldInstance";
    let mut stream = GrpcStream::<()>::open(node.server.grpc_address(), path, &[], WAIT).unwrap();
    let request = naming::RegisterInstanceRequest {
        service: Some(naming::Service { name: "orders".into(), ..Default::default() }),
        instance: Some(naming::Instance { ip: "127.0.0.7".into(), port: 1, ..Default::default() }),
        lease_ms: 9_000,
    };
    stream.send(&request).and_then(|()| stream.half_close()).unwrap();
    stream.next(WAIT).unwrap();

    node.slow_down();
    drop(stream);
    assert_throughout(Duration::from_secs(4), || assert_eq!(node.listed("orders"), 1));

    node.recover();
    until("the end of the lease", || node.listed("orders") == 0);
}

#[test]
fn a_node_that_stays_late_reports_it_and_stays_ready() {
    let node = Node::start(&[]);
    let status = || node.server.run_command(&["status"]);

    node.slow_down();
    until("the warning", || node.server.log().contains("overloaded"));
    status().assert_exit(1, "ALERT overloaded");
    send_ok(&node.server, "GET", "/nacos/v1/console/health/readiness");

    node.recover();
    until("the end of the alert", || !status().text.contains("overloaded"));
    assert!(node.metric("nacre_lag_seconds") > 0.25);

    let kinds = "kind=node-overloaded,node-on-time";
    let rows = expect_rows(&node.server, kinds, &["node-overloaded", "node-on-time"]);
    assert!(rows[0]["detail"].as_str().unwrap().starts_with("the node responds late"), "{rows}");
}

#[test]
fn a_slow_node_frees_no_lock() {
    let node = Node::start(&[]);
    let connect = || connect_as(node.server.grpc_address(), Profile::for_module("lock"));
    let acquire = |client: &Client, key: &str, lease_ms: u32| {
        let lock = json!({ "key": key, "expiredTime": lease_ms, "lockType": "NACOS_LOCK" });
        let request = json!({ "lockOperationEnum": "ACQUIRE", "lockInstance": lock });
        call_json(client, "LockOperationRequest", &request, &[])["result"] == true
    };
    let (holder, rival) = (connect(), connect());
    until("the lock", || acquire(&holder, "nightly", 600_000));
    assert!(acquire(&holder, "brief", 5_000));

    node.slow_down();
    assert_throughout(Duration::from_secs(6), || assert!(!acquire(&rival, "brief", 600_000)));
    node.recover();
    holder.close().unwrap();

    until("the end of the short lease", || acquire(&rival, "brief", 600_000));
    assert!(!acquire(&rival, "nightly", 600_000));
}

#[test]
fn the_deadlines_of_http_do_not_pass_while_the_node_is_late() {
    let node = Node::start(&[]);
    node.slow_down();
    let mut http1 = TcpStream::connect(node.server.address()).unwrap();
    let mut http2 = RawPeer::connect(node.server.grpc_address()).unwrap();

    // Longer than the time for a request head, and for the HTTP/2 preface.
    assert_throughout(Duration::from_secs(15), || assert_eq!(node.metric("nacre_late"), 1.0));
    http1.write_all(b"GET /metrics HTTP/1.1\r\nhost: nacre\r\n\r\n").unwrap();
    http2.send_preface(&[]).unwrap();
    http2.send_unary(1, "ServerCheckRequest", b"{}").unwrap();

    let mut status = [0; 12];
    http1.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    http2.read_response(1, WAIT).unwrap();

    // It has never acknowledged the server's settings.
    node.recover();
    http2.expect_goaway(WAIT).unwrap();
}

#[test]
fn a_staged_rollout_pauses_under_overload_and_then_completes() {
    let node = Node::start(&[]);
    let server = &node.server;
    let start_all = || Vec::from_iter((1..=4).map(|it| Application::start(server, it, "orders")));
    let count_updated = |all: &[Application]| all.iter().filter(|it| it.has("new")).count();

    publish_old_content(server);
    let applications = start_all();
    let rollout = Rollout::start(server, &plan(&[("2", 8), ("100%", 1)]));
    until("the first stage", || count_updated(&applications) == 2);

    node.slowdown.stutter(1_100, 200);
    node.wait_metric("nacre_late", 1.0);
    drop(applications);
    let event = rollout.wait_for(server, "paused", || {});
    assert!(event["text"].as_str().unwrap().ends_with(" in time"), "{event}");

    // By then the selected applications have been away for longer than they may be.
    let is_paused = || assert_eq!(rollout.change(server)["state"], "paused");
    assert_throughout(Duration::from_secs(5), is_paused);

    node.recover();
    let applications = start_all();
    rollout.wait_for(server, "completed", || _ = count_updated(&applications));
    assert_eq!(count_updated(&applications), 4);
}

#[test]
fn python_clients_that_shut_down_leave_no_outage() {
    let node = Node::start(&[]);
    let connect = |request: &str, body: &str| {
        let setup = json!({
            "clientVersion": "Nacos-Python-Client:v3.2.0",
            "labels": { "source": "sdk", "module": "naming" },
        });
        let mut peer = RawPeer::handshake(node.server.grpc_address(), WAIT).unwrap();
        peer.send_setup(1, setup.to_string().as_bytes()).unwrap();

        let body = format!(r#"{{"groupName":"DEFAULT_GROUP","serviceName":"orders",{body}}}"#);
        peer.send_unary(3, request, body.as_bytes()).unwrap();
        peer.read_response(3, WAIT).unwrap();
        peer
    };
    let consumer = connect("SubscribeServiceRequest", r#""subscribe":true"#);
    let registration = r#""type":"registerInstance","instance":{"ip":"127.0.0.7","port":1}"#;
    let provider = connect("InstanceRequest", registration);
    assert_eq!(node.listed("orders"), 1);

    const CANCEL: u32 = 8;
    for mut peer in [provider, consumer] {
        peer.send_frame(kind::RST_STREAM, 0, 1, &CANCEL.to_be_bytes()).unwrap();
        peer.expect_close(WAIT).unwrap();
    }

    until("the removal", || node.listed("orders") == 0);
    node.cause_control_outage();
    assert!(!node.has_outage("orders"));
}

#[test]
fn a_late_node_skips_cancelled_reads_but_not_other_requests() {
    let node = Node::start(&[]);
    let mut peer = RawPeer::handshake(node.server.grpc_address(), WAIT).unwrap();
    node.slow_down();

    let mut frames = Vec::new();
    for (stream, request) in [(1, "HealthCheckRequest"), (3, "InstanceRequest")] {
        frames.extend(unary_frames(stream, request, b"{}"));
        put_frame(kind::RST_STREAM, 0, stream, &CANCEL.to_be_bytes(), &mut frames);
    }
    frames.extend(unary_frames(5, "ServerCheckRequest", b"{}"));
    peer.send(&frames).unwrap();
    peer.read_response(5, WAIT).unwrap();

    node.recover();
    assert_eq!(node.metric("nacre_abandoned_requests_total"), 1.0);
}
