//! A provider's metadata (OpenID Connect Discovery 1.0), and token verification against it.

use super::keys::{self, ProviderKey};
use super::{OidcSettings, ProviderError, TokenError};
use crate::limits::PROVIDER_TOKEN_BYTES_MAX;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, crypto};
use nacre_shards::auth::Denial;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

pub type TokenPayload = Map<String, Value>;

/// The JWT header. Unlike the library's type, it ignores all unused parameters (RFC 7515, 4).
#[derive(Deserialize)]
struct Header {
    alg: Algorithm,
    kid: Option<String>,
    #[serde(default, deserialize_with = "crate::token::is_present")]
    crit: bool,
}

#[derive(Debug)]
pub struct ProviderMetadata {
    /// The exact `iss` value of the provider's tokens.
    issuer: String,
    pub authorization_url: String,
    pub token_url: String,
    pub userinfo: Option<String>,
    pub is_secret_in_body: bool,
    keys: Vec<ProviderKey>,
}

impl ProviderMetadata {
    /// Parses the discovery document. `fetch` gets the key set from a URL.
    pub fn from_discovery(
        discovery: &Value,
        settings: &OidcSettings,
        fetch: impl FnOnce(&str) -> Result<Value, ProviderError>,
    ) -> Result<Self, ProviderError> {
        let text = |name: &str| discovery.get(name).and_then(Value::as_str);
        let issuer = text("issuer").unwrap_or_default();
        // Some providers are inconsistent about the trailing slash.
        if issuer.trim_end_matches('/') != settings.issuer {
            return Err(ProviderError::Issuer {
                found: issuer.to_owned(),
                expected: settings.issuer.clone(),
            });
        }
        let address = |name: &'static str| match text(name) {
            Some(address) if is_allowed_scheme(address, &settings.issuer) => Ok(address.to_owned()),
            Some(address) => {
                Err(ProviderError::InsecureUrl { field: name, url: address.to_owned() })
            }
            None => Err(ProviderError::MissingField(name)),
        };
        let keys = keys::parse_key_set(&fetch(&address("jwks_uri")?)?)?;
        if keys.is_empty() {
            return Err(ProviderError::NoSigningKey);
        }
        let methods =
            discovery.get("token_endpoint_auth_methods_supported").and_then(Value::as_array);
        let takes_basic =
            methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic"));
        Ok(Self {
            issuer: issuer.to_owned(),
            authorization_url: address("authorization_endpoint")?,
            token_url: address("token_endpoint")?,
            userinfo: address("userinfo_endpoint").ok(),
            is_secret_in_body: !takes_basic,
            keys,
        })
    }

    /// Verifies a token's signature, issuer, audience and times, and returns its payload.
    ///
    /// # Errors
    /// The token is invalid. The reason is logged for debugging, without the token.
    pub fn verify_token(
        &self,
        token: &str,
        settings: &OidcSettings,
        audiences: &[String],
        now_s: u64,
    ) -> Result<TokenPayload, TokenError> {
        let payload = self.verify_ignoring_expiry(token, settings, Some(audiences))?;
        let at = |name: &str| payload.get(name).and_then(parse_timestamp_seconds);
        let reason = match (at("exp"), at("nbf")) {
            (Some(expires_s), _) if expires_s.saturating_add(settings.skew_s) < now_s => {
                return Err(TokenError::Denied(Denial::Expired));
            }
            (Some(_), Some(from_s)) if from_s > now_s.saturating_add(settings.skew_s) => {
                "not valid yet"
            }
            (Some(_), _) => return Ok(payload),
            (None, _) => "no exp claim",
        };
        Err(token_rejection(reason))
    }

    /// Verifies a token's signature and issuer, and its audience if `audiences` is given.
    pub fn verify_ignoring_expiry(
        &self,
        token: &str,
        settings: &OidcSettings,
        audiences: Option<&[String]>,
    ) -> Result<TokenPayload, TokenError> {
        if token.len() > PROVIDER_TOKEN_BYTES_MAX {
            return Err(token_rejection("too long"));
        }
        let unsupported = TokenError::Denied(Denial::BadAlgorithm);
        let (signed, signature) = token.rsplit_once('.').ok_or(unsupported)?;
        let (header, payload) = signed.split_once('.').ok_or(unsupported)?;
        let Header { alg, kid, crit } = decode_token_part(header).ok_or(unsupported)?;
        if !settings.algorithms.contains(&alg) {
            tracing::debug!(target: "nacre::auth", ?alg, "rejected an OIDC token: its algorithm \
                is not in nacre.auth.oidc.algorithms");
            return Err(unsupported);
        }
        if crit {
            return Err(token_rejection("unsupported critical header parameter"));
        }
        // Without a key id, every key is tried.
        let mut keys = self.keys.iter().filter(|key| key.matches(kid.as_deref(), alg)).peekable();
        keys.peek().ok_or(TokenError::UnknownKey)?;
        let verify =
            |key: &ProviderKey| crypto::verify(signature, signed.as_bytes(), &key.decoding, alg);
        if !keys.any(|key| verify(key).unwrap_or(false)) {
            return Err(token_rejection("invalid signature"));
        }
        let payload: TokenPayload =
            decode_token_part(payload).ok_or_else(|| token_rejection("invalid payload"))?;
        if payload.get("iss").is_none_or(|issuer| *issuer != *self.issuer) {
            return Err(token_rejection("wrong issuer"));
        }
        if audiences.is_some_and(|audiences| !has_audience(&payload, audiences)) {
            return Err(token_rejection("wrong audience"));
        }
        Ok(payload)
    }
}

fn decode_token_part<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

fn has_audience(payload: &TokenPayload, audiences: &[String]) -> bool {
    let is_accepted = |named: &Value| audiences.iter().any(|audience| named == audience);
    match payload.get("aud") {
        Some(Value::Array(named)) => named.iter().any(is_accepted),
        named => named.is_some_and(is_accepted),
    }
}

fn parse_timestamp_seconds(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_f64().filter(|at| *at >= 0.0).map(|at| at as u64))
}

fn token_rejection(reason: &str) -> TokenError {
    tracing::debug!(target: "nacre::auth", reason, "rejected an OIDC token");
    TokenError::Denied(Denial::InvalidToken)
}

/// Returns true for an HTTPS URL, and for an HTTP URL if the issuer also uses HTTP.
fn is_allowed_scheme(address: &str, issuer: &str) -> bool {
    address.starts_with("https://")
        || address.starts_with("http://") && issuer.starts_with("http://")
}
