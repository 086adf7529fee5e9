//! `nacre drain` and `nacre undrain`.

use crate::Context;
use crate::args::ConnectionArgs;
use crate::args::drain::{Address, DrainArgs, DrainScope};
use crate::client::Client;
use crate::error::{Error, format_list};
use crate::output::{Output, format_time, note_lines, pluralize, table};
use crate::request::Encoded;
use nacre_messages::drains::{
    DrainDelivery, DrainDetails, DrainReport, DrainedInstance, MaintainedHost,
    MaintenanceRestriction,
};
use nacre_messages::requests::{self, DrainOptions, EndDrain, ListDrains, StartDrain};
use nacre_messages::to_json;
use nacre_messages::verdict::Verdict;
use nacre_runtime::escape::one_line;
use nacre_transport::outbound::authority;
use std::time::Duration;

pub fn run(
    connection: &ConnectionArgs,
    context: &Context<'_>,
    scope: &DrainScope,
    args: &DrainArgs,
) -> Result<(), Error> {
    let hold = Duration::from_secs(if args.wait { args.wait_timeout } else { 0 });
    let client = Client::new(connection, context, hold)?;
    let Some(address) = &args.address else {
        let request = ListDrains { namespace_id: scope.namespace.clone() };
        return send(&client, &Encoded::new(&request), scope, "drained:").map(drop);
    };

    let seconds = |seconds| u32::try_from(seconds).unwrap_or(u32::MAX);
    let options = DrainOptions {
        wait_seconds: args.wait.then(|| seconds(args.wait_timeout)),
        force: args.force,
        dry_run: args.dry_run,
        stopping: args.stopping,
        maintenance: args.maintenance,
        deadline_seconds: args.deadline.map(seconds),
    };
    let request =
        StartDrain { ip: address.0.clone(), scope: scope_params(scope, address), options };
    let verb = if args.dry_run { "would drain" } else { "drained" };
    let report = send(&client, &Encoded::new(&request), scope, verb)?;

    if let Some(reason) = report.restriction.map(describe_restriction).filter(|_| args.maintenance)
    {
        note_lines(&format!("warning: instances that register later may get traffic: {reason}"));
    }
    if !report.emptied.is_empty() {
        if !args.force {
            let heading = "the last available instances of these services need --force";
            return Err(Error::Conflict(format_list(heading, &report.emptied)));
        }
        note_lines(&format_list("warning: no other instance is available", &report.emptied));
    }
    if args.wait && report.delivery.is_none_or(|it| it.verdict != Verdict::Yes) {
        let end = if args.stopping { ", unless its deadline has passed" } else { "" };
        let text = format!("not confirmed within {} s; the drain stays{end}", args.wait_timeout);
        return Err(Error::Undelivered(text));
    }
    Ok(())
}

pub fn undrain(client: &Client, scope: &DrainScope, address: &Address) -> Result<(), Error> {
    let request = EndDrain { ip: address.0.clone(), scope: scope_params(scope, address) };
    let report = send(client, &Encoded::new(&request), scope, "undrained")?;
    if report.restriction.is_some() {
        note_lines(
            "warning: a maintenance stays in namespaces whose services you may not all write",
        );
    } else if report.hosts.iter().any(|it| it.partial) {
        note_lines("warning: the rest of the host stays in maintenance");
    }
    Ok(())
}

fn scope_params(scope: &DrainScope, (_, port): &Address) -> requests::DrainScope {
    requests::DrainScope { port: *port, namespace_id: scope.namespace.clone() }
}

/// Sends a request, and prints its report.
fn send(
    client: &Client,
    request: &Encoded,
    scope: &DrainScope,
    verb: &str,
) -> Result<DrainReport, Error> {
    let report: DrainReport = client.send_encoded(request)?;

    Output { json: scope.json }.print(&to_json(&report), || {
        let mut text = format!("{verb} {}\n", pluralize(report.instances.len(), "instance"));
        if !report.instances.is_empty() || !report.hosts.is_empty() {
            let header = ["ADDRESS", "NAMESPACE", "GROUP?", "SERVICE", "UNTIL", "USER?"];
            let instances = report.instances.iter().map(format_instance);
            text += &table(header, instances.chain(report.hosts.iter().map(format_host)));
        }
        text + &report.delivery.as_ref().map(format_delivery).unwrap_or_default()
    })?;
    if !report.denied.is_empty() {
        note_lines(&format_list("warning: skipped for lack of permission", &report.denied));
    }
    Ok(report)
}

fn describe_restriction(restriction: MaintenanceRestriction) -> &'static str {
    match restriction {
        MaintenanceRestriction::Permission => "you may not write all services of their namespaces",
        MaintenanceRestriction::Limit => "too many hosts are in maintenance",
    }
}

fn until(drain: &DrainDetails) -> String {
    match drain.deadline_time {
        _ if drain.maintenance => "undrain".to_owned(),
        Some(time) => format!("restart or {} UTC", format_time(time)),
        None => "restart".to_owned(),
    }
}

pub fn describe(drain: &DrainDetails) -> String {
    let user = if drain.user.is_empty() { String::new() } else { format!(" by {}", drain.user) };
    format!("drained{user} at {} UTC, until {}", format_time(drain.since_time), until(drain))
}

fn format_instance(it: &DrainedInstance) -> [String; 6] {
    let address = authority(&it.ip, u16::try_from(it.port).ok());
    let until = until(&it.drain);
    [&*address, &it.namespace_id, &it.group_name, &it.service_name, &until, &it.drain.user]
        .map(str::to_owned)
}

fn format_host(it: &MaintainedHost) -> [String; 6] {
    let address = authority(&it.ip, it.port);
    let namespace = it.namespace_id.as_deref().unwrap_or("*");
    let services = if it.partial { "* (partly undrained)" } else { "*" };
    [&*address, namespace, "*", services, &until(&it.drain), &it.drain.user].map(str::to_owned)
}

fn format_delivery(delivery: &DrainDelivery) -> String {
    let total = pluralize(delivery.subscriptions, "subscription");
    let mut text = format!("acknowledged by {} of {total}\n", delivery.acknowledged);
    for gap in &delivery.unknown {
        text += &format!("  unknown: {}\n", one_line(gap));
    }

    for it in &delivery.unconfirmed {
        let name = one_line(if it.name.is_empty() { "(hidden)" } else { &it.name });
        let seconds = it.seconds.unwrap_or_default();
        let line = match &*it.kind {
            "poller" => format!("{name} polls, and may need {seconds} s"),
            "watcher" => format!("DNS or stream clients of {name}; DNS may need {seconds} s"),
            "node" => format!("node {name} is gone, and its clients have had time to move"),
            "site" => format!("sites with the role {name}, which need seconds while connected"),
            _ if it.disconnected => format!("{name} has disconnected without acknowledging"),
            _ => format!("{name} has not acknowledged"),
        };
        text += &format!("  unconfirmed: {line}\n");
    }
    text + "  not checked: clients that only query, and the clients of a bridged Nacos\n"
}
