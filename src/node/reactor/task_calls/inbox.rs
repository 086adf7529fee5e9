//! Queues the client messages of a stream until its task reads them.

use crate::reactor::limits::{
    TASK_MESSAGE_BYTES_MAX, TASK_MESSAGE_BYTES_PER_CORE_MAX, TASK_MESSAGES_MAX,
};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

pub type TotalInboxBytes = Rc<Cell<usize>>;

#[derive(Debug, PartialEq, Eq)]
pub struct InboxFullError(pub String);

/// The reactor's side of an inbox. Holds `None` once the task has dropped its side, as most
/// long-lived streams do, so that they keep no buffer.
#[derive(Debug)]
pub struct InboxQueue(RefCell<Option<Box<InboxMessages>>>);

#[derive(Debug, Default)]
struct InboxMessages {
    queue: VecDeque<Vec<u8>>,
    bytes: usize,
    has_ended: bool,
    /// True once an inbox limit was reached, which fails the call.
    has_failed: bool,
    waker: Option<Waker>,
}

impl Default for InboxQueue {
    fn default() -> Self {
        Self(RefCell::new(Some(Box::default())))
    }
}

impl InboxQueue {
    /// Adds a message, unless the task has dropped its inbox or an earlier message was rejected.
    pub fn put(&self, message: Vec<u8>, total: &TotalInboxBytes) -> Result<(), InboxFullError> {
        self.modify_and_wake(|messages| {
            if messages.has_failed {
                return Ok(());
            }
            messages.add(message, total).inspect_err(|_| messages.has_failed = true)
        })
        .unwrap_or(Ok(()))
    }

    pub fn end_stream(&self) {
        self.modify_and_wake(|messages| messages.has_ended = true);
    }

    fn modify_and_wake<T>(&self, change: impl FnOnce(&mut InboxMessages) -> T) -> Option<T> {
        let mut messages = self.0.borrow_mut();
        let messages_now = messages.as_mut()?;
        let (result, waker) = (change(messages_now), messages_now.waker.take());
        drop(messages);
        if let Some(waker) = waker {
            waker.wake();
        }
        Some(result)
    }
}

impl InboxMessages {
    fn add(&mut self, message: Vec<u8>, total: &TotalInboxBytes) -> Result<(), InboxFullError> {
        let bytes = self.bytes + message.len();
        if self.queue.len() >= TASK_MESSAGES_MAX {
            let text = format!("the stream's queue is full: {TASK_MESSAGES_MAX} messages");
            return Err(InboxFullError(text));
        }
        if bytes > TASK_MESSAGE_BYTES_MAX && !self.queue.is_empty() {
            let text = format!("the stream's queue is full: {TASK_MESSAGE_BYTES_MAX} bytes");
            return Err(InboxFullError(text));
        }
        if total.get() + message.len() > TASK_MESSAGE_BYTES_PER_CORE_MAX {
            return Err(InboxFullError(
                "the memory limit for the queued messages of all streams is reached".to_owned(),
            ));
        }
        total.set(total.get() + message.len());
        self.bytes = bytes;
        self.queue.push_back(message);
        Ok(())
    }
}

#[derive(Debug)]
pub struct Inbox {
    queue: Rc<InboxQueue>,
    total: TotalInboxBytes,
}

impl Inbox {
    pub(super) fn new(queue: &Rc<InboxQueue>, total: &TotalInboxBytes) -> Self {
        Self { queue: Rc::clone(queue), total: Rc::clone(total) }
    }

    /// Waits for the next message. Returns `None` once the client has closed its side.
    pub async fn next(&mut self) -> Option<Vec<u8>> {
        poll_fn(|cx| {
            let mut messages = self.queue.0.borrow_mut();
            let Some(messages) = messages.as_mut() else { return Poll::Ready(None) };
            if let Some(message) = messages.queue.pop_front() {
                messages.bytes -= message.len();
                self.total.set(self.total.get() - message.len());
                return Poll::Ready(Some(message));
            }
            if messages.has_ended {
                return Poll::Ready(None);
            }
            messages.waker = Some(cx.waker().clone());
            Poll::Pending
        })
        .await
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        let messages = self.queue.0.take();
        self.total.set(self.total.get() - messages.map_or(0, |messages| messages.bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_lite::future::{block_on, poll_once};

    #[test]
    fn inbox_yields_messages_in_order_then_ends() {
        let (queue, total) = (Rc::<InboxQueue>::default(), TotalInboxBytes::default());
        let mut inbox = Inbox::new(&queue, &total);
        assert!(block_on(poll_once(inbox.next())).is_none());
        for number in 0..3 {
            queue.put(vec![number], &total).expect("the inbox has capacity");
        }
        queue.end_stream();
        let all: Vec<_> = std::iter::from_fn(|| block_on(inbox.next())).collect();
        assert_eq!((all, total.get()), (vec![vec![0], vec![1], vec![2]], 0));
    }

    #[test]
    fn inbox_enforces_message_count_and_byte_limits() {
        let total = TotalInboxBytes::default();
        let queue = Rc::<InboxQueue>::default();
        let inbox = Inbox::new(&queue, &total);
        let error = (0..=TASK_MESSAGES_MAX).find_map(|_| queue.put(vec![0], &total).err());
        assert!(error.expect("one too many").0.contains("1024 messages"));
        assert_eq!((queue.put(vec![0], &total), total.get()), (Ok(()), TASK_MESSAGES_MAX));
        drop(inbox);
        assert_eq!(total.get(), 0, "dropping the inbox frees its bytes");
        let queue = Rc::<InboxQueue>::default();
        let _inbox = Inbox::new(&queue, &total);
        assert_eq!(
            queue.put(vec![0; TASK_MESSAGE_BYTES_MAX + 1], &total),
            Ok(()),
            "one message fits"
        );
        let error = queue.put(vec![0], &total).expect_err("it is full");
        assert!(error.0.contains(&format!("{TASK_MESSAGE_BYTES_MAX} bytes")), "{error:?}");
    }

    #[test]
    fn inbox_enforces_the_per_core_byte_limit() {
        let total = TotalInboxBytes::default();
        let mut all = Vec::new();
        let error = loop {
            let queue = Rc::<InboxQueue>::default();
            all.push(Inbox::new(&queue, &total));
            if let Err(error) = queue.put(vec![0; TASK_MESSAGE_BYTES_MAX], &total) {
                break error;
            }
        };
        assert!(error.0.contains("all streams"), "{error:?}");
        assert!(total.get() <= TASK_MESSAGE_BYTES_PER_CORE_MAX);
        drop(all);
        assert_eq!(total.get(), 0);
    }
}
