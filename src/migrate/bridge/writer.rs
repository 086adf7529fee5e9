//! Writes the copy at one address without disturbing a client that registers there.

use super::copies::{self, CopyForm, CopyRecord, FORMS, Occupant};
use crate::http::HttpError;
use crate::services::{Instance, ServiceName};
use crate::side::Server;

pub struct CopyWriter<'a> {
    pub target: &'a Server,
    pub side_name: &'a str,
    pub service: &'a ServiceName,
    pub record: Option<&'a CopyRecord>,
}

/// The form of the copy, if one was registered.
pub type Written = Result<Option<CopyForm>, HttpError>;

impl CopyWriter<'_> {
    /// The form of the existing copy, if the server can tell it from a client's registration. Only
    /// such a copy, or a duplicate, is ever deregistered.
    pub fn checked_form(&self) -> Option<CopyForm> {
        self.record.map(CopyRecord::form).filter(|form| self.is_checked(*form))
    }

    fn is_checked(&self, form: CopyForm) -> bool {
        self.target.checks_mirrors() && form != CopyForm::Unmarked
    }

    /// Registers a copy in the first form whose metadata fits, unless a client has the address.
    pub fn register(&self, original: &Instance, occupant: Occupant) -> Written {
        let mut result = self.register_as(original, FORMS[0], occupant);
        for form in &FORMS[1..] {
            if result.as_ref().is_err_and(|error| error.text.contains("Param 'Metadata'")) {
                result = self.register_as(original, *form, occupant);
            }
        }
        result
    }

    fn register_as(&self, original: &Instance, form: CopyForm, occupant: Occupant) -> Written {
        let copy = copies::copy(original, self.side_name, form);
        if !self.is_checked(form) {
            if self.target.checks_mirrors() {
                // The heartbeats below would turn a marked copy into a client's registration.
                self.target.remove_mirror(self.service, &copy.key())?;
            }
            if occupant == Occupant::Nobody && self.target.create_mirror(self.service, &copy)? {
                return Ok(Some(form));
            }
            if !self.may_replace(&copy, occupant)? {
                return Ok(None);
            }
        }
        self.target.register(self.service, &copy).map(|()| Some(form))
    }

    /// Checks the occupant, because the list that showed it may predate a client's registration.
    fn may_replace(&self, copy: &Instance, occupant: Occupant) -> Result<bool, HttpError> {
        if occupant == Occupant::UnhealthyClient {
            // A gRPC client would stay beside the copy.
            return self.target.heartbeat(self.service, &copy.key());
        }
        let interval = self.target.heartbeat_interval(self.service, &copy.key())?;
        let expected = self.record.and_then(CopyRecord::live_copy).unwrap_or(copy);
        Ok(interval
            .is_none_or(|ms| occupant == Occupant::Copy && copies::matches_interval(expected, ms)))
    }

    /// Removes a copy that is listed beside a gRPC client. On nacre 0.1 it is left to expire.
    pub fn remove_duplicate(&self, copy: &Instance) -> Result<(), HttpError> {
        if self.target.checks_mirrors() {
            return self.target.remove_mirror(self.service, &copy.key());
        }
        if self.target.is_nacre() {
            return Ok(());
        }
        // An HTTP client may have replaced the copy since it was listed.
        let interval = self.target.heartbeat_interval(self.service, &copy.key())?;
        if interval.is_some_and(|ms| !copies::matches_interval(copy, ms)) {
            return Ok(());
        }
        let tombstone = copies::tombstone(copy, self.side_name);
        self.target.register(self.service, &tombstone)?;
        self.target.remove_mirror(self.service, &tombstone.key())
    }

    /// Keeps the copy of a healthy original alive.
    pub fn renew(&self, original: &Instance) -> Written {
        match self.checked_form() {
            // That server takes every heartbeat for a client's.
            Some(form) => self.register_as(original, form, Occupant::Copy).map(|_| None),
            None if self.target.heartbeat(self.service, &original.key())? => Ok(None),
            None => self.register(original, Occupant::Nobody),
        }
    }
}
