//! Stalls below the SDKs' timeouts excuse almost nothing: dead clients lose their instances and
//! locks in bounded time, and live ones keep them.

use super::clients::{HttpPlan, HttpProviders, INTERVAL, address};
use super::listed_count;
use crate::cluster::late_members::{healthy_count, wait_listed};
use crate::cluster::locks::client::{NacosClient, TypedClient};
use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::agent::AgentEnv;
use nacre_testkit::background::Background;
use nacre_testkit::grpc::connect_as;
use nacre_testkit::lag::stall_periodically;
use nacre_testkit::nodes::Nodes;
use nacre_testkit::server::Server;
use nacre_testkit::wait::{time_until_gone, until};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

const INSTANCE_LIMIT: Duration = Duration::from_secs(45);
const LEASE: Duration = Duration::from_secs(15);
const LOCK_LIMIT: Duration = LEASE.saturating_mul(2);

/// The time for which a node stalls before any client dies.
const WARM_UP: Duration = Duration::from_secs(12);

/// Enough HTTP providers that each node is probably responsible for one.
const HTTP_PROVIDERS: usize = 12;

/// How a gRPC client ends. Its service or lock has the same name.
const LIVE: &str = "live";
const KILLED: &str = "killed";
const SILENT: &str = "silent";

#[derive(Debug, Clone, Copy)]
enum Role {
    Provider,
    Holder,
}

struct Death {
    role: Role,
    name: &'static str,
    at: Instant,
    /// The connection of a silent client, which stays open.
    _connection: Option<Client>,
}

fn provide(node: SocketAddr, service: &str, number: usize) -> Client {
    let client = connect_as(node, Profile::default());
    let own = instance(&address(number), 9090, &[]);
    until("a registration", || client.register(&ServiceName::public(service), &own).is_ok());
    client
}

fn lock_client(node: SocketAddr, owner: &str) -> NacosClient {
    NacosClient::connect(&TypedClient::new(node, ""), owner)
}

fn lease() -> Value {
    json!({ "expiredTime": LEASE.as_millis() })
}

fn acquire(client: &NacosClient, name: &str) -> bool {
    client.call("ACQUIRE", name, &lease())["result"] == true
}

/// Starts gRPC clients on the node that stalls. Like SDKs, they move if it disconnects them.
struct GrpcClients {
    first_node: SocketAddr,
    next_node: SocketAddr,
    deaths: Sender<Death>,
}

impl GrpcClients {
    /// The provider sends keepalives until `threads` stop.
    fn start_provider(&self, name: &'static str, threads: &mut Background) {
        let (next_node, deaths) = (self.next_node, self.deaths.clone());
        let mut client = provide(self.first_node, name, 0);
        threads.spawn(move |timer| {
            while timer.sleep(INTERVAL) {
                if client.health_check().is_err() {
                    client = provide(next_node, name, 0);
                }
            }
            die(Role::Provider, name, client, &deaths);
        });
    }

    /// The holder renews its lock until `threads` stop.
    fn start_holder(&self, name: &'static str, threads: &mut Background) {
        let (next_node, deaths) = (self.next_node, self.deaths.clone());
        let mut holder = lock_client(self.first_node, "holder");
        until("the lock", || acquire(&holder, name));
        threads.spawn(move |timer| {
            let mut renew = || {
                while holder.try_call("RENEW", name, &lease()).is_err() {
                    holder = lock_client(next_node, "holder");
                }
            };
            while timer.sleep(LEASE / 3) {
                renew();
            }

            // The worst case is a death right after a renewal.
            renew();
            die(Role::Holder, name, holder.client, &deaths);
        });
    }
}

fn die(role: Role, name: &'static str, client: Client, deaths: &Sender<Death>) {
    let connection = if name == SILENT {
        client.set_responds_to_detection(false);
        client.pause_reading();
        Some(client)
    } else {
        client.kill();
        None
    };
    let _ = deaths.send(Death { role, name, at: Instant::now(), _connection: connection });
}

/// Waits until a dead client's instances or lock are gone. Returns a message if they stay.
fn check_removal(observer: &Server, role: Role, name: &str, died_at: Instant) -> Option<String> {
    let time = match role {
        Role::Provider => {
            time_until_gone(died_at, INSTANCE_LIMIT, || listed_count(observer, name) > 0)
        }
        Role::Holder => {
            let rival = lock_client(observer.grpc_address(), "rival");
            time_until_gone(died_at, LOCK_LIMIT, || !acquire(&rival, name))
        }
    };

    println!("{role:?} {name}: gone after {time:.1?}");
    time.is_none().then(|| format!("{role:?} {name}"))
}

