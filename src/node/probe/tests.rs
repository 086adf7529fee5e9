//! Tests of health checks against real loopback sockets, including peers that break the protocol.

use super::*;
use futures_lite::future;
use nacre_runtime::engine::event_fd;
use nacre_runtime::executor;
use nacre_shards::health::probe::Probe;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::sync_channel;

fn run_on_executor<F: std::future::Future<Output = T> + 'static, T: Send + 'static>(
    work: impl FnOnce() -> F + Send + 'static,
) -> T {
    executor::spawn_thread("test", None, work).unwrap().join().unwrap()
}

fn run_probe(to: SocketAddr, probe: Probe) -> ProbeOutcome {
    run_on_executor(move || async move { peer::run_probe(to, &probe).await })
}

fn http_probe() -> Probe {
    Probe::http("/up", "").unwrap()
}

/// Starts a server that accepts one connection, reads the request and then runs `script`.
#[allow(clippy::disallowed_methods)]
fn spawn_scripted_server(script: impl FnOnce(TcpStream) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            match stream.read(&mut byte) {
                Ok(1) => request.push(byte[0]),
                _ => break,
            }
        }
        script(stream);
    });
    address
}

fn spawn_server_responding(response: &'static [u8]) -> SocketAddr {
    spawn_scripted_server(move |mut stream| {
        let _ = stream.write_all(response);
    })
}

/// Creates a close-on-exec socket, so that no child process of another test inherits it.
fn new_tcp_socket() -> rustix::fd::OwnedFd {
    use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
    socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None).unwrap()
}

/// Returns an address where nothing listens, and the socket that keeps its port reserved.
fn bind_closed_port() -> (SocketAddr, rustix::fd::OwnedFd) {
    use rustix::net::{bind, getsockname};
    let socket = new_tcp_socket();
    bind(&socket, &SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let address = SocketAddr::try_from(getsockname(&socket).unwrap()).unwrap();
    (address, socket)
}

#[test]
fn tcp_check_passes_on_open_port_and_fails_on_closed_port() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    assert_eq!(run_probe(listener.local_addr().unwrap(), Probe::Connect), ProbeOutcome::Passed);
    let (address, _socket) = bind_closed_port();
    assert_eq!(run_probe(address, Probe::Connect), ProbeOutcome::Refused);
    assert_eq!(run_probe(address, http_probe()), ProbeOutcome::Refused);
}

#[test]
fn tcp_check_passes_on_an_open_ipv6_port() {
    if !nacre_prerequisites::has_ipv6() {
        return;
    }

    let listener = TcpListener::bind("[::1]:0").unwrap();
    assert_eq!(run_probe(listener.local_addr().unwrap(), Probe::Connect), ProbeOutcome::Passed);
}

