//! The checks of the cores' state at the end of a simulation run.

use crate::key::ServiceKey;
use crate::sim::client::{Op, Session, matches_pattern};
use crate::sim::configs;
use crate::sim::shadow::ExpectedServices;
use crate::sim::world::World;
use std::collections::BTreeSet;

/// Describes any work still in progress. A simulation run is finished when this returns `None`.
pub fn describe_pending_work(world: &World) -> Option<String> {
    if !world.log.is_idle() {
        return Some("commands are waiting in the log".to_owned());
    }
    if world.net.in_flight() > 0 {
        return Some(format!("{} messages between cores in flight", world.net.in_flight()));
    }
    for server in &world.servers {
        let counts = server.shard.metrics();
        if counts.notifications_waiting > 0 {
            return Some(format!("{} notifications are waiting", counts.notifications_waiting));
        }
        let waiting = (counts.requests_in_flight, counts.requests_queued, counts.pushes_waiting);
        if waiting != (0, 0, 0) || server.shard.has_work() {
            return Some(format!("{:?} has (asks, waiting, pushes) {waiting:?}", server.addr.core));
        }
    }
    None
}

pub fn verify_final_state(world: &World) -> Result<(), String> {
    let online = || world.clients.iter().flatten();
    let truth = ExpectedServices::new(online().map(|online| &online.expected));
    for (number, client) in world.clients.iter().enumerate() {
        if let Some(client) = client {
            verify_client(client, &truth)
                .and_then(|()| configs::verify_client_configs(client, &world.log))
                .map_err(|text| format!("client {number}: {text}"))?;
        }
    }
    verify_probe_results(world, &truth)?;
    verify_resource_counts(world, &truth)
}

fn verify_client(client: &Session, truth: &ExpectedServices) -> Result<(), String> {
    if let Some((_, op)) = client.calls.iter().next() {
        return Err(format!("{op:?} was never answered"));
    }
    for (service, clusters) in &client.expected.subscriptions {
        let Some(seen) = client.lists.get(service) else {
            return Err(format!("is subscribed to {service:?} and received no list"));
        };
        let expected = truth.expected_list(service, clusters);
        if seen.list.hosts != expected {
            return Err(format!(
                "was last told {:?} of {service:?} at {}, but there is {expected:?}",
                seen.list.hosts, seen.list.revision
            ));
        }
        if seen.pushes == 0 {
            return Err(format!("received no push of {service:?}"));
        }
    }
    for (pattern, known) in &client.known_names {
        let expected_names: BTreeSet<String> = truth
            .published_services()
            .map(|service| service.text().to_owned())
            .filter(|name| matches_pattern(pattern, name))
            .collect();
        if *known != expected_names {
            return Err(format!("knows {known:?} of {pattern}, but there is {expected_names:?}"));
        }
    }
    Ok(())
}

fn verify_probe_results(world: &World, truth: &ExpectedServices) -> Result<(), String> {
    if let Some(op) = world.probes.front() {
        return Err(format!("{op:?} was never answered"));
    }
    for (op, response) in &world.probe_results {
        match op {
            Op::Query(service, clusters) => {
                let list = response.instance_list().ok_or("a query response without a list")?;
                let expected = truth.expected_list(service, clusters);
                if list.hosts != expected {
                    return Err(format!(
                        "a query shows {:?} of {service:?}, but there is {expected:?}",
                        list.hosts
                    ));
                }
            }
            Op::List(namespace, group) => {
                let is_in_group =
                    |name: &&ServiceKey| name.namespace() == *namespace && name.group() == *group;
                let expected_names: BTreeSet<String> = truth
                    .published_services()
                    .filter(is_in_group)
                    .map(|name| name.service().to_owned())
                    .collect();
                if response.service_names() != expected_names
                    || response.json["count"] != expected_names.len()
                {
                    return Err(format!(
                        "{op:?} says {}, but there is {expected_names:?}",
                        response.json
                    ));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Checks that the cores hold exactly the state that the connected clients need.
fn verify_resource_counts(world: &World, truth: &ExpectedServices) -> Result<(), String> {
    let online = world.clients.iter().flatten().count();
    let all: Vec<_> = world.servers.iter().map(|server| server.shard.metrics()).collect();
    let sum =
        |field: fn(&crate::counts::ShardMetrics) -> usize| all.iter().map(field).sum::<usize>();
    let interests = world.servers.iter().map(|server| server.shard.subscribed_core_count()).sum();
    let set_up = all.iter().map(|counts| counts.home.modules[0]).sum::<u64>() as usize;
    let published = truth.published_services().count();
    let listens = world.clients.iter().flatten().map(|client| client.configs.configs.len()).sum();
    let table = [
        ("listeners", sum(|counts| counts.listeners), listens),
        ("connections", sum(|counts| counts.connections), online),
        ("connections set up", set_up, online),
        ("publications", sum(|counts| counts.owner.publications), truth.publications),
        ("subscriptions", sum(|counts| counts.subscriptions), truth.subscriptions),
        ("interests of home cores", interests, sum(|counts| counts.watched)),
        ("names listed", sum(|counts| counts.owner.names), published),
    ];
    for (label, found, expected) in table {
        if found != expected {
            return Err(format!("{found} {label}, but there should be {expected}"));
        }
    }
    Ok(())
}

pub fn count_publications(world: &World) -> usize {
    world.servers.iter().map(|server| server.shard.metrics().owner.publications).sum()
}

/// Checks a stopped node: it must have closed all connections and left every list unchanged.
pub fn verify_stopped_node(world: &World) -> Result<(), String> {
    let connections: usize =
        world.servers.iter().map(|server| server.shard.metrics().connections).sum();
    if connections > 0 {
        return Err(format!("{connections} connections are open after the node stopped"));
    }
    if world.stopped != Some(count_publications(world)) {
        return Err("stopping changed a list".to_owned());
    }
    Ok(())
}
