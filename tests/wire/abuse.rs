//! HTTP/2 attacks on one connection: the server ends it within a second, memory stays bounded, a
//! counter names the reason, and other clients are served meanwhile.
//!
//! This tests the whole process; `tests/http2/abuse.rs` tests the limit for each frame type.

use crate::wire::support::*;
use nacre_client::envelope;
use nacre_client::http2::frame::{self, flag, kind, setting};
use nacre_client::raw::{RawError, RawPeer, header_block, unary_frames};
use nacre_client::{Client, ClientError, instance};
use nacre_testkit::server::Server;
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The maximum time from the first hostile frame to the end of the connection.
const REACTION_MAX: Duration = Duration::from_secs(1);
/// Attacks before memory is measured, so that each core has allocated its receive buffers.
const WARMUP_ATTACKS: usize = 4;
/// Number of measured attacks. Only the fastest must meet `REACTION_MAX`, as the host may be busy.
const ATTACKS: usize = 4;
/// Memory growth allowed over all measured attacks; the allocator alone varies by 1 MiB under load.
const GROWTH_BYTES_MAX: u64 = 2 << 20;
/// Interval between the requests of a client whose flow-control window is exhausted.
const REQUEST_INTERVAL: Duration = Duration::from_millis(500);
const CHUNK_FRAMES: u32 = 200;
/// The test fails if the server accepts this many frames without closing the connection.
const FRAMES_MAX: u32 = 2_000_000;

fn closed_metric_name(reason: &str) -> String {
    format!("nacre_http2_closed_total{{reason=\"{reason}\"}}")
}

/// Sends `opening` once, then frames from `flood` until the server closes the connection.
fn run_flood(reasons: &[&str], opening: &[u8], flood: impl Fn(u32) -> Vec<u8>) {
    // Use two shards, so that the warm-up reaches the buffers of all of them.
    let server = Server::start_with(&["-D", "nacre.shards=2"]);
    let honest = WellBehavedClient::start(&server);
    let alone = honest.p99_latency(Duration::from_millis(500));
    let attack = |_| time_until_closed(&server, opening, &flood);
    let mut after: Vec<_> = (0..WARMUP_ATTACKS).map(attack).collect();
    let before = server.anonymous_rss_bytes();
    after.extend((0..ATTACKS).map(attack));
    let growth = server.anonymous_rss_bytes().saturating_sub(before);
    let attacked = honest.p99_latency(Duration::ZERO);
    println!("{reasons:?}: ended after {after:?}, {growth} bytes; p99 {alone:?} -> {attacked:?}");
    assert!(after.iter().min().unwrap() <= &REACTION_MAX, "{after:?}");
    assert!(growth < GROWTH_BYTES_MAX, "{growth} bytes");
    until("the counter names the reason", || {
        reasons.iter().map(|reason| metric(&server, &closed_metric_name(reason))).sum::<f64>()
            >= (WARMUP_ATTACKS + ATTACKS) as f64
    });
}

fn time_until_closed(server: &Server, opening: &[u8], flood: &impl Fn(u32) -> Vec<u8>) -> Duration {
    let mut peer = RawPeer::handshake(server.grpc_address(), WAIT).unwrap();
    peer.socket().set_write_timeout(Some(WAIT)).unwrap();
    let started_at = Instant::now();
    let mut sent = peer.send(opening);
    let mut number = 0;
    while sent.is_ok() && number < FRAMES_MAX && !is_closed(&mut peer) {
        // Avoid `flat_map`: in a debug build, bytewise copying would use most of the time limit.
        let chunk = (number..number + CHUNK_FRAMES).map(flood).collect::<Vec<_>>().concat();
        number += CHUNK_FRAMES;
        sent = peer.send(&chunk);
    }
    assert!(number < FRAMES_MAX, "the server never closed the connection");
    let elapsed = started_at.elapsed();
    peer.expect_close(WAIT).unwrap();
    elapsed
}

