//! Reads the expiry dates of certificates.

use super::{ClientAuth, ServerOptions};
use rustls::pki_types::CertificateDer;

/// When the certificates of a port expire, in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CertificateExpiry {
    /// The earliest expiry in the server's certificate chain.
    pub server_s: Option<u64>,
    /// The earliest expiry among the CAs of client certificates.
    pub client_ca_s: Option<u64>,
}

impl ServerOptions<'_> {
    pub fn expiry(&self) -> CertificateExpiry {
        let client_ca_s = match &self.client_auth {
            ClientAuth::Optional(trusted) | ClientAuth::Required(trusted) => earliest(trusted),
            ClientAuth::Disabled | ClientAuth::RequireAny => None,
        };
        CertificateExpiry { server_s: earliest(&self.identity.chain), client_ca_s }
    }
}

fn earliest(certificates: &[CertificateDer<'_>]) -> Option<u64> {
    let parsed =
        certificates.iter().filter_map(|der| x509_parser::parse_x509_certificate(der).ok());
    parsed.map(|(_, certificate)| certificate.validity().not_after.timestamp().max(0) as u64).min()
}
