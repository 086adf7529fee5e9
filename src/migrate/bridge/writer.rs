//! Writes a mirror (a copy of another server's instance) without disturbing a client's instance.

use super::mirrors::{self, FORMS, MirrorForm, MirrorRecord, Occupant};
use crate::http::HttpError;
use crate::services::{Instance, ServiceName};
use crate::side::Server;

pub struct MirrorWriter<'a> {
    pub target: &'a Server,
    pub side_name: &'a str,
    pub service: &'a ServiceName,
    pub record: Option<&'a MirrorRecord>,
}

/// The result of writing a mirrored instance: the form it was registered in, if it was.
pub type MirrorWriteResult = Result<Option<MirrorForm>, HttpError>;

impl MirrorWriter<'_> {
    /// The existing mirror's form, if the server can tell that mirror from a client's registration.
    /// The bridge deregisters only such mirrors and duplicates.
    pub fn conditional_mirror_form(&self) -> Option<MirrorForm> {
        self.record.map(MirrorRecord::form).filter(|form| self.is_conditional(*form))
    }

    fn is_conditional(&self, form: MirrorForm) -> bool {
        self.target.has_conditional_mirrors() && form != MirrorForm::Unmarked
    }

    /// Registers a mirror in the first form that fits the metadata limit, unless a client is there.
    pub fn register_mirror(&self, original: &Instance, occupant: Occupant) -> MirrorWriteResult {
        let mut result = self.register_mirror_as(original, FORMS[0], occupant);
        for form in &FORMS[1..] {
            if result.as_ref().is_err_and(|error| error.text.contains("Param 'Metadata'")) {
                result = self.register_mirror_as(original, *form, occupant);
            }
        }
        result
    }

    fn register_mirror_as(
        &self,
        original: &Instance,
        form: MirrorForm,
        occupant: Occupant,
    ) -> MirrorWriteResult {
        let mirror = mirrors::to_mirror(original, self.side_name, form);
        if !self.is_conditional(form) {
            if self.target.has_conditional_mirrors() {
                // Remove any marked mirror, or the heartbeats below would make it a client's.
                self.target.remove_mirror(self.service, &mirror.key())?;
            }
            if occupant == Occupant::Vacant && self.target.create_mirror(self.service, &mirror)? {
                return Ok(Some(form));
            }
            if !self.may_replace(&mirror, occupant)? {
                return Ok(None);
            }
        }
        self.target.register(self.service, &mirror).map(|()| Some(form))
    }

    /// Whether the mirror may be written. A client may have taken its address since the listing.
    fn may_replace(&self, mirror: &Instance, occupant: Occupant) -> Result<bool, HttpError> {
        if occupant == Occupant::UnhealthyClient {
            // Only an HTTP client's instance can be replaced, and a heartbeat succeeds only for
            // those. A gRPC client's instance would stay listed next to the mirror.
            return self.target.send_heartbeat(self.service, &mirror.key());
        }
        let interval = self.target.query_heartbeat_interval(self.service, &mirror.key())?;
        let expected = self.record.and_then(MirrorRecord::live_mirror).unwrap_or(mirror);
        Ok(interval
            .is_none_or(|ms| occupant == Occupant::Mirror && mirrors::has_interval(expected, ms)))
    }

    /// Removes a mirror that duplicates a gRPC client's instance. On nacre 0.1 it just expires.
    pub fn remove_duplicate_mirror(&self, mirror: &Instance) -> Result<(), HttpError> {
        if self.target.has_conditional_mirrors() {
            return self.target.remove_mirror(self.service, &mirror.key());
        }
        if self.target.is_nacre() {
            return Ok(());
        }
        // An HTTP client may have replaced the mirrored instance since the bridge listed it.
        let interval = self.target.query_heartbeat_interval(self.service, &mirror.key())?;
        if interval.is_some_and(|ms| !mirrors::has_interval(mirror, ms)) {
            return Ok(());
        }
        let tombstone = mirrors::tombstone_instance(mirror, self.side_name);
        self.target.register(self.service, &tombstone)?;
        self.target.remove_mirror(self.service, &tombstone.key())
    }

    /// Keeps a mirrored instance from expiring while the instance that it copies is healthy.
    pub fn renew_mirror(&self, original: &Instance) -> MirrorWriteResult {
        match self.conditional_mirror_form() {
            // Renew by re-registering, because this server would take a heartbeat for a client's.
            Some(form) => self.register_mirror_as(original, form, Occupant::Mirror).map(|_| None),
            None if self.target.send_heartbeat(self.service, &original.key())? => Ok(None),
            None => self.register_mirror(original, Occupant::Vacant),
        }
    }
}
