use rustls::pki_types::pem;
use rustls::server::VerifierBuilderError;

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error(
        "no certificate found: expected -----BEGIN CERTIFICATE-----; convert other formats with \
         openssl x509 or openssl pkcs7 -print_certs"
    )]
    NoCertificate,
    #[error("malformed PEM certificate: {0}")]
    DamagedCertificate(PemError),
    #[error("malformed X.509 certificate; inspect it with openssl x509 -text")]
    InvalidCertificate,
    #[error("invalid CA certificate: {0}")]
    InvalidCa(rustls::Error),
    #[error("no usable CA certificate: {0}")]
    NoUsableCa(#[from] VerifierBuilderError),
    #[error("no private key found: {0}; expected -----BEGIN PRIVATE KEY-----")]
    NoKey(PemError),
    #[error("malformed private key: {0}")]
    DamagedKey(String),
    #[error(
        "the private key is encrypted with an unsupported legacy algorithm, such as DES, 3DES or \
         RC2; convert it with openssl pkcs8 -topk8 -v2 aes-256-cbc -in OLD -out NEW (for DES and \
         RC2, add -provider legacy -provider default)"
    )]
    LegacyKey,
    #[error("the private key is encrypted, but no password is configured")]
    NoPassword,
    #[error("wrong password, or a corrupt private key: {0}")]
    KeyDecryption(pkcs8::Error),
    #[error(
        "unsupported type or size of the private key; create a key and certificate with RSA of \
         2048 to 4096 bits, ECDSA with the named curve P-256 or P-384, or Ed25519"
    )]
    UnsupportedKey,
    #[error(
        "the private key does not match the first certificate; the server's certificate must \
         precede those of its CAs"
    )]
    KeyMismatch,
    #[error(
        "JKS stores are not supported; convert the file to PKCS #12 with keytool -importkeystore \
         -srckeystore OLD -destkeystore NEW.p12 -deststoretype pkcs12"
    )]
    JksStore,
    #[error("not a PKCS #12 store")]
    NotPkcs12,
    #[error("wrong password, or a corrupt PKCS #12 store: {0}")]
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
    #[error("expected one CA that `nacre tls` has created; renew others with their own tools")]
    ForeignCa,
    #[error("the private key does not belong to this CA")]
    CaKeyMismatch,
    #[error("{0}; allowed: host names and IP addresses")]
    Generation(#[from] rcgen::Error),
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

/// Why PEM text is invalid. Replaces the parser's error, which could quote a private key.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    #[error("text follows the BEGIN marker on the same line; restore the line breaks")]
    LostLineBreaks,
    #[error("the END marker is missing or differs from the BEGIN marker")]
    MissingEnd,
    #[error("invalid Base64")]
    Base64,
    #[error("no PEM section of this type")]
    NoSection,
    #[error("unreadable PEM text")]
    Other,
}

impl From<pem::Error> for PemError {
    fn from(error: pem::Error) -> Self {
        match error {
            pem::Error::IllegalSectionStart { .. } => Self::LostLineBreaks,
            pem::Error::MissingSectionEnd { .. } => Self::MissingEnd,
            pem::Error::Base64Decode(_) => Self::Base64,
            pem::Error::NoItemsFound => Self::NoSection,
            _ => Self::Other,
        }
    }
}
