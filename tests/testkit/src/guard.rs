//! Keeps a server from addressing other machines; see the README.

use crate::paths;
use crate::tool::run_ok;
use std::ffi::OsStr;
use std::fs;
use std::process::Command;
use std::sync::LazyLock;

static GUARD: LazyLock<String> = LazyLock::new(|| {
    let script = paths::repository().join("tests/testkit/guard/build");
    run_ok(&mut Command::new(script)).trim_end().to_owned()
});

/// A command for a server, or for a program that runs one. No argument or variable lifts the guard.
pub fn local_only(program: impl AsRef<OsStr>) -> Command {
    if has_only_loopback() {
        return Command::new(program);
    }

    let mut command = Command::new(&*GUARD);
    command.arg(program);
    command
}

fn has_only_loopback() -> bool {
    let table = fs::read_to_string("/proc/thread-self/net/dev").expect("the network interfaces");
    table.lines().filter_map(|line| line.split_once(':')).all(|(name, _)| name.trim() == "lo")
}
