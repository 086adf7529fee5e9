//! TLS to external services: an LDAP directory, the policy service or a webhook.
//!
//! With TLS, no credentials are sent before the server has presented a certificate for the
//! configured host, signed by a trusted authority (RFC 4513 3.1.3, RFC 6125). No setting turns this
//! off; a private authority is trusted by configuring its file.

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme,
    StreamOwned,
};
use std::fmt;
use std::io::{self, Read, Write};
use std::net::{IpAddr, TcpStream};
use std::sync::Arc;

/// The trusted certificate authorities; cheap to clone.
#[derive(Clone)]
pub struct Trust(Arc<ClientConfig>, Arc<WebPkiServerVerifier>);

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trust")
    }
}

impl PartialEq for Trust {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Trust {}

impl Trust {
    /// Trusts the authorities in a PEM file.
    ///
    /// # Errors
    /// What is wrong with the file, in a few words.
    pub fn of_file(pem: &[u8]) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(pem) {
            let certificate = certificate.map_err(|error| error.to_string())?;
            roots.add(certificate).map_err(|error| error.to_string())?;
        }
        Self::of(roots)
    }

    /// Trusts the authorities of the operating system.
    ///
    /// # Errors
    /// There are none that can be read.
    pub fn of_machine() -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        // Systems often have a few certificates that cannot be parsed; these are ignored.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Self::of(roots)
    }

    fn of(roots: RootCertStore) -> Result<Self, String> {
        if roots.is_empty() {
            return Err("there is no CA certificate".to_owned());
        }
        let provider = Arc::new(ring::default_provider());
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone());
        let verifier = verifier.build().map_err(|error| error.to_string())?;
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_webpki_verifier(verifier.clone())
            .with_no_client_auth();
        Ok(Self(Arc::new(config), verifier))
    }

    /// The configuration for a library that makes the connection itself.
    pub(super) fn config(&self) -> Arc<ClientConfig> {
        self.0.clone()
    }

    /// Like [`Trust::config`], but the certificate must be valid for `address`, whatever name the
    /// library passes.
    pub(super) fn config_for_address(&self, address: IpAddr) -> Arc<ClientConfig> {
        let mut config = (*self.0).clone();
        let verifier = AddressVerifier { address, inner: self.1.clone() };
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        Arc::new(config)
    }

    /// Starts TLS on a connection to `host`. The handshake takes place with the first message.
    ///
    /// # Errors
    /// The host has no valid name.
    pub fn line(&self, host: &str, stream: TcpStream) -> io::Result<MaybeTlsStream> {
        Ok(MaybeTlsStream::Tls(Box::new(StreamOwned::new(self.session(host, &[])?, stream))))
    }

    /// TLS of one connection to `host`, for callers with sockets of their own. `protocols` are
    /// those that the server may choose from (ALPN).
    ///
    /// # Errors
    /// The host has no valid name.
    pub fn session(&self, host: &str, protocols: &[&[u8]]) -> io::Result<ClientConnection> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        ClientConnection::new_with_alpn(self.0.clone(), name, protocols).map_err(io::Error::other)
    }
}

/// The standard verification, against a fixed address.
#[derive(Debug)]
struct AddressVerifier {
    address: IpAddr,
    inner: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for AddressVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.inner.verify_server_cert(certificate, intermediates, &self.address.into(), ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// The byte stream of one blocking connection. Timeouts are set on the socket.
#[derive(Debug)]
pub enum MaybeTlsStream {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl Read for MaybeTlsStream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            MaybeTlsStream::Plain(stream) => stream.read(bytes),
            MaybeTlsStream::Tls(stream) => stream.read(bytes),
        }
    }
}

impl Write for MaybeTlsStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            MaybeTlsStream::Plain(stream) => stream.write(bytes),
            MaybeTlsStream::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            MaybeTlsStream::Plain(stream) => stream.flush(),
            MaybeTlsStream::Tls(stream) => stream.flush(),
        }
    }
}
