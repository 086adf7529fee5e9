//! TLS of one HTTP connection, on a non-blocking socket.

use super::TlsPort;
use rustls::{ServerConnection, StreamOwned};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;

const PLAINTEXT_REJECTION: &[u8] = b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\
    content-type: text/plain;charset=UTF-8\r\ncontent-length: 39\r\n\r\n\
    this port requires TLS: use https://...";

/// A TLS connection on a non-blocking socket; reads and writes may return `WouldBlock`.
#[derive(Debug)]
pub struct TlsSocket {
    stream: StreamOwned<ServerConnection, TcpStream>,
    port: Arc<TlsPort>,
    stage: HandshakeStage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HandshakeStage {
    New,
    Handshake,
    Open,
    Failed,
}

impl TlsSocket {
    pub fn new(tcp: TcpStream, port: Arc<TlsPort>) -> io::Result<Self> {
        let tls = ServerConnection::new(port.config()).map_err(io::Error::other)?;
        Ok(Self { stream: StreamOwned::new(tls, tcp), port, stage: HandshakeStage::New })
    }

    pub fn has_unsent_output(&self) -> bool {
        self.stream.conn.wants_write()
    }

    /// Reads decrypted bytes.
    ///
    /// # Errors
    /// `WouldBlock`, or the client was rejected or has disconnected.
    pub fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        if self.stage == HandshakeStage::New {
            self.reject_plaintext()?;
        }
        let read = match self.stream.read(bytes) {
            // HTTP has its own framing, so EOF without `close_notify` cannot hide truncation.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(0),
            read => read,
        };
        let is_healthy = match &read {
            Ok(_) => true,
            Err(error) => error.kind() == ErrorKind::WouldBlock,
        };
        if self.stage == HandshakeStage::Handshake {
            if !is_healthy {
                self.record_handshake_failure(read.as_ref().err());
            } else if !self.stream.conn.is_handshaking() {
                self.stage = HandshakeStage::Open;
                self.port.handshakes.record_success();
            }
        }
        read
    }

    /// Rejects a client that sends plain HTTP, which is detected from its first byte.
    fn reject_plaintext(&mut self) -> io::Result<()> {
        let mut first = [0];
        let count = self.stream.sock.peek(&mut first)?;
        self.stage = HandshakeStage::Handshake;
        if count == 0 || !first[0].is_ascii_uppercase() {
            return Ok(());
        }
        let _ = self.stream.sock.write(PLAINTEXT_REJECTION);
        // Closing with unread input would reset the connection and discard the response.
        let _ = self.stream.sock.read(&mut [0; 4_096]);
        let error = io::Error::other("the client sent plain HTTP");
        self.record_handshake_failure(Some(&error));
        Err(error)
    }

    fn record_handshake_failure(&mut self, reason: Option<&io::Error>) {
        self.stage = HandshakeStage::Failed;
        let peer = self.stream.sock.peer_addr().map_or("unknown".to_owned(), |at| at.to_string());
        let reason = reason.map_or(String::new(), ToString::to_string);
        self.port.handshakes.record_failure(peer, reason);
    }

    /// Buffers as much as fits, and sends what the socket accepts.
    ///
    /// # Errors
    /// `WouldBlock` if the buffer is full, or the client has disconnected.
    pub fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.stream.write_vectored(slices) {
            Ok(0) if slices.iter().any(|slice| !slice.is_empty()) => {
                Err(ErrorKind::WouldBlock.into())
            }
            written => written,
        }
    }

    /// Sends as much buffered output as the socket accepts.
    ///
    /// # Errors
    /// `WouldBlock` if output remains, or the client has disconnected.
    pub fn flush(&mut self) -> io::Result<()> {
        while self.stream.conn.wants_write() {
            self.stream.conn.write_tls(&mut self.stream.sock)?;
        }
        Ok(())
    }

    /// Sends `close_notify` and shuts down the write side.
    ///
    /// # Errors
    /// See [`Self::flush`]. After `WouldBlock`, call this method again.
    pub fn shut_down(&mut self) -> io::Result<()> {
        self.stream.conn.send_close_notify();
        self.flush()?;
        self.stream.sock.shutdown(Shutdown::Write)
    }
}
