//! Compares long polls with this node's current configs, and completes the polls.

use crate::config::gray::Labels;
use crate::config::md5::Md5;
use crate::config::table::Tables;
use crate::home::config::ConfigListeners;
use crate::home::config::poll::PollTable;
use crate::home::config::poll::receipts::PollEvent;
use crate::home::config::verify::UnverifiedWatcher;
use crate::home::context::Context;
use crate::home::turn::{Phase, Turn};
use crate::limits::{POLLS_PER_TURN_MAX, VERIFY_WAIT_MS, VISITS_PER_TURN_MAX};
use crate::message::config::{ChangedConfig, Poll, PollItem};
use crate::message::result::{CallError, CallResult};
use crate::time::expand_deadline;
use crate::validate;
use crate::validate::read::check_ready;
use crate::wheel::{Tick, Timer, Wheel};

impl ConfigListeners {
    /// Completes a long poll immediately if one of its configs has changed; otherwise holds it.
    pub(crate) fn on_long_poll(
        &mut self,
        cx: &mut Context,
        ticket: u32,
        poll: Poll,
        turn: &mut Turn<'_>,
    ) -> Result<(), CallError> {
        check_ready(&cx.env.tables)?;
        let tag = validate::config::validate_listen_tag(poll.tag.as_deref());
        let tag = tag.map_err(|rejection| CallError::invalid(rejection.message))?;
        cx.env.counters.configs.polls += 1;
        let interest = self.interest().clone();
        let _guards = Vec::from_iter(poll.items.iter().map(|item| interest.guard(item.key.name())));
        let labels = Labels::new(&poll.client_ip, tag);
        let differs = |item: &&PollItem| {
            let tables = &cx.env.tables;
            let config = tables.resolve(item.key.name(), |it| it.match_gray(labels).is_some());
            let served = config.as_ref().and_then(|config| config.entry().variant_for(labels));
            !served.map_or(item.md5.is_empty(), |served| served.md5.eq_hex(&item.md5))
        };
        let (mut changed, mut unverified) = (Vec::new(), Vec::new());
        for item in poll.items.iter().filter(differs) {
            if self.client_copy_may_be_newer(cx, Md5::parse(&item.md5)) {
                unverified.push(item.key.clone());
            } else {
                changed
                    .push(ChangedConfig { key: item.key.clone(), with_tenant: item.with_tenant });
            }
        }
        let has_unverified = !unverified.is_empty();
        let hold_ms = poll.hold_ms.filter(|_| changed.is_empty());
        let (is_urgent, count) = (hold_ms.is_none(), poll.items.len());
        let awaits_round = || {
            let may_wait = has_unverified && !self.verifier.is_stalled();
            let budget = cx.env.tables.budget();
            may_wait && self.polls.has_capacity(count) && budget.can_add_watches(count, count)
        };
        let hold_ms = hold_ms.or_else(|| awaits_round().then_some(VERIFY_WAIT_MS));
        let Some(hold_ms) = hold_ms.filter(|_| cx.env.phase == Phase::Serving) else {
            self.record_poll_receipts(cx, &poll, PollEvent::CompletedImmediately, turn.run_time_ms);
            cx.env.counters.configs.withheld += u64::from(has_unverified);
            turn.reply(ticket, CallResult::Changed(changed));
            return Ok(());
        };
        if !self.polls.has_capacity(count) {
            cx.env.counters.configs.polls_rejected += 1;
            return Err(CallError::busy("Too many concurrent long polls, please try again later."));
        }
        let budget = cx.env.tables.budget();
        budget.admit_watches(count, count)?;
        budget.admit_namespace_watches(poll.items.iter().map(|item| item.key.name().namespace))?;
        self.record_poll_receipts(cx, &poll, PollEvent::Held, turn.run_time_ms);
        let deadline = turn.run_time_ms + u64::from(hold_ms);
        let poll = self.polls.insert(ticket, poll, deadline, turn.now.unix_ms);
        self.polls.arm_timer(poll, deadline, &mut cx.env.wheel);
        if has_unverified {
            self.polls.mark_unverified(poll, is_urgent, &cx.env.tables);
            self.queue_for_verification(cx, UnverifiedWatcher::Poll(poll), unverified);
        }
        Ok(())
    }

    fn record_poll_receipts(
        &mut self,
        cx: &mut Context,
        poll: &Poll,
        event: PollEvent,
        run_time_ms: u64,
    ) {
        let labels = Labels::new(&poll.client_ip, poll.tag.as_deref());
        self.polls.receipts.expire(run_time_ms);
        self.polls.receipts.track_recent_changes(run_time_ms);
        for item in &poll.items {
            let copy = (&item.key, Md5::parse(&item.md5));
            self.polls.receipts.record_poll_event(&cx.env.tables, copy, labels, event);
        }
    }
}

