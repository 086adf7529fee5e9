//! Clients that run while nodes fail: compare-and-swap writers, providers and watchers. No
//! acknowledged write may be lost, and no watcher may receive an empty list.

use crate::cluster::swaps::{CasAttempt, CasOutcome, check_cas_chain};
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::http::{self, get_text, send};
use nacre_testkit::random::Random;
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const PROVIDERS: usize = 3;
const WRITERS: u64 = 3;
const WATCHERS: u64 = 4;
const REQUEST_INTERVAL: Duration = Duration::from_millis(10);

const CONFIG_PATH: &str = "/nacos/v1/cs/configs?dataId=swapped&group=g";

#[derive(Debug, Clone, Copy)]
pub struct NodeAddresses {
    pub http: SocketAddr,
    pub grpc: SocketAddr,
}

impl NodeAddresses {
    pub fn from_server(node: &Server) -> Self {
        Self { http: ([127, 0, 0, 1], node.http_port()).into(), grpc: node.grpc_address() }
    }
}

struct Workload {
    nodes: Vec<NodeAddresses>,
    is_stopped: AtomicBool,
}

pub struct Clients {
    work: Arc<Workload>,
    providers: Vec<JoinHandle<()>>,
    writers: Vec<JoinHandle<Vec<CasAttempt>>>,
    watchers: Vec<JoinHandle<u64>>,
}

impl Workload {
    fn is_running(&self) -> bool {
        !self.is_stopped.load(Ordering::Relaxed)
    }

    fn connect(&self, random: &mut Random) -> Option<Client> {
        Client::connect(self.random_node(random).grpc, Profile::default()).ok()
    }

    fn random_node(&self, random: &mut Random) -> NodeAddresses {
        self.nodes[random.below(self.nodes.len() as u64) as usize]
    }
}

impl Clients {
    /// Starts the providers, and publishes the initial value of the compare-and-swap config.
    pub fn start_providers(nodes: Vec<NodeAddresses>) -> Self {
        let work = Arc::new(Workload { nodes, is_stopped: AtomicBool::new(false) });
        let written = send(work.nodes[0].http, "POST", &format!("{CONFIG_PATH}&content=first"));
        assert_eq!(written.text(), "true", "the first value");
        let providers = (1..=PROVIDERS)
            .map(|number| spawn_client(&work, move |work| run_provider(work, number)));
        Self { providers: providers.collect(), writers: Vec::new(), watchers: Vec::new(), work }
    }

    /// Starts the writers and watchers. Call it once every node lists all instances.
    pub fn start_writers_and_watchers(&mut self) {
        self.writers = (0..WRITERS)
            .map(|number| spawn_client(&self.work, move |w| run_writer(w, number)))
            .collect();
        self.watchers = (0..WATCHERS)
            .map(|number| spawn_client(&self.work, move |w| run_watcher(w, number)))
            .collect();
    }

    /// Fails if a watcher has exited, which it does by panicking on an empty list.
    pub fn assert_watchers_running(&self) {
        let failed = self.watchers.iter().any(JoinHandle::is_finished);
        assert!(!failed, "a watcher has exited: see its panic");
    }

    /// Stops all clients, and checks that acknowledged writes form one chain to the final value.
    pub fn stop_and_verify(self) {
        self.work.is_stopped.store(true, Ordering::Relaxed);
        let lists: u64 =
            self.watchers.into_iter().map(|handle| handle.join().expect("no empty list")).sum();
        self.providers.into_iter().for_each(|handle| handle.join().expect("a provider"));
        let writers = self.writers.into_iter();
        let swaps: Vec<CasAttempt> =
            writers.flat_map(|handle| handle.join().expect("a writer")).collect();
        let value = |node: &NodeAddresses| read_config_and_md5(node.http).map(|(value, _)| value);
        let last = || value(&self.work.nodes[0]);
        until("all nodes have the same value", || {
            self.work.nodes.iter().all(|node| value(node) == last())
        });
        let done = swaps.iter().filter(|swap| swap.outcome == CasOutcome::Applied).count();
        println!("{done} of {} swaps; {lists} lists", swaps.len());
        assert!(done > 0 && lists > 0);
        assert_eq!(check_cas_chain("first", &last().expect("a value"), &swaps), Ok(()));
    }
}

