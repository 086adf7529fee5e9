//! A minimal client of MySQL and MariaDB: one login and one command. No I/O.
//!
//! Like Nacos, it uses TLS if offered and accepts any certificate, since database certificates
//! contain no address. Without TLS it sends only a challenge response, never the password.

use super::limits::QUERY_RESPONSE_BYTES_MAX;
use super::peer::ClientProtocol;
use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use nacre_shards::health::check::ProbeOutcome;
use nacre_shards::health::probe::MysqlProbe;
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use std::io::{self, ErrorKind, Read, Write};
use std::net::IpAddr;

/// Packet header: three bytes of length and one of sequence number.
const HEADER_BYTES: usize = 4;

/// Capability flags of the protocol.
const LONG_PASSWORD: u32 = 1;
const PROTOCOL_41: u32 = 1 << 9;
const TLS: u32 = 1 << 11;
const SECURE_CONNECTION: u32 = 1 << 15;
const PLUGIN_AUTH: u32 = 1 << 19;

const PACKET_BYTES_MAX: u32 = 1 << 24;

/// The collation id of utf8mb4_general_ci.
const UTF8MB4: u8 = 45;

const NATIVE_PASSWORD: &[u8] = b"mysql_native_password";
const CACHING_SHA2: &[u8] = b"caching_sha2_password";

const QUIT: u8 = 1;
const QUERY: u8 = 3;

/// First bytes of response packets.
const OK: u8 = 0x00;
const AUTH_MORE_DATA: u8 = 0x01;
const LOCAL_INFILE: u8 = 0xFB;
const END: u8 = 0xFE;
const ERROR: u8 = 0xFF;

/// An [`END`] packet is shorter than this. A longer packet with the same first byte is a row.
const END_BYTES_MAX: usize = 9;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SessionStage {
    Greeting,
    Login,
    Response,
    Columns,
    /// Result rows, with the number read so far.
    Rows(usize),
}

pub(super) struct MySqlSession<'a> {
    query: &'a MysqlProbe,
    to: IpAddr,
    stage: SessionStage,
    /// The server's authentication challenge.
    nonce: Vec<u8>,
    /// Decrypted input that is not parsed yet.
    input: Vec<u8>,
    bytes_read: usize,
    tls: Option<Box<ClientConnection>>,
}

impl<'a> MySqlSession<'a> {
    pub fn new(to: IpAddr, query: &'a MysqlProbe) -> Self {
        let (nonce, input) = (Vec::new(), Vec::new());
        Self { query, to, stage: SessionStage::Greeting, nonce, input, bytes_read: 0, tls: None }
    }

    /// Handles all complete packets. Replies are appended to `output`.
    fn handle_packets(&mut self, output: &mut Encoder) -> Option<ProbeOutcome> {
        let input = std::mem::take(&mut self.input);
        let mut rest = &input[..];
        while let Some([a, b, c, number]) = rest.first_chunk::<HEADER_BYTES>() {
            let bytes = usize::from(*a) | usize::from(*b) << 8 | usize::from(*c) << 16;
            let Some(packet) = rest.get(HEADER_BYTES..HEADER_BYTES + bytes) else { break };
            rest = &rest[HEADER_BYTES + bytes..];
            output.sequence = number.wrapping_add(1);
            if let Err(outcome) = self.handle_packet(packet, output) {
                return Some(outcome);
            }
            if output.plaintext_len > 0 && !rest.is_empty() {
                // Reject data that follows the greeting before TLS starts: it may be injected.
                return Some(ProbeOutcome::Failed);
            }
        }
        self.input = rest.to_vec();
        None
    }