impl PollTable {
    fn arm_timer(&mut self, poll: u32, deadline: u64, wheel: &mut Wheel) {
        self.held[poll].timer = wheel.insert(deadline, Timer::Poll(poll));
    }

    /// Completes a held poll if its hold time has ended, and otherwise re-arms its timer.
    pub(crate) fn on_timer(
        &mut self,
        poll: u32,
        tick: Tick,
        wheel: &mut Wheel,
        tables: &Tables,
        turn: &mut Turn<'_>,
    ) {
        let Some(held) = self.held.get(poll).filter(|held| held.timer == tick) else {
            return;
        };
        let deadline = expand_deadline(held.deadline, turn.run_time_ms);
        if deadline > turn.run_time_ms {
            return self.arm_timer(poll, deadline, wheel);
        }
        let changed = if held.is_urgent { self.changed_configs(poll, tables) } else { Vec::new() };
        self.complete(poll, changed, tables, turn);
    }

    fn entry_indexes(&self, poll: u32) -> Vec<u32> {
        let (mut links, mut next) = (Vec::new(), self.held[poll].first_entry);
        while let Some(link) = self.entries.get(next) {
            links.push(std::mem::replace(&mut next, link.next));
        }
        links.reverse();
        links
    }

    fn detect_current_change(&self, link: u32, tables: &Tables) -> Option<ChangedConfig> {
        let candidates =
            tables.candidate_configs(self.configs[self.entries[link].config].key.name());
        self.detect_change(link, &candidates)
    }

    fn changed_configs(&self, poll: u32, tables: &Tables) -> Vec<ChangedConfig> {
        self.entry_indexes(poll)
            .into_iter()
            .filter_map(|link| self.detect_current_change(link, tables))
            .collect()
    }

    /// Marks a poll's configs as unverified wherever the client's MD5 differs from this node's.
    fn mark_unverified(&mut self, poll: u32, is_urgent: bool, tables: &Tables) {
        self.held[poll].is_urgent = is_urgent;
        for link in self.entry_indexes(poll) {
            let is_current = self.detect_current_change(link, tables).is_none();
            let link = &mut self.entries[link];
            (link.was_current, link.is_unverified) =
                (is_current, link.md5.is_some() && !is_current);
        }
    }

    /// Call once this node's configs are known to be current. Completes the poll if an MD5 differs.
    pub(crate) fn mark_verified(&mut self, poll: u32, tables: &Tables, turn: &mut Turn<'_>) {
        let Some(is_urgent) = self.held.get(poll).map(|held| held.is_urgent) else { return };
        for link in self.entry_indexes(poll) {
            self.entries[link].is_unverified = false;
        }
        let changed = self.changed_configs(poll, tables);
        if is_urgent || !changed.is_empty() {
            self.complete(poll, changed, tables, turn);
        }
    }

    /// Completes up to [`POLLS_PER_TURN_MAX`] polls whose configs have changed.
    pub(crate) fn complete_changed(&mut self, tables: &Tables, turn: &mut Turn<'_>) {
        let (mut left, mut visits) = (POLLS_PER_TURN_MAX, VISITS_PER_TURN_MAX);
        while left > 0
            && visits > 0
            && let Some(config) = self.check_queue.pop_front()
        {
            let Some(polled) = self.configs.get(config) else { continue };
            let candidates = tables.candidate_configs(polled.key.name());
            let mut is_done = false;
            while left > 0 && visits > 0 && !is_done {
                let Some(link) = self.next_entry_to_check(config) else {
                    is_done = true;
                    continue;
                };
                visits -= 1;
                if let Some(changed) = self.detect_change(link, &candidates) {
                    left -= 1;
                    let poll = self.entries[link].poll;
                    self.complete(poll, vec![changed], tables, turn);
                }
            }
            if !is_done {
                self.check_queue.push_back(config);
            }
        }
    }

    /// On shutdown, completes all polls as unchanged, so that their clients poll another server.
    pub(crate) fn complete_all(&mut self, tables: &Tables, turn: &mut Turn<'_>) {
        let all: Vec<u32> = self.held.iter().map(|(poll, _)| poll).collect();
        for poll in all {
            self.complete(poll, Vec::new(), tables, turn);
        }
    }

    fn complete(
        &mut self,
        poll: u32,
        changed: Vec<ChangedConfig>,
        tables: &Tables,
        turn: &mut Turn<'_>,
    ) {
        if let Some(ticket) = self.remove_poll(poll, Some(turn.now.tick_ms), tables) {
            turn.reply(ticket, CallResult::Changed(changed));
        }
    }
}
