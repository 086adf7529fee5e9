use super::limits::RETENTION_MS_MAX;
use super::*;

const NEVER_S: u64 = 86_400;

const VISIBILITIES: [Reach; 5] = [
    Reach::Complete,
    Reach::MemberUnreachable,
    Reach::Incomplete,
    Reach::Fragmented,
    Reach::Isolated,
];

const REDIRECTED: Absence = Absence::Disconnected { grace_ms: 30_000 };
const DEPARTED: Absence = Absence::NodeDeparted { is_sudden: false };
const SILENT: Absence = Absence::Silent { is_cut_off: false };

const UNCHECKED: Absence = Absence::Unchecked { is_cut_off: false };

const ALL_ABSENCES: [Absence; 7] = [
    REDIRECTED,
    DEPARTED,
    Absence::Dropped,
    SILENT,
    Absence::Silent { is_cut_off: true },
    Absence::Handover,
    UNCHECKED,
];

fn cluster(visibility: Reach) -> ClusterState {
    ClusterState { has_started: true, visibility, retention_ms: 180_000, ..Default::default() }
}

/// The absence of a client of the Python SDK.
fn abandoned(was_overloaded: bool) -> Absence {
    Absence::Abandoned { grace_ms: 60_000, was_overloaded }
}

fn orphan() -> Claim {
    Claim::of_departed(PeerId(1))
}

/// A wait with the default timeouts of an HTTP client that is already unhealthy.
fn wait(absence: Absence, elapsed: Elapsed) -> Wait {
    let heartbeats = HeartbeatWait { interval_ms: 5_000, removal_ms: 30_000, ..Default::default() };
    Wait { heartbeats, ..Wait::new(absence, elapsed) }
}

/// The first second in which the claim is removed. `wait_at` gets the real time in ms.
fn removal_s(claim: Claim, cluster: ClusterState, wait_at: impl Fn(u64) -> Wait) -> u64 {
    let is_removed = |second: &u64| {
        judge(claim, Evidence::Waited(wait_at(second * 1_000)), &cluster).removal().is_some()
    };
    (0..NEVER_S).find(is_removed).unwrap_or(NEVER_S)
}

/// The expected values are those of the table in `README.md`.
#[test]
fn retention_depends_on_the_absence_and_the_view() {
    for (absence, is_slow_sdk, expected) in [
        (REDIRECTED, false, [30, 180, 180, 180, NEVER_S]),
        (REDIRECTED, true, [120, 180, 180, 180, NEVER_S]),
        (DEPARTED, false, [15, 180, 180, 180, NEVER_S]),
        (DEPARTED, true, [120, 180, 180, 180, NEVER_S]),
        (Absence::NodeDeparted { is_sudden: true }, false, [30, 180, 180, 180, NEVER_S]),
        (Absence::Dropped, false, [3, 180, 180, 180, NEVER_S]),
        (SILENT, false, [30, 30, 180, 180, NEVER_S]),
        (Absence::Silent { is_cut_off: true }, false, [30, 180, 180, 180, NEVER_S]),
        (Absence::Handover, false, [8, 30, 180, 180, NEVER_S]),
        (UNCHECKED, false, [8, 8, 180, 180, NEVER_S]),
        (Absence::Unchecked { is_cut_off: true }, false, [8, 180, 180, 180, NEVER_S]),
        (abandoned(false), true, [60, 60, 60, 60, NEVER_S]),
        (abandoned(true), true, [60, 180, 180, 180, NEVER_S]),
    ] {
        let claim = Claim { kind: ClientKind::Connected { is_slow_sdk }, ..orphan() };
        let wait_at = |ms| wait(absence, Elapsed::on_time(ms));
        let seconds = VISIBILITIES.map(|it| removal_s(claim, cluster(it), wait_at));
        assert_eq!(seconds, expected, "{absence:?}");
    }
}

#[test]
fn the_grace_period_after_an_outage_does_not_delay_the_end_of_a_move() {
    let recovering = ClusterState { is_synced: true, ..cluster(Reach::Isolated) };
    let seconds = [Absence::Dropped, Absence::Handover, REDIRECTED, DEPARTED]
        .map(|absence| removal_s(orphan(), recovering, |ms| wait(absence, Elapsed::on_time(ms))));

    assert_eq!(seconds, [3, 8, NEVER_S, NEVER_S]);
}

#[test]
fn short_delays_add_at_most_eight_seconds_and_an_sdk_its_longest_pause() {
    let stutter = |ms| Elapsed { own_short_ms: ms, peer_short_ms: ms, ..Elapsed::on_time(ms) };
    let seconds =
        |absence| removal_s(orphan(), cluster(Reach::Complete), |ms| wait(absence, stutter(ms)));

    assert_eq!(ALL_ABSENCES.map(seconds), [38, 23, 6, 38, 38, 11, 11]);
    assert_eq!(seconds(abandoned(false)), 68);
}

