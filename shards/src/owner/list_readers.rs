//! Long polls for changes of the service names that this core lists. The reply only reports that
//! something changed, so the polling core must then read the names again.

use crate::key::{Core, Home};
use crate::limits::LIST_HOLD_MS;
use crate::message::CoreReply;
use crate::message::effect::Effect;
use crate::message::inspection::{Inspection, InspectionReply};
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use crate::time::Now;

/// The pending long polls for service list changes, at most one from each core.
#[derive(Debug, Default)]
pub struct ServiceListPolls {
    /// Sequence number of the latest change to the service list.
    latest: u64,
    pending_reads: Vec<PendingListPoll>,
    /// True if a pending read may be ready to complete.
    is_due: bool,
}

#[derive(Debug)]
struct PendingListPoll {
    from: Core,
    waiter: Waiter,
    /// Monotonic time at which the read times out.
    until_ms: u64,
}

impl ServiceListPolls {
    /// Records that the service list changed: a service was added, removed, emptied or refilled.
    pub fn record_change(&mut self) {
        self.latest += 1;
        self.mark_complete(|_| true);
    }

    /// Returns the latest change number, or holds the long poll if that number equals `after`.
    fn poll(
        &mut self,
        now_ms: u64,
        (from, waiter): (Core, Waiter),
        after: Option<u64>,
    ) -> Option<u64> {
        if after != Some(self.latest) {
            return Some(self.latest);
        }
        self.mark_complete(|pending| pending.from == from);
        self.pending_reads.push(PendingListPoll { from, waiter, until_ms: now_ms + LIST_HOLD_MS });
        None
    }

    /// Cancels a long poll by completing it immediately, since every request needs a reply.
    fn cancel(&mut self, waiter: Waiter) {
        self.mark_complete(|pending| pending.waiter == waiter);
    }

    fn mark_complete(&mut self, matches: impl Fn(&PendingListPoll) -> bool) {
        for pending in self.pending_reads.iter_mut().filter(|pending| matches(pending)) {
            (pending.until_ms, self.is_due) = (0, true);
        }
    }

    pub fn is_due(&self) -> bool {
        self.is_due
    }

    /// Removes the completed long polls, and returns each with the latest change number.
    fn take_replies(&mut self, now_ms: u64) -> impl Iterator<Item = (Core, Waiter, u64)> {
        self.is_due = false;
        let latest = self.latest;
        let due = self.pending_reads.extract_if(.., move |pending| pending.until_ms <= now_ms);
        due.map(move |pending| (pending.from, pending.waiter, latest))
    }

    /// Checks for timed-out reads. Called once a second.
    pub fn tick(&mut self, now_ms: u64) {
        self.is_due |= self.pending_reads.iter().any(|pending| pending.until_ms <= now_ms);
    }

    /// Handles a core's long poll or its cancellation. `None` if [`Self::send_ready_replies`]
    /// replies later.
    pub fn handle(
        &mut self,
        now: Now,
        (from, waiter): (Core, Waiter),
        inspection: &Inspection,
    ) -> Option<CoreReply> {
        let Inspection::ListChange { after } = inspection else {
            self.cancel(waiter);
            return Some(CoreReply::Confirmed);
        };
        let latest = self.poll(now.tick_ms, (from, waiter), *after)?;
        Some(list_change_reply(waiter, latest))
    }

    pub(super) fn send_ready_replies(&mut self, now: Now, out: &mut Vec<Effect>) {
        for (from, waiter, latest) in self.take_replies(now.tick_ms) {
            out.push(Effect::CoreReply {
                to: Home(from),
                core_reply: list_change_reply(waiter, latest),
            });
        }
    }
}

fn list_change_reply(waiter: Waiter, latest: u64) -> CoreReply {
    let result = CallResult::InspectionReply(Box::new(InspectionReply::ListChange(latest)));
    CoreReply::ApiReply { waiter, result }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CORES: [Core; 2] = [Core(0), Core(1)];

    fn waiter(core: Core, ticket: u32) -> Waiter {
        Waiter::for_ticket(Home(core), ticket)
    }

    fn completed_reads(readers: &mut ServiceListPolls, now_ms: u64) -> Vec<(Core, Waiter, u64)> {
        let is_due = readers.is_due();
        let replies: Vec<_> = readers.take_replies(now_ms).collect();
        assert_eq!(is_due, !replies.is_empty());
        replies
    }

    #[test]
    fn service_list_long_poll_is_notified_once_per_change() {
        let [a, b] = CORES.map(|core| (core, waiter(core, 1)));
        let mut readers = ServiceListPolls::default();
        assert_eq!(readers.poll(5, a, None), Some(0), "the first read returns immediately");
        assert_eq!((readers.poll(5, a, Some(0)), readers.poll(5, b, Some(0))), (None, None));
        assert_eq!(completed_reads(&mut readers, 5), []);
        readers.record_change();
        readers.record_change();
        assert_eq!(completed_reads(&mut readers, 5), [(a.0, a.1, 2), (b.0, b.1, 2)]);
        readers.record_change();
        assert_eq!(readers.poll(5, a, Some(2)), Some(3), "changed between two reads");
        assert_eq!(readers.poll(5, a, Some(3)), None);
        assert_eq!(completed_reads(&mut readers, 5), []);
    }

    #[test]
    fn pending_long_poll_completes_when_replaced_cancelled_or_timed_out() {
        let [first, second] = [1, 2].map(|ticket| (CORES[0], waiter(CORES[0], ticket)));
        let mut readers = ServiceListPolls::default();
        assert_eq!(readers.poll(5, first, Some(0)), None);
        assert_eq!(readers.poll(5, second, Some(0)), None);
        assert_eq!(
            completed_reads(&mut readers, 5),
            [(first.0, first.1, 0)],
            "replaced by the second read"
        );
        readers.cancel(second.1);
        assert_eq!(completed_reads(&mut readers, 5), [(second.0, second.1, 0)], "cancelled");
        assert_eq!(readers.poll(5, first, Some(0)), None);
        let end = 5 + LIST_HOLD_MS;
        readers.tick(end - 1);
        assert_eq!(completed_reads(&mut readers, end - 1), []);
        readers.tick(end);
        assert_eq!(completed_reads(&mut readers, end), [(first.0, first.1, 0)], "timed out");
    }
}
