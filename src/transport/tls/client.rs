//! Client-side TLS for database connections: verification of the server's certificate.

use super::ConfigError;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use std::sync::Arc;

/// How strictly the server's certificate is verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// It must chain to a trusted CA; the host name is not checked.
    Authority,
    /// It must chain to a trusted CA and match the host name.
    Host,
}

/// Encrypts without verifying the server's certificate.
///
/// # Errors
/// The crypto provider does not support the default TLS versions.
pub fn encrypted_only() -> Result<Arc<ClientConfig>, ConfigError> {
    config(None)
}

/// Encrypts and verifies the server's certificate. A certificate that is itself a trust root passes
/// in both modes, which supports self-signed certificates for a single server.
///
/// # Errors
/// None of the CA certificates is usable.
pub fn verified(
    proof: Proof,
    authorities: Vec<CertificateDer<'static>>,
) -> Result<Arc<ClientConfig>, ConfigError> {
    let mut roots = RootCertStore::empty();
    // System trust stores often have a few certificates that cannot be parsed; these are skipped.
    roots.add_parsable_certificates(authorities.iter().cloned());
    let provider = Arc::new(ring::default_provider());
    let by_authority =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build()?;
    config(Some(Rules { proof, authorities, by_authority }))
}

fn config(rules: Option<Rules>) -> Result<Arc<ClientConfig>, ConfigError> {
    let provider = Arc::new(ring::default_provider());
    let schemes = provider.signature_verification_algorithms.supported_schemes();
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(CertVerifier { rules, schemes }))
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

#[derive(Debug)]
struct Rules {
    proof: Proof,
    authorities: Vec<CertificateDer<'static>>,
    by_authority: Arc<WebPkiServerVerifier>,
}

/// Accepts any certificate if it has no policy.
#[derive(Debug)]
struct CertVerifier {
    rules: Option<Rules>,
    schemes: Vec<SignatureScheme>,
}

impl ServerCertVerifier for CertVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(rules) = &self.rules else { return Ok(ServerCertVerified::assertion()) };
        if rules.authorities.iter().any(|known| known == own) {
            return Ok(ServerCertVerified::assertion());
        }
        match rules.by_authority.verify_server_cert(own, others, name, ocsp, now) {
            // The name is checked last, so all other checks have passed.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if rules.proof == Proof::Authority => Ok(ServerCertVerified::assertion()),
            judged => judged,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.rules {
            Some(of) => of.by_authority.verify_tls12_signature(message, certificate, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match &self.rules {
            Some(of) => of.by_authority.verify_tls13_signature(message, certificate, signature),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes.clone()
    }
}