    /// Handles one packet. Returns the outcome as `Err` when the check is over.
    fn handle_packet(&mut self, packet: &[u8], output: &mut Encoder) -> Result<(), ProbeOutcome> {
        let first = *packet.first().ok_or(ProbeOutcome::Failed)?;
        if first == ERROR {
            return Err(ProbeOutcome::DatabaseError);
        }
        match self.stage {
            SessionStage::Greeting => {
                self.handle_greeting(packet, output).ok_or(ProbeOutcome::Failed)?
            }
            SessionStage::Login => self.handle_auth_packet(first, packet, output)?,
            SessionStage::Response if first == OK => return Err(ProbeOutcome::Passed),
            // Never send a local file to the server.
            SessionStage::Response if first == LOCAL_INFILE => return Err(ProbeOutcome::Failed),
            SessionStage::Response => self.stage = SessionStage::Columns,
            SessionStage::Columns if is_end_packet(packet) => self.stage = SessionStage::Rows(0),
            SessionStage::Columns => {}
            SessionStage::Rows(count) => {
                let checks_read_only = *self.query.command == *MysqlProbe::IS_READ_ONLY;
                if is_end_packet(packet) {
                    return Err(match checks_read_only && count == 0 {
                        true => ProbeOutcome::Failed,
                        false => ProbeOutcome::Passed,
                    });
                }
                if checks_read_only && column_text(packet, 1) == Some(b"ON") {
                    return Err(ProbeOutcome::ReadOnly);
                }
                self.stage = SessionStage::Rows(count + 1);
            }
        }
        Ok(())
    }

    /// Parses the server's greeting and starts the login. `None` if it is invalid.
    fn handle_greeting(&mut self, packet: &[u8], output: &mut Encoder) -> Option<()> {
        let (version, rest) = packet.split_first()?;
        let end = rest.iter().position(|byte| *byte == 0)?;
        let rest = rest.get(end + 1..)?;
        // Connection id, 8 bytes of the nonce and a 0, the capabilities in two halves with 3 bytes
        // between them, the length of the nonce, and 10 reserved bytes.
        let (fixed, rest) = rest.split_first_chunk::<31>()?;
        let capabilities = u32::from_le_bytes([fixed[13], fixed[14], fixed[18], fixed[19]]);
        if *version != 10
            || capabilities & PROTOCOL_41 == 0
            || capabilities & SECURE_CONNECTION == 0
        {
            return None;
        }
        self.nonce = [&fixed[4..12], rest.get(..12)?].concat();
        let nonce_end = usize::from(fixed[20]).saturating_sub(8).max(13);
        let plugin = rest.get(nonce_end..).unwrap_or_default();
        let plugin = plugin.split(|byte| *byte == 0).next().unwrap_or_default();
        // The server requests an auth switch if the user has another plugin.
        let plugin = if plugin == CACHING_SHA2 { CACHING_SHA2 } else { NATIVE_PASSWORD };
        let mut flags =
            LONG_PASSWORD | PROTOCOL_41 | SECURE_CONNECTION | capabilities & PLUGIN_AUTH;
        if capabilities & TLS != 0 {
            flags |= TLS;
            output.write_packet(&login_prefix(flags));
            self.tls = Some(Box::new(start_tls(self.to)?));
            output.plaintext_len = output.bytes.len();
        }
        let response = self.scramble_password(plugin)?;
        let mut login = login_prefix(flags);
        login.extend_from_slice(self.query.user.as_bytes());
        login.extend_from_slice(&[0, response.len() as u8]);
        login.extend_from_slice(&response);
        login.extend_from_slice(plugin);
        login.push(0);
        output.write_packet(&login);
        self.stage = SessionStage::Login;
        Some(())
    }

    /// Computes the response to the password challenge; `None` if the auth plugin is unsupported.
    fn scramble_password(&self, plugin: &[u8]) -> Option<Vec<u8>> {
        let algorithm = match plugin {
            NATIVE_PASSWORD => &SHA1_FOR_LEGACY_USE_ONLY,
            CACHING_SHA2 => &SHA256,
            _ => return None,
        };
        if self.query.password.is_empty() {
            return Some(Vec::new());
        }
        // The server stores only the double hash of the password.
        let hash = digest(algorithm, self.query.password.as_bytes());
        let double_hash = digest(algorithm, hash.as_ref());
        let mixed = match plugin {
            NATIVE_PASSWORD => [&self.nonce, double_hash.as_ref()].concat(),
            _ => [double_hash.as_ref(), &self.nonce].concat(),
        };
        let mask = digest(algorithm, &mixed);
        Some(hash.as_ref().iter().zip(mask.as_ref()).map(|(one, other)| one ^ other).collect())
    }

