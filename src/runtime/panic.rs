//! The panic policy: a panic aborts the process, unless it occurs in an isolated operation.
//!
//! Shard and Raft state may be inconsistent after a panic, so the node must stop. Calls to external
//! systems and jobs on a copy of the data own no such state, so a panic fails only that operation.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::Poll;

/// Environment variable naming a component whose next operation panics, to test release builds.
const FAILPOINT_VARIABLE: &str = "NACRE_FAILPOINT_PANIC";

static RECOVERED: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static IS_ISOLATED: Cell<bool> = const { Cell::new(false) };
}

/// An isolated operation panicked. The log has the message and location.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("internal error in {component}; see the server log")]
pub struct PanicError {
    pub component: &'static str,
}

/// Installs a panic hook that aborts the process unless the panic is inside [`isolate`].
pub fn install_abort_hook() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !IS_ISOLATED.get() {
            print(panic);
            std::process::abort();
        }
        RECOVERED.fetch_add(1, Relaxed);
        tracing::error!(
            target: "nacre::panic",
            thread = std::thread::current().name(),
            location = panic.location().map(tracing::field::display),
            panic = panic.payload_as_str(),
            "operation failed with a panic"
        );
    }));
}

pub fn recovered_count() -> u64 {
    RECOVERED.load(Relaxed)
}

/// Runs an operation whose panic must not stop the node. After an error, the caller discards
/// whatever the operation was modifying, such as a connection.
pub fn isolate<T>(component: &'static str, operation: impl FnOnce() -> T) -> Result<T, PanicError> {
    let was_isolated = IS_ISOLATED.replace(true);
    let result = catch_unwind(AssertUnwindSafe(|| {
        failpoint(component);
        operation()
    }));
    IS_ISOLATED.set(was_isolated);
    result.map_err(|_| PanicError { component })
}

pub async fn isolate_future<T>(
    component: &'static str,
    operation: impl Future<Output = T>,
) -> Result<T, PanicError> {
    let mut operation = pin!(operation);
    std::future::poll_fn(|context| match isolate(component, || operation.as_mut().poll(context)) {
        Ok(poll) => poll.map(Ok),
        Err(panicked) => Poll::Ready(Err(panicked)),
    })
    .await
}

/// Panics once if the failpoint environment variable names `component`.
pub fn failpoint(component: &'static str) {
    static TARGET: OnceLock<Option<String>> = OnceLock::new();
    static HAS_FIRED: AtomicBool = AtomicBool::new(false);
    let target = TARGET.get_or_init(|| std::env::var(FAILPOINT_VARIABLE).ok());
    if target.as_deref() == Some(component) && !HAS_FIRED.swap(true, Relaxed) {
        panic!("{FAILPOINT_VARIABLE}={component}");
    }
}
