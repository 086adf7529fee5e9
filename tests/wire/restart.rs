//! Stopping or starting the server must not send clients an empty instance list.

use crate::wire::support::*;
use nacre_client::{instance, sorted_addrs};
use nacre_proto::client::push::NotifySubscriberRequest;
use nacre_testkit::server::Server;
use std::fs;

#[test]
fn shutdown_does_not_push_an_empty_list() {
    let mut server = Server::start();
    let service = service("restart");
    let (publisher, subscriber) = (client(&server), client(&server));
    subscriber.subscribe(&service, "").unwrap();
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    assert_eq!(server.terminate().code(), Some(0));
    while let Ok(push) = subscriber.next_push(WAIT) {
        let notify = push.parse::<NotifySubscriberRequest>().ok();
        assert!(notify.is_none_or(|notify| notify.service_info.hosts.len() == 1), "{push:?}");
    }
    delete_instances_file(&server);
    server.start_again();
    // SDKs restore their state in this order: subscriptions first (Go), then registrations.
    let (publisher, subscriber) = (client(&server), client(&server));
    assert!(subscriber.subscribe(&service, "").unwrap().hosts.is_empty());
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    let (_, info) = subscriber.wait_for_push(WAIT, |info| !info.hosts.is_empty()).unwrap();
    assert_eq!(sorted_addrs(&info), ["10.0.0.1:1"]);
}

#[test]
fn killed_server_pushes_nothing_and_restarts_on_its_data() {
    let mut server = Server::start();
    let service = service("killed");
    let (publisher, subscriber) = (client(&server), client(&server));
    subscriber.subscribe(&service, "").unwrap();
    publisher.register(&service, &instance("10.0.0.1", 1, &[])).unwrap();
    let (_, before) = subscriber.wait_for_push(WAIT, |info| info.hosts.len() == 1).unwrap();
    server.kill();
    while let Ok(push) = subscriber.next_push(WAIT) {
        let notify = push.parse::<NotifySubscriberRequest>().ok();
        assert!(notify.is_none_or(|notify| notify.service_info.hosts.len() == 1), "{push:?}");
    }
    delete_instances_file(&server);
    server.start_again();
    let (publisher, subscriber) = (client(&server), client(&server));
    publisher.register(&service, &instance("10.0.0.2", 2, &[])).unwrap();
    let after = subscriber.subscribe(&service, "").unwrap();
    assert_eq!(sorted_addrs(&after), ["10.0.0.2:2"], "ephemeral instances do not survive");
    assert!(after.last_ref_time > before.last_ref_time, "lastRefTime must increase");
}

/// Deletes the saved instances, which would otherwise be listed for a while after the restart.
fn delete_instances_file(server: &Server) {
    fs::remove_file(server.instances_file()).expect("remove the file of the last run");
}

/// Subscribers that reconnect before their providers get the last known instance list, even if the
/// server was killed twice within the providers' grace period.
#[test]
fn instances_survive_two_quick_restarts() {
    let mut server = Server::start();
    let services = [service("first-run"), service("second-run")];
    for service in &services {
        let provider = client(&server);
        provider.register(service, &instance("10.0.0.1", 1, &[])).unwrap();
        let name = service.name.as_bytes();
        until("the instance is saved", || {
            let saved = fs::read(server.instances_file()).unwrap_or_default();
            saved.windows(name.len()).any(|part| part == name)
        });
        server.kill();
        drop(provider);
        server.start_again();
    }
    for service in &services {
        let info = client(&server).subscribe(service, "").unwrap();
        assert_eq!(sorted_addrs(&info), ["10.0.0.1:1"], "{service:?}");
    }
}

#[test]
fn restored_instances_are_retained_while_providers_reconnect() {
    let mut server = Server::start_with(&["-D", "nacre.log=nacre=info"]);
    let services: Vec<_> = (0..300).map(|at| service(&format!("returning-{at}"))).collect();
    let register = |server: &Server, count| {
        let provider = client(server);
        for service in &services[..count] {
            provider.register(service, &instance("10.0.0.1", 1, &[])).unwrap();
        }
        provider
    };
    let _first = register(&server, 300);
    assert_eq!(server.terminate().code(), Some(0));
    server.start_again();
    let _second = register(&server, 299);
    until("the retention is extended", || server.log().contains("while their clients return"));
    let info = client(&server).subscribe(&services[299], "").unwrap();
    assert_eq!(sorted_addrs(&info), ["10.0.0.1:1"]);
}
