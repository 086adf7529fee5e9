//! `nacre scale`, the Helm chart's hook: prepares the membership for another number of pods, before
//! Kubernetes starts or stops any. If it fails, the release stays as it is.

mod plan;

use crate::settings::read_secret_file;
use crate::startup::scale::{ScaleRequest, ScaleResponse};
use clap::{Args, value_parser};
use nacre_node::cluster::links::Service;
use nacre_node::cluster::{CurrentSecret, Links, LocalNode, Secret};
use nacre_remote::duration::seconds_in;
use nacre_remote::output::note;
use nacre_runtime::executor::{self, now, resolve, sleep};
use nacre_storage::raft::network::PeerChannel;
use plan::{Pod, PodReport, Step};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::str::FromStr;
use std::time::Duration;
use std::{fs, io};

/// The most replicas that the chart's schema allows.
const PODS_MAX: u8 = 7;

/// How long an obstacle may last before the change is refused. An election is shorter.
const BLOCKED_TIMEOUT: Duration = Duration::from_secs(15);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct ScaleOptions {
    /// The new number of pods
    #[arg(value_parser = value_parser!(u8).range(1..=i64::from(PODS_MAX)))]
    replicas: u8,
    /// Host and HTTP port of the pods, with {} in place of a pod's number
    #[arg(long, value_name = "PATTERN", value_parser = parse_pattern)]
    address: String,
    /// File with the cluster secret
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// Directory with the ConfigMap of the installed release; empty before the installation
    #[arg(long, value_name = "DIRECTORY")]
    installed: PathBuf,
    /// The size and class of the volumes, which must not change together with the number of pods
    #[arg(long, value_name = "TEXT")]
    storage: String,
    /// How long the change may take
    #[arg(long, value_name = "DURATION", default_value = "2m")]
    #[arg(value_parser = seconds_in(0..=u16::MAX.into()))]
    timeout: u64,
    /// Print JSON
    #[arg(long)]
    pub json: bool,
}

fn parse_pattern(text: &str) -> Result<String, &'static str> {
    match text.rsplit_once(':') {
        Some((host, port)) if host.contains("{}") && port.parse::<u16>().is_ok() => Ok(text.into()),
        _ => Err("expected HOST:PORT with {} in the host, such as nacre-{}.nacre-nodes:8848"),
    }
}

impl ScaleOptions {
    fn addresses(&self) -> impl Iterator<Item = String> {
        (0..PODS_MAX).map(|number| self.address.replace("{}", &number.to_string()))
    }
}

/// Returns a report if the release may be changed, or else the reason for the refusal.
pub fn run(options: &ScaleOptions) -> Result<String, String> {
    let directory = &options.installed;
    let unreadable = |error: io::Error| format!("{}: {error}", directory.display());

    // Argo CD also runs the hook before the installation.
    fs::read_dir(directory).map_err(unreadable)?;
    if !directory.join("application.properties").try_exists().map_err(unreadable)? {
        return Ok("the release is not installed yet\n".to_owned());
    }

    let recorded = read_record(directory, "replicas").map_err(unreadable)?;
    let storage = read_record::<String>(directory, "storage").map_err(unreadable)?;

    // Kubernetes would reject the StatefulSet, after the members have been removed.
    if let Some(storage) = storage.filter(|it| *it != options.storage)
        && recorded != Some(usize::from(options.replicas))
    {
        return Err(format!(
            "refusing to change replicas and storage together: the release has storage {storage}, \
             not {}",
            options.storage
        ));
    }

    executor::run(scale(options, recorded)).map_err(|error| error.to_string())?
}

