//! One executor per core, each on its own pinned thread.

use crate::executor::{self, Thread};
use crate::heap;
use std::future::Future;
use std::io;

/// Runs a future on this thread until it ends. For command-line tools, which have no cores.
///
/// # Errors
/// The limit of open files.
pub fn run_here<T>(work: impl Future<Output = T>) -> io::Result<T> {
    executor::run(work)
}

/// Runs the future that `make` returns on a new thread pinned to `cpu`, until it ends.
///
/// # Errors
/// The thread cannot be created, or the CPU does not exist.
pub fn spawn_core<G, F, T>(cpu: usize, make: G) -> io::Result<Thread<T>>
where
    G: FnOnce() -> F + Send + 'static,
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    executor::spawn_thread(&format!("core-{cpu}"), Some(cpu), || {
        heap::report_in_steps();
        make()
    })
}
