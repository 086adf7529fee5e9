//! Requests in flight to each owner core, and those that wait for queue capacity.
//!
//! Every request reserves capacity for its response, so requests are limited per pair of cores.
//!
//! * Mandatory requests (disconnects, `NoSubscribers`) are queued without a limit. There is at most
//!   one per publication, subscription or other client resource.
//! * Optional requests wait behind them, and are rejected beyond their share. So when many clients
//!   disconnect at once, the calls of others are delayed, not rejected.
//!
//! Invariant: a waiting request is never overtaken by a later one to the same core.

use crate::home::turn::Turn;
use crate::key::{Core, CoreMap, Owner};
use crate::limits::QueueLimits;
use crate::message::CoreRequest;
use crate::message::effect::Effect;
use std::collections::VecDeque;

/// An empty queue frees its buffer if the buffer's capacity exceeds this many entries.
const IDLE_CAPACITY_MAX: usize = 64;

#[derive(Debug)]
pub struct CoreQueues {
    core: Core,
    limits: QueueLimits,
    in_flight: Vec<u32>,
    backlogs: Vec<VecDeque<QueuedRequest>>,
    queued: usize,
    /// For each destination core, the number of queued requests that are optional.
    optional: Vec<u32>,
    /// Enables the test-only bug [`crate::settings::PlantedBug::WaitingIsOvertaken`].
    has_reordering_bug: bool,
}

#[derive(Debug)]
struct QueuedRequest {
    core_request: CoreRequest,
    is_optional: bool,
}

impl CoreQueues {
    pub fn new(core: Core, map: CoreMap, limits: QueueLimits) -> Self {
        let cores = usize::from(map.cores);
        Self {
            core,
            limits,
            in_flight: vec![0; cores],
            backlogs: (0..cores).map(|_| VecDeque::new()).collect(),
            queued: 0,
            optional: vec![0; cores],
            has_reordering_bug: false,
        }
    }

    /// For simulation tests: enables the bug [`crate::settings::PlantedBug::WaitingIsOvertaken`].
    pub fn with_reordering_bug(self, has_reordering_bug: bool) -> Self {
        Self { has_reordering_bug, ..self }
    }

    /// Returns true if an optional request to `to` can be sent or queued now. The queue holds at
    /// most as many optional requests as may be in flight.
    pub fn has_capacity(&mut self, to: Owner, turn: &mut Turn<'_>) -> bool {
        if to.0 == self.core {
            return true;
        }
        self.flush_queue(usize::from(to.0.0), turn);
        (self.optional[usize::from(to.0.0)] as usize) < self.optional_requests_max()
    }

    fn optional_requests_max(&self) -> usize {
        self.limits.requests_max - self.limits.requests_reserved
    }

    /// Sends or queues an optional request. [`CoreQueues::has_capacity`] must have returned true.
    pub fn send(&mut self, to: Owner, core_request: CoreRequest, turn: &mut Turn<'_>) {
        let at = usize::from(to.0.0);
        let is_ready = |queues: &Self| queues.backlogs[at].is_empty() && queues.can_send(at, true);
        if to.0 == self.core
            || is_ready(self)
            || (self.has_reordering_bug && self.can_send(at, false))
        {
            return self.send_now(to, core_request, turn);
        }
        self.optional[at] += 1;
        self.queued += 1;
        self.backlogs[at].push_back(QueuedRequest { core_request, is_optional: true });
    }

    fn send_now(&mut self, to: Owner, core_request: CoreRequest, turn: &mut Turn<'_>) {
        if to.0 == self.core {
            turn.local.push_back(core_request);
            return;
        }
        self.in_flight[usize::from(to.0.0)] += 1;
        turn.effects.push(Effect::CoreRequest { to, core_request });
    }

    pub fn send_mandatory(&mut self, to: Owner, core_request: CoreRequest, turn: &mut Turn<'_>) {
        let at = usize::from(to.0.0);
        if to.0 != self.core {
            self.flush_queue(at, turn);
            if !self.backlogs[at].is_empty() || !self.can_send(at, false) {
                self.queued += 1;
                self.backlogs[at].push_back(QueuedRequest { core_request, is_optional: false });
                return;
            }
        }
        self.send_now(to, core_request, turn);
    }

    pub fn on_reply(&mut self, from: Core) {
        if from != self.core {
            let in_flight = &mut self.in_flight[usize::from(from.0)];
            debug_assert!(*in_flight > 0, "a response without a request");
            *in_flight = in_flight.saturating_sub(1);
        }
    }

    /// Counts a `CoreRequest::UpdateName` sent by this core's `OwnerState` as in flight.
    pub fn count_owner_request_in_flight(&mut self, to: Owner) {
        if to.0 != self.core {
            self.in_flight[usize::from(to.0.0)] += 1;
        }
    }

    /// Returns, for each core, the number of further requests that it accepts now.
    pub fn free_capacity(&self) -> impl Iterator<Item = usize> {
        let limit = self.limits.requests_max;
        let credit = move |(in_flight, waiting): (&u32, &VecDeque<QueuedRequest>)| {
            limit.saturating_sub(*in_flight as usize + waiting.len())
        };
        self.in_flight.iter().zip(&self.backlogs).map(credit)
    }

    pub fn flush_queues(&mut self, turn: &mut Turn<'_>) {
        if self.queued == 0 {
            return;
        }
        for at in 0..self.backlogs.len() {
            self.flush_queue(at, turn);
        }
    }

    pub fn queue_len(&self) -> usize {
        self.queued
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight.iter().map(|count| *count as usize).sum()
    }

    fn can_send(&self, at: usize, is_optional: bool) -> bool {
        let limit =
            if is_optional { self.optional_requests_max() } else { self.limits.requests_max };
        (self.in_flight[at] as usize) < limit
    }

    fn flush_queue(&mut self, at: usize, turn: &mut Turn<'_>) {
        while let Some(next) = self.backlogs[at].front()
            && self.can_send(at, next.is_optional)
        {
            let QueuedRequest { core_request, is_optional } =
                self.backlogs[at].pop_front().expect("checked above");
            self.queued -= 1;
            self.optional[at] -= u32::from(is_optional);
            self.send_now(Owner(Core(at as u16)), core_request, turn);
        }
        if self.backlogs[at].is_empty() && self.backlogs[at].capacity() > IDLE_CAPACITY_MAX {
            self.backlogs[at] = VecDeque::new();
        }
    }
}

#[cfg(test)]
mod tests;
