//! Requests to the provider: for its keys, and for the user of a login. The calls block, so only
//! the provider's thread makes them. A panic fails that request only.

use super::published::{Payload, Published};
use super::{Oidc, ProviderError, Unverified, claims, encoded};
use crate::keys::Keys;
use crate::limits::{
    PROVIDER_ANSWER_BYTES_MAX, PROVIDER_REST_MS, PROVIDER_TIMEOUT_MS, PROVIDER_WORD_BYTES_MAX,
};
use crate::token::Claims;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nacre_runtime::clock::{Clock, Epoch};
use nacre_runtime::panic::isolate;
use nacre_shards::auth::Denial;
use nacre_transport::outbound::http::{self, Agent, Body, Proxy, RequestError, Response};
use serde_json::Value;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// An authorization code from the browser, with its PKCE verifier and nonce.
#[derive(Clone, PartialEq, Eq)]
pub struct Exchange {
    pub code: String,
    pub verifier: String,
    pub nonce: String,
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Exchange(…)")
    }
}

pub struct Client {
    oidc: Arc<Oidc>,
    /// Invalidated when verified tokens may no longer be valid.
    tokens: Arc<Keys>,
    agent: Agent,
    clock: Clock,
    /// The last fetched key set.
    set: Value,
    next_look_ms: u64,
    /// The last error, so that a long outage is logged once.
    last_error: Option<ProviderError>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({})", self.oidc.rules.issuer)
    }
}

impl Client {
    pub fn new(oidc: Arc<Oidc>, tokens: Arc<Keys>, epoch: Epoch) -> Self {
        let timeout = Some(Duration::from_millis(PROVIDER_TIMEOUT_MS));
        let config = http::config(oidc.rules.trust.as_ref())
            .proxy(Proxy::try_from_env())
            .timeout_global(timeout);
        let agent = config.build().new_agent();
        let clock = Clock::new(epoch);
        Self { oidc, tokens, agent, clock, set: Value::Null, next_look_ms: 0, last_error: None }
    }

    /// Fetches the keys again when their TTL or the backoff after a failure has passed.
    pub fn keep_fresh(&mut self) {
        if self.clock.tick().now.tick_ms >= self.next_look_ms {
            self.learn();
        }
    }

    pub fn now_ms(&mut self) -> u64 {
        self.clock.tick().now.tick_ms
    }

    /// Fetches the keys for a token with an unknown one. Jobs that queued up behind a fetch share
    /// its result.
    pub fn learn_unless_recent(&mut self) {
        if self.now_ms() >= self.oidc.next_question_ms.load(Ordering::Relaxed) {
            self.learn();
        }
    }

    /// Fetches the provider's discovery document and keys. The current keys stay in use if that
    /// fails.
    fn learn(&mut self) -> bool {
        let outcome = isolate("oidc", || self.read()).unwrap_or_else(|it| Err(it.into()));
        let now_ms = self.clock.tick().now.tick_ms;
        self.oidc.asked(now_ms);
        match outcome {
            Ok(published) => {
                self.next_look_ms = now_ms + self.oidc.rules.keys_ttl_s * 1_000;
                if self.last_error.take().is_some() {
                    tracing::warn!(target: "nacre::auth", "identity provider is reachable again");
                }
                self.oidc.published.store(Some(Arc::new(published)));
                true
            }
            Err(why) => {
                self.next_look_ms = now_ms + PROVIDER_REST_MS;
                if self.last_error.as_ref() != Some(&why) {
                    let issuer = &self.oidc.rules.issuer;
                    tracing::warn!(
                        target: "nacre::auth",
                        issuer,
                        error = %why,
                        "failed to fetch the keys of the identity provider"
                    );
                }
                self.last_error = Some(why);
                false
            }
        }
    }

    fn read(&mut self) -> Result<Published, ProviderError> {
        let rules = &self.oidc.rules;
        let about = format!("{}/.well-known/openid-configuration", rules.issuer);
        let about = self.json(&about, None)?;
        let mut set = Value::Null;
        let published = Published::read(&about, rules, |address| {
            set = self.json(address, None)?;
            Ok(set.clone())
        })?;
        if self.set != set {
            self.set = set;
            // Tokens signed with a revoked key must not stay in the token caches.
            self.tokens.outdate();
        }
        Ok(published)
    }

    /// Exchanges an authorization code for the user's claims.
    ///
    /// # Errors
    /// The provider is unreachable, or rejects the login.
    pub fn exchange(&mut self, brought: &Exchange) -> Result<Claims, Denial> {
        isolate("oidc", || self.redeem(brought)).unwrap_or(Err(Denial::NoProvider))
    }

