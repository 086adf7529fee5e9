//! Providers of single-instance services, and subscribers that check that none disappears.
//!
//! The clients behave like the Java SDK: they reconnect immediately after a redirect or a lost
//! connection, and register again only when the redo task runs, up to 3 s later.

use crate::explorer::violation::{Invariant, Violation};
use nacre_client::{Client, Profile, Push, ServiceName, instance};
use nacre_testkit::random::Random;
use nacre_testkit::testbed::endpoint::Endpoint;
use nacre_testkit::testbed::network::advertised_ip;
use serde_json::Value;
use std::collections::HashSet;
use std::net::{Ipv4Addr, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

pub const PROVIDERS: usize = 3;
const SUBSCRIBERS: usize = 3;
const REDO_DELAY: Duration = Duration::from_secs(3);
/// A provider's instance may disappear if its registration could not reach all nodes for this long.
/// The period is shorter than the 15 s for which nodes keep the instances of a lost connection.
const GRACE_PERIOD: Duration = Duration::from_secs(12);
const INTERVAL: Duration = Duration::from_millis(100);

pub fn provider_service(provider: usize) -> String {
    format!("service-{provider}")
}

#[derive(Default)]
pub struct RegistryState {
    pub servers: Vec<Endpoint>,
    /// Whether subscribers check their instance lists. Set once all nodes have all instances.
    pub is_checked: bool,
    /// Whether an injected fault may keep a new registration from reaching all nodes.
    pub has_fault: bool,
    /// For each provider, the last time that it was known to be registered with no fault active.
    registered_at: [Option<Instant>; PROVIDERS],
    pub checked_lists: u64,
    pub violation: Option<Violation>,
    is_stopped: bool,
}

impl RegistryState {
    fn check_list_not_empty(&mut self, server: Ipv4Addr, name: &str, instances: usize) {
        let provider = (0..PROVIDERS).find(|&provider| provider_service(provider) == name);
        let registered_at = self.registered_at[provider.expect("a subscribed service")];
        let Some(age) = registered_at.map(|at| at.elapsed()) else { return };
        if !self.is_checked || age > GRACE_PERIOD {
            return;
        }
        self.checked_lists += 1;
        if instances == 0 {
            let server = advertised_ip(server);
            let detail = format!("{server} sent {name} empty; it was registered {age:.1?} ago");
            self.violation.get_or_insert(Invariant::LiveProviders.violation(detail));
        }
    }
}

#[derive(Clone, Default)]
struct SharedRegistry(Arc<Mutex<RegistryState>>);

/// Handle to the providers and subscribers, which run until it is dropped.
#[derive(Default)]
pub struct NamingClients(SharedRegistry);

impl NamingClients {
    pub fn start(&self) {
        for index in 0..PROVIDERS {
            let shared = self.0.clone();
            thread::spawn(move || shared.run_provider(index));
        }
        for index in 0..SUBSCRIBERS {
            let shared = self.0.clone();
            thread::spawn(move || shared.run_subscriber(index));
        }
    }

    pub fn registry(&self) -> MutexGuard<'_, RegistryState> {
        self.0.lock()
    }
}

impl Drop for NamingClients {
    fn drop(&mut self) {
        self.0.lock().is_stopped = true;
    }
}

impl SharedRegistry {
    fn lock(&self) -> MutexGuard<'_, RegistryState> {
        self.0.lock().expect("no client has panicked")
    }

    /// Connects and runs `session` in a loop. `session` returns the redirect that ended it, if any.
    fn run_sessions(
        &self,
        index: usize,
        mut session: impl FnMut(&Client, Ipv4Addr) -> Option<Push>,
    ) {
        let mut random = Random::new(index as u64);
        let (mut position, mut target) = (index, Value::Null);
        // After a redirect, the old connection stays open until the new one is established.
        let mut _previous = None;
        while !self.lock().is_stopped {
            let servers = self.lock().servers.clone();
            let is_target = |server: &Endpoint| target == advertised_ip(server.ip()).to_string();
            position = servers.iter().position(is_target).unwrap_or(position) % servers.len();
            target = Value::Null;
            let server = &servers[position];
            position += 1 + random.below(servers.len() as u64 - 1) as usize;
            let Some(client) = connect(server) else {
                thread::sleep(INTERVAL);
                continue;
            };
            _previous = None;
            match session(&client, server.ip()) {
                Some(redirect) => target = push_body(&redirect)["serverIp"].take(),
                None => thread::sleep(INTERVAL),
            }
            _previous = Some(client);
        }
    }

    fn run_provider(&self, index: usize) {
        let name = ServiceName::public(provider_service(index));
        let provider_instance = instance("127.0.0.1", 8_000 + index as u16, &[]);
        let mut redo_delay = Duration::ZERO;
        self.run_sessions(index, |client, _| {
            let redo_at = Instant::now() + std::mem::replace(&mut redo_delay, REDO_DELAY);
            let mut is_registered = false;
            while !self.lock().is_stopped && !client.is_closed() {
                if !is_registered && Instant::now() >= redo_at {
                    client.register(&name, &provider_instance).ok()?;
                    is_registered = true;
                }
                let mut registry = self.lock();
                if is_registered && !registry.has_fault {
                    registry.registered_at[index] = Some(Instant::now());
                }
                drop(registry);
                if let Some(redirect) = client.next_push(INTERVAL).ok().filter(is_redirect) {
                    return Some(redirect);
                }
            }
            None
        });
    }

    fn run_subscriber(&self, index: usize) {
        self.run_sessions(index, |client, server| {
            // An empty list sent before the registration may be read after the checks have begun.
            // So check a service only once this session knows that it has had an instance.
            let mut existing = HashSet::new();
            if self.lock().is_checked {
                existing.extend((0..PROVIDERS).map(provider_service));
            }
            let mut check = |name: &str, instances: usize| {
                if instances > 0 {
                    existing.insert(name.to_owned());
                }
                if existing.contains(name) {
                    self.lock().check_list_not_empty(server, name, instances);
                }
            };
            for name in (0..PROVIDERS).map(provider_service) {
                check(&name, client.subscribe(&ServiceName::public(&name), "").ok()?.hosts.len());
            }
            while !self.lock().is_stopped && !client.is_closed() {
                let Ok(push) = client.next_push(INTERVAL) else { continue };
                if is_redirect(&push) {
                    return Some(push);
                }
                let list = &push_body(&push)["serviceInfo"];
                if let (Some(name), Some(hosts)) = (list["name"].as_str(), list["hosts"].as_array())
                {
                    check(name, hosts.len());
                }
            }
            None
        });
    }
}

fn connect(server: &Endpoint) -> Option<Client> {
    // Probe the port first: a `Client` allocates megabytes even if its connection is refused.
    TcpStream::connect(server.grpc()).ok()?;
    Client::connect(server.grpc(), Profile::default()).ok()
}

fn is_redirect(push: &Push) -> bool {
    push.kind == "ConnectResetRequest"
}

fn push_body(push: &Push) -> Value {
    serde_json::from_slice(&push.body).expect("a push is JSON")
}
