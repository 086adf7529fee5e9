use crate::tls::handshakes::HandshakeStats;
use arc_swap::ArcSwap;
use rustls::ServerConfig;
use std::sync::Arc;

/// The TLS state of one port, shared by all cores.
#[derive(Debug)]
pub struct TlsPort {
    config: ArcSwap<ServerConfig>,
    pub allow_plaintext: bool,
    pub handshakes: HandshakeStats,
}

impl TlsPort {
    pub fn new(config: ServerConfig, allow_plaintext: bool, handshakes: HandshakeStats) -> Self {
        Self { config: ArcSwap::from_pointee(config), allow_plaintext, handshakes }
    }

    pub fn config(&self) -> Arc<ServerConfig> {
        self.config.load_full()
    }

    /// Replaces the configuration for new connections. Open ones are not affected.
    pub fn set_config(&self, config: ServerConfig) {
        self.config.store(Arc::new(config));
    }
}
