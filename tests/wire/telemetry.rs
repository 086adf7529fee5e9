//! The latency histograms and their export, and the history for the console's charts.

use crate::wire::support::*;
use nacre_client::{AckMode, Client, instance};
use nacre_loadgen::report::compare::compare_runs;
use nacre_loadgen::report::file::Run;
use nacre_testkit::http::send_ok;
use nacre_testkit::server::{Directory, Server};
use serde_json::{Value, json};
use std::fs;
use std::time::{Duration, Instant};

const HISTOGRAMS: &str = "/nacos/v3/admin/core/ops/histograms";

const ACK_DELAY: Duration = Duration::from_millis(40);

/// Exports the histograms and reads them from a file, as `nacre-loadgen compare` does.
fn export_histograms(server: &Server) -> Run {
    let dir = Directory::new("histograms");
    let path = dir.path().join("export.hlog");
    fs::write(&path, send_ok(server, "GET", HISTOGRAMS).body).expect("write the export");
    Run::read(&path).expect("a result file")
}

fn count_and_max(run: &Run, name: &str) -> (u64, Duration) {
    let Some((_, slices)) = run.series.iter().find(|(tag, _)| tag == name) else {
        return (0, Duration::ZERO);
    };
    assert_eq!(slices.len(), 1);
    let histogram = slices[0].decode_histogram();
    (histogram.len(), Duration::from_nanos(histogram.max()))
}

/// Sends `count` queries over gRPC and a tenth as many over HTTP, on separate connections.
fn send_queries(server: &Server, count: usize) {
    for _ in 0..count / 10 {
        let client = client(server);
        for _ in 0..10 {
            client.query(&service("queried"), "", false).expect("query");
        }
        send_ok(server, "GET", "/nacos/v1/ns/instance/list?serviceName=queried");
    }
}

fn acknowledge_late(client: &Client, kind: &str) {
    let push = client.wait_push(WAIT, "a push", |push| push.kind == kind).expect("a push");
    std::thread::sleep(ACK_DELAY);
    client.ack(&push).expect("acknowledge");
    client.health_check().expect("a round trip after the ack");
}

#[test]
fn histogram_exports_count_all_requests_and_can_be_compared() {
    let server = Server::start_with(&["-D", "nacre.shards=4"]);
    let counts = |run: &Run| {
        ["grpc.ServiceQueryRequest", "http.instance_list"].map(|name| count_and_max(run, name).0)
    };
    send_queries(&server, 100);
    let first = export_histograms(&server);
    assert_eq!(counts(&first), [100, 10]);
    assert_eq!(counts(&export_histograms(&server)), [100, 10], "an export resets nothing");
    send_ok(&server, "DELETE", HISTOGRAMS);
    assert!(export_histograms(&server).series.is_empty());
    send_queries(&server, 60);
    let second = export_histograms(&server);
    assert_eq!(counts(&second), [60, 6]);
    let verdict = compare_runs(&[first], &[second], f64::MAX).expect("comparable runs");
    assert!(verdict.text.contains("grpc.ServiceQueryRequest p50"), "{}", verdict.text);
}

#[test]
fn push_latency_is_measured_from_change_to_ack() {
    let server = Server::start();
    let (subscriber, name) = (client(&server), service("measured"));
    subscriber.set_ack_mode(AckMode::Manual);
    subscriber.subscribe(&name, "").expect("subscribe");
    acknowledge_late(&subscriber, "NotifySubscriberRequest");
    assert_eq!(
        count_and_max(&export_histograms(&server), "push.naming").0,
        0,
        "the first push is not a change"
    );
    let (publisher, started_at) = (client(&server), Instant::now());
    publisher.register(&name, &instance("127.0.0.1", 1, &[])).expect("register");
    acknowledge_late(&subscriber, "NotifySubscriberRequest");

    let listener = config_client(&server);
    listener.set_ack_mode(AckMode::Manual);
    let context = json!({"dataId": "d", "group": "G", "tenant": "", "md5": ""});
    let listen = json!({"listen": true, "configListenContexts": [context]});
    call(&listener, "ConfigBatchListenRequest", &listen);
    send_ok(&server, "POST", "/nacos/v1/cs/configs?dataId=d&group=G&content=x");
    acknowledge_late(&listener, "ConfigChangeNotifyRequest");
    // The listener has not queried, so the notification is repeated.
    acknowledge_late(&listener, "ConfigChangeNotifyRequest");

    let run = export_histograms(&server);
    for series in ["push.naming", "push.config"] {
        let (count, latency) = count_and_max(&run, series);
        assert_eq!(count, 1, "{series}");
        assert_elapsed(latency, ACK_DELAY);
        assert!(latency < started_at.elapsed(), "{series}: {latency:?}");
    }
}

#[test]
fn chart_history_shows_connections_requests_and_pushes() {
    let server = Server::start();
    let (client, name) = (client(&server), service("charted"));
    client.subscribe(&name, "").expect("subscribe");
    let (mut history, mut port) = (Value::Null, 0);
    let last = |history: &Value, name: &str| history[name].as_array()?.last()?.as_f64();
    until("a sample with pushes", || {
        port += 1;
        client.register(&name, &instance("127.0.0.1", port, &[])).expect("register");
        history = send_ok(&server, "GET", "/nacos/v3/console/nacre/history").json()["data"].take();
        last(&history, "pushP50Ms").is_some()
    });
    let figure = |name| last(&history, name).unwrap_or_else(|| panic!("{name}: {history}"));
    assert_eq!(history["intervalMs"], 10_000);
    assert_eq!(figure("connections"), 1.0);
    assert!(figure("requestsPerSecond") > 0.0 && figure("time") > 1e12, "{history}");
    assert!(figure("pushP99Ms") >= figure("pushP50Ms"), "{history}");
    assert_eq!(history["replicationLag"].as_array().and_then(|lag| lag.last()), Some(&Value::Null));
}
