//! Tests of `echo` against correct and faulty servers that frame requests by byte count.

use nacre_loadgen::probe::ProcessProbe;
use nacre_loadgen::report::Report;
use nacre_loadgen::scenario::Target;
use nacre_loadgen::scenario::echo::{self, EchoPlan};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const REQUEST_BYTES: usize = 61;
const RESPONSE_BYTES: usize = 205;

/// Number of requests that a faulty server handles correctly before its fault.
const CORRECT_REQUESTS: u64 = 5;

fn plan() -> EchoPlan {
    EchoPlan {
        setup_round_trips: 0,
        connections: 3,
        in_flight: 7,
        rate: None,
        request_bytes: REQUEST_BYTES,
        response_bytes: RESPONSE_BYTES,
        warmup: Duration::from_millis(20),
        duration: Duration::from_millis(100),
    }
}

/// Returns how many bytes to send for the complete requests so far; `None` closes the connection.
type ResponseSizeFn = fn(requests: u64, answered: u64) -> Option<usize>;

/// Starts a server that splits its writes mid-response. Returns its address and request counter.
fn start_server(responder: ResponseSizeFn) -> (SocketAddr, Arc<AtomicU64>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let requests = Arc::new(AtomicU64::new(0));
    let counted = requests.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let (stream, counted) = (stream.unwrap(), counted.clone());
            std::thread::spawn(move || serve_connection(stream, responder, &counted));
        }
    });
    (address, requests)
}

fn serve_connection(mut stream: TcpStream, responder: ResponseSizeFn, counter: &AtomicU64) {
    stream.set_nodelay(true).unwrap();
    let (mut bytes, mut responded, mut chunk) = (0, 0, [0; 1_000]);
    while let Ok(read @ 1..) = stream.read(&mut chunk) {
        bytes += read as u64;
        let complete = bytes / REQUEST_BYTES as u64;
        counter.fetch_add(complete - responded, Ordering::Relaxed);
        let Some(len) = responder(complete - responded, responded) else { return };
        responded = complete;
        for part in vec![1; len].chunks(RESPONSE_BYTES - 1) {
            if stream.write_all(part).is_err() {
                return;
            }
        }
    }
}

fn run_echo(plan: &EchoPlan, address: SocketAddr) -> Report {
    echo::run(plan, &Target::new("bytes", address).with_probe(ProcessProbe::current_process()))
        .unwrap()
}

#[test]
fn responses_split_across_writes_are_counted_by_their_bytes() {
    let (address, requests) = start_server(|requests, _| Some(requests as usize * RESPONSE_BYTES));
    // Run long enough to record CPU time even on a busy machine.
    let report = run_echo(&EchoPlan { duration: Duration::from_secs(1), ..plan() }, address);
    assert!(report.is_success(), "{}", report.render());
    let measured = report.value("requests_per_s").unwrap();
    // The measured rate excludes warm-up and draining, so it should be below the server's count.
    // The factor 1.5 allows for a shortened measurement on a busy machine.
    let seen = requests.load(Ordering::Relaxed) as f64;
    assert!(measured >= 7.0 && measured <= seen * 1.5, "{measured} {seen}");
    assert!(report.value("server_cpu_us_per_request").unwrap() > 0.0, "{}", report.render());
}

#[test]
fn open_loop_sends_only_scheduled_requests() {
    let (address, requests) = start_server(|requests, _| Some(requests as usize * RESPONSE_BYTES));
    let plan = EchoPlan { rate: Some(100), duration: Duration::from_secs(1), ..plan() };
    let report = run_echo(&plan, address);
    assert!(report.is_success(), "{}", report.render());
    // 102 requests are due in 1.02 s. On a busy machine the run may end before the last are sent.
    let seen = requests.load(Ordering::Relaxed);
    assert!((1..=102).contains(&seen), "{seen}");
}

#[test]
fn each_connection_makes_its_setup_round_trips() {
    let (address, requests) = start_server(|requests, _| Some(requests as usize * RESPONSE_BYTES));
    let unloaded = EchoPlan { in_flight: 0, ..plan() };
    let report = run_echo(&EchoPlan { setup_round_trips: 4, ..unloaded }, address);

    assert!(report.is_success(), "{}", report.render());
    assert_eq!(requests.load(Ordering::Relaxed), 3 * 4);
}

#[test]
fn missing_response_is_detected() {
    let (address, _) = start_server(|requests, answered| {
        let dropped = (answered..answered + requests).contains(&CORRECT_REQUESTS);
        Some((requests as usize - usize::from(dropped)) * RESPONSE_BYTES)
    });
    let report = run_echo(&EchoPlan { duration: Duration::from_secs(1), ..plan() }, address);
    assert!(report.render().contains("3 requests unanswered"), "{}", report.render());
}

#[test]
fn oversized_response_is_detected() {
    let (address, _) = start_server(|requests, answered| {
        let extra = usize::from(answered > CORRECT_REQUESTS) * RESPONSE_BYTES * 3;
        Some(requests as usize * RESPONSE_BYTES + extra)
    });
    let report = run_echo(&EchoPlan { duration: Duration::from_secs(60), ..plan() }, address);
    let text = report.render();
    assert!(text.contains("connections lost") && text.contains("more bytes"), "{text}");
}

#[test]
fn server_disconnect_is_reported() {
    let (address, _) = start_server(|requests, answered| {
        (answered < CORRECT_REQUESTS).then_some(requests as usize * RESPONSE_BYTES)
    });
    let plan = EchoPlan { duration: Duration::from_secs(60), ..plan() };
    let report = run_echo(&plan, address);
    assert!(report.render().contains("3 connections lost"), "{}", report.render());
}

#[test]
fn refused_connection_is_an_error() {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let error = echo::run(&plan(), &Target::new("nobody", address)).unwrap_err();
    assert!(error.to_string().contains("refused"), "{error}");
}
