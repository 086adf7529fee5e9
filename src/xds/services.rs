//! The services that xDS streams on this core watch. Streams share one watch and encoding of each.

use super::limits::{RETRY_DELAY, SERVICES_PER_CORE_MAX};
use super::names::ResourceNames;
use super::service_state::ServiceState;
use super::signal::ChangeSignal;
use ahash::RandomState;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::{Task, sleep, spawn};
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{Call, RawName};
use nacre_shards::message::result::{CallResult, ErrorKind};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};

pub struct ServiceCache {
    shard_client: ShardClient,
    names: ResourceNames,
    watched: RefCell<HashMap<ServiceKey, Weak<WatchedService>, RandomState>>,
    last_id: Cell<u64>,
}

pub struct WatchedService {
    /// Identifies the service in change notifications. Never reused.
    pub id: u64,
    pub key: ServiceKey,
    key_text: Rc<str>,
    /// The service's latest state; `None` until the core that owns the service has responded.
    state: RefCell<Option<Rc<ServiceState>>>,
    /// Set if the shard rejected the service name as invalid.
    is_invalid: Cell<bool>,
    /// The first revision received for the service; a revision is also a time in Unix ms.
    first_seen_ms: Cell<u64>,
    /// Whether the service was reported for getting no `ServiceEntry`.
    pub is_omission_reported: Cell<bool>,
    streams: RefCell<Vec<Weak<ChangeSignal>>>,
    /// The watch task, which is cancelled on drop.
    task: RefCell<Option<Task<()>>>,
    cache: Weak<ServiceCache>,
}

#[derive(Debug)]
pub struct TooManyServicesError;

impl ServiceCache {
    pub fn new(shard_client: ShardClient, names: ResourceNames) -> Rc<Self> {
        let (watched, last_id) = Default::default();
        Rc::new(Self { shard_client, names, watched, last_id })
    }

    pub fn len(&self) -> usize {
        self.watched.borrow().len()
    }

    /// Starts or joins the watch of a service. The watch ends when the last `Rc` is dropped.
    pub fn watch(
        self: &Rc<Self>,
        key: &ServiceKey,
    ) -> Result<Rc<WatchedService>, TooManyServicesError> {
        match self.get(key) {
            Some(service) => Ok(service),
            None if self.len() >= SERVICES_PER_CORE_MAX => Err(TooManyServicesError),
            None => Ok(self.start_watch(key)),
        }
    }

    pub fn wake_all_streams(&self) {
        let services: Vec<_> = self.watched.borrow().values().filter_map(Weak::upgrade).collect();
        services.iter().for_each(|service| service.notify_streams_of_change());
    }

    pub fn get(&self, key: &ServiceKey) -> Option<Rc<WatchedService>> {
        self.watched.borrow().get(key).and_then(Weak::upgrade)
    }

    fn start_watch(self: &Rc<Self>, key: &ServiceKey) -> Rc<WatchedService> {
        self.last_id.set(self.last_id.get() + 1);
        let service = Rc::new(WatchedService {
            id: self.last_id.get(),
            key: key.clone(),
            key_text: key.text().into(),
            state: RefCell::default(),
            is_invalid: Cell::new(false),
            first_seen_ms: Cell::new(0),
            is_omission_reported: Cell::new(false),
            streams: RefCell::default(),
            task: RefCell::default(),
            cache: Rc::downgrade(self),
        });
        self.watched.borrow_mut().insert(key.clone(), Rc::downgrade(&service));
        let task =
            watch_loop(self.shard_client.clone(), self.names.clone(), Rc::downgrade(&service));
        *service.task.borrow_mut() = Some(spawn(task));
        service
    }
}

impl WatchedService {
    pub fn state(&self) -> Option<Rc<ServiceState>> {
        self.state.borrow().clone()
    }

    pub fn has_invalid_name(&self) -> bool {
        self.is_invalid.get()
    }

