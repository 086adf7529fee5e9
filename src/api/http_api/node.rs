//! Information about the node: health, state, metrics (`http-api.md` 3.2, 4.3, 7.1, 10).

use super::input::Input;
use super::route::Version;
use super::{Api, NodeInfo, Outcome, Reply, persistent_instances, response};
use bytes::Bytes;
use nacre_auth::AuthPolicy;
use nacre_node::telemetry::counter::Gauge;
use nacre_node::telemetry::exposition::{self, Format, MetricsPage};
use nacre_node::telemetry::health::{self, HealthProbe, ReadinessState, ResponseFormat};
use nacre_node::telemetry::process::{self, ProcessStats};
use nacre_transport::http1::{StatusCode, reply};

pub(super) fn health_reply(info: &NodeInfo, probe: HealthProbe, format: ResponseFormat) -> Reply {
    health::health_response(probe, format, info.readiness.reported_state())
}

/// Spring Boot Actuator's discovery page. Links omit scheme and host, which a proxy may change.
pub(super) fn actuator_links(input: &Input<'_>) -> Reply {
    let base = input.path.trim_end_matches('/');
    let link = |path: &str| {
        let href = format!("{base}{path}");
        serde_json::json!({ "href": href, "templated": path.contains('{') })
    };
    let links = serde_json::json!({ "_links": {
        "self": link(""),
        "health": link("/health"),
        "health-path": link("/health/{*path}"),
        "prometheus": link("/prometheus"),
    } });
    reply::json(StatusCode::OK, links.to_string())
}

pub(super) fn metrics_reply(info: &NodeInfo, input: &Input<'_>) -> Reply {
    let format = Format::from_accept(input.accept);
    let is_full = input.path.contains("/actuator/");
    let page = if is_full { MetricsPage::Full } else { MetricsPage::Conformant };
    let text = exposition::render_metrics(&info.metrics, format, page);
    reply::with_type(StatusCode::OK, format.content_type(), text)
}

/// Returns the authentication provider's name, as reported in `nacos.core.auth.system.type`.
pub fn auth_provider(policy: &AuthPolicy) -> &'static str {
    match &policy.oidc {
        Some(_) => "oidc",
        None if policy.directory.is_some() => "ldap",
        None => "nacos",
    }
}

/// The part of the server state that the console's login page needs. It is always public.
pub(super) fn login_options(api: &Api) -> serde_json::Value {
    let state = server_state(api);
    let fields = ["auth_enabled", "auth_admin_request", "oidc_login", "local_login"];
    fields.into_iter().filter_map(|name| Some((name, state.get(name)?.clone()))).collect()
}

/// The server state as JSON. As in Nacos, all values are strings or null.
pub(super) fn server_state_json(api: &Api) -> String {
    server_state(api).to_string()
}

fn server_state(api: &Api) -> serde_json::Value {
    let Api { info: node, authenticator, .. } = api;
    let policy = authenticator.policy();
    let lacks_administrator = || !authenticator.identities().load().has_administrator();
    let needs_first_admin =
        policy.is_enabled() && policy.has_local_users() && lacks_administrator();
    let mut state = serde_json::json!({
        "startup_mode": if node.members.snapshot().is_empty() { "standalone" } else { "cluster" },
        "function_mode": api.function_mode().name(),
        "version": env!("CARGO_PKG_VERSION"),
        "server_port": node.ports.http.to_string(),
        "auth_enabled": policy.clients.to_string(),
        "auth_system_type": auth_provider(policy),
        "auth_admin_request": needs_first_admin.to_string(),
        "login_page_enabled": policy.console.to_string(),
        "console_ui_enabled": node.console.is_some().to_string(),
        // The remaining fields are nacre extensions. `cluster_id` is null during startup.
        "cluster_id": node.cluster_id.get(),
        "conditional_mirrors": "true",
        "import_api": "true",
        "external_database": node.database.is_some().to_string(),
    });
    if authenticator.is_observing() {
        // The migration check reads whether any namespace denies clients without a login.
        let identities = authenticator.identities().load();
        let is_enforced = identities.enforcement().rules().values().any(|rule| rule.is_enforced);
        state["auth_enforced"] = is_enforced.to_string().into();
    }
    if let Some(oidc) = &policy.oidc {
        // The console's login page reads these fields to choose its login methods.
        state["oidc_login"] = (!oidc.settings.redirect_uri.is_empty()).to_string().into();
        state["local_login"] = oidc.settings.local_users.to_string().into();
    }
    state
}

pub(super) fn naming_health_reply(info: &NodeInfo) -> Reply {
    let services = info.metrics.gauge(Gauge::Services);
    let text = format!(
        "Hello! I am Nacos-Naming and healthy! total services: {services}, local port:{}",
        info.ports.http
    );
    reply::json(StatusCode::OK, serde_json::json!({ "msg": text }).to_string())
}

/// Reports the naming module's status, and also its metrics if `onlyStatus` is false.
pub(super) async fn get_naming_metrics(api: &Api, input: &Input<'_>) -> Outcome {
    let info = &api.info;
    let status = match info.readiness.reported_state() {
        ReadinessState::Up => "UP",
        ReadinessState::Starting => "STARTING",
        ReadinessState::Stopping | ReadinessState::Impaired => "DOWN",
    };
    let status = api.tables.switches().load().overridden_status.unwrap_or(status);
    let mut metrics = serde_json::json!({ "status": status });
    if !input.flag("onlyStatus")?.unwrap_or(true) {
        let gauge = |gauge| info.metrics.gauge(gauge);
        let (heartbeat_clients, connected) =
            (gauge(Gauge::HeartbeatInstances), gauge(Gauge::ConnectionsNaming));
        let instances = gauge(Gauge::Instances);
        let persistent = persistent_instances::count_persistent_clients(api).await?;
        let process = ProcessStats::read();
        for (key, value) in [
            ("serviceCount", gauge(Gauge::Services)),
            ("instanceCount", instances),
            ("subscribeCount", gauge(Gauge::Subscribers) + gauge(Gauge::Pollers)),
            ("responsibleInstanceCount", instances),
            ("clientCount", connected + heartbeat_clients + persistent),
            ("connectionBasedClientCount", connected),
            ("ephemeralIpPortClientCount", heartbeat_clients),
            ("persistentIpPortClientCount", persistent),
            ("responsibleClientCount", connected + heartbeat_clients + persistent),
        ] {
            metrics[key] = value.into();
        }
        metrics["cpu"] = process.system_cpu_usage.into();
        metrics["load"] = process.load_average_1m.into();
        metrics["mem"] = process::memory_usage_ratio().into();
    }
    let json = Bytes::from(metrics.to_string());
    Ok(match input.version {
        Version::V1 => reply::json(StatusCode::OK, json),
        version => response::json_for_version(version, json),
    })
}
