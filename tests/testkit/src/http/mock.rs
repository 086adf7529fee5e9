//! A mock HTTP/1.1 server on loopback.

use super::{HEADERS_MAX, header, header_map, read_body, read_head};
use crate::wait::{WAIT, until_some};
use http::{HeaderMap, StatusCode};
use std::cell::Cell;
use std::io::{BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;

pub struct MockRequest {
    pub method: String,
    /// The request target: the path and the query string.
    pub target: String,
    pub body: Vec<u8>,
    /// The raw connection, for tests that send streamed or malformed responses.
    pub stream: TcpStream,
    headers: HeaderMap,
    keep_alive: Cell<bool>,
}

impl MockRequest {
    /// Waits for a connection and reads its first request. For tests that respond step by step.
    pub fn accept(listener: &TcpListener) -> Self {
        listener.set_nonblocking(true).expect("set nonblocking");
        let (stream, _) =
            until_some("a client connects to the mock server", || listener.accept().ok());
        stream.set_read_timeout(Some(WAIT)).expect("set a timeout");
        Self::read(&mut BufReader::new(stream)).expect("an HTTP/1.1 request")
    }

    fn read(reader: &mut BufReader<TcpStream>) -> Option<Self> {
        let head = read_head(reader)?;
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut parsed = httparse::Request::new(&mut headers);
        parsed.parse(&head).ok().filter(|_| parsed.version == Some(1))?;
        let headers = header_map(parsed.headers);
        Some(Self {
            method: parsed.method?.to_owned(),
            target: parsed.path?.to_owned(),
            body: read_body(reader, &headers)?,
            stream: reader.get_ref().try_clone().expect("clone the socket"),
            headers,
            keep_alive: Cell::new(false),
        })
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        header(&self.headers, name)
    }

    pub fn respond(&self, status: u16, body: &str) {
        self.respond_with(status, &[], body);
    }

    /// Sends a response with extra headers. Ignores write errors, since a client may close early.
    pub fn respond_with(&self, status: u16, headers: &[(&str, &str)], body: &str) {
        let status = StatusCode::from_u16(status).expect("a status code");
        let mut head = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n", body.len());
        head.extend(headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
        let _ = (&self.stream).write_all(format!("{head}\r\n{body}").as_bytes());
        let closes = self.header("connection") == Some("close") || headers.contains(&CLOSE);
        self.keep_alive.set(!closes);
    }
}

pub const CLOSE: (&str, &str) = ("connection", "close");

/// A mock HTTP server that runs until the test process exits.
pub struct MockServer {
    port: u16,
    connection_count: Arc<AtomicUsize>,
}

impl MockServer {
    /// `handler` gets one request at a time. If it does not respond, the connection closes unless
    /// the handler keeps a clone of the stream.
    pub fn start(handler: impl FnMut(&MockRequest) + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("its address").port();
        let (handler, connections) = (Arc::new(Mutex::new(handler)), Arc::new(AtomicUsize::new(0)));
        let server = Self { port, connection_count: connections.clone() };
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                connections.fetch_add(1, SeqCst);
                let handler = handler.clone();
                thread::spawn(move || serve_connection(stream, &handler));
            }
        });
        server
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn connection_count(&self) -> usize {
        self.connection_count.load(SeqCst)
    }
}

fn serve_connection(stream: TcpStream, handler: &Mutex<impl FnMut(&MockRequest)>) {
    let mut reader = BufReader::new(stream);
    while let Some(request) = MockRequest::read(&mut reader) {
        handler.lock().expect("the handler has not panicked")(&request);
        if !request.keep_alive.get() {
            return;
        }
    }
}

pub struct StatusServer {
    server: MockServer,
    status: Arc<AtomicU16>,
}

impl StatusServer {
    pub fn start(status: u16) -> Self {
        let status = Arc::new(AtomicU16::new(status));
        let current = status.clone();
        let server = MockServer::start(move |request| {
            request.respond_with(current.load(SeqCst), &[CLOSE], "")
        });
        Self { server, status }
    }

    pub fn port(&self) -> u16 {
        self.server.port()
    }

    pub fn set_status(&self, status: u16) {
        self.status.store(status, SeqCst);
    }
}
