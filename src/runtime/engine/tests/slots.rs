//! Tests of slot allocation: connection bursts, full tables, several rings and slot reuse.

use super::*;
use crate::engine::limits::{ACCEPTS_IN_FLIGHT, SLOT_GAP_MAX};

fn connection_burst_is_accepted_with_peer_addresses(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 1_000);
    let streams: Vec<_> = (0..400).map(|_| bed.connect()).collect();
    bed.run_until("400 accepted", |_, record| record.order.len() == 400);
    let mut seen: Vec<_> = bed.recorder.logs.values().map(|seen| seen.peer.unwrap()).collect();
    let mut expected: Vec<_> = streams.iter().map(|s| s.local_addr().unwrap()).collect();
    seen.sort();
    expected.sort();
    assert_eq!(seen, expected);
}

fn full_table_rejects_until_a_slot_is_free(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    let mut held: Vec<_> = (0..10).map(|_| bed.connect_pair().0).collect();
    let mut rejected: Vec<_> = (0..100).map(|_| bed.connect()).collect();
    bed.run_until("100 turned away", |engine, _| engine.sends().counters.rejected == 100);
    bed.run_until("their slots free", |engine, _| engine.occupied_slots() == 10);
    for stream in &mut rejected {
        let ended = stream.read(&mut [0; 1]).map_err(|error| error.kind());
        assert!(matches!(ended, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)), "{ended:?}");
    }
    assert_eq!(bed.recorder.order.len(), 10);
    held.pop();
    bed.run_until("one left", |_, record| record.live.len() == 9);
    let (mut stream, socket) = bed.connect_pair();
    stream.write_all(b"hello").unwrap();
    bed.run_until("heard", |_, record| record.logs[&socket].bytes == b"hello");
    assert_eq!(bed.engine.connection_count(), 10);
}

fn rings_are_added_before_connections_are_rejected(kind: IoApi) {
    let config =
        EngineConfig { connections_max: 60, ring_slots: Some(64 + 20), ..config_for(kind) };
    let mut bed = Harness::new(&config);
    assert_eq!(bed.engine.as_uring().ring_count(), 1);
    let mut pairs: Vec<_> = (0..60).map(|_| bed.connect_pair()).collect();
    assert_eq!(bed.engine.as_uring().ring_count(), 3);
    assert_eq!(bed.engine.sends().counters.rejected, 0);
    for (stream, _) in &mut pairs {
        stream.write_all(b"x").unwrap();
    }
    bed.run_until("all heard", |_, record| record.logs.values().all(|seen| seen.bytes == b"x"));
    let _over = bed.connect();
    bed.run_until("turned away", |engine, _| engine.sends().counters.rejected == 1);
    // Free a slot in the first ring while the pending accepts are on another ring.
    drop(pairs.remove(0));
    bed.run_until("left", |_, record| record.live.len() == 59);
    let (mut stream, socket) = bed.connect_pair();
    stream.write_all(b"y").unwrap();
    bed.run_until("heard", |_, record| record.logs[&socket].bytes == b"y");
}

/// Input on any ring wakes a sleeping core immediately, not when its timeout ends.
fn input_on_any_ring_wakes_the_core(kind: IoApi) {
    let config =
        EngineConfig { connections_max: 60, ring_slots: Some(64 + 20), ..config_for(kind) };
    assert_no_input_is_slept_over(Harness::new(&config));
}

fn input_on_a_polled_ring_is_not_slept_over(kind: IoApi) {
    let config =
        EngineConfig { connections_max: 60, ring_slots: Some(64 + 20), ..config_for(kind) };
    let mut bed = Harness::new(&config);
    bed.engine.as_uring().poll_further_rings(Duration::from_micros(900));
    assert_no_input_is_slept_over(bed);
}

fn assert_no_input_is_slept_over(mut bed: Harness) {
    let pairs: Vec<_> = (0..60).map(|_| bed.connect_pair()).collect();
    assert_eq!(bed.engine.as_uring().ring_count(), 3);
    for (at, (mut stream, socket)) in pairs.into_iter().enumerate() {
        let writing = spawn_peer(move || stream.write_all(b"x").map(|()| stream));
        let start = now();
        while bed.connection_log(socket).bytes.is_empty() {
            bed.engine.wait(bed.now_ms(), Some(TIMEOUT));
            bed.engine.run_turn(bed.now_ms(), &mut bed.recorder);
        }
        assert!(now().duration_since(start) < TIMEOUT, "connection {at} was slept over");
        drop(writing.join().unwrap().unwrap());
    }
}

fn waker_and_task_events_always_end_a_sleep(kind: IoApi) {
    let core_waker = event_fd().unwrap();
    let mut engine = Engine::new(&config_for(kind), &core_waker).unwrap();
    let (tasks, mut writer) = std::os::unix::net::UnixStream::pair().unwrap();
    engine.watch_executor_fd(tasks.try_clone().unwrap().into()).unwrap();
    let (mut record, start) = (Recorder::default(), now());
    for _ in 0..100 {
        rustix::io::write(&core_waker, &1_u64.to_ne_bytes()).unwrap();
        engine.wait(0, Some(TIMEOUT));
        while engine.run_turn(0, &mut record).events > 0 {}
        writer.write_all(b"x").unwrap();
        engine.wait(0, Some(TIMEOUT));
        assert!(engine.run_turn(0, &mut record).has_task_events, "task events are reported");
        assert_eq!((&tasks).read(&mut [0; 8]).unwrap(), 1);
    }
    assert!(now().duration_since(start) < TIMEOUT, "a wake-up was missed");
}

