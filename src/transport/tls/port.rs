//! What all TLS connections of a port share.

use crate::tls::handshakes::Handshakes;
use arc_swap::ArcSwap;
use rustls::ServerConfig;
use std::sync::Arc;

/// The TLS state of one port, shared by all cores.
#[derive(Debug)]
pub struct Port {
    config: ArcSwap<ServerConfig>,
    /// Whether clients without TLS are served as well.
    pub plain_too: bool,
    pub handshakes: Handshakes,
}

impl Port {
    pub fn new(config: ServerConfig, plain_too: bool, handshakes: Handshakes) -> Self {
        Self { config: ArcSwap::from_pointee(config), plain_too, handshakes }
    }

    /// The configuration for a new connection.
    pub fn config(&self) -> Arc<ServerConfig> {
        self.config.load_full()
    }

    /// Replaces the configuration for new connections. Open ones are not affected.
    pub fn change(&self, config: ServerConfig) {
        self.config.store(Arc::new(config));
    }
}
