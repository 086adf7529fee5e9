//! Administrators' changes of instances (`naming.md` 3.4, 11): finds the instances, and makes the
//! command for the Raft log.

use crate::durable::naming::{
    Change, EditDraft, Flip, Flips, InstanceRef, InstanceRefs, Mode, Named,
};
use crate::key::ServiceKey;
use crate::message::answer::{Answer, Reason, Refused};
use crate::message::checked_call::Place;
use crate::naming::host::{Edit, Host};
use crate::naming::replicated::{Checker, pairs_json};
use crate::owner::settings::approved;
use crate::owner::table::ServiceTable;
use nacre_proto::code::Code;

type Outcome = Result<Answer, Refused>;

/// Replacing all values needs only the service to exist, as in Nacos: the instance may be
/// registered later. Changing some of them needs the instance.
pub(super) fn open_edit(
    services: &ServiceTable,
    key: &ServiceKey,
    address: &Place,
    edit: &Edit,
    mode: Mode,
) -> Outcome {
    let known = services.find(key).filter(|_| services.is_there(key));
    let service = known.and_then(|id| services.look(id)).ok_or_else(|| {
        let text = format!(
            "service not found, namespace: {}, service: {}",
            key.namespace(),
            key.grouped()
        );
        Refused::new(Reason::Invalid, Code::InstanceError, text)
    })?;
    let is_it = |place: &Place| {
        service
            .hosts()
            .any(|host| host.is_at(&place.ip, place.port) && *host.cluster() == *place.cluster)
    };
    if mode == Mode::Patch && !is_it(address) {
        return Err(Refused::new(Reason::NotFound, Code::ResourceNotFound, "no matched ip found!"));
    }
    Ok(edited(key, std::slice::from_ref(address), edit, mode))
}

pub(super) fn open_edit_many(
    services: &ServiceTable,
    key: &ServiceKey,
    places: &[Place],
    edit: &Edit,
    mode: Mode,
) -> Outcome {
    if !services.is_there(key) {
        return Err(crate::owner::settings::unknown_service(key));
    }
    Ok(edited(key, places, edit, mode))
}

/// The instances at the `wanted` addresses, or all if it is empty; filtered by `ephemeral` if
/// given.
pub(super) fn open_places(
    services: &ServiceTable,
    key: &ServiceKey,
    wanted: &[Place],
    ephemeral: Option<bool>,
) -> Answer {
    let Some(service) = services.service(key) else {
        return Answer::InstanceRefs(Vec::new());
    };
    let place =
        |ip: &str, port, cluster: &str| Place { ip: ip.into(), port, cluster: cluster.into() };
    let is_of = |host: &Host| ephemeral.is_none_or(|ephemeral| ephemeral == host.ephemeral());
    let all = service.hosts().filter(|host| is_of(host));
    let all = all.map(|host| (place(host.ip(), host.port(), host.cluster()), host.ephemeral()));
    let meant = all.filter(|(place, _)| wanted.is_empty() || wanted.contains(place));
    Answer::InstanceRefs(meant.collect())
}

/// Sets the health of a persistent instance that has no health check.
pub(super) fn open_health(
    services: &ServiceTable,
    key: &ServiceKey,
    address: &Place,
    healthy: bool,
) -> Outcome {
    let entry = services.service(key).and_then(|service| service.entry());
    let set = entry.filter(|entry| entry.cluster(&address.cluster).is_some());
    let entry = set.filter(|entry| entry.checker(&address.cluster).0 == Checker::None);
    let Some(entry) = entry else {
        let text = format!(
            "health check is still working, service: {}, cluster: {}",
            key.grouped(),
            address.cluster
        );
        return Err(Refused::new(Reason::Invalid, Code::HealthCheckRunning, text));
    };
    let Some(kept) = entry.instance(&address.ip, address.port) else { return Ok(Answer::Done) };
    let flip = Flip {
        service: Named::of(key),
        ip: &address.ip,
        port: address.port,
        healthy,
        seen: kept.revision,
    };
    let list = Flip::list(std::iter::once(flip));
    Ok(approved(Change::SetHealth { flips: Flips::of(&list) }))
}

fn edited(key: &ServiceKey, places: &[Place], edit: &Edit, mode: Mode) -> Answer {
    let metadata = edit.metadata.as_ref().map(pairs_json);
    let draft = EditDraft {
        mode,
        weight_bits: edit.weight.map(f64::to_bits),
        enabled: edit.enabled,
        metadata: metadata.as_deref(),
    };
    let places = InstanceRef::list(places.iter().map(|place| InstanceRef {
        ip: &place.ip,
        port: place.port,
        cluster: &place.cluster,
        seen: 0,
    }));
    let places = InstanceRefs::of(&places);
    approved(Change::Edit { service: Named::of(key), edit: draft, places })
}
