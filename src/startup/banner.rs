//! Reports that the node is ready: a log line for programs, and a summary for the operator.

use crate::settings::Settings;
use crate::startup::shared::NodeContext;
use crate::startup::version;
use nacre_node::problems::NO_CREDENTIALS_REMEDY;
use nacre_node::telemetry::process::ProcessStats;
use nacre_runtime::escape;
use nacre_runtime::process::cores::CpuPlacement;
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::thread;
use tracing::Level;

/// Logs that the node is ready, and prints the summary to standard output. `data` is the absolute
/// path of the data directory. `has_console_port` is true if the console's own port is open.
pub(super) fn announce_ready(shared: &NodeContext, data: &Path, has_console_port: bool) {
    let settings = &shared.settings;
    let console_urls = console_urls(settings, has_console_port);
    log_ready(settings, has_console_port, console_urls.first());
    if settings.log.has_nacos_ready_line {
        print_nacos_ready_lines(settings);
    }

    // Container runtimes merge stdout and stderr, so a summary would corrupt a JSON log.
    if settings.log.json || !tracing::enabled!(target: "nacre::start", Level::INFO) {
        return;
    }
    let policy = &shared.policy;
    let mut authentication = vec![auth_summary(settings)];
    if policy.is_enabled()
        && policy.has_local_users()
        && !shared.tables.identities().load().has_administrator()
    {
        let data = data.to_string_lossy();
        let data = shlex::try_quote(&data).unwrap_or_default();
        authentication.push(format!("create the administrator: nacre user admin --data {data}"));
    }
    if settings.auth.clients && !settings.auth.observes {
        authentication.push(NO_CREDENTIALS_REMEDY.to_owned());
    }
    let console = if console_urls.is_empty() { vec!["disabled".to_owned()] } else { console_urls };
    let mut text = format!("\nnacre {} is ready.\n\n", env!("CARGO_PKG_VERSION"));
    for (label, lines) in [
        ("Console:", console),
        ("Client address:", client_addresses(settings)),
        ("Data directory:", vec![data.display().to_string()]),
        ("Shards:", vec![shard_summary(&settings.cores)]),
        ("Authentication:", authentication),
        ("Optimization:", version::optimization_notice().map(String::from).into_iter().collect()),
    ] {
        for (index, line) in lines.iter().enumerate() {
            let label = if index == 0 { label } else { "" };
            text += &format!("  {label:<17}{}\n", escape::one_line(line));
        }
    }
    text.push('\n');
    print(text);
}

/// Prints the lines of Nacos 2 and 3 that test harnesses wait for, regardless of the log filter.
fn print_nacos_ready_lines(settings: &Settings) {
    let mode = if settings.cluster.is_some() { "cluster" } else { "stand alone" };
    let storage = if settings.database.is_some() { "external" } else { "embedded" };
    let elapsed_ms = (ProcessStats::read().uptime_seconds * 1_000.0) as u64;
    let mut lines = [
        format!("Nacos started successfully in {mode} mode. use {storage} storage"),
        format!("Nacos Server API started successfully in {elapsed_ms} ms"),
        format!("Nacos Console started successfully in {elapsed_ms} ms"),
    ];
    if settings.log.json {
        lines =
            lines.map(|line| serde_json::json!({ "level": "INFO", "message": line }).to_string());
    }

    print(lines.join("\n") + "\n");
}

fn print(text: String) {
    // This thread handles signals and stdout may block or be closed, so print on another thread.
    let print = move || drop(io::stdout().write_all(text.as_bytes()));
    drop(thread::Builder::new().name("summary".to_owned()).spawn(print));
}

