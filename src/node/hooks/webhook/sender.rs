//! The webhook thread: sends events sequentially, retrying each until it is accepted or rejected.

use super::event::{self, Event};
use super::post::{Attempt, WebhookClient};
use super::queue::{self, EventBacklog, Queue};
use super::reply::{Failure, FailureKind};
use crate::telemetry::shared_counter::SharedCounter;
use nacre_runtime::clock::Epoch;
use nacre_storage::at_rest::SmallFileCipher;
use std::path::Path;
use std::thread::{current, park, park_timeout};
use std::time::Duration;

/// Maximum attempts that end in [`FailureKind::Unknown`], so that one event cannot block others.
const FAILED_ATTEMPTS_MAX: u32 = 7;

/// Maximum backoff between attempts, in seconds. The earlier delays are 1, 4 and 9, as in Nacos.
const BACKOFF_SECONDS_MAX: u64 = 10;

/// Sends events until [`Queue::stop`], then saves the remaining ones in the data directory.
pub fn send_events(
    queue: &Queue,
    mut backlog: EventBacklog,
    data: &Path,
    cipher: &SmallFileCipher,
    epoch: Epoch,
) {
    queue.set_sender_thread(current());
    let mut client = WebhookClient::new(&queue.settings);
    let file = queue.settings.backlog_file();
    let mut has_file = !backlog.is_empty();
    while !queue.is_stopping() {
        if has_file && backlog.is_empty() {
            queue::remove_backlog(data, &file);
            has_file = false;
        }
        match backlog.pop_front().or_else(|| queue.pop()) {
            None => park(),
            Some(mut event) => {
                let count = merge_waiting(queue, &mut backlog, &mut event);
                match deliver_event(queue, &mut client, &mut event, epoch) {
                    Some(outcome) => (0..count).for_each(|_| outcome.inc()),
                    None => backlog.push_front(event),
                }
                back_off(queue, queue.pause(), epoch);
            }
        }
    }
    let remaining = backlog.into_iter().chain(std::iter::from_fn(|| queue.pop()));
    match queue::save_backlog(data, &queue.settings, cipher, remaining) {
        Ok(0) => {}
        Ok(count) => {
            tracing::warn!(target: "nacre::plugins::webhook::sender", count, "saved undelivered webhook events for the next start")
        }
        Err(error) => {
            tracing::warn!(target: "nacre::plugins::webhook::sender", %error, "failed to save undelivered webhook events; they are lost")
        }
    }
}

/// Sends a test event once, ahead of the queue, at the Unix time `at_ms`. Blocks until the response
/// or a timeout. The result replaces [`Queue::delivery_problem`], but no counter includes it.
pub fn send_test(queue: &Queue, at_ms: u64) -> Attempt {
    let mut client = WebhookClient::new(&queue.settings);
    let mut event = event::for_test(at_ms, &queue.settings);
    send_once(queue, &mut client, &mut event, at_ms)
}

/// Every request passes through here, also that of an event that an earlier run has saved.
fn send_once(
    queue: &Queue,
    client: &mut WebhookClient<'_>,
    event: &mut Event,
    at_ms: u64,
) -> Attempt {
    let is_for_chat =
        queue.settings.chat_service().is_some() || queue.health.is_rejected_by_robot();
    if is_for_chat || !queue.settings.has_content {
        event.remove_content();
    }

    let attempt = client.post(event, at_ms);
    queue.health.record(attempt.failure.as_ref(), at_ms);
    attempt
}

/// Appends the waiting chat messages that fit to `event`. Returns how many events it then has.
fn merge_waiting(queue: &Queue, backlog: &mut EventBacklog, event: &mut Event) -> usize {
    let mut count = 1;
    while let Some(chat) = queue.settings.chat()
        && let Some(next) = backlog.pop_front().or_else(|| queue.pop())
    {
        let Some(body) = chat.merge(&event.body, &next.body) else {
            backlog.push_front(next);
            break;
        };
        event.body = body;
        count += 1;
    }
    count
}

/// Sends an event, with retries. Returns the outcome's counter; `None` if the node stops first.
fn deliver_event<'a>(
    queue: &'a Queue,
    client: &mut WebhookClient<'_>,
    event: &mut Event,
    epoch: Epoch,
) -> Option<&'a SharedCounter> {
    let (receiver, id) = (queue.settings.address.authority(), event.id.clone());
    let webhook = queue.settings.number;
    let (mut tries, mut failures) = (0_u64, 0);
    while !queue.is_stopping() {
        let Attempt { status, failure, .. } = send_once(queue, client, event, epoch.unix_ms());
        let reason = match failure {
            None => {
                if tries > 0 {
                    tracing::warn!(target: "nacre::plugins::webhook::sender", webhook, receiver, "webhook delivery has recovered");
                }
                return Some(&queue.sent);
            }
            Some(Failure {
                kind: FailureKind::Rejected | FailureKind::RejectedByRobot,
                reason: error,
            }) => {
                tracing::warn!(target: "nacre::plugins::webhook::sender", webhook, receiver, status, id, error, "webhook rejected an event; dropping it");
                return Some(&queue.rejected);
            }
            Some(Failure { kind: FailureKind::Unknown, reason: error }) => {
                failures += 1;
                if failures == FAILED_ATTEMPTS_MAX {
                    tracing::warn!(
                        target: "nacre::plugins::webhook::sender",
                        webhook,
                        receiver,
                        failures,
                        id,
                        error,
                        "webhook keeps failing on an event; dropping it"
                    );
                    return Some(&queue.rejected);
                }
                error
            }
            Some(Failure { kind: FailureKind::Unavailable, reason }) => reason,
        };
        tries += 1;
        queue.failed.inc();
        if tries == 1 {
            tracing::warn!(target: "nacre::plugins::webhook::sender", webhook, receiver, error = reason.as_str(), "webhook delivery failed; retrying");
        }
        let backoff = Duration::from_secs((tries * tries).min(BACKOFF_SECONDS_MAX));
        back_off(queue, backoff.max(queue.pause()), epoch);
    }
    None
}

/// Sleeps for `wait` or until the node stops. Loops because new events end `park_timeout` early.
fn back_off(queue: &Queue, wait: Duration, epoch: Epoch) {
    let until_us = epoch.elapsed_us() + wait.as_micros() as u64;
    while !queue.is_stopping() {
        match until_us.saturating_sub(epoch.elapsed_us()) {
            0 => return,
            left_us => park_timeout(Duration::from_micros(left_us)),
        }
    }
}
