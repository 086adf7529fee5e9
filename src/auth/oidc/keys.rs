//! The public keys of a provider (RFC 7517).

use super::ProviderError;
use crate::limits::PROVIDER_KEYS_MAX;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, DecodingKey};
use serde_json::Value;
use std::str::FromStr;

#[derive(Debug)]
pub struct ProviderKey {
    id: Option<String>,
    /// The only allowed algorithm, if the provider specifies one.
    algorithm: Option<Algorithm>,
    /// The key's elliptic curve; `None` for RSA.
    curve: Option<EllipticCurve>,
    pub decoding: DecodingKey,
}

impl ProviderKey {
    pub fn matches(&self, id: Option<&str>, algorithm: Algorithm) -> bool {
        let curve_matches = match algorithm {
            Algorithm::ES256 => self.curve == Some(EllipticCurve::P256),
            Algorithm::ES384 => self.curve == Some(EllipticCurve::P384),
            Algorithm::EdDSA => self.curve == Some(EllipticCurve::Ed25519),
            _ => self.curve.is_none(),
        };
        curve_matches
            && self.algorithm.is_none_or(|only| only == algorithm)
            // The key ID is optional in both the key and the token (RFC 7515, 4.1.4).
            && self.id.as_deref().zip(id).is_none_or(|(own, named)| own == named)
    }
}

/// The usable keys of a set. Keys of unknown types and encryption keys are skipped (RFC 7517, 5),
/// as are shared secrets, which should never be published.
pub fn parse_key_set(set: &Value) -> Result<Vec<ProviderKey>, ProviderError> {
    let all = set.get("keys").and_then(Value::as_array).ok_or(ProviderError::InvalidKeySet)?;
    Ok(all.iter().filter_map(parse_signing_key).take(PROVIDER_KEYS_MAX).collect())
}

fn parse_signing_key(key: &Value) -> Option<ProviderKey> {
    let key: Jwk = serde_json::from_value(key.clone()).ok()?;
    if key.common.public_key_use.as_ref().is_some_and(|key_use| *key_use != PublicKeyUse::Signature)
    {
        return None;
    }
    let curve = match &key.algorithm {
        AlgorithmParameters::EllipticCurve(point) => Some(point.curve.clone()),
        AlgorithmParameters::OctetKeyPair(point) => Some(point.curve.clone()),
        AlgorithmParameters::RSA(_) => None,
        _ => return None,
    };
    let decoding = DecodingKey::from_jwk(&key).ok()?;
    let algorithm = match key.common.key_algorithm {
        Some(named) => Some(Algorithm::from_str(&named.to_string()).ok()?),
        None => None,
    };
    Some(ProviderKey { id: key.common.key_id, algorithm, curve, decoding })
}
