//! Parses the command line and runs the scenario against each target.

mod company;
mod fleets;
mod loads;
mod results;

use clap::{Args, Parser, Subcommand};
use nacre_loadgen::auth::AccessToken;
use nacre_loadgen::engine::interrupt;
use nacre_loadgen::probe::ProcessProbe;
use nacre_loadgen::report::Report;
use nacre_loadgen::scenario::{GRPC_OFFSET, NODES_MAX, Target};
use nacre_loadgen::sdk::Sdk;
use nacre_loadgen::tls::TlsConfig;
use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

/// Secrets come from environment variables, because result files record the command line.
const PASSWORD_VARIABLE: &str = "NACRE_LOADGEN_PASSWORD";
const TOKEN_VARIABLE: &str = "NACRE_LOADGEN_TOKEN";

/// Sends load to a Nacos-compatible server, checks every response, and reports
///
/// Exit codes: 0 without faults; 1 when the server made a mistake (lost, wrong, repeated, stale or
/// out-of-order responses) or a comparison found it worse; 2 when the run could not be made. Pin
/// server and generator to different cores (taskset) when you compare CPU figures. Ctrl-C ends a
/// run with the report so far; a second one ends the process at once.
#[derive(Parser)]
#[command(version)]
pub struct Arguments {
    #[command(subcommand)]
    task: LoadCommand,
}

#[derive(Subcommand)]
enum LoadCommand {
    /// Mostly idle applications with services and configs, under deployments and config changes
    Production(fleets::ProductionArgs),
    /// A large company: users, namespaces, Dubbo and Spring applications, configs and deployments
    Company(company::CompanyArgs),
    /// Sends one kind of unary request, in a closed or open loop
    Unary(loads::UnaryArgs),
    /// Connects idle clients and measures the server's cost per client
    Idle(loads::IdleArgs),
    /// One service with many subscribers: how long a change takes to reach each of them
    Fanout(loads::FanoutArgs),
    /// Full clients (one instance, one subscription, keep-alives); verifies their final lists
    Fleet(fleets::FleetRunArgs),
    /// Clients with several registrations and subscriptions, whose metadata changes
    Churn(fleets::ChurnArgs),
    /// Opens and closes connections, then checks for leaked kernel resources
    Closes(loads::ClosesArgs),
    /// Measures how long clients take to register and subscribe again after a server restart
    Reconnect(fleets::ReconnectArgs),
    /// A cluster loses a node: whether live instances stay listed while its clients fail over
    NodeLoss(fleets::NodeLossArgs),
    /// Full clients that keep trying while you slow the server down; use it with --sdk
    Overload(fleets::OverloadArgs),
    /// A rolling deployment of one large service, and its effect on other services
    Rolling(fleets::RollingArgs),
    /// The clients of fleet, which also send queries, list requests and short registrations
    Mixed(fleets::MixedArgs),
    /// Configurations: publishes, queries, listening, notifications
    Config(loads::ConfigArgs),
    /// Acquires and releases locks of nacre or etcd: throughput, or the handover of one lock
    Locks(loads::LocksArgs),
    /// Requests and responses of fixed sizes without a protocol: the baseline for unary (needs
    /// bare_engine_echo)
    Echo(loads::EchoArgs),
    /// Prints results and draws their curves
    Report(results::ReportArgs),
    /// Compares new results with old ones; exits with 1 when they are worse than allowed
    Compare(results::CompareArgs),
}

