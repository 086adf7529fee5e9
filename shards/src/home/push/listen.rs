//! Registers and removes the listeners of connections, within the limits.
//!
//! A listen request reads the tables, compares and registers the listener in one turn, and cores
//! are notified of changes after the tables were swapped. So a client that was answered with the
//! old content is registered before the notification arrives. No other core is involved.

use crate::config::md5::Md5;
use crate::containers::slab::END;
use crate::home::HomeState;
use crate::home::config::verify::Unverified;
use crate::home::push::notify::Listener;
use crate::home::push::subscription::{List, Stage, UNVERIFIED};
use crate::key::{ConfigKey, ConfigName, ConnKey};
use crate::limits::{LISTENERS_PER_CONNECTION_MAX, LISTENERS_PER_CORE_MAX};
use crate::response::naming::{Refusal, over_limit};

impl HomeState {
    /// Checks the limits for further listeners. The limits on their number count configs that the
    /// connection already listens to again, so a client may be rejected early, but never late.
    pub(crate) fn may_listen(
        &mut self,
        conn: ConnKey,
        names: &[ConfigName<'_>],
    ) -> Result<(), Refusal> {
        let more = names.len();
        let links = self.table.get(conn).and_then(|connection| connection.links.as_ref());
        let count = links.map_or(0, |links| links.listeners.count as usize);
        let over = count.saturating_add(more) > LISTENERS_PER_CONNECTION_MAX
            || self.listeners.records.len() + more > LISTENERS_PER_CORE_MAX;
        if over && more > 0 {
            self.counters.configs.listeners_refused += 1;
            return Err(over_limit("Too many config listeners on this connection."));
        }
        let budget = self.config_tables.budget();
        // SDKs periodically listen again to all their configs, which adds nothing.
        let new = names.iter().filter(|name| {
            self.listeners.find(conn.slot, &ConfigKey::from_valid(**name)).is_none()
        });
        if !budget.has_watch_room(count, more)
            && let added @ 1.. = new.clone().count()
        {
            budget.admit_watches(count, added)?;
        }
        budget.admit_watches_in(new.map(|name| name.namespace))?;
        Ok(())
    }

    /// Registers a listener, or updates it. The caller has checked the limits. Returns false if the
    /// client must not be told yet that its copy differs.
    pub(crate) fn listen(
        &mut self,
        conn: ConnKey,
        key: &ConfigKey,
        client: Listener,
        is_current: bool,
    ) -> bool {
        let mut is_verified = is_current || !self.may_be_newer(client.md5);
        let Some(connection) = self.table.get_mut(conn) else { return is_verified };
        let index = if let Some(index) = self.listeners.find(conn.slot, key) {
            let listener = &mut self.listeners.records[index];
            // SDKs listen again after each notification, with the copy that this node has replaced.
            is_verified |= listener.flags & UNVERIFIED == 0 && listener.client.md5 == client.md5;
            listener.client.blank_tenant = client.blank_tenant;
            listener.confirm(client.md5);
            if listener.stage == Stage::Withheld {
                // The request was authorized, so the permission is back.
                listener.stage = Stage::Idle;
                self.listeners.look_at(index);
            }
            index
        } else {
            let list = &mut connection.links.get_or_insert_default().listeners;
            let index = self.listeners.add(conn.slot, list, key, client);
            let latest = self.listeners.topic_of(index).revision;
            let listener = &mut self.listeners.records[index];
            (listener.stage, listener.revision) = (Stage::Idle, latest);
            index
        };
        if is_verified {
            self.mark_verified(index);
        } else {
            self.listeners.records[index].flags |= UNVERIFIED;
            self.verify_later(Unverified::Listener(index), [key.clone()]);
        }
        is_verified
    }

    /// Resumes the notifications of an unverified listener. The caller reports the current state.
    pub(crate) fn mark_verified(&mut self, index: u32) {
        if self.listeners.records[index].flags & UNVERIFIED != 0 {
            let latest = self.listeners.topic_of(index).revision;
            let listener = &mut self.listeners.records[index];
            listener.flags &= !UNVERIFIED;
            listener.revision = latest;
            self.listeners.look_at(index);
        }
    }

    /// A round has verified a listener: sends its withheld notification, if it still needs one.
    pub(crate) fn release_listener(&mut self, index: u32) {
        if self.listeners.records.get(index).is_none_or(|it| it.flags & UNVERIFIED == 0) {
            return;
        }
        let entry = self.config_tables.get(self.listeners.topic_of(index).key.name());
        let listener = &mut self.listeners.records[index];
        // As for any change, the client's own request decides which gray variant it gets.
        let formal = entry.filter(|entry| entry.grays.is_empty());
        let md5 = formal.and_then(|entry| entry.formal.as_ref().map(|formal| formal.md5));
        listener.owed |= md5 != listener.client.md5;
        self.mark_verified(index);
    }

    /// Whether a connection listens to any config.
    pub(crate) fn listens(&self, conn: ConnKey) -> bool {
        let links = self.table.get(conn).and_then(|connection| connection.links.as_ref());
        links.is_some_and(|links| links.listeners.count > 0)
    }

    /// A connection was given this content. Operators see it at once: some SDKs say what they have
    /// only when they listen again, minutes later.
    pub(crate) fn has_read(&mut self, conn: ConnKey, key: &ConfigKey, md5: Option<Md5>) {
        // A query need not replace the copy that an unverified listener has reported.
        if let Some(index) = self.listeners.find(conn.slot, key)
            && self.listeners.records[index].flags & UNVERIFIED == 0
        {
            self.listeners.records[index].confirm(md5);
        }
    }

    /// A listener's copy is current, as after a gray release for other clients. It will not query,
    /// so its notification no longer counts against the push window.
    pub(crate) fn cancel_charge(&mut self, conn: ConnKey, key: &ConfigKey) {
        if self.listeners.window.has_charges()
            && let Some(index) = self.listeners.find(conn.slot, key)
            && self.listeners.is_paced(index)
        {
            self.listeners.window.cancel(index, &self.settings.push_window);
        }
    }

    /// Removes the listener for one config.
    pub(crate) fn unlisten(&mut self, conn: ConnKey, key: &ConfigKey) {
        if let Some(index) = self.listeners.find(conn.slot, key)
            && let Some(connection) = self.table.get_mut(conn)
            && let Some(links) = &mut connection.links
        {
            self.listeners.remove(index, &mut links.listeners);
        }
    }

    /// The connection was closed: removes all its listeners.
    pub(crate) fn unlisten_all(&mut self, mut list: List) {
        while list.first != END {
            self.listeners.remove(list.first, &mut list);
        }
    }
}