/// Whether a node accepts writes and lists all instances.
pub fn is_healthy(node: NodeAddresses, round: u64) -> bool {
    let list = "/nacos/v1/ns/instance/list?serviceName=kept&healthyOnly=true";
    let list = get_text(node.http, list).unwrap_or_default();
    try_publish(node, &format!("round-of-{}", node.http), &format!("round-{round}"))
        && (1..=PROVIDERS).all(|number| list.contains(&format!("\"10.0.0.{number}\"")))
}

pub fn try_publish(node: NodeAddresses, data_id: &str, content: &str) -> bool {
    let target = format!("/nacos/v1/cs/configs?dataId={data_id}&group=g&content={content}");
    let response = http::request(node.http, "POST", &target).try_send();
    response.is_ok_and(|response| response.status == 200 && response.body == b"true")
}

fn provider_service() -> ServiceName {
    ServiceName::public("kept")
}

fn run_writer(work: &Workload, writer: u64) -> Vec<CasAttempt> {
    let mut random = Random::new(writer);
    let mut swaps = Vec::new();
    while work.is_running() {
        thread::sleep(REQUEST_INTERVAL);
        let node = work.random_node(&mut random).http;
        let Some((replaced, md5)) = read_config_and_md5(node) else { continue };
        let written = format!("{writer}-{}", swaps.len());
        let target = format!("{CONFIG_PATH}&content={written}");
        let outcome = match http::request(node, "POST", &target).header("casMd5", &md5).try_send() {
            Ok(response) if response.body == b"true" => CasOutcome::Applied,
            Ok(response) if response.body == b"false" => CasOutcome::Conflict,
            _ => CasOutcome::Unknown,
        };
        swaps.push(CasAttempt { replaced, written, outcome });
    }
    swaps
}

fn read_config_and_md5(node: SocketAddr) -> Option<(String, String)> {
    let response = http::request(node, "GET", CONFIG_PATH).try_send().ok()?;
    let md5 = response.header("content-md5")?.to_owned();
    Some((response.ok_text()?, md5))
}

/// Keeps an instance registered, reconnecting to a random node when the connection closes.
fn run_provider(work: &Workload, number: usize) {
    let mut random = Random::new(number as u64);
    let own = instance(&format!("10.0.0.{number}"), 80, &[]);
    while work.is_running() {
        thread::sleep(REQUEST_INTERVAL);
        let Some(client) = work.connect(&mut random) else { continue };
        if client.register(&provider_service(), &own).is_err() {
            continue;
        }
        while work.is_running() && !client.is_closed() {
            thread::sleep(REQUEST_INTERVAL);
        }
    }
}

/// Subscribes, reconnecting when the connection closes. Returns the number of lists received.
fn run_watcher(work: &Workload, watcher: u64) -> u64 {
    let mut random = Random::new(watcher);
    let mut lists = 0;
    while work.is_running() {
        thread::sleep(REQUEST_INTERVAL);
        let Some(client) = work.connect(&mut random) else { continue };
        let Ok(first) = client.subscribe(&provider_service(), "") else { continue };
        assert!(!first.hosts.is_empty(), "an empty response after {lists} lists: {first:?}");
        lists += 1;
        while work.is_running() && !client.is_closed() {
            let Ok(push) = client.next_push(REQUEST_INTERVAL) else { continue };
            let body: serde_json::Value = serde_json::from_slice(&push.body).expect("JSON");
            let Some(hosts) = body["serviceInfo"]["hosts"].as_array() else { continue };
            assert!(!hosts.is_empty(), "an empty push after {lists} lists: {body}");
            lists += 1;
        }
    }
    lists
}

fn spawn_client<T: Send + 'static>(
    work: &Arc<Workload>,
    client: impl FnOnce(&Workload) -> T + Send + 'static,
) -> JoinHandle<T> {
    let work = work.clone();
    thread::spawn(move || client(&work))
}
