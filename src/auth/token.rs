//! Tokens: JWT signed with HMAC, compatible with Nacos (`auth.md` 4).

use super::limits::{KEY_BYTES_HS384, KEY_BYTES_HS512, KEY_BYTES_MIN, TOKEN_BYTES_MAX};
use super::oidc;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hmac::{Hmac, KeyInit, Mac};
use nacre_shards::auth::{Denial, Fingerprint, Identities, Subject, api_token};
use serde::{Deserialize, Serialize};
use sha2::{Sha256, Sha384, Sha512};
use std::fmt;

/// Publicly known signing keys from documentation, container images and old defaults.
const PUBLISHED_KEYS: [&str; 6] = [
    "SecretKey012345678901234567890123456789012345678901234567890123456789",
    "SecretKey01234567890123456789012345345678999987654901234567890123456789",
    "SecretKey01234567890123456789012345678901234567890123456789012345678901",
    "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=",
    "VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg",
    "MTIzNDU2Nzg5MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTI=",
];

/// Decodes Base64 as leniently as Nacos: it ignores other characters at both ends, line breaks, and
/// the bits that complete no byte. An `=` before the padding counts as zero.
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let is_foreign = |it: char| !it.is_ascii_alphanumeric() && !"+/=".contains(it);
    let text = text.trim_matches(is_foreign).replace(['\r', '\n'], "");
    let padding = text.bytes().rev().take(2).take_while(|byte| *byte == b'=').count();
    let length = (text.len() * 6 / 8).saturating_sub(padding);

    let filler = "A".repeat(text.len().next_multiple_of(4) - text.len());
    let mut bytes = STANDARD.decode(text.replace('=', "A") + &filler).ok()?;
    bytes.truncate(length);
    (!bytes.is_empty()).then_some(bytes)
}

/// Whether a configured key decodes to a publicly known key or to its text. A newline may follow,
/// as `echo KEY | base64` adds one.
pub fn is_well_known_key(text: &str) -> bool {
    let Some(key) = decode_base64(text) else { return false };
    let is_same = |known: &[u8]| known.trim_ascii() == key.trim_ascii();
    PUBLISHED_KEYS.iter().any(|known| {
        is_same(known.as_bytes()) || decode_base64(known).is_some_and(|known| is_same(&known))
    })
}

/// Why a configured signing key is rejected. Messages omit the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error("the key was published, so anyone can forge tokens with it")]
    Published,
    #[error("the key is not Base64")]
    NotBase64,
    #[error("the key is shorter than {KEY_BYTES_MIN} bytes once decoded")]
    TooShort,
    #[error("the key is trivial: all its bytes are the same")]
    Trivial,
}

pub fn decode_key(text: &str) -> Result<Vec<u8>, KeyError> {
    if is_well_known_key(text) {
        return Err(KeyError::Published);
    }
    let key = decode_base64(text).ok_or(KeyError::NotBase64)?;
    if key.len() < KEY_BYTES_MIN {
        return Err(KeyError::TooShort);
    }
    if key.iter().all(|byte| *byte == key[0]) {
        return Err(KeyError::Trivial);
    }
    Ok(key)
}

#[derive(Clone)]
pub struct TokenSigner(KeyedMac);

#[derive(Clone)]
enum KeyedMac {
    Hs256(Hmac<Sha256>),
    Hs384(Hmac<Sha384>),
    Hs512(Hmac<Sha512>),
}

impl PartialEq for TokenSigner {
    fn eq(&self, other: &Self) -> bool {
        other.is_valid_signature(b"", &self.sign(b""))
    }
}

impl Eq for TokenSigner {}

impl fmt::Debug for TokenSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Signer({})", self.algorithm())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claims {
    pub user: Subject,
    /// The expiry time, in Unix seconds.
    pub expires_s: u64,
}

impl Claims {
    pub fn for_password_login(user: Subject) -> Self {
        Self { user, expires_s: u64::MAX }
    }

