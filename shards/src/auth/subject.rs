//! An authenticated user.

use super::credential::Fingerprint;
use super::denial::Denial;
use super::enforcement::Observer;

/// A user and the roles from an identity provider, which apply in addition to the stored roles.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Subject {
    pub name: Box<str>,
    /// The roles from the identity provider; empty for local users.
    pub roles: Box<[Box<str>]>,
    /// Fingerprint of the password hash at authentication time. The subject is revoked once the
    /// stored hash differs. `None` for users of an identity provider and for lookups by name.
    pub credential: Option<Fingerprint>,
    /// A hash of the issuer and the subject at an identity provider. Unlike the name, it is the
    /// same in all tokens of one person. `None` for local users.
    pub provider_id: Option<Box<str>>,
    /// Set for a client in the observe mode, which needs permissions only in enforced namespaces.
    /// If it has failed to authenticate, its name is empty.
    pub observer: Option<Observer>,
}

impl Subject {
    /// Why an observed client is not authenticated; `None` for any other subject.
    pub fn authentication_error(&self) -> Option<Denial> {
        self.observer.as_ref()?.0.authentication_error()
    }

    /// The same user, with only the permissions of its roles.
    pub fn without_observer(&self) -> Self {
        Self { observer: None, ..self.clone() }
    }
}

impl From<&str> for Subject {
    /// Creates a subject from a user name alone, without a credential or identity provider roles.
    fn from(name: &str) -> Self {
        Self {
            name: name.into(),
            roles: Box::default(),
            credential: None,
            provider_id: None,
            observer: None,
        }
    }
}
