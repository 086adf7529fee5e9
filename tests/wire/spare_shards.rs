//! What a shard costs while it has few clients or none.

use crate::wire::support::*;
use nacre_client::{Client, Push, instance};
use nacre_testkit::server::Server;
use serde_json::json;
use std::time::{Duration, Instant};
use std::{fs, thread};

const SHARDS: u64 = 33;

/// Every periodic task that visits the shards runs within this time.
const WINDOW: Duration = Duration::from_secs(5);
const WINDOWS: usize = 4;

/// How often the threads of the shards have gone to sleep.
fn sleep_count(server: &Server) -> u64 {
    let threads = fs::read_dir(format!("/proc/{}/task", server.pid())).expect("its threads");
    let statuses = threads.flatten().flat_map(|it| fs::read_to_string(it.path().join("status")));
    let count = |status: String| -> u64 {
        let field = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        field.expect("the field").trim().parse().expect("a number")
    };
    statuses.filter(|status| status.starts_with("Name:\tcore-")).map(count).sum()
}

/// Returns the wake-ups per second of the quietest window. The work of a start falls into the first
/// windows, and is no cost of idling.
fn idle_wake_ups(server: &Server) -> f64 {
    let measure_window = |_| {
        let (started, before) = (Instant::now(), sleep_count(server));
        thread::sleep(WINDOW);
        (sleep_count(server) - before) as f64 / started.elapsed().as_secs_f64()
    };
    (0..WINDOWS).map(measure_window).fold(f64::INFINITY, f64::min)
}

#[test]
fn spare_shard_costs_few_wake_ups_and_little_memory() {
    let servers = [1, SHARDS].map(|it| Server::start_with(&["-D", &format!("nacre.shards={it}")]));
    let [one, many] = thread::scope(|scope| {
        let measurements = servers.each_ref().map(|it| scope.spawn(|| idle_wake_ups(it)));
        measurements.map(|it| it.join().expect("a measurement"))
    });
    let wake_ups = (many - one) / (SHARDS - 1) as f64;
    println!("{wake_ups:.2} wake-ups per second");

    let [one, many] = servers.map(|it| it.anonymous_rss_bytes());
    let bytes = many.saturating_sub(one) / (SHARDS - 1);
    assert!(wake_ups > 0.0 && wake_ups <= 5.0, "{wake_ups} wake-ups per second");
    assert!(bytes <= 3 << 19, "{bytes} bytes");
}

#[test]
fn publish_wakes_only_the_shards_with_listeners() {
    const PUBLISHES: u64 = 50;
    let server = Server::start_with(&["-D", &format!("nacre.shards={SHARDS}")]);
    let (publisher, listener) = (config_client(&server), config_client(&server));
    let context = json!({"dataId": "read", "group": "G", "tenant": "", "md5": ""});
    let listen = json!({"listen": true, "configListenContexts": [context]});
    call(&listener, "ConfigBatchListenRequest", &listen);

    let (started, before) = (Instant::now(), sleep_count(&server));
    for number in 0..PUBLISHES {
        publish_config(&publisher, "read", &format!("v={number}"));
        let is_notification = |push: &Push| push.kind == "ConfigChangeNotifyRequest";
        listener.wait_push(WAIT, "a notification", is_notification).unwrap();
    }
    let wake_ups = (sleep_count(&server) - before) as f64;

    let idle = started.elapsed().as_secs_f64() * (5 * SHARDS) as f64;
    assert!(wake_ups <= idle + (PUBLISHES * SHARDS / 2) as f64, "{wake_ups} wake-ups");
}

/// Starts a node whose clients have each registered an instance and subscribed to 20 services.
fn node_with_clients(shards: u64) -> (Server, Vec<Client>) {
    let server = Server::start_with(&["-D", &format!("nacre.shards={shards}")]);
    let clients: Vec<_> = (0..200).map(|_| client(&server)).collect();
    let services: Vec<_> = (0..20).map(|number| service(&format!("orders-{number}"))).collect();

    for (number, client) in clients.iter().enumerate() {
        let provider = instance(&format!("127.0.1.{number}"), 80, &[]);
        client.register(&services[number % services.len()], &provider).unwrap();
    }
    for client in &clients {
        for service in &services {
            client.subscribe(service, "").unwrap();
        }
    }
    (server, clients)
}

#[test]
fn shard_with_few_clients_returns_its_memory() {
    let one = node_with_clients(1).0.anonymous_rss_bytes();
    let (many, _clients) = node_with_clients(SHARDS);

    until("each further shard takes at most 1.5 MiB", || {
        many.anonymous_rss_bytes().saturating_sub(one) / (SHARDS - 1) <= 3 << 19
    });
}