#[derive(Args)]
struct CommonArgs {
    /// NAME=HOST:PORT with the HTTP port (gRPC is +1000), or NAME=HOST:PORT,HOST:PORT,... for the
    /// nodes of a cluster; several targets take turns, round by round
    #[arg(long = "target", default_value = "nacre=127.0.0.1:8848", value_parser = parse_target)]
    targets: Vec<TargetAddress>,
    /// Process of each target's server, in order, as a number or @FILE: adds its CPU and memory to
    /// the report. The processes of a cluster are separated by commas, and their figures added
    #[arg(long = "server-pid")]
    pids: Vec<String>,
    /// Threads that share the clients and the load; their histograms and counts are merged
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1_024))]
    threads: u16,
    /// Addresses to connect from, with clients distributed evenly [default: 127.1.0.x for many
    /// clients on loopback, else chosen by the system]
    #[arg(long, value_delimiter = ',')]
    bind: Vec<IpAddr>,
    /// Use TLS. The server's certificate must name its IP and be signed by a CA in this PEM file
    #[arg(long, value_name = "AUTHORITY")]
    tls: Option<PathBuf>,
    /// Log in over plain HTTP as this user, with the password in NACRE_LOADGEN_PASSWORD [default:
    /// send the token in NACRE_LOADGEN_TOKEN, if it is set]
    #[arg(long)]
    username: Option<String>,
    /// Do not accept compressed messages, like the Go SDK [default: accept gzip, like the Java SDK]
    #[arg(long)]
    no_gzip: bool,
    /// Give up on slow requests and connections as this SDK does; not with the driver h2
    /// [default: wait without a limit]
    #[arg(long)]
    sdk: Option<Sdk>,
    /// Directory for the result files, one per run
    #[arg(long)]
    out: Option<PathBuf>,
    /// Number of runs per target
    #[arg(long, default_value_t = 1)]
    rounds: usize,
}

#[derive(Clone)]
struct TargetAddress {
    name: String,
    grpc: SocketAddr,
    other_nodes: Vec<SocketAddr>,
}

fn parse_target(text: &str) -> Result<TargetAddress, String> {
    let (name, list) = text.split_once('=').unwrap_or(("server", text));
    let mut nodes = list.split(',').map(parse_node).collect::<Result<Vec<_>, _>>()?;
    if nodes.len() > NODES_MAX {
        return Err(format!("{} nodes; at most {NODES_MAX} are supported", nodes.len()));
    }
    Ok(TargetAddress { name: name.to_owned(), grpc: nodes.remove(0), other_nodes: nodes })
}

/// Parses a node's HTTP address and returns its gRPC address.
fn parse_node(addr: &str) -> Result<SocketAddr, String> {
    let mut addrs = addr.to_socket_addrs().map_err(|error| format!("{addr}: {error}"))?;
    let mut grpc = addrs.next().ok_or_else(|| format!("{addr}: no address"))?;
    let port = grpc.port().checked_add(GRPC_OFFSET);
    grpc.set_port(port.ok_or_else(|| format!("port {} leaves no room for +1000", grpc.port()))?);
    Ok(grpc)
}

/// Parses a duration such as `5s`, `250ms`, `1.5s` or `2m`.
fn parse_duration(text: &str) -> Result<Duration, String> {
    let duration = nacre_proto::duration::parse_or_seconds(text).filter(|it| *it < Duration::MAX);
    duration.ok_or_else(|| format!("{text}: expected a number and a unit such as us, ms, s or m"))
}

impl Arguments {
    /// Runs the command. Returns true if all checks passed.
    pub fn run(self) -> io::Result<bool> {
        interrupt::install_handler()?;
        match self.task {
            LoadCommand::Production(arguments) => arguments.run(),
            LoadCommand::Company(arguments) => arguments.run(),
            LoadCommand::Unary(arguments) => arguments.run(),
            LoadCommand::Idle(arguments) => arguments.run(),
            LoadCommand::Fanout(arguments) => arguments.run(),
            LoadCommand::Fleet(arguments) => arguments.run(),
            LoadCommand::Churn(arguments) => arguments.run(),
            LoadCommand::Closes(arguments) => arguments.run(),
            LoadCommand::Reconnect(arguments) => arguments.run(),
            LoadCommand::NodeLoss(arguments) => arguments.run(),
            LoadCommand::Overload(arguments) => arguments.run(),
            LoadCommand::Rolling(arguments) => arguments.run(),
            LoadCommand::Mixed(arguments) => arguments.run(),
            LoadCommand::Config(arguments) => arguments.run(),
            LoadCommand::Locks(arguments) => arguments.run(),
            LoadCommand::Echo(arguments) => arguments.run(),
            LoadCommand::Report(arguments) => arguments.run(),
            LoadCommand::Compare(arguments) => arguments.run(),
        }
    }
}

