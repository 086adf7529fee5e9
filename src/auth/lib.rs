//! Authentication: tokens, passwords, and the [`Authenticator`] of each core that checks requests.
//!
//! Authorization is in `nacre_shards::auth`; this crate only establishes identity. Only a token or
//! a password counts as proof, never a user agent or a server identity header.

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
pub mod oidc;
pub mod password;
mod password_cache;
pub mod policy;
pub mod throttle;
pub mod token;
mod tokens;
pub mod worker;

pub use authenticator::Authenticator;
pub use credentials::Credentials;
pub use policy::{Policy, Scope};
