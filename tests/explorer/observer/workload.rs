//! The clients whose effects the observer checks. Each member has a gRPC provider that stays on it,
//! two HTTP providers and a writer. A port identifies the member that an instance belongs to.

use nacre_client::{Client, Profile, ServiceName, instance};
use nacre_testkit::testbed::endpoint::Endpoint;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

pub const OLD_CONTENT: &str = "v1";
const NEW_CONTENT: &str = "v2";
/// The heartbeat timeout of [`Service::Dead`].
pub const DEAD_TIMEOUT: Duration = Duration::from_secs(3);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_millis(500);
/// The delay until the providers change ports a second time. It is long enough for a blocked
/// control connection to have closed its core links too.
const SECOND_MOVE_DELAY: Duration = Duration::from_secs(7);
const INSTANCE_NOT_FOUND: i64 = 20_404;

#[derive(Debug, Clone, Copy)]
pub enum Service {
    /// The providers register before the fault.
    Live,
    /// The providers register before the fault, and change their port twice during it.
    Moved,
    /// The providers register before the fault, and are disabled before it too.
    Disabled,
    /// The providers register during the fault, and are then disabled if the node accepts writes.
    DisabledLater,
    /// HTTP providers that have sent heartbeats to every node, and stop when the fault begins.
    Dead,
    /// HTTP providers that keep sending heartbeats, and fail over to another node on errors.
    Heartbeating,
}

impl Service {
    pub const ALL: [Self; 6] = [
        Self::Live,
        Self::Moved,
        Self::Disabled,
        Self::DisabledLater,
        Self::Dead,
        Self::Heartbeating,
    ];
}

pub fn port(member: usize) -> u16 {
    8_000 + member as u16
}

pub fn moved_port(member: usize) -> u16 {
    9_000 + member as u16
}

pub fn final_port(member: usize) -> u16 {
    10_000 + member as u16
}

/// The progress of the client threads, indexed by member.
#[derive(Default)]
pub struct ClientProgress {
    /// Time of the last acknowledged write that was sent during the fault.
    pub acknowledged_at: Vec<Option<Instant>>,
    pub disabled_at: Vec<Option<Instant>>,
    /// Time at which both configs were updated, and the MD5 of the new content.
    pub update: Option<(Instant, String)>,
    has_used_every_node: Vec<bool>,
    has_fault: bool,
    is_stopped: bool,
}

#[derive(Clone)]
pub struct WorkloadClient {
    name: String,
    pub servers: Vec<Endpoint>,
    progress: Arc<Mutex<ClientProgress>>,
}

/// Handle to the observer's clients, which run until it is dropped.
pub struct Workload {
    pub requests: WorkloadClient,
    providers: Vec<Client>,
    pub fault_at: Instant,
    has_moved_twice: bool,
}

impl Workload {
    pub fn new(name: String, servers: Vec<Endpoint>) -> Result<Self, String> {
        let count = servers.len();
        let connect = |server: &Endpoint| Client::connect(server.grpc(), Profile::default());
        let providers: Result<_, _> = servers.iter().map(connect).collect();
        let providers = providers.map_err(|error| format!("a provider cannot connect: {error}"))?;
        let progress = ClientProgress {
            acknowledged_at: vec![None; count],
            disabled_at: vec![None; count],
            has_used_every_node: vec![false; count],
            ..ClientProgress::default()
        };
        let servers = servers.iter().map(|server| server.with_timeout(REQUEST_TIMEOUT)).collect();
        let requests = WorkloadClient { name, servers, progress: Arc::new(Mutex::new(progress)) };
        let workload =
            Self { requests, providers, fault_at: Instant::now(), has_moved_twice: false };
        for service in [Service::Live, Service::Moved, Service::Disabled] {
            workload.register_providers(service, port)?;
        }
        workload.spawn_per_member(WorkloadClient::run_heartbeats);
        Ok(workload)
    }

    pub fn prepare_for_fault(&self) -> Result<(), String> {
        let requests = &self.requests;
        let [changed, _] = requests.config_data_ids();
        if requests.progress().has_used_every_node.contains(&false) {
            return Err("an HTTP provider cannot send heartbeats to every node".to_owned());
        }
        for (member, server) in requests.servers.iter().enumerate() {
            if requests.healthy_ports(member, Service::Disabled)?.contains(&port(member)) {
                requests.disable_instance(member, Service::Disabled)?;
            }
            if server.read_config(&changed)?.is_none() {
                server.publish(&changed, OLD_CONTENT)?;
            }
        }
        for member in 0..self.providers.len() {
            for service in Service::ALL {
                let is_hidden = matches!(service, Service::Disabled | Service::DisabledLater);
                let ports = requests.healthy_ports(member, service)?;
                if ports.len() != if is_hidden { 0 } else { self.providers.len() } {
                    return Err(format!("member {member} lists {ports:?} for {service:?}"));
                }
            }
        }
        Ok(())
    }

    pub fn begin_fault(&mut self) -> Result<(), String> {
        self.fault_at = Instant::now();
        self.requests.progress().has_fault = true;
        self.register_providers(Service::Moved, moved_port)?;
        self.register_providers(Service::DisabledLater, port)?;
        self.spawn_per_member(WorkloadClient::run_writer);
        Ok(())
    }

