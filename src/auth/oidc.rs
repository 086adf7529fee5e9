//! Users of an OpenID provider (`auth.md` 17).
//!
//! Programs send tokens that the provider has issued to them, wherever a token of this server is
//! taken. Each core verifies these with the provider's published keys. People log in to the console
//! with the authorization code flow and PKCE; they then get a token of this server.
//!
//! One thread talks to the provider (`client`). What it has learned is in [`Oidc`],
//! which all cores read.

pub mod attempt;
mod claims;
pub mod client;
mod crypto;
mod error;
mod keys;
pub mod published;

use super::limits::PROVIDER_REST_MS;
use super::password::Password;
use super::token::Claims;
use arc_swap::ArcSwapOption;
pub use error::ProviderError;
pub use jsonwebtoken::Algorithm;
use nacre_shards::auth::Denial;
use nacre_shards::time::Now;
use nacre_transport::outbound::Trust;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use published::Published;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Prefix of these users' names, so that none of them can pass as a user of this server.
pub const PREFIX: &str = "OIDC_";

/// The settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rules {
    /// The provider's address, without a slash at the end.
    pub issuer: String,
    pub client_id: String,
    /// Empty for a client without a secret.
    pub client_secret: Password,
    /// What the console's login asks for.
    pub scope: String,
    /// Where the provider sends browsers after a login. Empty: the console has no such login.
    pub redirect_uri: String,
    /// Whom tokens of programs must be for: one of these.
    pub audiences: Vec<String>,
    /// Only asymmetric ones.
    pub algorithms: Vec<Algorithm>,
    pub name_claim: String,
    /// Empty: the usual ones.
    pub roles_claim: String,
    /// The role that makes administrators; empty for none.
    pub admin_role: String,
    /// How far the provider's clock and ours may differ, seconds.
    pub skew_s: u64,
    /// How long keys are used before they are fetched again, seconds.
    pub keys_ttl_s: u64,
    /// Whether users of this server may log in as well.
    pub local_users: bool,
    /// `None` if the issuer uses plain HTTP.
    pub trust: Option<Trust>,
}

/// The provider, as all cores know it.
#[derive(Debug)]
pub struct Oidc {
    pub rules: Rules,
    published: ArcSwapOption<Published>,
    /// When an unknown key may lead to another question to the provider, `tick_ms`.
    next_question_ms: AtomicU64,
}

/// Why a token does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unverified {
    Denied(Denial),
    /// It names a key that is not known: the provider must be asked.
    UnknownKey,
}

impl Oidc {
    pub fn new(rules: Rules) -> Self {
        crypto::install();
        let next_question_ms = AtomicU64::new(0);
        Self { rules, published: ArcSwapOption::empty(), next_question_ms }
    }

    /// What the provider has published; `None` until it has answered once.
    pub fn published(&self) -> Option<Arc<Published>> {
        self.published.load_full()
    }

    /// Verifies a token that a program sent. Takes some 50 µs for RS256 and 100 µs for ES256.
    ///
    /// # Errors
    /// Why it does not count.
    pub fn verify(&self, token: &str, now: Now) -> Result<Claims, Unverified> {
        let published = self.published.load();
        let Some(published) = published.as_ref() else {
            return Err(self.unless_asked(now, Denial::NoProvider));
        };
        let found = published.open(token, &self.rules, &self.rules.audiences, now.unix_ms / 1_000);
        match found {
            Ok(opened) => claims::of(&opened, &self.rules).map_err(Unverified::Denied),
            Err(Unverified::UnknownKey) => Err(self.unless_asked(now, Denial::Invalid)),
            Err(denied) => Err(denied),
        }
    }

    /// The provider is asked for unknown keys once in a while only: anybody can invent names of
    /// keys.
    fn unless_asked(&self, now: Now, denial: Denial) -> Unverified {
        match now.tick_ms < self.next_question_ms.load(Ordering::Relaxed) {
            true => Unverified::Denied(denial),
            false => Unverified::UnknownKey,
        }
    }

    fn asked(&self, now_ms: u64) {
        self.next_question_ms.store(now_ms + PROVIDER_REST_MS, Ordering::Relaxed);
    }
}

/// A text as part of an address or a form.
pub fn encoded(text: &str) -> impl fmt::Display {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED)
}

#[cfg(test)]
pub(super) mod tests;
