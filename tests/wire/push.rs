//! Subscriptions and pushes (`naming.md` 6, 15, 17; `grpc-protocol.md` 5; `architecture.md`, "The
//! contract between home and owner").

use crate::wire::support::*;
use nacre_client::{AckMode, Client, ClientError, instance, sorted_addrs};
use nacre_proto::client::push::NotifySubscriberRequest;
use nacre_testkit::server::Server;
use std::collections::HashSet;
use std::time::{Duration, Instant};

/// A first subscription returns the list, and the same list is pushed after this delay, because the
/// Python binding of the Rust SDK cannot handle a push during its next call.
const REPEAT_DELAY: Duration = Duration::from_millis(500);
/// A push counts as failed after 5 s and is repeated a second later.
const RETRY_AFTER: Duration = Duration::from_secs(6);

#[test]
fn first_subscription_gets_a_response_and_one_push() {
    let server = shared_server();
    let (publisher, subscriber) = (client(&server), client(&server));
    let service = service("push-first");
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    let started_at = Instant::now();
    let response = subscriber.subscribe(&service, "").unwrap();
    assert_eq!(sorted_addrs(&response), ["10.0.0.1:1"]);
    let (push, info) = subscriber.wait_for_push(WAIT, |_| true).unwrap();
    assert_eq!(sorted_addrs(&info), ["10.0.0.1:1"]);
    assert_elapsed(push.at.duration_since(started_at), REPEAT_DELAY);
    subscriber.subscribe(&service, "").unwrap();
    let more = subscriber.next_push(QUIET);
    assert!(more.is_err(), "resubscribing must not cause a push: {more:?}");
}

#[test]
fn unsubscribed_client_gets_no_pushes() {
    let server = shared_server();
    let (publisher, subscriber) = (client(&server), client(&server));
    let (service, marker) = (service("push-unsubscribe"), service("push-unsubscribe-marker"));
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    subscriber.subscribe(&service, "").unwrap();
    subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    let left = subscriber.unsubscribe(&service, "").unwrap();
    assert_eq!(sorted_addrs(&left), ["10.0.0.1:1"], "unsubscribing also returns the list");
    subscriber.drain_pushes();
    publisher.register(&service, &instance("10.0.0.2", 2, &[])).unwrap();
    subscriber.subscribe(&marker, "").unwrap();
    let (_, first) = subscriber.wait_for_push(WAIT, |_| true).unwrap();
    assert_eq!(first.name, marker.name);
    assert!(subscriber.next_push(QUIET).is_err());
}

#[test]
fn latest_cluster_filter_applies_to_pushes() {
    let server = shared_server();
    let (publisher, subscriber) = (client(&server), client(&server));
    let service = service("push-clusters");
    subscriber.subscribe(&service, "").unwrap();
    subscriber.subscribe(&service, "blue").unwrap();
    let mut both = [instance("10.0.0.1", 1, &[]), instance("10.0.0.2", 2, &[])];
    both[1].cluster_name = Some("blue".into());
    publisher.batch_register(&service, &both).unwrap();
    let (_, info) = subscriber.wait_for_push(WAIT, |info| !info.hosts.is_empty()).unwrap();
    assert_eq!(sorted_addrs(&info), ["10.0.0.2:2"]);
    assert_eq!(info.clusters.as_deref(), Some("blue"));
}

#[test]
fn ids_of_pushes_are_unique_and_increase_on_a_connection() {
    let server = shared_server();
    let (publisher, subscriber) = (client(&server), client(&server));
    let services: Vec<_> = (0..20).map(|number| service(&format!("push-ids-{number}"))).collect();
    for service in &services {
        subscriber.subscribe(service, "").unwrap();
        publisher.register(service, &instance("10.0.0.1", 1, &[])).unwrap();
    }
    let mut ids: Vec<u64> = Vec::new();
    let mut seen = HashSet::new();
    subscriber
        .wait_for_push(WAIT, |info| {
            if !info.hosts.is_empty() {
                seen.insert(info.name.clone());
            }
            seen.len() == services.len()
        })
        .unwrap();
    // The earlier pushes were consumed above. Cause new ones, one at a time, to record their IDs.
    for service in &services {
        publisher.register(service, &instance("10.0.0.2", 2, &[])).unwrap();
        let push = subscriber.next_push(WAIT).unwrap();
        ids.push(push.request_id.unwrap().parse().expect("a number in a string"));
    }
    assert!(ids.is_sorted_by(|one, next| one < next), "{ids:?}");
}

