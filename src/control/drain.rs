//! Drains: takes the instances at an address out of all services that the caller may write.

mod access;
pub mod decision;
pub mod delivery;
mod hosts;
pub mod query;
pub mod stored;

use crate::caller::Caller;
use crate::context::Context;
use access::Access;
use decision::{AddressOrigin, DrainRequest};
use nacre_messages::drains::DrainReport;
use nacre_node::memory;
use nacre_node::reactor::proposal::propose;
use nacre_node::reactor::scan;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::code::Code;
use nacre_runtime::executor::yield_if_slice_ended;
use nacre_shards::auth::resource::for_service;
use nacre_shards::durable::drain::{DrainCommand, Target};
use nacre_shards::key::{SLOTS, ServiceKey};
use nacre_shards::message::inspection::drain::{DrainAddress, ServiceAtAddress};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::maintenance::canonical_host;
use nacre_shards::naming::replicated::Drain;
use nacre_transport::outbound::authority;
use query::DeliveryQuery;
use std::collections::BTreeMap;
use std::net::IpAddr;
use stored::{describe, drains_of, find_drain, label};

/// Maximum instances of one drain, which bounds its commands and the work of each check.
const INSTANCES_MAX: usize = 2_000;

fn is_in_namespace(namespace: Option<&str>, key: &ServiceKey) -> bool {
    namespace.is_none_or(|namespace| namespace == key.namespace())
}

/// Returns the writable services at an address. Only a forced maintenance may have none.
async fn find_services(
    cx: &Context,
    access: &mut Access<'_>,
    request: &DrainRequest<'_>,
) -> Result<Vec<ServiceAtAddress>, CallError> {
    cx.readiness.check_can_serve()?;
    let mut services = Vec::new();
    let mut count = 0;

    let mut pages = cx.core_query.scan(scan::ServicesAt { address: request.address.clone() });
    while let Some(rows) = pages.next_page().await? {
        for row in rows {
            if is_in_namespace(request.namespace, &row.key) && access.authorize(&row.key).await? {
                count += row.instances.len();
                services.push(row);
            }
        }
        if count > INSTANCES_MAX {
            cx.metrics.inc(Counter::LimitListed);
            let text = format!("over {INSTANCES_MAX} instances match; name a port or a namespace");
            return Err(CallError::invalid(text));
        }
    }

    if services.is_empty() {
        if let Some(error) = access.denied_error() {
            return Err(error);
        }
        if !(may_lack_instances(request) && request.is_forced) {
            return Err(no_instance_error(request));
        }
    }
    services.sort_by_cached_key(|it| label(&it.key));
    Ok(services)
}

/// A host name or a range that no instance has would probably never match one.
fn may_lack_instances(request: &DrainRequest<'_>) -> bool {
    request.drain.is_maintenance && canonical_host(&request.address.ip).parse::<IpAddr>().is_ok()
}

fn no_instance_error(request: &DrainRequest<'_>) -> CallError {
    let address = authority(&request.address.ip, request.address.port);
    let mut text = format!("no instance that you may write is registered at {address}");
    if may_lack_instances(request) {
        text += "; to keep later ones out, use --force (force=true)";
    }
    CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text)
}

/// The result of [`start`].
pub struct StartedDrain {
    pub report: DrainReport,
    /// The query for [`delivery::wait`]; `None` after a dry run.
    pub delivery: Option<DeliveryQuery>,
}

/// Drains the instances that the caller may write. Fails if there is none, except in a forced
/// maintenance, or if [`decision::decide`] rejects the request.
/// If a commit fails, earlier namespaces stay drained.
pub async fn start(
    cx: &Context,
    caller: &dyn Caller,
    request: &DrainRequest<'_>,
) -> Result<StartedDrain, CallError> {
    let mut access = Access::new(caller);
    let services = find_services(cx, &mut access, request).await?;

    let query = DeliveryQuery::new(&request.address, &services);
    let usage = delivery::find_usage(cx, &query, request.origin != AddressOrigin::Named).await?;

    let stored_drain = |key: &ServiceKey, target: &Target| {
        find_drain(cx, key, (&target.ip, target.port as i32, &target.cluster))
    };
    let decision = decision::decide(request, services, &usage, &stored_drain)?;

    for command in decision.commands {
        submit(cx, command).await?;
    }

    let mut report = DrainReport {
        instances: decision.instances,
        denied: access.denied_labels(),
        emptied: decision.emptied,
        ..DrainReport::default()
    };
    if request.drain.is_maintenance {
        hosts::start(cx, &access, request, &mut report).await?;
    }
    Ok(StartedDrain { report, delivery: (!request.is_dry_run).then_some(query) })
}

