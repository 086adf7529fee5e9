//! The HTTP client of the tests.
//!
//! Every status is a response, not an error. The client follows no redirects, ignores proxy
//! variables, adds only `Host` and the framing headers, and does not limit the size of a body.

pub mod mock;
pub mod raw;

use crate::server::Server;
use crate::wait::WAIT;
use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;
use std::io::BufRead;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use ureq::Agent;
use ureq::config::{AutoHeaderValue, ConfigBuilder};
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};
use ureq::typestate::AgentScope;

pub use ureq::Error;

/// Larger bodies are sent after `100 Continue`, so that a rejection is not lost to a TCP reset.
const EAGER_BYTES_MAX: usize = 64 * 1024;
const DEBUG_BYTES_MAX: usize = 2_000;
/// The maximum number of headers that the mock server or a raw connection parses.
const HEADERS_MAX: usize = 128;
/// The characters to percent-encode: all but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The address of an HTTP server. A port number stands for that port on 127.0.0.1.
pub trait Address {
    fn socket_address(&self) -> SocketAddr;
}

impl Address for u16 {
    fn socket_address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, *self).into()
    }
}

impl Address for SocketAddr {
    fn socket_address(&self) -> SocketAddr {
        *self
    }
}

impl Address for Server {
    fn socket_address(&self) -> SocketAddr {
        self.http_port().socket_address()
    }
}

impl<T: Address> Address for &T {
    fn socket_address(&self) -> SocketAddr {
        T::socket_address(self)
    }
}

impl<T: Address> Address for Arc<T> {
    fn socket_address(&self) -> SocketAddr {
        T::socket_address(self)
    }
}

/// The header line of a form body, for [`send_with`] and raw connections.
pub const FORM: &str = "content-type: application/x-www-form-urlencoded\r\n";

/// Builds a request that is sent over a new connection.
pub fn request(to: impl Address, method: &str, target: &str) -> Request {
    Client::new(to, WAIT).request(method, target).header("connection", "close")
}

#[track_caller]
pub fn send(to: impl Address, method: &str, target: &str) -> Response {
    request(to, method, target).send()
}

/// Sends a request with header `lines` that each end with CRLF. Panics if there is no response.
#[track_caller]
pub fn send_with(
    to: impl Address,
    method: &str,
    target: &str,
    lines: &str,
    body: &[u8],
) -> Response {
    let headers = lines.lines().map(|line| line.split_once(": ").expect("a header line"));
    request(to, method, target).headers(&headers.collect::<Vec<_>>()).body(body).send()
}

#[track_caller]
pub fn send_ok(to: impl Address, method: &str, target: &str) -> Response {
    request(to, method, target).send_ok()
}

/// The body of a GET response with status 200; `None` for any other outcome.
pub fn get_text(to: impl Address, target: &str) -> Option<String> {
    request(to, "GET", target).try_send().ok()?.ok_text()
}

