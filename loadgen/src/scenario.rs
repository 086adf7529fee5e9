//! The scenarios, one file each.

pub mod churn;
mod clients;
pub mod closes;
pub mod company;
pub mod config;
mod costs;
mod deployments;
pub mod echo;
pub mod fanout;
pub mod feed;
pub mod fleet;
pub mod idle;
pub mod locks;
pub mod mixed;
pub mod node_loss;
pub mod overload;
pub mod production;
pub mod reconnect;
pub mod rolling;
mod schedule;
pub mod unary;

use crate::auth::AccessToken;
use crate::check::ResponseChecker;
use crate::drive::EventLoop;
use crate::probe::ProcessProbe;
use crate::report::Report;
use crate::sdk::Sdk;
use crate::team::ThreadGroup;
use crate::tls::TlsConfig;
use costs::CostSnapshot;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};

/// Maximum number of nodes of a target: a client stores the index of its node in a byte.
pub const NODES_MAX: usize = 256;

/// A node's gRPC port is its HTTP port plus this offset.
pub const GRPC_OFFSET: u16 = 1_000;

/// The HTTP/2 and socket implementation of the clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Driver {
    /// The generator's own HTTP/2 client on io_uring
    #[default]
    Native,
    /// glommio and the h2 crate
    H2,
}

#[derive(Debug, Clone)]
pub struct Target {
    pub name: String,
    pub address: SocketAddr,
    pub other_nodes: Vec<SocketAddr>,
    pub threads: usize,
    /// Only `unary` and `fanout` support [`Driver::H2`].
    pub driver: Driver,
    /// This thread's handle for barriers and for its share of the work; set during a run.
    pub team: ThreadGroup,
    /// Source addresses to use; if empty, they are chosen automatically.
    pub bind: Vec<IpAddr>,
    /// The clients' TLS settings; `None` for plaintext.
    pub tls: Option<TlsConfig>,
    /// The token that all clients send; `None` without authentication.
    pub token: Option<AccessToken>,
    /// Whether clients of the native driver accept gzip, as the Java SDK does.
    pub accepts_gzip: bool,
    /// The SDK whose timeouts the clients of the native driver have; `None` if they never give up.
    pub sdk: Option<Sdk>,
    /// The server's process, if CPU and memory are to be measured.
    pub server: Option<ProcessProbe>,
}

impl Target {
    pub fn new(name: &str, address: SocketAddr) -> Self {
        Self {
            name: name.to_owned(),
            address,
            other_nodes: Vec::new(),
            threads: 1,
            driver: Driver::Native,
            team: ThreadGroup::new(1),
            bind: Vec::new(),
            tls: None,
            token: None,
            accepts_gzip: true,
            sdk: None,
            server: None,
        }
    }

    #[must_use]
    pub fn with_probe(self, server: ProcessProbe) -> Self {
        Self { server: Some(server), ..self }
    }

    fn new_event_loop(&self, module: &str, clients: usize) -> io::Result<EventLoop> {
        EventLoop::new(self, module, clients)
    }

    pub(crate) fn node_count(&self) -> usize {
        1 + self.other_nodes.len()
    }

    pub(crate) fn node_address(&self, node: u8) -> SocketAddr {
        usize::from(node).checked_sub(1).map_or(self.address, |other| self.other_nodes[other])
    }

    /// The addresses of the nodes' HTTP ports.
    fn http_addresses(&self) -> Vec<SocketAddr> {
        let nodes = std::iter::once(&self.address).chain(&self.other_nodes);
        nodes.map(|grpc| SocketAddr::new(grpc.ip(), grpc.port() - GRPC_OFFSET)).collect()
    }

    /// Returns the index of the node that a client of this thread connects to first.
    pub(crate) fn first_node(&self, client: usize) -> u8 {
        ((client + self.team.index()) % self.node_count()) as u8
    }

    /// A suffix for the description of a workload.
    fn describe_timeouts(&self) -> String {
        self.sdk.map(|sdk| format!(", timeouts of the {} SDK", sdk.name())).unwrap_or_default()
    }

    fn check_enough_for_threads(&self, count: usize, what: &str) -> io::Result<()> {
        match self.threads {
            threads if threads <= count.max(1) => Ok(()),
            threads => {
                Err(io::Error::other(format!("{count} {what} are too few for {threads} threads")))
            }
        }
    }

    fn run_on_threads(
        &self,
        scenario: &str,
        workload: String,
        work: impl Fn(&Self, &mut Report) -> io::Result<()> + Sync,
    ) -> io::Result<Report> {
        self.run_on_n_threads(self.threads, scenario, workload, work)
    }

    fn run_on_n_threads(
        &self,
        size: usize,
        scenario: &str,
        mut workload: String,
        work: impl Fn(&Self, &mut Report) -> io::Result<()> + Sync,
    ) -> io::Result<Report> {
        if self.driver == Driver::H2 {
            if self.sdk.is_some() {
                return Err(io::Error::other("the driver h2 does not support --sdk"));
            }
            workload += ", h2 driver";
        }
        workload += &self.describe_timeouts();
        for (count, what) in [(self.threads, "threads"), (self.node_count(), "nodes")] {
            if count > 1 {
                workload += &format!(", {count} {what}");
            }
        }
        let parts = ThreadGroup::run(size, |team| {
            let mut report = Report::new(&self.name, scenario, workload.clone());
            work(&Self { team, ..self.clone() }, &mut report)?;
            Ok(report)
        })?;
        Ok(Report::merge(parts))
    }
}

fn report_lost_connections(drive: &EventLoop, report: &mut Report) {
    let (lost, reasons) = drive.lost_connections();
    report_conn_loss(lost, reasons, report);
    report_timeouts(drive, report);
}

fn report_timeouts(drive: &EventLoop, report: &mut Report) {
    if let Some(count) = drive.expired_requests() {
        report.add_count("expired_requests", count, "requests that timed out");
    }
    if let Some(paused) = drive.paused_timeouts() {
        let seconds = paused.as_secs_f64();
        let text = format!("{seconds:.1} s");
        report.add_figure("paused_timeouts_s", seconds, "timeouts were paused for", text);
    }
}

fn report_conn_loss(lost: u64, reasons: &BTreeMap<String, u64>, report: &mut Report) {
    if lost > 0 {
        report.fail(format!("{lost} connections lost: {reasons:?}"));
    }
}

fn report_errors(counts: &[(u64, &str)], report: &mut Report) {
    for (count, what) in counts.iter().filter(|(count, _)| *count > 0) {
        report.fail(format!("{count} {what}"));
    }
}

/// Fails the run if a response was wrong, reporting the checker's reason or else `failure`.
fn report_wrong_responses(checker: &ResponseChecker, failure: Option<&str>, report: &mut Report) {
    if let (count @ 1.., reason) = checker.errors() {
        let reason = reason.or(failure).unwrap_or_default();
        report.fail(format!("{count} wrong answers, first: {reason}"));
    }
}
