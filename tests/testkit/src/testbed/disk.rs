//! Disk faults of a node, injected by the preloaded library `disk.c`.

use super::preload::{build_library, preload};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// An injected disk fault. `disk.c` refers to the variants by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// A sync blocks until the fault ends.
    Hung,
    /// A sync takes 200 ms.
    Slow,
    /// A sync fails with `EIO`.
    SyncError,
    /// A write fails with `ENOSPC`, although the file system reports free space.
    NoSpace,
}

pub struct Disk {
    /// Directory in which a file named after the active fault enables it.
    control: PathBuf,
    fault: Option<DiskFault>,
}

impl Disk {
    pub fn new(control: PathBuf) -> Self {
        fs::create_dir_all(&control).expect("create the control directory");
        Self { control, fault: None }
    }

    pub fn preload_into(&self, command: &mut Command) {
        static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
        preload(command, LIBRARY.get_or_init(|| build_library("testkit/src/testbed/disk.c")));
        command.env("TESTBED_DISK_FAULTS", &self.control);
    }

    pub fn fault(&self) -> Option<DiskFault> {
        self.fault
    }

    pub fn set_fault(&mut self, fault: Option<DiskFault>) {
        if let Some(old) = std::mem::replace(&mut self.fault, fault) {
            fs::remove_file(self.control.join(format!("{old:?}"))).expect("end a disk fault");
        }
        if let Some(new) = fault {
            fs::write(self.control.join(format!("{new:?}")), "").expect("begin a disk fault");
        }
    }
}

pub fn copy_directory(from: &Path, to: &Path) {
    remove_directory(to);
    let status = Command::new("cp").arg("-a").args([from, to]).status().expect("run cp");
    assert!(status.success(), "failed to copy {}", from.display());
}

pub fn remove_directory(path: &Path) {
    if path.exists() {
        fs::remove_dir_all(path).expect("remove a directory");
    }
}
