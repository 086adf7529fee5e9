//! The services that this core's streams watch. Each is watched and encoded once, whatever the
//! number of streams, and dropped with the last of them.

use super::limits::{AGAIN, SERVICES_PER_CORE_MAX};
use super::names::Names;
use super::service_state::ServiceState;
use super::signal::Signal;
use ahash::RandomState;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::{Task, sleep, spawn};
use nacre_shards::key::ServiceKey;
use nacre_shards::message::answer::{Answer, Reason};
use nacre_shards::message::call::{Call, Name};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};

/// The watched services of one core.
pub struct Services {
    shard_client: ShardClient,
    names: Names,
    followed: RefCell<HashMap<ServiceKey, Weak<Service>, RandomState>>,
    /// The last assigned id.
    latest: Cell<u64>,
}

/// A watched service.
pub struct Service {
    /// Identifies the service in change notifications. Never reused.
    pub id: u64,
    pub key: ServiceKey,
    /// The text of the key.
    text: Rc<str>,
    /// `None` until the owner core has responded.
    state: RefCell<Option<Rc<ServiceState>>>,
    /// Its name is not a valid service name.
    is_impossible: Cell<bool>,
    /// The revision of the first state, which is also a timestamp (Unix ms).
    since: Cell<u64>,
    streams: RefCell<Vec<Weak<Signal>>>,
    /// Dropping it cancels the watch task.
    task: RefCell<Option<Task<()>>>,
    home: Weak<Services>,
}

/// [`SERVICES_PER_CORE_MAX`] is reached.
#[derive(Debug)]
pub struct Full;

impl Services {
    pub fn new(shard_client: ShardClient, names: Names) -> Rc<Self> {
        let (followed, latest) = Default::default();
        Rc::new(Self { shard_client, names, followed, latest })
    }

    pub fn len(&self) -> usize {
        self.followed.borrow().len()
    }

    /// Returns a service, which is watched as long as a reference to it exists.
    pub fn follow(self: &Rc<Self>, key: &ServiceKey) -> Result<Rc<Service>, Full> {
        match self.known(key) {
            Some(service) => Ok(service),
            None if self.len() >= SERVICES_PER_CORE_MAX => Err(Full),
            None => Ok(self.begin(key)),
        }
    }

    /// Wakes every stream that watches a service.
    pub fn wake_streams(&self) {
        let services: Vec<_> = self.followed.borrow().values().filter_map(Weak::upgrade).collect();
        services.iter().for_each(|service| service.tell());
    }

    /// Returns a service if it is already watched.
    pub fn known(&self, key: &ServiceKey) -> Option<Rc<Service>> {
        self.followed.borrow().get(key).and_then(Weak::upgrade)
    }

    fn begin(self: &Rc<Self>, key: &ServiceKey) -> Rc<Service> {
        self.latest.set(self.latest.get() + 1);
        let service = Rc::new(Service {
            id: self.latest.get(),
            key: key.clone(),
            text: key.text().into(),
            state: RefCell::default(),
            is_impossible: Cell::new(false),
            since: Cell::new(0),
            streams: RefCell::default(),
            task: RefCell::default(),
            home: Rc::downgrade(self),
        });
        self.followed.borrow_mut().insert(key.clone(), Rc::downgrade(&service));
        let task = follow(self.shard_client.clone(), self.names.clone(), Rc::downgrade(&service));
        *service.task.borrow_mut() = Some(spawn(task));
        service
    }
}

impl Service {
    pub fn state(&self) -> Option<Rc<ServiceState>> {
        self.state.borrow().clone()
    }

    pub fn is_impossible(&self) -> bool {
        self.is_impossible.get()
    }

    /// When it was first seen, Unix ms.
    pub fn since(&self) -> u64 {
        self.since.get()
    }

    /// Interns a resource name of this service: the usual names share one allocation among all
    /// streams.
    pub fn shared(&self, name: &str) -> Rc<str> {
        let state = self.state.borrow();
        let names = [Some(&self.text), state.as_ref().map(|state| &state.cluster_name)];
        let known = names.into_iter().flatten().find(|known| ***known == *name);
        known.map_or_else(|| name.into(), Rc::clone)
    }

    /// Subscribes a stream to changes.
    pub fn join(&self, signal: &Rc<Signal>) {
        let mut streams = self.streams.borrow_mut();
        if streams.len() == streams.capacity() {
            // Streams that have ended do not unsubscribe.
            streams.retain(|signal| signal.strong_count() > 0);
        }
        streams.push(Rc::downgrade(signal));
    }

    /// Unsubscribes a stream that stays open. A stream that ends need not call this.
    pub fn leave(&self, signal: &Rc<Signal>) {
        let mut streams = self.streams.borrow_mut();
        let is_same = |known: &Weak<Signal>| std::ptr::eq(known.as_ptr(), Rc::as_ptr(signal));
        if let Some(at) = streams.iter().position(is_same) {
            streams.swap_remove(at);
        }
    }

    fn tell(&self) {
        for signal in self.streams.borrow().iter().filter_map(Weak::upgrade) {
            signal.service_changed(self.id);
        }
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        if let Some(home) = self.home.upgrade() {
            home.followed.borrow_mut().remove(&self.key);
        }
    }
}

/// Keeps the state of a service up to date until it is no longer watched.
async fn follow(shard_client: ShardClient, names: Names, service: Weak<Service>) {
    let Some(key) = service.upgrade().map(|service| service.key.clone()) else { return };
    let name = Name {
        namespace: key.namespace().to_owned(),
        group: key.group().to_owned(),
        service: key.service().to_owned(),
    };
    let mut after = 0;
    loop {
        let call = Call::Follow { name: name.clone(), after };
        let answer = shard_client.ask_held(call, Call::Unfollow).await;
        let Some(service) = service.upgrade() else { return };
        match answer {
            Answer::View(view) => {
                after = view.revision;
                let earlier = service.state();
                let state = ServiceState::new(&key, view, &names, earlier.as_deref());
                if service.since.get() == 0 {
                    service.since.set(state.revision());
                }
                *service.state.borrow_mut() = Some(Rc::new(state));
                service.tell();
            }
            Answer::Refused(refused) if refused.reason == Reason::Invalid => {
                service.is_impossible.set(true);
                return service.tell();
            }
            _ => {
                drop(service);
                sleep(AGAIN).await;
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
    fn a_core_follows_so_many_services_and_forgets_them_with_their_streams() {
        let waker = Arc::new(CoreWaker::new(event_fd().expect("a descriptor")));
        let run = executor::run(async {
            let services = Services::new(ShardClient::new(waker), Names::new("nacos"));
            let follow = |number: usize| {
                services.follow(&ServiceKey::new("public", "g", &number.to_string()).unwrap())
            };
            let all: Result<Vec<_>, Full> = (0..SERVICES_PER_CORE_MAX).map(follow).collect();
            let all = all.expect("there is room");
            assert!(follow(SERVICES_PER_CORE_MAX).is_err(), "one too many");
            assert!(follow(0).is_ok(), "one that is followed already");
            drop(all);
            assert_eq!(services.len(), 0);
        });
        run.expect("an executor");
    }
}
