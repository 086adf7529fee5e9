//! The services that this core's gRPC streams watch. All streams of a service share one watch.

use super::RpcResult;
use super::deltas::DeltaLogs;
use super::error::RpcError;
use ahash::RandomState;
use nacre_node::reactor::limits::SUBSCRIBED_SERVICES_MAX;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_runtime::executor::{Task, spawn};
use nacre_shards::containers::slab::Slab;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{Call, RawName};
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::view::View;
use nacre_transport::grpc::Status;
use std::cell::RefCell;
use std::collections::HashMap;
use std::future::Future;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

pub struct ServiceFeeds {
    shard_client: ShardClient,
    /// The feeds by service, and by whether they merge changes.
    watched: RefCell<HashMap<(ServiceKey, bool), Weak<Feed>, RandomState>>,
}

pub struct Feed {
    key: ServiceKey,
    merges: bool,
    /// The service's latest state; `None` until the owner core has replied. An error is final.
    latest: RefCell<Option<Result<Arc<View>, CallError>>>,
    wakers: RefCell<Slab<Waker>>,
    /// The task that watches the service. Dropping it cancels the watch.
    task: RefCell<Option<Task<()>>>,
    feeds: Weak<ServiceFeeds>,
    pub delta_logs: DeltaLogs,
}

impl ServiceFeeds {
    pub fn new(shard_client: ShardClient) -> Rc<Self> {
        Rc::new(Self { shard_client, watched: RefCell::default() })
    }

    pub fn fail_all_streams(&self, rejection: &CallError) {
        let feeds: Vec<_> = self.watched.borrow().values().filter_map(Weak::upgrade).collect();
        feeds.iter().for_each(|feed| feed.publish(Err(rejection.clone())));
    }

    /// Gets or creates a service's feed. Fails if [`SUBSCRIBED_SERVICES_MAX`] others are watched.
    /// If it `merges`, rapid changes of a large list arrive as one.
    pub fn get_or_create_feed(
        self: &Rc<Self>,
        key: ServiceKey,
        merges: bool,
    ) -> RpcResult<Rc<Feed>> {
        let existing = self.watched.borrow().get(&(key.clone(), merges)).and_then(Weak::upgrade);
        if let Some(feed) = existing.filter(|feed| !feed.has_ended()) {
            return Ok(feed);
        }
        if self.watched.borrow().len() >= SUBSCRIBED_SERVICES_MAX {
            let text =
                format!("this core is limited to {SUBSCRIBED_SERVICES_MAX} watched services");
            return Err(RpcError::new(Status::ResourceExhausted, text));
        }
        let feed = Rc::new(Feed {
            key: key.clone(),
            merges,
            latest: RefCell::default(),
            wakers: RefCell::default(),
            task: RefCell::default(),
            feeds: Rc::downgrade(self),
            delta_logs: DeltaLogs::default(),
        });
        self.watched.borrow_mut().insert((key, merges), Rc::downgrade(&feed));
        let task = spawn(run_feed(self.shard_client.clone(), Rc::downgrade(&feed)));
        *feed.task.borrow_mut() = Some(task);
        Ok(feed)
    }
}

impl Feed {
    pub fn key(&self) -> &ServiceKey {
        &self.key
    }

    pub fn next_view(&self, after: u64) -> NextView<'_> {
        NextView { feed: self, after, waker_key: None }
    }

    /// Returns `None` until the core that owns the service has responded.
    pub fn latest_view(&self) -> Result<Option<Arc<View>>, CallError> {
        self.latest.borrow().clone().transpose()
    }

    fn has_ended(&self) -> bool {
        matches!(&*self.latest.borrow(), Some(Err(_)))
    }

    fn publish(&self, update: Result<Arc<View>, CallError>) {
        *self.latest.borrow_mut() = Some(update);
        self.wakers.borrow().iter().for_each(|(_, waker)| waker.wake_by_ref());
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        let Some(feeds) = self.feeds.upgrade() else { return };
        let mut watched = feeds.watched.borrow_mut();
        let key = (self.key.clone(), self.merges);
        // Remove only a dead entry: after an error, a live feed may have replaced this one.
        if watched.get(&key).is_some_and(|feed| feed.strong_count() == 0) {
            watched.remove(&key);
        }
    }
}