/// Whether GOAWAY or the end of the connection has arrived; does not wait.
fn is_closed(peer: &mut RawPeer) -> bool {
    loop {
        match peer.next_frame(Duration::from_micros(1)) {
            Ok(frame) if frame.is(kind::GOAWAY, 0) => return true,
            Ok(_) => {}
            Err(RawError::Timeout) => return false,
            Err(_) => return true,
        }
    }
}

struct WellBehavedClient {
    stopped: Arc<AtomicBool>,
    latencies: std::sync::mpsc::Receiver<Duration>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl WellBehavedClient {
    fn start(server: &Server) -> Self {
        let client = client(server);
        let stopped = Arc::new(AtomicBool::new(false));
        let (sender, latencies) = std::sync::mpsc::channel();
        let stop = stopped.clone();
        let thread = std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                let started_at = Instant::now();
                client.health_check().expect("honest clients are served");
                let _ = sender.send(started_at.elapsed());
            }
        });
        Self { stopped, latencies, thread: Some(thread) }
    }

    /// Returns the health checks' p99 latency between the previous call and `extra` from now.
    fn p99_latency(&self, extra: Duration) -> Duration {
        let deadline = Instant::now() + extra;
        let mut all = vec![self.latencies.recv_timeout(WAIT).expect("a latency sample")];
        while Instant::now() < deadline {
            all.extend(self.latencies.recv_timeout(WAIT));
        }
        all.extend(self.latencies.try_iter());
        all.sort_unstable();
        all[(all.len() * 99 / 100).min(all.len() - 1)]
    }
}

impl Drop for WellBehavedClient {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        let served = self.thread.take().expect("joined once").join();
        assert!(served.is_ok() || std::thread::panicking(), "honest clients are served");
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    frame::put_frame(kind, flags, stream, payload, &mut out);
    out
}

/// Builds the HEADERS frame of a gRPC call, without END_STREAM.
fn headers_frame(stream: u32) -> Vec<u8> {
    frame(kind::HEADERS, flag::END_HEADERS, stream, &header_block("/Request/request"))
}

fn nth_client_stream_id(number: u32) -> u32 {
    2 * number + 1
}

#[test]
fn rapid_reset_closes_the_connection() {
    run_flood(&["reset_flood"], &[], |number| {
        let stream = nth_client_stream_id(number);
        [headers_frame(stream), frame(kind::RST_STREAM, 0, stream, &8u32.to_be_bytes())].concat()
    });
}

#[test]
fn resets_provoked_by_zero_window_update_close_the_connection() {
    run_flood(&["provoked_resets"], &[], |number| {
        let stream = nth_client_stream_id(number);
        [headers_frame(stream), frame(kind::WINDOW_UPDATE, 0, stream, &[0; 4])].concat()
    });
}

#[test]
fn resets_provoked_by_window_overflow_close_the_connection() {
    run_flood(&["provoked_resets"], &[], |number| {
        let stream = nth_client_stream_id(number);
        let most = 0x7fff_ffffu32.to_be_bytes();
        [headers_frame(stream), frame(kind::WINDOW_UPDATE, 0, stream, &most)].concat()
    });
}

#[test]
fn resets_provoked_by_data_after_end_stream_close_the_connection() {
    // Each round also starts a call, which must be cancelled when its stream is reset.
    run_flood(&["provoked_resets", "stream_closed"], &[], |number| {
        let stream = nth_client_stream_id(number);
        let call = unary_frames(stream, "ServerCheckRequest", b"{}");
        [call, frame(kind::DATA, 0, stream, b"more")].concat()
    });
}

#[test]
fn resets_provoked_by_invalid_priority_close_the_connection() {
    run_flood(&["provoked_resets", "frame_size_error"], &[], |number| {
        let stream = nth_client_stream_id(number);
        [headers_frame(stream), frame(kind::PRIORITY, 0, stream, &[0; 4])].concat()
    });
}

#[test]
fn continuation_flood_closes_the_connection() {
    let opening = frame(kind::HEADERS, 0, 1, b"");
    run_flood(&["continuation_flood"], &opening, |_| frame(kind::CONTINUATION, 0, 1, b""));
}

