//! The secret that all nodes of a cluster share, and the TLS settings made from it.
//!
//! An Ed25519 key is derived from the secret. Each side proves that it has this key, and accepts no
//! other (TLS 1.3 with raw public keys, RFC 7250). So there are no certificates to issue,
//! distribute or renew, and a handshake cannot be replayed.

use super::limits::SECRET_BYTES_MIN;
use hmac::{Hmac, KeyInit, Mac};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{AlwaysResolvesClientRawPublicKeys, Resumption};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::AlwaysResolvesServerRawPublicKeys;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme, version,
};
use sha2::Sha256;
use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

/// The PKCS #8 prefix of an Ed25519 key (RFC 8410 7); the 32 key bytes follow.
const PKCS8_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// Domain separation label for the key derivation.
const PURPOSE: &[u8] = b"nacre cluster key 1";

/// The TLS settings for both sides of a connection between nodes.
#[derive(Clone)]
pub struct Secret {
    pub client: Arc<ClientConfig>,
    pub server: Arc<ServerConfig>,
    /// The accepted public keys; the first is this node's own.
    keys: Vec<Vec<u8>>,
}

/// The active secret, shared by clones. A change applies to new connections.
#[derive(Debug, Clone)]
pub struct CurrentSecret(Rc<RefCell<Secret>>);

impl CurrentSecret {
    pub fn new(secret: Secret) -> Self {
        Self(Rc::new(RefCell::new(secret)))
    }

    pub fn get(&self) -> Secret {
        self.0.borrow().clone()
    }

    pub fn set(&self, secret: Secret) {
        self.0.replace(secret);
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.keys == other.keys
    }
}

impl Eq for Secret {}

#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    #[error(
        "the secret must have at least {SECRET_BYTES_MIN} characters; generate one with: \
         head -c 32 /dev/urandom | base64"
    )]
    TooShort,
    #[error("failed to derive the TLS key from the secret: {0}")]
    Tls(#[from] Error),
}

impl Secret {
    /// Parses one secret per line, two during rotation. This node presents the first and accepts
    /// all.
    pub fn parse(text: &str) -> Result<Self, SecretError> {
        let lines: Vec<&str> =
            text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        if lines.iter().any(|line| line.len() < SECRET_BYTES_MIN) || lines.is_empty() {
            return Err(SecretError::TooShort);
        }
        let keys = lines.iter().map(|line| derive_key(line.as_bytes()));
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        Ok(Self::from_keys(&keys)?)
    }

    /// The accepted public keys, this node's own first.
    pub fn public_keys(&self) -> Vec<u8> {
        self.keys.concat()
    }

    fn from_keys(keys: &[Arc<CertifiedKey>]) -> Result<Self, Error> {
        let provider = Arc::new(nacre_transport::tls::crypto_provider());
        let accepted: Vec<Vec<u8>> = keys.iter().map(|key| key.cert[0].to_vec()).collect();
        let verifier =
            Arc::new(SecretVerifier { accepted: accepted.clone(), provider: provider.clone() });
        let own = keys[0].clone();
        let mut client = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(
                own.clone(),
            )));
        client.resumption = Resumption::disabled();
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&version::TLS13])?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(own)));
        server.send_tls13_tickets = 0;
        Ok(Self { client: Arc::new(client), server: Arc::new(server), keys: accepted })
    }
}

fn derive_key(secret: &[u8]) -> Result<Arc<CertifiedKey>, Error> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("any length");
    mac.update(PURPOSE);
    let mut pkcs8 = PKCS8_PREFIX.to_vec();
    pkcs8.extend_from_slice(&mac.finalize().into_bytes());
    let key = aws_lc_rs::sign::any_eddsa_type(&PrivatePkcs8KeyDer::from(pkcs8))?;
    let public = key.public_key().expect("Ed25519 keys have one").to_vec();
    Ok(Arc::new(CertifiedKey::new(vec![CertificateDer::from(public)], key)))
}

#[derive(Debug)]
struct SecretVerifier {
    accepted: Vec<Vec<u8>>,
    provider: Arc<CryptoProvider>,
}

impl SecretVerifier {
    fn check_key(&self, key: &CertificateDer<'_>) -> Result<(), Error> {
        if self.accepted.iter().any(|accepted| accepted[..] == key[..]) {
            return Ok(());
        }
        Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure))
    }

    fn verify_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = SubjectPublicKeyInfoDer::from(key.as_ref());
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
    }

    fn tls12_unsupported() -> Error {
        Error::General("peer connections require TLS 1.3".to_owned())
    }
}

impl ServerCertVerifier for SecretVerifier {
    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_key(key).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Self::tls12_unsupported())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}

impl ClientCertVerifier for SecretVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_key(key).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Self::tls12_unsupported())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, key, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
