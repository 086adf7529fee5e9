//! Verifies token signatures with `aws-lc-rs`, which TLS already depends on.

use aws_lc_rs::signature as of;
use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{ErrorKind, Result};
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, EncodingKey};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: unsupported_signer,
    verifier_factory: create_verifier,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes `aws-lc-rs` the crypto provider of `jsonwebtoken`. Repeated calls have no effect.
pub fn install_crypto_provider() {
    let _ = PROVIDER.install_default();
}

fn unsupported_signer(_: &Algorithm, _: &EncodingKey) -> Result<Box<dyn JwtSigner>> {
    Err(ErrorKind::InvalidAlgorithm.into())
}

enum SignatureScheme {
    Rsa(&'static of::RsaParameters),
    Curve(&'static dyn of::VerificationAlgorithm),
}

struct SignatureVerifier {
    algorithm: Algorithm,
    kind: SignatureScheme,
    key: DecodingKey,
}

fn create_verifier(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>> {
    let kind = match algorithm {
        Algorithm::RS256 => SignatureScheme::Rsa(&of::RSA_PKCS1_2048_8192_SHA256),
        Algorithm::RS384 => SignatureScheme::Rsa(&of::RSA_PKCS1_2048_8192_SHA384),
        Algorithm::RS512 => SignatureScheme::Rsa(&of::RSA_PKCS1_2048_8192_SHA512),
        Algorithm::PS256 => SignatureScheme::Rsa(&of::RSA_PSS_2048_8192_SHA256),
        Algorithm::PS384 => SignatureScheme::Rsa(&of::RSA_PSS_2048_8192_SHA384),
        Algorithm::PS512 => SignatureScheme::Rsa(&of::RSA_PSS_2048_8192_SHA512),
        Algorithm::ES256 => SignatureScheme::Curve(&of::ECDSA_P256_SHA256_FIXED),
        Algorithm::ES384 => SignatureScheme::Curve(&of::ECDSA_P384_SHA384_FIXED),
        Algorithm::EdDSA => SignatureScheme::Curve(&of::ED25519),
        // HMAC is not supported: with a shared secret, any verifier could also sign tokens.
        _ => return Err(ErrorKind::InvalidAlgorithm.into()),
    };
    Ok(Box::new(SignatureVerifier { algorithm: *algorithm, kind, key: key.clone() }))
}

impl Verifier<Vec<u8>> for SignatureVerifier {
    fn verify(&self, text: &[u8], signature: &Vec<u8>) -> std::result::Result<(), Error> {
        let result = match (&self.kind, self.key.kind()) {
            (SignatureScheme::Rsa(params), DecodingKeyKind::RsaModulusExponent { n, e }) => {
                of::RsaPublicKeyComponents { n, e }.verify(params, text, signature)
            }
            (SignatureScheme::Curve(params), DecodingKeyKind::SecretOrDer(point)) => {
                of::UnparsedPublicKey::new(*params, point).verify(text, signature)
            }
            _ => return Err(Error::new()),
        };
        result.map_err(|_| Error::new())
    }
}

impl JwtVerifier for SignatureVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}