#[test]
fn oversized_header_block_in_continuation_frames_closes_the_connection() {
    let opening = frame(kind::HEADERS, 0, 1, &[0x82; 16_000]);
    let more = [0x82; 16_000];
    run_flood(&["header_block_too_large"], &opening, |_| frame(kind::CONTINUATION, 0, 1, &more));
}

#[test]
fn hpack_bomb_closes_the_connection() {
    // A 4,000 byte value goes into the dynamic table; each repetition then takes one byte.
    let mut block = header_block("/Request/request");
    block.extend([0x40, 1, b'x', 0x7f, 0xa1, 0x1e]);
    block.extend([b'a'; 4_000]);
    block.extend([0xbe; 4_000]);
    run_flood(&["header_bomb"], &[], |number| {
        frame(kind::HEADERS, flag::END_HEADERS, nth_client_stream_id(number), &block)
    });
}

#[test]
fn table_size_update_flood_closes_the_connection() {
    let block = [0x20; 1_000];
    run_flood(&["compression_error"], &[], |number| {
        frame(kind::HEADERS, flag::END_HEADERS, nth_client_stream_id(number), &block)
    });
}

#[test]
fn settings_flood_closes_the_connection() {
    run_flood(&["control_flood"], &[], |_| frame(kind::SETTINGS, 0, 0, &[0, 4, 0, 0, 0xff, 0xff]));
}

#[test]
fn ping_flood_closes_the_connection() {
    run_flood(&["control_flood"], &[], |number| {
        frame(kind::PING, 0, 0, &u64::from(number).to_be_bytes())
    });
}

#[test]
fn priority_flood_closes_the_connection() {
    run_flood(&["idle_frame_flood"], &[], |_| frame(kind::PRIORITY, 0, 1, &[0, 0, 0, 5, 9]));
}

#[test]
fn window_update_flood_closes_the_connection() {
    run_flood(&["idle_frame_flood"], &[], |_| frame(kind::WINDOW_UPDATE, 0, 0, &[0, 0, 0, 1]));
}

#[test]
fn empty_data_flood_closes_the_connection() {
    run_flood(&["empty_data_flood"], &headers_frame(1), |_| frame(kind::DATA, 0, 1, b""));
}

