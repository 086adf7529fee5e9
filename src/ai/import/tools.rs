//! An MCP client that lists the tools of a running server, over streamable HTTP or HTTP with SSE.

use super::fetch::{self, Client, FetchError};
use nacre_transport::outbound::http::{Body, Response};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read};
use url::Url;

const TOOLS_MAX: usize = 1000;

/// The MCP version that nacre proposes. Any other works too, since `tools/list` never changed.
const PROTOCOL_VERSION: &str = "2025-06-18";

/// Maximum characters of a server's error message that are passed to the caller.
const MESSAGE_CHARS_MAX: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    Sse,
    Streamable,
}

pub fn list_server_tools(
    client: &Client,
    transport: Transport,
    url: &str,
    token: Option<&str>,
) -> Result<Vec<Value>, FetchError> {
    let headers = token.map(|token| ("authorization", format!("Bearer {token}")));
    let headers = headers.into_iter().collect();
    let mut session = McpSession { client, url: url.to_owned(), headers, events: None, last_id: 0 };
    if transport == Transport::Sse {
        session.open_stream()?;
    }
    let tools = session.initialize().and_then(|()| session.list_tools());
    session.close();
    tools
}

struct McpSession<'a> {
    client: &'a Client,
    url: String,
    headers: Vec<(&'static str, String)>,
    /// With SSE, the stream on which all responses arrive.
    events: Option<EventStream>,
    last_id: u64,
}

const SESSION_ID_HEADER: &str = "mcp-session-id";

impl McpSession<'_> {
    /// Opens the SSE stream, whose first event names the URL for messages.
    fn open_stream(&mut self) -> Result<(), FetchError> {
        let mut request =
            self.client.new_http_agent()?.get(&self.url).header("accept", "text/event-stream");
        for (name, value) in &self.headers {
            request = request.header(*name, value.as_bytes());
        }
        let mut events = EventStream::new(self.client.reader(request.call()?)?);
        let endpoint = events.next_event_data("endpoint")?;
        // Require the same origin, so that the access token is not sent to another server.
        let base = Url::parse(&self.url).ok();
        let url = base.and_then(|base| {
            base.join(endpoint.trim()).ok().filter(|url| url.origin() == base.origin())
        });
        let url =
            url.ok_or_else(|| unexpected_response("the message endpoint is on another server"))?;
        self.url = self.client.url(&url[url::Position::BeforePath..url::Position::AfterQuery]);
        self.events = Some(events);
        Ok(())
    }

    fn initialize(&mut self) -> Result<(), FetchError> {
        let client = json!({"name": "nacre", "version": env!("CARGO_PKG_VERSION")});
        let params =
            json!({"protocolVersion": PROTOCOL_VERSION, "capabilities": {}, "clientInfo": client});
        let result = self.call("initialize", &params)?;
        let version = result["protocolVersion"].as_str().unwrap_or(PROTOCOL_VERSION);
        self.headers.push(("mcp-protocol-version", version.to_owned()));
        let response = self.post(&json!({"jsonrpc": "2.0", "method": "notifications/initialized"}));
        self.client.reader(response?).map(drop)
    }

    /// Fetches all pages of the tool list. Endless pagination is cut off by the import's deadline.
    fn list_tools(&mut self) -> Result<Vec<Value>, FetchError> {
        let (mut tools, mut params) = (Vec::new(), json!({}));
        loop {
            let mut result = self.call("tools/list", &params)?;
            let Some(Value::Array(page)) = result.get_mut("tools").map(Value::take) else {
                return Err(unexpected_response("the result of tools/list has no tools"));
            };
            tools.extend(page);
            if tools.len() > TOOLS_MAX {
                return Err(FetchError::TooManyTools(TOOLS_MAX));
            }
            match result["nextCursor"].as_str().filter(|cursor| !cursor.is_empty()) {
                None => return Ok(tools),
                Some(cursor) if params["cursor"] == cursor => {
                    return Err(unexpected_response("tools/list repeats its cursor"));
                }
                Some(cursor) => params = json!({"cursor": cursor}),
            }
        }
    }

    /// Ends a streamable session. This is optional for both sides, so errors are ignored.
    fn close(&self) {
        let has_session = self.headers.iter().any(|(name, _)| *name == SESSION_ID_HEADER);
        if has_session && let Ok(agent) = self.client.new_http_agent() {
            let request = agent.delete(&self.url);
            let _ =
                self.headers.iter().fold(request, |it, (k, v)| it.header(*k, v.as_bytes())).call();
        }
    }

    fn post(&self, message: &Value) -> Result<Response<Body>, FetchError> {
        let request =
            self.client.new_http_agent()?.post(&self.url).content_type("application/json");
        let request = request.header("accept", "application/json, text/event-stream");
        let request = self.headers.iter().fold(request, |it, (k, v)| it.header(*k, v.as_bytes()));
        Ok(request.send(message.to_string())?)
    }

    fn call(&mut self, method: &str, params: &Value) -> Result<Value, FetchError> {
        self.last_id += 1;
        let id = self.last_id;
        let response =
            self.post(&json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params}))?;
        let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        if let Some(session) = header(SESSION_ID_HEADER).filter(|_| id == 1) {
            self.headers.push((SESSION_ID_HEADER, session.to_owned()));
        }
        let is_stream = header("content-type").is_some_and(|it| it.contains("text/event-stream"));
        let mut message = match &mut self.events {
            Some(events) => self.client.reader(response).and_then(|_| events.read_response(id))?,
            None if is_stream => {
                EventStream::new(self.client.reader(response)?).read_response(id)?
            }
            None => self.client.read_json(response)?,
        };
        if let Some(result) = message.get_mut("result") {
            return Ok(result.take());
        }
        let reason = message["error"]["message"].as_str().filter(|_| message["jsonrpc"] == "2.0");
        let reason: String =
            reason.unwrap_or("no JSON-RPC result").chars().take(MESSAGE_CHARS_MAX).collect();
        Err(FetchError::Protocol(format!("{method} failed: {reason}")))
    }
}

