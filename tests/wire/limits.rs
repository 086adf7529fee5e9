//! Tests the response and the metric of every limit that a client can reach.

use crate::wire::support::*;
use nacre_client::envelope;
use nacre_client::http2::frame::{self, flag, kind, setting};
use nacre_client::raw::{RawPeer, header_block, header_block_with, unary_frames};
use nacre_client::{Client, ClientError, Profile, instance};
use nacre_testkit::http::{get_text, send};
use nacre_testkit::server::Server;
use serde_json::json;
use std::io::{Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Maximum concurrent streams per connection (`src/transport/http2/limits.rs`).
const STREAMS_MAX: u32 = 256;
/// Maximum subscriptions, and maximum publications, per connection (`shards/src/limits.rs`).
const PER_CONNECTION_MAX: usize = 50_000;
const FUZZY_WATCHES_MAX: usize = 64;
const REFUSED_STREAM: u32 = 7;

fn limit_metric_name(name: &str) -> String {
    format!("nacre_limit_reached_total{{limit=\"{name}\"}}")
}

#[test]
fn connections_over_the_limit_are_closed_and_counted() {
    let server = Server::start_with(&["-D", "nacre.connection.max=3"]);
    let mut clients: Vec<Client> = Vec::new();
    // The harness's startup probe may still hold a connection.
    until("three connected clients", || {
        clients.extend(Client::connect(server.grpc_address(), Profile::default()).ok());
        clients.len() == 3
    });
    // The rejection is counted under the node limit, or under a core's full connection table.
    let rejections = || {
        let full = r#"nacre_connections_refused_total{reason="table_full"}"#;
        metric(&server, &limit_metric_name("connections")) + metric(&server, full)
    };
    let before = rejections();
    let rejected = Client::connect(server.grpc_address(), Profile::default());
    assert!(rejected.is_err(), "{rejected:?}");
    until("the refusal is counted", || rejections() > before);
    for client in &clients {
        client.health_check().unwrap();
    }
    clients.pop();
    until("a connection slot is free", || {
        Client::connect(server.grpc_address(), Profile::default()).is_ok()
    });
}

#[test]
fn streams_over_the_limit_are_refused_and_counted() {
    let server = Server::start();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    let block = header_block("/Request/request");
    for number in 0..=STREAMS_MAX {
        peer.send_frame(kind::HEADERS, flag::END_HEADERS, 2 * number + 1, &block).unwrap();
    }
    let over = 2 * STREAMS_MAX + 1;
    let reset = peer.wait_for(WAIT, |frame| frame.head.kind == kind::RST_STREAM).unwrap();
    assert_eq!((reset.head.stream, reset.error_code()), (over, Some(REFUSED_STREAM)));
    until_metric(&server, &limit_metric_name("streams"), 1.0);
    // The connection stays open, and a completed stream frees a slot.
    let mut message = Vec::new();
    envelope::encode_message("ServerCheckRequest", "", &[], b"{}", &mut message);
    peer.send_frame(kind::DATA, flag::END_STREAM, 1, &message).unwrap();
    let response = peer.read_response(1, WAIT).unwrap();
    assert_eq!(response.header("grpc-status"), Some("0"));
    peer.send_unary(over + 2, "ServerCheckRequest", b"{}").unwrap();
    assert_eq!(peer.read_response(over + 2, WAIT).unwrap().header("grpc-status"), Some("0"));
}

#[test]
fn oversized_message_returns_resource_exhausted() {
    let key = "nacos.remote.server.grpc.sdk.max-inbound-message-size=2048";
    let server = Server::start_with(&["-D", key]);
    let client = client(&server);
    let error = client.call_raw("HealthCheckRequest", &[b' '; 2_048], &[]).unwrap_err();
    assert!(matches!(error, ClientError::Grpc { status: 8, .. }), "{error}");
    until_metric(&server, &limit_metric_name("message_bytes"), 1.0);
    client.health_check().unwrap();
}

#[test]
fn oversized_header_list_gets_431_and_keeps_the_connection() {
    let server = Server::start();
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    let value = "v".repeat(50);
    let block = header_block_with("/Request/request", &[("x", value.as_str()); 220]);
    assert!(block.len() <= frame::FRAME_BYTES_MAX);
    peer.send_frame(kind::HEADERS, flag::END_HEADERS | flag::END_STREAM, 1, &block).unwrap();
    assert_eq!(peer.read_response(1, WAIT).unwrap().header(":status"), Some("431"));
    until_metric(&server, &limit_metric_name("header_list"), 1.0);
    peer.send_unary(3, "ServerCheckRequest", b"{}").unwrap();
    assert_eq!(peer.read_response(3, WAIT).unwrap().header("grpc-status"), Some("0"));
}

#[test]
fn oversized_metadata_returns_400() {
    let server = Server::start_with(&["-D", "nacos.naming.service.metadata.length=10"]);
    let client = client(&server);
    let service = service("metadata");
    client.register(&service, &instance("10.0.0.1", 1, &[("12345", "12345")])).unwrap();
    let error = client.register(&service, &instance("10.0.0.1", 1, &[("12345", "123456")]));
    assert_eq!(error.unwrap_err().error_code(), Some(400));
    until_metric(&server, r#"nacre_refusals_total{class="parameter"}"#, 1.0);
}

#[test]
fn subscriptions_over_the_per_connection_limit_are_rejected() {
    let server = Server::start();
    let mut caller = BatchCaller::new(&server);
    let subscribe = |number: usize| {
        let body = json!({
            "serviceName": format!("s{number}"), "groupName": "G", "subscribe": true,
            "clusters": "",
        });
        body.to_string()
    };
    let last = caller.call_many("SubscribeServiceRequest", PER_CONNECTION_MAX, subscribe);
    assert_eq!(result_codes(&last), (200, 0));
    let over = caller.call_many("SubscribeServiceRequest", 1, |_| subscribe(PER_CONNECTION_MAX));
    assert_eq!(result_codes(&over), (500, 503), "{over}");
    until_metric(&server, &limit_metric_name("subscriptions_per_connection"), 1.0);
    let repeated = caller.call_many("SubscribeServiceRequest", 1, subscribe);
    assert_eq!(result_codes(&repeated), (200, 0), "resubscribing does not count");
}

fn registration_body(number: usize) -> String {
    let body = json!({
        "serviceName": format!("s{number}"), "groupName": "G", "type": "registerInstance",
        "instance": {"ip": "10.0.0.1", "port": 1},
    });
    body.to_string()
}

#[test]
fn publications_over_the_per_connection_limit_are_rejected() {
    let server = Server::start();
    let mut caller = BatchCaller::new(&server);
    let last = caller.call_many("InstanceRequest", PER_CONNECTION_MAX, registration_body);
    assert_eq!(result_codes(&last), (200, 0));
    let over = caller.call_many("InstanceRequest", 1, |_| registration_body(PER_CONNECTION_MAX));
    assert_eq!(result_codes(&over), (500, 503), "{over}");
    until_metric(&server, &limit_metric_name("publications_per_connection"), 1.0);
    let gauge = stable_metric(&server, r#"nacos_monitor{module="naming",name="serviceCount"}"#);
    assert_eq!(gauge, PER_CONNECTION_MAX as f64, "the rejected service is not counted");
}

fn result_codes(response: &serde_json::Value) -> (i64, i64) {
    (response["resultCode"].as_i64().unwrap(), response["errorCode"].as_i64().unwrap())
}

struct BatchCaller {
    peer: RawPeer,
    next_stream: u32,
}

impl BatchCaller {
    const BATCH_SIZE: usize = 200;

    fn new(server: &Server) -> Self {
        let mut peer = RawPeer::connect(server.grpc_address()).unwrap();
        peer.send_preface(&[(setting::INITIAL_WINDOW_SIZE, 1 << 30)]).unwrap();
        let mut window = Vec::new();
        frame::put_window_update(0, (1 << 30) - 1, &mut window);
        peer.send(&window).unwrap();
        peer.send_frame(kind::SETTINGS, flag::ACK, 0, &[]).unwrap();
        peer.send_setup(1, br#"{"labels":{"module":"naming"}}"#).unwrap();
        peer.send_unary(3, "HealthCheckRequest", b"{}").unwrap();
        peer.read_response(3, WAIT).unwrap();
        Self { peer, next_stream: 5 }
    }

    /// Makes `calls` calls, whose bodies `body` builds from their index. Returns the last response.
    fn call_many(
        &mut self,
        kind: &str,
        calls: usize,
        body: impl Fn(usize) -> String,
    ) -> serde_json::Value {
        let mut last = Vec::new();
        let mut sent = 0;
        while sent < calls {
            let batch = Self::BATCH_SIZE.min(calls - sent);
            let mut bytes = Vec::new();
            for number in sent..sent + batch {
                bytes.extend(unary_frames(self.next_stream, kind, body(number).as_bytes()));
                self.next_stream += 2;
            }
            let last_stream = self.next_stream - 2;
            self.peer.send(&bytes).unwrap();
            let mut ended = 0;
            while ended < batch {
                let frame = self.peer.wait_for(WAIT, |frame| frame.head.stream > 1).unwrap();
                let ends = frame.head.has(flag::END_STREAM) && frame.head.kind == kind::HEADERS;
                ended += usize::from(ends);
                assert_ne!(frame.head.kind, kind::RST_STREAM, "after {sent}: {frame:?}");
                if frame.is(kind::DATA, last_stream) {
                    last.clear();
                    last.extend_from_slice(&frame.payload);
                }
            }
            sent += batch;
        }
        let (message, _) = envelope::split_message(&last).unwrap().expect("one whole message");
        serde_json::from_slice(envelope::decode(message).unwrap().body).unwrap()
    }
}

#[test]
fn fuzzy_watches_over_the_per_connection_limit_are_rejected() {
    let key = "nacos.naming.fuzzy.watch.max.pattern.count=100";
    let server = Server::start_with(&["-D", key]);
    let client = client(&server);
    for number in 0..FUZZY_WATCHES_MAX {
        client.fuzzy_watch(&format!("public>>*>>p{number}"), &[], true).unwrap();
    }
    let error = client.fuzzy_watch("public>>*>>one-more", &[], true).unwrap_err();
    assert_eq!(error.error_code(), Some(503), "{error}");
    until_metric(&server, &limit_metric_name("fuzzy_watches_per_connection"), 1.0);
    client.cancel_fuzzy_watch("public>>*>>p0").unwrap();
    client.fuzzy_watch("public>>*>>one-more", &[], true).unwrap();
}

#[test]
fn response_to_a_request_over_a_limit_is_delayed_by_a_second() {
    let key = "nacos.naming.fuzzy.watch.max.pattern.count=100";
    let server = Server::start_with(&["-D", key]);
    let client = client(&server);
    for number in 0..FUZZY_WATCHES_MAX {
        client.fuzzy_watch(&format!("public>>*>>p{number}"), &[], true).unwrap();
    }
    let started_at = std::time::Instant::now();
    let error = client.fuzzy_watch("public>>*>>one-more", &[], true).unwrap_err();
    assert_eq!(error.error_code(), Some(503), "{error}");
    // The server delays the rejection as backpressure (`grpc-protocol.md` 4).
    assert_elapsed(started_at.elapsed(), Duration::from_secs(1));
}

#[test]
fn oversized_strings_fail_requests_but_are_dropped_in_connection_setup() {
    let server = shared_server();
    let client = client(&server);
    let clusters = vec!["cluster"; 2_000].join(",");
    let service = service("limits-clusters");
    let error = client.subscribe(&service, &clusters).unwrap_err();
    assert_eq!(error.error_code(), Some(400), "clusters: {error}");
    let pattern = format!("public>>*>>{}*", "p".repeat(5_000));
    let error = client.fuzzy_watch(&pattern, &[], true).unwrap_err();
    assert_eq!(error.error_code(), Some(400), "pattern: {error}");
    // A connection setup is never rejected for its size: strings over the limit are dropped.
    let mut profile = Profile { client_ip: "1".repeat(500), ..Profile::default() };
    profile.labels.insert("app_x".into(), "y".repeat(100_000));
    let oversized = client_as(&server, profile);
    oversized.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
}

#[test]
fn oversized_http_head_is_rejected() {
    let server = shared_server();
    let long = format!("/{}", "a".repeat(60_000));
    assert_eq!(send(&server, "GET", &long).status, 404, "a long target within the limit");
    let mut stream = TcpStream::connect(("127.0.0.1", server.http_port())).unwrap();
    stream.set_read_timeout(Some(WAIT)).unwrap();
    let head = format!("GET / HTTP/1.1\r\nhost: x\r\nx: {}\r\n\r\n", "v".repeat(600 * 1_024));
    // Ignore write errors: the server may close the connection before it has read the whole head.
    let _ = stream.write_all(head.as_bytes());
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    let response = String::from_utf8_lossy(&response);
    assert!(response.is_empty() || response.starts_with("HTTP/1.1 431"), "{response}");
    let page = metrics(&server);
    assert!(page.contains("nacre_http_connections_closed_total"), "{page}");
}

#[test]
fn an_http_head_sent_too_slowly_is_closed_and_counted() {
    let server = Server::start();
    let mut stream = TcpStream::connect(("127.0.0.1", server.http_port())).unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\n").unwrap();
    stream.set_read_timeout(Some(WAIT)).unwrap();
    let mut response = Vec::new();
    let result = stream.read_to_end(&mut response);
    assert!(result.is_ok(), "not closed after the head timeout: {result:?}");
    until_metric(&server, r#"nacre_http_connections_closed_total{reason="slow_head"}"#, 1.0);
}

/// More HTTP connections than the server is configured for.
const HTTP_CONNECTIONS: usize = 1_100;

#[test]
fn http_connections_over_the_limit_are_closed_and_counted() {
    let server = Server::start_with(&["--cores", "0", "-D", "nacre.http.connection.max=1000"]);
    let mut many: Vec<_> = (0..HTTP_CONNECTIONS)
        .map(|_| TcpStream::connect(("127.0.0.1", server.http_port())).unwrap())
        .collect();
    // Wait for the last connection to be rejected, which shows that all slots are in use.
    let mut last = many.pop().unwrap();
    last.set_read_timeout(Some(WAIT)).unwrap();
    let result = last.read(&mut [0]);
    let is_reset = |error: &Error| error.kind() == ErrorKind::ConnectionReset;
    assert!(result.as_ref().map_or_else(is_reset, |bytes| *bytes == 0), "{result:?}");
    drop(many);
    let series = r#"nacre_http_connections_closed_total{reason="limit"}"#;
    until("the metrics report the closed connection", || {
        let page = get_text(server.http_port(), "/nacos/metrics").unwrap_or_default();
        let line = page.lines().find_map(|line| line.strip_prefix(series));
        line.is_some_and(|value| value.trim().parse::<f64>().unwrap() >= 1.0)
    });
}

/// More service names than one client's fuzzy watch queue holds (4,096 batches of ten).
const NAMES_OVER_QUEUE_LIMIT: usize = 42_000;

#[test]
fn watch_queue_overflow_closes_the_client_as_too_slow() {
    let server = Server::start_with(&[
        "-D",
        "nacos.naming.fuzzy.watch.max.pattern.match.service.count=100000",
    ]);
    let mut caller = BatchCaller::new(&server);
    let last = caller.call_many("InstanceRequest", NAMES_OVER_QUEUE_LIMIT, registration_body);
    assert_eq!(result_codes(&last), (200, 0));
    let watcher = client(&server);
    let _ = watcher.fuzzy_watch("public>>*>>*", &[], true);
    watcher.wait_closed(WAIT).unwrap();
    until_metric(&server, r#"nacre_connections_closed_total{reason="too_slow"}"#, 1.0);
}

/// Memory stays low because the queues between shards are allocated on demand.
#[test]
fn empty_node_with_64_shards_uses_under_200_mib_and_delivers_pushes() {
    let server = Server::start_with(&["-D", "nacre.shards=64"]);
    let resident = server.rss_bytes();
    assert!(resident < 200 << 20, "{resident} bytes resident");
    let (publisher, subscriber) = (client(&server), client(&server));
    for number in 0..64 {
        let service = service(&format!("shard-{number}"));
        subscriber.subscribe(&service, "").unwrap();
        publisher.register(&service, &nacre_client::instance("10.0.0.1", 80, &[])).unwrap();
        let is_listed = |info: &nacre_proto::client::ServiceInfo| {
            info.name == service.name && info.hosts.len() == 1
        };
        subscriber.wait_for_push(WAIT, is_listed).unwrap();
    }
}
