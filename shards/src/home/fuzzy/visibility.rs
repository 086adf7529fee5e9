//! Keeps the names of private AI resources out of other users' fuzzy watches.
//!
//! A connection tracks each watched name that could be private, and whether its client knows it. A
//! resource that becomes private or public then reaches the client as a deletion or an addition.

use crate::auth::private::may_be_private;
use crate::home::conns::MustClose;
use crate::home::context::Context;
use crate::home::fuzzy::{FuzzyModule, FuzzyWatches, Services, watches_mut};
use crate::key::{ConnKey, ServiceKey};
use crate::naming::fuzzy::{NameChange, Watch};
use std::collections::BTreeSet;

/// Maximum possibly private names tracked per connection. If an untracked name becomes public, the
/// client receives it only with its next watch request.
pub(crate) const TRACKED_NAMES_MAX: usize = 4_096;

/// Checking this many names costs about as much as one push.
const NAMES_PER_PUSH: usize = 16;

/// Returns whether a fuzzy watcher may be told of this change, and tracks which names it has seen.
pub(crate) fn may_disclose<M: FuzzyModule>(
    cx: &mut Context,
    slot: u32,
    name: &M::Name,
    change: NameChange,
) -> bool {
    if !M::may_be_hidden(cx, slot, name) {
        return true;
    }
    let is_visible = M::is_visible(cx, slot, name);
    let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot) else { return false };
    if change == NameChange::Deleted {
        return fuzzy.disclosed_by_name.remove(name) == Some(true);
    }
    if is_visible || fuzzy.disclosed_by_name.len() < TRACKED_NAMES_MAX {
        *fuzzy.disclosed_by_name.entry(name.clone()).or_default() |= is_visible;
    } else {
        cx.env.counters.rejections.fuzzy_watches += 1;
    }
    is_visible
}

/// Removes services hidden from the user from a watch request's reply, as if they did not exist.
/// The reply lists every name that could be private, even if the client already knows it.
pub(crate) fn remove_hidden_services(
    cx: &mut Context,
    conn: ConnKey,
    watch: &Watch,
    differences: &mut Vec<(ServiceKey, NameChange)>,
) {
    let is_watched = cx.conns.get(conn).is_some()
        && watches_mut::<Services>(&mut cx.conns, conn.slot)
            .is_some_and(|it| it.watch_index(&watch.pattern).is_some());
    if !is_watched {
        return differences.clear();
    }
    let known: BTreeSet<&str> = watch.known.iter().map(|key| &**key).collect();
    differences.retain_mut(|(name, change)| {
        if *change == NameChange::Deleted || !may_be_private(name) {
            return true;
        }
        let is_visible = may_disclose::<Services>(cx, conn.slot, name, *change);
        *change = visibility_change(is_visible);
        is_visible != known.contains(name.text())
    });
}

fn visibility_change(is_visible: bool) -> NameChange {
    if is_visible { NameChange::Added } else { NameChange::Deleted }
}

impl<M: FuzzyModule> FuzzyWatches<M> {
    /// Schedules [`Self::update_visibility`], after users or AI resource visibility have changed.
    pub(crate) fn recheck_visibility(&mut self, cx: &mut Context) {
        for slot in self.patterns.watcher_slots() {
            if let Some(fuzzy) = watches_mut::<M>(&mut cx.conns, slot)
                && !fuzzy.disclosed_by_name.is_empty()
            {
                fuzzy.needs_recheck = true;
                self.queue_for_sending(cx, slot);
            }
        }
    }

    /// Notifies a fuzzy watcher of each name that has become hidden from it or visible to it.
    pub(super) fn update_visibility(
        &mut self,
        cx: &mut Context,
        slot: u32,
        left: &mut usize,
        now_ms: u64,
    ) -> Result<(), MustClose> {
        let fuzzy = watches_mut::<M>(&mut cx.conns, slot).filter(|it| it.needs_recheck);
        let Some(mut disclosed_by_name) = fuzzy.map(|it| std::mem::take(&mut it.disclosed_by_name))
        else {
            return Ok(());
        };
        *left = left.saturating_sub(disclosed_by_name.len().div_ceil(NAMES_PER_PUSH));
        let mut changes = Vec::new();
        for (name, is_disclosed) in &mut disclosed_by_name {
            let is_visible = M::is_visible(cx, slot, name) && !M::is_deleted(cx, name);
            if std::mem::replace(is_disclosed, is_visible) != is_visible {
                changes.push((name.clone(), visibility_change(is_visible)));
            }
        }
        let fuzzy = watches_mut::<M>(&mut cx.conns, slot).expect("found above");
        (fuzzy.disclosed_by_name, fuzzy.needs_recheck) = (disclosed_by_name, false);
        for (name, change) in changes {
            fuzzy.queue_change(&name, change, now_ms);
        }
        self.close_on_overflow(cx, slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::home::fixture::Fixture;
    use crate::message::Message;
    use crate::settings::Settings;

    #[test]
    fn tracked_hidden_names_are_bounded_and_cleared_on_unwatch() {
        let (mut core, pattern) = (Fixture::new(Settings::default()), "public>>*>>*");
        let conn = core.connect_client(1);
        core.handle(Message::SubscriberIdentity { conn, user: &"eve".into() });
        let (cx, watches) = (&mut core.home.cx, &mut core.home.service_watches);
        assert!(watches.watch(cx, conn, pattern).is_ok());
        for number in 0..=TRACKED_NAMES_MAX {
            let name = ServiceKey::from_valid("public", "mcp-endpoints", &format!("m::{number}"));
            assert!(!may_disclose::<Services>(cx, conn.slot, &name, NameChange::Added));
        }
        assert_eq!(cx.env.counters.rejections.fuzzy_watches, 1);
        watches.unwatch(cx, conn, pattern);
        assert!(
            watches_mut::<Services>(&mut cx.conns, conn.slot).unwrap().disclosed_by_name.is_empty()
        );
    }
}
