//! Follows one application through a rollout, and tells how each of its outages ends.

use nacre_shards::config::change::observation::{
    Client, DrainKind, Drains, Observation, Share, SignalKind,
};
use nacre_shards::config::change::selection::{ClientId, Selection};
use nacre_types::absence::{POLL_GAP_MS, RECONNECT_MS, SHUTDOWN_MS};
use std::collections::BTreeSet;

/// The circumstances of one observation.
#[derive(Clone, Copy)]
pub struct Round<'a> {
    pub observed: &'a Observation,
    /// The signals that the previous observation did not have: by client, and by address alone.
    pub signals: &'a BTreeSet<(SignalKind, &'a str, Option<&'a ClientId>)>,
    pub selection: &'a Selection,
    /// 0 in the first observation of a leader, and before the first stage.
    pub now_ms: u64,
    pub bake_ms: u64,
    /// The time that the plan allows for a replacement.
    pub replace_ms: u64,
    /// Whether absent clients may only be moving to another node.
    pub may_reconnect: bool,
    /// Whether the stage's check has started since the previous observation.
    pub has_check_started: bool,
    pub is_check_running: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Exited,
    Restarted,
    /// It kept running without a healthy instance.
    Unhealthy,
}

#[derive(Debug)]
pub struct Application {
    /// Its client when it was last up.
    client: Client,
    pub label: String,
    /// Those of its client's instances when it was last up.
    addresses: Vec<(String, i32)>,
    pub is_selected: bool,
    pub started_ms: u64,
    /// Whether it has started or restarted during the rollout.
    pub is_new: bool,
    /// The last time at which it was not running with the new content.
    pub disturbed_ms: u64,
    pub listened_ms: u64,
    pub down_since_ms: Option<u64>,
    /// Whether its group had its full size without it when it went down.
    pub is_surplus: bool,
    /// Whether a deployment or the end of a job may explain an exit without a deregistration.
    pub may_retire: bool,
    pub has_deregistered: bool,
    /// Whether a check is testing this process, and so may restart it.
    pub is_under_test: bool,
    /// When its drain before a stop began, if it has one, or had one when it went down.
    pub drained_since_ms: Option<u64>,
    /// When that drain was last observed.
    drained_ms: u64,
    has_aborted_poll: bool,
    has_registered_again: bool,
    signalled_ms: u64,
}

impl Application {
    pub fn new(client: &Client, share: &Share, is_selected: bool, round: &Round<'_>) -> Self {
        Self {
            client: client.clone(),
            label: share.label.clone(),
            addresses: share.addresses.clone(),
            is_selected,
            started_ms: round.now_ms,
            is_new: round.now_ms > 0 && !round.may_reconnect,
            disturbed_ms: round.now_ms,
            listened_ms: round.now_ms,
            down_since_ms: None,
            is_surplus: false,
            may_retire: false,
            has_deregistered: false,
            is_under_test: is_selected && round.has_check_started,
            drained_since_ms: None,
            drained_ms: 0,
            has_aborted_poll: false,
            has_registered_again: false,
            signalled_ms: 0,
        }
    }

    pub fn client_id(&self) -> &ClientId {
        &self.client.id
    }

    pub fn is_up(&self) -> bool {
        self.down_since_ms.is_none()
    }

    pub fn has_new_content(&self) -> bool {
        self.client.has_new_content()
    }

    fn has_drain(&self, drains: &Drains, kind: DrainKind) -> bool {
        self.addresses.iter().any(|address| drains.get(address) == Some(&kind))
    }

    pub fn is_in_maintenance(&self, position: u64, drains: &Drains, round: &Round<'_>) -> bool {
        if self.addresses.is_empty() {
            return round.observed.set_aside.contains(&position)
                || round.observed.is_host_in_maintenance(&self.client.id);
        }
        self.has_drain(drains, DrainKind::Maintenance)
    }

    /// Notes a drain before a stop. The hook also runs for an application that hangs, so the bake
    /// time waits for what follows.
    pub fn observe_drains(&mut self, drains: &Drains, now_ms: u64) {
        if self.has_drain(drains, DrainKind::Stop) {
            self.drained_since_ms.get_or_insert(now_ms);
            self.drained_ms = now_ms;
            self.disturbed_ms = now_ms;
        } else if self.is_up() && now_ms >= self.drained_ms + RECONNECT_MS {
            self.drained_since_ms = None;
        }
    }

