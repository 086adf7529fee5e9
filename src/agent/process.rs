//! Spawns and reaps child processes. Orphans are reaped too, because the agent may be PID 1.

use crate::report::{Limit, Report};
use crate::settings::connection::SECRET_VARIABLES;
use crate::settings::value::CommandLine;
use rustix::process::{self, Pid, Signal, WaitOptions};
use std::cell::RefCell;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::signal::unix;
use tokio::sync::watch;
use tokio::time::timeout;

#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error("failed to start the command: {0}")]
    Spawn(#[from] io::Error),
    #[error("the command ended with {0}")]
    Status(ExitStatus),
    #[error("the command was killed after {0:?}")]
    Timeout(Duration),
}

/// The table of child processes, and the only caller of `wait`. Spawning and reaping share one
/// thread, so a child is always in the table before it can be reaped.
#[derive(Default)]
pub struct ProcessTable {
    running: RefCell<HashMap<Pid, watch::Sender<Option<ExitStatus>>>>,
}

/// A child process. If it is dropped while it runs, the process group that it leads is killed.
pub struct Process {
    pid: Pid,
    status: watch::Receiver<Option<ExitStatus>>,
}

/// Builds a command that inherits neither the agent's credentials nor its standard input.
pub fn build_command(arguments: &[impl AsRef<OsStr>]) -> Command {
    let mut command = Command::new(&arguments[0]);
    command.args(&arguments[1..]).stdin(Stdio::null());
    for name in SECRET_VARIABLES {
        command.env_remove(name);
    }
    command
}

impl CommandLine {
    pub fn to_command(&self) -> Command {
        build_command(&self.0)
    }
}

impl ProcessTable {
    pub fn spawn(&self, command: &mut Command) -> io::Result<Process> {
        self.spawn_in_current_group(command.process_group(0))
    }

    /// Starts a child in this process's own process group, unless `command` sets another group.
    pub fn spawn_in_current_group(&self, command: &mut Command) -> io::Result<Process> {
        let pid = Pid::from_child(&command.spawn()?);
        let (sender, status) = watch::channel(None);
        self.running.borrow_mut().insert(pid, sender);
        Ok(Process { pid, status })
    }

    /// Runs a command to completion. If it succeeds, any daemons that it started keep running.
    pub async fn run(
        &self,
        command: &mut Command,
        limit: Duration,
        report: &Report,
    ) -> Result<(), CommandError> {
        match timeout(limit, self.spawn(command)?.wait()).await {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(CommandError::Status(status)),
            Err(_) => {
                report.count_limit(Limit::CommandTimeout);
                Err(CommandError::Timeout(limit))
            }
        }
    }

    pub async fn reap(&self, mut sigchld: unix::Signal) {
        while sigchld.recv().await.is_some() {
            while let Ok(Some((pid, status))) = process::wait(WaitOptions::NOHANG) {
                if let Some(sender) = self.running.borrow_mut().remove(&pid) {
                    sender.send_replace(Some(ExitStatus::from_raw(status.as_raw())));
                }
            }
        }
    }
}

impl Process {
    pub async fn wait(&self) -> ExitStatus {
        let status = self.status.clone().wait_for(Option::is_some).await.ok().and_then(|it| *it);
        status.expect("the reaper sends a status before it drops the sender")
    }

    /// The exit status, or `None` until the process has been reaped.
    pub fn status(&self) -> Option<ExitStatus> {
        *self.status.borrow()
    }

    pub fn signal(&self, signal: Signal) {
        if self.status.borrow().is_none() {
            let _ = process::kill_process(self.pid, signal);
        }
    }

    /// Whether the process handles `signal`, either with a handler or by blocking it for
    /// `signalfd`. Returns true if that cannot be determined.
    pub fn handles_signal(&self, signal: Signal) -> bool {
        let path = format!("/proc/{}/status", self.pid.as_raw_nonzero());
        let Ok(status) = std::fs::read_to_string(path) else { return true };
        let contains = |field: &str, signal: Signal| {
            let mask = status.lines().find_map(|line| line.strip_prefix(field));
            let mask = mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
            mask.is_none_or(|mask| (mask >> (signal.as_raw() - 1)) & 1 == 1)
        };
        // A forking process briefly blocks all signals, so ignore a mask that includes SIGILL.
        contains("SigCgt:", signal)
            || contains("SigBlk:", signal) && !contains("SigBlk:", Signal::ILL)
    }

    pub fn signal_group(&self, signal: Signal) {
        let _ = process::kill_process_group(self.pid, signal);
    }

    pub fn is_group_empty(&self) -> bool {
        process::test_kill_process_group(self.pid).is_err()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.status.borrow().is_none() {
            self.signal_group(Signal::KILL);
        }
    }
}
