//! HTTP client for the identity provider: fetches its keys and exchanges authorization codes. The
//! calls block, so they run only on the provider's thread. A panic fails only the current request.

use super::metadata::{ProviderMetadata, TokenPayload};
use super::{OidcProvider, ProviderError, TokenError, claims, url_encode};
use crate::keys::TokenKeys;
use crate::limits::{
    PROVIDER_BACKOFF_MS, PROVIDER_BODY_BYTES_MAX, PROVIDER_ERROR_BYTES_MAX, PROVIDER_TIMEOUT_MS,
};
use crate::token::Claims;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nacre_runtime::clock::{Clock, Epoch};
use nacre_runtime::panic::isolate;
use nacre_shards::auth::Denial;
use nacre_transport::outbound::ProxyEnvironment;
use nacre_transport::outbound::http::{self, Agent, Body, RequestError, Response};
use serde_json::Value;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The keys are fetched at least this often, so that an outage shows before a login fails.
const CHECK_INTERVAL_MS: u64 = 60_000;

/// A rejected client secret is not sent again for this long.
const REJECTED_SECRET_PAUSE_MS: u64 = 60_000;

#[derive(Clone, PartialEq, Eq)]
pub struct CodeGrant {
    pub code: String,
    pub verifier: String,
    pub nonce: String,
}

impl fmt::Debug for CodeGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Exchange(…)")
    }
}

pub struct OidcClient {
    oidc: Arc<OidcProvider>,
    /// The server's token keys. Incrementing their version invalidates all cached tokens.
    tokens: Arc<TokenKeys>,
    agent: Agent,
    clock: Clock,
    key_set: Value,
    next_refresh_ms: u64,
    secret_sent_ms: u64,
}

impl fmt::Debug for OidcClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({})", self.oidc.settings.issuer)
    }
}

impl OidcClient {
    pub fn new(oidc: Arc<OidcProvider>, tokens: Arc<TokenKeys>, epoch: Epoch) -> Self {
        let timeout = Some(Duration::from_millis(PROVIDER_TIMEOUT_MS));
        let config = http::base_config(oidc.settings.trust.as_ref())
            .middleware(ProxyEnvironment::read())
            .timeout_global(timeout);
        let agent = config.build().new_agent();
        let clock = Clock::new(epoch);
        Self {
            oidc,
            tokens,
            agent,
            clock,
            key_set: Value::Null,
            next_refresh_ms: 0,
            secret_sent_ms: 0,
        }
    }

    pub fn refresh_keys_if_due(&mut self) {
        if self.clock.start_iteration().now.tick_ms >= self.next_refresh_ms {
            self.refresh_metadata();
        }
    }

    pub fn now_ms(&mut self) -> u64 {
        self.clock.start_iteration().now.tick_ms
    }

    /// Fetches the keys for an unknown key ID. Jobs queued behind a fetch share its result.
    pub fn refresh_keys_unless_recent(&mut self) {
        if self.now_ms() >= self.oidc.next_fetch_ms.load(Ordering::Relaxed) {
            self.refresh_metadata();
        }
    }

    /// Fetches the discovery document and keys. On failure, keeps the old keys and returns false.
    fn refresh_metadata(&mut self) -> bool {
        let outcome = isolate("oidc", || self.fetch_metadata()).unwrap_or_else(|it| Err(it.into()));
        let now_ms = self.clock.start_iteration().now.tick_ms;
        self.oidc.record_fetch(now_ms);
        match outcome {
            Ok(metadata) => {
                let ttl_ms = self.oidc.settings.keys_ttl_s * 1_000;
                self.next_refresh_ms = now_ms + ttl_ms.min(CHECK_INTERVAL_MS);
                if self.oidc.failure.swap(None).is_some() {
                    tracing::warn!(target: "nacre::auth", "identity provider is reachable again");
                }
                self.oidc.metadata.store(Some(Arc::new(metadata)));
                true
            }
            Err(fetch_error) => {
                self.next_refresh_ms = now_ms + PROVIDER_BACKOFF_MS;
                if self.oidc.failure().as_deref() != Some(&fetch_error) {
                    let issuer = &self.oidc.settings.issuer;
                    tracing::warn!(
                        target: "nacre::auth",
                        issuer,
                        error = %fetch_error,
                        "failed to fetch the keys of the identity provider"
                    );
                }
                self.oidc.failure.store(Some(Arc::new(fetch_error)));
                false
            }
        }
    }

