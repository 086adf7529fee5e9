//! The wall clock of a node, shifted by the preloaded library `tests/crash/clock_shift.c`.

use super::preload::{build_library, preload};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

pub struct Clock {
    /// File with the clock offset in seconds. If it is absent, the shim library is not preloaded.
    control: PathBuf,
}

impl Clock {
    pub fn new(control: PathBuf) -> Self {
        Self { control }
    }

    pub fn preload_into(&self, command: &mut Command) {
        static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
        if self.control.exists() {
            preload(command, LIBRARY.get_or_init(|| build_library("crash/clock_shift.c")));
            command.env("NACRE_CLOCK_SHIFT", &self.control);
        }
    }

    /// Preloads the clock shim at the node's next start, so its clock can be shifted at run time.
    pub fn enable(&self) {
        if !self.control.exists() {
            self.set_offset(0);
        }
    }

    pub fn set_offset(&self, seconds: i64) {
        let draft = self.control.with_extension("new");
        fs::write(&draft, seconds.to_string()).expect("write the clock shift");
        fs::rename(draft, &self.control).expect("shift the clock");
    }
}