    pub fn from_api_token(text: &str, identities: &Identities, now_s: u64) -> Result<Self, Denial> {
        let (name, token) =
            api_token::find(identities.api_tokens(), text).ok_or(Denial::InvalidToken)?;
        let user = identities.subject(&format!("{}{name}", api_token::USER_PREFIX));
        let expires_s = token.expires_ms / 1_000;
        if expires_s < now_s { Err(Denial::Expired) } else { Ok(Self { user, expires_s }) }
    }

    pub fn is_oidc(&self) -> bool {
        self.user.name.starts_with(oidc::PREFIX)
    }
}

#[derive(Serialize)]
struct IssuedPayload<'a> {
    sub: &'a str,
    exp: u64,
    /// The user's roles, if the user comes from an external identity provider.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    nacre_roles: &'a [Box<str>],
    /// The fingerprint of the user's credential, as 16 hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    nacre_cred: Option<String>,
    /// The user's [`Subject::provider_id`].
    #[serde(skip_serializing_if = "Option::is_none")]
    nacre_id: Option<&'a str>,
}

#[derive(Deserialize)]
struct ParsedPayload {
    sub: String,
    exp: u64,
    /// The Unix time in seconds before which the token is not valid. Only other issuers set it.
    #[serde(default)]
    nbf: u64,
    #[serde(default)]
    nacre_roles: Box<[Box<str>]>,
    nacre_cred: Option<String>,
    nacre_id: Option<Box<str>>,
}

#[derive(Deserialize)]
struct JwtHeader {
    alg: String,
    /// Whether the JWT header lists critical extensions. nacre supports none of them.
    #[serde(default, deserialize_with = "is_present")]
    crit: bool,
}

/// Deserializes any value, including `null`, as `true`, to detect that a field is present.
pub(crate) fn is_present<'de, D: serde::Deserializer<'de>>(value: D) -> Result<bool, D::Error> {
    serde::de::IgnoredAny::deserialize(value).map(|_| true)
}

/// The user for whose current password a token was issued, whichever key has signed it. The token
/// is not verified, so the result is only for diagnosis.
pub(crate) fn unverified_owner(token: &str, identities: &Identities) -> Option<String> {
    let payload = token.split('.').nth(1).filter(|_| token.len() <= TOKEN_BYTES_MAX)?;
    let payload = URL_SAFE_NO_PAD.decode(payload).ok()?;
    let ParsedPayload { sub, nacre_cred, .. } = serde_json::from_slice(&payload).ok()?;

    let claimed = Fingerprint(u64::from_str_radix(&nacre_cred?, 16).ok()?);
    (claimed != Fingerprint::ABSENT && claimed == identities.fingerprint(&sub)).then_some(sub)
}

impl TokenSigner {
    /// Creates a signer whose algorithm depends on the key length; `None` for too short a key.
    pub fn new(key: &[u8]) -> Option<Self> {
        let keyed = if key.len() < KEY_BYTES_MIN {
            return None;
        } else if key.len() < KEY_BYTES_HS384 {
            KeyedMac::Hs256(Hmac::new_from_slice(key).ok()?)
        } else if key.len() < KEY_BYTES_HS512 {
            KeyedMac::Hs384(Hmac::new_from_slice(key).ok()?)
        } else {
            KeyedMac::Hs512(Hmac::new_from_slice(key).ok()?)
        };
        Some(Self(keyed))
    }