/// The JSON body of a GET response with status 200; `null` for any other outcome.
pub fn get_json(to: impl Address, target: &str) -> Value {
    get_text(to, target).and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// The value of a Prometheus series, named with its labels. `None` if missing or unreachable.
pub fn metric(to: impl Address, series: &str) -> Option<f64> {
    let page = get_text(to, "/metrics")?;
    page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

/// A client of one server. It reuses its connections.
#[derive(Clone)]
pub struct Client {
    agent: Agent,
    origin: String,
}

impl Client {
    /// Creates a client whose `timeout` applies separately to each phase of a request.
    pub fn new(to: impl Address, timeout: Duration) -> Self {
        let origin = format!("http://{}", to.socket_address());
        Self { agent: agent_config(timeout).build().into(), origin }
    }

    /// An HTTPS client that trusts the certificates in a PEM file.
    pub fn with_tls(to: impl Address, ca_file: &Path) -> Self {
        let pem = std::fs::read(ca_file).expect("read the CA file");
        let certificate = |item| match item {
            Ok(PemItem::Certificate(certificate)) => Some(certificate),
            _ => None,
        };
        let roots: Vec<_> = parse_pem(&pem).filter_map(certificate).collect();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = TlsConfig::builder()
            .root_certs(RootCerts::new_with_certs(&roots))
            .unversioned_rustls_crypto_provider(provider);
        let origin = format!("https://{}", to.socket_address());
        Self { agent: agent_config(WAIT).tls_config(tls.build()).build().into(), origin }
    }

    /// Builds a request. `target` is the percent-encoded path and query.
    pub fn request(&self, method: &str, target: &str) -> Request {
        Request {
            agent: self.agent.clone(),
            method: method.to_owned(),
            url: format!("{}{target}", self.origin),
            headers: Vec::new(),
            body: Vec::new(),
        }
    }
}

fn agent_config(timeout: Duration) -> ConfigBuilder<AgentScope> {
    // Per-phase timeouts: with a global one, ureq starts a resolver thread for each request.
    let timeout = Some(timeout);
    Agent::config_builder()
        .http_status_as_error(false)
        .max_redirects(0)
        .proxy(None)
        .allow_non_standard_methods(true)
        .user_agent(AutoHeaderValue::None)
        .accept(AutoHeaderValue::None)
        .accept_encoding(AutoHeaderValue::None)
        .timeout_connect(timeout)
        .timeout_send_request(timeout)
        .timeout_await_100(timeout)
        .timeout_send_body(timeout)
        .timeout_recv_response(timeout)
        .timeout_recv_body(timeout)
}

#[must_use]
pub struct Request {
    agent: Agent,
    method: String,
    url: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Request {
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    pub fn headers(self, headers: &[(impl AsRef<str>, impl AsRef<str>)]) -> Self {
        headers.iter().fold(self, |this, (name, value)| this.header(name.as_ref(), value.as_ref()))
    }

    pub fn query(mut self, fields: &[(&str, &str)]) -> Self {
        if !fields.is_empty() {
            self.url.push(if self.url.contains('?') { '&' } else { '?' });
            self.url.push_str(&encode_fields(fields));
        }
        self
    }

    pub fn form(self, fields: &[(&str, &str)]) -> Self {
        self.header("content-type", "application/x-www-form-urlencoded").body(encode_fields(fields))
    }

    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    /// Fails if the server cannot be reached, times out or sends an incomplete response.
    pub fn try_send(&self) -> Result<Response, Error> {
        let mut request = http::Request::builder().method(&*self.method).uri(&self.url);
        for (name, value) in &self.headers {
            request = request.header(name, value.as_bytes());
        }
        if self.body.len() > EAGER_BYTES_MAX {
            request = request.header("expect", "100-continue");
        }
        let response = match self.body.is_empty() && matches!(&*self.method, "GET" | "HEAD") {
            true => self.agent.run(request.body(())?),
            false => self.agent.run(request.body(&self.body[..])?),
        };
        let (head, mut body) = response?.into_parts();
        let body = body.with_config().limit(u64::MAX).read_to_vec()?;
        Ok(Response { status: head.status.as_u16(), headers: head.headers, body })
    }

    #[track_caller]
    pub fn send(&self) -> Response {
        match self.try_send() {
            Ok(response) => response,
            Err(error) => panic!("{} {}: {error}", self.method, self.url),
        }
    }

    /// Sends the request, and panics unless the response status is 200.
    #[track_caller]
    pub fn send_ok(&self) -> Response {
        let response = self.send();
        assert_eq!(response.status, 200, "{} {}: {response:?}", self.method, self.url);
        response
    }
}

fn encode_fields(fields: &[(&str, &str)]) -> String {
    let escape = |text| utf8_percent_encode(text, ESCAPED);
    let pairs = fields.iter().map(|(name, value)| format!("{}={}", escape(name), escape(value)));
    pairs.collect::<Vec<_>>().join("&")
}

#[derive(Clone)]
pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        header(&self.headers, name)
    }

    #[track_caller]
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).expect("a UTF-8 body")
    }

    pub fn text_lossy(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }

    pub fn ok_text(self) -> Option<String> {
        String::from_utf8(self.body).ok().filter(|_| self.status == 200)
    }

    #[track_caller]
    pub fn json(&self) -> Value {
        match serde_json::from_slice(&self.body) {
            Ok(json) => json,
            Err(error) => panic!("invalid JSON: {error}: {self:?}"),
        }
    }

    /// The `code` field of Nacos' JSON response envelope.
    #[track_caller]
    pub fn code(&self) -> i64 {
        let Some(code) = self.json()["code"].as_i64() else { panic!("no envelope: {self:?}") };
        code
    }

    /// The `data` field of Nacos' JSON response envelope. Panics unless it reports success.
    #[track_caller]
    pub fn data(&self) -> Value {
        assert_eq!((self.status, self.code()), (200, 0), "{self:?}");
        self.json()["data"].take()
    }
}

impl fmt::Debug for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = String::from_utf8_lossy(&self.body[..self.body.len().min(DEBUG_BYTES_MAX)]);
        write!(f, "{} {:?} {body}", self.status, self.headers)
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    Some(std::str::from_utf8(headers.get(name)?.as_bytes()).expect("a UTF-8 header"))
}

fn header_map(headers: &[httparse::Header<'_>]) -> HeaderMap {
    let convert = |header: &httparse::Header<'_>| {
        let name = HeaderName::try_from(header.name).expect("a valid header name");
        (name, HeaderValue::from_bytes(header.value).expect("a valid header value"))
    };
    headers.iter().map(convert).collect()
}

/// Reads an HTTP head, including the final empty line. `None` if the connection closes first.
fn read_head(reader: &mut impl BufRead) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        reader.read_until(b'\n', &mut head).ok().filter(|count| *count > 0)?;
    }
    Some(head)
}

/// Reads a chunked or `Content-Length` body. `None` if the connection closes first.
fn read_body(reader: &mut impl BufRead, headers: &HeaderMap) -> Option<Vec<u8>> {
    if header(headers, "transfer-encoding") != Some("chunked") {
        let length = header(headers, "content-length");
        let mut body = vec![0; length.map_or(0, |length| length.parse().expect("a length"))];
        return reader.read_exact(&mut body).ok().map(|()| body);
    }
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok()?;
        let size = usize::from_str_radix(line.trim_end(), 16).ok()?;
        let mut chunk = vec![0; size + "\r\n".len()];
        reader.read_exact(&mut chunk).ok()?;
        if size == 0 {
            return Some(body);
        }
        body.extend_from_slice(&chunk[..size]);
    }
}
