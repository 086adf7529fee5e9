use super::*;
use crate::limits::{HISTORY_BURST_MAX, HISTORY_PER_MS};
use crate::naming::history::{ServiceHistory, hash_host};

#[test]
fn a_flood_leaves_capacity_for_others() {
    let mut limiter = Limiter::default();
    let admitted = (0..HISTORY_BURST_MAX).filter(|_| limiter.admit(0, || [1, 2])).count();

    assert_eq!(admitted as u64, HISTORY_BURST_MAX / 2 + u64::from(HISTORY_REPEATS_MAX));
    assert!(limiter.admit(0, || [3, 4]));
    assert!(!limiter.admit(HISTORY_PENDING_MAX, || [3, 4]));
}

#[test]
fn after_a_burst_only_the_sustained_rate_is_recorded() {
    let flood = |limiter: &mut Limiter| {
        (1..).take_while(|key: &u64| limiter.admit(0, || [key << 32; 2])).count() as u64
    };
    let mut limiter = Limiter::default();
    assert_eq!(flood(&mut limiter), HISTORY_BURST_MAX);

    limiter.advance(1_000);
    assert_eq!(flood(&mut limiter), 1_000 * HISTORY_PER_MS);
}

#[test]
fn an_address_comes_with_its_first_publisher_and_goes_with_its_last() {
    let mut history = ServiceHistory::default();
    assert_eq!([7, 3, 7].map(|hash| history.insert(hash)), [true, true, false]);
    assert_eq!([7, 7].map(|hash| history.remove(hash)), [false, true]);
    assert_eq!(history.address_count(), 1);
}

#[test]
fn stored_hashes_of_hosts_do_not_change() {
    let hashes = ["10.0.0.1", "::ffff:10.0.0.1", "a"].map(hash_host);
    assert_eq!(hashes, [0x0a00_0001, 0x0a00_0001, 0xe40c_292c]);
}

#[test]
fn the_peak_precedes_all_steps_of_a_decline() {
    let mut history = ServiceHistory::default();
    let peaks = [(0, 9, 3), (100_000, 3, 2), (101_000, 2, 0)].map(|(time, previous, available)| {
        history.changed_ms = time;
        history.update_peak(previous, available)
    });
    assert_eq!(peaks, [9, 3, 3]);
}
