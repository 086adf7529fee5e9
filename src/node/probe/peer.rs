//! Runs a single health check: connects, speaks the probe's protocol and classifies the result.

use super::limits::{
    CONNECT_MS, OPT_IN_CONNECT_MS, OPT_IN_RESPONSE_MS, QUERY_MS, READ_CHUNK_BYTES, RESPONSE_MS,
};
use super::{PREFER_MINIMAL, get, grpc, query};
use nacre_runtime::executor::{Pollable, connect, with_timeout};
use nacre_runtime::process::open_files;
use nacre_shards::health::check::ProbeOutcome;
use nacre_shards::health::probe::{HttpProbe, Probe};
use rustix::io::Errno;
use std::io;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

pub(super) type ProbeSocket = Pollable<TcpStream>;

/// The client side of a health check protocol, as a state machine without I/O.
pub(super) trait ClientProtocol {
    /// Processes received bytes and appends any reply to `out`. `None`: more input is needed.
    fn receive(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Option<ProbeOutcome>;
}

/// Runs a check. Takes at most [`CONNECT_MS`] plus [`RESPONSE_MS`] or [`QUERY_MS`], or `GRPC_MS`.
pub(super) async fn run_probe(to: SocketAddr, probe: &Probe) -> ProbeOutcome {
    run_with_timeouts(to, probe, CONNECT_MS, RESPONSE_MS).await
}

/// Runs a check that an instance's metadata requests.
pub(super) async fn run_opt_in_probe(to: SocketAddr, probe: &Probe) -> ProbeOutcome {
    run_with_timeouts(to, probe, OPT_IN_CONNECT_MS, OPT_IN_RESPONSE_MS).await
}

async fn run_with_timeouts(
    to: SocketAddr,
    probe: &Probe,
    connect_ms: u64,
    response_ms: u64,
) -> ProbeOutcome {
    if !open_files::admit_outbound() {
        return ProbeOutcome::NotSent;
    }
    if let Probe::Grpc(service) = probe {
        // Boxed, so that this large future does not enlarge the futures of other checks.
        return Box::pin(grpc::check_health(to, service)).await;
    }
    let peer = match with_timeout(Duration::from_millis(connect_ms), connect(to)).await {
        Some(Ok(peer)) => peer,
        Some(Err(error)) => return classify_error(error),
        None => return ProbeOutcome::TimedOut,
    };
    if let Probe::Query(command) = probe {
        let mut session = query::MySqlSession::new(to.ip(), command);
        let exchange = drive_protocol(peer, &mut session);
        return close_and_classify(with_timeout(Duration::from_millis(QUERY_MS), exchange).await)
            .await;
    }
    let timeout = Duration::from_millis(response_ms);
    let Probe::Get(get) = probe else { return ProbeOutcome::Passed };
    match with_timeout(timeout, get::fetch_status(&peer, to, get)).await {
        Some(Ok((status, read))) => {
            // The status decides the outcome even if the rest of the response times out.
            let _ = with_timeout(timeout, get::drain_response(&peer, read)).await;
            classify_status(status, get)
        }
        Some(Err(outcome)) => outcome,
        None => ProbeOutcome::TimedOut,
    }
}

async fn drive_protocol(
    peer: ProbeSocket,
    protocol: &mut impl ClientProtocol,
) -> io::Result<(ProbeOutcome, ProbeSocket)> {
    let (mut chunk, mut out) = ([0; READ_CHUNK_BYTES], Vec::new());
    loop {
        peer.write_all(&out).await?;
        out.clear();
        let outcome = match get::read_when_ready(&peer, &mut chunk).await? {
            0 => Some(ProbeOutcome::Failed),
            count => protocol.receive(&chunk[..count], &mut out),
        };
        if let Some(outcome) = outcome {
            // Best effort: the peer may already have closed the connection.
            let _ = peer.write_all(&out).await;
            return Ok((outcome, peer));
        }
    }
}

async fn close_and_classify(
    result: Option<io::Result<(ProbeOutcome, ProbeSocket)>>,
) -> ProbeOutcome {
    match result {
        Some(Ok((outcome, peer))) => {
            close_gracefully(&peer).await;
            outcome
        }
        Some(Err(error)) => classify_error(error),
        None => ProbeOutcome::TimedOut,
    }
}

/// Shuts down the write side and drains the input, so that the connection is not reset.
pub(super) async fn close_gracefully(peer: &ProbeSocket) {
    let timeout = Duration::from_millis(RESPONSE_MS);
    if peer.get_ref().shutdown(Shutdown::Write).is_ok() {
        let _ = with_timeout(timeout, get::drain_response(peer, 0)).await;
    }
}

/// Maps a status to an outcome by Nacos' rules and [`PREFER_MINIMAL`]. Redirects are not followed.
fn classify_status(status: u16, get: &HttpProbe) -> ProbeOutcome {
    let is_minimal = |header: &str| header.eq_ignore_ascii_case(PREFER_MINIMAL);
    match status {
        200 => ProbeOutcome::Passed,
        204 if get.headers.lines().any(is_minimal) => ProbeOutcome::Passed,
        302 | 503 => ProbeOutcome::Busy,
        _ => ProbeOutcome::BadStatus,
    }
}

/// Maps an I/O error to an outcome. Local errors become `NotSent`: an instance must not become
/// unhealthy because this node lacks descriptors or ports.
pub(super) fn classify_error(error: io::Error) -> ProbeOutcome {
    match error.raw_os_error().map(Errno::from_raw_os_error) {
        Some(Errno::CONNREFUSED) => ProbeOutcome::Refused,
        Some(Errno::TIMEDOUT) => ProbeOutcome::TimedOut,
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
        ) => ProbeOutcome::NotSent,
        _ => ProbeOutcome::Failed,
    }
}
