//! Polls a group's service names, watches each service, and stores all instances as one list.

use super::{WatchState, service};
use crate::client::Connection;
use crate::client::grpc::CallError;
use crate::limits::WATCHES_MAX;
use crate::report::{Component, Limit};
use crate::store::{self, Instance, Key, Origin, Slot, SourcedValue};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

/// Service names are polled, because the server has no stream for them.
const LIST_INTERVAL: Duration = Duration::from_secs(2);

struct GroupWatch {
    watch: WatchState,
    members: RefCell<BTreeMap<String, WatchedService>>,
    /// Whether the server's list of service names has been applied; until then some may be missing.
    is_complete: Cell<bool>,
}

struct WatchedService {
    slot: Slot<Vec<Instance>>,
    task: JoinHandle<()>,
}

impl Drop for WatchedService {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(super) async fn watch_group(watch: WatchState) {
    let group = GroupWatch { watch, members: RefCell::default(), is_complete: Cell::new(false) };
    let (watch, store) = (&group.watch, &group.watch.context.store);
    let cached = store::slot_value(&store.services[&watch.key]).unwrap_or_default();
    for instances in
        cached.chunk_by(|a, b| a.service == b.service).take(group.remaining_watch_capacity())
    {
        let entry = SourcedValue { value: Rc::new(instances.to_vec()), source: Origin::Cache };
        group.add_service(instances[0].service.clone(), Some(entry));
    }
    let poll = async |connection: &Connection| -> Result<(), CallError> {
        group.set_service_names(service::list_service_names(watch, connection, 1).await?);
        loop {
            sleep(LIST_INTERVAL).await;
            group.set_service_names(service::list_service_names(watch, connection, 1).await?);
            group.confirm_cached_lists();
        }
    };
    let merge = async {
        let mut changes = store.changes.subscribe();
        while changes.changed().await.is_ok() {
            group.store_merged_list();
        }
    };
    tokio::join!(watch.run_with_retries(poll), merge);
}

impl GroupWatch {
    fn remaining_watch_capacity(&self) -> usize {
        WATCHES_MAX.saturating_sub(self.watch.context.store.watches.get())
    }

    fn add_service(&self, name: String, entry: Option<SourcedValue<Vec<Instance>>>) {
        let key = Key { group: self.watch.key.group.clone(), name: name.clone() };
        let (watch, slot) =
            (WatchState::new(&self.watch.context, Component::Service, &key), Slot::new(entry));
        let task = spawn_local(service::watch_service(watch, slot.clone()));
        self.members.borrow_mut().insert(name, WatchedService { slot, task });
    }

    fn set_service_names(&self, mut names: Vec<String>) {
        // Keep a service missing from the name list until its own watch reports no instances.
        self.members.borrow_mut().retain(|name, member| {
            names.contains(name)
                || store::slot_value(&member.slot).is_some_and(|list| !list.is_empty())
        });
        names.retain(|name| !self.members.borrow().contains_key(name));
        if names.len() > self.remaining_watch_capacity() {
            self.watch.context.report.count_limit(Limit::Watches);
            return self.watch.report_failure(format!(
                "the group has too many services: an agent watches at most {WATCHES_MAX} configs \
                 and services"
            ));
        }
        names.into_iter().for_each(|name| self.add_service(name, None));
        self.watch.mark_live();
        if !self.is_complete.replace(true) {
            self.store_merged_list();
        }
    }

    /// Marks the lists that still come from the cache as confirmed. A newly started server
    /// withholds empty lists, and one such service must not delay the updates of the others.
    fn confirm_cached_lists(&self) {
        for WatchedService { slot, .. } in self.members.borrow().values() {
            if let (Some(Origin::Cache), Some(list)) =
                (store::value_source(slot), store::slot_value(slot))
            {
                self.watch.context.store.update(slot, list.to_vec(), Origin::Confirmed);
            }
        }
    }

    /// Stores the merged instance list of the group's services. The first update waits for all of
    /// them. After the merged list is confirmed, services that are still unconfirmed are left out.
    fn store_merged_list(&self) {
        let (store, members) = (&self.watch.context.store, self.members.borrow());
        let slot = &store.services[&self.watch.key];
        let sources = members.values().map(|member| store::value_source(&member.slot));
        let source = match store::value_source(slot) {
            Some(Origin::Confirmed) => Some(Origin::Confirmed),
            _ if self.is_complete.get() => sources.min().unwrap_or(Some(Origin::Confirmed)),
            _ => None,
        };
        if let Some(source) = source.filter(|source| *source != Origin::Cache) {
            let mut all = Vec::new();
            for (name, member) in
                members.iter().filter(|it| store::value_source(&it.1.slot) >= Some(source))
            {
                let named = |it: &Instance| Instance { service: name.clone(), ..it.clone() };
                all.extend(store::slot_value(&member.slot).unwrap_or_default().iter().map(named));
            }
            store.update(slot, all, source);
        }
    }
}
