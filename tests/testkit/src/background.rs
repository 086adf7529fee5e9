//! Threads that run beside a test, such as those of clients that send heartbeats.

use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// A group of threads. Dropping it stops them, waits for them, and fails if one has panicked.
#[derive(Default)]
pub struct Background {
    timer: Arc<Timer>,
    threads: Vec<JoinHandle<()>>,
}

/// Lets a thread of a [`Background`] sleep until the group is stopped.
#[derive(Default)]
pub struct Timer {
    is_stopped: Mutex<bool>,
    changed: Condvar,
}

impl Timer {
    /// Returns `false`, without waiting any longer, if the thread must stop.
    pub fn sleep(&self, duration: Duration) -> bool {
        let is_stopped = self.is_stopped.lock().unwrap();
        !*self.changed.wait_timeout_while(is_stopped, duration, |it| !*it).unwrap().0
    }
}

impl Background {
    pub fn spawn(&mut self, work: impl FnOnce(&Timer) + Send + 'static) {
        let timer = self.timer.clone();
        self.threads.push(std::thread::spawn(move || work(&timer)));
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        *self.timer.is_stopped.lock().unwrap() = true;
        self.timer.changed.notify_all();

        let panics = self.threads.drain(..).filter_map(|thread| thread.join().err()).count();
        assert!(panics == 0 || std::thread::panicking(), "a background thread has panicked");
    }
}
