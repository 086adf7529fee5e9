//! The TLS layer between the generator's sockets and its sessions.
//!
//! Session resumption is disabled, so that each connection costs the server a full handshake.

use crate::sdk::Sdk;
use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs::{self, kx_group};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use std::io::{self, Read, Write};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

const ALPN_HTTP2: &[u8] = b"h2";

#[derive(Debug, Clone)]
pub struct TlsConfig {
    config: Arc<ClientConfig>,
    server: ServerName<'static>,
}

impl TlsConfig {
    /// Creates a config that accepts only certificates for `server` signed by a CA in `ca_file`.
    pub fn from_ca_file(ca_file: &Path, server: IpAddr, sdk: Sdk) -> io::Result<Self> {
        let invalid = |reason: String| io::Error::other(format!("{}: {reason}", ca_file.display()));
        let mut roots = RootCertStore::empty();
        let certificates = CertificateDer::pem_file_iter(ca_file);
        for certificate in certificates.map_err(|error| invalid(error.to_string()))? {
            // Discard the parser's error: it quotes its input, which may be a private key.
            let certificate = certificate.map_err(|_| invalid("malformed PEM".to_owned()))?;
            roots.add(certificate).map_err(|error| invalid(error.to_string()))?;
        }
        if roots.is_empty() {
            return Err(invalid("no certificate is in it".to_owned()));
        }

        // A key share is sent only for the first group. The server prefers P-384 to X25519, so Java
        // needs a second round trip.
        let mut provider = aws_lc_rs::default_provider();
        provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
        if sdk != Sdk::Java {
            provider.kx_groups.insert(0, kx_group::X25519MLKEM768);
        }

        let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
        config.resumption = Resumption::disabled();
        Ok(Self { config: Arc::new(config), server: server.into() })
    }

    fn new_connection(&self, other_node: Option<IpAddr>) -> ClientConnection {
        let server = other_node.map_or_else(|| self.server.clone(), ServerName::from);
        let connection = ClientConnection::new(self.config.clone(), server);
        let mut connection = connection.expect("these rules are fine for every connection");
        // Sessions limit their own output, so rustls needs no buffer limit.
        connection.set_buffer_limit(None);
        connection
    }
}

/// The TLS state of each client. Passes bytes through unchanged for a plaintext target.
pub(crate) struct TlsLayer {
    tls: Option<TlsConfig>,
    connections: Vec<ClientConnection>,
    /// A reusable buffer for decrypted bytes, so that a receive does not allocate.
    plaintext: Vec<u8>,
}

impl TlsLayer {
    pub(crate) fn new(tls: Option<TlsConfig>, clients: usize) -> Self {
        let clients = if tls.is_some() { clients } else { 0 };
        Self { tls, connections: Vec::with_capacity(clients), plaintext: Vec::new() }
    }

    /// Starts a TLS connection for a new or reconnecting client. The server's certificate must be
    /// valid for `other_node` if given, else for the target's first node.
    pub(crate) fn start_connection(&mut self, client: usize, other_node: Option<IpAddr>) {
        let Some(tls) = &self.tls else { return };
        match self.connections.get_mut(client) {
            Some(connection) => *connection = tls.new_connection(other_node),
            None => self.connections.push(tls.new_connection(other_node)),
        }
    }

    pub(crate) fn has_records_to_send(&self, client: u32) -> bool {
        self.connections.get(client as usize).is_some_and(|connection| connection.wants_write())
    }

    /// Encrypts a session's output. The result may be empty during the handshake.
    pub(crate) fn encrypt(&mut self, client: u32, mut output: Vec<u8>) -> Vec<u8> {
        let Some(connection) = self.connections.get_mut(client as usize) else { return output };
        connection.writer().write_all(&output).expect("the buffer is unlimited");
        output.clear();
        while connection.wants_write() {
            connection.write_tls(&mut output).expect("memory takes everything");
        }
        output
    }

    pub(crate) fn decrypt<'a>(&'a mut self, client: u32, bytes: &'a [u8]) -> io::Result<&'a [u8]> {
        let Some(connection) = self.connections.get_mut(client as usize) else { return Ok(bytes) };
        let mut rest = bytes;
        self.plaintext.clear();
        while !rest.is_empty() && connection.read_tls(&mut rest)? > 0 {
            let state = connection.process_new_packets().map_err(io::Error::other)?;
            let start = self.plaintext.len();
            self.plaintext.resize(start + state.plaintext_bytes_to_read(), 0);
            connection.reader().read_exact(&mut self.plaintext[start..])?;
        }
        Ok(&self.plaintext)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_without_a_ca_is_rejected() {
        let error_for = |path: &str| {
            let result = TlsConfig::from_ca_file(Path::new(path), [127, 0, 0, 1].into(), Sdk::Go);
            result.expect_err("there is no certificate").to_string()
        };
        let own = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
        assert_eq!(error_for(own), format!("{own}: no certificate is in it"));
        assert!(error_for("/nowhere.pem").starts_with("/nowhere.pem: "));
    }
}
