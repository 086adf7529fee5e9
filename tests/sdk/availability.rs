//! Real SDKs register single-instance services, while the cluster goes through rolling restarts,
//! rebalancing and a partition. No instance may disappear, and no acknowledged write may be lost.
//!
//! Set `NACRE_AVAILABILITY` for a longer run (`tests/sdk/README.md`).

use crate::sdk::driver::{Instance, SdkDriver, instance_set};
use nacre_client::{Client, Profile, ServiceName};
use nacre_testkit::testbed::endpoint::{Endpoint, HTTP_PORT};
use nacre_testkit::testbed::network::Link;
use nacre_testkit::testbed::{
    DEADLINE, POLL_INTERVAL, Testbed, assert_throughout, wait_for, wait_until,
};
use nacre_testkit::wait::StopOnDrop;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const SDKS: [&str; 3] = ["java-2.5.1", "go-2.3.2", "python-3.2.0"];

/// An SDK whose instances are kept alive by HTTP heartbeats.
const HTTP_SDK: &str = "java-1.4.8";

const GROUP: &str = "JUDGED";

const NODES: [usize; 3] = [0, 1, 2];

const RESTART_INTERVAL: Duration = Duration::from_secs(8);

struct TestPlan {
    /// Number of providers for each of [`SDKS`], then for [`HTTP_SDK`].
    providers: [u8; 4],
    restarts: usize,
    rebalancing: Duration,
    partition: Duration,
    /// Time to keep observing after the partition has healed.
    recovery: Duration,
    /// Number of spinning threads per CPU that compete with the nodes and clients.
    busy_threads: usize,
}

impl TestPlan {
    fn from_environment() -> Self {
        let seconds = Duration::from_secs;
        match std::env::var("NACRE_AVAILABILITY").ok().as_deref() {
            Some("long") => Self {
                providers: [60, 15, 15, 3],
                restarts: 10,
                rebalancing: seconds(60),
                partition: seconds(120),
                recovery: seconds(40),
                busy_threads: 0,
            },
            Some("saturated") => Self {
                providers: [60, 15, 15, 3],
                restarts: 10,
                rebalancing: seconds(10),
                partition: seconds(0),
                recovery: seconds(0),
                busy_threads: 4,
            },
            None => Self {
                providers: [6, 2, 2, 1],
                restarts: 3,
                rebalancing: seconds(0),
                partition: seconds(8),
                recovery: seconds(5),
                busy_threads: 0,
            },
            Some(other) => panic!("NACRE_AVAILABILITY is {other:?}, expected long or saturated"),
        }
    }
}

