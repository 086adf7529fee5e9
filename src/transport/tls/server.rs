//! Server-side TLS options of a port: client authentication, versions and cipher suites.

use super::{ConfigError, Identity};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature,
    verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig, SignatureScheme,
    SupportedCipherSuite, SupportedProtocolVersion, version,
};
use std::sync::Arc;

#[derive(Debug)]
pub enum ClientAuth {
    Disabled,
    /// A certificate is optional, but must be signed by one of these CAs if presented.
    Optional(Vec<CertificateDer<'static>>),
    /// A certificate signed by one of these CAs is required.
    Required(Vec<CertificateDer<'static>>),
    /// A certificate is required, but its issuer is not verified.
    RequireAny,
}

#[derive(Debug)]
pub struct ServerOptions<'a> {
    pub identity: Identity,
    pub client_auth: ClientAuth,
    /// Comma-separated TLS versions under their Java names. Empty selects all safe versions.
    pub versions: &'a str,
    pub ciphers: &'a str,
    pub alpn: &'a str,
}

impl ServerOptions<'_> {
    pub fn build(self) -> Result<ServerConfig, ConfigError> {
        let provider = crypto_provider(self.ciphers)?;
        let versions = parse_versions(self.versions)?;
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&versions)
            .map_err(|_| ConfigError::CipherMismatch)?;
        let verifies_clients =
            matches!(self.client_auth, ClientAuth::Optional(_) | ClientAuth::Required(_));
        let verifier: Arc<dyn ClientCertVerifier> = match self.client_auth {
            ClientAuth::Disabled => WebPkiClientVerifier::no_client_auth(),
            ClientAuth::RequireAny => {
                Arc::new(AnyCertificateVerifier(provider.signature_verification_algorithms))
            }
            ClientAuth::Optional(trusted) => client_verifier(trusted, &provider, true)?,
            ClientAuth::Required(trusted) => client_verifier(trusted, &provider, false)?,
        };
        let resolver = SingleCertAndKey::from(self.identity.into_certified_key(&provider)?);
        let mut config =
            builder.with_client_cert_verifier(verifier).with_cert_resolver(Arc::new(resolver));
        config.alpn_protocols = vec![self.alpn.as_bytes().to_vec()];
        if verifies_clients {
            // Resumption skips the verification, so a client could outlive its certificate.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        } else {
            // Session tickets let reconnecting clients skip the costly handshake signature.
            config.ticketer = aws_lc_rs::Ticketer::new()?;
        }
        // `Session` extracts the keys after the handshake and drops the rustls connection.
        config.enable_secret_extraction = true;
        Ok(config)
    }
}

fn split_names(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ':', ' ']).map(str::trim).filter(|name| !name.is_empty())
}

/// Builds a crypto provider restricted to `ciphers`. Unknown suites are ignored, because lists
/// written for Java often include insecure ones.
fn crypto_provider(ciphers: &str) -> Result<Arc<CryptoProvider>, ConfigError> {
    let mut provider = crate::tls::crypto_provider();
    let name =
        |suite: &SupportedCipherSuite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
    if split_names(ciphers).next().is_some() {
        let supported: Vec<String> = provider.cipher_suites.iter().map(name).collect();
        provider
            .cipher_suites
            .retain(|suite| split_names(ciphers).any(|entry| entry == name(suite)));
        if provider.cipher_suites.is_empty() {
            return Err(ConfigError::NoCipher { supported });
        }
    }
    Ok(Arc::new(provider))
}

fn parse_versions(list: &str) -> Result<Vec<&'static SupportedProtocolVersion>, ConfigError> {
    let all = [("TLSv1.3", &version::TLS13), ("TLSv1.2", &version::TLS12)];
    if split_names(list).next().is_none() {
        return Ok(all.map(|(_, version)| version).to_vec());
    }
    let selected = all
        .iter()
        .filter(|(name, _)| split_names(list).any(|entry| entry.eq_ignore_ascii_case(name)));
    let selected: Vec<_> = selected.map(|(_, version)| *version).collect();
    if selected.is_empty() {
        return Err(ConfigError::NoVersion);
    }
    Ok(selected)
}

fn client_verifier(
    trusted: Vec<CertificateDer<'static>>,
    provider: &Arc<CryptoProvider>,
    is_optional: bool,
) -> Result<Arc<dyn ClientCertVerifier>, ConfigError> {
    let mut roots = RootCertStore::empty();
    for certificate in trusted {
        roots.add(certificate).map_err(ConfigError::InvalidCa)?;
    }
    let builder = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
    let builder = if is_optional { builder.allow_unauthenticated() } else { builder };
    Ok(builder.build()?)
}

/// Accepts any client certificate if the client holds its private key.
#[derive(Debug)]
struct AnyCertificateVerifier(WebPkiSupportedAlgorithms);

impl ClientCertVerifier for AnyCertificateVerifier {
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