#[test]
fn nothing_outlasts_the_ceiling_unless_the_node_is_isolated() {
    let overload = |ms| Elapsed { own_long_ms: ms, ..Elapsed::on_time(ms) };
    let just_now = Some(Elapsed::default());
    let returns =
        Returns { outstanding: u32::MAX, fleet: just_now, client: just_now, pause_ms: 10_000 };

    for visibility in VISIBILITIES {
        let cluster =
            ClusterState { retention_ms: 3_600_000, silent_members: 2, ..cluster(visibility) };
        let expected =
            if visibility == Reach::Isolated { NEVER_S } else { RETENTION_MS_MAX / 1_000 };
        for absence in ALL_ABSENCES {
            let wait_at = |ms| Wait { returns, ..wait(absence, overload(ms)) };
            assert_eq!(removal_s(orphan(), cluster, wait_at), expected, "{absence:?}");
        }
    }
}

#[test]
fn returning_clients_extend_a_retention() {
    let seconds = |returns_at: fn(u64) -> Returns| {
        let wait_at = |ms| Wait { returns: returns_at(ms), ..wait(DEPARTED, Elapsed::on_time(ms)) };
        removal_s(orphan(), cluster(Reach::Complete), wait_at)
    };
    fn until_a_minute(ms: u64) -> Option<Elapsed> {
        Some(Elapsed::on_time(ms.saturating_sub(60_000)))
    }

    assert_eq!(seconds(|_| Returns { outstanding: 300_000, ..Returns::default() }), 300);
    assert_eq!(seconds(|ms| Returns { fleet: until_a_minute(ms), ..Returns::default() }), 75);
    assert_eq!(
        seconds(|ms| Returns {
            client: until_a_minute(ms),
            pause_ms: 10_000,
            ..Returns::default()
        }),
        70
    );
}

#[test]
fn an_http_client_may_wait_for_each_silent_member() {
    let seconds = [1, 2, 3].map(|silent_members| {
        let cluster = ClusterState { silent_members, ..cluster(Reach::MemberUnreachable) };
        removal_s(orphan(), cluster, |ms| wait(SILENT, Elapsed::on_time(ms)))
    });

    assert_eq!(seconds, [110, 160, 180]);

    let after_a_hang_of_a_minute = |ms: u64| {
        let mut wait = wait(SILENT, Elapsed::on_time(ms));
        wait.heartbeats.since_hang_ms = Some(ms.saturating_sub(60_000));
        wait
    };
    assert_eq!(removal_s(orphan(), cluster(Reach::Complete), after_a_hang_of_a_minute), 70);
}

#[test]
fn a_silent_http_client_is_marked_unhealthy_unless_its_heartbeats_may_go_elsewhere() {
    let own = Claim { presence: Presence::Live, peer: None, ..orphan() };
    let verdict = |claim, visibility, ms| {
        let mut wait = wait(SILENT, Elapsed::on_time(ms));
        wait.heartbeats.unhealthy_ms = Some(15_000);
        judge(claim, Evidence::Waited(wait), &cluster(visibility))
    };

    for claim in [own, orphan()] {
        assert_eq!(verdict(claim, Reach::Complete, 14_999), Verdict::Wait { remaining_ms: 1 });
        assert_eq!(verdict(claim, Reach::Complete, 15_000), Verdict::MarkUnhealthy);
    }
    assert_eq!(verdict(own, Reach::Isolated, 15_000), Verdict::Retain(UNCHECKED));
}

#[test]
fn no_two_claims_supersede_each_other_and_none_a_live_connection() {
    let presences = [Presence::Live, Presence::Retained, Presence::Orphaned];
    let kinds =
        [None, Some(1), Some(2)].map(|registration| ClientKind::Heartbeats { registration });
    let kinds = [&kinds[..], &[ClientKind::Connected { is_slow_sdk: false }]].concat();
    let arrivals = [Arrival::Unlisted, Arrival::Position(0), Arrival::Position(1), Arrival::Now];

    let mut claims = Vec::new();
    for peer in [None, Some(PeerId(1)), Some(PeerId(2))] {
        for (presence, kind) in presences.iter().flat_map(|it| kinds.iter().map(move |k| (*it, *k)))
        {
            claims.extend(arrivals.map(|arrival| Claim { presence, peer, kind, arrival }));
        }
    }

    for cluster in VISIBILITIES.map(cluster) {
        for (newer, older) in claims.iter().flat_map(|it| claims.iter().map(move |o| (*it, *o))) {
            let is_protected = older.is_live() && older.registration().is_none();
            let is_wrong = is_protected || supersedes(older, newer, &cluster);
            assert!(!supersedes(newer, older, &cluster) || !is_wrong, "{newer:?}, {older:?}");
        }
    }
}
