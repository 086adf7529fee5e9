//! One thread's epoll instance, with the file descriptors that the thread's tasks wait for.

use super::tasks::RemoteWakeups;
use super::{LocalExecutor, current};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

pub use rustix::event::epoll::EventFlags;

/// Maximum events per `epoll_wait` call. The next poll fetches the rest.
const EVENTS_PER_POLL: usize = 256;

/// The epoll token of the eventfd that other threads write to wake this one.
const CORE_WAKER: u64 = 0;

pub trait EventListener {
    /// Called on the thread that watches the descriptor.
    fn on_event(&self, flags: EventFlags);
}

pub(super) struct Polled {
    /// More events may be pending.
    pub is_full: bool,
    /// The executor's own eventfd was among the events.
    pub has_wake_up: bool,
}

pub(super) struct Poller {
    epoll: OwnedFd,
    listeners: RefCell<HashMap<u64, Rc<dyn EventListener>, ahash::RandomState>>,
    next_id: Cell<u64>,
    events: RefCell<Vec<epoll::Event>>,
}

impl Poller {
    pub fn new(remote: &Arc<RemoteWakeups>) -> io::Result<Self> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let flags = EventFlags::IN | EventFlags::ET;
        epoll::add(&epoll, &remote.core_waker, epoll::EventData::new_u64(CORE_WAKER), flags)?;
        let events = RefCell::new(Vec::with_capacity(EVENTS_PER_POLL));
        Ok(Self {
            epoll,
            listeners: RefCell::default(),
            next_id: Cell::new(CORE_WAKER + 1),
            events,
        })
    }

    pub fn duplicate_fd(&self) -> io::Result<OwnedFd> {
        self.epoll.try_clone()
    }

    /// Fetches events and calls their listeners. Blocks up to `duration`, or forever if `None`.
    pub fn poll_events(&self, duration: Option<Duration>) -> Polled {
        let mut events = self.events.take();
        let timeout = duration.map(|time| Timespec {
            tv_sec: i64::try_from(time.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: i64::from(time.subsec_nanos()),
        });
        // An interrupt by a signal counts as no event: the caller tries again.
        let _ = epoll::wait(&self.epoll, spare_capacity(&mut events), timeout.as_ref());
        let mut polled = Polled { is_full: events.len() >= EVENTS_PER_POLL, has_wake_up: false };
        for epoll::Event { flags, data } in events.drain(..) {
            polled.has_wake_up |= data.u64() == CORE_WAKER;
            let listener = self.listeners.borrow().get(&data.u64()).cloned();
            if let Some(listener) = listener {
                listener.on_event(flags);
            }
        }
        self.events.replace(events);
        polled
    }

    /// Wakes all waiting tasks, because a task that holds its own waker would never be dropped.
    pub fn wake_all_and_clear(&self) {
        let listeners = self.listeners.take();
        for listener in listeners.values() {
            listener.on_event(EventFlags::HUP);
        }
    }
}

pub struct WatchGuard {
    local: Rc<LocalExecutor>,
    id: u64,
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        let listener = self.local.descriptors.listeners.borrow_mut().remove(&self.id);
        drop(listener);
    }
}

/// Reports a descriptor's `flags` events to `listener` until the returned guard is dropped. The
/// caller must then close the descriptor or watch it again, because the kernel keeps watching it
/// until its last copy is closed. Fails at the per-user limit of epoll watches.
pub fn watch_descriptor(
    fd: impl AsFd,
    flags: EventFlags,
    listener: Rc<dyn EventListener>,
) -> io::Result<WatchGuard> {
    let local = current();
    let id = local.descriptors.next_id.get();
    epoll::add(&local.descriptors.epoll, fd, epoll::EventData::new_u64(id), flags)?;
    local.descriptors.next_id.set(id + 1);
    local.descriptors.listeners.borrow_mut().insert(id, listener);
    Ok(WatchGuard { local, id })
}

/// A descriptor that tasks of this thread can wait for, one reader and one writer at a time.
pub struct Pollable<T: AsFd> {
    watched: EpollRegistration<T>,
    sides: Rc<ReadWriteReadiness>,
}