fn unexpected_response(reason: &str) -> FetchError {
    FetchError::Protocol(reason.to_owned())
}

/// A stream of server-sent events. The underlying reader limits the line length.
struct EventStream(BufReader<Box<dyn Read>>);

impl EventStream {
    fn new(source: impl Read + 'static) -> Self {
        Self(BufReader::new(Box::new(source)))
    }

    fn next_event_data(&mut self, expected: &str) -> Result<String, FetchError> {
        let (mut kind, mut data) = (String::new(), String::new());
        for line in (&mut self.0).lines() {
            let line = line?;
            let (field, value) = line.split_once(':').unwrap_or((&line, ""));
            let value = value.strip_prefix(' ').unwrap_or(value);
            match field {
                "event" => value.clone_into(&mut kind),
                "data" => data.extend([value, "\n"]),
                _ if line.is_empty() => {
                    let is_match = kind == expected || kind.is_empty() && expected == "message";
                    if is_match && !data.trim().is_empty() {
                        return Ok(data);
                    }
                    kind.clear();
                    data.clear();
                }
                _ => {}
            }
        }
        Err(FetchError::Protocol(format!("the stream ended before an event of type {expected}")))
    }

    /// Reads the response to request `id`, skipping the server's own requests and notifications.
    fn read_response(&mut self, id: u64) -> Result<Value, FetchError> {
        loop {
            let message =
                fetch::parse_json(self.next_event_data("message")?.as_bytes(), "an event")?;
            if message["id"] == id && message.get("method").is_none() {
                return Ok(message);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_response_skips_unrelated_sse_events() {
        let stream = ": ping\r\n\r\nid: 1\ndata:\n\nevent: other\ndata: x\n\n\
            data: {\"id\":2,\"method\":\"ping\"}\n\n\
            event: message\r\ndata: {\"id\":2,\r\ndata:\"result\":7}\r\n\r\n";
        let mut events = EventStream::new(stream.as_bytes());
        assert_eq!(events.read_response(2).unwrap()["result"], 7);
        assert!(matches!(events.read_response(3), Err(FetchError::Protocol(_))));
    }
}
