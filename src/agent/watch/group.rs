//! Polls a group's service names, watches each service, and stores all instances as one list.

use super::{Watch, service};
use crate::client::Connection;
use crate::client::grpc::CallError;
use crate::limits::WATCHES_MAX;
use crate::report::{Component, Limit};
use crate::store::{self, Entry, Instance, Key, Slot, Source};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

/// Service names are polled, because the server has no stream for them.
const LIST_INTERVAL: Duration = Duration::from_secs(2);

struct GroupWatch {
    watch: Watch,
    members: RefCell<BTreeMap<String, Member>>,
    /// Whether the server's list of service names has been applied; until then some may be missing.
    is_complete: Cell<bool>,
}

struct Member {
    slot: Slot<Vec<Instance>>,
    task: JoinHandle<()>,
}

impl Drop for Member {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(super) async fn watch_group(watch: Watch) {
    let group = GroupWatch { watch, members: RefCell::default(), is_complete: Cell::new(false) };
    let (watch, store) = (&group.watch, &group.watch.context.store);
    let cached = store::get(&store.services[&watch.key]).unwrap_or_default();
    for instances in cached.chunk_by(|a, b| a.service == b.service).take(group.remaining_watches())
    {
        let entry = Entry { value: Rc::new(instances.to_vec()), source: Source::Cache };
        group.add_member(instances[0].service.clone(), Some(entry));
    }
    let poll = async |connection: &Connection| -> Result<(), CallError> {
        group.set_names(service::list_names(watch, connection, 1).await?);
        loop {
            sleep(LIST_INTERVAL).await;
            group.set_names(service::list_names(watch, connection, 1).await?);
            group.confirm_cached();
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
    fn remaining_watches(&self) -> usize {
        WATCHES_MAX.saturating_sub(self.watch.context.store.watches.get())
    }

    fn add_member(&self, name: String, entry: Option<Entry<Vec<Instance>>>) {
        let key = Key { group: self.watch.key.group.clone(), name: name.clone() };
        let (watch, slot) =
            (Watch::new(&self.watch.context, Component::Service, &key), Slot::new(entry));
        let task = spawn_local(service::watch_service(watch, slot.clone()));
        self.members.borrow_mut().insert(name, Member { slot, task });
    }

    fn set_names(&self, mut names: Vec<String>) {
        // Keep a service missing from the name list until its own watch reports no instances.
        self.members.borrow_mut().retain(|name, member| {
            names.contains(name) || store::get(&member.slot).is_some_and(|list| !list.is_empty())
        });
        names.retain(|name| !self.members.borrow().contains_key(name));
        if names.len() > self.remaining_watches() {
            self.watch.context.report.count_limit(Limit::Watches);
            return self.watch.report_failure(format!(
                "the group has too many services: an agent watches at most {WATCHES_MAX} configs \
                 and services"
            ));
        }
        names.into_iter().for_each(|name| self.add_member(name, None));
        self.watch.mark_live();
        if !self.is_complete.replace(true) {
            self.store_merged_list();
        }
    }

    /// Marks the lists that still come from the cache as confirmed. A newly started server
    /// withholds empty lists, and one such service must not delay the updates of the others.
    fn confirm_cached(&self) {
        for Member { slot, .. } in self.members.borrow().values() {
            if let (Some(Source::Cache), Some(list)) = (store::source(slot), store::get(slot)) {
                self.watch.context.store.update(slot, list.to_vec(), Source::Confirmed);
            }
        }
    }

    /// Stores the merged instance list of the group's services. The first update waits for all of
    /// them. After the merged list is confirmed, services that are still unconfirmed are left out.
    fn store_merged_list(&self) {
        let (store, members) = (&self.watch.context.store, self.members.borrow());
        let slot = &store.services[&self.watch.key];
        let sources = members.values().map(|member| store::source(&member.slot));
        let source = match store::source(slot) {
            Some(Source::Confirmed) => Some(Source::Confirmed),
            _ if self.is_complete.get() => sources.min().unwrap_or(Some(Source::Confirmed)),
            _ => None,
        };
        if let Some(source) = source.filter(|source| *source != Source::Cache) {
            let mut all = Vec::new();
            for (name, member) in
                members.iter().filter(|it| store::source(&it.1.slot) >= Some(source))
            {
                let named = |it: &Instance| Instance { service: name.clone(), ..it.clone() };
                all.extend(store::get(&member.slot).unwrap_or_default().iter().map(named));
            }
            store.update(slot, all, source);
        }
    }
}
