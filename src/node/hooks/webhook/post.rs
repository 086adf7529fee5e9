//! Sends one event as an HTTP POST on a new connection. Redirects are not followed.

use super::event::Event;
use super::redact::Redactor;
use super::reply::{self, Failure, FailureKind};
use super::{Format, Settings};
use nacre_runtime::panic;
use nacre_transport::outbound::http::{self, Agent, RequestError};
use std::time::Duration;

/// The timeout for connecting, and for each read and write.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of the TLS handshake, the request and the response together.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum response bytes to read.
const RESPONSE_BYTES_MAX: u64 = 64 * 1024;

/// The result of one request. Its texts are shortened, and contain no secret of the settings.
#[derive(Debug)]
pub struct Attempt {
    /// The HTTP status; `None` without a response.
    pub status: Option<u16>,
    /// The response's body. It may repeat the event, and so a config's content.
    pub reply: String,
    pub(super) failure: Option<Failure>,
}

impl Attempt {
    /// Why the event was not delivered.
    pub fn error(&self) -> Option<&str> {
        self.failure.as_ref().map(|failure| &*failure.reason)
    }

    fn without_response(kind: FailureKind, reason: String) -> Self {
        Self { status: None, reply: String::new(), failure: Some(Failure { kind, reason }) }
    }
}

pub(super) struct WebhookClient<'a> {
    agent: Agent,
    settings: &'a Settings,
}

impl<'a> WebhookClient<'a> {
    pub fn new(settings: &'a Settings) -> Self {
        let trust = settings.address.trust();
        let agent = match &settings.proxy {
            Some(proxy) => {
                http::proxied_single_use_agent(trust, IO_TIMEOUT, EXCHANGE_TIMEOUT, proxy)
            }
            None => http::single_use_agent(trust, IO_TIMEOUT, EXCHANGE_TIMEOUT),
        };
        Self { agent, settings }
    }

    pub fn post(&mut self, event: &Event, at_ms: u64) -> Attempt {
        let request = Request::new(event, self.settings, at_ms);
        let mut attempt =
            panic::isolate("webhook", || self.exchange(&request)).unwrap_or_else(|panicked| {
                *self = Self::new(self.settings);
                // The retries are limited, so an event that always panics is finally dropped.
                Attempt::without_response(FailureKind::Unknown, panicked.to_string())
            });

        let secret = self
            .settings
            .secret
            .as_ref()
            .map(|it| String::from_utf8_lossy(it.bytes()).into_owned());
        let proxy_secrets = self.settings.proxy.iter().flat_map(|proxy| proxy.secrets());
        let redactor = Redactor::new(&request.url, proxy_secrets.chain(secret));

        attempt.reply = redactor.excerpt(&attempt.reply);
        if let Some(failure) = &mut attempt.failure {
            failure.reason = redactor.excerpt(&failure.reason);
            if failure.kind == FailureKind::RejectedByRobot && self.settings.template.is_none() {
                failure.reason.push_str("; the receiver is a chat robot, so set its format");
            }
        }
        attempt
    }

    fn exchange(&self, request: &Request) -> Attempt {
        let response = self.send(request);
        match response.map_err(|error| RequestError::new(error, IO_TIMEOUT, EXCHANGE_TIMEOUT)) {
            Ok((status, body)) => {
                let reply = String::from_utf8_lossy(&body).into_owned();
                let failure = reply::find_failure(status, &reply, self.settings.chat_service());
                Attempt { status: Some(status), reply, failure }
            }
            // The receiver is up but its response is malformed, so the retries are limited.
            Err(error @ RequestError::Malformed(_)) => {
                Attempt::without_response(FailureKind::Unknown, error.to_string())
            }
            Err(error) => Attempt::without_response(FailureKind::Unavailable, error.to_string()),
        }
    }

    fn send(&self, request: &Request) -> Result<(u16, Vec<u8>), http::Error> {
        let mut post = self.agent.post(&request.url);
        for (name, value) in &request.headers {
            post = post.header(*name, value.as_bytes());
        }
        let response = post.header("connection", "close").send(request.body.as_bytes())?;
        let status = response.status().as_u16();
        // An error while reading the body does not undo the delivery.
        Ok((status, http::read_body(response, RESPONSE_BYTES_MAX).unwrap_or_default()))
    }
}

/// One attempt to deliver an event. Signatures include the time, so each attempt has its own.
struct Request {
    url: String,
    headers: Vec<(&'static str, String)>,
    body: String,
}

impl Request {
    fn new(event: &Event, settings: &Settings, at_ms: u64) -> Self {
        let content_type = match (settings.format, &settings.template) {
            (Format::CloudEvents, None) => "application/cloudevents+json;charset=UTF-8",
            _ => "application/json;charset=UTF-8",
        };
        let at_s = at_ms / 1_000;
        let mut headers = vec![
            ("content-type", content_type.to_owned()),
            ("webhook-id", event.id.clone()),
            ("webhook-timestamp", at_s.to_string()),
        ];

        let mut url = settings.address.url();
        let mut body = event.body.clone();
        let chat = settings.chat();
        match (&settings.secret, chat) {
            (Some(secret), Some(chat)) => chat.sign(secret.bytes(), at_ms, &mut url, &mut body),
            (Some(secret), None) => {
                headers.push(("webhook-signature", secret.sign(&event.id, at_s, &body)));
            }
            (None, _) => {}
        }
        Self { url, headers, body }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hooks::webhook::WebhookAddress;

    #[test]
    fn a_malformed_response_counts_as_a_failure() {
        use std::io::{Read, Write};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let settings = Settings::new(WebhookAddress::parse(&url, || None).unwrap(), 0);
        let mut client = WebhookClient::new(&settings);
        let attempt = std::thread::scope(|scope| {
            scope.spawn(|| {
                let (mut stream, _) = listener.accept().unwrap();
                assert!(stream.read(&mut [0]).unwrap() > 0);
                stream.write_all(b"HTTP/1.1 200 OK\r\nX Y : z\r\n\r\n").unwrap();
                let _ = stream.read_to_end(&mut Vec::new());
            });
            client.post(&Event { id: "1".into(), body: "x".into() }, 0)
        });
        let Failure { kind, reason: error } = attempt.failure.unwrap();
        assert_eq!(kind, FailureKind::Unknown);
        assert!(error.starts_with("invalid HTTP response"), "{error}");
    }
}
