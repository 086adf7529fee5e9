//! State shared by the cores of one node: settings and the connection count.

use super::compression::NodeCompression;
use super::lag::CoreProgress;
use crate::rate_limit::RateLimits;
use crate::telemetry::health::Readiness;
use nacre_transport::proxy_protocol::ProxyProtocol;
use nacre_transport::tls;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// State shared by all cores. The connection count is `Relaxed`, since no other data depends on it.
#[derive(Debug)]
pub struct NodeState {
    pub cores: u16,
    /// This node's address, sent in pushes (`Metadata.clientIp`).
    pub local_ip: Box<str>,
    /// Maximum client connections over all cores. Further ones are closed.
    pub connections_max: u64,
    pub reflection: bool,
    pub tls: Option<Arc<tls::TlsPort>>,
    pub proxy: Arc<ProxyProtocol>,
    pub readiness: Readiness,
    pub limits: Arc<RateLimits>,
    pub(super) gzip: Arc<NodeCompression>,
    pub(super) progress: CoreProgress,
    connections: AtomicU64,
}

impl NodeState {
    pub fn new(cores: u16, own_ip: &str, connections_max: u64, reflection: bool) -> Self {
        let connections = AtomicU64::new(0);
        Self {
            cores,
            local_ip: own_ip.into(),
            connections_max,
            reflection,
            tls: None,
            proxy: Arc::default(),
            readiness: Readiness::new(),
            limits: Arc::default(),
            gzip: Arc::new(NodeCompression::new(cores)),
            progress: CoreProgress::new(cores),
            connections,
        }
    }

    /// Sets what may precede HTTP/2 on a connection.
    pub fn with_protocols(self, proxy: Arc<ProxyProtocol>, tls: Option<Arc<tls::TlsPort>>) -> Self {
        Self { proxy, tls, ..self }
    }

    pub fn with_readiness(self, readiness: Readiness) -> Self {
        Self { readiness, ..self }
    }

    pub fn with_limits(self, limits: Arc<RateLimits>) -> Self {
        Self { limits, ..self }
    }

    /// Counts a new connection. Returns false if the connection limit is reached.
    pub fn try_add_connection(&self) -> bool {
        if self.connections.fetch_add(1, Ordering::Relaxed) < self.connections_max {
            return true;
        }
        self.connections.fetch_sub(1, Ordering::Relaxed);
        false
    }

    pub fn remove_connection(&self) {
        self.connections.fetch_sub(1, Ordering::Relaxed);
    }

    pub fn connections(&self) -> u64 {
        self.connections.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_is_node_wide_and_exact() {
        let node = NodeState::new(2, "127.0.0.1", 2, true);
        assert!(node.try_add_connection() && node.try_add_connection());
        assert!(!node.try_add_connection());
        node.remove_connection();
        assert!(node.try_add_connection());
        assert_eq!(node.connections(), 2);
    }
}
