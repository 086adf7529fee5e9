//! Node information that the HTTP APIs of all cores share.

use super::config::ConsoleOperationHandler;
use super::consul;
use crate::console::ConsoleFiles;
use nacre_auth::bootstrap_token::BootstrapToken;
use nacre_node::cluster::transfer::LeaderTransferSlot;
use nacre_node::hooks::PluginSettings;
use nacre_node::rate_limit::RateLimits;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::Metrics;
use nacre_reconcile::ClusterId;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::health::policy::Network;
use std::sync::{Arc, OnceLock};

#[derive(Debug, Clone, Copy)]
pub struct Ports {
    pub http: u16,
    pub grpc: u16,
}

/// Which groups of legacy HTTP routes are enabled (`http-api.md` 1.7).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LegacyApiSwitches {
    pub client: bool,
    pub admin: bool,
    pub console: bool,
}

#[derive(Debug, Clone)]
pub struct ApiSettings {
    pub switches: LegacyApiSwitches,
    /// Proxies whose `X-Forwarded-For` is trusted.
    pub trusted_proxies: Vec<Network>,
    /// False if the settings of Nacos' actuator turn the metrics off.
    pub serves_metrics: bool,
    pub discovery: bool,
    /// The settings of the Consul API; `None` if it is disabled.
    pub consul: Option<consul::ConsulSettings>,
    /// The allowed `Host` names, if the server has no authentication and listens only on loopback.
    pub hosts: Option<Vec<String>>,
}

#[derive(Debug)]
pub struct NodeInfo {
    pub cores: u16,
    /// The path prefix: empty, or with a leading slash and no trailing one.
    pub context_path: Box<str>,
    pub ports: Ports,
    pub settings: ApiSettings,
    /// Allows creating the first administrator from another machine.
    pub bootstrap_token: BootstrapToken,
    pub readiness: Readiness,
    pub members: Members,
    pub transfers: LeaderTransferSlot,
    pub metrics: Arc<Metrics>,
    /// `None` if the console is disabled.
    pub console: Option<ConsoleFiles>,
    pub config: ConfigSettings,
    pub config_console: ConsoleOperationHandler,
    pub plugins: Arc<PluginSettings>,
    pub limits: Arc<RateLimits>,
    /// The cluster's ID. Set once the replicated log is open.
    pub cluster_id: Arc<OnceLock<ClusterId>>,
    /// The kind of the external database, such as `mysql`; `None` if none is used.
    pub database: Option<&'static str>,
    /// Whether the build has the feature `sites`.
    pub has_sites: bool,
}
