//! TLS of one gRPC connection, without a buffer of its own while it is idle.

mod records;

use records::Records;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, InsufficientSizeError,
    UnbufferedStatus, WriteTraffic,
};
use rustls::{Error, ProtocolVersion, ServerConfig};
use std::sync::Arc;

/// Maximum bytes buffered while a handshake is queued; enough for long certificate chains.
const BUFFERED_BYTES_MAX: usize = 64 * 1_024;

/// Maximum plaintext per record, and the encryption overhead with a margin for a key update.
const RECORD_BYTES_MAX: usize = 16 * 1_024;
const OVERHEAD_BYTES: usize = 64;

pub struct Session {
    layer: Layer,
    /// An incomplete record, or bytes saved for a later [`Self::receive`].
    buffered: Vec<u8>,
    stage: Stage,
}

enum Layer {
    /// Every handshake, and all of TLS 1.2.
    Rustls(Box<UnbufferedServerConnection>),
    Records(Records),
    /// Rejected or closed.
    Closed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Nothing has been sent to the client yet.
    New,
    Handshake,
    Open,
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
    /// `config` must come from [`ServerOptions::config`](super::ServerOptions::config).
    pub fn new(config: Arc<ServerConfig>) -> Result<Self, Error> {
        let layer = Layer::Rustls(Box::new(UnbufferedServerConnection::new(config)?));
        Ok(Self { layer, buffered: Vec::new(), stage: Stage::New })
    }

    /// Whether the server has responded to the client.
    pub fn has_started(&self) -> bool {
        self.stage != Stage::New
    }

    pub fn is_open(&self) -> bool {
        self.stage == Stage::Open && !matches!(self.layer, Layer::Closed)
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
        let mut input = std::mem::take(&mut self.buffered);
        input.extend_from_slice(bytes);
        let mut received = ReceiveStatus::default();
        let (was_open, out_len) = (self.is_open(), out.len());
        let consumed = match &mut self.layer {
            Layer::Rustls(tls) => process(tls, &mut input, plain, out, &mut received),
            Layer::Records(records) => records.receive(&mut input, plain, out, &mut received),
            Layer::Closed => Err(Error::HandshakeNotComplete),
        };
        let consumed = consumed.inspect_err(|_| self.layer = Layer::Closed)?;
        if received.has_opened {
            self.stage = Stage::Open;
        } else if self.stage == Stage::New && out.len() > out_len {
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

    /// Encrypts `out[start..]`. Before the handshake completes, drops it rather than send
    /// plaintext.
    pub fn seal(&mut self, out: &mut Vec<u8>, start: usize) {
        if out.len() == start {
            return;
        }
        match &mut self.layer {
            Layer::Records(records) => {
                if records.seal(out, start).is_err() {
                    self.layer = Layer::Closed;
                }
            }
            Layer::Rustls(tls) if self.stage == Stage::Open => {
                let plain = out.split_off(start);
                let records = plain.len() / RECORD_BYTES_MAX + 1;
                let capacity = plain.len() + records * OVERHEAD_BYTES;
                let is_sent = write(tls, &mut self.buffered, out, capacity, |traffic, to| {
                    traffic.encrypt(&plain, to)
                });
                // Only a write flushes a key update that rustls has queued.
                let is_drained = is_sent && self.buffered.is_empty() && !tls.is_handshaking();
                if is_drained && tls.protocol_version() == Some(ProtocolVersion::TLSv1_3) {
                    self.release_rustls();
                }
            }
            Layer::Rustls(_) | Layer::Closed => out.truncate(start),
        }
    }

    fn release_rustls(&mut self) {
        if let Layer::Rustls(tls) = std::mem::replace(&mut self.layer, Layer::Closed) {
            self.layer = Records::new(*tls).map_or(Layer::Closed, Layer::Records);
        }
    }

    /// Sends `close_notify`. Later calls have no effect.
    pub fn end(&mut self, out: &mut Vec<u8>) {
        match std::mem::replace(&mut self.layer, Layer::Closed) {
            Layer::Records(mut records) => records.close(out),
            Layer::Rustls(mut tls) if self.stage == Stage::Open => {
                write(&mut tls, &mut self.buffered, out, OVERHEAD_BYTES, |traffic, to| {
                    traffic.queue_close_notify(to)
                });
            }
            Layer::Rustls(_) | Layer::Closed => {}
        }
    }
}

/// Processes the TLS records in `input` and returns the number of bytes consumed.
fn process(
    tls: &mut UnbufferedServerConnection,
    input: &mut [u8],
    plain: &mut Vec<u8>,
    out: &mut Vec<u8>,
    received: &mut ReceiveStatus,
) -> Result<usize, Error> {
    let mut consumed = 0;
    loop {
        let status = tls.process_tls_records(&mut input[consumed..]);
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
                received.has_opened = true;
                true
            }
            Ok(_) => true,
            Err(error) => {
                // Send the alert to the client.
                let rest = &mut input[consumed + discard..];
                if let Ok(ConnectionState::EncodeTlsData(mut data)) =
                    tls.process_tls_records(rest).state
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

/// Returns whether `write` has succeeded.
fn write(
    tls: &mut UnbufferedServerConnection,
    buffered: &mut [u8],
    out: &mut Vec<u8>,
    mut capacity: usize,
    write: impl Fn(&mut WriteTraffic<'_, Data>, &mut [u8]) -> Result<usize, EncryptError>,
) -> bool {
    loop {
        // The buffered bytes are not a complete record, so this only queries the state.
        match tls.process_tls_records(buffered).state {
            Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                let start = out.len();
                out.resize(start + capacity, 0);
                let written = write(&mut traffic, &mut out[start..]);
                out.truncate(start + written.as_ref().copied().unwrap_or(0));
                match written {
                    Err(EncryptError::InsufficientSize(InsufficientSizeError {
                        required_size,
                    })) => capacity = required_size,
                    written => return written.is_ok(),
                }
            }
            Ok(ConnectionState::EncodeTlsData(mut data)) => encode(&mut data, out),
            Ok(ConnectionState::TransmitTlsData(data)) => data.done(),
            _ => return false,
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