    fn redeem(&mut self, brought: &Exchange) -> Result<Claims, Denial> {
        if self.oidc.published().is_none() && !self.learn() {
            return Err(Denial::NoProvider);
        }
        let oidc = Arc::clone(&self.oidc);
        let published = oidc.published().ok_or(Denial::NoProvider)?;
        let tokens = self.tokens_for(&published, brought)?;
        let text = |name: &str| tokens.get(name).and_then(Value::as_str);
        let id_token =
            text("id_token").ok_or_else(|| refused("the token response has no id_token"))?;
        let audience = [oidc.rules.client_id.clone()];
        let now_s = self.clock.tick().now.unix_ms / 1_000;
        let open = |published: &Published| published.open(id_token, &oidc.rules, &audience, now_s);
        let mut opened = open(&published);
        if opened == Err(Unverified::UnknownKey) && self.learn() {
            let newer = oidc.published().ok_or(Denial::NoProvider)?;
            opened = open(&newer);
        }
        let mut payload = opened.map_err(|doubt| match doubt {
            Unverified::Denied(denial) => denial,
            Unverified::UnknownKey => refused("the ID token is signed with an unpublished key"),
        })?;
        let said = |name: &str| payload.get(name).and_then(Value::as_str);
        if said("nonce") != Some(&brought.nonce) {
            return Err(refused("the ID token has the wrong nonce"));
        }
        if said("azp").is_some_and(|party| party != oidc.rules.client_id) {
            return Err(refused("the ID token was issued to another client"));
        }
        self.complete(&mut payload, &published, text("access_token"));
        claims::of(&payload, &oidc.rules)
    }

    fn tokens_for(&self, published: &Published, brought: &Exchange) -> Result<Value, Denial> {
        let rules = &self.oidc.rules;
        let (id, secret) = (&rules.client_id, &rules.client_secret.0);
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", &brought.code),
            ("redirect_uri", &rules.redirect_uri),
            ("code_verifier", &brought.verifier),
        ];
        let mut request = self.agent.post(&published.token).header("accept", "application/json");
        if secret.is_empty() || published.is_secret_in_body {
            form.push(("client_id", id));
        }
        if !secret.is_empty() && published.is_secret_in_body {
            form.push(("client_secret", secret));
        } else if !secret.is_empty() {
            let pair = STANDARD.encode(format!("{}:{}", encoded(id), encoded(secret)));
            request = request.header("authorization", format!("Basic {pair}"));
        }
        let sent = request.send_form(form).map_err(|error| {
            let error = request_error(error);
            tracing::warn!(target: "nacre::auth", %error, "OIDC token request failed");
            Denial::NoProvider
        })?;
        let status = sent.status().as_u16();
        let answer = body(sent).map_err(|why| refused(&why))?;
        if status == 200 {
            return Ok(answer);
        }
        let word = answer.get("error").and_then(Value::as_str).unwrap_or_default();
        let word = &word[..word.floor_char_boundary(PROVIDER_WORD_BYTES_MAX)];
        Err(refused(&format!("the token endpoint returned HTTP status {status}, error {word:?}")))
    }

    /// Adds what the ID token leaves out. Many providers return names and roles only from the
    /// UserInfo endpoint, and Keycloak has its roles in the access token only.
    fn complete(&self, payload: &mut Payload, published: &Published, access: Option<&str>) {
        let (rules, Some(access)) = (&self.oidc.rules, access) else { return };
        if (!payload.contains_key(&rules.name_claim) || !claims::has_roles(payload, rules))
            && let Some(address) = &published.userinfo
        {
            match self.json(address, Some(access)) {
                Ok(Value::Object(more)) => claims::merge(payload, more),
                Ok(_) => {}
                Err(why) => {
                    tracing::warn!(
                        target: "nacre::auth",
                        error = %why,
                        "OIDC UserInfo request failed"
                    );
                }
            }
        }
        if let Ok(more) = published.signed(access, rules, None) {
            claims::merge(payload, more);
        }
    }

    fn json(&self, address: &str, token: Option<&str>) -> Result<Value, ProviderError> {
        let mut request = self.agent.get(address).header("accept", "application/json");
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let failed = |reason| ProviderError::Request { url: address.to_owned(), reason };
        let answer = request.call().map_err(|error| failed(request_error(error).to_string()))?;
        match answer.status().as_u16() {
            200 => body(answer).map_err(failed),
            status => Err(ProviderError::Status { url: address.to_owned(), status }),
        }
    }
}

fn body(answer: Response<Body>) -> Result<Value, String> {
    let body = http::read_body(answer, PROVIDER_ANSWER_BYTES_MAX);
    let body = body.map_err(|error| request_error(error).to_string())?;
    serde_json::from_slice(&body).map_err(|_| "the response is not JSON".to_owned())
}

fn request_error(error: http::Error) -> RequestError {
    let timeout = Duration::from_millis(PROVIDER_TIMEOUT_MS);
    RequestError::new(error, timeout, timeout)
}

fn refused(reason: &str) -> Denial {
    tracing::warn!(target: "nacre::auth", reason, "rejected an OIDC login");
    Denial::Invalid
}