fn connection_churn_keeps_slots_dense(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 20_000);
    let stays = bed.connect_pair();
    let mut highest = 0;
    for _ in 0..60 {
        let crowd: Vec<_> = (0..50).map(|_| bed.connect_pair()).collect();
        highest = crowd.iter().map(|(_, socket)| socket.slot).fold(highest, u32::max);
        drop(crowd);
        bed.run_until("left", |_, record| record.live.len() == 1);
    }
    assert!(bed.engine.sends().counters.accepted > 3_000);
    let bound = 51 + SLOT_GAP_MAX + ACCEPTS_IN_FLIGHT as u32;
    assert!(highest <= bound, "{highest}: of 51 connections, after 3,000");
    drop(stays);
}

fn stale_socket_handle_has_no_effect_after_slot_reuse(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 2);
    let mut old = Vec::new();
    for round in 0..200_u32 {
        let (mut stream, socket) = bed.connect_pair();
        for &former in &old {
            assert_ne!(former, socket);
            assert_eq!(bed.engine.sends().send(former, b"for somebody else"), None);
            bed.engine.sends().close(former, ClosePolicy::Immediately);
            bed.engine.sends().quick_ack(former);
        }
        assert_eq!(bed.engine.sends().send(socket, &round.to_be_bytes()), Some(4));
        bed.run_until("left", |engine, _| {
            engine.sends().counters.sent_bytes == u64::from(round + 1) * 4
        });
        let mut reply = [0; 4];
        stream.read_exact(&mut reply).unwrap();
        assert_eq!(u32::from_be_bytes(reply), round);
        old.push(socket);
        old = old.split_off(old.len().saturating_sub(3));
        drop(stream);
        bed.run_until("gone", |_, record| record.live.is_empty());
    }
    assert_eq!(bed.engine.sends().counters.closed, 200);
    assert!(bed.recorder.order.iter().all(|socket| socket.slot < 66));
}

fn ipv4_and_ipv6_share_a_port(kind: IoApi) {
    if !nacre_prerequisites::has_ipv6() {
        return;
    }

    let mut engine = Engine::new(&config_for(kind), event_fd().unwrap()).unwrap();
    let v4 = engine.listen(&["127.0.0.1:0".parse().unwrap()]).unwrap()[0];
    let v6 = SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], v4.port()));
    assert_eq!(engine.listen(&[v6]).unwrap(), [v6]);
    let mut bed =
        Harness { engine, recorder: Recorder::default(), address: v6, start: now(), ahead_ms: 0 };
    let (stream, socket) = bed.connect_pair();
    assert_eq!(bed.connection_log(socket).peer, Some(stream.local_addr().unwrap()));
    assert!(stream.local_addr().unwrap().is_ipv6());
    bed.address = v4;
    let (stream, socket) = bed.connect_pair();
    assert_eq!(bed.connection_log(socket).peer, Some(stream.local_addr().unwrap()));
    // A second process of the same user must not be able to share the port.
    let error = check_address_unused(v4).unwrap_err().to_string();
    assert!(error.contains("another process"), "{error}");
}

fn stop_accepting_keeps_existing_connections(kind: IoApi) {
    let mut bed = Harness::echo_server(kind);
    let (mut stream, _) = bed.connect_pair();
    bed.engine.stop_accepting();
    bed.run_until("accepts cancelled", |engine, _| !engine.is_accepting());
    assert!(TcpStream::connect(bed.address).is_err());
    stream.write_all(b"still here").unwrap();
    bed.run_until("answered", |engine, _| engine.sends().counters.sent_bytes == 10);
    let mut reply = [0; 10];
    stream.read_exact(&mut reply).unwrap();
    assert_eq!(&reply, b"still here");
}

fn incoming_cpu_is_set_on_the_listeners(kind: IoApi) {
    let mut bed = Harness::with_slots(kind, 10);
    bed.engine.set_incoming_cpu(3).unwrap();

    let listeners = match &bed.engine.backend {
        Backend::IoUring(engine) => &engine.listeners,
        Backend::Epoll(engine) => &engine.listeners,
    };
    assert_eq!(rustix::net::sockopt::socket_incoming_cpu(&listeners[0].fd), Ok(3));
    bed.connect_pair();
}

on_both_engines!(
    incoming_cpu_is_set_on_the_listeners,
    connection_burst_is_accepted_with_peer_addresses,
    full_table_rejects_until_a_slot_is_free,
    waker_and_task_events_always_end_a_sleep,
    connection_churn_keeps_slots_dense,
    stale_socket_handle_has_no_effect_after_slot_reuse,
    ipv4_and_ipv6_share_a_port,
    stop_accepting_keeps_existing_connections,
);

engine_tests!(
    only_on_io_uring,
    IoUring,
    rings_are_added_before_connections_are_rejected,
    input_on_any_ring_wakes_the_core,
    input_on_a_polled_ring_is_not_slept_over,
);