fn log_ready(settings: &Settings, has_console_port: bool, console_url: Option<&String>) {
    let list = |addresses: &[SocketAddr]| match addresses {
        [] => "none".to_owned(),
        _ => addresses.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(","),
    };
    let console = settings.console.as_ref().filter(|_| has_console_port);
    tracing::info!(
        target: "nacre::start",
        version = env!("CARGO_PKG_VERSION"),
        build = version::BUILD,
        optimization = version::OPTIMIZATION,
        store = version::StoreFormats.to_string(),
        http = %list(&settings.http),
        grpc = %list(&settings.grpc),
        console = %list(console.map_or(&[], |console| &console.addresses)),
        dns = %list(settings.dns_addresses()),
        cores = ?settings.cores.cpus,
        shards = settings.cores.len(),
        pinned = settings.cores.is_pinned,
        shards_reason = settings.cores.reason.to_string(),
        engine = settings.engine.kind.name(),
        data = %settings.data.display(),
        config = %settings.file.as_ref().map_or("none".into(), |path| path.display().to_string()),
        auth = match (settings.auth.observes, settings.auth.clients) {
            (true, _) => "observe",
            (_, true) => "on",
            _ => "off",
        },
        console_url = %console_url.map_or("none", String::as_str),
        "nacre serves"
    );
}

fn console_urls(settings: &Settings, has_console_port: bool) -> Vec<String> {
    let scheme = if settings.tls.http.is_some() { "https" } else { "http" };
    let own = settings.console.iter().filter(|_| has_console_port);
    let own = own.map(|console| (&console.addresses, &console.context_path));
    std::iter::once((&settings.http, &settings.context_path))
        .chain(own)
        .filter(|_| settings.serves_console_pages)
        .filter_map(|(all, path)| {
            Some(format!("{scheme}://{}{path}/", connectable_address(all.first()?)))
        })
        .collect()
}

fn client_addresses(settings: &Settings) -> Vec<String> {
    let describe = |address: &SocketAddr| match address.ip().is_unspecified() {
        true => {
            let family = if address.is_ipv4() { "IPv4" } else { "IPv6" };
            format!("{}, or any {family} address of this host", connectable_address(address))
        }
        false => address.to_string(),
    };
    let mut lines: Vec<_> = settings.http.iter().map(describe).collect();
    let port = |addresses: &[SocketAddr], has_tls: bool| {
        let tls = if has_tls { " (TLS)" } else { "" };
        format!("port {}{tls}", addresses.first().map_or(0, SocketAddr::port))
    };
    lines.push(format!(
        "HTTP on {}, context path {}; gRPC on {}",
        port(&settings.http, settings.tls.http.is_some()),
        if settings.context_path.is_empty() { "/" } else { &settings.context_path },
        port(&settings.grpc, settings.tls.grpc.is_some()),
    ));
    if !settings.grpc.iter().map(SocketAddr::ip).eq(settings.http.iter().map(SocketAddr::ip)) {
        lines.extend(settings.grpc.iter().map(|address| format!("gRPC on {}", describe(address))));
    }
    if !settings.is_externally_reachable() {
        lines.push("local clients only; for remote clients, start with --host 0.0.0.0".to_owned());
    }
    lines
}

fn shard_summary(placement: &CpuPlacement) -> String {
    let pinning = if placement.is_pinned { "pinned" } else { "not pinned" };
    format!("{}, {pinning} ({})", placement.len(), placement.reason)
}

fn auth_summary(settings: &Settings) -> String {
    let auth = &settings.auth;
    let scopes =
        [("clients", auth.clients), ("the admin API", auth.admin), ("the console", auth.console)];
    let [on, off] = [true, false].map(|state| {
        let matching = scopes.iter().filter(|(_, is_on)| *is_on == state);
        matching.map(|(name, _)| *name).collect::<Vec<_>>().join(" and ")
    });
    match (on.is_empty(), off.is_empty()) {
        _ if auth.observes => "observe for clients; on for administration".to_owned(),
        (true, _) => "off".to_owned(),
        (_, true) => "on".to_owned(),
        _ => format!("on for {on}; off for {off}"),
    }
}

fn connectable_address(address: &SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => (Ipv4Addr::LOCALHOST, address.port()).into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => (Ipv6Addr::LOCALHOST, address.port()).into(),
        _ => *address,
    }
}
