use std::cell::RefCell;
use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

/// Wakers of tasks that wait for the same event. All are woken: if only one were and its task had
/// been cancelled meanwhile, the wake-up would be lost.
#[derive(Debug, Default)]
pub struct WakerSet(RefCell<Vec<Waker>>);

impl WakerSet {
    pub fn add(&self, cx: &Context<'_>) {
        let mut wakers = self.0.borrow_mut();
        if !wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
            wakers.push(cx.waker().clone());
        }
    }

    pub fn wake_all(&self) {
        self.0.borrow_mut().drain(..).for_each(Waker::wake);
    }

    /// Waits until `holds` returns true. Call [`Self::wake_all`] whenever its result may change.
    pub fn wait_until(&self, mut holds: impl FnMut() -> bool) -> impl Future<Output = ()> {
        poll_fn(move |cx| {
            if holds() {
                return Poll::Ready(());
            }
            self.add(cx);
            Poll::Pending
        })
    }
}
