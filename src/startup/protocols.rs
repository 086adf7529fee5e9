//! The protocols that may precede a client's requests, TLS and PROXY, and their metrics.

use crate::settings::Settings;
use crate::settings::certificates::CertificateSettings;
use nacre_auth::AuthPolicy;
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
    pub grpc_proxy: Arc<ProxyProtocol>,
    pub http_proxy: Arc<ProxyProtocol>,
    /// `None` for a plaintext port.
    pub grpc_tls: Option<Arc<TlsPort>>,
    pub http_tls: Option<Arc<TlsPort>>,
    pub expiries: Arc<Expiries>,
}

impl PortProtocols {
    pub fn new(
        settings: &Settings,
        tables: &Arc<Tables>,
        policy: &AuthPolicy,
        epoch: Epoch,
    ) -> Result<Self, FatalError> {
        let grpc_tls = settings.tls.grpc.as_ref().map(|it| load_port("grpc", it)).transpose()?;
        let http_tls = settings.tls.http.as_ref().map(|it| load_port("http", it)).transpose()?;

        let ports: Vec<_> = grpc_tls.iter().chain(&http_tls).cloned().collect();
        for port in &ports {
            port.handshakes.set_observer(HandshakeProblems { tables: Arc::clone(tables), epoch });
        }
        let expiries = Arc::new(Expiries {
            ports,
            trusted_cas: Default::default(),
            token_keys: policy.keys.clone(),
            tables: Arc::clone(tables),
            epoch,
        });
        let grpc_proxy = Arc::new(settings.proxy_protocol.build_for_grpc());
        let http_proxy = Arc::new(settings.proxy_protocol.build_for_http());
        Ok(Self { grpc_proxy, http_proxy, grpc_tls, http_tls, expiries })
    }

    pub fn add_metrics(&self, config: MetricsConfig) -> MetricsConfig {
        let handshakes = self.expiries.ports.iter().map(|port| port.handshakes.clone()).collect();
        let counters = ProxyProtocol::OUTCOMES.map(|outcome| {
            let help = "PROXY protocol headers, by outcome";
            SharedCounter::new("nacre_proxy_headers", help, [("outcome", outcome)])
        });

        let ports = [&self.grpc_proxy, &self.http_proxy].map(Arc::clone);
        MetricsConfig { handshakes, ..config }
            .with_source(self.expiries.clone())
            .with_source(Arc::new(ProxyMetrics { ports, counters }))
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
        self.tables.local().problems().record(&report, self.epoch.unix_ms());
    }
}

#[derive(Debug)]
struct ProxyMetrics {
    ports: [Arc<ProxyProtocol>; 2],
    counters: [SharedCounter; 4],
}

impl MetricSource for ProxyMetrics {
    fn counters(&self) -> Vec<&SharedCounter> {
        for (outcome, counter) in self.counters.iter().enumerate() {
            counter.raise_to(self.ports.iter().map(|port| port.counts()[outcome]).sum());
        }
        self.counters.iter().collect()
    }
}
