//! Authentication: tokens, passwords, LDAP, OpenID Connect and external authorization.
//!
//! Each core has one [`Authenticator`], used by its event loop and its HTTP tasks without a lock.
//! It verifies a request's [`Credentials`] if the shared [`AuthPolicy`] requires that for the
//! [`Scope`]. Permissions are evaluated in [`nacre_shards::auth`], and optionally by [`ext_authz`].
//! Tokens are verified on the core; bcrypt, [`ldap`] and the requests to the [`oidc`] provider run
//! on the threads of [`worker`].
//!
//! * [`Authenticator::authorize`] never waits. If a worker or the policy service must decide first,
//!   it returns an [`authenticator::AuthorizeError`] that names the pending check.
//! * Only a token or a password authenticates, never a user agent or a server identity header.
//! * Changing a local user's password revokes that user's tokens.
//! * A password is accepted, also from the cache, only if the throttle allows the attempt.
//! * No external service delays local logins or another service.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

pub mod authenticator;
pub mod baselines;
pub mod bootstrap_token;
pub mod credentials;
pub mod ext_authz;
pub mod keys;
pub mod known_passwords;
pub mod ldap;
pub mod limits;
mod logins;
pub mod observation;
pub mod oidc;
pub mod password;
mod password_cache;
pub mod policy;
mod throttle;
pub mod token;
mod tokens;
pub mod worker;

pub use authenticator::Authenticator;
pub use credentials::Credentials;
pub use password_cache::VerifiedPassword;
pub use policy::{AuthPolicy, Scope};
