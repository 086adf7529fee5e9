//! The rules with which a maintenance covers the later instances of its host.
//!
//! The current instances also get drains of their own. Those order concurrent drains, and are all
//! that a maintenance has in cluster version 8, or with permissions for single services.

use super::access::Access;
use super::decision::DrainRequest;
use super::stored::details;
use crate::caller::Caller;
use crate::context::Context;
use nacre_messages::drains::{DrainReport, MaintainedHost, MaintenanceRestriction};
use nacre_node::reactor::proposal::propose;
use nacre_proto::code::Code;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::denial::describe_missing;
use nacre_shards::auth::resource::for_all;
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::durable::drain::MaintenanceCommand;
use nacre_shards::message::inspection::drain::DrainAddress;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::check::{Params, validate_params};
use nacre_shards::naming::maintenance::{Rule, Scope, canonical_host, merge_rules};
use nacre_shards::naming::replicated::Drain;
use std::collections::HashSet;

fn command(
    address: &DrainAddress,
    scopes: Vec<Scope>,
    drain: Option<&Drain>,
) -> MaintenanceCommand {
    let rule = |scope| Rule { scope, port: address.port.map(u32::from), drain: drain.cloned() };
    MaintenanceCommand { ip: address.ip.clone(), rules: scopes.into_iter().map(rule).collect() }
}

/// Describes a host's rules, except for the exceptions.
fn describe(ip: &str, rules: &[Rule]) -> impl Iterator<Item = MaintainedHost> {
    rules.iter().enumerate().filter_map(move |(at, rule)| {
        Some(MaintainedHost {
            drain: details(rule.drain.as_ref()?),
            ip: ip.to_owned(),
            port: rule.port.map(|port| port as u16),
            namespace_id: rule.scope.namespace().map(str::to_owned),
            partial: rules[at..].iter().any(|it| it.drain.is_none() && it.overlaps(rule)),
        })
    })
}

/// Adds the rules of a maintenance, and reports them, or the reason why some are missing.
pub(super) async fn start(
    cx: &Context,
    access: &Access<'_>,
    request: &DrainRequest<'_>,
    report: &mut DrainReport,
) -> Result<(), CallError> {
    let ip = &*request.address.ip;
    let scopes = access.writable_scopes(cx, request.namespace, ip).await?;
    if access.allowed.is_empty() {
        // No registration vouches for these names.
        let params = Params { ip: Some(ip), namespace: request.namespace, ..Params::default() };
        validate_params(&params, 0).map_err(|error| CallError::invalid(error.to_string()))?;
        if scopes.is_empty() {
            let all = for_all(ResourceKind::Naming, request.namespace.unwrap_or("*"));
            let missing = describe_missing(Action::Write, &all);
            let text = format!("no permission to write all services of a namespace. {missing}");
            return Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text));
        }
    }

    if !access.allowed.iter().all(|key| scopes.iter().any(|scope| scope.covers(key))) {
        report.restriction = Some(MaintenanceRestriction::Permission);
    }

    let command = command(&request.address, scopes, Some(&request.drain));
    let result = match request.is_dry_run || command.rules.is_empty() {
        true => Ok(()),
        false => propose(&cx.shard_client, &cx.metrics, command.encode()).await.map(drop),
    };
    match result {
        Ok(()) => report.hosts.extend(describe(ip, &command.rules)),
        Err(error) if access.allowed.is_empty() => return Err(error),
        Err(error) if error.reason == ErrorKind::TooLarge => {
            report.restriction = Some(MaintenanceRestriction::Limit);
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Ends as much of a host's maintenance as the caller may write. Reports what has ended, and
/// whether a part of the request stays for lack of permission.
pub(super) async fn end(
    cx: &Context,
    access: &Access<'_>,
    address: &DrainAddress,
    namespace: Option<&str>,
    report: &mut DrainReport,
) -> Result<(), CallError> {
    let table = cx.tables.services().maintenance();
    let old = table.rules(&address.ip);
    if old.is_empty() {
        return Ok(());
    }

    let scopes = access.writable_scopes(cx, namespace, &address.ip).await?;
    let others = access.allowed.iter().filter(|key| !scopes.iter().any(|it| it.covers(key)));
    let services: Vec<_> = others.map(Scope::from_key).collect();

    let command = command(address, [scopes, services].concat(), None);
    let new = merge_rules(old, &command.rules);
    if new != old {
        propose(&cx.shard_client, &cx.metrics, command.encode()).await?;
    }

    for (at, rule) in old.iter().enumerate().filter(|(_, it)| it.drain.is_some()) {
        if !new.contains(rule) {
            report.hosts.extend(describe(&address.ip, std::slice::from_ref(rule)));
            continue;
        }

        // Single services are reported by their instances.
        let wide = command.rules.iter().filter(|it| !matches!(it.scope, Scope::Service { .. }));
        for exception in wide.filter(|it| it.overlaps(rule) && !old[at..].contains(it)) {
            let scope = if rule.scope == Scope::All { &exception.scope } else { &rule.scope };
            let part =
                [Rule { scope: scope.clone(), port: rule.port.or(exception.port), ..rule.clone() }];
            let rows = describe(&address.ip, &part);
            report.hosts.extend(rows.map(|it| MaintainedHost { partial: true, ..it }));
        }

        let own = rule.scope.namespace();
        let is_requested = namespace.zip(own).is_none_or(|(wanted, own)| wanted == own);
        let is_visible = own.is_none_or(|it| access.caller.may_read_in(it));
        if is_requested && is_visible && !access.caller.may_write_all(own.or(namespace)) {
            report.restriction = Some(MaintenanceRestriction::Permission);
        }
    }
    Ok(())
}

/// Lists the rules that concern `namespace`. A rule reveals an address, so the caller must be able
/// to read all its services, or one of the host's instances in `report`.
pub(super) async fn list(
    cx: &Context,
    caller: &dyn Caller,
    namespace: Option<&str>,
    report: &mut DrainReport,
) {
    let known: HashSet<_> = report.instances.iter().map(|it| canonical_host(&it.ip)).collect();
    let is_visible = |host: &MaintainedHost| {
        let is_known = known.contains(&*host.ip);
        let Some(own) = &host.namespace_id else { return is_known || caller.is_on_call() };

        let all =
            Resource::Item { namespace: own, group: "", kind: ResourceKind::Naming, name: "" };
        namespace.is_none_or(|it| it == own)
            && (caller.may_see_clients_of(&all) || (is_known && caller.may_read_in(own)))
    };

    let table = cx.tables.services().maintenance();
    for_each(&table.hosts, |(ip, rules)| {
        report.hosts.extend(describe(ip, rules).filter(is_visible))
    })
    .await;
}
