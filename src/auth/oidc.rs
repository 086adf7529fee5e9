//! OpenID Connect authentication (`auth.md` 17).
//!
//! Programs can send the provider's tokens wherever a token of this server is accepted. Each core
//! verifies them with the provider's published keys. Console users log in with the authorization
//! code flow and PKCE, and then get a token of this server.
//!
//! One thread talks to the provider (`client`). It stores the fetched metadata in [`OidcProvider`],
//! which all cores read.

pub mod attempt;
mod claims;
pub mod client;
mod crypto;
mod error;
mod keys;
pub mod metadata;

use super::limits::PROVIDER_BACKOFF_MS;
use super::password::Password;
use super::token::Claims;
use arc_swap::{ArcSwap, ArcSwapOption};
pub use error::ProviderError;
pub use jsonwebtoken::Algorithm;
use metadata::ProviderMetadata;
use nacre_shards::auth::Denial;
use nacre_shards::time::Now;
use nacre_transport::outbound::TrustRoots;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Prefix of OIDC user names, so that they cannot impersonate local users.
pub const PREFIX: &str = "OIDC_";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OidcSettings {
    /// The issuer URL, without a trailing slash.
    pub issuer: String,
    pub client_id: String,
    /// The OAuth client secret; empty for a public client.
    pub client_secret: Password,
    /// The scopes that the console's login requests.
    pub scope: String,
    /// Where the provider redirects browsers after login. Empty disables single sign-on.
    pub redirect_uri: String,
    /// The accepted `aud` values of bearer tokens that API clients send.
    pub audiences: Vec<String>,
    pub algorithms: Vec<Algorithm>,
    pub name_claim: String,
    /// The token claim that lists the user's roles. If empty, commonly used claims are tried.
    pub roles_claim: String,
    /// The provider's role that grants administrator access; empty for none.
    pub admin_role: String,
    pub skew_s: u64,
    /// How long the provider's keys are cached before they are fetched again.
    pub keys_ttl_s: u64,
    pub local_users: bool,
    /// The trust roots for the provider's TLS certificate; `None` if the issuer uses plain HTTP.
    pub trust: Option<TrustRoots>,
}

#[derive(Debug)]
pub struct OidcProvider {
    pub settings: OidcSettings,
    /// Starts as that of `settings`, and follows the properties file.
    client_secret: ArcSwap<Password>,
    is_secret_rejected: AtomicBool,
    failure: ArcSwapOption<ProviderError>,
    metadata: ArcSwapOption<ProviderMetadata>,
    /// The earliest monotonic time at which an unknown key may trigger another fetch.
    next_fetch_ms: AtomicU64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenError {
    Denied(Denial),
    /// The token is signed with an unknown key, so the provider's keys must be fetched again.
    UnknownKey,
}

impl OidcProvider {
    pub fn new(settings: OidcSettings) -> Self {
        crypto::install_crypto_provider();
        Self {
            client_secret: ArcSwap::from_pointee(settings.client_secret.clone()),
            is_secret_rejected: AtomicBool::new(false),
            failure: ArcSwapOption::empty(),
            settings,
            metadata: ArcSwapOption::empty(),
            next_fetch_ms: AtomicU64::new(0),
        }
    }

    /// Replaces the client secret. Returns whether that has changed anything.
    pub fn set_client_secret(&self, secret: &Password) -> bool {
        let is_new = *self.client_secret.swap(Arc::new(secret.clone())) != *secret;
        if is_new {
            self.is_secret_rejected.store(false, Ordering::Relaxed);
        }
        is_new
    }

    /// Whether the provider has rejected the current client secret in the last console login.
    pub fn is_secret_rejected(&self) -> bool {
        self.is_secret_rejected.load(Ordering::Relaxed)
    }

    /// Why the last fetch of the provider's keys has failed, if it has.
    pub fn failure(&self) -> Option<Arc<ProviderError>> {
        self.failure.load_full()
    }

    /// The provider's metadata; `None` until the first successful fetch.
    pub fn metadata(&self) -> Option<Arc<ProviderMetadata>> {
        self.metadata.load_full()
    }

    /// Verifies a bearer token from the provider. Takes about 50 µs for RS256, 100 µs for ES256.
    pub fn verify(&self, token: &str, now: Now) -> Result<Claims, TokenError> {
        let metadata = self.metadata.load();
        let Some(metadata) = metadata.as_ref() else {
            return Err(self.unknown_key_error(now, Denial::IdpUnreachable));
        };
        let result = metadata.verify_token(
            token,
            &self.settings,
            &self.settings.audiences,
            now.unix_ms / 1_000,
        );
        match result {
            Ok(payload) => {
                claims::extract_user(&payload, &self.settings).map_err(TokenError::Denied)
            }
            Err(TokenError::UnknownKey) => Err(self.unknown_key_error(now, Denial::InvalidToken)),
            Err(denied) => Err(denied),
        }
    }

    /// Returns `UnknownKey`, which triggers a key fetch, or `denial` if the last fetch was too
    /// recent. Fetches are rate-limited because any client can invent key IDs.
    fn unknown_key_error(&self, now: Now, denial: Denial) -> TokenError {
        match now.tick_ms < self.next_fetch_ms.load(Ordering::Relaxed) {
            true => TokenError::Denied(denial),
            false => TokenError::UnknownKey,
        }
    }

    fn record_fetch(&self, now_ms: u64) {
        self.next_fetch_ms.store(now_ms + PROVIDER_BACKOFF_MS, Ordering::Relaxed);
    }
}

pub fn url_encode(text: &str) -> impl fmt::Display {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED)
}

#[cfg(test)]
pub(super) mod tests;