    fn handle_auth_packet(
        &mut self,
        first: u8,
        packet: &[u8],
        output: &mut Encoder,
    ) -> Result<(), ProbeOutcome> {
        match first {
            OK => {
                output.sequence = 0;
                output.write_packet(&[&[QUERY], self.query.command.as_bytes()].concat());
                self.stage = SessionStage::Response;
            }
            // Auth switch request: authenticate again with a new plugin and nonce.
            END => {
                let mut fields = packet[1..].splitn(2, |byte| *byte == 0);
                let plugin = fields.next().unwrap_or_default();
                self.nonce = fields.next().unwrap_or_default().to_vec();
                self.nonce.truncate(20);
                output.write_packet(
                    &self.scramble_password(plugin).ok_or(ProbeOutcome::DatabaseError)?,
                );
            }
            // Fast authentication succeeded; an OK packet follows.
            AUTH_MORE_DATA if packet.get(1) == Some(&3) => {}
            // Full authentication (the password over TLS) is needed once after a server restart.
            AUTH_MORE_DATA if packet.get(1) == Some(&4) && self.tls.is_some() => {
                output.write_packet(&[self.query.password.as_bytes(), &[0]].concat());
            }
            AUTH_MORE_DATA => return Err(ProbeOutcome::DatabaseError),
            _ => return Err(ProbeOutcome::Failed),
        }
        Ok(())
    }

    /// Appends received bytes to the input, decrypting them if TLS is active.
    fn append_input(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        let Some(tls) = &mut self.tls else {
            self.input.extend_from_slice(bytes);
            return Ok(());
        };
        while !bytes.is_empty() {
            tls.read_tls(&mut bytes)?;
            tls.process_new_packets().map_err(io::Error::other)?;
            match tls.reader().read_to_end(&mut self.input) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

impl ClientProtocol for MySqlSession<'_> {
    fn receive(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Option<ProbeOutcome> {
        self.bytes_read += bytes.len();
        if self.append_input(bytes).is_err() {
            return Some(ProbeOutcome::Failed);
        }
        let mut output = Encoder::default();
        let mut outcome = self.handle_packets(&mut output);
        if outcome.is_none() && self.bytes_read > QUERY_RESPONSE_BYTES_MAX {
            outcome = Some(match self.stage {
                SessionStage::Rows(_) => ProbeOutcome::Passed,
                _ => ProbeOutcome::Failed,
            });
        }
        if outcome.is_some() {
            output.sequence = 0;
            output.write_packet(&[QUIT]);
        }
        let Some(tls) = &mut self.tls else {
            out.append(&mut output.bytes);
            return outcome;
        };
        out.extend_from_slice(&output.bytes[..output.plaintext_len]);
        // rustls buffers these packets until the handshake completes.
        let encrypted = tls.writer().write_all(&output.bytes[output.plaintext_len..]);
        while tls.wants_write() {
            if tls.write_tls(out).is_err() {
                return Some(ProbeOutcome::Failed);
            }
        }
        encrypted.is_err().then_some(ProbeOutcome::Failed).or(outcome)
    }
}

#[derive(Debug, Default)]
struct Encoder {
    bytes: Vec<u8>,
    /// Length of the prefix that is sent in plaintext, before TLS starts.
    plaintext_len: usize,
    sequence: u8,
}

impl Encoder {
    fn write_packet(&mut self, payload: &[u8]) {
        let [a, b, c, ..] = (payload.len() as u32).to_le_bytes();
        self.bytes.extend_from_slice(&[a, b, c, self.sequence]);
        self.bytes.extend_from_slice(payload);
        self.sequence = self.sequence.wrapping_add(1);
    }
}

/// The fixed prefix of the handshake response. Sent alone, it is the SSL request.
fn login_prefix(flags: u32) -> Vec<u8> {
    let mut head = flags.to_le_bytes().to_vec();
    head.extend_from_slice(&PACKET_BYTES_MAX.to_le_bytes());
    head.push(UTF8MB4);
    head.resize(32, 0);
    head
}

fn start_tls(to: IpAddr) -> Option<ClientConnection> {
    ClientConnection::new(nacre_transport::tls::insecure_config().ok()?, ServerName::from(to)).ok()
}

fn is_end_packet(packet: &[u8]) -> bool {
    packet[0] == END && packet.len() < END_BYTES_MAX
}

/// Returns one column of a MySQL row. It and all earlier columns must be strings under 251 bytes.
fn column_text(mut row: &[u8], column: usize) -> Option<&[u8]> {
    for at in 0..=column {
        let (length, rest) = row.split_first()?;
        let text = rest.get(..usize::from(*length)).filter(|_| *length < LOCAL_INFILE)?;
        if at == column {
            return Some(text);
        }
        row = &rest[text.len()..];
    }
    None
}

#[cfg(test)]
mod tests;
