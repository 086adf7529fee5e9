//! The TLS session of one gRPC connection. An idle session holds no buffer.

mod cipher;
mod records;

use records::RecordLayer;
use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, InsufficientSizeError,
    UnbufferedStatus, WriteTraffic,
};
use rustls::{Error, InvalidMessage, ProtocolVersion, ServerConfig};
use std::sync::Arc;

/// Maximum input buffered while a handshake is queued or a handshake message is incomplete. Enough
/// for a long certificate chain, followed by requests that fill the HTTP/2 window.
const BUFFERED_BYTES_MAX: usize = 128 * 1_024;

/// Maximum plaintext per record, and the encryption overhead with a margin for a key update.
const RECORD_BYTES_MAX: usize = 16 * 1_024;
const OVERHEAD_BYTES: usize = 64;

pub struct Session {
    layer: TlsLayer,
    /// An incomplete record, or bytes saved for a later [`Self::receive`].
    buffered: Vec<u8>,
    stage: HandshakeStage,
}

enum TlsLayer {
    /// rustls processes the records: during every handshake, and throughout a TLS 1.2 session.
    Rustls(Box<UnbufferedServerConnection>),
    Records(RecordLayer),
    Closed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HandshakeStage {
    /// The server has not sent any TLS data to the client yet.
    New,
    Handshake,
    Open,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct ReceiveStatus {
    /// Whether this call completed the handshake.
    pub handshake_completed: bool,
    pub peer_closed: bool,
    pub is_incomplete: bool,
}

impl Session {
    /// `config` must enable secret extraction, as [`ServerOptions`](super::ServerOptions) does.
    pub fn new(config: Arc<ServerConfig>) -> Result<Self, Error> {
        let layer = TlsLayer::Rustls(Box::new(UnbufferedServerConnection::new(config)?));
        Ok(Self { layer, buffered: Vec::new(), stage: HandshakeStage::New })
    }

    pub fn has_sent_handshake_data(&self) -> bool {
        self.stage != HandshakeStage::New
    }

    pub fn is_open(&self) -> bool {
        self.stage == HandshakeStage::Open && !matches!(self.layer, TlsLayer::Closed)
    }

    /// Buffers handshake bytes for a later [`Self::receive`]. Returns `false` if over the limit.
    pub fn buffer_input(&mut self, bytes: &[u8]) -> bool {
        let fits = self.buffered.len() + bytes.len() <= BUFFERED_BYTES_MAX;
        if fits {
            self.buffered.extend_from_slice(bytes);
        }
        fits
    }

    /// Appends the decrypted application data to `plain`, and TLS protocol responses to `out`.
    ///
    /// # Errors
    /// Fails if the client is rejected. `out` then holds the TLS alert.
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
            TlsLayer::Rustls(tls) => process_records(tls, &mut input, plain, out, &mut received),
            TlsLayer::Records(records) => records.receive(&mut input, plain, out, &mut received),
            TlsLayer::Closed => Err(Error::HandshakeNotComplete),
        };
        // rustls consumes no record while a handshake message is incomplete, so bound the buffer.
        let consumed = consumed.and_then(|consumed| match input.len() - consumed {
            ..=BUFFERED_BYTES_MAX => Ok(consumed),
            _ => Err(InvalidMessage::HandshakePayloadTooLarge.into()),
        });
        let consumed = consumed.inspect_err(|_| self.layer = TlsLayer::Closed)?;
        if received.handshake_completed {
            self.stage = HandshakeStage::Open;
        } else if self.stage == HandshakeStage::New && out.len() > out_len {
            self.stage = HandshakeStage::Handshake;
        }
        if consumed < input.len() {
            input.drain(..consumed);
            self.buffered = input;
        }
        received.handshake_completed = self.is_open() && !was_open;
        received.is_incomplete = !self.buffered.is_empty();
        Ok(received)
    }

    /// Encrypts `out[start..]` in place, or discards those bytes if the session is not open.
    ///
    /// # Errors
    /// The bytes are lost, so the caller must close the connection. No plaintext remains in `out`.
    pub fn encrypt_output(&mut self, out: &mut Vec<u8>, start: usize) -> Result<(), Error> {
        if out.len() == start {
            return Ok(());
        }
        let encrypted = match &mut self.layer {
            TlsLayer::Records(records) => records.encrypt_output(out, start),
            TlsLayer::Rustls(tls) if self.stage == HandshakeStage::Open => {
                let plain = out.split_off(start);
                let records = plain.len() / RECORD_BYTES_MAX + 1;
                let capacity = plain.len() + records * OVERHEAD_BYTES;
                let is_sent =
                    append_records(tls, &mut self.buffered, out, capacity, |traffic, to| {
                        traffic.encrypt(&plain, to)
                    });
                // Leave rustls only after a write, which flushes any key update that it has queued.
                let is_drained = self.buffered.is_empty() && !tls.is_handshaking();
                match is_drained && tls.protocol_version() == Some(ProtocolVersion::TLSv1_3) {
                    _ if !is_sent => Err(Error::EncryptError),
                    true => self.switch_to_own_record_layer(),
                    false => Ok(()),
                }
            }
            TlsLayer::Rustls(_) | TlsLayer::Closed => {
                out.truncate(start);
                Ok(())
            }
        };
        encrypted.inspect_err(|_| self.layer = TlsLayer::Closed)
    }

    fn switch_to_own_record_layer(&mut self) -> Result<(), Error> {
        if let TlsLayer::Rustls(tls) = std::mem::replace(&mut self.layer, TlsLayer::Closed) {
            self.layer = TlsLayer::Records(RecordLayer::new(*tls)?);
        }
        Ok(())
    }

    /// Closes the session. Later calls have no effect.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        match std::mem::replace(&mut self.layer, TlsLayer::Closed) {
            TlsLayer::Records(mut records) => records.close(out),
            TlsLayer::Rustls(mut tls) if self.stage == HandshakeStage::Open => {
                append_records(&mut tls, &mut self.buffered, out, OVERHEAD_BYTES, |traffic, to| {
                    traffic.queue_close_notify(to)
                });
            }
            TlsLayer::Rustls(_) | TlsLayer::Closed => {}
        }
    }
}

fn process_records(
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
                encode_tls_data(&mut data, out);
                false
            }
            Ok(ConnectionState::TransmitTlsData(data)) => {
                data.done();
                false
            }
            Ok(ConnectionState::PeerClosed) => {
                received.peer_closed = true;
                false
            }
            Ok(ConnectionState::WriteTraffic(_)) => {
                received.handshake_completed = true;
                true
            }
            Ok(_) => true,
            Err(error) => {
                let rest = &mut input[consumed + discard..];
                if let Ok(ConnectionState::EncodeTlsData(mut data)) =
                    tls.process_tls_records(rest).state
                {
                    encode_tls_data(&mut data, out);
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

/// Appends the TLS records that `write` encrypts to `out`. Returns false on failure.
fn append_records(
    tls: &mut UnbufferedServerConnection,
    buffered: &mut [u8],
    out: &mut Vec<u8>,
    mut capacity: usize,
    write: impl Fn(&mut WriteTraffic<'_, ServerData>, &mut [u8]) -> Result<usize, EncryptError>,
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
            Ok(ConnectionState::EncodeTlsData(mut data)) => encode_tls_data(&mut data, out),
            Ok(ConnectionState::TransmitTlsData(data)) => data.done(),
            _ => return false,
        }
    }
}

type ServerData = rustls::server::ServerConnectionData;

fn encode_tls_data(data: &mut EncodeTlsData<'_, ServerData>, out: &mut Vec<u8>) {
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
