//! Thousands of concurrent HTTP logins, each on a connection of its own. None is retried.

use crate::auth::{AccessToken, LOGIN_PATH};
use crate::drive::CONNECTING_MAX;
use crate::drive::sources::SourceAddresses;
use crate::engine::{Engine, SocketEvent, interrupt};
use crate::progress::ProgressBar;
use crate::scenario::Target;
use crate::series::Series;
use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// The rest of a longer response is discarded.
const RESPONSE_BYTES_MAX: usize = 16 << 10;

pub(super) struct Login<'a> {
    pub(super) user: &'a str,
    pub(super) node: SocketAddr,
}

pub(super) struct Burst<'a> {
    pub(super) logins: &'a [Login<'a>],
    pub(super) password: &'a str,
    /// Maximum number of logins in progress.
    pub(super) concurrency: usize,
    /// If no login ends for this long, all remaining ones count as rejected.
    pub(super) timeout: Duration,
}

#[derive(Default)]
pub(super) struct BurstResult {
    pub(super) tokens: Vec<Option<AccessToken>>,
    /// From the connect to the token.
    pub(super) latency: Series,
    pub(super) rejected: u64,
    pub(super) first_error: Option<String>,
}

#[derive(Default)]
struct Exchange {
    started_ns: u64,
    is_connected: bool,
    response: Vec<u8>,
    error: Option<io::Error>,
}

/// The logins in progress, by socket. A socket's number is the index of its login.
struct Exchanges {
    engine: Engine,
    open: HashMap<u32, Exchange>,
    connecting: usize,
}

impl Burst<'_> {
    pub(super) fn run(&self, target: &Target) -> io::Result<BurstResult> {
        let total = self.logins.len();
        let sources = SourceAddresses::new(target.address.ip(), total, &target.bind);
        let mut exchanges =
            Exchanges { engine: Engine::new(total)?, open: HashMap::new(), connecting: 0 };

        let mut progress_ns = target.team.now_ns();
        let mut progress = ProgressBar::new("logins", 0, total as u64, progress_ns);
        let mut result = BurstResult { tokens: vec![None; total], ..BurstResult::default() };
        result.latency.restart(progress_ns, self.timeout);

        let mut started = 0;
        let mut done = 0;
        while done < total && !interrupt::is_interrupted() {
            while started < total
                && started - done < self.concurrency
                && exchanges.connecting < CONNECTING_MAX
            {
                let exchange = Exchange { started_ns: target.team.now_ns(), ..Exchange::default() };
                let node = self.logins[started].node.into();
                exchanges.engine.connect(started as u32, node, sources.for_client(started));
                exchanges.open.insert(started as u32, exchange);
                exchanges.connecting += 1;
                started += 1;
            }

            let finished = exchanges.poll(self)?;
            let now_ns = target.team.now_ns();
            for (socket, exchange) in finished {
                result.record(socket as usize, &exchange, now_ns);
                done += 1;
                progress_ns = now_ns;
            }

            progress.update(done as u64, now_ns);
            if Duration::from_nanos(now_ns - progress_ns) > self.timeout {
                result.reject(total - done, format!("no response within {:?}", self.timeout));
                break;
            }
        }

        exchanges.engine.close_all_and_wait(self.timeout)?;
        Ok(result)
    }

    /// Like the Java SDK, sends the user in the query and the password in the body.
    fn encode_request(&self, socket: u32) -> Vec<u8> {
        let Login { user, node } = self.logins[socket as usize];
        let mut body = "password=".to_owned();
        body.extend(self.password.bytes().map(|byte| format!("%{byte:02X}")));

        let length = body.len();
        let request = format!(
            "POST {LOGIN_PATH}?username={user} HTTP/1.1\r\nHost: {node}\r\nConnection: close\r\n\
             Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {length}\r\n\r\n\
             {body}"
        );
        request.into_bytes()
    }
}

impl Exchanges {
    /// Waits for events, sends requests on new connections, and returns the finished exchanges.
    fn poll(&mut self, burst: &Burst<'_>) -> io::Result<Vec<(u32, Exchange)>> {
        let mut connected = Vec::new();
        let mut finished = Vec::new();

        self.engine.wait(Duration::from_millis(100))?;
        self.engine.drain_events(|socket, event| {
            let Some(exchange) = self.open.get_mut(&socket) else { return };
            match event {
                SocketEvent::Connected => {
                    exchange.is_connected = true;
                    self.connecting -= 1;
                    connected.push(socket);
                }
                SocketEvent::Received(bytes) => {
                    exchange.response.extend_from_slice(bytes);
                    exchange.response.truncate(RESPONSE_BYTES_MAX);
                }
                SocketEvent::Sent(_) => {}
                SocketEvent::Lost(error) => {
                    exchange.error = error;
                    self.connecting -= usize::from(!exchange.is_connected);
                    finished.extend(self.open.remove_entry(&socket));
                }
            }
        });

        for socket in connected.into_iter().filter(|socket| self.open.contains_key(socket)) {
            self.engine.send(socket, burst.encode_request(socket));
        }
        for (socket, _) in &finished {
            self.engine.close(*socket);
        }
        Ok(finished)
    }
}

impl BurstResult {
    fn record(&mut self, login: usize, exchange: &Exchange, now_ns: u64) {
        match (parse_response(&String::from_utf8_lossy(&exchange.response)), &exchange.error) {
            (Ok(token), _) => {
                self.tokens[login] = Some(token);
                self.latency.record(now_ns, now_ns - exchange.started_ns);
            }
            (Err(_), Some(error)) => self.reject(1, error.to_string()),
            (Err(reason), None) => self.reject(1, reason),
        }
    }

    fn reject(&mut self, logins: usize, reason: String) {
        self.rejected += logins as u64;
        self.first_error.get_or_insert(reason);
    }
}

/// Reads the token from a response. Nacos sends the body as a single chunk.
fn parse_response(response: &str) -> Result<AccessToken, String> {
    let (head, body) = response.split_once("\r\n\r\n").ok_or("closed without a response")?;
    let status = head.split_whitespace().nth(1).unwrap_or_default();
    if status != "200" {
        return Err(format!("status {status}: {}", body.replace("\r\n", " ")));
    }

    let json = body.trim_start_matches(|c| c != '{').trim_end_matches(|c| c != '}');
    serde_json::from_str(json).map_err(|_| "the response has no accessToken".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_successful_response_yields_a_token() {
        let json = r#"{"accessToken":"t"}"#;
        for body in [json.to_owned(), format!("13\r\n{json}\r\n0\r\n\r\n")] {
            let token = parse_response(&format!("HTTP/1.1 200 \r\nVary: Origin\r\n\r\n{body}"));
            assert_eq!(token.unwrap().as_str(), "t");
        }

        assert_eq!(parse_response("HTTP/1.1 503 \r\n\r\nbusy").unwrap_err(), "status 503: busy");
        assert!(parse_response("HTTP/1.1 200 OK\r\n\r\n{}").is_err());
        assert!(parse_response("").is_err());
    }
}
