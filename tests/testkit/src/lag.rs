//! Slows a node down with the failpoint `NACRE_FAILPOINT_LAG`, or with signals.

use crate::agent::send_signal;
use crate::background::Background;
use crate::server::{Directory, Server};
use rustix::process::Signal;
use std::fs;
use std::time::Duration;

/// The length of each stall of [`stall_periodically`]: half of the SDKs' request timeout.
pub const STALL: Duration = Duration::from_millis(1_500);

/// Stops the whole process for [`STALL`] in every `period`, until the result is dropped.
#[must_use]
pub fn stall_periodically(node: &Server, period: Duration) -> Background {
    let (mut stalls, pid) = (Background::default(), node.pid());
    stalls.spawn(move |timer| {
        while timer.sleep(period - STALL) {
            let _frozen = Frozen::from_pid(pid);
            timer.sleep(STALL);
        }
    });
    stalls
}

/// Keeps a process stopped until it is dropped. The kernel still accepts its connections.
#[must_use]
pub struct Frozen(u32);

impl Frozen {
    pub fn new(node: &Server) -> Self {
        Self::from_pid(node.pid())
    }

    fn from_pid(pid: u32) -> Self {
        send_signal(pid, Signal::STOP);
        Self(pid)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        send_signal(self.0, Signal::CONT);
    }
}

/// The switch of one node's failpoint. Start the node with [`Slowdown::environment`].
pub struct Slowdown {
    file: String,
    _directory: Directory,
}

impl Default for Slowdown {
    fn default() -> Self {
        Self::new()
    }
}

impl Slowdown {
    pub fn new() -> Self {
        let directory = Directory::new("lag");
        let file = directory.path().join("pause").to_str().unwrap().to_owned();
        Self { file, _directory: directory }
    }

    pub fn environment(&self) -> (&'static str, &str) {
        ("NACRE_FAILPOINT_LAG", &self.file)
    }

    /// Blocks each core for `pause_ms` before every turn. Above 250 ms the node becomes late, and
    /// above 1,000 ms each pause is a stall.
    pub fn start(&self, pause_ms: u32) {
        self.stutter(pause_ms, 0);
    }

    /// Blocks each core for `pause_ms` whenever it has run for `run_ms`.
    pub fn stutter(&self, pause_ms: u32, run_ms: u32) {
        let next = format!("{}.next", self.file);
        fs::write(&next, format!("{pause_ms}/{run_ms}")).unwrap();
        fs::rename(next, &self.file).unwrap();
    }

    /// Lets the node run at full speed after its current pause.
    pub fn end(&self) {
        fs::write(&self.file, "").unwrap();
    }
}
