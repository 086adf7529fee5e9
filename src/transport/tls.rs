//! TLS for the client-facing gRPC and HTTP ports. Links between nodes use their own (`cluster`).

mod client;
mod create;
mod error;
mod expiry;
pub mod handshakes;
mod identity;
mod port;
mod server;
mod session;
mod socket;

pub use client::{VerifyMode, insecure_config, verifying_client_config};
pub use create::{Authority, GeneratedCert, Purpose, certified_names, generate};
pub use error::ConfigError;
pub use expiry::{CertificateExpiry, DateError, Deadline, ca_deadline, format_date};
pub use identity::{Identity, load_trust_store, parse_certificates};
pub use port::TlsPort;
pub use server::{ClientAuth, ServerOptions};
pub use session::{ReceiveStatus, Session};
pub use socket::TlsSocket;

/// The first byte of a TLS connection; HTTP begins with a letter.
pub const HANDSHAKE_BYTE: u8 = 22;

/// The cryptography of every TLS connection of this program.
pub fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::aws_lc_rs::default_provider()
}
