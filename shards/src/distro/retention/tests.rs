use super::*;

const NEVER_S: u64 = u64::MAX / 1_000;

const VISIBILITIES: [Reach; 5] = [
    Reach::Complete,
    Reach::MemberUnreachable,
    Reach::Incomplete,
    Reach::Fragmented,
    Reach::Isolated,
];

fn conditions(visibility: Reach) -> ClusterState {
    ClusterState { visibility, retention_ms: 180_000, ..ClusterState::default() }
}

/// The expected values are those of the table in `shards/src/distro/README.md`, in seconds.
#[test]
fn retention_time_depends_on_cause_and_visibility() {
    let redirect = Cause::Redirect { grace_ms: 30_000 };
    let heartbeats = Cause::HeartbeatTimeout { timeout_ms: 15_000 };
    for (cause, is_slow_sdk, reconnect_until_ms, expected) in [
        (redirect, false, 0, [30, 180, 180, 180, NEVER_S]),
        (Cause::Departure, false, 0, [15, 180, 180, 180, NEVER_S]),
        (Cause::SuddenLoss, false, 0, [30, 180, 180, 180, NEVER_S]),
        (heartbeats, false, 0, [15, 15, 180, 180, NEVER_S]),
        (Cause::Handover { timeout_ms: 3_000 }, false, 0, [8, 8, 180, 180, NEVER_S]),
        (Cause::Handover { timeout_ms: 15_000 }, false, 0, [8, 15, 180, 180, NEVER_S]),
        (Cause::Handover { timeout_ms: 60_000 }, false, 0, [8, 60, 180, 180, NEVER_S]),
        (Cause::Repair, false, 0, [3, 180, 180, 180, NEVER_S]),
        (redirect, true, 0, [120, 180, 180, 180, NEVER_S]),
        (Cause::Departure, true, 0, [120, 180, 180, 180, NEVER_S]),
        (redirect, false, 300_000, [300, 300, 300, 300, NEVER_S]),
        (Cause::SuddenLoss, false, 300_000, [315, 315, 315, 315, NEVER_S]),
    ] {
        for (visibility, seconds) in VISIBILITIES.into_iter().zip(expected) {
            let at = |elapsed_ms| {
                let retained = Retained { cause, is_slow_sdk, reconnect_until_ms, elapsed_ms };
                decide(retained, conditions(visibility))
            };
            let ExpiryDecision::Keep { until_ms } = at(0) else {
                panic!("{cause:?} expires at once")
            };
            assert_eq!(until_ms / 1_000, seconds, "{cause:?}, {visibility:?}");
            assert_eq!((at(until_ms - 1), at(until_ms)), (at(0), ExpiryDecision::Expire));
        }
    }
}

#[test]
fn outage_grace_period_does_not_delay_handover_or_repair_expiry() {
    let recovering = ClusterState { is_synced: true, ..conditions(Reach::Isolated) };
    for (cause, until_ms) in [
        (Cause::Repair, 3_000),
        (Cause::Handover { timeout_ms: 15_000 }, 8_000),
        (Cause::Redirect { grace_ms: 30_000 }, u64::MAX),
        (Cause::Departure, u64::MAX),
    ] {
        assert_eq!(decide(Retained::new(cause, 0), recovering), ExpiryDecision::Keep { until_ms });
    }
}

/// Returns the time in seconds and the scope of each sweep that drops connection-based clients.
/// `outstanding` maps a time to the number of retained publications.
fn purge_schedule(
    mut departure: PurgeTimer,
    visibility: Reach,
    guarded: u32,
    outstanding: impl Fn(u32) -> u32,
) -> Vec<(u32, PurgeScope)> {
    let mut sweeps = Vec::new();
    for second in 0..3_600 {
        let elapsed_ms = u64::from(second) * 1_000;
        while let Some(scope) = departure.due_sweep(elapsed_ms, conditions(visibility)) {
            let kept = if scope == PurgeScope::Moved { outstanding(second) } else { 0 };
            departure.on_swept(elapsed_ms, scope, guarded, kept);
            if !matches!(scope, PurgeScope::Moved | PurgeScope::Idle { .. }) {
                sweeps.push((second, scope));
            }
            if scope == PurgeScope::All {
                return sweeps;
            }
        }
    }
    sweeps
}

