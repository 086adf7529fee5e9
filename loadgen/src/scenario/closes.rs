//! `closes`: opens and closes connections while idle clients stay connected, then checks which
//! resources of the closed ones the kernel still holds.
//!
//! The client closes half of the connections; the server closes the other half, which send no
//! HTTP/2 preface. They use ordinary sockets, not the generator's io_uring engine, so any socket
//! leaked by io_uring is the server's.

mod kernel;

use super::{Target, report_errors};
use crate::engine::interrupt;
use crate::progress::ProgressBar;
use crate::report::{Report, format_bytes};
use kernel::ResourceUsage;
use nacre_client::clock;
use nacre_client::http2::frame::{flag, kind};
use nacre_client::raw::{RawError, RawPeer};
use nacre_client::{self as client, Client, Profile};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Connections opened per batch. With the idle ones, they fit the usual limit of 1,024 open files.
const BATCH_SIZE: usize = 64;

/// Once the server has failed to close this many connections, the client closes the rest itself,
/// so that not every batch waits for the whole timeout.
const UNCLOSED_MAX: u64 = 32;

/// Not an HTTP/2 preface, so the server has to close the connection.
const NO_PREFACE: &[u8] = b"GET / HTTP/1.1\r\n\r\n";

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Allowed growth of the host's open file count, which is only accurate to about 32 per core.
const FILES_TOLERANCE: u64 = 256;

/// Allowed growth of kernel memory on a dedicated host. A closed connection takes 300 bytes in
/// TIME_WAIT for a minute; a leaked one takes 4 KiB.
const KERNEL_BYTES_MAX: u64 = 64 << 20;

/// Allowed growth of the server's resident memory; its tables and pools take 5 MiB.
const SERVER_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug, Clone)]
pub struct Plan {
    pub idle_clients: usize,
    pub connections: usize,
    /// How long the server may take to close a connection, and the kernel to release the last one.
    pub timeout: Duration,
    /// True if nothing else runs on the host, so its total open files and memory can be checked.
    pub is_dedicated_host: bool,
}

struct ConnectionCycler<'a> {
    plan: &'a Plan,
    address: SocketAddr,
    done: usize,
    closed_by_server: u64,
    unclosed: u64,
}

/// Runs the scenario and reports. The server must run on this machine.
pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    let (stay, connections) = (plan.idle_clients, plan.connections);
    let workload = format!("{connections} connections come and go beside {stay} clients");
    let mut report = Report::new(&target.name, "closes", workload);
    let address = target.address;
    let idle = client::connect_many_clients(address, &Profile::default(), stay)
        .map_err(io::Error::other)?;
    let before = ResourceUsage::read(address, target.server.as_ref())?;
    if before.socket_count() < stay as u64 {
        let reason =
            format!("{address} has no sockets here: its server has to run on this machine");
        return Err(io::Error::other(reason));
    }
    let started = clock::now();
    let mut cycler = ConnectionCycler { plan, address, done: 0, closed_by_server: 0, unclosed: 0 };
    if let Err(error) = cycler.cycle_connections(started) {
        report.fail(format!("after {} connections: {error}", cycler.done));
    }
    cycler.report_results(started.elapsed(), &mut report);
    let ended = clock::now();
    let mut after = ResourceUsage::read(address, target.server.as_ref())?;
    while has_usage_grown(plan, &before, &after) && ended.elapsed() < plan.timeout {
        std::thread::sleep(POLL_INTERVAL);
        after = ResourceUsage::read(address, target.server.as_ref())?;
    }
    report_leaks(plan, &before, &after, &mut report);
    report_errors(&[(count_unresponsive(&idle), "idle clients get no response")], &mut report);
    Ok(report)
}

