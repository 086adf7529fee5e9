//! Builds the Raft commands for administrators' edits of instances (`naming.md` 3.4, 11).

use crate::durable::naming::{
    EditMode, HealthChange, HealthChanges, InstanceRef, InstanceRefs, NamingChange, OverrideEdit,
    ServiceRef,
};
use crate::key::ServiceKey;
use crate::message::checked_call::InstanceAddr;
use crate::message::result::{CallError, CallResult, ErrorKind};
use crate::naming::host::{Edit, Host, mirror};
use crate::naming::replicated::{Checker, pairs_to_json};
use crate::naming::services::Service;
use crate::owner::settings::approved_result;
use crate::owner::table::ServiceTable;
use nacre_proto::code::Code;
use std::collections::HashSet;

type ApiResult = Result<CallResult, CallError>;

/// Builds the command that edits an instance. A patch requires the instance to exist. As in Nacos,
/// a full replacement requires only the service, since the instance may register later.
pub(super) fn build_instance_edit(
    services: &ServiceTable,
    key: &ServiceKey,
    address: &InstanceAddr,
    edit: &Edit,
    mode: EditMode,
) -> ApiResult {
    let id_if_exists = services.find(key).filter(|_| services.exists(key));
    let service = id_if_exists.and_then(|id| services.get_ref(id)).ok_or_else(|| {
        let text = format!(
            "service not found, namespace: {}, service: {}",
            key.namespace(),
            key.grouped()
        );
        CallError::new(ErrorKind::Invalid, Code::InstanceError, text)
    })?;
    let exists = |addr: &InstanceAddr| {
        service
            .hosts()
            .any(|host| host.has_addr(&addr.ip, addr.port) && *host.cluster() == *addr.cluster)
    };
    if mode == EditMode::Patch && !exists(address) {
        return Err(CallError::new(
            ErrorKind::NotFound,
            Code::ResourceNotFound,
            "no matched ip found!",
        ));
    }
    Ok(build_edit_command(key, std::slice::from_ref(address), edit, mode))
}

pub(super) fn build_batch_edit(
    services: &ServiceTable,
    key: &ServiceKey,
    addresses: &[InstanceAddr],
    edit: &Edit,
    mode: EditMode,
) -> ApiResult {
    if !services.exists(key) {
        return Err(crate::owner::settings::unknown_service_error(key));
    }
    if mode == EditMode::Reset && edit.enabled == Some(true) {
        let forced = services.service(key).map(forced_addresses).unwrap_or_default();
        let is_free = |it: &&InstanceAddr| !forced.contains(&(&*it.ip, it.port));
        let free: Vec<_> = addresses.iter().filter(is_free).cloned().collect();
        return Ok(build_edit_command(key, &free, edit, mode));
    }
    Ok(build_edit_command(key, addresses, edit, mode))
}

/// The instances that stay enabled only with `enabled=true` in their override.
fn forced_addresses(service: &Service) -> HashSet<(&str, i32)> {
    let overrides = service.replicated_entry().into_iter().flat_map(|entry| &entry.overrides);
    let held = overrides.filter(|it| it.metadata.get(mirror::HOLD_KEY).is_some());
    let disabled = service.registered_hosts().filter(|host| !host.enabled());
    disabled.map(|host| (host.ip(), host.port())).chain(held.map(|it| (&*it.ip, it.port))).collect()
}

/// Finds the instances at `addresses` (all if empty), optionally filtered by `ephemeral`.
pub(super) fn find_instance_refs(
    services: &ServiceTable,
    key: &ServiceKey,
    addresses: &[InstanceAddr],
    ephemeral: Option<bool>,
) -> CallResult {
    let Some(service) = services.service(key) else {
        return CallResult::InstanceRefs(Vec::new());
    };
    let addr = |ip: &str, port, cluster: &str| InstanceAddr {
        ip: ip.into(),
        port,
        cluster: cluster.into(),
    };
    let matches_kind =
        |host: &Host| ephemeral.is_none_or(|ephemeral| ephemeral == host.ephemeral());
    let all = service.hosts().filter(|host| matches_kind(host));
    let all = all.map(|host| (addr(host.ip(), host.port(), host.cluster()), host.ephemeral()));
    // An address that several clients publish is selected once.
    let mut wanted: HashSet<_> = addresses.iter().collect();
    let selected = all.filter(|(addr, _)| addresses.is_empty() || wanted.remove(addr));
    CallResult::InstanceRefs(selected.collect())
}

/// Sets the health of a persistent instance that has no health check.
pub(super) fn build_health_edit(
    services: &ServiceTable,
    key: &ServiceKey,
    address: &InstanceAddr,
    healthy: bool,
) -> ApiResult {
    let entry = services.service(key).and_then(|service| service.replicated_entry());
    let set = entry.filter(|entry| entry.cluster(&address.cluster).is_some());
    let entry = set.filter(|entry| entry.checker(&address.cluster).0 == Checker::None);
    let Some(entry) = entry else {
        let text = format!(
            "health check is still working, service: {}, cluster: {}",
            key.grouped(),
            address.cluster
        );
        return Err(CallError::new(ErrorKind::Invalid, Code::HealthCheckRunning, text));
    };
    let Some(instance) = entry.instance(&address.ip, address.port) else {
        return Ok(CallResult::Done);
    };
    let change = HealthChange {
        service: ServiceRef::from_key(key),
        ip: &address.ip,
        port: address.port,
        healthy,
        revision: instance.revision,
    };
    let list = HealthChange::encode_list(std::iter::once(change));
    Ok(approved_result(NamingChange::SetHealth { changes: HealthChanges::new(&list) }))
}

fn build_edit_command(
    key: &ServiceKey,
    addresses: &[InstanceAddr],
    edit: &Edit,
    mode: EditMode,
) -> CallResult {
    let metadata = edit.metadata.as_ref().map(pairs_to_json);
    let draft = OverrideEdit {
        mode,
        weight_bits: edit.weight.map(f64::to_bits),
        enabled: edit.enabled,
        metadata: metadata.as_deref(),
    };
    let addresses = InstanceRef::encode_list(addresses.iter().map(|addr| InstanceRef {
        ip: &addr.ip,
        port: addr.port,
        cluster: &addr.cluster,
        revision: 0,
    }));
    let addresses = InstanceRefs::new(&addresses);
    approved_result(NamingChange::Edit {
        service: ServiceRef::from_key(key),
        edit: draft,
        instances: addresses,
    })
}
