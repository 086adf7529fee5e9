//! TLS for the client-facing gRPC and HTTP ports. Links between nodes have their own TLS
//! (`cluster`).

mod client;
mod create;
mod error;
pub mod handshakes;
mod identity;
mod port;
mod rules;
mod session;
mod socket;

pub use client::{Proof, encrypted_only, verified};
pub use create::{Created, create};
pub use error::ConfigError;
pub use identity::{Identity, certificates, trusted_of_store};
pub use port::Port;
pub use rules::{Clients, Rules};
pub use session::{Received, Session};
pub use socket::Socket;
