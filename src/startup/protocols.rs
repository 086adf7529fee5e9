//! The protocols that may precede a client's requests, TLS and PROXY, and their metrics.

use crate::settings::Settings;
use crate::settings::certificates::CertificateSettings;
use nacre_node::telemetry::expiry::Expiries;
use nacre_node::telemetry::metrics::MetricsConfig;
use nacre_node::telemetry::shared_counter::{MetricSource, SharedCounter};
use nacre_runtime::clock::Epoch;
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_shards::config::table::Tables;
use nacre_shards::problems::{Client, Kind, Report};
use nacre_transport::proxy_protocol::ProxyProtocol;
use nacre_transport::tls::TlsPort;
use nacre_transport::tls::handshakes::{FailureObserver, HandshakeStats};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) struct PortProtocols {
    pub proxy: Arc<ProxyProtocol>,
    /// `None` for a plaintext port.
    pub grpc_tls: Option<Arc<TlsPort>>,
    pub http_tls: Option<Arc<TlsPort>>,
    pub expiries: Arc<Expiries>,
}

impl PortProtocols {
    pub fn new(
        settings: &Settings,
        tables: &Arc<Tables>,
        epoch: Epoch,
    ) -> Result<Self, FatalError> {
        let grpc_tls = settings.tls.grpc.as_ref().map(|it| load_port("grpc", it)).transpose()?;
        let http_tls = settings.tls.http.as_ref().map(|it| load_port("http", it)).transpose()?;

        let ports: Vec<_> = grpc_tls.iter().chain(&http_tls).cloned().collect();
        for port in &ports {
            port.handshakes.set_observer(HandshakeProblems { tables: Arc::clone(tables), epoch });
        }
        let expiries = Arc::new(Expiries { ports, tables: Arc::clone(tables), epoch });
        Ok(Self { proxy: Arc::new(settings.proxy_protocol.build()), grpc_tls, http_tls, expiries })
    }

    pub fn add_metrics(&self, config: MetricsConfig) -> MetricsConfig {
        let handshakes = self.expiries.ports.iter().map(|port| port.handshakes.clone()).collect();
        let counters = ProxyProtocol::OUTCOMES.map(|outcome| {
            let help = "PROXY protocol headers, by outcome";
            SharedCounter::new("nacre_proxy_headers", help, [("outcome", outcome)])
        });

        MetricsConfig { handshakes, ..config }
            .with_source(self.expiries.clone())
            .with_source(Arc::new(ProxyMetrics { proxy: Arc::clone(&self.proxy), counters }))
    }
}

fn load_port(
    name: &'static str,
    settings: &CertificateSettings,
) -> Result<Arc<TlsPort>, FatalError> {
    let config = settings.read_files().and_then(|files| settings.build_config(&files));
    let config = config.map_err(|reason| FatalError::new(exit::SETTINGS, reason))?;
    Ok(Arc::new(TlsPort::new(config, settings.allows_plaintext, HandshakeStats::new(name))))
}

#[derive(Debug)]
struct HandshakeProblems {
    tables: Arc<Tables>,
    epoch: Epoch,
}

impl FailureObserver for HandshakeProblems {
    fn on_failure(&self, port: &str, peer: IpAddr, reason: &str) {
        let (kind, client) = (Kind::TlsHandshake, Client::at(peer));
        let report = Report { kind, client, resource: None, detail: &format!("{port}: {reason}") };
        self.tables.problems().record(&report, self.epoch.unix_ms());
    }
}

#[derive(Debug)]
struct ProxyMetrics {
    proxy: Arc<ProxyProtocol>,
    counters: [SharedCounter; 4],
}

impl MetricSource for ProxyMetrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        for (counter, count) in self.counters.iter().zip(self.proxy.counts()) {
            counter.raise_to(count);
        }
        self.counters.iter().collect()
    }
}
