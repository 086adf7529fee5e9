//! Authorization: users, roles and permissions, and the decision (`auth.md` 3).
//!
//! The caller has authenticated the user. Tokens, passwords and clocks are in the server crate's
//! `auth` module; the result here is the same on every node.

pub mod credential;
pub mod denial;
pub mod identities;
pub mod private;
pub mod request;
pub mod resource;
pub mod subject;

pub use credential::{Fingerprint, PasswordHash};
pub use denial::Denial;
pub use identities::{Granted, Identities, Shared, User};
pub use resource::{Action, Kind, Resource};
pub use subject::Subject;
