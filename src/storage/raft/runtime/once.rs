//! A oneshot channel for tasks of one thread.

use openraft::async_runtime::{Oneshot, OneshotSender};
use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

#[derive(Debug)]
pub struct LocalOneshot;

#[derive(Debug)]
struct Slot<T> {
    value: Option<T>,
    receiver: Option<Waker>,
    sender_dropped: bool,
    receiver_dropped: bool,
}

#[derive(Debug)]
pub struct LocalOneshotSender<T>(Rc<RefCell<Slot<T>>>);

#[derive(Debug)]
pub struct LocalOneshotReceiver<T>(Rc<RefCell<Slot<T>>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the task ended without a response")]
pub struct SenderDroppedError;

pub fn oneshot_channel<T>() -> (LocalOneshotSender<T>, LocalOneshotReceiver<T>) {
    let slot = Slot { value: None, receiver: None, sender_dropped: false, receiver_dropped: false };
    let slot = Rc::new(RefCell::new(slot));
    (LocalOneshotSender(slot.clone()), LocalOneshotReceiver(slot))
}

impl Oneshot for LocalOneshot {
    type Sender<T> = LocalOneshotSender<T>;
    type Receiver<T> = LocalOneshotReceiver<T>;
    type ReceiverError = SenderDroppedError;

    fn channel<T>() -> (Self::Sender<T>, Self::Receiver<T>) {
        oneshot_channel()
    }
}

impl<T> LocalOneshotSender<T> {
    pub fn try_send(self, value: T) -> Result<(), T> {
        let mut slot = self.0.borrow_mut();
        if slot.receiver_dropped {
            return Err(value);
        }
        slot.value = Some(value);
        // The receiver is woken when `self` is dropped.
        Ok(())
    }
}

impl<T> OneshotSender<T> for LocalOneshotSender<T> {
    fn send(self, value: T) -> Result<(), T> {
        self.try_send(value)
    }
}

impl<T> Drop for LocalOneshotSender<T> {
    fn drop(&mut self) {
        let mut slot = self.0.borrow_mut();
        slot.sender_dropped = true;
        let receiver = slot.receiver.take();
        drop(slot);
        if let Some(waker) = receiver {
            waker.wake();
        }
    }
}

impl<T> Future for LocalOneshotReceiver<T> {
    type Output = Result<T, SenderDroppedError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut slot = self.0.borrow_mut();
        if let Some(value) = slot.value.take() {
            return Poll::Ready(Ok(value));
        }
        if slot.sender_dropped {
            return Poll::Ready(Err(SenderDroppedError));
        }
        slot.receiver = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl<T> Drop for LocalOneshotReceiver<T> {
    fn drop(&mut self) {
        self.0.borrow_mut().receiver_dropped = true;
    }
}