    pub fn first_seen_ms(&self) -> u64 {
        self.first_seen_ms.get()
    }

    /// Interns a resource name, so that streams share one allocation of the common names.
    pub fn intern_name(&self, name: &str) -> Rc<str> {
        let state = self.state.borrow();
        let names = [Some(&self.key_text), state.as_ref().map(|state| &state.cluster_name)];
        let it = names.into_iter().flatten().find(|it| ***it == *name);
        it.map_or_else(|| name.into(), Rc::clone)
    }

    pub fn subscribe(&self, signal: &Rc<ChangeSignal>) {
        let mut streams = self.streams.borrow_mut();
        if streams.len() == streams.capacity() {
            // Remove ended streams here, because they do not unsubscribe.
            streams.retain(|signal| signal.strong_count() > 0);
        }
        streams.push(Rc::downgrade(signal));
    }

    /// Unsubscribes an open xDS stream from this service. A stream that ends need not call this.
    pub fn unsubscribe(&self, signal: &Rc<ChangeSignal>) {
        let mut streams = self.streams.borrow_mut();
        let is_same = |it: &Weak<ChangeSignal>| std::ptr::eq(it.as_ptr(), Rc::as_ptr(signal));
        if let Some(at) = streams.iter().position(is_same) {
            streams.swap_remove(at);
        }
    }

    fn notify_streams_of_change(&self) {
        for signal in self.streams.borrow().iter().filter_map(Weak::upgrade) {
            signal.notify_service_changed(self.id);
        }
    }
}

impl Drop for WatchedService {
    fn drop(&mut self) {
        if let Some(cache) = self.cache.upgrade() {
            cache.watched.borrow_mut().remove(&self.key);
        }
    }
}

async fn watch_loop(
    shard_client: ShardClient,
    names: ResourceNames,
    service: Weak<WatchedService>,
) {
    let Some(key) = service.upgrade().map(|service| service.key.clone()) else { return };
    let mut after = 0;
    loop {
        let call =
            Call::Watch { name: RawName::from_key(&key), after, merges: true, is_consumer: true };
        let response = shard_client.call_cancellable(call, Call::CancelWatch).await;
        let Some(service) = service.upgrade() else { return };
        match response {
            CallResult::View(view) => {
                let has_changed = view.content_revision > after;
                after = view.revision;
                let earlier = service.state();
                let state = ServiceState::new(&key, view, &names, earlier.as_deref());
                if service.first_seen_ms.get() == 0 {
                    service.first_seen_ms.set(state.revision());
                }
                *service.state.borrow_mut() = Some(Rc::new(state));
                if has_changed {
                    service.notify_streams_of_change();
                }
            }
            CallResult::Rejected(rejection) if rejection.reason == ErrorKind::Invalid => {
                service.is_invalid.set(true);
                return service.notify_streams_of_change();
            }
            _ => {
                drop(service);
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_runtime::channels::CoreWaker;
    use nacre_runtime::engine::event_fd;
    use nacre_runtime::executor;
    use std::sync::Arc;

    #[test]
    fn watched_services_are_limited_and_released_on_drop() {
        let waker = Arc::new(CoreWaker::new(event_fd().expect("a descriptor")));
        let run = executor::run(async {
            let services = ServiceCache::new(ShardClient::new(waker), ResourceNames::new("nacos"));
            let watch = |number: usize| {
                services.watch(&ServiceKey::new("public", "g", &number.to_string()).unwrap())
            };
            let all: Result<Vec<_>, TooManyServicesError> =
                (0..SERVICES_PER_CORE_MAX).map(watch).collect();
            let all = all.expect("within the limit");
            assert!(watch(SERVICES_PER_CORE_MAX).is_err(), "one too many");
            assert!(watch(0).is_ok(), "already watched");
            drop(all);
            assert_eq!(services.len(), 0);
        });
        run.expect("an executor");
    }
}
