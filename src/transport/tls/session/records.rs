//! The records of an established TLS 1.3 session (RFC 8446, sections 4.6.3, 5 and 6).
//!
//! A rustls connection keeps its handshake state and queues, which take more memory than its keys.
//! This module replaces it after the handshake. rustls still derives every key.
//!
//! Invariant: each key uses a sequence number at most once, and stays below the record limit of its
//! cipher suite.

use super::cipher::RecordCipher;
use super::{OVERHEAD_BYTES, RECORD_BYTES_MAX, ReceiveStatus, ServerData};
use rustls::kernel::KernelConnection;
use rustls::server::UnbufferedServerConnection;
use rustls::{AlertDescription, ContentType, Error};

const HEADER_BYTES: usize = 5;
const LEGACY_VERSION: [u8; 2] = [3, 3];
const CIPHERTEXT_BYTES_MAX: usize = RECORD_BYTES_MAX + 256;

/// Maximum consecutive records without application data, which HTTP/2's rate limits cannot see.
pub(super) const CONTROL_RECORDS_MAX: u16 = 32;

/// Each sent data record allows one more control record, up to this many: at its key limit, Java
/// sends a KeyUpdate for each record that it receives before the response to the first.
pub(super) const CONTROL_CREDIT_MAX: u16 = 4_096;

/// KeyUpdate, the only post-handshake message allowed. A last byte of 1 requests a response.
const KEY_UPDATE: [u8; 5] = [24, 0, 0, 1, 0];

const WARNING: u8 = 1;
const FATAL: u8 = 2;

/// The record protection of an established TLS 1.3 session. Must be dropped after an error.
pub(super) struct RecordLayer {
    encrypter: RecordCipher,
    decrypter: RecordCipher,
    /// The maximum number of records that one key may encrypt.
    pub(super) sent_max: u64,
    /// How many more records without application data are accepted.
    control_credit: u16,
    /// Bytes received so far of a KeyUpdate that spans several records.
    key_update_bytes: usize,
    secrets: Box<KernelConnection<ServerData>>,
}

impl RecordLayer {
    /// Takes over the keys of `tls`, which must have no unprocessed input and no queued output.
    pub fn new(tls: UnbufferedServerConnection) -> Result<Self, Error> {
        let (keys, secrets) = tls.dangerous_into_kernel_connection()?;
        let suite = secrets.negotiated_cipher_suite().tls13().ok_or(Error::EncryptError)?;
        Ok(Self {
            encrypter: RecordCipher::new(keys.tx)?,
            decrypter: RecordCipher::new(keys.rx)?,
            sent_max: suite.common.confidentiality_limit,
            control_credit: CONTROL_RECORDS_MAX,
            key_update_bytes: 0,
            secrets: Box::new(secrets),
        })
    }

    /// Processes the complete records in `input` and returns the number of bytes consumed.
    pub fn receive(
        &mut self,
        input: &mut [u8],
        plain: &mut Vec<u8>,
        out: &mut Vec<u8>,
        status: &mut ReceiveStatus,
    ) -> Result<usize, Error> {
        let mut consumed = 0;
        while let [kind, major, minor, high, low, rest @ ..] = &mut input[consumed..] {
            let length = usize::from(u16::from_be_bytes([*high, *low]));
            if ContentType::from(*kind) != ContentType::ApplicationData {
                return Err(self.send_fatal_alert(AlertDescription::UnexpectedMessage, out));
            }
            // The header is authenticated, but the cipher assumes this version and never reads it.
            if [*major, *minor] != LEGACY_VERSION {
                return Err(self.send_fatal_alert(AlertDescription::BadRecordMac, out));
            }
            if length > CIPHERTEXT_BYTES_MAX {
                return Err(self.send_fatal_alert(AlertDescription::RecordOverflow, out));
            }
            let Some(record) = rest.get_mut(..length) else { break };
            consumed += HEADER_BYTES + length;
            status.peer_closed = self.decrypt_record(record, plain, out)?;
            if status.peer_closed {
                return Ok(input.len());
            }
        }
        Ok(consumed)
    }