#[test]
fn push_ack_must_match_the_connection_and_request_id() {
    let server = Server::start_with(&[
        "-D",
        "nacos.naming.push.pushTaskTimeout=400",
        "-D",
        "nacos.naming.push.pushTaskRetryDelay=100",
    ]);
    let (publisher, subscriber, other) = (client(&server), client(&server), client(&server));
    subscriber.set_ack_mode(AckMode::Manual);
    let service = service("acks");
    subscriber.subscribe(&service, "").unwrap();
    let first = subscriber.next_push(WAIT).unwrap();
    subscriber.ack(&first).unwrap();
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    let (push, _) = subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    // Acks with the right ID on another connection, or with a wrong ID, are ignored.
    other.ack(&push).unwrap();
    subscriber.ack(&first).unwrap();
    let (again, info) = subscriber.wait_for_push(WAIT, |_| true).unwrap();
    assert_eq!(sorted_addrs(&info), ["10.0.0.1:1"]);
    assert_ne!(again.request_id, push.request_id, "each retry has a new ID");
    // An error response also triggers a retry. Only an ack ends the retries.
    subscriber.nack(&again).unwrap();
    let (third, _) = subscriber.wait_for_push(WAIT, |_| true).unwrap();
    subscriber.ack(&third).unwrap();
    // A late ack causes one more attempt, so keep acknowledging until the pushes stop.
    until("an ack ends the retries", || match subscriber.next_push(Duration::from_secs(1)) {
        Ok(push) => {
            subscriber.ack(&push).unwrap();
            false
        }
        Err(ClientError::Timeout { .. }) => true,
        Err(error) => panic!("{error}"),
    });
}

#[test]
fn only_unacknowledged_pushes_are_retried_after_six_seconds() {
    let server = shared_server();
    let (publisher, silent, acking) = (client(&server), client(&server), client(&server));
    silent.set_ack_mode(AckMode::Manual);
    let service = service("push-retry");
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    let started_at = Instant::now();
    silent.subscribe(&service, "").unwrap();
    acking.subscribe(&service, "").unwrap();
    acking.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    silent.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    let (second, info) = silent.wait_for_push(WAIT, |_| true).unwrap();
    assert_elapsed(second.at.duration_since(started_at), RETRY_AFTER);
    assert_eq!(sorted_addrs(&info), ["10.0.0.1:1"]);
    assert!(acking.drain_pushes().is_empty(), "an acknowledged push is not retried");
    assert!(!silent.is_closed(), "a missing ack does not close the connection");
}

#[test]
fn changes_are_coalesced_for_a_slow_subscriber() {
    const ACK_DELAY_MS: u64 = 100;
    let server = shared_server();
    let (publisher, subscriber) = (client(&server), client(&server));
    subscriber.set_ack_mode(AckMode::Delay(Duration::from_millis(ACK_DELAY_MS)));
    let service = service("push-coalesce");
    subscriber.subscribe(&service, "").unwrap();
    subscriber.next_push(WAIT).unwrap();
    let started_at = Instant::now();
    let responses: Vec<_> = (1..=100)
        .map(|port| {
            let body = serde_json::json!({
                "namespace": "public", "serviceName": service.name,
                "groupName": "DEFAULT_GROUP", "type": "registerInstance",
                "instance": {"ip": "10.0.0.1", "port": port},
            });
            let body = body.to_string();
            publisher.start_call("InstanceRequest", body.as_bytes()).unwrap()
        })
        .collect();
    for response in responses {
        assert_eq!(summary(&response.recv_timeout(WAIT).unwrap().unwrap()).1, 200);
    }
    let took = started_at.elapsed();
    let mut pushes = 0;
    let count = |info: &nacre_proto::client::ServiceInfo| {
        pushes += 1;
        info.hosts.first().is_some_and(|host| host.port == 100)
    };
    subscriber.wait_for_push(WAIT, count).unwrap();
    // Each push waits for the previous ack, so slower registrations allow more pushes.
    let pushes_max = (took.as_millis() as u64 / ACK_DELAY_MS + 2).max(5);
    assert!(pushes <= pushes_max, "{pushes} pushes for registers within {took:?}");
    assert!(subscriber.next_push(QUIET).is_err(), "no push follows the final state");
}

#[test]
fn pushed_states_and_timestamps_are_monotonic() {
    let server = shared_server();
    let publisher = client(&server);
    let subscribers: Vec<Client> = (0..8).map(|_| client(&server)).collect();
    let service = service("push-order");
    for subscriber in &subscribers {
        subscriber.subscribe(&service, "").unwrap();
    }
    for port in 1..=200 {
        publisher.register(&service, &instance("10.0.0.1", port, &[])).unwrap();
    }
    for subscriber in &subscribers {
        let (mut last_port, mut last_time) = (0, 0);
        subscriber
            .wait_for_push(WAIT, |info| {
                let port = info.hosts.first().map_or(0, |host| host.port);
                assert!(port >= last_port, "{port} after {last_port}");
                assert!(info.last_ref_time >= last_time);
                (last_port, last_time) = (port, info.last_ref_time);
                port == 200
            })
            .unwrap();
    }
}

