//! Config listeners, long polls and fuzzy watches, on the core that holds the client's connection.
//!
//! [`ConfigListeners`] holds the listeners, the long polls and their verification. Invariants:
//!
//! * A client's copy is compared with the tables and registered in one step, so no change is lost.
//!   The core's [interest](crate::config::interest) in the config covers that whole step.
//! * A client whose copy may be newer than the tables is not notified until a verification round
//!   has confirmed that the tables are current.

pub mod api;
pub mod call;
pub mod client_metrics;
#[cfg(test)]
pub(crate) mod fixture;
pub(crate) mod links;
pub mod poll;
pub mod verify;
pub mod watch;

use crate::budget::usage::Ledger;
use crate::config::interest::CoreInterest;
use crate::config::table::Tables;
use crate::durable::state::ConfigChange;
use crate::home::config::poll::PollTable;
use crate::home::config::verify::{FreshnessVerifier, UnverifiedWatcher};
use crate::home::context::Context;
use crate::home::fuzzy::Configs;
use crate::home::push::Subscriptions;
use crate::home::push::notify::Listener;
use crate::home::push::window::PushWindow;
use crate::home::turn::Turn;
use crate::key::{ConfigKey, ConnKey, Core};
use crate::limits::POLL_RECEIPT_CHANGES_MAX;
use crate::time::Now;
use crate::wheel::Tick;
use ahash::RandomState;
use std::sync::Arc;

pub struct ConfigListeners {
    listeners: Subscriptions<Configs>,
    polls: PollTable,
    verifier: FreshnessVerifier,
}

impl ConfigListeners {
    pub(crate) fn new(hasher: RandomState, core: Core, tables: &Tables) -> Self {
        Self {
            listeners: Subscriptions::new(
                hasher.clone(),
                (),
                PushWindow::new(&tables.local().unconfirmed_configs),
            ),
            polls: PollTable::new(hasher, core, tables),
            verifier: FreshnessVerifier::default(),
        }
    }

    pub(crate) fn subscriptions(&self) -> &Subscriptions<Configs> {
        &self.listeners
    }

    pub(crate) fn subscriptions_mut(&mut self) -> &mut Subscriptions<Configs> {
        &mut self.listeners
    }

    pub(crate) fn interest(&self) -> &Arc<CoreInterest> {
        &self.polls.interest
    }

    pub(crate) fn polls(&self) -> &PollTable {
        &self.polls
    }

    pub(crate) fn budget_ledgers(&mut self) -> [&mut Ledger; 2] {
        [self.listeners.ledger_mut(), &mut self.polls.ledger]
    }

    pub(crate) fn has_work(&self) -> bool {
        self.listeners.has_work() || self.polls.has_pending_checks() || self.verifier.has_work()
    }

    /// Registers or updates a listener; the caller has checked the limits. Returns false if change
    /// notifications must wait for verification, because the client's copy may be newer.
    pub(crate) fn listen(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        key: &ConfigKey,
        client: Listener,
        is_current: bool,
    ) -> bool {
        let is_verified = is_current || !self.client_copy_may_be_newer(cx, client.md5);
        let Some(connection) = cx.conns.get_mut(conn) else { return is_verified };
        let configs = self.listeners.topics().len();
        let (index, is_verified) =
            self.listeners.register_listener(conn, connection, key, client, is_verified);
        if self.listeners.topics().len() > configs {
            self.interest().add(key.name().hash());
        }
        if !is_verified {
            self.queue_for_verification(cx, UnverifiedWatcher::Listener(index), [key.clone()]);
        }
        is_verified
    }

    pub(crate) fn notify_change(&mut self, cx: &mut Context, key: &ConfigKey) {
        self.polls.on_config_changed(key);
        self.listeners.on_config_changed(cx, key);
    }

    pub(crate) fn complete_polls(&mut self, cx: &mut Context, turn: &mut Turn<'_>) {
        self.polls.complete_changed(&cx.env.tables, turn);
    }

    /// At shutdown, responds to all held polls and deferred listen requests.
    pub(crate) fn respond_to_all_pending(&mut self, cx: &mut Context, turn: &mut Turn<'_>) {
        self.polls.complete_all(&cx.env.tables, turn);
        self.flush_deferred_responses(cx, turn);
    }

    pub(crate) fn on_poll_timer(
        &mut self,
        cx: &mut Context,
        index: u32,
        tick: Tick,
        turn: &mut Turn<'_>,
    ) {
        self.polls.on_timer(index, tick, &mut cx.env.wheel, &cx.env.tables, turn);
    }

    pub(crate) fn cancel_poll(&mut self, cx: &mut Context, ticket: u32) {
        self.polls.cancel(ticket, &cx.env.tables);
    }

    /// On the Raft core: records changes for the receipts of all cores. A client's next poll may
    /// reach a core that the change did not wake.
    pub(crate) fn share_changes(&mut self, changes: &[ConfigChange], now: Now) {
        let latest = changes.iter().rev().filter(|change| change.notifies);
        let mut keys =
            Vec::from_iter(latest.take(POLL_RECEIPT_CHANGES_MAX).map(|it| it.key.clone()));

        keys.reverse();
        if !keys.is_empty() {
            self.polls.receipts.cursor.append(keys.into(), now.unix_ms);
        }
    }

    /// Starts counting, for each config that has changed, the long polls that receive the change.
    pub(crate) fn track_recent_changes(&mut self, run_time_ms: u64) {
        self.polls.receipts.track_recent_changes(run_time_ms);
    }
}
