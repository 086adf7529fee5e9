//! The pushes and bytes that a rolling deployment costs each subscriber.

use super::next_list;
use super::streams::GrpcConnection;
use crate::wire::support::*;
use nacre_client::{Client, Profile, instance};
use nacre_proto::typed::naming::{Service, SubscribeRequest, SubscribeResponse};
use nacre_testkit::server::Server;
use std::time::Instant;

const INSTANCES: u16 = 200;
const STEPS: u16 = 100;

/// Registers Spring-like instances on the ports after `step`, so each step replaces one.
fn deploy(provider: &Client, step: u16) {
    let spring = |port: u16| {
        let address = format!("[fd00:10:244:{:x}::{port:x}]", port % 40);
        let metadata = [("preserved.register.source", "SPRING_CLOUD"), ("IPv6", &address)];
        instance(&format!("10.244.{}.{}", port * 7 % 40, port * 13 % 251), port, &metadata)
    };
    let batch: Vec<_> = (step + 1..=step + INSTANCES).map(spring).collect();
    provider.batch_register(&service("orders"), &batch).unwrap();
}

/// Runs the deployment. Returns the number of pushes that one per 500 ms would make, with the
/// first and the last.
fn run_deployment(provider: &Client) -> usize {
    let started = Instant::now();
    (1..=STEPS).for_each(|step| deploy(provider, step));
    started.elapsed().as_millis() as usize / 500 + 3
}

#[test]
fn deployment_is_pushed_in_few_compressed_lists() {
    let server = Server::start_with(&["-D", "nacre.shards=2"]);
    let provider = client(&server);
    deploy(&provider, 0);
    let subscribers = [client(&server), client_as(&server, Profile::default().without_gzip())];
    for subscriber in &subscribers {
        subscriber.subscribe(&service("orders"), "").unwrap();
        next_list(subscriber);
    }

    let pushes_max = run_deployment(&provider);

    for (subscriber, accepts_gzip) in subscribers.iter().zip([true, false]) {
        let is_final = |_| {
            let (hosts, push) = next_list(subscriber);
            let share = push.wire_bytes as f64 / push.body.len() as f64;
            assert_eq!(share < 0.07, accepts_gzip, "{share}");
            hosts.iter().any(|host| host["port"] == STEPS + INSTANCES)
        };
        assert!((0..pushes_max).any(is_final), "more than {pushes_max} pushes");
    }
}

#[test]
fn typed_subscriber_of_whole_lists_gets_merged_changes() {
    let server = Server::start();
    let provider = client(&server);
    deploy(&provider, 0);

    let service = Some(Service { name: "orders".into(), ..Service::default() });
    let request = SubscribeRequest { service, ..SubscribeRequest::default() };
    let mut connection = GrpcConnection::connect(&server);
    connection.open_stream("/nacre.naming.v1.NamingService/Subscribe", &request);
    connection.grant_unlimited_credit();
    connection.next_message::<SubscribeResponse>();

    let pushes_max = run_deployment(&provider);

    let is_final = |_| {
        let (_, list) = connection.next_message::<SubscribeResponse>();
        list.instances.iter().any(|host| host.port == u32::from(STEPS + INSTANCES))
    };
    assert!((0..pushes_max).any(is_final), "more than {pushes_max} pushes");
}
