//! Reports missed heartbeats to [`judge`], and carries out its verdicts.

use crate::distro::Route;
use crate::limits::{MEMBER_TIMEOUT_MS, TIMERS_PER_TURN_MAX};
use crate::owner::context::Context;
use crate::owner::heartbeat::Silence;
use crate::owner::heartbeats::Heartbeats;
use crate::owner::retention::Retention;
use crate::presence::{
    Absence, Arrival, ClusterState, Elapsed, Evidence, Reach, Verdict, Wait, judge,
};

fn judge_silence(
    cx: &Context<'_>,
    retention: &Retention,
    silence: Silence,
    (is_cut_off, elapsed): (bool, Elapsed),
    cluster: &ClusterState,
) -> Verdict {
    let wait = Wait {
        heartbeats: cx.env.heartbeat_wait(
            cx.now,
            silence.address_hash,
            silence.times,
            silence.healthy,
        ),
        ..Wait::new(Absence::Silent { is_cut_off }, elapsed)
    };
    let claim = retention.claim(silence.publisher, 0, Arrival::Unlisted);
    judge(claim, Evidence::Waited(wait), cluster)
}

impl Heartbeats {
    /// Handles a bounded number of due timers. Returns true if any instance had timed out.
    pub fn handle_timers(&mut self, cx: &mut Context<'_>, retention: &mut Retention) -> bool {
        let mut has_timeouts = false;
        for _ in 0..TIMERS_PER_TURN_MAX {
            let Some(timed_out) = self.table.pop_due(cx.now.tick_ms) else { break };
            if let Some((at, silence)) =
                timed_out.and_then(|at| Some((at, self.table.silence(at)?)))
            {
                self.on_timeout(cx, retention, at, silence);
                has_timeouts = true;
            }
        }
        has_timeouts
    }

    fn on_timeout(
        &mut self,
        cx: &mut Context<'_>,
        retention: &mut Retention,
        at: u32,
        silence: Silence,
    ) {
        let now_ms = cx.now.tick_ms;
        if !cx.env.is_health_check_enabled() {
            return self.table.postpone_timer(at, now_ms, u64::MAX, 0);
        }

        let is_cut_off = cx.env.reachability.unreachable.contains(&silence.route);
        let elapsed = cx.elapsed(silence.since_ms);
        let Silence { service: id, publisher, .. } = silence;
        match judge_silence(cx, retention, silence, (is_cut_off, elapsed), &cx.env.cluster()) {
            Verdict::Keep => self.table.postpone_timer(at, now_ms, u64::MAX, elapsed.real_ms),
            Verdict::Wait { remaining_ms } => {
                self.table.postpone_timer(at, now_ms, remaining_ms, elapsed.real_ms);
            }
            Verdict::Retain(absence) => {
                self.table.remove(at);
                retention.begin_wait(cx, id, publisher, absence);
            }
            Verdict::MarkUnhealthy => {
                self.timed_out += 1;
                self.table.mark_unhealthy(at);
                cx.set_healthy(id, publisher, false);
            }
            Verdict::Remove(removal) => {
                self.expired += 1;
                self.send_tombstone(cx, id, publisher);
                self.remove(cx, (id, at), removal);
            }
        }
    }

    /// Handles a process stall of `gap_ms`, in which this node was isolated. It stops checking the
    /// clients that have used other nodes and timed out there, so that it does not revive them.
    pub fn on_stall(&mut self, cx: &mut Context<'_>, retention: &mut Retention, gap_ms: u64) {
        if gap_ms <= MEMBER_TIMEOUT_MS || !cx.env.is_health_check_enabled() {
            return;
        }

        let cluster = ClusterState { visibility: Reach::Isolated, ..cx.env.cluster() };
        let on_peers = (false, Elapsed::on_time(gap_ms - MEMBER_TIMEOUT_MS));
        for at in 0..self.table.index_bound() {
            if let Some(silence) = self.table.silence(at).filter(|it| it.route != Route::DIRECT)
                && let Verdict::Retain(absence) = judge_silence(
                    cx,
                    retention,
                    Silence { healthy: true, ..silence },
                    on_peers,
                    &cluster,
                )
            {
                self.table.remove(at);
                retention.begin_wait(cx, silence.service, silence.publisher, absence);
            }
        }
    }
}