pub struct NextView<'a> {
    feed: &'a Feed,
    after: u64,
    waker_key: Option<u32>,
}

impl Future for NextView<'_> {
    type Output = Result<Arc<View>, CallError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &*self.feed.latest.borrow() {
            Some(Ok(view)) if view.content_revision <= self.after => {}
            Some(result) => return Poll::Ready(result.clone()),
            None => {}
        }
        let mut wakers = self.feed.wakers.borrow_mut();
        match self.waker_key.and_then(|key| wakers.get_mut(key)) {
            Some(waker) => waker.clone_from(cx.waker()),
            None => self.waker_key = Some(wakers.insert(cx.waker().clone())),
        }
        Poll::Pending
    }
}

impl Drop for NextView<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.waker_key {
            self.feed.wakers.borrow_mut().remove(key);
        }
    }
}

/// Keeps a feed up to date until it is dropped or the watch is rejected.
async fn run_feed(shard_client: ShardClient, feed: Weak<Feed>) {
    let Some((key, merges)) = feed.upgrade().map(|feed| (feed.key.clone(), feed.merges)) else {
        return;
    };
    let mut after = 0;
    loop {
        let call = Call::Watch { name: RawName::from_key(&key), after, merges, is_consumer: true };
        let reply = shard_client.call_cancellable(call, Call::CancelWatch).await;
        let Some(feed) = feed.upgrade() else { return };
        let update = match reply {
            CallResult::View(view) => Ok(view),
            CallResult::Rejected(rejection) => Err(rejection),
            other => {
                debug_assert!(false, "unexpected reply: {other:?}");
                Err(CallError::new(
                    ErrorKind::Failed,
                    nacre_proto::code::Code::ServerError,
                    "a wrong answer",
                ))
            }
        };
        let revision = update.as_ref().ok().map(|view| view.revision);
        feed.publish(update);
        match revision {
            Some(revision) => after = revision,
            None => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::poll_once;
    use nacre_runtime::channels::CoreWaker;
    use nacre_runtime::engine::event_fd;
    use nacre_runtime::executor;

    #[test]
    fn feed_is_shared_and_dropped_with_its_last_stream() {
        let waker = Arc::new(CoreWaker::new(event_fd().expect("a descriptor")));
        let shard_client = ShardClient::new(waker);
        let run = executor::run(async {
            let feeds = ServiceFeeds::new(shard_client.clone());
            let key = |number: usize| ServiceKey::new("public", "g", &number.to_string()).unwrap();
            let subscribe = |number| feeds.get_or_create_feed(key(number), true);
            let all: RpcResult<Vec<_>> = (0..SUBSCRIBED_SERVICES_MAX).map(subscribe).collect();
            let all = all.expect("below the limit");
            let error = subscribe(SUBSCRIBED_SERVICES_MAX).err().expect("one too many");
            assert_eq!(error.status, Status::ResourceExhausted);
            let again = subscribe(0).expect("the service is already watched");
            assert!(Rc::ptr_eq(&all[0], &again));
            drop(all);
            assert_eq!(feeds.watched.borrow().len(), 1);
            assert!(poll_once(again.next_view(0)).await.is_none(), "the owner has not answered");
            assert!(again.wakers.borrow().is_empty(), "dropped waiter is removed");
            executor::yield_now().await;
            let Some((ticket, Call::Watch { .. })) = shard_client.take_call() else {
                panic!("expected a watch call");
            };
            shard_client.complete(ticket, CallResult::Rejected(CallError::busy("later")));
            executor::yield_now().await;
            assert!(again.next_view(0).await.is_err());
            let next = subscribe(0).expect("retry succeeds");
            assert!(!Rc::ptr_eq(&again, &next));
            feeds.fail_all_streams(&CallError::busy("incomplete"));
            assert!(next.next_view(0).await.is_err());
        });
        run.expect("an executor");
    }
}
