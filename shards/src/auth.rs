//! Authorization: users, roles, permissions and access decisions. Callers first authenticate the
//! user with the `nacre-auth` crate. Decisions read no clock, so they are the same on every node.

pub mod api_token;
pub mod credential;
pub mod denial;
pub mod enforcement;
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
