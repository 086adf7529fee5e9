//! Reads what precedes the first request: a PROXY header, and the choice between TLS and plaintext.
//!
//! Input stays in the kernel until it is understood, so a slow client occupies no buffer. The
//! deadline of the first request head applies.

use crate::http1::stream::Socket;
use crate::http1::watch::{ConnectionState, Liveness};
use crate::proxy_protocol::{HEADER_BYTES_MAX, Header, ProxyProtocol};
use crate::tls::{self, TlsPort, TlsSocket};
use std::future::poll_fn;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::task::Poll;

const PLAINTEXT_REJECTION: &[u8] = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\
    content-type: text/plain;charset=UTF-8\r\ncontent-length: 39\r\n\r\n\
    this port requires TLS: use https://...";

/// The protocols that a port accepts before HTTP.
#[derive(Debug, Clone, Default)]
pub(super) struct OpeningProtocols {
    pub tls: Option<Arc<TlsPort>>,
    pub proxy: Arc<ProxyProtocol>,
}

impl OpeningProtocols {
    /// Returns the socket and the client's address; `None` if the connection must be closed.
    pub(super) async fn open(
        &self,
        tcp: TcpStream,
        peer: SocketAddr,
        state: &ConnectionState,
    ) -> Option<(Socket, SocketAddr)> {
        let mut client = peer;
        if self.proxy.trusts(peer.ip()) {
            client = self.read_proxy_header(&tcp, peer, state).await?;
        }

        let Some(port) = &self.tls else { return Some((Socket::Plain(tcp), client)) };
        let is_tls = peek_until(&tcp, state, |bytes| Some(bytes[0] == tls::HANDSHAKE_BYTE)).await?;
        if is_tls {
            let socket = TlsSocket::new(tcp, client, Arc::clone(port)).ok()?;
            return Some((Socket::Tls(Box::new(socket)), client));
        }

        if port.allow_plaintext {
            port.handshakes.record_plaintext();
            return Some((Socket::Plain(tcp), client));
        }

        self.reject_plaintext(tcp, client, port, state);
        None
    }

    async fn read_proxy_header(
        &self,
        mut tcp: &TcpStream,
        proxy: SocketAddr,
        state: &ConnectionState,
    ) -> Option<SocketAddr> {
        let read = |bytes: &[u8]| match self.proxy.read_header(proxy, bytes) {
            Header::Incomplete => None,
            header => Some(header),
        };
        let Header::Accepted { length, client } = peek_until(tcp, state, read).await? else {
            return None;
        };

        state.with_buffer(|buffer| tcp.read_exact(&mut buffer[..length])).ok()?;
        Some(client)
    }

    fn reject_plaintext(
        &self,
        mut tcp: TcpStream,
        client: SocketAddr,
        port: &TlsPort,
        state: &ConnectionState,
    ) {
        state.with_buffer(|buffer| {
            // Closing with unread input would reset the connection and discard the response.
            let count = tcp.read(buffer).unwrap_or(0);
            if !self.proxy.report_untrusted_header(client.ip(), &buffer[..count]) {
                port.handshakes.record_failure(client.ip(), "the client sent plain HTTP");
                let _ = tcp.write(PLAINTEXT_REJECTION);
            }
        });
    }
}

/// Passes the unread input, which is never empty, to `decide` until that returns a result. Returns
/// `None` if the client disconnects or the connection is ended first.
async fn peek_until<T>(
    tcp: &TcpStream,
    state: &ConnectionState,
    decide: impl Fn(&[u8]) -> Option<T>,
) -> Option<T> {
    poll_fn(|cx| {
        if state.poll_liveness(cx.waker()) != Liveness::Open {
            return Poll::Ready(None);
        }
        if !state.readiness.may_read() {
            return Poll::Pending;
        }

        // Other connections must not take the shared buffer's content for their own input.
        state.set_buffer_owner(0);
        let peeked = state.with_buffer(|buffer| match tcp.peek(&mut buffer[..HEADER_BYTES_MAX]) {
            Ok(0) => Err(ErrorKind::UnexpectedEof),
            Ok(count) => decide(&buffer[..count]).ok_or(ErrorKind::WouldBlock),
            Err(error) => Err(error.kind()),
        });
        match peeked {
            Err(ErrorKind::WouldBlock) if !state.readiness.is_peer_closed() => {
                state.readiness.mark_read_blocked();
                Poll::Pending
            }
            result => Poll::Ready(result.ok()),
        }
    })
    .await
}
