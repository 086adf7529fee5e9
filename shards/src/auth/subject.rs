//! An authenticated user.

use super::credential::Fingerprint;

/// A user by name, with the roles from an identity provider. Roles in the user table are added to
/// them.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Subject {
    pub name: Box<str>,
    /// Empty for local users.
    pub roles: Box<[Box<str>]>,
    /// The stored credential at the time of authentication. The subject is revoked once the table
    /// has another one. `None` for users of an identity provider, and for look-ups by name.
    pub credential: Option<Fingerprint>,
}

impl From<&str> for Subject {
    /// Whichever user has this name, without roles from an identity provider.
    fn from(name: &str) -> Self {
        Self { name: name.into(), roles: Box::default(), credential: None }
    }
}