    pub fn move_providers_again_if_due(&mut self) -> Result<(), String> {
        if self.has_moved_twice || self.fault_at.elapsed() < SECOND_MOVE_DELAY {
            return Ok(());
        }
        self.has_moved_twice = true;
        self.register_providers(Service::Moved, final_port)
    }

    pub fn connected_providers(&self) -> Vec<usize> {
        (0..self.providers.len()).filter(|&member| !self.providers[member].is_closed()).collect()
    }

    fn register_providers(&self, service: Service, port: fn(usize) -> u16) -> Result<(), String> {
        let name = ServiceName::public(self.requests.service_name(service));
        self.providers.iter().enumerate().try_for_each(|(member, provider)| {
            let registered = provider.register(&name, &instance("127.0.0.1", port(member), &[]));
            registered.map_err(|error| format!("member {member} fails a registration: {error}"))
        })
    }

    fn spawn_per_member(&self, client: fn(&WorkloadClient, usize)) {
        for member in 0..self.providers.len() {
            let requests = self.requests.clone();
            thread::spawn(move || client(&requests, member));
        }
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        self.requests.progress().is_stopped = true;
    }
}

impl WorkloadClient {
    pub fn progress(&self) -> MutexGuard<'_, ClientProgress> {
        self.progress.lock().expect("no client has panicked")
    }

    /// The data IDs of two configs: one is changed during the fault, and one is created during it.
    pub fn config_data_ids(&self) -> [String; 2] {
        ["changed", "created"].map(|suffix| format!("{}-{suffix}", self.name))
    }

    fn service_name(&self, service: Service) -> String {
        format!("{}-{service:?}", self.name)
    }

    fn instance_query(&self, member: usize, service: Service) -> String {
        format!("serviceName={}&ip=127.0.0.1&port={}", self.service_name(service), port(member))
    }

    /// The ports of the healthy and enabled instances on a member.
    pub fn healthy_ports(&self, member: usize, service: Service) -> Result<BTreeSet<u16>, String> {
        let list = self.servers[member].instance_list(&self.service_name(service))?;
        let hosts = list["hosts"].as_array().into_iter().flatten();
        Ok(hosts.filter_map(|host| Some(host["port"].as_u64()? as u16)).collect())
    }

    fn disable_instance(&self, member: usize, service: Service) -> Result<(), String> {
        let query = self.instance_query(member, service);
        let path = format!("/nacos/v1/ns/instance?{query}&enabled=false");
        self.servers[member].send_ok("PUT", &path).map(drop)
    }

    fn run_writer(&self, member: usize) {
        while !self.progress().is_stopped {
            if self.servers[member].publish("probe", &member.to_string()).is_ok() {
                self.progress().acknowledged_at[member] = Some(Instant::now());
                let is_disabled = self.progress().disabled_at[member].is_some();
                if !is_disabled && self.disable_instance(member, Service::DisabledLater).is_ok() {
                    self.progress().disabled_at[member] = Some(Instant::now());
                }
                let is_updated = self.progress().update.is_some();
                if !is_updated && let Some(md5) = self.update_configs(member) {
                    self.progress().update.get_or_insert((Instant::now(), md5));
                }
            }
            thread::sleep(INTERVAL);
        }
    }

    fn update_configs(&self, member: usize) -> Option<String> {
        let (server, data_ids) = (&self.servers[member], self.config_data_ids());
        data_ids.iter().try_for_each(|data_id| server.publish(data_id, NEW_CONTENT)).ok()?;
        Some(server.read_with_md5(&data_ids[1]).ok()??.1)
    }

    fn run_heartbeats(&self, member: usize) {
        let count = self.servers.len();
        while !self.progress().has_fault && !self.progress().is_stopped {
            let is_accepted = |server| {
                // Check before each heartbeat, so that `Dead` providers stop once the fault begins.
                let heartbeat = |service| {
                    let has_fault = self.progress().has_fault;
                    !has_fault && self.send_heartbeat(server, member, service).is_ok()
                };
                [Service::Dead, Service::Heartbeating].into_iter().all(heartbeat)
            };
            let has_used_every_node = (0..count).all(is_accepted);
            self.progress().has_used_every_node[member] = has_used_every_node;
            thread::sleep(INTERVAL);
        }
        let mut server = member;
        while !self.progress().is_stopped {
            if self.send_heartbeat(server, member, Service::Heartbeating).is_err() {
                server = (server + 1) % count;
            }
            thread::sleep(INTERVAL);
        }
    }

    /// Sends a heartbeat, and registers the instance if the node does not know it, as the SDK does.
    fn send_heartbeat(&self, server: usize, member: usize, service: Service) -> Result<(), String> {
        let (server, query) = (&self.servers[server], self.instance_query(member, service));
        let body = server.send_ok("PUT", &format!("/nacos/v1/ns/instance/beat?{query}"))?;
        if serde_json::from_str::<Value>(&body).unwrap_or_default()["code"] != INSTANCE_NOT_FOUND {
            return Ok(());
        }
        let mut path = format!("/nacos/v1/ns/instance?{query}");
        if matches!(service, Service::Dead) {
            path += "&metadata=preserved.heart.beat.interval=1000,preserved.heart.beat.timeout=";
            path += &DEAD_TIMEOUT.as_millis().to_string();
        }
        server.send_ok("POST", &path)?;
        Err("the instance was not registered".to_owned())
    }
}
