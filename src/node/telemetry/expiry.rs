//! When certificates, CAs and API tokens expire, for the metrics and `nacre status`.

use crate::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};
use arc_swap::ArcSwap;
use nacre_auth::keys::TokenKeys;
use nacre_runtime::clock::Epoch;
use nacre_shards::auth::api_token::ApiToken;
use nacre_shards::config::table::Tables;
use nacre_transport::tls::{Deadline, TlsPort};
use std::sync::Arc;

const DAY_S: u64 = 86_400;

/// How long before its expiry a token causes a warning. One for a day or less is meant to expire.
pub fn token_warning_s(token: &ApiToken) -> u64 {
    let lifetime_s = token.expires_ms.saturating_sub(token.created_ms) / 1_000;
    if lifetime_s <= DAY_S { 0 } else { 7 * DAY_S }
}

#[derive(Debug)]
pub struct Expiries {
    pub ports: Vec<Arc<TlsPort>>,
    /// The CAs that verify other servers, by the setting or site that has them.
    pub trusted_cas: ArcSwap<Vec<(String, Deadline)>>,
    pub token_keys: Arc<TokenKeys>,
    pub tables: Arc<Tables>,
    pub epoch: Epoch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ExpiringCertificate {
    port: &'static str,
    /// `server` or `client_ca`.
    role: &'static str,
    deadline: Deadline,
}

impl Expiries {
    pub fn now_s(&self) -> u64 {
        self.epoch.unix_ms() / 1_000
    }

    fn certificates(&self) -> Vec<ExpiringCertificate> {
        let mut certificates = Vec::new();
        for tls in &self.ports {
            let port = tls.handshakes.port;
            let expiry = tls.expiry();
            for (role, deadline) in [("server", expiry.server()), ("client_ca", expiry.client_ca)] {
                certificates.extend(deadline.map(|deadline| ExpiringCertificate {
                    port,
                    role,
                    deadline,
                }));
            }
        }
        certificates
    }

    fn next_api_token_expiry_s(&self) -> Option<u64> {
        let identities = self.tables.identities().load();
        let now_ms = self.epoch.unix_ms();
        let all = identities.api_tokens().values().map(|token| token.expires_ms);
        Some(all.filter(|expires_ms| *expires_ms > now_ms).min()? / 1_000)
    }

    fn expiring_api_token_count(&self) -> u64 {
        let now_ms = self.epoch.unix_ms();
        let is_near = |token: &&ApiToken| {
            (now_ms..now_ms + token_warning_s(token) * 1_000).contains(&token.expires_ms)
        };
        self.tables.identities().load().api_tokens().values().filter(is_near).count() as u64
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
        let certificates = |value: fn(Deadline) -> u64| {
            let series = |it: ExpiringCertificate| {
                (
                    vec![("port", it.port.to_owned()), ("role", it.role.to_owned())],
                    value(it.deadline),
                )
            };
            self.certificates().into_iter().map(series).collect()
        };
        let trusted = self.trusted_cas.load();
        let cas = |value: fn(Deadline) -> u64| {
            trusted.iter().map(|(name, it)| (vec![("name", name.clone())], value(*it))).collect()
        };
        let next_token = self.next_api_token_expiry_s().map(|expires_s| (Vec::new(), expires_s));
        let key_use = self.token_keys.accepted_key_use();
        let key_use = key_use.map(|it| (Vec::new(), it.last_used_s.unwrap_or(it.since_s)));

        let mut families = vec![
            GaugeFamily {
                name: "nacre_tls_certificate_expiry_timestamp_seconds",
                help: "Earliest expiry in a port's certificate chain, or among its client CAs",
                series: certificates(|it| it.expires_s),
            },
            GaugeFamily {
                name: "nacre_tls_certificate_warning_seconds",
                help: "How long before its expiry a certificate should be replaced",
                series: certificates(|it| it.warning_s),
            },
            GaugeFamily {
                name: "nacre_ca_expiry_timestamp_seconds",
                help: "Earliest expiry among the CAs that verify another server",
                series: cas(|it| it.expires_s),
            },
            GaugeFamily {
                name: "nacre_ca_warning_seconds",
                help: "How long before its expiry a CA should be replaced",
                series: cas(|it| it.warning_s),
            },
            GaugeFamily {
                name: "nacre_accepted_token_key_last_use_timestamp_seconds",
                help: "Last request with a token of the accepted key, or else when it was loaded",
                series: Vec::from_iter(key_use),
            },
            GaugeFamily {
                name: "nacre_api_token_next_expiry_timestamp_seconds",
                help: "Expiry of the valid API token that expires first",
                series: Vec::from_iter(next_token),
            },
            GaugeFamily {
                name: "nacre_api_tokens_expiring",
                help: "API tokens that expire within 7 days, except those issued for a day or less",
                series: vec![(Vec::new(), self.expiring_api_token_count())],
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
