//! One health check of one address.

use super::limits::{ANSWER_MS, CONNECT_MS, QUERY_MS, READ_BYTES};
use super::{PREFER_MINIMAL, get, grpc, query};
use nacre_runtime::executor::{Pollable, connect, within};
use nacre_runtime::process::open_files;
use nacre_shards::health::check::Outcome;
use nacre_shards::health::probe::{Get, Probe};
use rustix::io::Errno;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

/// A non-blocking connection.
pub(super) type Peer = Pollable<TcpStream>;

/// The client side of a protocol, without I/O.
pub(super) trait Conversation {
    /// Processes received bytes and appends any reply to `out`. `None`: more input is needed.
    fn take(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Option<Outcome>;
}

/// Runs a check. Takes at most [`CONNECT_MS`] plus [`RESPONSE_MS`] or [`QUERY_MS`], or `GRPC_MS`.
pub(super) async fn ask(to: SocketAddr, probe: &Probe) -> Outcome {
    if !open_files::admit_outbound() {
        return Outcome::Unable;
    }
    if let Probe::Grpc(service) = probe {
        // Boxed, so that other checks do not pay for the size of this future.
        return Box::pin(grpc::check(to, service)).await;
    }
    let peer = match within(Duration::from_millis(CONNECT_MS), connect(to)).await {
        Some(Ok(peer)) => peer,
        Some(Err(error)) => return of_error(error),
        None => return Outcome::TimedOut,
    };
    if let Probe::Query(asked) = probe {
        let mut session = query::Session::new(to.ip(), asked);
        let talk = converse(peer, &mut session);
        return end(within(Duration::from_millis(QUERY_MS), talk).await).await;
    }
    let answer = Duration::from_millis(ANSWER_MS);
    let Probe::Get(get) = probe else { return Outcome::Passed };
    match within(answer, get::status(&peer, to, get)).await {
        Some(Ok((status, read))) => {
            // The status counts even if the rest of the response does not arrive in time.
            let _ = within(answer, get::drain(&peer, read)).await;
            judge(status, get)
        }
        Some(Err(outcome)) => outcome,
        None => Outcome::TimedOut,
    }
}

/// Exchanges bytes until there is an outcome.
async fn converse(peer: Peer, with: &mut impl Conversation) -> io::Result<(Outcome, Peer)> {
    let (mut chunk, mut out) = ([0; READ_BYTES], Vec::new());
    loop {
        get::send(&peer, &out).await?;
        out.clear();
        let outcome = match get::read(&peer, &mut chunk).await? {
            0 => Some(Outcome::Broken),
            count => with.take(&chunk[..count], &mut out),
        };
        if let Some(outcome) = outcome {
            // Best effort: the peer may already have closed the connection.
            let _ = get::send(&peer, &out).await;
            return Ok((outcome, peer));
        }
    }
}

/// Closes the connection and maps errors and timeouts to an outcome.
async fn end(ended: Option<io::Result<(Outcome, Peer)>>) -> Outcome {
    match ended {
        Some(Ok((outcome, peer))) => {
            leave(&peer).await;
            outcome
        }
        Some(Err(error)) => of_error(error),
        None => Outcome::TimedOut,
    }
}

/// Closes gracefully: shuts down the write side and drains, so that the connection is not reset.
pub(super) async fn leave(peer: &Peer) {
    let answer = Duration::from_millis(ANSWER_MS);
    if peer.get_ref().shutdown(Shutdown::Write).is_ok() {
        let _ = within(answer, get::drain(peer, 0)).await;
    }
}

/// Maps a status to an outcome by Nacos' rules and [`PREFER_MINIMAL`]. Redirects are not followed.
fn judge(status: u16, get: &Get) -> Outcome {
    let is_minimal = |header: &str| header.eq_ignore_ascii_case(PREFER_MINIMAL);
    match status {
        200 => Outcome::Passed,
        204 if get.headers.lines().any(is_minimal) => Outcome::Passed,
        302 | 503 => Outcome::Busy,
        _ => Outcome::Wrong,
    }
}

/// Separates the instance's errors from local ones: an instance must not become unhealthy because
/// this node lacks descriptors or ports.
pub(super) fn of_error(error: io::Error) -> Outcome {
    match error.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::CONNREFUSED) => Outcome::Refused,
        Some(Errno::TIMEDOUT) => Outcome::TimedOut,
        Some(
            Errno::MFILE
            | Errno::NFILE
            | Errno::NOMEM
            | Errno::NOBUFS
            | Errno::NOSPC
            | Errno::ADDRNOTAVAIL
            | Errno::AGAIN
            | Errno::AFNOSUPPORT
            | Errno::ACCESS
            | Errno::PERM,
        ) => Outcome::Unable,
        _ => Outcome::Broken,
    }
}