/// Reads a value that the chart has recorded for the installed release.
fn read_record<T: FromStr>(directory: &Path, name: &str) -> io::Result<Option<T>> {
    let invalid = |_| io::Error::other(format!("invalid content in {name}"));

    match fs::read_to_string(directory.join(name)) {
        Ok(text) => text.trim().parse().map(Some).map_err(invalid),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

async fn scale(options: &ScaleOptions, recorded: Option<usize>) -> Result<String, String> {
    let replicas = usize::from(options.replicas);
    let installed = match recorded {
        Some(count) => count,
        None => count_named_pods(options).await,
    };

    // An upgrade that keeps the number of pods is never refused: it may repair a broken cluster.
    let is_unchanged = installed == replicas;
    let blocked_timeout = if is_unchanged { Duration::ZERO } else { BLOCKED_TIMEOUT };

    match change_members(options, installed, blocked_timeout).await {
        Ok(()) => Ok(format!("the cluster is prepared for replicas={replicas}\n")),
        Err(reason) if is_unchanged => {
            note(&format!("warning: the members were not checked: {reason}"));
            Ok(format!("replicas={replicas} is unchanged\n"))
        }
        Err(reason) => Err(format!("refusing to scale to replicas={replicas}: {reason}")),
    }
}

/// Counts the pods up to the last one that has a DNS record.
async fn count_named_pods(options: &ScaleOptions) -> usize {
    let lookups: Vec<_> = options.addresses().map(|it| executor::spawn(resolve(it))).collect();

    let mut count = 0;
    for (number, lookup) in lookups.into_iter().enumerate() {
        if lookup.await.is_ok() {
            count = number + 1;
        }
    }
    count
}

async fn change_members(
    options: &ScaleOptions,
    installed: usize,
    blocked_timeout: Duration,
) -> Result<(), String> {
    let links = open_links(&options.secret_file)?;
    let deadline = now() + Duration::from_secs(options.timeout);
    let mut refuse_at = now() + blocked_timeout;
    let mut printed = BTreeSet::new();

    loop {
        let pods = probe_pods(&links, options).await;
        let progress = match plan::next_step(&pods, installed, options.replicas.into()) {
            Step::Done => return Ok(()),
            Step::Blocked(reason) => Err(reason),
            Step::Send(requests) => send_all(&links, &requests, &mut printed).await,
        };

        match progress {
            Err(reason) if now() >= refuse_at => return Err(reason),
            Err(_) => {}
            Ok(()) if now() >= deadline => {
                return Err("timed out; `nacre cluster status` shows the members".to_owned());
            }
            // A change that has begun gets all the time.
            Ok(()) => refuse_at = deadline,
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Connects as a node without an address or an identity, which no member takes for a peer.
fn open_links(secret_file: &Path) -> Result<Rc<Links>, String> {
    let secret = read_secret_file(secret_file)
        .and_then(|text| Secret::parse(&text).map_err(|error| error.to_string()))
        .map_err(|error| format!("the cluster secret {}: {error}", secret_file.display()))?;

    let local = LocalNode::new(String::new(), 0, 0);
    Ok(Links::new(Rc::new(local), CurrentSecret::new(secret)))
}

async fn probe_pods(links: &Rc<Links>, options: &ScaleOptions) -> Vec<Pod> {
    let start = |address| executor::spawn(probe_pod(links.clone(), address));
    let probes: Vec<_> = options.addresses().map(start).collect();

    let mut pods = Vec::new();
    for probe in probes {
        pods.push(probe.await);
    }
    pods
}

async fn probe_pod(links: Rc<Links>, address: String) -> Pod {
    // A cached DNS record may lead to another pod.
    let hello = links.fetch_hello(&address).await.filter(|hello| hello.address == address);
    let Some(hello) = hello else { return Pod { address, report: None } };

    let report = PodReport {
        is_leader: hello.view.leader.as_ref() == Some(&address),
        is_ready: hello.is_ready(),
        is_serving: hello.is_serving,
        voter_count: hello.view.voters.into(),
        membership: send(&links, &address, &ScaleRequest::Members).await.ok(),
    };
    Pod { address, report: Some(report) }
}

async fn send_all(
    links: &Links,
    requests: &[(&str, ScaleRequest)],
    printed: &mut BTreeSet<String>,
) -> Result<(), String> {
    for (to, request) in requests {
        let action = match request {
            ScaleRequest::Members => format!("querying {to}"),
            ScaleRequest::Invite(address) => format!("inviting {address}"),
            ScaleRequest::Remove(address) => format!("removing {address}"),
            ScaleRequest::TransferLeader(address) => format!("making {address} the leader"),
            ScaleRequest::Leave => format!("moving the clients of {to}, and removing it"),
        };
        if printed.insert(action.clone()) {
            note(&action);
        }

        send(links, to, request).await.map_err(|error| format!("{action}: {error}"))?;
    }
    Ok(())
}

async fn send(links: &Links, to: &str, request: &ScaleRequest) -> ScaleResponse {
    let body = json!(request).to_string();
    let call =
        links.request(to, PeerChannel::Control, Service::Scale, body.as_bytes(), REQUEST_TIMEOUT);

    let response = call.await.map_err(|error| error.to_string())?;
    serde_json::from_slice(&response).map_err(|_| format!("{to} is starting"))?
}
