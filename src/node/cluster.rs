//! The links between the nodes of a cluster: authentication, requests and responses.

pub mod balance;
pub mod bootstrap;
pub mod compression;
pub mod core_links;
mod dial;
mod distro;
pub mod duplicates;
pub mod hello;
pub mod inbound;
pub mod lag;
pub mod limits;
pub mod links;
pub mod port;
pub mod probe;
pub mod redirect_backoff;
pub mod routes;
mod secret;
mod stream;
pub mod survey;
pub mod transfer;
mod wire;

pub use core_links::CoreLinks;
pub use distro::Distro;
pub use hello::LocalNode;
pub use links::Links;
pub use secret::{CurrentSecret, Secret, SecretError};