    fn fetch_metadata(&mut self) -> Result<ProviderMetadata, ProviderError> {
        let settings = &self.oidc.settings;
        let discovery = format!("{}/.well-known/openid-configuration", settings.issuer);
        let discovery = self.get_json(&discovery, None)?;
        let mut set = Value::Null;
        let metadata = ProviderMetadata::from_discovery(&discovery, settings, |address| {
            set = self.get_json(address, None)?;
            Ok(set.clone())
        })?;
        if self.key_set != set {
            self.key_set = set;
            // Tokens signed with a revoked key must not stay in the token caches.
            self.tokens.invalidate_tokens();
        }
        Ok(metadata)
    }

    pub fn exchange_code(&mut self, grant: &CodeGrant) -> Result<Claims, Denial> {
        isolate("oidc", || self.redeem_and_verify_code(grant))
            .unwrap_or(Err(Denial::IdpUnreachable))
    }

    fn redeem_and_verify_code(&mut self, grant: &CodeGrant) -> Result<Claims, Denial> {
        if self.oidc.metadata().is_none() && !self.refresh_metadata() {
            return Err(Denial::IdpUnreachable);
        }
        self.check_secret_may_be_sent()?;

        let oidc = Arc::clone(&self.oidc);
        let metadata = oidc.metadata().ok_or(Denial::IdpUnreachable)?;
        let tokens = self.request_tokens(&metadata, grant).inspect_err(|denial| {
            // The fetch of the keys reports an outage, and later its end.
            if *denial == Denial::IdpUnreachable {
                self.next_refresh_ms = oidc.next_fetch_ms.load(Ordering::Relaxed);
            }
        })?;
        let text = |name: &str| tokens.get(name).and_then(Value::as_str);
        let id_token =
            text("id_token").ok_or_else(|| reject_login("the token response has no id_token"))?;
        let audience = [oidc.settings.client_id.clone()];
        let now_s = self.clock.start_iteration().now.unix_ms / 1_000;
        let verify = |metadata: &ProviderMetadata| {
            metadata.verify_token(id_token, &oidc.settings, &audience, now_s)
        };
        let mut verified = verify(&metadata);
        if verified == Err(TokenError::UnknownKey) && self.refresh_metadata() {
            let newer = oidc.metadata().ok_or(Denial::IdpUnreachable)?;
            verified = verify(&newer);
        }
        let mut payload = verified.map_err(|error| match error {
            TokenError::Denied(denial) => denial,
            TokenError::UnknownKey => {
                reject_login("the ID token is signed with an unpublished key")
            }
        })?;
        let claim = |name: &str| payload.get(name).and_then(Value::as_str);
        if claim("nonce") != Some(&grant.nonce) {
            return Err(reject_login("the ID token has the wrong nonce"));
        }
        if claim("azp").is_some_and(|party| party != oidc.settings.client_id) {
            return Err(reject_login("the ID token was issued to another client"));
        }
        self.add_missing_claims(&mut payload, &metadata, text("access_token"));
        claims::extract_user(&payload, &oidc.settings)
    }

    fn check_secret_may_be_sent(&mut self) -> Result<(), Denial> {
        let now_ms = self.now_ms();
        let is_recent = now_ms < self.secret_sent_ms + REJECTED_SECRET_PAUSE_MS;
        if is_recent && self.oidc.is_secret_rejected() {
            return Err(reject_login("the identity provider has just rejected the client secret"));
        }

        self.secret_sent_ms = now_ms;
        Ok(())
    }