    /// Decrypts and handles one record. Returns whether the client has closed its side.
    fn decrypt_record(
        &mut self,
        record: &mut [u8],
        plain: &mut Vec<u8>,
        out: &mut Vec<u8>,
    ) -> Result<bool, Error> {
        let decrypted = self.decrypter.decrypt(record);
        let (typ, content) = decrypted.map_err(|alert| self.send_fatal_alert(alert, out))?;
        let has_data = typ == ContentType::ApplicationData && !content.is_empty();
        let credit = match has_data {
            true => Some(self.control_credit.max(CONTROL_RECORDS_MAX)),
            false => self.control_credit.checked_sub(1),
        };
        self.control_credit = credit.unwrap_or(0);
        let is_interleaved = self.key_update_bytes > 0 && typ != ContentType::Handshake;
        if is_interleaved || credit.is_none() {
            return Err(self.send_fatal_alert(AlertDescription::UnexpectedMessage, out));
        }
        match (typ, content) {
            (ContentType::ApplicationData, data) => plain.extend_from_slice(data),
            (ContentType::Handshake, part @ [_, ..]) => self.on_key_update(part, out)?,
            (ContentType::Alert, &[WARNING | FATAL, alert]) => {
                match AlertDescription::from(alert) {
                    AlertDescription::CloseNotify => return Ok(true),
                    // Java sends this alert before `close_notify`.
                    AlertDescription::UserCanceled if content[0] == WARNING => {}
                    alert => return Err(Error::AlertReceived(alert)),
                }
            }
            _ => return Err(self.send_fatal_alert(AlertDescription::UnexpectedMessage, out)),
        }
        Ok(false)
    }

    /// Handles a KeyUpdate. It must end its record, because later bytes use the new key.
    fn on_key_update(&mut self, part: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        let header_rest = &KEY_UPDATE[self.key_update_bytes..KEY_UPDATE.len() - 1];
        if header_rest.starts_with(part) {
            self.key_update_bytes += part.len();
            return Ok(());
        }
        match part.strip_prefix(header_rest) {
            Some([0]) => {}
            Some([1]) => self.update_send_key(out)?,
            Some([_]) => return Err(self.send_fatal_alert(AlertDescription::IllegalParameter, out)),
            _ => return Err(self.send_fatal_alert(AlertDescription::UnexpectedMessage, out)),
        }
        self.decrypter = RecordCipher::new(self.secrets.update_rx_secret()?)?;
        self.key_update_bytes = 0;
        Ok(())
    }

    fn update_send_key(&mut self, out: &mut Vec<u8>) -> Result<(), Error> {
        self.write(ContentType::Handshake, &KEY_UPDATE, out)?;
        self.encrypter = RecordCipher::new(self.secrets.update_tx_secret()?)?;
        Ok(())
    }

    /// Encrypts `out[start..]` in place into TLS records. No plaintext remains, even on error.
    pub fn encrypt_output(&mut self, out: &mut Vec<u8>, start: usize) -> Result<(), Error> {
        // Fast path: nearly every message fits in one record, so the plaintext need not be copied.
        if out.len() - start <= RECORD_BYTES_MAX && !self.needs_new_key() {
            return self.encrypt(ContentType::ApplicationData, out, start);
        }
        let plain = out.split_off(start);
        out.reserve(plain.len() + plain.len().div_ceil(RECORD_BYTES_MAX) * OVERHEAD_BYTES);
        plain.chunks(RECORD_BYTES_MAX).try_for_each(|part| {
            if self.needs_new_key() {
                self.update_send_key(out)?;
            }
            self.write(ContentType::ApplicationData, part, out)
        })
    }

    /// Whether the send key must be updated: it may encrypt only one more record (update or alert).
    fn needs_new_key(&self) -> bool {
        self.encrypter.sequence() >= self.sent_max - 1
    }

    pub fn close(&mut self, out: &mut Vec<u8>) {
        self.send_alert(WARNING, AlertDescription::CloseNotify, out);
    }

    #[cold]
    fn send_fatal_alert(&mut self, alert: AlertDescription, out: &mut Vec<u8>) -> Error {
        self.send_alert(FATAL, alert, out);
        Error::General(format!("invalid TLS record: {alert:?}"))
    }

    fn send_alert(&mut self, level: u8, alert: AlertDescription, out: &mut Vec<u8>) {
        // Errors are ignored, because the session ends anyway.
        let _ = self.write(ContentType::Alert, &[level, alert.into()], out);
    }

    fn write(&mut self, typ: ContentType, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        let start = out.len();
        out.extend_from_slice(bytes);
        self.encrypt(typ, out, start)
    }

    fn encrypt(&mut self, typ: ContentType, out: &mut Vec<u8>, start: usize) -> Result<(), Error> {
        if self.encrypter.sequence() >= self.sent_max {
            out.truncate(start);
            return Err(Error::EncryptError);
        }
        if typ == ContentType::ApplicationData {
            self.control_credit = CONTROL_CREDIT_MAX.min(self.control_credit + 1);
        }
        self.encrypter.encrypt(typ, out, start).ok_or(Error::EncryptError)
    }
}
