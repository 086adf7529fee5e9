//! The state of one browser login at the OIDC provider.
//!
//! The browser keeps a random value in an HttpOnly cookie. `state`, `nonce` and the PKCE verifier
//! (RFC 7636) are hashes of it, so the server stores nothing, and any node can finish a login that
//! another has begun. Without the cookie, neither the code nor the callback can be used.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};
use std::fmt;

const SECRET_BYTES: usize = 32;

pub struct LoginAttempt([u8; SECRET_BYTES]);

impl fmt::Debug for LoginAttempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Attempt(…)")
    }
}

impl LoginAttempt {
    pub fn generate() -> Self {
        Self(rand::random())
    }

    pub fn from_cookie(text: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        bytes.try_into().ok().map(Self)
    }

    pub fn cookie(&self) -> String {
        URL_SAFE_NO_PAD.encode(self.0)
    }

    /// The `state` parameter, which the provider echoes. It binds the callback to this browser.
    pub fn state(&self) -> String {
        self.derive_value(b"state")
    }

    /// The nonce, which binds the ID token to this login.
    pub fn nonce(&self) -> String {
        self.derive_value(b"nonce")
    }

    /// The PKCE verifier, which is needed to exchange the code.
    pub fn pkce_verifier(&self) -> String {
        self.derive_value(b"verifier")
    }

    pub fn pkce_challenge(&self) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::digest(self.pkce_verifier()))
    }

    fn derive_value(&self, purpose: &[u8]) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::new().chain_update(purpose).chain_update(self.0).finalize())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_attempt_is_restored_only_from_a_valid_cookie() {
        let attempt = LoginAttempt::generate();
        let again = LoginAttempt::from_cookie(&attempt.cookie()).expect("its own cookie");
        let all =
            |it: &LoginAttempt| [it.state(), it.nonce(), it.pkce_verifier(), it.pkce_challenge()];
        assert_eq!(all(&attempt), all(&again));
        assert_ne!(all(&attempt), all(&LoginAttempt::generate()));
        let mut different = all(&attempt).to_vec();
        different.push(attempt.cookie());
        different.sort_unstable();
        different.dedup();
        assert_eq!(different.len(), 5, "all derived values differ");
        for bad in ["", "a", &attempt.cookie()[1..], "=", "ä"] {
            assert!(LoginAttempt::from_cookie(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn pkce_challenge_matches_rfc_7636_appendix_b() {
        let verifier = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(verifier));
        assert_eq!(challenge, "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }
}
