//! The subscribers of the broadcast service: which change each of them has received, and when.

use super::{EventContext, Plan, TAG_REGISTER, WARMUP_CHANGES};
use crate::check::ResponseChecker;
use crate::drive::Scenario;
use crate::push;
use crate::report::Report;
use crate::scenario::feed::{self, SEQUENCE_KEY};
use crate::scenario::report_errors;
use crate::series::Series;
use crate::session::Event;
use nacre_client::envelope::Envelope;
use nacre_proto::client::push::NotifySubscriberRequest;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

/// How long a broadcast may make no progress before the run continues without it.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Value of `last_sequences` for a subscriber that has not received any change.
const NO_CHANGE: u64 = u64::MAX;

/// The change that is being delivered to the subscribers, shared by all threads.
#[derive(Default)]
pub(super) struct BroadcastChange {
    subscribers: usize,
    sequence: AtomicU64,
    started_ns: AtomicU64,
    /// Number of subscribers that have not received this broadcast change yet.
    remaining: AtomicUsize,
}

impl BroadcastChange {
    pub(super) fn new(subscribers: usize) -> Self {
        Self { subscribers, ..Self::default() }
    }
}

pub(super) struct Subscribers {
    /// The index of this thread's first subscriber among all clients.
    pub(super) first_client: u32,
    /// For each subscriber, the sequence number of the newest change that it has received.
    last_sequences: Vec<u64>,
    broadcast: Arc<BroadcastChange>,
    pub(super) first_measured: u64,
    pub(super) pushes_measured: u64,
    pub(super) registered: u64,
    pub(super) subscribed: usize,
    register_checker: ResponseChecker,
    subscribe_checker: ResponseChecker,
    first_latency: Series,
    each_latency: Series,
    last_latency: Series,
    ack_latency: Series,
    stale_pushes: u64,
    invalid_pushes: u64,
    acks_missed: u64,
    first_error: Option<String>,
}

impl Subscribers {
    pub(super) fn new(base: u32, subscribers: usize, broadcast: Arc<BroadcastChange>) -> Self {
        Self {
            first_client: base,
            last_sequences: vec![NO_CHANGE; subscribers],
            broadcast,
            first_measured: u64::MAX,
            pushes_measured: 0,
            registered: 0,
            subscribed: 0,
            register_checker: ResponseChecker::accept_any("InstanceResponse"),
            subscribe_checker: ResponseChecker::accept_any("SubscribeServiceResponse"),
            first_latency: Series::default(),
            each_latency: Series::default(),
            last_latency: Series::default(),
            ack_latency: Series::default(),
            stale_pushes: 0,
            invalid_pushes: 0,
            acks_missed: 0,
            first_error: None,
        }
    }

    pub(super) fn start_measurement(&mut self, plan: &Plan, now_ns: u64) {
        self.first_measured = WARMUP_CHANGES + 1;
        let time = plan.interval.saturating_mul(plan.changes as u32);
        for series in [
            &mut self.first_latency,
            &mut self.each_latency,
            &mut self.last_latency,
            &mut self.ack_latency,
        ] {
            series.restart(now_ns, time);
        }
    }

    pub(super) fn begin_change(&mut self, sequence: u64, now_ns: u64) {
        self.broadcast.sequence.store(sequence, SeqCst);
        self.broadcast.started_ns.store(now_ns, SeqCst);
        self.broadcast.remaining.store(self.broadcast.subscribers, SeqCst);
    }

    pub(super) fn remaining(&self) -> usize {
        self.broadcast.remaining.load(SeqCst)
    }

    fn current_sequence(&self) -> u64 {
        self.broadcast.sequence.load(SeqCst)
    }

    fn ns_since_change(&self, now_ns: u64) -> u64 {
        now_ns.saturating_sub(self.broadcast.started_ns.load(SeqCst))
    }

    /// Records the time from a change until the last subscriber's ack was handed to the kernel.
    pub(super) fn record_ack_latency(&mut self, now_ns: u64) {
        if self.remaining() == 0 && self.current_sequence() >= self.first_measured {
            self.ack_latency.record(now_ns, self.ns_since_change(now_ns));
        }
    }

    pub(super) fn record_error(&mut self, error: &io::Error) {
        self.first_error.get_or_insert_with(|| error.to_string());
    }

    pub(super) fn has_failed(&self) -> bool {
        self.first_error.is_some()
    }