    fn request_tokens(
        &self,
        metadata: &ProviderMetadata,
        grant: &CodeGrant,
    ) -> Result<Value, Denial> {
        let settings = &self.oidc.settings;
        let id = &settings.client_id;
        let secret = &self.oidc.client_secret.load_full().0;
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", &grant.code),
            ("redirect_uri", &settings.redirect_uri),
            ("code_verifier", &grant.verifier),
        ];
        let mut request = self.agent.post(&metadata.token_url).header("accept", "application/json");
        if secret.is_empty() || metadata.is_secret_in_body {
            form.push(("client_id", id));
        }
        if !secret.is_empty() && metadata.is_secret_in_body {
            form.push(("client_secret", secret));
        } else if !secret.is_empty() {
            let pair = STANDARD.encode(format!("{}:{}", url_encode(id), url_encode(secret)));
            request = request.header("authorization", format!("Basic {pair}"));
        }
        let response = request.send_form(form).map_err(|error| {
            let error = request_error(error);
            tracing::warn!(target: "nacre::auth", %error, "OIDC token request failed");
            Denial::IdpUnreachable
        })?;
        let status = response.status().as_u16();
        let json = read_json(response).map_err(|reason| reject_login(&reason))?;
        let error_code = json.get("error").and_then(Value::as_str).unwrap_or_default();

        // RFC 6749, 5.2. Some providers use another error code with the status 401.
        let is_secret_rejected = error_code == "invalid_client"
            || status == 401 && ["unauthorized_client", "access_denied"].contains(&error_code);
        self.oidc.is_secret_rejected.store(is_secret_rejected, Ordering::Relaxed);
        if status == 200 {
            return Ok(json);
        }

        let error_code = &error_code[..error_code.floor_char_boundary(PROVIDER_ERROR_BYTES_MAX)];
        Err(reject_login(&format!(
            "the token endpoint returned HTTP status {status}, error {error_code:?}"
        )))
    }

    /// Adds the claims that the ID token lacks. Many providers return names and roles only from the
    /// UserInfo endpoint, and Keycloak puts roles only in the access token.
    fn add_missing_claims(
        &self,
        payload: &mut TokenPayload,
        metadata: &ProviderMetadata,
        access: Option<&str>,
    ) {
        let (settings, Some(access)) = (&self.oidc.settings, access) else { return };
        if (!payload.contains_key(&settings.name_claim) || !claims::has_roles(payload, settings))
            && let Some(address) = &metadata.userinfo
        {
            match self.get_json(address, Some(access)) {
                Ok(Value::Object(more)) => claims::merge(payload, more),
                Ok(_) => {}
                Err(cause) => {
                    tracing::warn!(
                        target: "nacre::auth",
                        error = %cause,
                        "OIDC UserInfo request failed"
                    );
                }
            }
        }
        if let Ok(more) = metadata.verify_ignoring_expiry(access, settings, None) {
            claims::merge(payload, more);
        }
    }

    fn get_json(&self, url: &str, token: Option<&str>) -> Result<Value, ProviderError> {
        let mut request = self.agent.get(url).header("accept", "application/json");
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let failed = |reason| ProviderError::Request { url: url.to_owned(), reason };
        let response = request.call().map_err(|error| failed(request_error(error).to_string()))?;
        match response.status().as_u16() {
            200 => read_json(response).map_err(failed),
            status => Err(ProviderError::Status { url: url.to_owned(), status }),
        }
    }
}

fn read_json(response: Response<Body>) -> Result<Value, String> {
    let body = http::read_body(response, PROVIDER_BODY_BYTES_MAX);
    let body = body.map_err(|error| request_error(error).to_string())?;
    serde_json::from_slice(&body).map_err(|_| "the response is not JSON".to_owned())
}

fn request_error(error: http::Error) -> RequestError {
    let timeout = Duration::from_millis(PROVIDER_TIMEOUT_MS);
    RequestError::new(error, timeout, timeout)
}

fn reject_login(reason: &str) -> Denial {
    tracing::warn!(target: "nacre::auth", reason, "rejected an OIDC login");
    Denial::InvalidToken
}
