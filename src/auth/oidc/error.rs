use nacre_runtime::panic::PanicError;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    #[error("{url}: {reason}")]
    Request { url: String, reason: String },
    #[error("{url} returned status {status}")]
    Status { url: String, status: u16 },
    #[error("the discovery document has issuer {found:?}, expected {expected:?}")]
    Issuer { found: String, expected: String },
    #[error("{field} is {url:?}, expected an https URL")]
    InsecureUrl { field: &'static str, url: String },
    #[error("the discovery document lacks {0}")]
    MissingField(&'static str),
    #[error("the response is not a JSON Web Key Set")]
    InvalidKeySet,
    #[error("the key set has no usable signing key")]
    NoSigningKey,
    #[error(transparent)]
    Panicked(#[from] PanicError),
}
