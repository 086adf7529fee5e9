//! Signs events as Standard Webhooks specifies, so that receivers can use its libraries. A
//! signature is `v1,` followed by the Base64 HMAC-SHA256 of `id.timestamp.body`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;

const SECRET_BYTES_MIN: usize = 24;

const SECRET_PREFIX: &str = "whsec_";

#[derive(Clone, PartialEq, Eq)]
pub struct SigningSecret(Vec<u8>);

impl fmt::Debug for SigningSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

impl SigningSecret {
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let bytes = STANDARD.decode(text.strip_prefix(SECRET_PREFIX).unwrap_or(text)).ok()?;
        (bytes.len() >= SECRET_BYTES_MIN).then_some(Self(bytes))
    }

    /// Returns the `webhook-signature` header value. `at_s` is the send time in Unix seconds.
    pub fn sign(&self, id: &str, at_s: u64, body: &str) -> String {
        format!("v1,{}", hmac_base64(&self.0, format!("{id}.{at_s}.{body}").as_bytes()))
    }

    /// Takes the secret of a chat service, which is used as it is written.
    pub fn from_text(text: &str) -> Self {
        Self(text.trim().as_bytes().to_vec())
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }
}

pub(super) fn hmac_base64(key: &[u8], message: &[u8]) -> String {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("any length will do");
    STANDARD.encode(mac.chain_update(message).finalize().into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the test vector of the Standard Webhooks libraries.
    #[test]
    fn signature_matches_the_specification() {
        let secret = SigningSecret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signature =
            secret.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, "{\"test\": 2432232314}");
        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn short_secrets_are_rejected() {
        assert_eq!(SigningSecret::parse("c2hvcnQ="), None);
        assert_eq!(SigningSecret::parse("no Base64 at all, but long enough"), None);
    }
}
