//! HTTP providers that follow the rules of the Java SDK 1.4, and a subscriber that records losses.

use nacre_client::{Client, ServiceName};
use nacre_proto::client::ServiceInfo;
use nacre_proto::client::push::NotifySubscriberRequest;
use nacre_testkit::background::{Background, Timer};
use nacre_testkit::server::Server;
use nacre_testkit::wait::until;
use nacre_testkit::{grpc, http};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The default interval of heartbeats and of gRPC keepalives.
pub const INTERVAL: Duration = Duration::from_secs(5);
const READ_TIMEOUT: Duration = Duration::from_secs(50);
const UNKNOWN_INSTANCE: i64 = 20_404;

/// A loopback address for each provider.
pub fn address(number: usize) -> String {
    format!("127.100.{}.{}", number / 250, 1 + number % 250)
}

#[derive(Clone)]
pub struct HttpPlan {
    pub service: &'static str,
    pub count: usize,
    /// How many of the providers register with `enabled=false`.
    pub disabled: usize,
    pub interval: Duration,
    pub metadata: &'static str,
}

impl HttpPlan {
    pub fn new(service: &'static str, count: usize) -> Self {
        Self { service, count, disabled: 0, interval: INTERVAL, metadata: "" }
    }
}

/// Providers with a thread each. When dropped, they stop without deregistering.
pub struct HttpProviders {
    fleet: Arc<Fleet>,
    _threads: Background,
}

struct Fleet {
    plan: HttpPlan,
    nodes: Vec<http::Client>,
    registered: AtomicUsize,
    /// The number of heartbeats that a node has accepted, for each provider.
    accepted: Vec<AtomicUsize>,
    unknown_responses: AtomicUsize,
}

impl HttpProviders {
    /// Returns when all providers have registered.
    pub fn start(nodes: &[Server], plan: HttpPlan) -> Self {
        // Each provider may be waiting on a connection of its own.
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("raise the limit");

        let count = plan.count;
        let fleet = Arc::new(Fleet {
            plan,
            nodes: nodes.iter().map(|node| http::Client::new(node, READ_TIMEOUT)).collect(),
            registered: AtomicUsize::new(0),
            accepted: (0..count).map(|_| AtomicUsize::new(0)).collect(),
            unknown_responses: AtomicUsize::new(0),
        });
        let mut threads = Background::default();
        for number in 0..count {
            let fleet = fleet.clone();
            threads.spawn(move |timer| fleet.run_provider(number, timer));
        }

        until("the registrations", || fleet.registered.load(Ordering::Relaxed) == count);
        Self { fleet, _threads: threads }
    }

    /// Waits until a node has accepted another heartbeat of each provider.
    pub fn wait_for_heartbeats(&self) {
        let counts = || self.fleet.accepted.iter().map(|it| it.load(Ordering::Relaxed));
        let earlier = Vec::from_iter(counts());
        until("the heartbeats", || counts().zip(&earlier).all(|(now, earlier)| now > *earlier));
    }

    #[track_caller]
    pub fn assert_never_unknown(&self) {
        let count = self.fleet.unknown_responses.load(Ordering::Relaxed);
        assert_eq!(count, 0, "heartbeats of live providers got the code {UNKNOWN_INSTANCE}");
    }
}

impl Fleet {
    fn run_provider(&self, number: usize, timer: &Timer) {
        let plan = &self.plan;
        let enabled = if number < plan.disabled { "false" } else { "true" };
        let register = |enabled| {
            self.call(number, "POST", "", &[("enabled", enabled), ("metadata", plan.metadata)])
        };

        timer.sleep(plan.interval.min(INTERVAL).mul_f64(number as f64 / plan.count as f64));
        until("a registration", || register(enabled).is_some());
        self.registered.fetch_add(1, Ordering::Relaxed);

        while timer.sleep(plan.interval) {
            let Some(response) = self.call(number, "PUT", "/beat", &[]) else { continue };
            if response.code() == UNKNOWN_INSTANCE {
                self.unknown_responses.fetch_add(1, Ordering::Relaxed);
                // The SDK builds this registration from its heartbeat, which lacks `enabled`.
                register("true");
            } else {
                self.accepted[number].fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    /// Tries a random node, and then each following one, until a call succeeds.
    fn call(
        &self,
        number: usize,
        method: &str,
        path: &str,
        fields: &[(&str, &str)],
    ) -> Option<http::Response> {
        let (service, ip) = (self.plan.service, address(number));
        let query = format!("serviceName=DEFAULT_GROUP%40%40{service}&ip={ip}&port=8080");
        let target = format!("/nacos/v1/ns/instance{path}?{query}&clusterName=DEFAULT");

        let first = RandomState::new().hash_one(number) as usize % self.nodes.len();
        self.nodes.iter().cycle().skip(first).take(self.nodes.len()).find_map(|node| {
            let request = node.request(method, &target).query(fields);
            let response = request.header("user-agent", "Nacos-Java-Client:v1.4.6").try_send();
            response.ok().filter(|response| response.status == 200)
        })
    }
}

/// Reads every push, so it also notices a loss that is too short for polling.
pub struct Subscriber {
    client: Client,
    revision: i64,
    /// The addresses of the instances that get traffic.
    available: BTreeSet<String>,
    /// The addresses that have ever left `available`.
    lost: BTreeSet<String>,
}

impl Subscriber {
    /// Returns when `count` instances are available.
    pub fn start(node: &Server, service: &str, count: usize) -> Self {
        let client = grpc::client(node);
        let list = client.subscribe(&ServiceName::public(service), "").expect("subscribe");
        let mut this =
            Self { client, revision: 0, available: BTreeSet::new(), lost: BTreeSet::new() };
        this.apply(list);

        until("the providers are listed", || {
            this.read_pushes();
            this.available.len() == count
        });
        this
    }

    /// Asserts that `count` instances are available, and that none has ever been missing.
    #[track_caller]
    pub fn assert_unchanged(&mut self, count: usize) {
        self.read_pushes();
        assert!(self.lost.is_empty(), "live providers were missing: {:?}", self.lost);
        assert_eq!(self.available.len(), count, "providers that get traffic");
    }

    fn read_pushes(&mut self) {
        assert!(!self.client.is_closed(), "the subscriber was disconnected");
        for push in self.client.drain_pushes() {
            if let Ok(push) = push.parse::<NotifySubscriberRequest>() {
                self.apply(push.service_info);
            }
        }
    }

    fn apply(&mut self, list: ServiceInfo) {
        if list.last_ref_time < self.revision {
            return;
        }

        let hosts = list.hosts.into_iter().filter(|host| host.healthy && host.enabled);
        let available = BTreeSet::from_iter(hosts.map(|host| host.ip));
        self.lost.extend(self.available.difference(&available).cloned());
        (self.available, self.revision) = (available, list.last_ref_time);
    }
}
