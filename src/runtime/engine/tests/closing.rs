//! Closing: EOF, resets, closes by the server, peers that ignore them, and dropping the engine.

use super::*;
use std::net::Shutdown;
use std::os::fd::AsRawFd;

fn reset_connection(stream: TcpStream) {
    let linger = libc::linger { l_onoff: 1, l_linger: 0 };
    let bytes = size_of::<libc::linger>() as libc::socklen_t;
    // SAFETY: a valid linger of the given length, which outlives the call.
    let result = unsafe {
        libc::setsockopt(
            stream.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_LINGER,
            (&raw const linger).cast(),
            bytes,
        )
    };
    assert_eq!(result, 0);
}

fn bytes_before_eof_are_delivered_and_echoed(kind: IoApi) {
    let mut bed = Harness::echo_server(kind);
    let mut clients = Vec::new();
    for size in [1, 4_096, 4_097, 100_000] {
        let (mut stream, socket) = bed.connect_pair();
        let bytes = vec![size as u8; size];
        stream.write_all(&bytes).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        clients.push((stream, socket, bytes));
    }
    bed.run_until("all ended", |_, record| record.live.is_empty());
    bed.run_until("all slots free", |engine, _| engine.occupied_slots() == 0);
    for (mut stream, socket, bytes) in clients {
        assert_eq!(bed.connection_log(socket).closed, Some(CloseCause::PeerClosed));
        assert!(bed.connection_log(socket).bytes == bytes);
        // Bytes queued before the peer's FIN are still sent, followed by the server's FIN.
        let mut back = Vec::new();
        stream.read_to_end(&mut back).unwrap();
        assert!(back == bytes);
    }
}

fn peer_reset_is_reported(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    let (stream, socket) = bed.connect_pair();
    reset_connection(stream);
    bed.run_until("ended", |_, record| record.logs[&socket].closed.is_some());
    assert_eq!(bed.connection_log(socket).closed, Some(CloseCause::Reset));
    bed.run_until("free", |engine, _| engine.occupied_slots() == 0);
}

fn reset_during_a_send_is_reported_once(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 100);
    for _ in 0..50 {
        let (stream, socket) = bed.connect_pair();
        bed.engine.sends().send(socket, &vec![1; 6_000_000]);
        bed.run_until("under way", |engine, _| engine.sends().table.get(socket).unwrap().sending);
        reset_connection(stream);
        bed.run_until("ended", |_, record| record.logs[&socket].closed.is_some());
        // The kernel reports a reset only once, to either the send or the receive. If the send gets
        // it, the receive sees EOF.
        let cause = bed.connection_log(socket).closed;
        assert!(matches!(cause, Some(CloseCause::Reset | CloseCause::PeerClosed)), "{cause:?}");
    }
    bed.run_until("all free", |engine, _| engine.occupied_slots() == 0);
    assert_eq!(bed.engine.sends().unsent_bytes(), 0);
}

fn graceful_close_delivers_the_last_response(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    bed.recorder.responder = Some(Box::new(|sends, socket, _| {
        sends.send(socket, &[9; 500_000]);
        sends.close(socket, ClosePolicy::AfterQueued);
        assert_eq!(sends.send(socket, b"too late"), None);
    }));
    let (mut stream, socket) = bed.connect_pair();
    stream.write_all(b"first").unwrap();
    bed.run_until("told", |_, record| record.logs[&socket].closed.is_some());
    assert_eq!(bed.connection_log(socket).closed, Some(CloseCause::Requested));
    // Bytes that arrive after the close must not cause a reset that destroys the response.
    stream.write_all(&[1; 10_000]).unwrap();
    let client = spawn_peer(move || {
        let mut back = Vec::new();
        stream.read_to_end(&mut back).map(|_| back)
    });
    bed.run_until("free", |engine, _| engine.occupied_slots() == 0);
    assert!(client.join().unwrap().unwrap() == [9; 500_000]);
    assert_eq!(bed.connection_log(socket).bytes, b"first");
    assert_eq!(bed.engine.sends().counters().linger_timeouts, 0);
}

