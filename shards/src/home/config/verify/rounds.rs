//! Checks in rounds that this node's configs are current, then sends the deferred listener output.

use super::{DeferredResponse, Md5Mismatch, UnverifiedWatcher};
use crate::config::md5::Md5;
use crate::durable::query::{StateQuery, StateReply};
use crate::home::config::ConfigListeners;
use crate::home::context::Context;
use crate::home::turn::{Phase, Turn};
use crate::key::ConfigKey;
use crate::limits::{CONFIGS_PER_ROUND_MAX, DEFERRED_CONTEXTS_PER_CORE_MAX, VERIFY_WAIT_MS};
use crate::message::CoreRequest;
use crate::message::result::CallResult;
use crate::message::waiter::Waiter;
use crate::response;
use crate::wheel::Timer;
use nacre_proto::config::ListenContext;
use nacre_proto::text::Text;
use std::collections::BTreeSet;

impl ConfigListeners {
    /// Whether a client's differing copy of a config could be newer than this node's version.
    pub(crate) fn client_copy_may_be_newer(&self, cx: &Context, copy: Option<Md5>) -> bool {
        cx.env.settings.configs_may_lag && copy.is_some()
    }

    /// Queues a listener or long poll whose configs (`keys`) must be checked for being current.
    pub(crate) fn queue_for_verification(
        &mut self,
        cx: &mut Context,
        record: UnverifiedWatcher,
        keys: impl IntoIterator<Item = ConfigKey>,
    ) {
        let verifier = &mut self.verifier;
        add_keys_up_to_limit(&mut verifier.next_keys, keys);
        verifier.in_round.remove(&record);
        verifier.verified.remove(&record);
        verifier.next_round.insert(record);
        cx.env.counters.configs.withheld += u64::from(verifier.is_stalled);
    }