/// The drains of each service's instances. The targets have no revision.
type Drains = BTreeMap<ServiceKey, BTreeMap<Target, Drain>>;

/// Finds the drains that are stored with instances, which may be gone.
async fn stored_drains(cx: &Context, namespace: Option<&str>) -> Result<Drains, CallError> {
    let unix_ms = cx.now().unix_ms;
    let mut all = Drains::new();
    let mut count = 0;

    for slot in (0..SLOTS).map(|slot| cx.tables.services().slot(slot)) {
        yield_if_slice_ended().await;
        for entry in slot.entries.iter().filter(|it| is_in_namespace(namespace, &it.key)) {
            for (target, drain) in drains_of(entry).filter(|(_, it)| !it.has_expired(unix_ms)) {
                let target = Target { revision: 0, ..target };
                all.entry(entry.key.clone()).or_default().insert(target, drain.clone());
                count += 1;
            }
        }
        memory::check_memory_for_rows(count)?;
    }
    Ok(all)
}

/// Adds the instances that the rules of their hosts keep out.
async fn add_maintained(
    cx: &Context,
    namespace: Option<&str>,
    all: &mut Drains,
) -> Result<(), CallError> {
    if cx.tables.services().maintenance().hosts.is_empty() {
        return Ok(());
    }

    let mut count = 0;
    let mut pages = cx.core_query.scan(scan::Drained { namespace: namespace.map(str::to_owned) });
    while let Some(rows) = pages.next_page().await? {
        count += rows.len();
        memory::check_memory_for_rows(count)?;
        for row in rows.into_iter().filter(|row| row.drain.is_maintenance) {
            all.entry(row.key).or_default().insert(row.target, row.drain);
        }
    }
    Ok(())
}

/// Selects the drains to end.
pub struct EndRequest<'a> {
    pub address: DrainAddress,
    /// `None` for all namespaces.
    pub namespace: Option<&'a str>,
    pub includes_maintenance: bool,
}

/// Ends the drains that the caller may write, and reports them in no order. Fails if the caller
/// may only read them.
pub async fn end(
    cx: &Context,
    caller: &dyn Caller,
    request: &EndRequest<'_>,
) -> Result<DrainReport, CallError> {
    let is_selected = |(target, drain): &(&Target, &Drain)| {
        request.address.matches(&target.ip, target.port as i32)
            && (request.includes_maintenance || !drain.is_maintenance)
    };

    let stored = stored_drains(cx, request.namespace).await?;
    let mut all = stored.clone();
    add_maintained(cx, request.namespace, &mut all).await?;

    let mut access = Access::new(caller);
    let mut report = DrainReport::default();
    for (key, drains) in &all {
        yield_if_slice_ended().await;
        let mut found = drains.iter().filter(is_selected).peekable();
        if found.peek().is_some() && access.authorize(key).await? {
            report.instances.extend(found.map(|(target, drain)| describe(key, target, drain)));
        }
    }

    if request.includes_maintenance {
        hosts::end(cx, &access, &request.address, request.namespace, &mut report).await?;
    }
    for key in &access.allowed {
        let found = stored.get(key).into_iter().flatten().filter(is_selected);
        let targets: Vec<_> =
            found.map(|(it, drain)| Target { revision: drain.revision, ..it.clone() }).collect();
        if !targets.is_empty() {
            submit(cx, DrainCommand::to_end(key, targets)).await?;
        }
    }

    match access.denied_error() {
        Some(error) if report.instances.is_empty() && report.hosts.is_empty() => Err(error),
        _ => Ok(DrainReport { denied: access.denied_labels(), ..report }),
    }
}

/// Lists the drained instances and hosts that the caller may read, in no order.
pub async fn list(
    cx: &Context,
    caller: &dyn Caller,
    namespace: Option<&str>,
) -> Result<DrainReport, CallError> {
    let mut all = stored_drains(cx, namespace).await?;
    add_maintained(cx, namespace, &mut all).await?;

    let mut report = DrainReport::default();
    for (key, drains) in &all {
        yield_if_slice_ended().await;
        if caller.may_see_clients_of(&for_service(key)) {
            report.instances.extend(drains.iter().map(|(it, drain)| describe(key, it, drain)));
        }
    }

    hosts::list(cx, caller, namespace, &mut report).await;
    Ok(report)
}

async fn submit(cx: &Context, command: DrainCommand) -> Result<u64, CallError> {
    propose(&cx.shard_client, &cx.metrics, command.encode()).await
}