/// Prints to standard output. A closed pipe is not an error, so that the run continues.
fn print_stdout(text: &str) -> io::Result<()> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

impl CommonArgs {
    /// Runs a scenario against each target in every round, and prints and stores the reports. Odd
    /// rounds reverse the target order, so that no target always benefits from a warm machine.
    fn run_rounds(
        &self,
        scenario: &str,
        mut run: impl FnMut(&Target, usize) -> io::Result<Report>,
    ) -> io::Result<bool> {
        let mut clean = true;
        let mut reports: Vec<Vec<Report>> = self.targets.iter().map(|_| Vec::new()).collect();
        for round in 0..self.rounds {
            let mut order: Vec<usize> = (0..self.targets.len()).collect();
            if round % 2 == 1 {
                order.reverse();
            }
            for at in order {
                if interrupt::is_interrupted() && reports.iter().any(|runs| !runs.is_empty()) {
                    break;
                }
                let report = run(&self.build_target(at)?, round)?;
                print_stdout(&report.render())?;
                clean &= report.is_success();
                if let Some(dir) = &self.out {
                    let name = format!("{}-{scenario}-{round}", self.targets[at].name);
                    report.write(dir, &name)?;
                }
                reports[at].push(report);
            }
        }
        if self.targets.len() > 1 {
            print_stdout(&results::format_median_table(&reports))?;
        }
        Ok(clean)
    }

    fn obtain_token(&self, grpc: SocketAddr) -> io::Result<Option<AccessToken>> {
        let Some(username) = &self.username else {
            return Ok(std::env::var(TOKEN_VARIABLE).ok().map(AccessToken::new));
        };
        let password = std::env::var(PASSWORD_VARIABLE)
            .map_err(|_| io::Error::other(format!("--username requires {PASSWORD_VARIABLE}")))?;
        let http = SocketAddr::new(grpc.ip(), grpc.port() - GRPC_OFFSET);
        AccessToken::log_in(http, username, &password).map(Some)
    }

    fn build_target(&self, at: usize) -> io::Result<Target> {
        let address = &self.targets[at];
        let server = self.pids.get(at).map(|pid| ProcessProbe::parse(pid)).transpose()?;
        let target = Target {
            other_nodes: address.other_nodes.clone(),
            threads: self.threads.into(),
            accepts_gzip: !self.no_gzip,
            sdk: self.sdk,
            token: self.obtain_token(address.grpc)?,
            ..Target::new(&address.name, address.grpc)
        };
        let (ip, sdk) = (address.grpc.ip(), self.sdk.unwrap_or(Sdk::Go));
        let tls = self.tls.as_deref().map(|file| TlsConfig::from_ca_file(file, ip, sdk));
        Ok(Target { bind: self.bind.clone(), tls: tls.transpose()?, server, ..target })
    }
}

fn unique_service_prefix(scenario: &str, round: usize) -> String {
    format!("{scenario}-{}-{round}", std::process::id())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn parses_durations_and_targets() {
        assert_eq!(parse_duration("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(parse_duration("1.5s"), Ok(Duration::from_millis(1_500)));
        assert_eq!(parse_duration("67us"), Ok(Duration::from_micros(67)));
        assert_eq!(parse_duration("2m"), Ok(Duration::from_secs(120)));
        for bad in ["", "s", "5x", "-1s", "1.2.3s"] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
        let target = parse_target("a=127.0.0.1:8848").unwrap_or_else(|error| panic!("{error}"));
        assert_eq!((target.name.as_str(), target.grpc.port()), ("a", 9_848));
        assert!(parse_target("127.0.0.1:65000").is_err());
        let cluster = parse_target("a=127.0.0.1:1,127.0.0.2:2").unwrap_or_else(|it| panic!("{it}"));
        assert_eq!(cluster.other_nodes, [SocketAddr::from(([127, 0, 0, 2], 1_002))]);
        assert!(parse_target("a=127.0.0.1:1,").is_err());
        assert!(parse_target(&["127.0.0.1:1"; NODES_MAX + 1].join(",")).is_err());
        Arguments::command().debug_assert();
    }
}