/// Removes a descriptor from epoll before closing it, because copies of it may stay open.
struct EpollRegistration<T: AsFd> {
    watched: WatchGuard,
    inner: T,
}

impl<T: AsFd> Drop for EpollRegistration<T> {
    fn drop(&mut self) {
        let _ = epoll::delete(&self.watched.local.descriptors.epoll, &self.inner);
    }
}

#[derive(Default)]
struct DirectionReadiness {
    waker: RefCell<Option<Waker>>,
    /// The number of events so far. A waiting task is ready once this count has changed.
    events: Cell<u64>,
    /// True while epoll is armed for this direction. Any event disarms both read and write.
    armed: Cell<bool>,
}

#[derive(Default)]
struct ReadWriteReadiness {
    read: DirectionReadiness,
    write: DirectionReadiness,
}

impl EventListener for ReadWriteReadiness {
    fn on_event(&self, flags: EventFlags) {
        let is_closed = flags.intersects(EventFlags::ERR | EventFlags::HUP);
        for (side, interest) in
            [(&self.read, EventFlags::IN | EventFlags::RDHUP), (&self.write, EventFlags::OUT)]
        {
            side.armed.set(false);
            if is_closed || flags.intersects(interest) {
                side.events.set(side.events.get() + 1);
            }
            // Wake readers and writers alike, so that the side without an event re-arms epoll.
            if let Some(waker) = side.waker.take() {
                waker.wake();
            }
        }
    }
}

impl<T: AsFd> Pollable<T> {
    /// Wraps a non-blocking descriptor. Call it on the thread that will wait for it.
    pub fn new(inner: T) -> io::Result<Self> {
        let sides = Rc::new(ReadWriteReadiness::default());
        // No epoll events are requested until a task waits for the descriptor.
        let watched = watch_descriptor(&inner, EventFlags::ONESHOT, sides.clone())?;
        Ok(Self { watched: EpollRegistration { watched, inner }, sides })
    }

    pub fn get_ref(&self) -> &T {
        &self.watched.inner
    }

    /// Waits until the descriptor is readable or at EOF. Completes immediately if it already is.
    pub async fn readable(&self) -> io::Result<()> {
        self.wait(&self.sides.read).await
    }

    /// Waits until the descriptor is writable or has failed.
    pub async fn writable(&self) -> io::Result<()> {
        self.wait(&self.sides.write).await
    }

    /// Runs a non-blocking read, and again after each `WouldBlock` once the descriptor is readable.
    pub async fn read_with<R>(&self, mut read: impl FnMut(&T) -> io::Result<R>) -> io::Result<R> {
        loop {
            match read(self.get_ref()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.readable().await?,
                result => return result,
            }
        }
    }

    pub async fn write_all(&self, mut bytes: &[u8]) -> io::Result<()>
    where
        for<'a> &'a T: io::Write,
    {
        while !bytes.is_empty() {
            match io::Write::write(&mut self.get_ref(), bytes) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => bytes = &bytes[count..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.writable().await?,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn wait(&self, side: &DirectionReadiness) -> io::Result<()> {
        let before = side.events.get();
        poll_fn(|cx: &mut Context<'_>| {
            if side.events.get() != before {
                return Poll::Ready(Ok(()));
            }
            side.waker.replace(Some(cx.waker().clone()));
            if !side.armed.get() {
                self.arm_epoll()?;
            }
            Poll::Pending
        })
        .await
    }

    /// Requests one epoll event for reading, writing or both, depending on which tasks wait. The
    /// kernel reports the event immediately if the descriptor is already ready.
    fn arm_epoll(&self) -> io::Result<()> {
        let mut flags = EventFlags::ONESHOT;
        let is_awaited = |side: &DirectionReadiness| {
            side.armed.set(side.waker.borrow().is_some());
            side.armed.get()
        };
        flags.set(EventFlags::IN | EventFlags::RDHUP, is_awaited(&self.sides.read));
        flags.set(EventFlags::OUT, is_awaited(&self.sides.write));
        let WatchGuard { local, id } = &self.watched.watched;
        let data = epoll::EventData::new_u64(*id);
        Ok(epoll::modify(&local.descriptors.epoll, &self.watched.inner, data, flags)?)
    }
}
