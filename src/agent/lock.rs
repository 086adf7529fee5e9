//! `nacre lock`: runs a command while holding a distributed lock.
//!
//! This process acquires and renews the lock. Its child, the watchdog, runs the command and stops
//! it before the lease expires. If one of them dies or is suspended, the other stops the command.

mod channel;
mod clock;
mod descendants;
mod lease;
mod signals;
mod watchdog;

use crate::LOG;
use crate::client::Client;
use crate::error::Error;
use crate::process::ProcessTable;
use crate::report::Report;
use crate::run::block_on;
use crate::settings::connection::{ConnectionSettings, SelectDefaults};
use crate::settings::options::ConnectionOptions;
use crate::settings::value::{Delay, NonZeroDuration};
use channel::{WatchdogMessage, WatchdogSender};
use clap::Args;
use descendants::Descendants;
use lease::{Grant, Lock};
use nacre_proto::lock::{LOCK_LEASE_MS_MAX, LOCK_NAME_BYTES_MAX};
use signals::ForwardedSignals;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_local;
use tokio::time::timeout;

const LEASE_MIN: Duration = Duration::from_secs(1);
const LEASE_MAX: Duration = Duration::from_millis(LOCK_LEASE_MS_MAX as u64);

/// Number of request timeouts allowed for releasing the lock, or for acquiring it on top of
/// `--wait-timeout`. Enough for one server failover.
const FAILOVER_TIMEOUTS: u32 = 3;

const EXPIRED_REASON: &str = "its lease could not be renewed in time";

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct Options {
    /// Name of the lock
    name: String,
    /// Time for which the lock is held without a renewal, from 1s to 30m
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    lease: NonZeroDuration,
    /// Longest wait for the lock; 0 tries once (default: no limit)
    #[arg(long, short, value_name = "DURATION")]
    wait_timeout: Option<Delay>,
    /// Time between SIGTERM and SIGKILL, at most half of the lease (default: a fifth of it)
    #[arg(long, value_name = "DURATION")]
    stop_timeout: Option<Delay>,
    /// Internal: run as the watchdog
    #[arg(long, hide = true)]
    watchdog: bool,
    /// The program to run, and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Options {
    fn stop_timeout(&self) -> Duration {
        self.stop_timeout.map_or(self.lease.0 / 5, |it| it.0)
    }
}

/// Runs `nacre lock` on the calling thread. Returns its exit code.
///
/// # Errors
/// A setting is invalid, the command cannot be started, or the lock was not acquired or was lost.
pub fn run(mut options: Options, select: SelectDefaults<'_>) -> Result<u8, Error> {
    if options.watchdog {
        return block_on(watchdog::run(&options.command, options.stop_timeout()));
    }
    if !(1..=LOCK_NAME_BYTES_MAX).contains(&options.name.len()) {
        let expected = format!("invalid lock name: expected 1 to {LOCK_NAME_BYTES_MAX} bytes");
        return Err(Error::Settings(expected));
    }
    if !(LEASE_MIN..=LEASE_MAX).contains(&options.lease.0) {
        return Err(Error::Settings("invalid --lease: expected 1s to 30m".into()));
    }
    if options.stop_timeout() > options.lease.0 / 2 {
        return Err(Error::Settings("--stop-timeout must be at most half of --lease".into()));
    }

    let defaults = select(&options.connection).map_err(Error::Settings)?;
    defaults.apply(&mut options.connection);
    let connection =
        ConnectionSettings::new(&options.connection, &defaults, None).map_err(Error::Settings)?;
    if connection.exposes_credentials() {
        tracing::warn!(target: LOG, "credentials are sent without TLS");
    }
    block_on(run_locked(&options, connection))
}

async fn run_locked(options: &Options, connection: ConnectionSettings) -> Result<u8, Error> {
    let (descendants, mut signals) =
        (Descendants::become_subreaper()?, ForwardedSignals::install()?);
    let (request_timeout, report) = (connection.timeout, Rc::new(Report::default()));
    let client = Rc::new(Client::new(connection.into(), report.clone()));
    let lock = Lock::new(client.clone(), report, &options.name, options.lease.0);
    let failover = request_timeout * FAILOVER_TIMEOUTS;
    let shared = client.clone();
    spawn_local(async move { shared.stay_connected().await });

    let acquired = tokio::select! {
        biased;
        signal = signals.next_signal() => Err(Ok(128 + signal.as_raw() as u8)),
        result = lock.acquire(options.wait_timeout.map(|it| it.0), failover) => result.map_err(Err),
    };
    let (result, release_timeout) = match acquired {
        Ok(grant) => {
            let result = supervise(options, &lock, &grant, &descendants, &mut signals).await;
            (result, failover.min(clock::time_until(grant.deadline.get())))
        }
        Err(result) if lock.is_in_doubt() && client.address().is_some() => {
            (result, request_timeout)
        }
        Err(result) => return result,
    };
    if timeout(release_timeout, lock.release()).await.is_err() && result.is_ok() {
        let name = &options.name;
        tracing::warn!(target: LOG, name, "failed to release the lock; it expires with its lease");
    }
    result
}

/// Runs the watchdog and renews the lease, until the command and all its descendants have exited.
async fn supervise(
    options: &Options,
    lock: &Lock,
    grant: &Grant,
    descendants: &Descendants,
    signals: &mut ForwardedSignals,
) -> Result<u8, Error> {
    let (processes, sigchld) = (Rc::new(ProcessTable::default()), signal(SignalKind::child())?);
    let (sender, mut command) = watchdog_command(options, grant)?;
    let watchdog = processes.spawn_in_current_group(&mut command);
    let watchdog = watchdog.map_err(|error| Error::Spawn("the watchdog".into(), error))?;
    spawn_local(async move { processes.reap(sigchld).await });
    let forward = async {
        loop {
            let signal = signals.next_signal().await;
            if !signals::is_from_terminal(signal) {
                sender.send(WatchdogMessage::Signal(signal));
            }
        }
    };
    let renew = lock.keep_alive(grant, |deadline| sender.send(WatchdogMessage::Deadline(deadline)));
    let (reason, is_revoked) = tokio::select! {
        biased;
        _ = watchdog.wait() => ("the watchdog process was killed", false),
        () = clock::sleep_until(|| grant.deadline.get()) => (EXPIRED_REASON, false),
        () = renew => ("the server no longer has this grant", true),
        never = forward => never,
    };
    // A watchdog that exits normally has already stopped all descendants.
    if watchdog.status().is_none_or(|status| status.code().is_none()) {
        descendants.stop(Duration::ZERO).await;
    }
    match watchdog.wait().await.code() {
        _ if sender.has_expired() => Err(Error::LockLost(options.name.clone(), EXPIRED_REASON)),
        Some(code) if !is_revoked => Ok(code as u8),
        _ => Err(Error::LockLost(options.name.clone(), reason)),
    }
}

fn watchdog_command(options: &Options, grant: &Grant) -> io::Result<(WatchdogSender, Command)> {
    let (sender, peer) = WatchdogSender::new(grant.deadline.get())?;
    // This path stays valid when an upgrade replaces the binary.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("nacre").args(["lock", &options.name, "--watchdog"]);
    command.arg(format!("--stop-timeout={}ms", options.stop_timeout().as_millis()));
    command.arg("--").args(&options.command).stdin(peer);
    command.env("NACRE_LOCK_NAME", &options.name).env("NACRE_LOCK_TOKEN", grant.token.to_string());
    Ok((sender, command))
}
