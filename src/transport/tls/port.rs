use crate::tls::CertificateExpiry;
use crate::tls::handshakes::HandshakeStats;
use arc_swap::ArcSwap;
use rustls::ServerConfig;
use std::sync::Arc;

/// The TLS state of one port, shared by all cores.
#[derive(Debug)]
pub struct TlsPort {
    config: ArcSwap<ServerConfig>,
    expiry: ArcSwap<CertificateExpiry>,
    pub allow_plaintext: bool,
    pub handshakes: HandshakeStats,
}

impl TlsPort {
    pub fn new(
        (config, expiry): (ServerConfig, CertificateExpiry),
        allow_plaintext: bool,
        handshakes: HandshakeStats,
    ) -> Self {
        let config = ArcSwap::from_pointee(config);
        Self { config, expiry: ArcSwap::from_pointee(expiry), allow_plaintext, handshakes }
    }

    pub fn expiry(&self) -> Arc<CertificateExpiry> {
        self.expiry.load_full()
    }

    pub fn config(&self) -> Arc<ServerConfig> {
        self.config.load_full()
    }

    /// Replaces the configuration for new connections. Open ones are not affected.
    pub fn set_config(&self, (config, expiry): (ServerConfig, CertificateExpiry)) {
        self.config.store(Arc::new(config));
        self.expiry.store(Arc::new(expiry));
    }
}
