//! A raw HTTP/1.1 connection, for malformed requests, pipelining, long polls and connection reuse.

use super::{HEADERS_MAX, Response, header_map, read_body, read_head};
use crate::server::Server;
use crate::wait::WAIT;
use std::io::{BufReader, Write};
use std::net::{Shutdown, TcpStream};

pub struct RawConnection(BufReader<TcpStream>);

impl RawConnection {
    pub fn connect(server: &Server) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", server.http_port())).expect("connect");
        stream.set_read_timeout(Some(WAIT)).expect("set a timeout");
        stream.set_nodelay(true).expect("set nodelay");
        Self(BufReader::with_capacity(64 * 1024, stream))
    }

    pub fn send(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).expect("the server reads");
    }

    /// Sends bytes that the server may reject before it has read all of them.
    pub fn try_send(&mut self, bytes: &[u8]) {
        let _ = self.0.get_mut().write_all(bytes);
    }

    pub fn shutdown_write(&mut self) {
        let _ = self.0.get_ref().shutdown(Shutdown::Write);
    }

    pub fn request(&mut self, method: &str, target: &str) -> Response {
        self.request_with(method, target, "", b"")
    }

    /// Sends a request with header `lines` that each end with CRLF, and reads the response.
    pub fn request_with(
        &mut self,
        method: &str,
        target: &str,
        lines: &str,
        body: &[u8],
    ) -> Response {
        self.send_request(method, target, lines, body);
        self.read_response_to(method).unwrap_or_else(|| panic!("no response to {method} {target}"))
    }

    pub fn send_request(&mut self, method: &str, target: &str, lines: &str, body: &[u8]) {
        let length = match body.is_empty() && method == "GET" {
            true => String::new(),
            false => format!("content-length: {}\r\n", body.len()),
        };
        let head = format!("{method} {target} HTTP/1.1\r\nhost: x\r\n{lines}{length}\r\n");
        self.send(head.as_bytes());
        self.try_send(body);
    }

    /// The next response; `None` if the server closed the connection.
    pub fn response(&mut self) -> Option<Response> {
        self.read_response_to("GET")
    }

    fn read_response_to(&mut self, method: &str) -> Option<Response> {
        let head = read_head(&mut self.0)?;
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut parsed = httparse::Response::new(&mut headers);
        parsed.parse(&head).expect("a valid response head");
        let (status, headers) = (parsed.code?, header_map(parsed.headers));
        let has_body = status != 100 && method != "HEAD";
        let body = if has_body { read_body(&mut self.0, &headers)? } else { Vec::new() };
        Some(Response { status, headers, body })
    }
}
