//! Runs the command of a check: with a timeout, with bounded output, and never as an orphan.

use nacre_runtime::clock::Epoch;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{self, PipeReader, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::Duration;

const SHELL: &str = "/bin/sh";

/// Leads the process group of a check, and ends it when its input closes. That also happens if
/// this process is killed.
const WATCHDOG: &str =
    "trap '' HUP INT TERM TTIN TTOU; echo; read -r _; kill -TERM 0; sleep 2; kill -KILL 0";

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The end of the output that is kept, and the size of one read.
const TAIL_BYTES: usize = 64 * 1024;

/// A check that prints more has failed.
const OUTPUT_MIB_MAX: usize = 1;

#[derive(Debug)]
pub struct Outcome {
    /// Why the check has failed. `None` only if it has exited with 0 in time.
    pub failure: Option<String>,
    /// The end of its standard output and standard error.
    pub output: Vec<u8>,
    has_exited: bool,
}

impl Outcome {
    pub fn from_failure(reason: String) -> Self {
        Self { failure: Some(reason), output: Vec::new(), has_exited: false }
    }
}

/// A running check. Dropping it ends the command and its process group.
pub struct CheckProcess {
    watchdog: Child,
    outcome: Receiver<Outcome>,
}

impl CheckProcess {
    pub fn start(
        command: &str,
        variables: Vec<(&str, String)>,
        timeout_seconds: u32,
    ) -> io::Result<Self> {
        let watchdog = shell(WATCHDOG)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        let (sender, outcome) = sync_channel(1);
        let mut process = Self { watchdog, outcome };
        // It prints a line once it ignores signals.
        process.watchdog.stdout.take().expect("piped above").read_exact(&mut [0])?;

        let (mut reader, writer) = io::pipe()?;
        let mut child = shell(command)
            .envs(variables)
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .process_group(process.watchdog.id() as i32)
            .spawn()?;

        std::thread::Builder::new().name("check".to_owned()).spawn(move || {
            let outcome = supervise(&mut child, &mut reader, timeout_seconds);
            let unknown = |error| Outcome::from_failure(format!("its result is unknown: {error}"));
            let _ = sender.send(outcome.unwrap_or_else(unknown));

            // A program that the check has left running must not block on a full pipe.
            let _ = io::copy(&mut reader, &mut io::sink());
        })?;
        Ok(process)
    }

    /// Returns the outcome once the command has exited or timed out.
    pub fn try_finish(&mut self) -> Option<Outcome> {
        let outcome = match self.outcome.try_recv() {
            Ok(outcome) => outcome,
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Disconnected) => {
                Outcome::from_failure("its result is unknown".to_owned())
            }
        };

        // What it has started in the background, such as a restarted application, keeps running.
        if outcome.has_exited {
            let _ = self.watchdog.kill();
        }
        Some(outcome)
    }
}

impl Drop for CheckProcess {
    fn drop(&mut self) {
        // This closes the watchdog's input first.
        let _ = self.watchdog.wait();
    }
}

fn shell(script: &str) -> Command {
    let mut command = Command::new(SHELL);
    command.args(["-c", script]);
    command
}

fn supervise(
    child: &mut Child,
    reader: &mut PipeReader,
    timeout_seconds: u32,
) -> io::Result<Outcome> {
    let clock = Epoch::now();
    let mut output = Vec::new();
    let mut printed = 0;

    loop {
        // One read empties the pipe, so the one after the exit gets the last output.
        let status = child.try_wait()?;
        printed += read_available(reader, &mut output)?;

        if printed > OUTPUT_MIB_MAX << 20 {
            let failure = Some(format!("it printed more than {OUTPUT_MIB_MAX} MiB"));
            return Ok(Outcome { failure, output, has_exited: status.is_some() });
        }
        if let Some(status) = status {
            return Ok(Outcome { failure: describe_failure(status), output, has_exited: true });
        }
        if clock.elapsed_ms() >= u64::from(timeout_seconds) * 1_000 {
            let failure = Some(format!("timed out after {timeout_seconds} s"));
            return Ok(Outcome { failure, output, has_exited: false });
        }
    }
}

fn read_available(reader: &mut PipeReader, tail: &mut Vec<u8>) -> io::Result<usize> {
    let timeout = Timespec::try_from(POLL_INTERVAL).map_err(io::Error::other)?;
    let wait = || poll(&mut [PollFd::new(&*reader, PollFlags::IN)], Some(&timeout));
    if rustix::io::retry_on_intr(wait)? == 0 {
        return Ok(0);
    }

    let mut chunk = [0; TAIL_BYTES];
    let length = reader.read(&mut chunk)?;
    if length == 0 {
        std::thread::sleep(POLL_INTERVAL);
    }

    tail.extend_from_slice(&chunk[..length]);
    tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
    Ok(length)
}

fn describe_failure(status: ExitStatus) -> Option<String> {
    Some(match (status.code(), status.signal()) {
        (Some(0), _) => return None,
        (Some(126), _) => "exit code 126 (not executable)".to_owned(),
        (Some(127), _) => "exit code 127 (command not found)".to_owned(),
        (Some(code), _) => format!("exit code {code}"),
        (None, signal) => format!("ended by signal {}", signal.unwrap_or(0)),
    })
}
