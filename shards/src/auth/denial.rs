//! Reasons for denying a request, with Nacos' texts (`auth.md` 13, 16).

use super::resource::{Action, ON_CALL, Resource};

/// Precedes the permission at the end of a denial. The console and the command line search for it.
pub const MISSING_PERMISSION: &str = "Missing permission: ";

/// Maximum length of a resource in a denial. Its parts come from the request, before validation.
const RESOURCE_BYTES_MAX: usize = 1_024;

/// The sentence that ends a denial, and names what an administrator would have to grant.
pub fn describe_missing(action: Action, resource: &Resource<'_>) -> String {
    let mut name = resource.to_string();
    name.truncate(name.floor_char_boundary(RESOURCE_BYTES_MAX));

    match (action, resource) {
        (_, Resource::Named(ON_CALL)) => format!("{MISSING_PERMISSION}on-call"),
        _ if resource.is_admin_only() => format!("{MISSING_PERMISSION}administrator"),
        (Action::Read, _) => format!("{MISSING_PERMISSION}read on {name}"),
        (Action::Write, _) => format!("{MISSING_PERMISSION}write on {name}"),
    }
}

/// The HTTP status of most denials. It is 403, because that makes SDKs log in again.
pub const DEFAULT_STATUS: u16 = 403;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Denial {
    /// Missing credentials, an unknown user, or a wrong password; the response does not say which.
    BadCredentials,
    /// Missing credentials, after this node has rejected or delayed a login that may have been the
    /// client's.
    LoginIncomplete,
    /// The token is malformed, or signed with another key.
    InvalidToken,
    /// The token has an unsupported signature algorithm.
    BadAlgorithm,
    Expired,
    /// The user was deleted or got a new password after the token was issued.
    Revoked,
    /// Too many failed logins of this user or from this address.
    Throttled,
    /// Too many password checks are in progress. Does not count as a failed login.
    Busy,
    /// The LDAP directory cannot be reached. Does not count as a failed login.
    LdapUnreachable,
    /// The identity provider cannot be reached. Does not count as a failed login.
    IdpUnreachable,
    /// The log is being replayed, so users are not loaded yet.
    Starting,
    /// No token can be issued, because the signing key could not be stored yet.
    NoSigningKey,
    /// The user is authenticated but has no permission.
    Forbidden,
    /// The user has the permission, but the external authorization service denies the request.
    PolicyDenied,
    /// The external authorization service does not respond, so the request is denied.
    PolicyUnavailable,
    /// Too many requests are waiting for the external authorization service.
    PolicyBusy,
}

impl Denial {
    pub const fn text(self) -> &'static str {
        match self {
            Denial::BadCredentials => {
                "Code: 401, Message: User not found! Please check user exist or password is right!."
            }
            Denial::LoginIncomplete => {
                "Code: 401, Message: the request has no token. If the client has a password, its \
                 login was throttled, or the server was too busy for it; please try again later."
            }
            Denial::InvalidToken => "Code: 401, Message: token invalid!.",
            Denial::BadAlgorithm => "Code: 401, Message: unsupported signature algorithm.",
            Denial::Expired => "Code: 401, Message: token expired!.",
            Denial::Revoked => {
                "Code: 401, Message: token invalid! The password was reset or the user was deleted."
            }
            Denial::Throttled => "Code: 401, Message: too many failed logins, try again later.",
            Denial::Busy => "Server is busy checking passwords, please try again later.",
            Denial::LdapUnreachable => {
                "LDAP login failed, the directory cannot be reached, please try again later."
            }
            Denial::IdpUnreachable => {
                "The identity provider cannot be reached, please try again later."
            }
            Denial::Starting => {
                "The server is starting or waiting for a quorum of its cluster, please try again \
                 later. Its log and `nacre status` have the cause."
            }
            Denial::NoSigningKey => {
                "The token signing key is not stored yet, please try again later."
            }
            Denial::Forbidden => "Code: 403, Message: authorization failed!.",
            Denial::PolicyDenied => {
                "Code: 403, Message: authorization failed! The policy service denied the request."
            }
            Denial::PolicyUnavailable => {
                "The policy service is unavailable, please try again later."
            }
            Denial::PolicyBusy => "Too many pending policy service checks, please try again later.",
        }
    }

    /// The HTTP status, also used as gRPC's `errorCode`: 503 if a retry can help, otherwise 403.
    pub const fn status(self) -> u16 {
        match self {
            Denial::Busy
            | Denial::LdapUnreachable
            | Denial::IdpUnreachable
            | Denial::Starting
            | Denial::NoSigningKey
            | Denial::PolicyUnavailable
            | Denial::PolicyBusy => 503,
            _ => DEFAULT_STATUS,
        }
    }
}