    const fn algorithm(&self) -> &'static str {
        match self.0 {
            KeyedMac::Hs256(_) => "HS256",
            KeyedMac::Hs384(_) => "HS384",
            KeyedMac::Hs512(_) => "HS512",
        }
    }

    /// The JWT header `{"alg":"HS…"}` in Base64. Nacos compares it byte for byte.
    const fn header(&self) -> &'static str {
        match self.0 {
            KeyedMac::Hs256(_) => "eyJhbGciOiJIUzI1NiJ9",
            KeyedMac::Hs384(_) => "eyJhbGciOiJIUzM4NCJ9",
            KeyedMac::Hs512(_) => "eyJhbGciOiJIUzUxMiJ9",
        }
    }

    pub fn issue(&self, user: &Subject, expires_s: u64) -> String {
        let nacre_cred = user.credential.map(|Fingerprint(number)| format!("{number:016x}"));
        let payload = IssuedPayload {
            sub: &user.name,
            exp: expires_s,
            nacre_roles: &user.roles,
            nacre_cred,
            nacre_id: user.provider_id.as_deref(),
        };
        let payload = serde_json::to_vec(&payload).expect("text and a number are JSON");
        let mut token = format!("{}.{}", self.header(), URL_SAFE_NO_PAD.encode(payload));
        let signature = self.sign(token.as_bytes());
        token.push('.');
        token.push_str(&URL_SAFE_NO_PAD.encode(signature));
        token
    }

    /// Verifies the signature in constant time, and only then parses the payload. Takes about 2 µs.
    ///
    /// # Errors
    /// Fails if the token is not signed with this key, has expired, or is not valid yet.
    pub fn verify(&self, token: &str, now_s: u64) -> Result<Claims, Denial> {
        let ParsedPayload { sub, exp, nbf, nacre_roles, nacre_cred, nacre_id } =
            self.verify_and_parse(token)?;
        // `nbf` and `exp` are both inclusive, as in Nacos.
        if exp < now_s {
            Err(Denial::Expired)
        } else if now_s < nbf {
            Err(Denial::InvalidToken)
        } else {
            let number = nacre_cred.map(|digits| u64::from_str_radix(&digits, 16)).transpose();
            let credential = number.map_err(|_| Denial::InvalidToken)?.map(Fingerprint);
            let user = Subject {
                name: sub.into(),
                roles: nacre_roles,
                credential,
                provider_id: nacre_id,
                observer: None,
            };
            Ok(Claims { user, expires_s: exp })
        }
    }

    /// The user of a token with a valid signature, even if it has expired.
    pub fn subject(&self, token: &str) -> Option<String> {
        Some(self.verify_and_parse(token).ok()?.sub.to_string())
    }

    fn verify_and_parse(&self, token: &str) -> Result<ParsedPayload, Denial> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(Denial::InvalidToken);
        }
        let (signed, signature) = token.rsplit_once('.').ok_or(Denial::InvalidToken)?;
        let (header, payload) = signed.split_once('.').ok_or(Denial::InvalidToken)?;
        self.check_header(header)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| Denial::InvalidToken)?;
        if !self.is_valid_signature(signed.as_bytes(), &signature) {
            return Err(Denial::InvalidToken);
        }
        let payload = URL_SAFE_NO_PAD.decode(payload).map_err(|_| Denial::InvalidToken)?;
        let received: ParsedPayload =
            serde_json::from_slice(&payload).map_err(|_| Denial::InvalidToken)?;
        if received.sub.trim().is_empty() || received.nbf > received.exp {
            return Err(Denial::InvalidToken);
        }
        Ok(received)
    }

    /// Checks that the JWT header names the key's algorithm. Allows extra fields, such as `typ`.
    fn check_header(&self, header: &str) -> Result<(), Denial> {
        if header == self.header() {
            return Ok(());
        }
        let bytes = URL_SAFE_NO_PAD.decode(header).map_err(|_| Denial::BadAlgorithm)?;
        let header: JwtHeader = serde_json::from_slice(&bytes).map_err(|_| Denial::BadAlgorithm)?;
        let is_ours = header.alg == self.algorithm() && !header.crit;
        if is_ours { Ok(()) } else { Err(Denial::BadAlgorithm) }
    }

    fn sign(&self, text: &[u8]) -> Vec<u8> {
        match self.0.clone() {
            KeyedMac::Hs256(mac) => mac.chain_update(text).finalize().into_bytes().to_vec(),
            KeyedMac::Hs384(mac) => mac.chain_update(text).finalize().into_bytes().to_vec(),
            KeyedMac::Hs512(mac) => mac.chain_update(text).finalize().into_bytes().to_vec(),
        }
    }

    fn is_valid_signature(&self, text: &[u8], signature: &[u8]) -> bool {
        match self.0.clone() {
            KeyedMac::Hs256(mac) => mac.chain_update(text).verify_slice(signature),
            KeyedMac::Hs384(mac) => mac.chain_update(text).verify_slice(signature),
            KeyedMac::Hs512(mac) => mac.chain_update(text).verify_slice(signature),
        }
        .is_ok()
    }
}

#[cfg(test)]
mod tests;