#[test]
fn configured_push_delay_applies_to_the_first_push() {
    let server = Server::start_with(&["-D", "nacos.naming.push.pushTaskDelay=600"]);
    let (publisher, subscriber) = (client(&server), client(&server));
    let service = service("delayed");
    subscriber.subscribe(&service, "").unwrap();
    subscriber.wait_push(WAIT, "first push", |_| true).unwrap();
    let started_at = Instant::now();
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    let (push, _) = subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    assert_elapsed(push.at.duration_since(started_at), Duration::from_millis(600));
}

#[test]
fn pushes_are_never_older_than_the_subscribe_response() {
    let server = shared_server();
    let (publisher, subscriber) = (client(&server), client(&server));
    // Subscribe during changes: the response precedes newer pushes, and no older push follows it.
    for round in 0..20 {
        let service = service(&format!("push-race-{round}"));
        for port in 1..=5 {
            publisher.register(&service, &instance("10.0.0.1", port, &[])).unwrap();
        }
        let body = serde_json::json!({
            "namespace": "public", "serviceName": service.name, "groupName": "DEFAULT_GROUP",
            "type": "registerInstance", "instance": {"ip": "10.0.0.1", "port": 6},
        });
        let last = publisher.start_call("InstanceRequest", body.to_string().as_bytes()).unwrap();
        let returned = subscriber.subscribe(&service, "").unwrap().hosts[0].port;
        last.recv_timeout(WAIT).unwrap().unwrap();
        let mut newest = returned;
        while newest < 6 {
            let push = subscriber.next_push(WAIT).unwrap();
            let Ok(notify) = push.parse::<NotifySubscriberRequest>() else { continue };
            if notify.service_info.name == service.name {
                let port = notify.service_info.hosts[0].port;
                assert!(port >= newest, "{port} pushed after {newest} was answered");
                newest = port;
            }
        }
    }
}

const CHURN_CLIENTS: usize = 24;
const CHURN_SERVICES: usize = 8;
const CHURN_ROUNDS: usize = 12;

#[test]
fn subscribers_converge_after_publisher_churn() {
    let server = shared_server();
    let services: Vec<_> =
        (0..CHURN_SERVICES).map(|number| service(&format!("push-churn-{number}"))).collect();
    let watchers: Vec<Client> = (0..6).map(|_| client(&server)).collect();
    for (at, watcher) in watchers.iter().enumerate() {
        watcher.set_ack_mode(AckMode::Delay(Duration::from_millis(20 * at as u64)));
        for service in &services {
            watcher.subscribe(service, "").unwrap();
        }
    }
    let mut seed = 0x9e37_79b9_u32;
    let mut random = move |below: usize| {
        seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (seed >> 8) as usize % below
    };
    let mut publishers: Vec<Option<Client>> = (0..CHURN_CLIENTS).map(|_| None).collect();
    for round in 0..CHURN_ROUNDS {
        for (at, slot) in publishers.iter_mut().enumerate() {
            let published = instance(&format!("10.{round}.0.{at}"), 1 + at as u16, &[]);
            let service = &services[random(CHURN_SERVICES)];
            match (slot.take(), random(5)) {
                (None, _) => {
                    let publisher = client(&server);
                    publisher.register(service, &published).unwrap();
                    *slot = Some(publisher);
                }
                (Some(publisher), 0) => publisher.kill(),
                (Some(publisher), 1) => publisher.close().unwrap(),
                (Some(publisher), 2) => {
                    publisher.deregister(service, &published).unwrap();
                    *slot = Some(publisher);
                }
                (Some(publisher), 3) => {
                    let second = instance("10.99.0.1", 2, &[]);
                    publisher.batch_register(service, &[published, second]).unwrap();
                    *slot = Some(publisher);
                }
                (Some(publisher), _) => {
                    publisher.register(service, &published).unwrap();
                    *slot = Some(publisher);
                }
            }
        }
    }
    wait_until_converged(&services, &watchers);
}

/// Waits until the last list that each watcher got for each service equals the result of a query.
fn wait_until_converged(services: &[nacre_client::ServiceName], watchers: &[Client]) {
    let mut last: Vec<std::collections::HashMap<String, Vec<String>>> =
        vec![Default::default(); watchers.len()];
    until("all watchers have the current lists", || {
        for (watcher, last) in watchers.iter().zip(&mut last) {
            for push in watcher.drain_pushes() {
                let Ok(notify) = push.parse::<NotifySubscriberRequest>() else { continue };
                let info = notify.service_info;
                last.insert(info.name.clone(), sorted_addrs(&info));
            }
        }
        services.iter().all(|service| {
            let live = sorted_addrs(&watchers[0].query(service, "", false).unwrap());
            last.iter().all(|last| last.get(&service.name) == Some(&live))
        })
    });
}
