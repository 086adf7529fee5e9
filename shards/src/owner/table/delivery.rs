//! Sends the views of changed services to the home cores that subscribe to them.
//!
//! A view waits here until its push is due, so a list that keeps changing costs each home core one
//! message per push. Invariant: a subscribed core that lacks the latest view is either in the
//! service's `dirty` set, or in [`PostponedViews`] with a timer.

use super::ServiceTable;
use crate::key::{Core, Home};
use crate::limits::CHANGES_PER_TURN_MAX;
use crate::message::CoreReply;
use crate::message::effect::Effect;
use crate::naming::cores::CoreSet;
use crate::naming::services::{Service, ServiceId};
use crate::owner::environment::OwnerEnv;
use crate::time::Now;
use std::collections::{BTreeMap, BTreeSet};

/// The home cores that wait for a view. A timer that fires early only repeats the decision.
#[derive(Debug, Default)]
pub(super) struct PostponedViews {
    cores: BTreeMap<ServiceId, CoreSet>,
    timers: BTreeSet<(u64, ServiceId)>,
}

impl PostponedViews {
    fn insert(&mut self, id: ServiceId, home: Core, until_ms: u64) {
        self.cores.entry(id).or_default().insert(home);
        self.timers.insert((until_ms, id));
    }

    fn remove(&mut self, id: ServiceId, home: Core) {
        if let Some(cores) = self.cores.get_mut(&id) {
            cores.remove(home);
        }
    }

    fn pop_due(&mut self, now_ms: u64) -> Option<(ServiceId, CoreSet)> {
        self.timers.first().filter(|(at_ms, _)| *at_ms <= now_ms)?;
        let (_, id) = self.timers.pop_first()?;
        Some((id, self.cores.remove(&id).unwrap_or_default()))
    }
}

/// The time until which `home` has to wait for the service's latest view, if it has to.
fn postponed_until_ms(
    service: &mut Service,
    home: Core,
    now_ms: u64,
    env: &OwnerEnv,
) -> Option<u64> {
    let Some(view) = service.view_to_push(now_ms, env.view_context()) else {
        return service.next_build_ms(now_ms);
    };

    // A home core records the subscribers of a service that has just lost its last instance.
    let is_urgent = service.eager_cores.contains(home) || view.available_clusters == 0;
    (!is_urgent && now_ms < view.delivery_ms()).then(|| view.delivery_ms())
}

impl ServiceTable {
    /// The next time at which [`Self::flush`] has a postponed view to consider.
    pub fn next_delivery_ms(&self) -> Option<u64> {
        self.postponed.timers.first().map(|(at_ms, _)| *at_ms)
    }

    pub(super) fn queue_due_views(&mut self, now: Now) {
        while let Some((id, cores)) = self.postponed.pop_due(now.tick_ms) {
            if let Some(service) = self.services.get_mut(id) {
                self.changes.queue_for_cores(id, &cores, &mut service.dirty);
            }
        }
    }

    /// Sends or postpones the views that are queued for one home core.
    pub(super) fn send_views(
        &mut self,
        now: Now,
        env: &OwnerEnv,
        home: Core,
        credit: &mut usize,
        out: &mut Vec<Effect>,
    ) {
        let core = usize::from(home.0);
        if self.changes.dirty[core].is_empty() || !env.is_push_enabled() {
            return;
        }

        for _ in 0..CHANGES_PER_TURN_MAX.min(*credit) {
            let Some(id) = self.changes.dirty[core].pop_front() else { break };
            self.changes.dirty_count -= 1;

            let is_withheld = self.withhold_if_incomplete(id);
            let Some(service) = self.services.get_mut(id) else { continue };
            service.dirty.remove(home);
            if is_withheld || !service.subscribed_cores.contains(home) {
                continue;
            }

            if let Some(until_ms) = postponed_until_ms(service, home, now.tick_ms, env) {
                self.postponed.insert(id, home, until_ms);
                continue;
            }

            self.postponed.remove(id, home);
            *credit -= 1;
            let view = service.view(env.view_context());
            let core_reply = CoreReply::ViewChanged { service: service.key.clone(), view };
            out.push(Effect::CoreReply { to: Home(home), core_reply });
        }
    }
}