#[test]
fn status_codes_map_to_outcomes_as_in_nacos() {
    let table: &[(&'static [u8], ProbeOutcome)] = &[
        (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", ProbeOutcome::Passed),
        (b"HTTP/1.0 200\r\n\r\n", ProbeOutcome::Passed),
        (b"HTTP/1.1 503 Busy\r\n\r\n", ProbeOutcome::Busy),
        (b"HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\n\r\n", ProbeOutcome::Busy),
        (b"HTTP/1.1 301 Moved\r\nLocation: /\r\n\r\n", ProbeOutcome::BadStatus),
        (b"HTTP/1.1 204 Empty\r\n\r\n", ProbeOutcome::BadStatus),
        (b"HTTP/1.1 404 Not Found\r\n\r\n", ProbeOutcome::BadStatus),
        (b"HTTP/1.1 500 Oops\r\n\r\n", ProbeOutcome::BadStatus),
        (b"HTTP/2 200 OK\r\n\r\n", ProbeOutcome::Failed),
        (b"SSH-2.0-OpenSSH_9.6\r\n", ProbeOutcome::Failed),
        (b"\x15\x03\x01\x00\x02\x02\x50", ProbeOutcome::Failed),
        (b"HTTP/1.1 200", ProbeOutcome::Failed),
        (b"", ProbeOutcome::Failed),
    ];
    for (response, outcome) in table {
        let text = String::from_utf8_lossy(response);
        assert_eq!(run_probe(spawn_server_responding(response), http_probe()), *outcome, "{text}");
    }
}

#[test]
fn status_204_passes_with_the_prefer_minimal_header() {
    let minimal = || Probe::http("/", &format!("A:1|{}", super::PREFER_MINIMAL)).unwrap();
    assert_eq!(
        run_probe(spawn_server_responding(b"HTTP/1.1 204 Empty\r\n\r\n"), minimal()),
        ProbeOutcome::Passed
    );
    assert_eq!(
        run_probe(spawn_server_responding(b"HTTP/1.1 500 Oops\r\n\r\n"), minimal()),
        ProbeOutcome::BadStatus
    );
}

#[test]
fn a_redirect_is_not_followed() {
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let to = target.local_addr().unwrap();
    let moved = spawn_scripted_server(move |mut stream| {
        let text = format!("HTTP/1.1 302 Found\r\nLocation: http://{to}/\r\n\r\n");
        let _ = stream.write_all(text.as_bytes());
    });
    assert_eq!(run_probe(moved, http_probe()), ProbeOutcome::Busy);
    target.set_nonblocking(true).unwrap();
    assert!(target.accept().is_err(), "the redirect was followed");
}

#[test]
fn hanging_or_slow_peer_times_out() {
    let hangs = spawn_scripted_server(|mut stream| {
        let _ = stream.read(&mut [0]);
    });
    assert_eq!(run_probe(hangs, http_probe()), ProbeOutcome::TimedOut);
    // Sends one byte every 60 ms, so the status line is incomplete at the timeout.
    let drips = spawn_scripted_server(|mut stream| {
        let (sender, receiver) = sync_channel::<()>(1);
        let step = std::time::Duration::from_millis(60);
        for byte in b"HTTP/1.1 200 OK" {
            let _ = receiver.recv_timeout(step);
            if stream.write_all(&[*byte]).is_err() {
                break;
            }
        }
        drop(sender);
    });
    assert_eq!(run_probe(drips, http_probe()), ProbeOutcome::TimedOut);
}

#[test]
fn probe_stops_reading_an_endless_response_and_passes() {
    let endless = spawn_scripted_server(|mut stream| {
        let mut written = 0;
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
        while stream.write_all(&[b'x'; 4_096]).is_ok() {
            written += 4_096;
        }
        assert!(written < 64 * 1024 * 1024);
    });
    assert_eq!(run_probe(endless, http_probe()), ProbeOutcome::Passed);
}

#[test]
fn probe_times_out_if_the_accept_backlog_is_full() {
    // A listener with a full queue drops new connections, like a host that is down.
    use rustix::net::{bind, getsockname, listen};
    let listener = new_tcp_socket();
    bind(&listener, &SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    listen(&listener, 0).unwrap();
    let address = SocketAddr::try_from(getsockname(&listener).unwrap()).unwrap();
    let _first = TcpStream::connect(address).unwrap();
    assert_eq!(run_probe(address, Probe::Connect), ProbeOutcome::TimedOut);
}

#[test]
fn local_socket_errors_do_not_mark_the_instance_unhealthy() {
    use rustix::io::Errno;
    let table = [
        (Errno::MFILE, ProbeOutcome::NotSent),
        (Errno::NFILE, ProbeOutcome::NotSent),
        (Errno::ADDRNOTAVAIL, ProbeOutcome::NotSent),
        (Errno::NOBUFS, ProbeOutcome::NotSent),
        (Errno::CONNREFUSED, ProbeOutcome::Refused),
        (Errno::TIMEDOUT, ProbeOutcome::TimedOut),
        (Errno::HOSTUNREACH, ProbeOutcome::Failed),
        (Errno::CONNRESET, ProbeOutcome::Failed),
    ];
    for (error, outcome) in table {
        assert_eq!(peer::classify_error(error.into()), outcome, "{error:?}");
    }
}

#[test]
fn each_concurrent_probe_yields_exactly_one_outcome() {
    const PROBES: usize = 200;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let open = listener.local_addr().unwrap();
    let (closed_port, _socket) = bind_closed_port();
    let outcomes = run_on_executor(move || async move {
        let prober = Prober::new(Arc::new(CoreWaker::new(event_fd().unwrap())), Epoch::now());
        for slot in 0..PROBES as u32 {
            let id = ProbeId { slot, generation: 1 };
            let to = if slot % 2 == 0 { open } else { closed_port };
            prober.start(ProbeRequest {
                id,
                to: ProbeTarget::Address(to),
                probe: Probe::Connect,
                is_opt_in: false,
            });
        }
        let mut outcomes = Vec::new();
        while outcomes.len() < PROBES {
            match prober.take_result() {
                Some((id, outcome)) => outcomes.push((id, outcome)),
                None => executor::sleep(std::time::Duration::from_millis(1)).await,
            }
        }
        future::yield_now().await;
        assert!(prober.has_no_results());
        outcomes
    });
    let passed = outcomes.iter().filter(|(_, outcome)| *outcome == ProbeOutcome::Passed).count();
    let refused = outcomes.iter().filter(|(_, outcome)| *outcome == ProbeOutcome::Refused).count();
    assert_eq!((passed, refused), (PROBES / 2, PROBES / 2));
}
