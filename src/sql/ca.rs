//! Loads the CA certificates that verify a database's certificate.

use super::session::SqlError;
use super::target::{DatabaseTarget, Encryption};
use nacre_transport::{outbound, tls};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use std::path::Path;
use std::sync::Arc;

/// Reads a CA file. A corrupt file is an error, not an empty list.
pub fn read_ca_file(path: &Path) -> Result<Vec<CertificateDer<'static>>, SqlError> {
    let setup_error = |reason: String| SqlError::Setup(format!("{}: {reason}", path.display()));
    let bytes = std::fs::read(path).map_err(|error| setup_error(error.to_string()))?;
    tls::parse_certificates(&bytes).map_err(|reason| {
        setup_error(format!(
            "{reason}. Export a Java key store as PEM with keytool -exportcert -rfc"
        ))
    })
}

pub fn tls_client_config(target: &DatabaseTarget) -> Result<Arc<ClientConfig>, SqlError> {
    let setup = |error: tls::ConfigError| SqlError::Setup(error.to_string());
    let Encryption::Verified(verification) = target.encryption else {
        return tls::insecure_config().map_err(setup);
    };
    let roots = match &target.ca_file {
        Some(path) => read_ca_file(path)?,
        None => outbound::system_roots(),
    };
    tls::verifying_client_config(verification, roots).map_err(setup)
}