fn ignored_graceful_close_times_out(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    // One peer reads but never closes; the other does not even read.
    let (stream, socket) = bed.connect_pair();
    let (_stalled, stalled_socket) = bed.connect_pair();
    bed.engine.sends().send(stalled_socket, &vec![1; 10_000_000]);
    bed.run_until("under way", |engine, _| {
        engine.sends().table.get(stalled_socket).unwrap().sending
    });
    bed.engine.sends().close(socket, ClosePolicy::AfterQueued);
    bed.engine.sends().close(stalled_socket, ClosePolicy::AfterQueued);
    bed.run_until("told", |_, record| record.live.is_empty());
    let read = (&stream).read(&mut [0; 1]).unwrap();
    assert_eq!(read, 0, "the client receives FIN");
    assert_eq!(bed.engine.occupied_slots(), 2, "the clients' FINs are awaited");
    bed.ahead_ms += limits::LINGER_MS;
    bed.run_until("cut off", |engine, _| engine.occupied_slots() == 0);
    assert_eq!(bed.engine.sends().counters().linger_timeouts, 2);
    assert_eq!(bed.engine.sends().unsent_bytes(), 0);
}

fn the_linger_timer_wakes_a_sleeping_core(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    let (_stream, socket) = bed.connect_pair();
    bed.engine.sends().close(socket, ClosePolicy::AfterQueued);
    bed.run_until("told", |_, record| record.live.is_empty());
    // No I/O event will arrive, so only the linger timer can end the engine's wait.
    let start = now();
    while bed.engine.occupied_slots() > 0 {
        let now_ms = bed.now_ms();
        if !bed.engine.run_turn(now_ms, &mut bed.recorder).has_more
            && bed.engine.occupied_slots() > 0
        {
            bed.engine.wait(now_ms, Some(Duration::from_secs(60)));
        }
    }
    assert_eq!(bed.engine.sends().counters().linger_timeouts, 1);
    assert!(now().duration_since(start) < Duration::from_secs(50), "slept over the timer");
}

fn immediate_close_notifies_once_and_frees_the_slot(kind: IoApi) {
    let mut bed = Harness::echo_server(kind);
    for _ in 0..20 {
        let (mut stream, socket) = bed.connect_pair();
        bed.engine.sends().close(socket, ClosePolicy::Immediately);
        bed.engine.sends().close(socket, ClosePolicy::AfterQueued);
        bed.run_until("told", |_, record| record.logs[&socket].closed.is_some());
        assert_eq!(bed.connection_log(socket).closed, Some(CloseCause::Requested));
        bed.run_until("free", |engine, _| engine.occupied_slots() == 0);
        assert_eq!(stream.read(&mut [0; 1]).unwrap(), 0);
    }
}

fn engine_can_be_dropped_with_pending_io(kind: IoApi) {
    let mut bed = Harness::echo_server(kind);
    let mut streams = Vec::new();
    for _ in 0..20 {
        let (mut stream, socket) = bed.connect_pair();
        bed.engine.sends().send(socket, &vec![3; 10_000_000]);
        stream.write_all(&[1; 1_000]).unwrap();
        streams.push(stream);
    }
    for _ in 0..5 {
        let now = bed.now_ms();
        bed.engine.run_turn(now, &mut bed.recorder);
    }
    assert!(bed.engine.sends().unsent_bytes() > 0);
    if let Backend::IoUring(engine) = &mut bed.engine.backend {
        assert!(engine.cancel_requests_and_wait(), "the kernel still uses our buffers");
    }
    drop(bed);
    for mut stream in streams {
        // The process does not exit here, so dropping the engine must itself close the connections.
        while matches!(stream.read(&mut [0; 65_536]), Ok(1..)) {}
    }
}

on_both_engines!(
    bytes_before_eof_are_delivered_and_echoed,
    peer_reset_is_reported,
    reset_during_a_send_is_reported_once,
    graceful_close_delivers_the_last_response,
    ignored_graceful_close_times_out,
    the_linger_timer_wakes_a_sleeping_core,
    immediate_close_notifies_once_and_frees_the_slot,
    engine_can_be_dropped_with_pending_io,
);
