//! Slows a node down with the failpoint `NACRE_FAILPOINT_LAG`.

use crate::server::Directory;
use std::fs;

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