impl ConnectionCycler<'_> {
    fn cycle_connections(&mut self, started: Instant) -> Result<(), RawError> {
        let total = self.plan.connections;
        let mut progress = ProgressBar::new("connections", 0, total as u64, 0);
        while self.done < total && !interrupt::is_interrupted() {
            self.run_batch(BATCH_SIZE.min(total - self.done))?;
            progress.update(self.done as u64, started.elapsed().as_nanos() as u64);
        }
        Ok(())
    }

    fn run_batch(&mut self, count: usize) -> Result<(), RawError> {
        let deadline = clock::now() + self.plan.timeout;
        let mut valid = Vec::with_capacity(count);
        let mut invalid = Vec::with_capacity(count);
        for at in 0..count {
            let stream = TcpStream::connect_timeout(&self.address, self.plan.timeout)?;
            let mut peer = RawPeer::from_stream(stream)?;
            if at % 2 == 0 || self.unclosed >= UNCLOSED_MAX {
                peer.send_preface(&[])?;
                valid.push(peer);
            } else {
                peer.send(NO_PREFACE)?;
                invalid.push(peer);
            }
        }
        let left = || deadline.saturating_duration_since(clock::now());
        for mut peer in valid {
            // Read everything first: closing with unread bytes would send RST instead of FIN.
            peer.wait_for(left(), |frame| {
                frame.is(kind::SETTINGS, 0) && frame.head.has(flag::ACK)
            })?;
        }
        for mut peer in invalid {
            match peer.expect_close(left()) {
                Ok(()) => self.closed_by_server += 1,
                Err(RawError::Timeout) => self.unclosed += 1,
                Err(error) => return Err(error),
            }
        }
        self.done += count;
        Ok(())
    }

    fn report_results(&self, time: Duration, report: &mut Report) {
        let rate = self.done as f64 / time.as_secs_f64();
        report.add_count("connections", self.done as u64, "connections");
        report.add_figure("connections_per_s", rate, "connections/s", format!("{rate:.0}"));
        report.add_count("closed_by_server", self.closed_by_server, "closed by the server first");
        if self.unclosed > 0 {
            let (count, seconds) = (self.unclosed, self.plan.timeout.as_secs_f64());
            let more = if count >= UNCLOSED_MAX { "; the client closed the others" } else { "" };
            report.fail(format!("{count} not closed by the server within {seconds} s{more}"));
        }
        if interrupt::is_interrupted() {
            report.add_note("interrupted: figures are of the part that was run".to_owned());
        }
    }
}

/// Whether more sockets or files are open than before the run, which may be only temporary.
fn has_usage_grown(plan: &Plan, before: &ResourceUsage, after: &ResourceUsage) -> bool {
    after.socket_count() > before.socket_count()
        || (plan.is_dedicated_host && after.files > before.files + FILES_TOLERANCE)
}

fn report_leaks(plan: &Plan, before: &ResourceUsage, after: &ResourceUsage, report: &mut Report) {
    let leaked = after.socket_count().saturating_sub(before.socket_count());
    report.add_count("sockets_kept", leaked, "server's sockets kept");
    report.add_text_row(
        "server's sockets",
        format!("{} -> {}", before.format_states(), after.format_states()),
    );
    if leaked > 0 {
        report.fail(format!("{leaked} sockets of closed connections are still held by the server"));
    }
    let files = after.files.saturating_sub(before.files);
    let text = format!("{} -> {}", before.files, after.files);
    report.add_figure("files_grown", files as f64, "open files", text);
    if plan.is_dedicated_host && files > FILES_TOLERANCE {
        report.fail(format!("{files} files more are open on this machine"));
    }
    let grown = after.kernel_bytes.saturating_sub(before.kernel_bytes);
    let bytes = |count: u64| format_bytes(count as f64);
    let text = format!("{} -> {}", bytes(before.kernel_bytes), bytes(after.kernel_bytes));
    report.add_figure("kernel_bytes_grown", grown as f64, "kernel memory", text);
    if plan.is_dedicated_host && grown > KERNEL_BYTES_MAX {
        report.fail(format!("the kernel holds {} more", bytes(grown)));
    }
    if let (Some(before), Some(after)) = (before.server_bytes, after.server_bytes) {
        let grown = after.saturating_sub(before);
        let text = format!("{} -> {}", bytes(before), bytes(after));
        report.add_figure("server_bytes_grown", grown as f64, "server resident", text);
        if plan.is_dedicated_host && grown > SERVER_BYTES_MAX {
            report.fail(format!("the server holds {} more", bytes(grown)));
        }
    }
}

fn count_unresponsive(idle: &[Arc<Client>]) -> u64 {
    idle.iter().filter(|client| client.health_check().is_err()).count() as u64
}
