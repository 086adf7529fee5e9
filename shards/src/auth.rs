//! Authorization: users, roles, permissions and access decisions.
//!
//! The caller has authenticated the user. Tokens, passwords and clocks are in the server crate's
//! `auth` module; the result here is the same on every node.

pub mod api_token;
pub mod credential;
pub mod denial;
pub mod identities;
mod index;
pub mod private;
pub mod request;
pub mod resource;
pub mod subject;

pub use credential::{Fingerprint, PasswordHash};
pub use denial::Denial;
pub use identities::{Identities, SharedIdentities, User, UserPermissions};
pub use resource::{Action, Resource, ResourceKind};
pub use subject::Subject;
