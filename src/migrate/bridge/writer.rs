//! Writes the copy at one address without disturbing a client that registers there.

use super::copies::{self, CopyForm, CopyRecord, FORMS};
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
    /// such a copy is ever deregistered.
    pub fn checked_form(&self) -> Option<CopyForm> {
        self.record.map(CopyRecord::form).filter(|form| self.is_checked(*form))
    }

    fn is_checked(&self, form: CopyForm) -> bool {
        self.target.checks_mirrors && form != CopyForm::Unmarked
    }

    /// Registers a copy in the first form whose metadata fits, unless a client has the address.
    pub fn register(&self, original: &Instance, is_absent: bool) -> Written {
        let mut result = self.register_as(original, FORMS[0], is_absent);
        for form in &FORMS[1..] {
            if result.as_ref().is_err_and(|error| error.text.contains("Param 'Metadata'")) {
                result = self.register_as(original, *form, is_absent);
            }
        }
        result
    }

    fn register_as(&self, original: &Instance, form: CopyForm, is_absent: bool) -> Written {
        let copy = copies::copy(original, self.side_name, form);
        if !self.is_checked(form) {
            if is_absent && self.target.create_mirror(self.service, &copy)? {
                return Ok(Some(form));
            }
            // The list that this write is based on may predate a client's registration.
            let interval = self.target.heartbeat_interval(self.service, &copy.key())?;
            let expected = self.record.and_then(CopyRecord::live_copy).unwrap_or(&copy);
            let is_copy = |ms| !is_absent && copies::matches_interval(expected, ms);
            if !interval.is_none_or(is_copy) {
                return Ok(None);
            }
        }
        self.target.register(self.service, &copy).map(|()| Some(form))
    }

    /// Keeps the copy of a healthy original alive.
    pub fn renew(&self, original: &Instance) -> Written {
        match self.checked_form() {
            // That server takes every heartbeat for a client's.
            Some(form) => self.register_as(original, form, false).map(|_| None),
            None if self.target.heartbeat(self.service, &original.key())? => Ok(None),
            None => self.register(original, true),
        }
    }
}
