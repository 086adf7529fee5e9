//! Server-side TLS options of a port: client authentication, versions and cipher suites.

use super::{ConfigError, Identity};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig, SignatureScheme,
    SupportedCipherSuite, SupportedProtocolVersion, version,
};
use std::sync::Arc;

/// Whether clients must present certificates.
#[derive(Debug)]
pub enum Clients {
    Unasked,
    /// A certificate is optional, but must be signed by one of these CAs if presented.
    Asked(Vec<CertificateDer<'static>>),
    /// A certificate signed by one of these CAs is required.
    Needed(Vec<CertificateDer<'static>>),
    /// A certificate is required, but its issuer is not verified.
    Anybody,
}

/// The TLS options of one port.
#[derive(Debug)]
pub struct Rules<'a> {
    pub identity: Identity,
    pub clients: Clients,
    /// Comma-separated Java names; empty selects all safe ones.
    pub versions: &'a str,
    pub ciphers: &'a str,
    /// The application protocol, for ALPN.
    pub carries: &'a str,
}

impl Rules<'_> {
    /// Builds the rustls configuration.
    ///
    /// # Errors
    /// The options are inconsistent or unsupported.
    pub fn config(self) -> Result<ServerConfig, ConfigError> {
        let provider = provider(self.ciphers)?;
        let versions = versions(self.versions)?;
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&versions)
            .map_err(|_| ConfigError::CipherMismatch)?;
        let verifier: Arc<dyn ClientCertVerifier> = match self.clients {
            Clients::Unasked => WebPkiClientVerifier::no_client_auth(),
            Clients::Anybody => {
                Arc::new(AnyCertificate(provider.signature_verification_algorithms))
            }
            Clients::Asked(trusted) => verifier(trusted, &provider, true)?,
            Clients::Needed(trusted) => verifier(trusted, &provider, false)?,
        };
        let resolver = SingleCertAndKey::from(self.identity.certified_key(&provider)?);
        let mut config =
            builder.with_client_cert_verifier(verifier).with_cert_resolver(Arc::new(resolver));
        config.alpn_protocols = vec![self.carries.as_bytes().to_vec()];
        // Session tickets let reconnecting clients resume without a signature.
        config.ticketer = ring::Ticketer::new()?;
        Ok(config)
    }
}

fn named(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ':', ' ']).map(str::trim).filter(|name| !name.is_empty())
}

/// Ignores unknown cipher suites: lists written for Java often include insecure ones.
fn provider(ciphers: &str) -> Result<Arc<CryptoProvider>, ConfigError> {
    let mut provider = ring::default_provider();
    let name =
        |suite: &SupportedCipherSuite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
    if named(ciphers).next().is_some() {
        let known: Vec<String> = provider.cipher_suites.iter().map(name).collect();
        provider.cipher_suites.retain(|suite| named(ciphers).any(|wanted| wanted == name(suite)));
        if provider.cipher_suites.is_empty() {
            return Err(ConfigError::NoCipher { supported: known });
        }
    }
    Ok(Arc::new(provider))
}

fn versions(list: &str) -> Result<Vec<&'static SupportedProtocolVersion>, ConfigError> {
    let all = [("TLSv1.3", &version::TLS13), ("TLSv1.2", &version::TLS12)];
    if named(list).next().is_none() {
        return Ok(all.map(|(_, version)| version).to_vec());
    }
    let wanted = all.iter().filter(|(name, _)| named(list).any(|of| of.eq_ignore_ascii_case(name)));
    let wanted: Vec<_> = wanted.map(|(_, version)| *version).collect();
    if wanted.is_empty() {
        return Err(ConfigError::NoVersion);
    }
    Ok(wanted)
}

fn verifier(
    trusted: Vec<CertificateDer<'static>>,
    provider: &Arc<CryptoProvider>,
    or_none: bool,
) -> Result<Arc<dyn ClientCertVerifier>, ConfigError> {
    let mut roots = RootCertStore::empty();
    for certificate in trusted {
        roots.add(certificate).map_err(ConfigError::InvalidCa)?;
    }
    let builder = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
    let builder = if or_none { builder.allow_unauthenticated() } else { builder };
    Ok(builder.build()?)
}

/// Accepts any client certificate if the client holds its private key.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ClientCertVerifier for AnyCertificate {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
