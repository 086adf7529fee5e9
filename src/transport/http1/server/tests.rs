//! Tests with a real listener on loopback and a client that sends raw bytes.

use super::*;
use crate::http1::reply;
use hyper::StatusCode;
use nacre_runtime::executor;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream as Peer};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

mod deferred;

thread_local! {
    static IS_STOPPING: Cell<bool> = const { Cell::new(false) };
}

enum Command {
    /// Advance the deadlines by this many seconds.
    Sweep(u16),
    Snapshot,
    Stop,
}

#[derive(Debug, Default, PartialEq)]
struct Stats {
    accepted: u64,
    refused: u64,
    requests: u64,
    slow_heads: u64,
    idle_closed: u64,
    protocol_errors: u64,
    open: usize,
}

struct TestServer {
    address: SocketAddr,
    commands: SyncSender<Command>,
    reports: Receiver<Stats>,
    thread: Option<executor::Thread<()>>,
}

impl TestServer {
    fn start() -> TestServer {
        TestServer::with_connection_limit(limits::CONNECTIONS_MAX)
    }

    fn with_connection_limit(limit: usize) -> TestServer {
        let (commands, commands_in) = sync_channel::<Command>(16);
        let (reports_out, reports) = sync_channel(16);
        let (address_out, address) = sync_channel(1);
        let thread = executor::spawn_thread("test", None, move || async move {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            address_out.send(listener.local_addr().unwrap()).unwrap();
            let server = Server::with_connection_limit(limit);
            let stopped = run_commands(server.clone(), commands_in, reports_out);
            server.serve(listener, stopped, handle_test_request).await.unwrap();
            IS_STOPPING.set(true);
            server.close().await;
            assert_eq!(server.connection_count(), 0);
        })
        .unwrap();
        let address = address.recv().unwrap();
        TestServer { address, commands, reports, thread: Some(thread) }
    }

    fn connect(&self) -> Peer {
        let peer = Peer::connect(self.address).unwrap();
        peer.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        peer
    }

    fn counters(&self) -> Stats {
        self.commands.send(Command::Snapshot).unwrap();
        self.reports.recv().unwrap()
    }

    fn wait_for_counters(&self, expected: impl Fn(&Stats) -> bool) -> Stats {
        loop {
            let report = self.counters();
            if expected(&report) {
                return report;
            }
        }
    }

    fn advance_seconds(&self, seconds: u16) {
        self.commands.send(Command::Sweep(seconds)).unwrap();
    }

    fn stop(mut self) {
        self.commands.send(Command::Stop).unwrap();
        self.thread.take().unwrap().join().unwrap();
    }
}

async fn run_commands(server: Server, commands: Receiver<Command>, reports: SyncSender<Stats>) {
    loop {
        match commands.try_recv() {
            Ok(Command::Sweep(seconds)) => (0..seconds).for_each(|_| server.table.tick_deadlines()),
            Ok(Command::Snapshot) => {
                let counters = server.counters();
                let report = Stats {
                    accepted: counters.accepted.get(),
                    refused: counters.refused.get(),
                    requests: counters.requests.get(),
                    slow_heads: counters.slow_heads.get(),
                    idle_closed: counters.idle_closed.get(),
                    protocol_errors: counters.protocol_errors.get(),
                    open: server.connection_count(),
                };
                reports.send(report).unwrap();
            }
            Ok(Command::Stop) | Err(std::sync::mpsc::TryRecvError::Disconnected) => return,
            Err(std::sync::mpsc::TryRecvError::Empty) => {
                executor::sleep(Duration::from_millis(1)).await;
            }
        }
    }
}

async fn handle_test_request(info: ConnectionInfo, request: Request) -> Reply {
    match request.uri().path() {
        "/large" => reply::text(StatusCode::OK, vec![b'x'; 300_000]),
        "/poll" => deferred::echo_with_deferred_reply(info, request).await,
        "/slow" => {
            executor::sleep(Duration::from_millis(300)).await;
            reply::text(StatusCode::OK, "slow")
        }
        "/body" => match crate::http1::body::read(request.into_body(), 10).await {
            Ok(bytes) => reply::text(StatusCode::OK, bytes),
            Err(_) => reply::text(StatusCode::PAYLOAD_TOO_LARGE, "too long"),
        },
        path => reply::text(StatusCode::OK, path.to_owned()),
    }
}

