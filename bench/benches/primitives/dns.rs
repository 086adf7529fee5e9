//! The cost of a DNS response for a cached service: from the bytes of the query to those of the
//! response, without the system calls. It must allocate nothing.

use ahash::RandomState;
use nacre_bench::gauge::BenchRunner;
use nacre_dns::{Dns, DnsSettings, QueryAction, Transport, Zone};
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::metrics::{Metrics, MetricsConfig};
use nacre_proto::naming::Instance;
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::engine::event_fd;
use nacre_runtime::executor;
use nacre_shards::key::{Core, ServiceKey};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use nacre_shards::naming::host::{Host, IdGenerator};
use nacre_shards::naming::view::{View, ViewParams};
use nacre_shards::time::Now;
use std::hint::black_box;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Budget: a tenth of the time spent in a query's two system calls.
const BUDGET_NS: u64 = 500;

const INSTANCES: usize = 5;
const LOCAL_IP: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// A DNS query for the A records of `orders.nacos`, with an EDNS record.
const QUERY: &[u8] = b"\0\x07\x01\0\0\x01\0\0\0\0\0\x01\x06orders\x05nacos\0\0\x01\0\x01\
                       \0\0\x29\x04\xd0\0\0\0\0\0\0";

fn build_view(key: &ServiceKey) -> Arc<View> {
    let now = Now { tick_ms: 0, unix_ms: 0 };
    let hosts: Vec<_> = (0..INSTANCES)
        .map(|at| {
            let ip = Some(format!("10.0.0.{at}").into());
            let instance = Instance {
                ip,
                port: 80,
                weight: 1.0,
                healthy: true,
                enabled: true,
                ..Instance::default()
            };
            Host::new(&instance, key, &mut IdGenerator::new(Core(0)), now)
        })
        .collect();
    let hasher = &RandomState::new();
    let frame = ViewParams { service: key, revision: 1, cache_ms: 10_000, metadata: None, hasher };
    Arc::new(View::build(&frame, hosts.iter()))
}

pub fn run_benchmarks(gauge: &mut BenchRunner) {
    let settings = DnsSettings {
        listen: Vec::new(),
        zone: Zone::parse("nacos").expect("a domain"),
        networks: Vec::new(),
        namespaces: None,
        upstreams: Vec::new(),
        upstream_timeout: Duration::from_secs(1),
        ttl_s: None,
        own_ip: LOCAL_IP,
    };
    let shard = ShardClient::new(Arc::new(CoreWaker::new(event_fd().expect("a descriptor"))));
    let metrics = Metrics::with_config(1, MetricsConfig::default()).handle(0);
    let epoch = Epoch::now();
    let time = (epoch, ReregistrationPeriod::new(epoch, Duration::ZERO));
    let dns = Rc::new(Dns::new(settings, shard.clone(), time, metrics, None));
    let mut out = [0; 1_232];
    let mut respond = || dns.respond((black_box(QUERY), LOCAL_IP), Transport::Udp, false, &mut out);
    let measured = executor::run(async {
        let key = ServiceKey::new("public", "DEFAULT_GROUP", "orders").expect("a valid name");
        while !matches!(respond(), QueryAction::Respond(_)) {
            while let Some((ticket, call)) = shard.take_call() {
                let services = vec![key.clone()];
                match call {
                    Call::FindByLabels { .. } => {
                        shard.complete(ticket, CallResult::Services { count: 1, services })
                    }
                    _ => shard.complete(ticket, CallResult::View(build_view(&key))),
                }
            }
            executor::yield_now().await;
        }
        gauge.measure("dns: an answer", BUDGET_NS, 1_000, |_| _ = black_box(respond()));
    });
    measured.expect("an executor");
}