#[test]
fn departed_node_publications_expire_in_stages() {
    let few =
        |departure, visibility, guarded| purge_schedule(departure, visibility, guarded, |_| 1);
    let (within_limit, all) = ((15, PurgeScope::WithinLossLimit), (120, PurgeScope::All));
    assert_eq!(few(PurgeTimer::NODE, Reach::Complete, 0), [within_limit, all]);
    let guarded = (30, PurgeScope::ExceptSlowRedo);
    assert_eq!(few(PurgeTimer::NODE, Reach::Complete, 1), [within_limit, guarded, all]);
    assert_eq!(
        few(PurgeTimer::LAST_RUN, Reach::Complete, 1),
        [(15, PurgeScope::ExceptSlowRedo), all]
    );
    assert_eq!(few(PurgeTimer::NODE, Reach::MemberUnreachable, 1), [(180, PurgeScope::All)]);
    assert_eq!(few(PurgeTimer::NODE, Reach::Isolated, 1), []);
}

#[test]
fn reconnecting_clients_extend_the_retention() {
    let first = |guarded, outstanding: fn(u32) -> u32| {
        purge_schedule(PurgeTimer::NODE, Reach::Complete, guarded, outstanding)[guarded as usize]
    };
    let three_are_dead = |second: u32| 6_000u32.saturating_sub(100 * second) + 3;
    assert_eq!(first(0, three_are_dead), (75, PurgeScope::WithinLossLimit));
    let begin_late = |second: u32| 500 - u32::from(second > 18);
    assert_eq!(first(1, begin_late), (60, PurgeScope::ExceptSlowRedo));
}

#[test]
fn departure_relayed_by_another_node_keeps_its_purge_deadline() {
    let mut relayed = PurgeTimer::from_relayed(PurgeTimer::NODE.export_schedule(170_000));
    let mut due = |elapsed_ms| relayed.due_sweep(elapsed_ms, conditions(Reach::Incomplete));
    assert_eq!((due(179_999), due(180_000)), (None, Some(PurgeScope::All)));

    let mut returning = PurgeTimer::NODE;
    returning.on_swept(0, PurgeScope::Moved, 0, 500);
    assert!(PurgeTimer::from_relayed(returning.export_schedule(10_000)).has_many_clients());
}

#[test]
fn lateness_suspends_expiry_and_limits_only_the_wait_for_heartbeats() {
    let late = ClusterState { is_late: true, ..conditions(Reach::Complete) };
    let causes = [
        Cause::Redirect { grace_ms: 30_000 },
        Cause::Departure,
        Cause::SuddenLoss,
        Cause::Handover { timeout_ms: 15_000 },
        Cause::Repair,
    ];
    assert!(causes.iter().all(|cause| !Retained::new(*cause, 3_600_000).has_expired(late)));

    let silent = Retained::new(Cause::HeartbeatTimeout { timeout_ms: 15_000 }, 20_000);
    assert_eq!(decide(silent, late), ExpiryDecision::Keep { until_ms: 180_000 });
}

#[test]
fn late_time_does_not_count_towards_the_retention_of_a_departed_node() {
    let mut departure = PurgeTimer::NODE;
    let expired = (0..1_000).find(|second| {
        let is_late = (5..305).contains(second);
        let conditions = ClusterState { is_late, ..conditions(Reach::Complete) };
        let scope = departure.due_sweep(second * 1_000, conditions);
        scope.inspect(|scope| _ = departure.on_swept(second * 1_000, *scope, 0, 0))
            == Some(PurgeScope::WithinLossLimit)
    });
    assert_eq!(expired, Some(315));
}

#[test]
fn http_clients_get_time_to_give_up_on_a_silent_member() {
    let silent = ClusterState { has_silent_member: true, ..conditions(Reach::MemberUnreachable) };

    let timeout_ms = 15_000;
    for cause in [Cause::HeartbeatTimeout { timeout_ms }, Cause::Handover { timeout_ms }] {
        let decision = decide(Retained::new(cause, 20_000), silent);
        assert_eq!(decision, ExpiryDecision::Keep { until_ms: 60_000 });
    }
}
