//! TLS from this node to a database: what the server's certificate must prove.

use super::ConfigError;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use std::sync::Arc;

/// What a server's certificate must prove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// That one of the authorities knows the server, whatever its name.
    Authority,
    /// That, and that it is the server of the host that was asked for.
    Host,
}

/// Encrypts, whoever is at the other end.
///
/// # Errors
/// The library lacks what it needs.
pub fn encrypted_only() -> Result<Arc<ClientConfig>, ConfigError> {
    config(None)
}

/// Encrypts, and goes on only if the server proves this. A certificate that is itself among the
/// authorities proves both, as people make one for a single server.
///
/// # Errors
/// None of the authorities can be used.
pub fn verified(
    proof: Proof,
    authorities: Vec<CertificateDer<'static>>,
) -> Result<Arc<ClientConfig>, ConfigError> {
    let mut roots = RootCertStore::empty();
    // Systems often have a few that cannot be parsed; the others count.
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

/// Without rules, any certificate will do.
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
            // The name is compared last: everything before was right.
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
