//! Errors in certificates, keys and TLS settings.

use rustls::pki_types::pem;
use rustls::server::VerifierBuilderError;

/// Why a TLS configuration cannot be built.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("no certificate; expected: -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    #[error("a certificate is damaged: {0}")]
    DamagedCertificate(pem::Error),
    #[error("invalid certificate: {0}")]
    InvalidCertificate(rustls::Error),
    #[error("invalid CA certificate: {0}")]
    InvalidCa(rustls::Error),
    #[error("no usable CA certificate: {0}")]
    NoUsableCa(#[from] VerifierBuilderError),
    #[error("no private key: {0}; expected: -----BEGIN PRIVATE KEY-----")]
    NoKey(pem::Error),
    #[error("a damaged private key: {0}")]
    DamagedKey(String),
    #[error(
        "legacy encrypted PEM keys are not supported; convert the key with openssl pkcs8 -topk8 \
         -in OLD -out NEW"
    )]
    LegacyKey,
    #[error("the private key is encrypted, but no password is configured")]
    NoPassword,
    #[error("wrong password, or a damaged private key: {0}")]
    KeyDecryption(pkcs8::Error),
    #[error("the private key does not match the first certificate")]
    KeyMismatch,
    #[error(
        "JKS stores are not supported; convert the file to PKCS #12 with keytool -importkeystore \
         -srckeystore OLD -destkeystore NEW.p12 -deststoretype pkcs12"
    )]
    JksStore,
    #[error("not a PKCS #12 store")]
    NotPkcs12,
    #[error("wrong password, or a damaged PKCS #12 store: {0}")]
    StoreDecryption(p12_keystore::error::Error),
    #[error("the key store contains no private key")]
    NoKeyInStore,
    #[error("the key store contains no private key named {0}")]
    UnknownAlias(String),
    #[error("the trust store contains no trusted certificate")]
    EmptyTrustStore,
    #[error("no supported cipher; allowed: {}", .supported.join(", "))]
    NoCipher { supported: Vec<String> },
    #[error("no supported TLS version; allowed: TLSv1.2, TLSv1.3")]
    NoVersion,
    #[error("none of the configured ciphers supports the configured TLS versions")]
    CipherMismatch,
    #[error("{0}; allowed: host names and IP addresses")]
    Generation(#[from] rcgen::Error),
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}
