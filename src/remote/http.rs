//! The HTTP client for one nacre or Nacos server: connection pool, login and limits.

use super::explain::{self, DenialReason};
use super::resolver::PinnedResolver;
use arc_swap::ArcSwapOption;
use nacre_messages::reasons::Reason;
use nacre_runtime::clock::Epoch;
use nacre_shards::auth::api_token;
use nacre_transport::outbound::http::{self, Agent, Body, RequestError, Response};
use nacre_transport::outbound::{Endpoint, HttpProxy, ProxyEnvironment, TrustRoots};
use rustls::{CertificateError::UnknownIssuer, InvalidMessage::InvalidContentType};
use serde_json::Value;
use std::fmt;
use std::io::{ErrorKind, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use ureq::unversioned::transport::DefaultConnector;

/// Maximum response size in bytes. A larger page of configs is requested in smaller parts.
pub const RESPONSE_BYTES_MAX: u64 = 96 * 1024 * 1024;

/// Makes a node with incomplete instance lists reject the request, so that the client fails over.
pub const REQUIRE_COMPLETE: Pair<'static> = ("requireComplete", "true");

/// The `casMd5` for creating a config. It matches no content, but is ignored if no config exists.
pub const NO_CONTENT_MD5: &str = "00000000000000000000000000000000";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// A user agent to which Nacos does not send UDP pushes.
pub const MIGRATION_USER_AGENT: &str = "nacre-moving";

/// Minimum milliseconds between logins, so that a missing permission does not cause a login flood.
const LOGIN_INTERVAL_MS: u64 = 2_000;

/// How often a request is repeated while nodes cannot verify its token: in total, and with one
/// token, which is enough for a round over seven nodes.
const OTHER_KEY_RETRIES: u32 = 21;
const OTHER_KEY_RETRIES_PER_LOGIN: u32 = 7;

/// The [`HttpError::status`] of a permanent error that was raised locally.
const LOCAL_ERROR: u16 = 1;

pub type Pair<'a> = (&'a str, &'a str);

#[derive(Clone, Default)]
pub enum Auth {
    #[default]
    None,
    Token(String),
    Password {
        user: String,
        password: String,
    },
}

impl Auth {
    pub(crate) fn is_api_token(&self) -> bool {
        matches!(self, Self::Token(token) if token.starts_with(api_token::TEXT_PREFIX))
    }

    fn token(&self) -> Option<Arc<String>> {
        match self {
            Self::Token(token) => Some(Arc::new(token.clone())),
            _ => None,
        }
    }

    fn password_of(&self, name: &str) -> Option<&str> {
        match self {
            Self::Password { user, password } if user == name => Some(password),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpError {
    /// HTTP status; 0 if there was no response.
    pub status: u16,
    /// The Nacos error code in the response body; 0 if there is none.
    pub code: i64,
    pub text: String,
    pub(crate) denial: Option<DenialReason>,
    /// The field `reason` of the response body.
    pub(crate) reason: Option<Box<Reason>>,
    exceeded: Option<RequestLimit>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestLimit {
    Timeout,
    ResponseSize,
}

impl HttpError {
    pub fn new(status: u16, text: impl Into<String>) -> Self {
        Self { status, code: 0, text: text.into(), denial: None, reason: None, exceeded: None }
    }

    pub fn no_response(text: impl Into<String>) -> Self {
        Self::new(0, text)
    }

    pub fn permanent(text: impl Into<String>) -> Self {
        Self::new(LOCAL_ERROR, text)
    }

    /// Whether a retry may succeed: the server was unreachable, starting or overloaded.
    pub fn is_retryable(&self) -> bool {
        matches!(self.status, 0 | 429 | 502..=504)
    }

    /// Whether the resource does not exist. The numbers are Nacos' "not found" error codes.
    pub fn is_not_found(&self) -> bool {
        self.status == 404 || matches!(self.code, 20_004 | 21_008 | 22_001)
    }

    pub fn is_unsupported_route(&self) -> bool {
        matches!(self.status, 404 | 405 | 410 | 500 | 501)
    }

    /// Whether the server could not verify the token's signature.
    pub fn is_invalid_token(&self) -> bool {
        self.denial == Some(DenialReason::TokenInvalid)
    }

    /// Whether the token's user was deleted or has a new password.
    pub fn is_revoked_token(&self) -> bool {
        self.denial == Some(DenialReason::TokenRevoked)
    }

    pub fn is_timeout(&self) -> bool {
        self.exceeded == Some(RequestLimit::Timeout)
    }

    /// Whether the response exceeds [`RESPONSE_BYTES_MAX`] or the server's own size limit.
    pub fn is_too_large(&self) -> bool {
        self.exceeded == Some(RequestLimit::ResponseSize)
    }
}

impl std::error::Error for HttpError {}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            0 | LOCAL_ERROR | 401 | 403 => f.write_str(&self.text),
            status => write!(f, "HTTP {status}: {}", self.text),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct ClientLimits {
    /// The maximum number of idle connections in the pool.
    pub connections: usize,
    pub timeout: Duration,
}

pub struct HttpClient {
    agent: Agent,
    /// The base URL, without a trailing slash.
    base: String,
    login: Auth,
    token: ArcSwapOption<String>,
    clock: Epoch,
    /// Time of the last login, in ms since the start; 0 if there was none.
    logged_in_ms: AtomicU64,
    /// When to renew the token ahead of its expiry, in ms since the start.
    renew_at_ms: AtomicU64,
    resolver: PinnedResolver,
    /// The URL path for logins, which the first login determines.
    login_path: OnceLock<&'static str>,
    /// Appended to the error for a request that needs credentials.
    login_hint: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

impl HttpClient {
    pub fn new(address: &str, login: Auth, limits: ClientLimits, clock: Epoch) -> Self {
        let base = base_url(address);
        // If the system trust store fails to load, each HTTPS request reports an unknown issuer.
        let trust = base.starts_with("https:").then(TrustRoots::system).and_then(Result::ok);
        Self::with_base(base, trust.as_ref(), MIGRATION_USER_AGENT, login, limits, clock)
    }

    /// Like [`HttpClient::new`], but `base` must have its context path and no trailing slash.
    pub fn with_base(
        base: String,
        trust: Option<&TrustRoots>,
        user_agent: &str,
        login: Auth,
        limits: ClientLimits,
        clock: Epoch,
    ) -> Self {
        let ClientLimits { connections, timeout } = limits;
        let config = http::base_config(trust)
            .middleware(ProxyEnvironment::read())
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_global(Some(timeout))
            .max_idle_connections(connections)
            .max_idle_connections_per_host(connections)
            .user_agent(user_agent);
        let token = login.token();
        let resolver = PinnedResolver::new(&base);
        Self {
            agent: Agent::with_parts(config.build(), DefaultConnector::default(), resolver.clone()),
            resolver,
            renew_at_ms: AtomicU64::new(u64::MAX),
            base,
            login,
            token: ArcSwapOption::new(token),
            clock,
            logged_in_ms: AtomicU64::new(0),
            login_path: OnceLock::new(),
            login_hint: "",
        }
    }

    /// Sets the text that follows "authentication is required", such as the flag to pass.
    pub fn with_login_hint(self, login_hint: &'static str) -> Self {
        Self { login_hint, ..self }
    }

    /// A client with the same settings for another base URL, such as that of another member of the
    /// cluster. `login` replaces this client's credentials.
    pub fn for_base(&self, base: String, login: Auth) -> Self {
        let resolver = PinnedResolver::new(&base);
        let config = self.agent.config().clone();
        Self {
            agent: Agent::with_parts(config, DefaultConnector::default(), resolver.clone()),
            resolver,
            renew_at_ms: AtomicU64::new(u64::MAX),
            base,
            token: ArcSwapOption::new(login.token()),
            login,
            clock: self.clock,
            logged_in_ms: AtomicU64::new(0),
            login_path: OnceLock::new(),
            login_hint: self.login_hint,
        }
    }

    /// Whether this client has the same password for `name` as `other`. `None` unless both log in
    /// as that user.
    pub fn has_same_password(&self, other: &Self, name: &str) -> Option<bool> {
        Some(self.login.password_of(name)? == other.login.password_of(name)?)
    }

    pub fn base_url(&self) -> &str {
        &self.base
    }

    pub fn token(&self) -> Option<Arc<String>> {
        self.token.load_full()
    }

    pub fn resolver(&self) -> &PinnedResolver {
        &self.resolver
    }

    /// Whether the server responds in time, with any status.
    pub fn responds_within(&self, timeout: Duration) -> bool {
        let request = self.agent.get(format!("{}/v1/console/health/liveness", self.base));
        let sent = request.config().timeout_global(Some(timeout)).build().call();
        // Read the body, so that the connection is reused.
        sent.is_ok_and(|response| http::read_body(response, RESPONSE_BYTES_MAX).is_ok())
    }

    /// Sends a GET request with the access token of `other`; `None` if `other` has no token.
    pub fn get_with_token_of(
        &self,
        other: &Self,
        path: &str,
        pairs: &[Pair<'_>],
    ) -> Option<Result<Vec<u8>, HttpError>> {
        let token = other.token.load_full()?;
        Some(self.send_once(Method::Get, path, pairs, &[], Some(&token)))
    }

    /// Sends a request and returns the body of a 200 response.
    pub fn call_raw(
        &self,
        method: Method,
        path: &str,
        pairs: &[Pair<'_>],
        headers: &[Pair<'_>],
    ) -> Result<Vec<u8>, HttpError> {
        self.with_token(&|token| self.send_once(method, path, pairs, headers, token))
    }

    pub fn send_json(
        &self,
        method: Method,
        path: &str,
        query: &[Pair<'_>],
        body: &str,
    ) -> Result<Value, HttpError> {
        let text = self.with_token(&|token| {
            let url = format!("{}{path}", self.base);
            let mut request = match method {
                Method::Put => self.agent.put(url),
                _ => self.agent.post(url),
            };
            if let Some(token) = token {
                request = request.header("Authorization", format!("Bearer {token}"));
            }
            let request = request.query_pairs(query.iter().copied());
            let sent = request.content_type("application/json").send(body);
            self.read_body(sent.map_err(|error| self.transport_error(error))?)
        })?;
        self.parse_json_data(path, &text)
    }

    /// Posts JSON and returns the body while it arrives.
    /// The client's timeout applies to the head of the response, and `timeout` to its body.
    pub fn post_stream(
        &self,
        path: &str,
        query: &[Pair<'_>],
        body: &str,
        timeout: Option<Duration>,
    ) -> Result<impl Read + use<>, HttpError> {
        self.with_token(&|token| {
            let request = self.agent.post(format!("{}{path}", self.base)).config();
            let head_timeout = self.agent.config().timeouts().global;
            let request = request.timeout_global(None).timeout_recv_response(head_timeout);
            let mut request = request.timeout_recv_body(timeout).build();
            if let Some(token) = token {
                request = request.header("Authorization", format!("Bearer {token}"));
            }

            let request = request.query_pairs(query.iter().copied());
            let sent = request.content_type("application/json").send(body);
            let response = sent.map_err(|error| self.transport_error(error))?;
            match response.status().as_u16() {
                200 => Ok(response.into_body().into_reader()),
                _ => Err(self.read_error(response)),
            }
        })
    }

    /// Calls `send` with the access token. If the token is rejected, retries with a new one.
    fn with_token<T>(
        &self,
        send: &dyn Fn(Option<&String>) -> Result<T, HttpError>,
    ) -> Result<T, HttpError> {
        if self.clock.elapsed_ms() >= self.renew_at_ms.load(Ordering::Relaxed) {
            self.renew_token();
        }
        let token = self.token.load_full();
        let result = send(token.as_deref());
        if !result.as_ref().is_err_and(|error| matches!(error.status, 401 | 403)) {
            return result;
        }
        // Skip the renewal if another thread has already replaced the token.
        if *self.token.load() == token {
            self.renew_token();
        }
        match self.token.load_full() {
            same if same == token => result,
            renewed => send(renewed.as_deref()),
        }
    }

    /// Sends a request and returns its JSON data. Fails if the envelope has an error code.
    pub fn json(
        &self,
        method: Method,
        path: &str,
        pairs: &[Pair<'_>],
        headers: &[Pair<'_>],
    ) -> Result<Value, HttpError> {
        self.parse_json_data(path, &self.call_raw(method, path, pairs, headers)?)
    }

    fn parse_json_data(&self, path: &str, text: &[u8]) -> Result<Value, HttpError> {
        if text.iter().all(u8::is_ascii_whitespace) {
            return Ok(Value::Null);
        }
        let value = serde_json::from_slice(text).map_err(|error| {
            HttpError::no_response(format!("{}{path} returned invalid JSON: {error}", self.base))
        })?;
        unwrap_envelope(value)
    }

    fn send_once(
        &self,
        method: Method,
        path: &str,
        pairs: &[Pair<'_>],
        headers: &[Pair<'_>],
        token: Option<&String>,
    ) -> Result<Vec<u8>, HttpError> {
        let address = format!("{}{path}", self.base);
        let token = token.map(|token| format!("Bearer {token}"));
        let authorized = token.as_deref().map(|token| ("Authorization", token));
        // As bytes, because a value may have characters outside of ASCII.
        let headers = headers.iter().copied().chain(authorized).map(|(k, v)| (k, v.as_bytes()));
        let sent = match method {
            Method::Post => {
                let request = headers.fold(self.agent.post(&address), |r, (k, v)| r.header(k, v));
                request.send_form(pairs.iter().copied())
            }
            // Nacos ignores form bodies for these methods.
            Method::Put | Method::Patch => {
                let request = match method {
                    Method::Put => self.agent.put(&address),
                    _ => self.agent.patch(&address),
                };
                let request = headers.fold(request, |r, (k, v)| r.header(k, v));
                request.query_pairs(pairs.iter().copied()).send_empty()
            }
            Method::Get | Method::Delete => {
                let request = match method {
                    Method::Get => self.agent.get(&address),
                    _ => self.agent.delete(&address),
                };
                let request = headers.fold(request, |r, (k, v)| r.header(k, v));
                request.query_pairs(pairs.iter().copied()).call()
            }
        };
        let response = sent.map_err(|error| self.transport_error(error))?;
        self.read_body(response)
    }

    fn transport_error(&self, error: http::Error) -> HttpError {
        let total_timeout = self.agent.config().timeouts().global.unwrap_or_default();
        self.request_error(&RequestError::new(error, CONNECT_TIMEOUT, total_timeout))
    }

    fn request_error(&self, error: &RequestError) -> HttpError {
        let proxy = self.proxy_authority();
        let hint = match error {
            RequestError::Io(error) if error.kind() == ErrorKind::ConnectionRefused => {
                match proxy {
                    Some(_) => "; check that the proxy is running, or list the server in NO_PROXY",
                    None => "; check that the server is running, and that the address is correct",
                }
            }
            RequestError::Malformed(_) => {
                "; check that this is the HTTP port, not the gRPC port, and whether it uses TLS"
            }
            RequestError::Io(error) => {
                error.get_ref().and_then(|inner| inner.downcast_ref()).map_or("", tls_hint)
            }
            RequestError::Tls(error) => tls_hint(error),
            _ => "",
        };
        let exceeded =
            matches!(error, RequestError::Timeout { .. }).then_some(RequestLimit::Timeout);
        let route = proxy.map(|it| format!(" through the proxy {it}")).unwrap_or_default();
        let text = format!("{}{route}: {error}{hint}", self.base);
        HttpError { exceeded, ..HttpError::no_response(text) }
    }

    /// The host and port of the proxy that this client's requests use.
    fn proxy_authority(&self) -> Option<String> {
        let url = self.base.parse().ok()?;
        ProxyEnvironment::read().proxy_for(&url).map(HttpProxy::authority)
    }

    fn read_body(&self, response: Response<Body>) -> Result<Vec<u8>, HttpError> {
        match response.status().as_u16() {
            200 => self.read_bytes(response),
            _ => Err(self.read_error(response)),
        }
    }

    fn read_bytes(&self, response: Response<Body>) -> Result<Vec<u8>, HttpError> {
        http::read_body(response, RESPONSE_BYTES_MAX).map_err(|error| match error {
            http::Error::BodyExceedsLimit(_) => HttpError {
                exceeded: Some(RequestLimit::ResponseSize),
                ..HttpError::no_response("the response is too large")
            },
            error => self.transport_error(error),
        })
    }

    fn read_error(&self, response: Response<Body>) -> HttpError {
        let status = response.status().as_u16();
        if status == 407 {
            return self.request_error(&RequestError::ProxyAuthentication);
        }

        let parsed = match self.read_bytes(response) {
            Ok(body) => parse_error(status, &body, &self.login),
            Err(error) => return error,
        };
        match parsed.denial == Some(DenialReason::LoginRequired) {
            // Name the server in the message, because imports and bridges talk to two servers.
            true => {
                let text = format!("{}: {}{}", self.base, parsed.text, self.login_hint);
                HttpError { text, ..parsed }
            }
            false => parsed,
        }
    }

    /// Calls `send` until it reaches a node that can verify the token of this client's own login.
    /// Behind a load balancer, nodes may have different signing keys. A new login helps if the
    /// balancer assigns connections to nodes, and a repetition if it assigns requests.
    pub(crate) fn retry_on_other_signing_key<T>(
        &self,
        send: &dyn Fn() -> Result<T, HttpError>,
    ) -> Result<T, HttpError> {
        let mut result = send();
        let (Auth::Password { .. }, Some(path)) = (&self.login, self.login_path.get()) else {
            return result;
        };

        for retry in 0..OTHER_KEY_RETRIES {
            if !result.as_ref().is_err_and(HttpError::is_invalid_token) {
                break;
            }
            if retry.is_multiple_of(OTHER_KEY_RETRIES_PER_LOGIN) {
                self.send_login(path)?;
            }
            result = send();
        }
        result
    }

    /// Reads a route that is public unless `nacre.auth.metrics.enabled` is set, and logs in if so.
    pub fn get_server_state(&self, path: &str) -> Result<Value, HttpError> {
        let get = || self.json(Method::Get, path, &[], &[]);
        match get() {
            // A request without a token gets the same denial as a wrong password.
            Err(error) if error.denial == Some(DenialReason::WrongPassword) => {
                self.log_in_at("/v3/auth/user/login")?;
                get()
            }
            result => result,
        }
    }

    /// Logs in at `path` if a password is configured. Later logins also use `path`.
    pub fn log_in_at(&self, path: &'static str) -> Result<(), HttpError> {
        self.send_login(self.login_path.get_or_init(|| path))
    }

    fn send_login(&self, path: &str) -> Result<(), HttpError> {
        let Auth::Password { user, password } = &self.login else { return Ok(()) };
        self.logged_in_ms.store(self.clock.elapsed_ms().max(1), Ordering::Relaxed);
        let pairs = [("username", user.as_str()), ("password", password.as_str())];
        // Omit the token: the server would check even an expired token instead of the password.
        let result = self.send_once(Method::Post, path, &pairs, &[], None);
        let text = result.map_err(|error| match error.status {
            0 => error,
            _ => HttpError { text: format!("login as {user} failed: {}", error.text), ..error },
        })?;
        let response: Value = serde_json::from_slice(&text).unwrap_or_default();
        // Some Nacos 3.x versions wrap the token in a `data` envelope.
        let token = response["accessToken"].as_str().or(response["data"]["accessToken"].as_str());
        let token = token
            .ok_or_else(|| HttpError::no_response(format!("login as {user} returned no token")))?;
        self.token.store(Some(Arc::new(token.to_owned())));
        let ttl_s = response["tokenTtl"].as_u64().or(response["data"]["tokenTtl"].as_u64());
        let half_ttl_ms = ttl_s.map_or(u64::MAX, |ttl_s| ttl_s.saturating_mul(500));
        self.renew_at_ms
            .store(self.clock.elapsed_ms().saturating_add(half_ttl_ms), Ordering::Relaxed);
        Ok(())
    }

    /// Renews the token, at most once per `LOGIN_INTERVAL_MS` across all threads. If the login
    /// fails, the next request reports the rejected token.
    fn renew_token(&self) {
        let now = self.clock.elapsed_ms();
        let claim = |last| (now >= last + LOGIN_INTERVAL_MS).then_some(now);
        let claimed = self.logged_in_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, claim);
        if let (Ok(_), Some(path)) = (claimed, self.login_path.get()) {
            let _ = self.send_login(path);
        }
    }
}

fn tls_hint(error: &rustls::Error) -> &'static str {
    match error {
        rustls::Error::InvalidMessage(InvalidContentType) => "; the port may not use TLS",
        rustls::Error::InvalidCertificate(UnknownIssuer) => {
            "; the certificate's CA is not trusted: specify it with --ca-file or SSL_CERT_FILE"
        }
        _ => "",
    }
}

/// Parses an error response: Nacos' `Result` envelope, Spring's error JSON, or plain text.
fn parse_error(status: u16, body: &[u8], login: &Auth) -> HttpError {
    const MESSAGE_CHARS_MAX: usize = 300;
    let body = String::from_utf8_lossy(body);
    let json: Value = serde_json::from_str(&body).unwrap_or_default();
    let message = ["data", "message"].iter().find_map(|key| json[key].as_str());
    let text: String = message.unwrap_or(body.trim()).chars().take(MESSAGE_CHARS_MAX).collect();
    let (text, denial) = explain::explain_error_response(status, &text, login);
    // Servers report an oversized page with a generic error code, so only the text identifies it.
    let exceeded = text.contains("too large").then_some(RequestLimit::ResponseSize);
    let reason = serde_json::from_value(json["reason"].clone()).ok();
    HttpError { status, code: json["code"].as_i64().unwrap_or(0), text, denial, reason, exceeded }
}

/// Unwraps Nacos' `Result` (code 0) or `RestResult` (code 200) envelope, if there is one.
fn unwrap_envelope(mut value: Value) -> Result<Value, HttpError> {
    let Some(code) = value.get("code").and_then(Value::as_i64) else { return Ok(value) };
    if value.get("data").is_none() && value.get("message").is_none() {
        return Ok(value);
    }
    match code {
        0 | 200 => Ok(value["data"].take()),
        _ => {
            let message = ["data", "message"].iter().find_map(|key| value[key].as_str());
            Err(HttpError { code, ..HttpError::new(200, message.unwrap_or("no reason")) })
        }
    }
}

/// Normalizes a server address to a base URL: `old:8848` becomes `http://old:8848/nacos`.
pub fn base_url(address: &str) -> String {
    let address = address.trim().trim_end_matches('/');
    let url = match address.contains("://") {
        true => address.to_owned(),
        false => format!("http://{address}"),
    };
    match Endpoint::parse(&url) {
        Ok(endpoint) if endpoint.target == "/" => format!("{url}/nacos"),
        _ => url,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn base_url_adds_default_scheme_and_context_path() {
        for (input, expected) in [
            ("old:8848", "http://old:8848/nacos"),
            (" http://old:8848/ ", "http://old:8848/nacos"),
            ("https://old/nacos/", "https://old/nacos"),
            ("http://old:80/registry", "http://old:80/registry"),
        ] {
            assert_eq!(base_url(input), expected);
        }
    }

    #[test]
    fn transport_errors_are_classified_by_type() {
        let limits = ClientLimits { connections: 1, timeout: CONNECT_TIMEOUT };
        let client = HttpClient::new("127.0.0.1:1", Auth::None, limits, Epoch::now());
        assert!(client.transport_error(http::Error::Timeout(ureq::Timeout::Global)).is_timeout());
        let tls = std::io::Error::other(rustls::Error::from(UnknownIssuer));
        assert!(client.transport_error(tls.into()).text.contains("--ca-file"));
        let other =
            client.transport_error(std::io::Error::other("timed out after too large").into());
        assert!(!other.is_timeout() && !other.is_too_large());
    }

    #[test]
    fn nacos_result_envelopes_are_unwrapped() {
        let data = json!({"data": [1], "message": null});
        for (code, expected) in [(0, Ok(json!([1]))), (200, Ok(json!([1])))] {
            let mut value = data.clone();
            value["code"] = code.into();
            assert_eq!(unwrap_envelope(value), expected);
        }
        let heartbeat = json!({"clientBeatInterval": 5000, "code": 10200});
        assert_eq!(
            unwrap_envelope(heartbeat.clone()),
            Ok(heartbeat),
            "a heartbeat reply has no envelope"
        );
        let bad =
            unwrap_envelope(json!({"code": 20004, "message": "resource not found", "data": null}));
        assert!(bad.unwrap_err().is_not_found());
    }

    #[test]
    fn parses_spring_plain_text_and_nacos_error_bodies() {
        let spring = br#"{"timestamp":1,"status":403,"error":"Forbidden","message":"no right"}"#;
        assert_eq!(parse_error(403, spring, &Auth::None).text, "access denied: no right");
        assert_eq!(parse_error(400, b"caused: bad;\n", &Auth::None).text, "bad");
        let result =
            parse_error(500, br#"{"code":20005,"message":"conflict","data":"md5"}"#, &Auth::None);
        assert_eq!((result.code, result.text.as_str()), (20_005, "md5"));
    }
}
