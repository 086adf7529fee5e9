//! Finds and stops all descendants of this process, also in other process groups and sessions.

use super::clock;
use rustix::process::{self, Pid, Signal};
use std::collections::HashMap;
use std::time::Duration;
use std::{fs, io};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub struct Descendants {
    /// Children inherited across `exec`, such as a shell's process substitutions. Never signalled.
    inherited: Vec<Pid>,
}

impl Descendants {
    /// Makes this process the parent of its orphaned descendants, so that none can escape.
    pub fn become_subreaper() -> io::Result<Self> {
        let self_pid = process::getpid();
        // The `/proc` of another PID namespace would name unrelated processes.
        let proc_pid = fs::read_link("/proc/self").unwrap_or_default();
        if proc_pid.as_os_str() != &*self_pid.as_raw_nonzero().to_string() || clock::now().is_zero()
        {
            return Err(io::Error::other("/proc is not mounted for this PID namespace"));
        }
        process::set_child_subreaper(Some(self_pid))?;
        Ok(Self { inherited: children_by_parent()?.remove(&self_pid).unwrap_or_default() })
    }

    /// Lists the descendants. May miss a process that is being forked, but is empty only if there
    /// are none: each descends from a child of this process, and children stay listed until reaped.
    fn list_pids(&self) -> io::Result<Vec<Pid>> {
        let mut children = children_by_parent()?;
        let mut pids = children.remove(&process::getpid()).unwrap_or_default();
        pids.retain(|pid| !self.inherited.contains(pid));
        let mut next = 0;
        while let Some(pid) = pids.get(next) {
            pids.extend(children.remove(pid).unwrap_or_default());
            next += 1;
        }
        Ok(pids)
    }

    /// Sends SIGTERM, then SIGKILL after `deadline`. Returns once all descendants are reaped.
    pub async fn stop(&self, deadline: Duration) {
        // A stopped process handles SIGTERM only after SIGCONT.
        let mut signals = &[Signal::TERM, Signal::CONT][..];
        loop {
            if let Ok(pids) = self.list_pids() {
                if pids.is_empty() {
                    return;
                }
                if clock::time_until(deadline).is_zero() {
                    signals = &[Signal::KILL];
                }
                for &signal in std::mem::take(&mut signals) {
                    // A process may have exited since the scan.
                    pids.iter().for_each(|&pid| _ = process::kill_process(pid, signal));
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn children_by_parent() -> io::Result<HashMap<Pid, Vec<Pid>>> {
    let parse = |text: &str| Pid::from_raw(text.parse::<u32>().ok()?.try_into().ok()?);
    let mut children = HashMap::<_, Vec<_>>::new();
    for entry in fs::read_dir("/proc")? {
        if let Some(name) = entry?.file_name().to_str()
            && let Some(pid) = parse(name)
            && let Some(parent) = read_proc_stat(name).get(1).and_then(|parent| parse(parent))
        {
            children.entry(parent).or_default().push(pid);
        }
    }
    Ok(children)
}

/// The state, parent, process group, session, terminal and foreground group of a process. Empty
/// if the process does not exist.
pub fn read_proc_stat(pid: &str) -> Vec<String> {
    // The process name, which precedes these fields, may contain any bytes.
    let stat = fs::read(format!("/proc/{pid}/stat")).unwrap_or_default();
    let fields = stat.rsplit(|&byte| byte == b')').next().unwrap_or_default();
    String::from_utf8_lossy(fields).split_whitespace().take(6).map(str::to_owned).collect()
}
