//! Registers and removes the config listeners of connections, within the limits. A listen request
//! compares MD5s and registers the listener in one event loop iteration, and cores are notified of
//! a change only after the tables were swapped. So a client that saw the old content is already
//! registered when the notification arrives. No other core is involved.

use crate::config::md5::Md5;
use crate::containers::slab::END;
use crate::home::conns::connection::{Connection, SubscriptionList};
use crate::home::context::Context;
use crate::home::env::Env;
use crate::home::fuzzy::Configs;
use crate::home::push::Subscriptions;
use crate::home::push::notify::Listener;
use crate::home::push::subscription::{Stage, UNVERIFIED};
use crate::key::{ConfigKey, ConfigName, ConnKey};
use crate::limits::{LISTENERS_PER_CONNECTION_MAX, LISTENERS_PER_CORE_MAX};
use crate::response::naming::{GrpcRejection, over_limit_rejection};

impl Subscriptions<Configs> {
    /// Checks the listener limits before listeners are added. Errs on the side of rejecting: a
    /// config that the connection already listens to is counted again.
    pub(crate) fn check_limits(
        &mut self,
        cx: &mut Context,
        conn: ConnKey,
        names: &[ConfigName<'_>],
    ) -> Result<(), GrpcRejection> {
        let count_new = names.len();
        let resources = cx.conns.get(conn).and_then(|connection| connection.resources.as_ref());
        let count = resources.map_or(0, |resources| resources.listeners.count as usize);
        let is_exceeded = count.saturating_add(count_new) > LISTENERS_PER_CONNECTION_MAX
            || self.records.len() + count_new > LISTENERS_PER_CORE_MAX;
        if is_exceeded && count_new > 0 {
            cx.env.counters.configs.listeners_rejected += 1;
            return Err(over_limit_rejection("Too many config listeners on this connection."));
        }
        let budget = cx.env.tables.budget();
        // Count only new listeners: SDKs periodically repeat the request for all their configs.
        let new = names
            .iter()
            .filter(|name| self.find(conn.slot, &ConfigKey::from_valid(**name)).is_none());
        if !budget.can_add_watches(count, count_new)
            && let added @ 1.. = new.clone().count()
        {
            budget.admit_watches(count, added)?;
        }
        budget.admit_namespace_watches(new.map(|name| name.namespace))?;
        Ok(())
    }

    /// Marks a listener as verified, so notifications resume. The caller reports the current state.
    pub(crate) fn mark_verified(&mut self, index: u32) {
        if self.records[index].flags & UNVERIFIED != 0 {
            let latest = self.topic_of(index).revision;
            let listener = &mut self.records[index];
            listener.flags &= !UNVERIFIED;
            listener.revision = latest;
            self.queue_push_check(index);
        }
    }

    /// Stops verifying a listener's MD5, and sends its withheld notification if it is still needed.
    pub(crate) fn finish_verification(&mut self, cx: &mut Context, index: u32) {
        if self.records.get(index).is_none_or(|it| it.flags & UNVERIFIED == 0) {
            return;
        }
        let config = cx.env.tables.resolve(self.topic_of(index).key.name(), |_| true);
        let entry = config.as_ref().map(|config| config.entry());
        let listener = &mut self.records[index];
        // Gray variants are not compared here: the client's own query selects its variant.
        let formal = entry.filter(|entry| entry.grays.is_empty());
        let md5 = formal.and_then(|entry| entry.formal.as_ref().map(|formal| formal.md5));
        listener.must_push |= md5 != listener.client.md5;
        self.mark_verified(index);
    }

    pub(crate) fn has_listeners(&self, cx: &Context, conn: ConnKey) -> bool {
        let resources = cx.conns.get(conn).and_then(|connection| connection.resources.as_ref());
        resources.is_some_and(|resources| resources.listeners.count > 0)
    }

    /// Records the MD5 of the content that a connection queried, so that operators see it
    /// immediately. Some SDKs report their MD5 only when they listen again, minutes later.
    pub(crate) fn record_queried_md5(&mut self, conn: ConnKey, key: &ConfigKey, md5: Option<Md5>) {
        // Keep an unverified listener's reported MD5: the client may not adopt the query result.
        if let Some(index) = self.find(conn.slot, key)
            && self.records[index].flags & UNVERIFIED == 0
        {
            self.records[index].mark_up_to_date(md5);
        }
    }

    pub(crate) fn listener_of(&self, slot: u32, key: &ConfigKey) -> Option<Listener> {
        Some(self.records[self.find(slot, key)?].client)
    }

    /// Frees the push window capacity reserved for a listener that will not query the config
    /// because its content is current, for example after a gray release for other clients.
    pub(crate) fn release_window(&mut self, cx: &mut Context, conn: ConnKey, key: &ConfigKey) {
        if self.window.has_unconfirmed()
            && let Some(index) = self.find(conn.slot, key)
            && self.is_paced(index)
        {
            self.window.cancel_charge(index, &cx.env.settings.push_window);
        }
    }

    pub(crate) fn unlisten(&mut self, cx: &mut Context, conn: ConnKey, key: &ConfigKey) {
        if let Some(index) = self.find(conn.slot, key)
            && let Some(connection) = cx.conns.get_mut(conn)
            && let Some(resources) = &mut connection.resources
        {
            self.remove_listener(&cx.env, index, &mut resources.listeners);
        }
    }

    pub(crate) fn unlisten_all(&mut self, cx: &Context, mut list: SubscriptionList) {
        while list.first != END {
            self.remove_listener(&cx.env, list.first, &mut list);
        }
    }

    fn remove_listener(&mut self, env: &Env, index: u32, list: &mut SubscriptionList) {
        if let (_, Some(unused)) = self.remove(index, list) {
            env.tables.local().interests().of(env.home.0).remove(unused.name().hash());
        }
    }

    /// Adds or updates a listener. Returns its index, and whether its MD5 has been verified.
    pub(crate) fn register_listener(
        &mut self,
        conn: ConnKey,
        connection: &mut Connection,
        key: &ConfigKey,
        client: Listener,
        mut is_verified: bool,
    ) -> (u32, bool) {
        let index = if let Some(index) = self.find(conn.slot, key) {
            let listener = &mut self.records[index];
            // After a notification, an SDK listens again with the same MD5, which stays verified.
            is_verified |= listener.flags & UNVERIFIED == 0 && listener.client.md5 == client.md5;
            listener.client.blank_tenant = client.blank_tenant;
            listener.mark_up_to_date(client.md5);
            if listener.stage == Stage::Withheld {
                // This listen request was authorized, so the user's permission has been restored.
                listener.stage = Stage::Idle;
                self.queue_push_check(index);
            }
            index
        } else {
            let list = &mut connection.resources.get_or_insert_default().listeners;
            let index = self.add(conn.slot, list, key, client);
            let latest = self.topic_of(index).revision;
            let listener = &mut self.records[index];
            (listener.stage, listener.revision) = (Stage::Idle, latest);
            index
        };
        if is_verified {
            self.mark_verified(index);
        } else {
            self.records[index].flags |= UNVERIFIED;
        }
        (index, is_verified)
    }
}
