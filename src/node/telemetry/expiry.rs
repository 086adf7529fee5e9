//! When certificates and API tokens expire, for the metrics and `nacre status`.

use crate::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};
use nacre_runtime::clock::Epoch;
use nacre_shards::config::table::Tables;
use nacre_transport::tls::TlsPort;
use std::sync::Arc;

#[derive(Debug)]
pub struct Expiries {
    pub ports: Vec<Arc<TlsPort>>,
    pub tables: Arc<Tables>,
    pub epoch: Epoch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpiringCertificate {
    pub port: &'static str,
    /// `server` or `client_ca`.
    pub role: &'static str,
    pub expires_s: u64,
}

impl Expiries {
    pub fn now_s(&self) -> u64 {
        self.epoch.unix_ms() / 1_000
    }

    pub fn certificates(&self) -> Vec<ExpiringCertificate> {
        let mut certificates = Vec::new();
        for tls in &self.ports {
            let port = tls.handshakes.port;
            let expiry = tls.expiry();
            for (role, expires_s) in
                [("server", expiry.server_s), ("client_ca", expiry.client_ca_s)]
            {
                certificates.extend(expires_s.map(|expires_s| ExpiringCertificate {
                    port,
                    role,
                    expires_s,
                }));
            }
        }
        certificates
    }

    /// The name and expiry of the valid API token that expires first.
    pub fn next_api_token(&self) -> Option<(String, u64)> {
        let identities = self.tables.identities().load();
        let now_ms = self.epoch.unix_ms();
        let valid = identities.api_tokens().iter().filter(|(_, token)| token.expires_ms > now_ms);
        let (name, token) = valid.min_by_key(|(_, token)| token.expires_ms)?;
        Some((name.clone(), token.expires_ms / 1_000))
    }

    fn expired_api_token_count(&self) -> u64 {
        let identities = self.tables.identities().load();
        let now_ms = self.epoch.unix_ms();
        identities.api_tokens().values().filter(|token| token.expires_ms <= now_ms).count() as u64
    }
}

impl MetricSource for Expiries {
    fn counters(&self) -> Vec<&SharedCounter> {
        Vec::new()
    }

    /// Token names are omitted, because metrics can be read without a login.
    fn gauges(&self) -> Vec<GaugeFamily> {
        let certificates = self.certificates().into_iter().map(|it| {
            (vec![("port", it.port.to_owned()), ("role", it.role.to_owned())], it.expires_s)
        });
        let next_token = self.next_api_token().map(|(_, expires_s)| (Vec::new(), expires_s));

        let mut families = vec![
            GaugeFamily {
                name: "nacre_tls_certificate_expiry_timestamp_seconds",
                help: "Earliest expiry in a port's certificate chain, or among its client CAs",
                series: certificates.collect(),
            },
            GaugeFamily {
                name: "nacre_api_token_next_expiry_timestamp_seconds",
                help: "Expiry of the valid API token that expires first",
                series: Vec::from_iter(next_token),
            },
            GaugeFamily {
                name: "nacre_api_tokens_expired",
                help: "API tokens that have expired and have not been revoked",
                series: vec![(Vec::new(), self.expired_api_token_count())],
            },
        ];
        families.retain(|family| !family.series.is_empty());
        families
    }
}
