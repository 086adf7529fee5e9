//! Threads that run an executor.

use super::run_with_cpu_set;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::future::Future;
use std::io;
use std::thread::{Builder, JoinHandle};

#[derive(Debug)]
pub struct Thread<T>(JoinHandle<io::Result<T>>);

impl<T> Thread<T> {
    /// Waits for the thread. Fails if its executor could not be created, or it panicked.
    pub fn join(self) -> io::Result<T> {
        self.0.join().unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
    }
}

/// Runs the future of `make()` on a new thread until it ends. Pins the thread to `cpu` if given.
pub fn spawn_thread<G, F, T>(name: &str, cpu: Option<usize>, make: G) -> io::Result<Thread<T>>
where
    G: FnOnce() -> F + Send + 'static,
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    spawn_thread_on(name, cpu.as_slice(), make)
}

/// Like [`spawn_thread`], but confines the thread to `cpus`. An empty list means no restriction.
pub fn spawn_thread_on<G, F, T>(name: &str, cpus: &[usize], make: G) -> io::Result<Thread<T>>
where
    G: FnOnce() -> F + Send + 'static,
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    let allowed = sched_getaffinity(None)?;
    let mut affinity = None;
    for &cpu in cpus {
        if cpu >= CpuSet::MAX_CPU || !allowed.is_set(cpu) {
            return Err(io::Error::other(format!("this process may not use CPU {cpu}")));
        }
        affinity.get_or_insert_with(CpuSet::new).set(cpu);
    }
    let body = move || {
        if let Some(affinity) = affinity {
            sched_setaffinity(None, &affinity)?;
        }
        // Call `make` inside the executor, so that it can spawn tasks and use timers.
        run_with_cpu_set(Some(allowed), async move { make().await })
    };
    Ok(Thread(Builder::new().name(name.to_owned()).spawn(body)?))
}