    /// Defers a listen response until the next verification round ends. Returns whether it did.
    pub(crate) fn defer_listen_response(
        &mut self,
        cx: &mut Context,
        waiter: Waiter,
        tag: Option<&str>,
        differences: &[Md5Mismatch<'_>],
    ) -> bool {
        let verifier = &mut self.verifier;
        if verifier.is_stalled || cx.env.phase != Phase::Serving {
            return false;
        }
        if verifier.deferred_contexts + differences.len() > DEFERRED_CONTEXTS_PER_CORE_MAX {
            cx.env.counters.configs.verify_overflows += 1;
            return false;
        }
        verifier.deferred_contexts += differences.len();
        let differences =
            differences.iter().map(|(it, key)| (to_owned_context(it), key.clone())).collect();
        let (tag, round) = (tag.map(Into::into), verifier.started_round + 1);
        verifier.responses.push_back(DeferredResponse { waiter, tag, round, differences });
        true
    }

    /// Sends due responses, notifies verified clients, and starts a verification round if due.
    /// `left` is this loop iteration's remaining work budget. If a connection slot is returned, the
    /// caller must send that connection's withheld fuzzy watch deletions, then call again.
    pub(crate) fn advance_verification(
        &mut self,
        cx: &mut Context,
        left: &mut usize,
        turn: &mut Turn<'_>,
    ) -> Option<u32> {
        // Send deferred responses first, so that the listeners they update need no notification.
        while *left > 0 && self.verifier.is_response_due() {
            *left = left.saturating_sub(self.send_deferred_response(cx, turn));
        }
        while *left > 0 {
            *left -= 1;
            match self.verifier.verified.pop_first() {
                Some(UnverifiedWatcher::Listener(index)) => {
                    self.listeners.finish_verification(cx, index)
                }
                Some(UnverifiedWatcher::Poll(poll)) => {
                    self.polls.mark_verified(poll, &cx.env.tables, turn)
                }
                Some(UnverifiedWatcher::Watches(slot)) => return Some(slot),
                None => break,
            }
        }
        if self.verifier.is_round_due() {
            self.start_verification_round(cx, turn);
        }
        None
    }

    pub(crate) fn flush_deferred_responses(&mut self, cx: &mut Context, turn: &mut Turn<'_>) {
        while !self.verifier.responses.is_empty() {
            self.send_deferred_response(cx, turn);
        }
    }

    /// Sends the oldest deferred listen response, and returns how many configs it covered.
    fn send_deferred_response(&mut self, cx: &mut Context, turn: &mut Turn<'_>) -> usize {
        let Some(response) = self.verifier.responses.pop_front() else { return 0 };
        let DeferredResponse { waiter, tag, mut differences, .. } = response;
        let count = differences.len();
        self.verifier.deferred_contexts -= count;
        if cx.conns.get(waiter.conn).is_none() {
            return count;
        }
        differences.retain(|(_, key)| {
            let Some(key) = key else { return true };
            let Some(index) = self.listeners.find(waiter.conn.slot, key) else { return false };
            if !self.verifier.verified.remove(&UnverifiedWatcher::Listener(index)) {
                return false;
            }
            self.listeners.mark_verified(index);
            let client = cx.conns.client_labels(waiter, tag.as_deref());
            let entry = cx.env.tables.served_config(key.name(), client.labels());
            let served = entry.as_ref().and_then(|entry| entry.variant_for(client.labels()));
            served.map(|served| served.md5) != self.listeners.records()[index].client.md5
        });
        let body =
            response::config::listen_response(differences.iter().map(|(context, _)| context));
        cx.conns.respond(waiter, body, turn);
        count
    }

    fn start_verification_round(&mut self, cx: &mut Context, turn: &mut Turn<'_>) {
        let verifier = &mut self.verifier;
        verifier.started_round += 1;
        (verifier.is_in_flight, verifier.is_overdue) = (true, false);
        move_all(&mut verifier.next_round, &mut verifier.in_round);
        add_keys_up_to_limit(&mut verifier.round_keys, std::mem::take(&mut verifier.next_keys));
        let fits = verifier.round_keys.len() <= CONFIGS_PER_ROUND_MAX;
        let keys = fits.then(|| verifier.round_keys.iter().cloned().collect());
        cx.env.counters.configs.verify_overflows += u64::from(!fits);
        let timer = Timer::Verification(verifier.started_round as u32);
        cx.env.wheel.insert(turn.run_time_ms + u64::from(VERIFY_WAIT_MS), timer);
        let waiter = Waiter::for_verification(cx.env.home);
        let request =
            CoreRequest::ReadState { waiter, query: Box::new(StateQuery::SyncConfigs(keys)) };
        cx.env.queues.send_mandatory(cx.env.map.raft_core(), request, turn);
    }

    pub(crate) fn on_verification_result(&mut self, cx: &mut Context, result: &CallResult) {
        let verifier = &mut self.verifier;
        verifier.is_in_flight = false;
        if !matches!(result, CallResult::StateReply(reply) if **reply == StateReply::UpToDate) {
            return self.mark_verification_stalled(cx);
        }
        (verifier.confirmed_round, verifier.is_stalled) = (verifier.started_round, false);
        move_all(&mut verifier.in_round, &mut verifier.verified);
        verifier.round_keys.clear();
    }

    /// Marks the latest verification round as overdue, and as stalled if it is still in flight.
    pub(crate) fn on_verification_timeout(&mut self, cx: &mut Context, round: u32) {
        if round == self.verifier.started_round as u32 {
            self.verifier.is_overdue = true;
            if self.verifier.is_in_flight {
                self.mark_verification_stalled(cx);
            }
        }
    }

    fn mark_verification_stalled(&mut self, cx: &mut Context) {
        let verifier = &mut self.verifier;
        if !std::mem::replace(&mut verifier.is_stalled, true) {
            cx.env.counters.configs.withheld +=
                (verifier.in_round.len() + verifier.next_round.len()) as u64;
        }
    }
}

fn add_keys_up_to_limit(set: &mut BTreeSet<ConfigKey>, keys: impl IntoIterator<Item = ConfigKey>) {
    for key in keys {
        if set.len() > CONFIGS_PER_ROUND_MAX {
            break;
        }
        set.insert(key);
    }
}

/// Moves all records from `from` to `to`. Unlike `BTreeSet::append`, it does not rebuild `to`.
fn move_all(from: &mut BTreeSet<UnverifiedWatcher>, to: &mut BTreeSet<UnverifiedWatcher>) {
    if to.is_empty() { std::mem::swap(from, to) } else { to.extend(std::mem::take(from)) }
}

/// Makes an owned copy of a listen entry, with its names exactly as the client sent them.
fn to_owned_context(context: &ListenContext<'_>) -> ListenContext<'static> {
    let copy = |text: &Option<Text<'_>>| text.as_deref().map(|text| text.to_owned().into());
    let ListenContext { group, data_id, tenant, .. } = context;
    ListenContext { group: copy(group), data_id: copy(data_id), tenant: copy(tenant), md5: None }
}
