//! Tests how an overloaded core slows down its accepts.

use super::*;
use crate::engine::limits::{ACCEPTS_IN_FLIGHT, OVERLOADED_ACCEPT_INTERVAL_MS};

on_both_engines!(overloaded_core_accepts_in_paced_batches_and_serves_its_clients);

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
    harness.engine.set_accept_rate(AcceptRate::Paced);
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
