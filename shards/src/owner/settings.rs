//! Services created, changed, removed and shown through the API (`naming.md` 11, `http-api.md` 3.2,
//! 5, 7.3).
//!
//! The owner core checks what clients publish; then the Raft log decides.

use crate::durable::command::Command;
use crate::durable::naming::{Change, Named};
use crate::key::ServiceKey;
use crate::message::answer::{Answer, Reason, Refused};
use crate::message::checked_call::{Approved, Check};
use crate::message::waiter::Purpose;
use crate::naming::detail::ServiceDetail;
use crate::naming::services::ServiceSettings;
use crate::owner::OwnerState;
use crate::time::Now;
use crate::validate::replicated::texts;
use nacre_proto::code::Code;

type Outcome = Result<Answer, Refused>;

/// The response for a change that the Raft log has to decide.
pub(super) fn approved(change: Change<'_>) -> Answer {
    let command = Command::Naming(change).encode();
    Answer::Approved(Approved { purpose: Purpose::Open, command })
}

impl OwnerState {
    /// Checks what clients publish, as far as the command needs it.
    pub(super) fn open_approve(
        &mut self,
        now: Now,
        key: &ServiceKey,
        check: Check,
        approved: Approved,
    ) -> Outcome {
        match check {
            Check::Nothing => {}
            Check::Persistent => self.may_persist(now, key).map_err(|text| {
                Refused::new(Reason::Invalid, Code::ParameterValidateError, text)
            })?,
            Check::Known if self.is_there(key) => {}
            Check::Known => return Err(unknown_service(key)),
        }
        Ok(Answer::Approved(approved))
    }

    pub(super) fn open_create(
        &mut self,
        key: &ServiceKey,
        settings: &ServiceSettings,
        persistent: bool,
    ) -> Outcome {
        if self.is_there(key) {
            let text = format!("specified service already exists, serviceName: {}", key.grouped());
            return Err(Refused::new(Reason::Invalid, Code::ServiceAlreadyExist, text));
        }
        let explicit = self.explicit_revision(key);
        Ok(approved(Change::Create {
            service: Named::of(key),
            seen: explicit.unwrap_or(0),
            ephemeral: !persistent,
            texts: texts(settings),
        }))
    }

    fn explicit_revision(&mut self, key: &ServiceKey) -> Option<u64> {
        let id = self.services.find(key)?;
        let entry = self.services.get(id)?.entry()?;
        Some(entry.explicit.as_ref()?.revision)
    }

    pub(super) fn open_delete(&mut self, now: Now, key: &ServiceKey) -> Outcome {
        if !self.is_there(key) {
            return Err(unknown_service(key));
        }
        let id = self.services.find(key).expect("checked above");
        let service = self.services.get(id).expect("indexed services exist");
        if service.is_published() {
            let text = format!(
                "Service {} is not empty, can't be delete. Please unregister instance first",
                key.grouped()
            );
            return Err(Refused::new(Reason::Invalid, Code::ServiceDeleteFailure, text));
        }
        if let Some(seen) = self.explicit_revision(key) {
            return Ok(approved(Change::Remove { service: Named::of(key), seen }));
        }
        let service = self.services.get(id).expect("indexed services exist");
        service.listed = false;
        service.persistent = false;
        self.changes.change(now, id, service);
        self.listing.queue_name(id, service);
        Ok(Answer::Done)
    }

    /// Whether the service exists for Nacos: published, created, or not cleaned up yet.
    pub(super) fn is_there(&mut self, key: &ServiceKey) -> bool {
        let Some(id) = self.services.find(key) else { return false };
        self.services.get(id).is_some_and(|service| service.listed)
    }

    pub(super) fn open_service(&mut self, key: &ServiceKey, with_instances: bool) -> Outcome {
        if !self.is_there(key) {
            return Err(unknown_service(key));
        }
        let id = self.services.find(key).expect("checked above");
        let service = self.services.get(id).expect("indexed services exist");
        Ok(Answer::Service(Box::new(ServiceDetail::of(service, with_instances))))
    }
}

pub(super) fn unknown_service(key: &ServiceKey) -> Refused {
    let text = format!(
        "service not found, namespace: {}, serviceName: {}",
        key.namespace(),
        key.grouped()
    );
    Refused::new(Reason::Invalid, Code::ServiceNotExist, text)
}
