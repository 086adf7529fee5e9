//! Service CRUD for the API (`naming.md` 11, `http-api.md` 3.2, 5, 7.3).
//!
//! The owner core validates a change against the ephemeral instances before it is proposed to Raft.

use crate::durable::command::Command;
use crate::durable::naming::{NamingChange, ServiceRef};
use crate::key::ServiceKey;
use crate::message::checked_call::{ApprovedCommand, Precondition};
use crate::message::result::{CallError, CallResult, ErrorKind};
use crate::message::waiter::Purpose;
use crate::naming::detail::ServiceDetail;
use crate::naming::services::{NO_SELECTOR, ServiceSettings};
use crate::owner::context::Context;
use crate::owner::replicated::ReplicatedView;
use crate::owner::table::ServiceTable;
use crate::time::Now;
use crate::validate::replicated::settings_draft;
use nacre_proto::code::Code;

type Outcome = Result<CallResult, CallError>;

/// The result for a change that must be committed to the Raft log.
pub(super) fn approved_result(change: NamingChange<'_>) -> CallResult {
    let command = Command::Naming(change).encode();
    CallResult::Approved(ApprovedCommand { purpose: Purpose::Http, command })
}

/// Checks the command's precondition against the ephemeral instances that are registered.
pub(super) fn check_precondition(
    cx: &mut Context<'_>,
    log: &mut ReplicatedView,
    key: &ServiceKey,
    check: Precondition,
    approved: ApprovedCommand,
) -> Outcome {
    match check {
        Precondition::Nothing => {}
        Precondition::Persistent => log.approve_persistent_instance(cx, key).map_err(|text| {
            CallError::new(ErrorKind::Invalid, Code::ParameterValidateError, text)
        })?,
        Precondition::Exists if cx.services.exists(key) => {}
        Precondition::Exists => return Err(unknown_service_error(key)),
    }
    Ok(CallResult::Approved(approved))
}

pub(super) fn api_create(
    services: &ServiceTable,
    key: &ServiceKey,
    settings: &ServiceSettings,
    persistent: bool,
) -> Outcome {
    if services.exists(key) {
        let text = format!("specified service already exists, serviceName: {}", key.grouped());
        return Err(CallError::new(ErrorKind::Invalid, Code::ServiceAlreadyExist, text));
    }
    let explicit = explicit_service_revision(services, key);
    Ok(approved_result(NamingChange::Create {
        service: ServiceRef::from_key(key),
        if_revision: explicit.unwrap_or(0),
        ephemeral: !persistent,
        settings: settings_draft(settings),
    }))
}

/// Once its last instance is gone, only the owner core knows that a service without settings is
/// persistent. Proposes default settings for such a service, to record that in the Raft log.
pub(super) fn keep_persistent(services: &ServiceTable, key: &ServiceKey) -> CallResult {
    let is_empty_and_persistent =
        services.service(key).is_some_and(|service| service.persistent && !service.has_instances());
    if !is_empty_and_persistent || explicit_service_revision(services, key).is_some() {
        return CallResult::Done;
    }

    let defaults = ServiceSettings {
        protect_threshold: 0.0,
        metadata: "{}".into(),
        selector: NO_SELECTOR.into(),
    };
    approved_result(NamingChange::Create {
        service: ServiceRef::from_key(key),
        if_revision: 0,
        ephemeral: false,
        settings: settings_draft(&defaults),
    })
}

fn explicit_service_revision(services: &ServiceTable, key: &ServiceKey) -> Option<u64> {
    let entry = services.service(key)?.replicated_entry()?;
    Some(entry.explicit.as_ref()?.revision)
}

pub(super) fn api_delete(services: &mut ServiceTable, now: Now, key: &ServiceKey) -> Outcome {
    if !services.exists(key) {
        return Err(unknown_service_error(key));
    }
    let id = services.find(key).expect("checked above");
    let service = services.get_ref(id).expect("indexed services exist");
    if service.has_instances() {
        let text = format!(
            "Service {} is not empty, can't be delete. Please unregister instance first",
            key.grouped()
        );
        return Err(CallError::new(ErrorKind::Invalid, Code::ServiceDeleteFailure, text));
    }
    if let Some(seen) = explicit_service_revision(services, key) {
        return Ok(approved_result(NamingChange::Remove {
            service: ServiceRef::from_key(key),
            if_revision: seen,
        }));
    }
    services.unlist_service(now, id);
    Ok(CallResult::Done)
}

pub(super) fn api_get_service(
    services: &ServiceTable,
    key: &ServiceKey,
    with_instances: bool,
) -> Outcome {
    if !services.exists(key) {
        return Err(unknown_service_error(key));
    }
    let id = services.find(key).expect("checked above");
    let service = services.get_ref(id).expect("indexed services exist");
    Ok(CallResult::Service(Box::new(ServiceDetail::new(service, with_instances))))
}

pub(super) fn unknown_service_error(key: &ServiceKey) -> CallError {
    let text = format!(
        "service not found, namespace: {}, serviceName: {}",
        key.namespace(),
        key.grouped()
    );
    CallError::new(ErrorKind::Invalid, Code::ServiceNotExist, text)
}
