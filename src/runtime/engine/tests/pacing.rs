//! Tests how an overloaded core slows down its accepts and its closes.

use super::*;
use crate::engine::limits::{
    ACCEPTS_IN_FLIGHT, CLOSES_PER_BATCH_MAX, OVERLOADED_ACCEPT_INTERVAL_MS,
};

on_both_engines!(
    overloaded_core_accepts_in_paced_batches_and_serves_its_clients,
    late_core_accepts_fewer_connections_the_higher_its_lag,
    paced_core_sleeps_until_its_next_batch,
    short_backlog_turns_new_connections_away,
    mass_disconnect_is_reported_and_clients_are_served_before_its_sockets_close,
);

/// Runs turns with a stopped clock until the condition holds.
fn run_at(harness: &mut Harness, now_ms: u64, condition: impl Fn(&Counters) -> bool) {
    let deadline = now() + TIMEOUT;
    while !condition(harness.engine.sends().counters()) {
        assert!(now() < deadline, "{:?}", harness.engine.sends().counters());
        harness.engine.run_turn(now_ms, &mut harness.recorder);
    }
}

fn overloaded_core_accepts_in_paced_batches_and_serves_its_clients(kind: IoApi) {
    const BATCH: u64 = ACCEPTS_IN_FLIGHT as u64;
    let mut harness = Harness::echo_server(kind);
    let mut clients: Vec<_> = (0..3 * BATCH).map(|_| harness.connect()).collect();
    harness.engine.set_accept_rate(AcceptRate::BUSY);
    run_at(&mut harness, 0, |counters| counters.accepts_postponed >= 10);
    clients[0].write_all(b"ping").unwrap();
    run_at(&mut harness, OVERLOADED_ACCEPT_INTERVAL_MS - 1, |counters| counters.sent_bytes == 4);
    assert_eq!(harness.engine.connection_count(), BATCH);

    run_at(&mut harness, OVERLOADED_ACCEPT_INTERVAL_MS, |counters| counters.accepted == 2 * BATCH);

    harness.engine.set_accept_rate(AcceptRate::Paused);
    let postponed = harness.engine.sends().counters().accepts_postponed;
    run_at(&mut harness, 1_000, |counters| counters.accepts_postponed >= postponed + 10);
    assert_eq!(harness.engine.connection_count(), 2 * BATCH);
    harness.engine.set_accept_rate(AcceptRate::Full);
    run_at(&mut harness, 1_000, |counters| counters.accepted == 3 * BATCH);
}

fn late_core_accepts_fewer_connections_the_higher_its_lag(kind: IoApi) {
    let mut harness = Harness::echo_server(kind);
    let _clients: Vec<_> = (0..100).map(|_| harness.connect()).collect();
    assert_eq!(AcceptRate::for_lag(250), None);

    let mut now_ms = 0;
    for (lag_ms, accepted) in [(9_000, 1), (600, 17), (300, 81)] {
        harness.engine.set_accept_rate(AcceptRate::for_lag(lag_ms).unwrap());
        now_ms += lag_ms;
        run_at(&mut harness, now_ms, |counters| counters.accepted >= accepted);

        let postponed = harness.engine.sends().counters().accepts_postponed;
        run_at(&mut harness, now_ms + lag_ms - 1, |it| it.accepts_postponed >= postponed + 10);
        assert_eq!(harness.engine.connection_count(), accepted);
        assert_eq!(harness.engine.waiting_connections() as u64, 100 - accepted);
    }
}

fn paced_core_sleeps_until_its_next_batch(kind: IoApi) {
    let mut harness = Harness::echo_server(kind);
    let _clients: Vec<_> = (0..10).map(|_| harness.connect()).collect();
    harness.engine.set_accept_rate(AcceptRate::from_per_second(20.0));
    run_at(&mut harness, 0, |counters| counters.accepted == 2 && counters.accepts_postponed > 10);

    let started = now();
    harness.engine.wait(0, Some(TIMEOUT));
    let slept = now().duration_since(started);
    assert!((Duration::from_millis(50)..TIMEOUT).contains(&slept), "{slept:?}");

    run_at(&mut harness, 100, |counters| counters.accepted == 4);
}

fn short_backlog_turns_new_connections_away(kind: IoApi) {
    let mut harness = Harness::echo_server(kind);
    let clients: Vec<_> = (0..10).map(|_| harness.connect()).collect();
    let address = clients[0].peer_addr().unwrap();

    harness.engine.set_listen_backlog(4);
    let attempt = TcpStream::connect_timeout(&address, Duration::from_millis(200));
    assert_eq!(attempt.unwrap_err().kind(), std::io::ErrorKind::TimedOut);

    run_at(&mut harness, 0, |counters| counters.accepted == 10);
    harness.connect_pair();
}

fn mass_disconnect_is_reported_and_clients_are_served_before_its_sockets_close(kind: IoApi) {
    // Both ends of these connections fit into 1,024 open files.
    const VANISHING: usize = 6 * CLOSES_PER_BATCH_MAX;
    let mut harness = Harness::echo_server(kind);
    let (mut survivor, _) = harness.connect_pair();
    let vanishing: Vec<_> = (0..VANISHING).map(|_| harness.connect_pair().0).collect();

    for stream in &vanishing {
        stream.shutdown(std::net::Shutdown::Write).unwrap();
    }
    survivor.write_all(b"ping").unwrap();
    run_at(&mut harness, 0, |it| it.closed == VANISHING as u64 && it.sent_bytes == 4);

    assert_eq!(harness.recorder.live.len(), 1, "the handler knows of every disconnect");
    assert!(harness.engine.occupied_slots() > VANISHING / 2, "most closes are still queued");
    assert!(harness.engine.sends().counters().closes_postponed > 0);

    // The queued closes keep the core awake, and a new client gets none of their slots.
    let started = now();
    harness.engine.wait(0, Some(TIMEOUT));
    assert!(now().duration_since(started) < TIMEOUT, "the core slept with closes queued");
    let (mut newcomer, socket) = harness.connect_pair();
    harness.run_until("all closed", |engine, _| engine.occupied_slots() == 2);

    for mut stream in vanishing {
        assert_eq!(stream.read(&mut [0; 1]).unwrap(), 0, "each peer receives FIN");
    }
    newcomer.write_all(b"new").unwrap();
    harness.run_until("heard", |_, recorder| recorder.logs[&socket].bytes == b"new");
}
