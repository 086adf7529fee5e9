//! TLS of one gRPC connection, without a buffer of its own while it is idle.

use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, InsufficientSizeError,
    UnbufferedStatus, WriteTraffic,
};
use rustls::{Error, ServerConfig};
use std::sync::Arc;

/// Maximum bytes buffered while a handshake is queued; enough for long certificate chains.
const BUFFERED_BYTES_MAX: usize = 64 * 1_024;

/// Maximum plaintext per record, and the encryption overhead with a margin for a key update.
const RECORD_BYTES_MAX: usize = 16 * 1_024;
const OVERHEAD_BYTES: usize = 64;

pub struct Session {
    tls: UnbufferedServerConnection,
    /// An incomplete record, or bytes saved for a later [`Self::receive`].
    buffered: Vec<u8>,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Nothing has been sent to the client yet.
    New,
    Handshake,
    Open,
    /// Rejected or closed. rustls must not be called again: it may refer to bytes that were freed,
    /// and it panics if it has to reject a client twice.
    Closed,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct ReceiveStatus {
    /// The handshake completed in this call.
    pub has_opened: bool,
    /// The client has closed its side.
    pub has_ended: bool,
    /// A partial record is buffered.
    pub is_incomplete: bool,
}

impl Session {
    pub fn new(config: Arc<ServerConfig>) -> Result<Self, Error> {
        let tls = UnbufferedServerConnection::new(config)?;
        Ok(Self { tls, buffered: Vec::new(), stage: Stage::New })
    }

    /// Whether the server has responded to the client.
    pub fn has_started(&self) -> bool {
        self.stage != Stage::New
    }

    pub fn is_open(&self) -> bool {
        self.stage == Stage::Open
    }

    /// Buffers handshake bytes for a later [`Self::receive`]. Returns `false` if over the limit.
    pub fn buffer(&mut self, bytes: &[u8]) -> bool {
        let fits = self.buffered.len() + bytes.len() <= BUFFERED_BYTES_MAX;
        if fits {
            self.buffered.extend_from_slice(bytes);
        }
        fits
    }

    /// Appends the decrypted application data to `plain`, and TLS protocol responses to `out`.
    ///
    /// # Errors
    /// The client is rejected; `out` holds the alert.
    pub fn receive(
        &mut self,
        bytes: &[u8],
        plain: &mut Vec<u8>,
        out: &mut Vec<u8>,
    ) -> Result<ReceiveStatus, Error> {
        if self.stage == Stage::Closed {
            return Err(Error::HandshakeNotComplete);
        }
        let mut input = std::mem::take(&mut self.buffered);
        input.extend_from_slice(bytes);
        let mut received = ReceiveStatus::default();
        let (was_open, out_len) = (self.is_open(), out.len());
        let consumed = self.process(&mut input, plain, out, &mut received);
        let consumed = consumed.inspect_err(|_| self.stage = Stage::Closed)?;
        if self.stage == Stage::New && out.len() > out_len {
            self.stage = Stage::Handshake;
        }
        if consumed < input.len() {
            input.drain(..consumed);
            self.buffered = input;
        }
        received.has_opened = self.is_open() && !was_open;
        received.is_incomplete = !self.buffered.is_empty();
        Ok(received)
    }

    /// Processes the TLS records in `input` and returns the number of bytes consumed.
    fn process(
        &mut self,
        input: &mut [u8],
        plain: &mut Vec<u8>,
        out: &mut Vec<u8>,
        received: &mut ReceiveStatus,
    ) -> Result<usize, Error> {
        let mut consumed = 0;
        loop {
            let status = self.tls.process_tls_records(&mut input[consumed..]);
            let UnbufferedStatus { discard, state, .. } = status;
            let is_done = match state {
                Ok(ConnectionState::ReadTraffic(mut traffic)) => {
                    while let Some(record) = traffic.next_record() {
                        let record = record?;
                        consumed += record.discard;
                        plain.extend_from_slice(record.payload);
                    }
                    false
                }
                Ok(ConnectionState::EncodeTlsData(mut data)) => {
                    encode(&mut data, out);
                    false
                }
                Ok(ConnectionState::TransmitTlsData(data)) => {
                    data.done();
                    false
                }
                Ok(ConnectionState::PeerClosed) => {
                    received.has_ended = true;
                    false
                }
                Ok(ConnectionState::WriteTraffic(_)) => {
                    self.stage = Stage::Open;
                    true
                }
                Ok(_) => true,
                Err(error) => {
                    // Send the alert to the client.
                    let rest = &mut input[consumed + discard..];
                    if let Ok(ConnectionState::EncodeTlsData(mut data)) =
                        self.tls.process_tls_records(rest).state
                    {
                        encode(&mut data, out);
                    }
                    return Err(error);
                }
            };
            consumed += discard;
            if is_done {
                return Ok(consumed);
            }
        }
    }

    /// Encrypts `out[start..]`. Before the handshake completes, drops it rather than send
    /// plaintext.
    pub fn seal(&mut self, out: &mut Vec<u8>, start: usize) {
        if out.len() == start {
            return;
        }
        let plain = out.split_off(start);
        let records = plain.len() / RECORD_BYTES_MAX + 1;
        let capacity = plain.len() + records * OVERHEAD_BYTES;
        self.write(out, capacity, |traffic, to| traffic.encrypt(&plain, to));
    }

    /// Sends `close_notify`. Later calls have no effect.
    pub fn end(&mut self, out: &mut Vec<u8>) {
        self.write(out, OVERHEAD_BYTES, |traffic, to| traffic.queue_close_notify(to));
        self.stage = Stage::Closed;
    }

    fn write(
        &mut self,
        out: &mut Vec<u8>,
        mut capacity: usize,
        write: impl Fn(&mut WriteTraffic<'_, Data>, &mut [u8]) -> Result<usize, EncryptError>,
    ) {
        while self.is_open() {
            // The buffered bytes are not a complete record, so this only queries the state.
            match self.tls.process_tls_records(&mut self.buffered).state {
                Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                    let start = out.len();
                    out.resize(start + capacity, 0);
                    let written = write(&mut traffic, &mut out[start..]);
                    out.truncate(start + written.as_ref().copied().unwrap_or(0));
                    match written {
                        Err(EncryptError::InsufficientSize(InsufficientSizeError {
                            required_size,
                        })) => capacity = required_size,
                        _ => return,
                    }
                }
                Ok(ConnectionState::EncodeTlsData(mut data)) => encode(&mut data, out),
                Ok(ConnectionState::TransmitTlsData(data)) => data.done(),
                _ => return,
            }
        }
    }
}

type Data = rustls::server::ServerConnectionData;

fn encode(data: &mut EncodeTlsData<'_, Data>, out: &mut Vec<u8>) {
    let start = out.len();
    loop {
        match data.encode(&mut out[start..]) {
            Err(EncodeError::InsufficientSize(InsufficientSizeError { required_size })) => {
                out.resize(start + required_size, 0);
            }
            written => return out.truncate(start + written.unwrap_or(0)),
        }
    }
}

#[cfg(test)]
mod tests;