    /// Whether it has started during the rollout, and has served for less than two bake times.
    pub fn is_short_lived(&self, bake_ms: u64) -> bool {
        let served_ms = self.listened_ms.min(self.drained_since_ms.unwrap_or(u64::MAX));
        self.is_new && !self.is_under_test && served_ms < self.started_ms + 2 * bake_ms
    }

    fn apply_signals(&mut self, round: &Round<'_>) {
        let Client { id, instance_ips, connected_ms, .. } = &self.client;
        let has = |kind| {
            round.signals.contains(&(kind, id.address.as_str(), Some(id)))
                || instance_ips.iter().any(|ip| round.signals.contains(&(kind, ip.as_str(), None)))
        };
        let deregistered = has(SignalKind::Deregistered);
        let aborted = connected_ms.is_none() && has(SignalKind::PollAborted);
        let registered = connected_ms.is_none() && has(SignalKind::Registered);

        let keeps = !self.is_up() || round.now_ms < self.signalled_ms + RECONNECT_MS;
        self.has_deregistered = deregistered || (keeps && self.has_deregistered);
        self.has_aborted_poll = aborted || (keeps && self.has_aborted_poll);
        self.has_registered_again =
            self.has_aborted_poll && (registered || self.has_registered_again);

        if deregistered || aborted {
            self.signalled_ms = round.now_ms;
        }
        if aborted || registered {
            self.disturbed_ms = round.now_ms;
        }
    }

    /// Applies an observation in which it listens, and has its healthy instance.
    pub fn observe_up(
        &mut self,
        client: &Client,
        share: &Share,
        round: &Round<'_>,
    ) -> Option<Outcome> {
        self.apply_signals(round);
        let has_reconnected = client.connected_ms > self.client.connected_ms;
        let is_same_count = client.applications <= self.client.applications;
        let down_ms = self.down_since_ms.map_or(0, |since_ms| round.now_ms - since_ms);

        // A new process reads its configs, whereas one that has moved only listens again.
        let is_new_process = has_reconnected && !client.is_resumed;
        let has_stayed_away = client.instance_ips.is_empty() && down_ms >= POLL_GAP_MS;
        if (is_new_process && is_same_count)
            || self.has_registered_again
            || (self.has_aborted_poll && has_stayed_away)
        {
            return Some(Outcome::Restarted);
        }

        let was_unhealthy =
            !has_reconnected && self.down_since_ms.is_some_and(|ms| self.listened_ms >= ms);
        if was_unhealthy && self.has_deregistered {
            return Some(Outcome::Restarted);
        }
        if was_unhealthy && down_ms >= RECONNECT_MS {
            return Some(Outcome::Unhealthy);
        }

        let had_content = self.is_selected && self.has_new_content() && client.has_new_content();
        if was_unhealthy || is_new_process || !had_content {
            self.disturbed_ms = round.now_ms;
        }
        self.client.clone_from(client);
        self.addresses.clone_from(&share.addresses);
        self.listened_ms = round.now_ms;
        self.down_since_ms = None;
        self.is_under_test &= round.is_check_running;
        None
    }

    /// Applies any other observation. `client` is what still listens at its address.
    pub fn observe_down(&mut self, client: Option<&Client>, round: &Round<'_>) -> Option<Outcome> {
        self.apply_signals(round);
        let down_ms = round.now_ms - *self.down_since_ms.get_or_insert(round.now_ms);

        if client.is_some_and(|client| client.applications >= self.client.applications) {
            self.listened_ms = round.now_ms;
            let is_awaited = self.is_under_test && self.has_deregistered && round.is_check_running;
            let is_overdue = down_ms >= SHUTDOWN_MS.max(round.replace_ms) && !is_awaited;
            return is_overdue.then_some(Outcome::Unhealthy);
        }
        (round.now_ms >= self.listened_ms + RECONNECT_MS).then_some(Outcome::Exited)
    }
}
