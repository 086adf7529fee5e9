//! The watchdog, the locked command's parent. It does no network or log I/O, so nothing delays it.

use super::channel::{WatchdogMessage, WatchdogReceiver};
use super::clock;
use super::descendants::Descendants;
use super::signals::ForwardedSignals;
use crate::error::Error;
use crate::process::ProcessTable;
use std::cell::Cell;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_local;

/// Runs the command until it exits, the deadline approaches or `nacre lock` exits. Returns the
/// command's exit code when all its descendants have exited too.
pub async fn run(arguments: &[OsString], stop_timeout: Duration) -> Result<u8, Error> {
    // Catch signals, since a service manager signals a whole unit and we must outlive the command.
    let _signals = ForwardedSignals::install()?;
    let (descendants, sigchld) = (Descendants::become_subreaper()?, signal(SignalKind::child())?);
    let (mut receiver, deadline, stdin) = WatchdogReceiver::from_stdin()?;
    let deadline = Cell::new(deadline);
    let stop_at = || deadline.get().saturating_sub(stop_timeout);
    if clock::time_until(stop_at()).is_zero() {
        receiver.report_expiry().await;
        return Ok(1);
    }
    // The command stays in the process group of `nacre lock`, so it can read from the terminal.
    let (processes, program) = (ProcessTable::default(), &arguments[0]);
    let child = processes
        .spawn_in_current_group(Command::new(program).args(&arguments[1..]).stdin(stdin))
        .map_err(|error| Error::Spawn(program.display().to_string(), error))?;
    // The watchdog leaves the command's process group, so that Ctrl-Z or a signal to that group
    // does not affect it. `setsid` fails only for a group leader, which is already outside.
    let _ = rustix::process::setsid();
    spawn_local(async move { processes.reap(sigchld).await });

    let receive = async {
        while let Some(message) = receiver.next().await {
            match message {
                WatchdogMessage::Deadline(later) => deadline.set(later),
                WatchdogMessage::Signal(signal) => child.signal(signal),
            }
        }
    };
    let is_expired = tokio::select! {
        biased;
        () = receive => false,
        () = clock::sleep_until(stop_at) => true,
        // After a system suspend the command may exit before the timer fires, so check the clock.
        _ = child.wait() => clock::time_until(deadline.get()).is_zero(),
    };
    if is_expired {
        receiver.report_expiry().await;
    }
    descendants.stop(deadline.get().min(clock::now() + stop_timeout)).await;
    let status = child.wait().await;
    Ok(status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1) as u8)
}
