//! Services created, changed, removed and shown through the API (`naming.md` 11, `http-api.md` 3.2,
//! 5, 7.3).
//!
//! The owner core checks what clients publish; then the change goes through the Raft log.

use crate::durable::command::Command;
use crate::durable::naming::{Change, Named};
use crate::key::ServiceKey;
use crate::message::answer::{Answer, Reason, Refused};
use crate::message::checked_call::{Approved, Check};
use crate::message::waiter::Purpose;
use crate::naming::detail::ServiceDetail;
use crate::naming::services::ServiceSettings;
use crate::owner::context::Context;
use crate::owner::replicated::Log;
use crate::owner::table::ServiceTable;
use crate::time::Now;
use crate::validate::replicated::texts;
use nacre_proto::code::Code;

type Outcome = Result<Answer, Refused>;

/// The result for a change that must be committed to the Raft log.
pub(super) fn approved(change: Change<'_>) -> Answer {
    let command = Command::Naming(change).encode();
    Answer::Approved(Approved { purpose: Purpose::Open, command })
}

/// Checks the command's precondition against what clients publish.
pub(super) fn open_approve(
    cx: &mut Context<'_>,
    log: &mut Log,
    key: &ServiceKey,
    check: Check,
    approved: Approved,
) -> Outcome {
    match check {
        Check::Nothing => {}
        Check::Persistent => log
            .may_persist(cx, key)
            .map_err(|text| Refused::new(Reason::Invalid, Code::ParameterValidateError, text))?,
        Check::Known if cx.services.is_there(key) => {}
        Check::Known => return Err(unknown_service(key)),
    }
    Ok(Answer::Approved(approved))
}

pub(super) fn open_create(
    services: &ServiceTable,
    key: &ServiceKey,
    settings: &ServiceSettings,
    persistent: bool,
) -> Outcome {
    if services.is_there(key) {
        let text = format!("specified service already exists, serviceName: {}", key.grouped());
        return Err(Refused::new(Reason::Invalid, Code::ServiceAlreadyExist, text));
    }
    let explicit = explicit_revision(services, key);
    Ok(approved(Change::Create {
        service: Named::of(key),
        seen: explicit.unwrap_or(0),
        ephemeral: !persistent,
        texts: texts(settings),
    }))
}

fn explicit_revision(services: &ServiceTable, key: &ServiceKey) -> Option<u64> {
    let entry = services.service(key)?.entry()?;
    Some(entry.explicit.as_ref()?.revision)
}

pub(super) fn open_delete(services: &mut ServiceTable, now: Now, key: &ServiceKey) -> Outcome {
    if !services.is_there(key) {
        return Err(unknown_service(key));
    }
    let id = services.find(key).expect("checked above");
    let service = services.look(id).expect("indexed services exist");
    if service.is_published() {
        let text = format!(
            "Service {} is not empty, can't be delete. Please unregister instance first",
            key.grouped()
        );
        return Err(Refused::new(Reason::Invalid, Code::ServiceDeleteFailure, text));
    }
    if let Some(seen) = explicit_revision(services, key) {
        return Ok(approved(Change::Remove { service: Named::of(key), seen }));
    }
    services.unlist(now, id);
    Ok(Answer::Done)
}

pub(super) fn open_service(
    services: &ServiceTable,
    key: &ServiceKey,
    with_instances: bool,
) -> Outcome {
    if !services.is_there(key) {
        return Err(unknown_service(key));
    }
    let id = services.find(key).expect("checked above");
    let service = services.look(id).expect("indexed services exist");
    Ok(Answer::Service(Box::new(ServiceDetail::of(service, with_instances))))
}

pub(super) fn unknown_service(key: &ServiceKey) -> Refused {
    let text = format!(
        "service not found, namespace: {}, serviceName: {}",
        key.namespace(),
        key.grouped()
    );
    Refused::new(Reason::Invalid, Code::ServiceNotExist, text)
}
