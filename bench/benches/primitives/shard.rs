//! Benchmarks register, query and subscribe on 10,000 ten-instance services, with a cold CPU cache.

use nacre_bench::gauge::BenchRunner;
use nacre_proto::naming::{
    Instance, InstanceRequest, ServiceQueryRequest, SubscribeServiceRequest,
};
use nacre_shards::home::requests::instance::InstanceOp;
use nacre_shards::home::requests::{instance, service_query, subscribe_service};
use nacre_shards::key::{ConnKey, Core, CoreMap, Home};
use nacre_shards::message::waiter::{QueryPurpose, Waiter};
use nacre_shards::message::{CoreRequest, SubscribeRequest};
use nacre_shards::naming::host::IdGenerator;
use nacre_shards::naming::rules::NamingSettings;
use nacre_shards::owner::OwnerState;
use nacre_shards::time::Now;
use std::hint::black_box;

/// Time budget for validating a changed instance, storing it and marking its subscribers.
const REGISTER_NS: u64 = 3_000;

/// Budget for a lookup that returns a reference to the already encoded instance list.
const QUERY_NS: u64 = 1_500;

/// Budget for a query plus recording that the client's core subscribes to the service.
const SUBSCRIBE_NS: u64 = 1_800;

const SERVICES: usize = 10_000;
const INSTANCES_PER_SERVICE: usize = 10;
const NOW: Now = Now { tick_ms: 1, unix_ms: 1_795_264_929_711 };

/// Step between successive service indices. Coprime with `SERVICES`, so all are visited.
const STRIDE: usize = 7_919;

struct OwnerFixture {
    state: OwnerState,
    rules: NamingSettings,
    ids: IdGenerator,
    names: Vec<String>,
}

impl OwnerFixture {
    fn new() -> Self {
        let rules = NamingSettings::default();
        let mut fixture = Self {
            state: OwnerState::new(Core(0), CoreMap { cores: 1 }, 7, rules.clone()),
            rules,
            ids: IdGenerator::new(Core(0)),
            names: (0..SERVICES).map(|at| format!("service-{at:06}")).collect(),
        };
        (0..SERVICES * INSTANCES_PER_SERVICE).for_each(|at| fixture.register(at, "0"));
        fixture
    }

    fn register(&mut self, at: usize, version: &str) {
        let at = at % (SERVICES * INSTANCES_PER_SERVICE);
        let ip = format!("10.{}.{}.{}", at >> 16, (at >> 8) & 255, at & 255);
        let request = InstanceRequest {
            namespace: Some("public".into()),
            service_name: Some(self.names[at % SERVICES].as_str().into()),
            group_name: Some("DEFAULT_GROUP".into()),
            operation: Some("registerInstance".into()),
            instance: Some(Instance {
                ip: Some(ip.as_str().into()),
                port: 8080,
                metadata: [("zone", "a"), ("version", version)].into_iter().collect(),
                ..Instance::default()
            }),
        };
        let op = instance::check_ephemeral(&request, &self.rules, NOW, &mut self.ids);
        let Ok(InstanceOp::Register { service, publication }) = op else { panic!("{op:?}") };
        let core_request =
            CoreRequest::Register { waiter: client_waiter(at), service, publication, age_ms: 0 };
        black_box(self.state.handle(NOW, Core(0), core_request));
    }

    fn query(&mut self, at: usize) {
        let request = ServiceQueryRequest {
            service_name: Some(self.names[at % SERVICES].as_str().into()),
            ..ServiceQueryRequest::default()
        };
        let (service, filter) =
            service_query::validate_service_query(&request, &self.rules).expect("a plain name");
        let (filter, purpose) = (Box::new(filter), QueryPurpose::Query);
        let core_request =
            CoreRequest::Query { waiter: client_waiter(at), service, filter, purpose };
        black_box(self.state.handle(NOW, Core(0), core_request));
    }

    fn subscribe(&mut self, at: usize) {
        let request = SubscribeServiceRequest {
            service_name: Some(self.names[at % SERVICES].as_str().into()),
            subscribe: true,
            ..SubscribeServiceRequest::default()
        };
        let (service, filter, _) =
            subscribe_service::check_request(&request, &self.rules).expect("a plain name");
        let core_request = CoreRequest::Subscribe(SubscribeRequest {
            waiter: client_waiter(at),
            service,
            filter: Box::new(filter),
            age_ms: None,
            is_eager: false,
        });
        black_box(self.state.handle(NOW, Core(0), core_request));
    }
}

fn client_waiter(at: usize) -> Waiter {
    let conn = ConnKey { home: Home(Core(0)), slot: at as u32, generation: 1 };
    Waiter { conn, stream: 1 }
}

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let mut fixture = OwnerFixture::new();
    gauge.measure("shard: query", QUERY_NS, SERVICES, |at| fixture.query(at * STRIDE));
    gauge.measure("shard: subscribe", SUBSCRIBE_NS, SERVICES, |at| fixture.subscribe(at * STRIDE));
    gauge.measure("shard: register, changed", REGISTER_NS, SERVICES, |at| {
        let version = ["1", "2"][at / SERVICES % 2];
        fixture.register(at * STRIDE, version);
    });
}