fn send_raw(server: &TestServer, request: &str) -> String {
    let mut peer = server.connect();
    peer.write_all(request.as_bytes()).unwrap();
    read_to_end(&mut peer)
}

fn read_to_end(peer: &mut Peer) -> String {
    let mut text = Vec::new();
    // A reset after the response also counts as the end.
    let _ = peer.read_to_end(&mut text);
    String::from_utf8_lossy(&text).into_owned()
}

#[test]
fn serves_pipelined_requests_in_order() {
    let server = TestServer::start();
    let text = send_raw(
        &server,
        "GET /a HTTP/1.1\r\nHost: x\r\n\r\nGET /b HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
    );
    assert_eq!(text.matches("HTTP/1.1 200 OK\r\n").count(), 2, "{text}");
    assert!(text.contains("\r\n\r\n/a") && text.ends_with("\r\n\r\n/b"), "{text}");
    assert!(text.contains("content-length: 2\r\n"), "{text}");
    assert!(text.contains("x-content-type-options: nosniff\r\n"), "{text}");
    let report = server.wait_for_counters(|report| report.open == 0);
    assert_eq!((report.accepted, report.requests, report.protocol_errors), (1, 2, 0));
    server.stop();
}

#[test]
fn head_response_has_content_length_and_no_body() {
    let server = TestServer::start();
    let text = send_raw(&server, "HEAD /abc HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    assert!(text.contains("content-length: 4\r\n"), "{text}");
    assert!(text.ends_with("\r\n\r\n"), "{text}");
    server.stop();
}

#[test]
fn long_head_is_accepted_and_oversized_head_gets_431() {
    let server = TestServer::start();
    let long = |bytes: usize| {
        let filler = "y".repeat(bytes);
        format!("GET /a HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX: {filler}\r\n\r\n")
    };
    let text = send_raw(&server, &long(400 * 1024));
    assert!(text.starts_with("HTTP/1.1 200"), "{}", &text[..text.len().min(200)]);
    let mut peer = server.connect();
    let _ = peer.write_all(long(600 * 1024).as_bytes());
    let text = read_to_end(&mut peer);
    assert!(text.starts_with("HTTP/1.1 431"), "{text}");
    assert!(text.ends_with("exceed 524288 bytes or 100 lines"), "{text}");
    drop(peer);
    assert_eq!(server.wait_for_counters(|report| report.open == 0).requests, 1);
    server.stop();
}

#[test]
fn incomplete_request_headers_time_out() {
    let server = TestServer::start();
    let mut slow = server.connect();
    slow.write_all(b"GET / HTTP/1.1\r\nHo").unwrap();
    server.wait_for_counters(|report| report.open == 1);
    server.advance_seconds(limits::HEAD_SECONDS);
    slow.write_all(b"s").unwrap();
    assert_eq!(server.counters().open, 1);
    server.advance_seconds(1);
    assert_eq!(read_to_end(&mut slow), "");
    let report = server.wait_for_counters(|report| report.open == 0);
    assert_eq!(report.slow_heads, 1);
    server.stop();
}

#[test]
fn an_idle_connection_is_closed_and_a_busy_one_is_not() {
    let server = TestServer::start();
    let mut peer = server.connect();
    let mut page = [0u8; 4096];
    for _ in 0..3 {
        peer.write_all(b"GET /a HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
        assert!(peer.read(&mut page).unwrap() > 0);
        server.advance_seconds(limits::IDLE_SECONDS);
        assert_eq!(server.counters().open, 1);
    }
    server.advance_seconds(1);
    assert_eq!(read_to_end(&mut peer), "");
    assert_eq!(server.wait_for_counters(|report| report.open == 0).idle_closed, 1);
    server.stop();
}

#[test]
fn non_http_input_gets_an_error_message_and_is_counted() {
    let server = TestServer::start();
    for (bytes, message) in [
        (&b"\x16\x03\x01\x02\x00"[..], "this port serves HTTP without TLS"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "this port serves HTTP/1.1, not HTTP/2"),
        (b"\0\0\r\n\r\n", "malformed request line: expected METHOD /path HTTP/1.1"),
    ] {
        let mut peer = server.connect();
        peer.write_all(bytes).unwrap();
        peer.shutdown(std::net::Shutdown::Write).unwrap();
        let text = read_to_end(&mut peer);
        assert!(
            text.starts_with("HTTP/1.1 400 Bad Request\r\n") && text.ends_with(message),
            "{text}"
        );
    }
    assert_eq!(server.wait_for_counters(|report| report.open == 0).protocol_errors, 3);
    server.stop();
}

#[test]
fn unescaped_query_character_gets_400_naming_the_parameter() {
    let server = TestServer::start();
    let bad =
        "POST /b?x=1&metadata={\"lane\":\"a\"} HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n";
    let message =
        "query parameter 'metadata' contains the character \", which must be encoded as %22";
    // Send the invalid request alone, after another request, and with a truncated body.
    for (before, after) in [("", "{}"), ("GET /a HTTP/1.1\r\nHost: x\r\n\r\n", "{}"), ("", "")] {
        let text = send_raw(&server, &format!("{before}{bad}{after}"));
        assert_eq!(text.matches("HTTP/1.1 200 OK").count(), usize::from(!before.is_empty()));
        assert!(text.contains("HTTP/1.1 400 Bad Request\r\n") && text.ends_with(message), "{text}");
        let length = format!("content-length: {}\r\n", message.len());
        assert!(text.contains(&length) && text.contains("connection: close\r\n"), "{text}");
    }
    let mut peer = server.connect();
    let _ = peer.write_all(format!("{bad}{}", "x".repeat(limits::LINGER_BYTES_MAX / 2)).as_bytes());
    assert!(
        read_to_end(&mut peer).ends_with(message),
        "unread input must not discard the response"
    );
    server.stop();
}

/// A rejected client that stays connected, or keeps sending, is disconnected after a short time.
#[test]
fn rejected_client_is_disconnected() {
    let server = TestServer::start();
    let mut peer = server.connect();
    peer.write_all(b"no request\r\n\r\n").unwrap();
    assert!(read_to_end(&mut peer).starts_with("HTTP/1.1 400"));
    assert_eq!(server.counters().open, 1);
    server.advance_seconds(limits::LINGER_SECONDS + 1);
    server.wait_for_counters(|report| report.open == 0);
    let mut talker = server.connect();
    let more = vec![b'x'; 16 * limits::LINGER_BYTES_MAX];
    let sent = talker.write_all(b"no request\r\n\r\n").and_then(|()| talker.write_all(&more));
    assert!(sent.is_err(), "the server stops reading");
    server.wait_for_counters(|report| report.open == 0);
    server.stop();
}

#[test]
fn body_over_the_limit_gets_413() {
    let server = TestServer::start();
    let post = |body: &str| {
        let length = body.len();
        send_raw(
            &server,
            &format!(
                "POST /body HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {length}\
                 \r\n\r\n{body}"
            ),
        )
    };
    assert!(post("0123456789").ends_with("0123456789"));
    assert!(post("0123456789a").starts_with("HTTP/1.1 413"));
    server.stop();
}

#[test]
fn large_response_is_sent_completely() {
    let server = TestServer::start();
    let text = send_raw(&server, "GET /large HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    assert_eq!(
        text.matches('x').count() - text.split("\r\n\r\n").next().unwrap().matches('x').count(),
        300_000
    );
    server.stop();
}

#[test]
fn connections_over_the_limit_are_closed() {
    const LIMIT: usize = 64;
    let server = TestServer::with_connection_limit(LIMIT);
    let peers: Vec<_> = (0..LIMIT).map(|_| server.connect()).collect();
    server.wait_for_counters(|report| report.open == LIMIT);
    assert_eq!(read_to_end(&mut server.connect()), "");
    let report = server.wait_for_counters(|report| report.refused == 1);
    assert_eq!(report.accepted, LIMIT as u64);
    drop(peers);
    server.wait_for_counters(|report| report.open == 0);
    assert!(send_raw(&server, "GET /a HTTP/1.0\r\n\r\n").ends_with("/a"));
    server.stop();
}

#[test]
fn shutdown_finishes_responses_and_closes_idle_connections() {
    let server = TestServer::start();
    let mut idle = server.connect();
    idle.write_all(b"GET /a HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    let mut page = [0u8; 4096];
    assert!(idle.read(&mut page).unwrap() > 0);
    let mut busy = server.connect();
    busy.write_all(b"GET /slow HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    server.wait_for_counters(|report| report.requests == 2);
    let address = server.address;
    server.stop();
    assert!(read_to_end(&mut busy).ends_with("slow"));
    assert_eq!(read_to_end(&mut idle), "");
    assert!(Peer::connect(address).is_err());
}