#[test]
fn subscriber_with_zero_window_uses_bounded_memory_and_is_dropped() {
    // The peer is idle during the changes below, and must not be disconnected for being idle.
    let server = Server::start_with(&["-D", "nacre.connection.idle-ms=600000"]);
    let (publisher, healthy) = (client(&server), client(&server));
    let service = service("window");
    let mut peer = RawPeer::connect(server.grpc_address()).unwrap();
    peer.send_preface(&[(setting::INITIAL_WINDOW_SIZE, 0)]).unwrap();
    peer.send_frame(kind::SETTINGS, flag::ACK, 0, &[]).unwrap();
    peer.send_setup(1, br#"{"labels":{"module":"naming"}}"#).unwrap();
    let body = br#"{"serviceName":"window","groupName":"DEFAULT_GROUP","subscribe":true}"#;
    peer.send_unary(3, "SubscribeServiceRequest", body).unwrap();
    healthy.subscribe(&service, "").unwrap();
    until_metric(&server, r#"nacos_naming_subscriber{version="v2"}"#, 2.0);
    let padding = "x".repeat(900);
    // Wait for each push, so that the server does not coalesce several changes into one.
    let change = |number: u16| {
        publisher.register(&service, &instance("10.0.0.1", number, &[("p", &padding)])).unwrap();
        healthy.wait_for_push(WAIT, |info| instance_port(info) == i64::from(number)).unwrap();
    };
    (1..200).for_each(change);
    let before = server.anonymous_rss_bytes();
    (200..1_200).for_each(change);
    let growth = server.anonymous_rss_bytes().saturating_sub(before);
    assert!(growth < GROWTH_BYTES_MAX, "{growth} bytes");
    // The peer keeps sending requests, so the server can detect the stall only from its blocked
    // output: no progress for 30 s.
    let deadline = Instant::now() + WAIT;
    let mut stream = 5;
    while !is_closed(&mut peer) {
        assert!(Instant::now() < deadline, "the peer was not disconnected");
        let _ = peer.send_unary(stream, "HealthCheckRequest", b"{}");
        stream += 2;
        std::thread::sleep(REQUEST_INTERVAL);
    }
    until_metric(&server, &closed_metric_name("too_slow"), 1.0);
    until_metric(&server, r#"nacre_connections_closed_total{reason="too_slow"}"#, 1.0);
    assert_eq!(metric(&server, r#"nacre_connections_closed_total{reason="protocol"}"#), 0.0);
    healthy.health_check().unwrap();
}

#[test]
fn half_open_sockets_block_no_client_and_time_out() {
    const SOCKETS: usize = 1_000;
    const PROTOCOL_ERROR: u32 = 1;
    let server = Server::start();
    let (mut silent, mut honest) = (Vec::new(), None);
    until("a client is served before the silent sockets time out", || {
        let timed_out = metric(&server, &closed_metric_name("preface_timeout"));
        silent = (0..SOCKETS).map(|_| TcpStream::connect(server.grpc_address()).unwrap()).collect();
        honest.insert(client(&server)).health_check().unwrap();
        metric(&server, &closed_metric_name("preface_timeout")) == timed_out
    });
    for socket in silent {
        let mut peer = RawPeer::from_stream(socket).unwrap();
        assert_eq!(peer.expect_goaway(WAIT).unwrap(), PROTOCOL_ERROR);
        peer.expect_close(WAIT).unwrap();
    }
    until_metric(&server, &closed_metric_name("preface_timeout"), SOCKETS as f64);
    honest.expect("a client").health_check().unwrap();
}

#[test]
fn non_http2_connection_is_closed_immediately() {
    let server = Server::start();
    for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"] {
        let mut peer = RawPeer::connect(server.grpc_address()).unwrap();
        peer.send(bytes).unwrap();
        peer.expect_close(WAIT).unwrap();
    }
    until_metric(&server, &closed_metric_name("bad_preface"), 2.0);
}

#[test]
fn malformed_grpc_message_fails_only_its_call() {
    let server = Server::start();
    let client = client(&server);
    let mut bytes = Vec::new();
    envelope::encode_message("HealthCheckRequest", "", &[], b"{}", &mut bytes);
    let with = |change: fn(&mut Vec<u8>)| {
        let mut bytes = bytes.clone();
        change(&mut bytes);
        client.call_bytes("/Request/request", bytes)
    };
    let status = |result: Result<_, ClientError>| match result {
        Err(ClientError::Grpc { status, .. }) => status,
        other => panic!("{other:?}"),
    };
    let before = server.anonymous_rss_bytes();
    assert_eq!(status(with(|bytes| bytes[1..5].fill(0xff))), 8, "a length of 4 GiB");
    assert_eq!(status(with(|bytes| bytes[0] = 1)), 13, "compressed without an encoding");
    assert_eq!(status(with(|bytes| bytes[0] = 7)), 13, "a flag that does not exist");
    assert_eq!(status(with(|bytes| bytes.extend([0; 5]))), 13, "a second message");
    assert_eq!(status(with(|bytes| bytes.truncate(4))), 13, "an unfinished prefix");
    assert_eq!(status(with(|bytes| bytes.truncate(12))), 13, "an unfinished message");
    assert_eq!(status(with(|bytes| bytes[9] = 0xff)), 13, "a type that is not UTF-8");
    assert!(server.anonymous_rss_bytes().saturating_sub(before) < GROWTH_BYTES_MAX);
    client.health_check().unwrap();
}

#[test]
fn oversized_metadata_fails_only_its_call() {
    let server = Server::start();
    let client = client(&server);
    let value = "v".repeat(1_000);
    let few: Vec<(&str, &str)> = vec![("k", &value); 200];
    let response = client.call_raw("HealthCheckRequest", b"{}", &few).unwrap();
    assert_eq!(summary(&response), expected_outcome("HealthCheckResponse", 200, 0, ""));
    let many: Vec<(&str, &str)> = vec![("k", &value); 9_000];
    let error = client.call_raw("HealthCheckRequest", b"{}", &many).unwrap_err();
    assert!(matches!(error, ClientError::Grpc { status: 13, .. }), "{error}");
    client.health_check().unwrap();
}

#[test]
fn one_connection_that_pipelines_does_not_starve_others() {
    const CALLS: u32 = 20_000;
    const PIPELINED: u32 = 120;
    const NORMAL_CLIENT_CALLS: usize = 100;
    let server = Server::start_with(&["--cores", "0"]);
    let honest = client(&server);
    honest.health_check().unwrap();
    let address = server.grpc_address();
    let (started_tx, started_rx) = std::sync::mpsc::channel();
    let is_served = Arc::new(AtomicBool::new(false));
    let may_stop = is_served.clone();
    let greedy = std::thread::spawn(move || {
        let mut peer = RawPeer::connect(address).unwrap();
        peer.send_preface(&[(setting::INITIAL_WINDOW_SIZE, 1 << 30)]).unwrap();
        let mut window = Vec::new();
        frame::put_window_update(0, (1 << 30) - 1, &mut window);
        peer.send(&window).unwrap();
        peer.send_frame(kind::SETTINGS, flag::ACK, 0, &[]).unwrap();
        let calls = |from: u32| {
            let one =
                |number| unary_frames(nth_client_stream_id(number), "ServerCheckRequest", b"{}");
            (from..from + PIPELINED).flat_map(one).collect::<Vec<u8>>()
        };
        // Keep one chunk of calls in flight while writing the next, within the stream limit, until
        // the well-behaved client has been served. Its calls time out if they starve.
        let (mut sent, mut completed) = (0, 0);
        while sent < CALLS || !may_stop.load(Ordering::Relaxed) {
            peer.send(&calls(sent)).unwrap();
            while completed < sent {
                completed += u32::from(ends_stream(&peer.next_frame(WAIT).unwrap()));
            }
            sent += PIPELINED;
            if sent == 2 * PIPELINED {
                started_tx.send(()).unwrap();
            }
        }
        while completed < sent {
            completed += u32::from(ends_stream(&peer.next_frame(WAIT).unwrap()));
        }
    });
    started_rx.recv_timeout(WAIT).expect("the greedy client is served");
    let served = (0..NORMAL_CLIENT_CALLS).try_for_each(|_| honest.health_check().map(drop));
    is_served.store(true, Ordering::Relaxed);
    greedy.join().expect("the greedy client gets all responses");
    served.expect("the honest client is served meanwhile");
}

fn ends_stream(frame: &nacre_client::raw::Frame) -> bool {
    frame.head.kind == kind::HEADERS && frame.head.has(flag::END_STREAM)
}

#[test]
fn client_that_never_reads_uses_bounded_memory() {
    let server = Server::start();
    let publisher = client(&server);
    let stuck: Vec<Client> = (0..20).map(|_| client(&server)).collect();
    let paused = Instant::now();
    let service = service("stuck");
    for client in &stuck {
        client.subscribe(&service, "").unwrap();
        client.pause_reading();
    }
    let padding = "x".repeat(900);
    let change = |number: u16| {
        publisher.register(&service, &instance("10.0.0.1", number, &[("p", &padding)])).unwrap();
    };
    (1..300).for_each(change);
    let before = server.anonymous_rss_bytes();
    (300..1_500).for_each(change);
    let growth = server.anonymous_rss_bytes().saturating_sub(before);
    assert!(growth < GROWTH_BYTES_MAX, "{growth} bytes for {} stuck clients", stuck.len());
    for client in &stuck {
        assert_caught_up_or_ejected(client, paused, 1_499);
    }
}

/// The port of the service's only instance; 0 if it has none yet.
fn instance_port(info: &nacre_proto::client::ServiceInfo) -> i64 {
    info.hosts.first().map_or(0, |host| host.port)
}
