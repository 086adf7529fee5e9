//! TLS of one HTTP connection, on a non-blocking socket.

use super::TlsPort;
use rustls::{ServerConnection, StreamOwned};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;

/// A TLS connection on a non-blocking socket; reads and writes may return `WouldBlock`.
#[derive(Debug)]
pub struct TlsSocket {
    stream: StreamOwned<ServerConnection, TcpStream>,
    port: Arc<TlsPort>,
    client: SocketAddr,
    /// Whether the outcome of the handshake is still to be recorded.
    is_handshaking: bool,
}

impl TlsSocket {
    pub fn new(tcp: TcpStream, client: SocketAddr, port: Arc<TlsPort>) -> io::Result<Self> {
        let tls = ServerConnection::new(port.config()).map_err(io::Error::other)?;
        Ok(Self { stream: StreamOwned::new(tls, tcp), port, client, is_handshaking: true })
    }

    pub fn has_unsent_output(&self) -> bool {
        self.stream.conn.wants_write()
    }

    /// Reads decrypted bytes.
    ///
    /// # Errors
    /// `WouldBlock`, or the client was rejected or has disconnected.
    pub fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let read = match self.stream.read(bytes) {
            // HTTP has its own framing, so EOF without `close_notify` cannot hide truncation.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(0),
            read => read,
        };
        if self.is_handshaking {
            self.record_handshake(read.as_ref().err());
        }
        read
    }

    /// Only a TLS error counts as a failure. Health checks disconnect at any point of a handshake.
    fn record_handshake(&mut self, error: Option<&io::Error>) {
        if let Some(error) = error.filter(|error| error.kind() == ErrorKind::InvalidData) {
            self.is_handshaking = false;
            self.port.handshakes.record_failure(self.client.ip(), error);
        } else if !self.stream.conn.is_handshaking() {
            self.is_handshaking = false;
            self.port.handshakes.record_success();
        }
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