    pub(super) fn check_errors(&self) -> io::Result<()> {
        let wrong = self.register_checker.errors().1.or(self.subscribe_checker.errors().1);
        match wrong.or(self.first_error.as_deref()) {
            Some(reason) => Err(io::Error::other(reason.to_owned())),
            None => Ok(()),
        }
    }

    /// Records that a subscriber received change `sequence`. Returns true for the first receiver.
    fn record_receipt(&mut self, client: u32, sequence: u64, now_ns: u64) -> bool {
        let at = client.wrapping_sub(self.first_client) as usize;
        let Some(seen) = self.last_sequences.get_mut(at) else { return false };
        if *seen != NO_CHANGE && sequence < *seen {
            self.stale_pushes += 1;
            return false;
        }
        if std::mem::replace(seen, sequence) == sequence || sequence != self.current_sequence() {
            return false;
        }
        // Read the latency first: once `remaining` is zero, the next change may start.
        let latency_ns = self.ns_since_change(now_ns);
        let counted = self.broadcast.remaining.try_update(SeqCst, SeqCst, |it| it.checked_sub(1));
        let Ok(waiting) = counted else { return false };
        let first = waiting == self.broadcast.subscribers;
        if sequence >= self.first_measured {
            self.pushes_measured += 1;
            self.each_latency.record(now_ns, latency_ns);
            if first {
                self.first_latency.record(now_ns, latency_ns);
            }
            if waiting == 1 {
                self.last_latency.record(now_ns, latency_ns);
            }
        }
        first
    }

    fn verify_push(&mut self, body: &[u8], sequence: u64) {
        let parsed = serde_json::from_slice::<NotifySubscriberRequest>(body);
        let is_valid = parsed.is_ok_and(|push| {
            push.service_info.hosts.iter().any(|host| {
                let metadata = host.metadata.as_ref();
                let value = metadata.and_then(|pairs| pairs.get(SEQUENCE_KEY));
                value.is_some_and(|value| *value == feed::format_sequence(sequence))
            })
        });
        self.invalid_pushes += u64::from(!is_valid);
    }

    pub(super) fn on_registered(&mut self, message: &[u8]) {
        self.register_checker.check(message);
        self.registered += 1;
    }

    pub(super) fn on_subscribed(&mut self, client: u32, message: &[u8], now_ns: u64) {
        self.subscribe_checker.check(message);
        self.subscribed += 1;
        if let Some(sequence) = push::number_after(message, br#""seq""#) {
            self.record_receipt(client, sequence, now_ns);
        }
    }

    pub(super) fn on_push(&mut self, client: u32, push: &Envelope<'_>, now_ns: u64) {
        if push.kind != "NotifySubscriberRequest" {
            return;
        }
        match push::number_after(push.body, br#""seq""#) {
            // Fully verify only the first push of each change; the others carry the same list.
            Some(sequence) if self.record_receipt(client, sequence, now_ns) => {
                self.verify_push(push.body, sequence)
            }
            Some(_) => {}
            None => self.invalid_pushes += 1,
        }
    }

    pub(super) fn report_results(&self, report: &mut Report) {
        report.add_series("first", "change to first subscriber", &self.first_latency);
        report.add_series("each", "change to each subscriber", &self.each_latency);
        report.add_series("last", "change to last subscriber", &self.last_latency);
        report.add_series("acked", "change to last acknowledgement", &self.ack_latency);
        let outdated =
            self.last_sequences.iter().filter(|seen| **seen != self.current_sequence()).count();
        let counts = [
            (outdated as u64, "subscribers without the final state"),
            (self.stale_pushes, "pushes older than one before them"),
            (self.invalid_pushes, "pushes with other instances than published"),
            (self.acks_missed, "pushes that found no window to be acked"),
        ];
        report_errors(&counts, report);
        if let Err(error) = self.check_errors() {
            report.fail(error.to_string());
        }
    }
}

impl Scenario for Subscribers {
    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        match event {
            Event::Ready => {}
            Event::Response { tag: TAG_REGISTER, message, .. } => self.on_registered(message),
            Event::Response { message, .. } => self.on_subscribed(cx.client, message, cx.now_ns),
            Event::Failed { error, .. } => {
                self.first_error.get_or_insert_with(|| error.to_string());
            }
            Event::Push(push) => {
                self.acks_missed += u64::from(!push::acknowledge(&mut cx, &push));
                self.on_push(cx.client, &push, cx.now_ns);
            }
        }
    }
}
