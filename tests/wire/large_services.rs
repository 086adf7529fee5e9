//! Large lists and configs: slow readers get backpressure and stay connected.

mod compression;
mod deltas;
mod deployment;
mod oversized;
mod streams;
mod watchers;

use crate::wire::support::*;
use nacre_client::{CallResponse, Client, Push, ServiceName, instance};
use nacre_testkit::server::{Server, setting_args};
use serde_json::{Value, json};

const PUSHES_SENT: &str = r#"nacre_pushes_total{outcome="sent"}"#;
const PUSHES_ACKED: &str = r#"nacre_pushes_total{outcome="acknowledged"}"#;
const PUSHES_FAILED: &str = r#"nacre_pushes_total{outcome="failed"}"#;

/// Starts a node with one shard, so that all clients share the same limits. It does not
/// compress, so that large messages fill the buffers.
fn single_shard_server(settings: &[&str]) -> Server {
    Server::start_with(
        &[vec!["--cores", "0", "-D", "nacre.grpc.compression=false"], setting_args(settings)]
            .concat(),
    )
}

/// Registers a list of 2 MB, twice the flow-control window of a client.
fn register_large_list(publisher: &Client, service: &ServiceName) {
    register_padded(publisher, service, "10.0.0.1", 1_700);
}

/// Registers a batch of `count` instances of about 1.2 KB each.
fn register_padded(publisher: &Client, service: &ServiceName, ip: &str, count: u16) {
    let padding = "x".repeat(900);
    let instances = (1..=count).map(|port| instance(ip, port, &[("p", &padding)]));
    publisher.batch_register(service, &instances.collect::<Vec<_>>()).unwrap();
}

fn query_config(client: &Client, data_id: &str) -> CallResponse {
    call(client, "ConfigQueryRequest", &json!({"dataId": data_id, "group": "G", "tenant": ""}))
}

/// The instances in the client's next push of a list, and that push.
fn next_list(client: &Client) -> (Vec<Value>, Push) {
    let push = client.wait_push(WAIT, "a list", |it| it.kind == "NotifySubscriberRequest").unwrap();
    let body: Value = serde_json::from_slice(&push.body).unwrap();
    (body["serviceInfo"]["hosts"].as_array().unwrap().clone(), push)
}

/// Subscribes to the empty services, acknowledges their initial pushes, then stops reading.
fn paused_subscriber(server: &Server, services: &[ServiceName]) -> Client {
    let subscriber = client(server);
    for service in services {
        subscriber.subscribe(service, "").unwrap();
    }
    until_metric(server, PUSHES_ACKED, services.len() as f64);
    subscriber.pause_reading();
    subscriber
}

fn is_large_push(push: &Push) -> bool {
    push.body.len() > 1 << 20
}

#[test]
fn blocked_push_does_not_time_out_and_later_changes_are_coalesced() {
    let server = single_shard_server(&["nacos.naming.push.pushTaskTimeout=500"]);
    let (service, publisher, changer) = (service("large"), client(&server), client(&server));
    let subscriber = paused_subscriber(&server, std::slice::from_ref(&service));
    let (sent, failed) = (metric(&server, PUSHES_SENT), metric(&server, PUSHES_FAILED));
    register_large_list(&publisher, &service);
    until_metric(&server, PUSHES_SENT, sent + 1.0);
    assert_eq!(stable_metric(&server, PUSHES_FAILED), failed);
    for port in 1..=5 {
        changer.register(&service, &instance("10.0.0.2", port, &[])).unwrap();
    }
    assert_eq!(stable_metric(&server, PUSHES_SENT), sent + 1.0);
    subscriber.resume_reading();
    let is_latest = |host: &nacre_proto::client::Instance| host.ip == "10.0.0.2" && host.port == 5;
    subscriber.wait_for_push(WAIT, |info| info.hosts.iter().any(is_latest)).unwrap();
}

/// The lists together exceed the send backlog limit of one connection.
#[test]
fn a_subscriber_of_many_large_services_catches_up() {
    let server = single_shard_server(&["nacre.connection.idle-ms=600000"]);
    let services: Vec<_> = (0..12).map(|number| service(&format!("large-{number}"))).collect();
    let (subscriber, publisher) = (paused_subscriber(&server, &services), client(&server));
    for service in &services {
        register_large_list(&publisher, service);
    }
    subscriber.resume_reading();
    for _ in &services {
        subscriber.wait_push(WAIT, "a large list", is_large_push).unwrap();
    }
    subscriber.health_check().unwrap();
}

#[test]
fn a_subscriber_that_never_reads_is_disconnected() {
    let server = single_shard_server(&["nacre.connection.idle-ms=1000"]);
    let (service, publisher) = (service("large"), client(&server));
    let _subscriber = paused_subscriber(&server, std::slice::from_ref(&service));
    register_large_list(&publisher, &service);
    until_metric(&server, r#"nacre_connections_closed_total{reason="ejected"}"#, 1.0);
    publisher.health_check().unwrap();
}

/// Counting the shared response once per reader would exceed a core's send backlog limit (512 MiB).
#[test]
fn config_shared_by_slow_readers_counts_once_in_the_send_backlog() {
    const READERS: usize = 160;
    let server = single_shard_server(&[]);
    let content = "x".repeat(4 << 20);
    publish_config(&client(&server), "large", &content);
    let readers: Vec<_> = (0..READERS).map(|_| client(&server)).collect();
    let query = json!({"dataId": "large", "group": "G", "tenant": ""}).to_string();
    let send_query = |reader: &Client| {
        reader.pause_reading();
        reader.start_call("ConfigQueryRequest", query.as_bytes()).unwrap()
    };
    let responses: Vec<_> = readers.iter().map(send_query).collect();
    until_metric(&server, "nacre_config_queries_total", READERS as f64);
    let backlog = metric(&server, "nacre_send_backlog_bytes");
    assert!(backlog < f64::from(12 << 20), "send backlog of {backlog} bytes");
    assert_eq!(metric(&server, r#"nacre_http2_closed_total{reason="held_too_much"}"#), 0.0);
    for number in [0, READERS - 1] {
        readers[number].resume_reading();
        let response = responses[number].recv_timeout(WAIT).unwrap().unwrap();
        assert!(response.json().unwrap()["content"] == content.as_str());
    }
}

/// The listeners never fetch the config, so the push budget reserved for them must time out.
#[test]
fn notifications_of_a_large_config_are_paced_and_reach_every_listener() {
    let server = single_shard_server(&[]);
    let context = json!({"dataId": "large", "group": "G", "tenant": "", "md5": ""});
    let listen = json!({"listen": true, "configListenContexts": [context]});
    let listeners: Vec<_> = (0..80).map(|_| config_client(&server)).collect();
    for listener in &listeners {
        call(listener, "ConfigBatchListenRequest", &listen);
    }
    publish_config(&client(&server), "large", &"x".repeat(1 << 20));
    for listener in &listeners {
        let is_notification = |push: &Push| push.kind == "ConfigChangeNotifyRequest";
        listener.wait_push(WAIT, "a notification", is_notification).unwrap();
    }
    until_metric(&server, r#"nacre_push_window_stalls_total{module="config"}"#, 1.0);
}