/// All gRPC clients use `stalling`, and the HTTP providers all `nodes`.
fn assert_only_the_dead_go(nodes: &[Server], stalling: &Server, observer: &Server, period_ms: u64) {
    let (sender, deaths) = channel();
    let (first_node, next_node) = (stalling.grpc_address(), observer.grpc_address());
    let clients = GrpcClients { first_node, next_node, deaths: sender };
    let _live_http = HttpProviders::start(nodes, HttpPlan::new(LIVE, HTTP_PROVIDERS));
    let doomed_http = HttpProviders::start(nodes, HttpPlan::new("http", HTTP_PROVIDERS));

    let (mut live, mut doomed) = (Background::default(), Background::default());
    for name in [LIVE, KILLED, SILENT] {
        let threads = if name == LIVE { &mut live } else { &mut doomed };
        clients.start_provider(name, threads);
        clients.start_holder(name, threads);
    }
    let rival = lock_client(next_node, "rival");
    let counts = [(LIVE, HTTP_PROVIDERS + 1), ("http", HTTP_PROVIDERS), (KILLED, 1), (SILENT, 1)];
    counts.into_iter().for_each(|(service, count)| wait_listed(nodes, service, count));

    let _stalls = stall_periodically(stalling, Duration::from_millis(period_ms));
    sleep(WARM_UP);
    let http_death = (Role::Provider, "http", Instant::now());
    drop((doomed_http, doomed));
    let deaths = Vec::from_iter(deaths.try_iter());

    let overdue: Vec<String> = thread::scope(|scope| {
        let dead = deaths.iter().map(|it| (it.role, it.name, it.at)).chain([http_death]);
        let check = |(role, name, at)| scope.spawn(move || check_removal(observer, role, name, at));
        let checks = Vec::from_iter(dead.map(check));

        while !checks.iter().all(|check| check.is_finished()) {
            assert_eq!(healthy_count(observer, LIVE), HTTP_PROVIDERS + 1, "live providers");
            assert!(!acquire(&rival, LIVE), "a live holder has lost its lock");
            sleep(Duration::from_millis(250));
        }
        checks.into_iter().filter_map(|check| check.join().expect("a check")).collect()
    });
    assert!(overdue.is_empty(), "dead clients have outlasted their limits: {overdue:?}");
}

fn on_a_follower(period_ms: u64) {
    let cluster = Nodes::start(3);
    let [leader, follower, _] = cluster.leader_first().map(|node| &cluster.nodes[node]);
    assert_only_the_dead_go(&cluster.nodes, follower, leader, period_ms);
}

fn on_a_standalone_node(period_ms: u64) {
    let nodes = [Server::start()];
    assert_only_the_dead_go(&nodes, &nodes[0], &nodes[0], period_ms);
}

macro_rules! stall_tests {
    ($($name:ident: $run:expr;)*) => {$(
        #[test]
        #[ignore = "slow: tests/run --part presence"]
        fn $name() {
            $run;
        }
    )*};
}

stall_tests! {
    only_the_dead_go_if_a_follower_stalls_every_1600_ms: on_a_follower(1_600);
    only_the_dead_go_if_a_follower_stalls_every_3_s: on_a_follower(3_000);
    only_the_dead_go_if_a_follower_stalls_every_6_s: on_a_follower(6_000);
    only_the_dead_go_if_a_standalone_node_stalls_every_1600_ms: on_a_standalone_node(1_600);
    only_the_dead_go_if_a_standalone_node_stalls_every_3_s: on_a_standalone_node(3_000);
    only_the_dead_go_if_a_standalone_node_stalls_every_6_s: on_a_standalone_node(6_000);
}

/// The providers die at all phases of the period.
#[test]
#[ignore = "slow: tests/run --part presence"]
fn dead_providers_do_not_accumulate_on_a_stalling_follower() {
    const PROVIDERS: usize = 12;
    let cluster = Nodes::start_with(
        3,
        &["nacre.naming.redirect-grace-ms=5000", "nacre.naming.unreachable-retention-ms=15000"],
    );
    let [_, stalling, observer] = cluster.leader_first().map(|node| &cluster.nodes[node]);
    let start = |number| provide(stalling.grpc_address(), "orders", number);
    let providers = Vec::from_iter((0..PROVIDERS).map(start));
    wait_listed(&cluster.nodes, "orders", PROVIDERS);

    let _stalls = stall_periodically(stalling, Duration::from_secs(5));
    for _ in 0..2 {
        sleep(INTERVAL);
        providers.iter().for_each(|provider| provider.health_check().expect("a keepalive"));
    }
    for provider in providers {
        sleep(Duration::from_millis(500));
        provider.kill();
    }

    assert_eq!(check_removal(observer, Role::Provider, "orders", Instant::now()), None);
}

#[test]
#[ignore = "slow: tests/run --part presence"]
fn stalling_follower_does_not_keep_the_lock_of_a_dead_holder_on_the_leader() {
    let cluster = Nodes::start(3);
    let [leader, stalling, _] = cluster.leader_first().map(|node| &cluster.nodes[node]);
    let _stalls = stall_periodically(stalling, Duration::from_secs(6));
    sleep(WARM_UP);

    let home = AgentEnv::new(&leader.address());
    let lock = format!("nightly --lease {}s", LEASE.as_secs());
    let mut holder = home.start_lock(&format!("{lock} -- sh -c 'echo yes >held; exec sleep 20'"));
    home.wait_for_file("held", "yes\n");
    holder.kill();

    let wait = format!("--wait-timeout {}s", LOCK_LIMIT.as_secs());
    home.start_lock(&format!("{lock} {wait} -- true")).assert_exit(0);
}