#[test]
fn no_live_instance_disappears_and_no_write_is_lost() {
    if !SDKS.iter().chain([&HTTP_SDK]).all(|sdk| nacre_testkit::prepared::can_run_sdk_driver(sdk)) {
        return;
    }
    let plan = TestPlan::from_environment();
    let (mut bed, _) = Testbed::start_cluster(&[]);
    let endpoints = NODES.map(|node| bed[node].endpoint().clone());
    let servers = endpoints.each_ref().map(|item| format!("{}:{HTTP_PORT}", item.ip())).join(",");
    let (_providers, services) = start_providers(&plan, &servers);
    wait_all_listed(&endpoints, &services);
    let mut subscribers = SDKS.map(|sdk| start_subscriber(sdk, &servers, &services));

    let (should_stop, started_at) = (AtomicBool::new(false), Instant::now());
    // A watcher that cannot subscribe sees no loss, so each must work before and after the faults.
    let is_subscribed = NODES.map(|_| AtomicBool::new(false));
    let wait_for_watchers = || {
        for (node, flag) in is_subscribed.iter().enumerate() {
            wait_until(&format!("the watcher of node {node} to subscribe"), || {
                flag.load(Ordering::Relaxed)
            });
        }
    };
    let (mut losses, acknowledged) = thread::scope(|scope| {
        let stop = StopOnDrop(&should_stop);
        let watchers = NODES.map(|node| {
            let (endpoint, is_subscribed) = (&endpoints[node], &is_subscribed[node]);
            scope.spawn(|| {
                watch_for_losses(endpoint, &services, started_at, is_subscribed, &should_stop)
            })
        });
        wait_for_watchers();
        let writer = scope.spawn(|| run_writer(&endpoints, &should_stop));
        let cpus = thread::available_parallelism().expect("the number of CPUs").get();
        for _ in 0..plan.busy_threads * cpus {
            scope.spawn(|| {
                while !should_stop.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        restart_and_partition(&mut bed, &plan, started_at);
        wait_for_watchers();
        drop(stop);
        let losses = watchers.into_iter().flat_map(|watcher| watcher.join().expect("a watcher"));
        (losses.collect::<Vec<_>>(), writer.join().expect("the writer"))
    });
    for (sdk, subscriber) in SDKS.iter().zip(&mut subscribers) {
        for service in &services {
            let empty = subscriber.take_pushes(service).into_iter().filter(|item| item.is_empty());
            losses.extend(empty.map(|_| format!("the {sdk} subscriber lost {service}")));
        }
    }
    assert!(losses.is_empty(), "{} losses: {losses:#?}", losses.len());
    wait_all_listed(&endpoints, &services);
    assert!(!acknowledged.is_empty(), "no write was acknowledged");
    for data_id in &acknowledged {
        bed.wait_content(&NODES, data_id, data_id);
    }
    println!("{} services stayed listed; {} writes were kept", services.len(), acknowledged.len());
}

fn restart_and_partition(bed: &mut Testbed, plan: &TestPlan, started_at: Instant) {
    let pause = |period| assert_throughout(period, || {});
    let report = |bed: &Testbed, what: &str| {
        let series = "nacre_connections{module=\"naming\"}";
        let clients = NODES.map(|node| bed[node].endpoint().metric(series).unwrap_or_default());
        println!("{:.1?}: {what}; naming clients {clients:?}", started_at.elapsed());
    };
    for node in NODES.into_iter().cycle().take(plan.restarts) {
        report(bed, &format!("restarting node {node}"));
        let next = Instant::now() + RESTART_INTERVAL;
        assert!(bed[node].terminate().success(), "node {node} shuts down cleanly");
        bed[node].start();
        wait_until("the restarted node to be ready", || bed[node].endpoint().is_ready());
        pause(next.saturating_duration_since(Instant::now()));
    }
    report(bed, "rebalancing");
    pause(plan.rebalancing);
    report(bed, "partitioning node 2");
    bed.network.set_links(&[2], &[0, 1], Link::CUT);
    pause(plan.partition);
    report(bed, "healing");
    bed.network.heal();
    bed.wait_healthy(&NODES);
    pause(plan.recovery);
    report(bed, "done");
}

fn start_driver(sdk: &str, servers: &str) -> SdkDriver {
    let hosts = servers.replace(&format!(":{HTTP_PORT}"), "");
    SdkDriver::start_with(sdk, &[("no_proxy".to_owned(), hosts)])
}

fn provider_instance() -> Instance {
    Instance::new(1, "live")
}

/// Starts one process for each SDK, with one client for each service.
fn start_providers(plan: &TestPlan, servers: &str) -> (Vec<SdkDriver>, Vec<String>) {
    let (mut drivers, mut services) = (Vec::new(), Vec::new());
    for (sdk, count) in SDKS.iter().chain([&HTTP_SDK]).zip(plan.providers) {
        let mut driver = start_driver(sdk, servers);
        for number in 0..count {
            let service = format!("{sdk}-{number}");
            driver.call_ok("connect", json!({"server": servers}));
            // An SDK may return from its constructor before it is connected.
            wait_for("a registration", || driver.try_register(&service, &provider_instance()));
            services.push(service);
        }
        drivers.push(driver);
    }
    (drivers, services)
}

fn start_subscriber(sdk: &str, servers: &str, services: &[String]) -> SdkDriver {
    let mut driver = start_driver(sdk, servers);
    driver.call_ok("connect", json!({"server": servers}));
    for service in services {
        driver.subscribe(service);
        driver.query_until(service, &instance_set(&[&provider_instance()]));
    }
    driver
}

fn wait_all_listed(endpoints: &[Endpoint], services: &[String]) {
    for (endpoint, service) in
        endpoints.iter().flat_map(|node| services.iter().map(move |s| (node, s)))
    {
        let what = format!("{} to list {service}", endpoint.ip());
        wait_until(&what, || endpoint.instance_count(&format!("{GROUP}@@{service}")) == Ok(1));
    }
}

/// Subscribes to all services on one node, and resubscribes after each restart. Returns a message
/// for each list received without a healthy instance. Unlike an SDK, this client filters no pushes.
fn watch_for_losses(
    node: &Endpoint,
    services: &[String],
    started_at: Instant,
    is_subscribed: &AtomicBool,
    should_stop: &AtomicBool,
) -> Vec<String> {
    let mut losses = Vec::new();
    let mut record_loss = |service: &str| {
        losses.push(format!("{:.1?}: {} lost {service}", started_at.elapsed(), node.ip()));
    };
    'reconnect: while !should_stop.load(Ordering::Relaxed) {
        is_subscribed.store(false, Ordering::Relaxed);
        thread::sleep(POLL_INTERVAL);
        let Ok(mut client) = Client::connect(node.grpc(), Profile::default()) else { continue };
        client.set_call_timeout(DEADLINE);
        for service in services {
            let name = ServiceName { group: GROUP.into(), ..ServiceName::public(service) };
            let Ok(list) = client.subscribe(&name, "") else { continue 'reconnect };
            if !list.hosts.iter().any(|host| host.healthy) {
                record_loss(service);
            }
        }
        is_subscribed.store(true, Ordering::Relaxed);
        while !should_stop.load(Ordering::Relaxed) && !client.is_closed() {
            let Ok(push) = client.next_push(POLL_INTERVAL) else { continue };
            if push.kind == "ConnectResetRequest" {
                break;
            }
            let body: Value = serde_json::from_slice(&push.body).expect("JSON");
            let Some(hosts) = body["serviceInfo"]["hosts"].as_array() else { continue };
            if !hosts.iter().any(|host| host["healthy"] == true) {
                record_loss(body["serviceInfo"]["name"].as_str().unwrap_or_default());
            }
        }
    }
    losses
}

/// Publishes new configs through each node in turn. Returns the data ids of those acknowledged.
fn run_writer(endpoints: &[Endpoint], should_stop: &AtomicBool) -> Vec<String> {
    let mut acknowledged = Vec::new();
    for (number, endpoint) in endpoints.iter().cycle().enumerate() {
        if should_stop.load(Ordering::Relaxed) {
            break;
        }
        let data_id = format!("write-{number}");
        if endpoint.with_timeout(Duration::from_secs(2)).publish(&data_id, &data_id).is_ok() {
            acknowledged.push(data_id);
        }
        thread::sleep(POLL_INTERVAL);
    }
    acknowledged
}
