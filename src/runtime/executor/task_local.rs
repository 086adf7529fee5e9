//! Values that are visible to the code a future calls, but not to other tasks.

use std::cell::RefCell;
use std::pin::Pin;
use std::thread::LocalKey;

/// Polls `future` with `value` in the thread-local `key`. Spawned tasks do not inherit the value.
pub fn with_task_local<T, F: Future>(
    key: &'static LocalKey<RefCell<T>>,
    mut value: T,
    mut future: Pin<&mut F>,
) -> impl Future<Output = F::Output> {
    std::future::poll_fn(move |context| {
        key.with_borrow_mut(|current| std::mem::swap(current, &mut value));
        let poll = future.as_mut().poll(context);
        key.with_borrow_mut(|current| std::mem::swap(current, &mut value));
        poll
    })
}
