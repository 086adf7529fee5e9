//! The CAs that verify a database's certificate.

use super::session::Failure;
use super::target::{Encryption, Target};
use nacre_transport::{outbound, tls};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use std::path::Path;
use std::sync::Arc;

/// Reads a CA file. A corrupt file is an error, not an empty list.
///
/// # Errors
/// It cannot be read, or has no certificate.
pub fn read(path: &Path) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let wrong = |why: String| Failure::Setup(format!("{}: {why}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| wrong(error.to_string()))?;
    tls::certificates(&bytes).map_err(|why| {
        wrong(format!("{why}. Export a Java key store as PEM with keytool -exportcert -rfc"))
    })
}

/// The TLS configuration for the target's encryption mode.
///
/// # Errors
/// There is no usable CA.
pub fn client_config(target: &Target) -> Result<Arc<ClientConfig>, Failure> {
    let setup = |error: tls::ConfigError| Failure::Setup(error.to_string());
    let Encryption::Proven(proof) = target.encryption else {
        return tls::encrypted_only().map_err(setup);
    };
    let authorities = match &target.authorities {
        Some(path) => read(path)?,
        None => outbound::system_roots(),
    };
    tls::verified(proof, authorities).map_err(setup)
}
