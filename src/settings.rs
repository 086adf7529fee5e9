//! All settings of a node, with their types and checks. An invalid value aborts startup.

use crate::settings::source::{NOT_SHOWN, Origin, SettingError, SettingLayers};
use inventory::{IgnoredSetting, SettingsInventory};
use keys::{Key, ValueType};
use nacre_api::http_api::ApiSettings;
use nacre_node::hooks::PluginSettings;
use nacre_node::kms::Kms;
use nacre_runtime::engine::IoApi;
use nacre_runtime::process::cores::{CpuPlacement, HostResources};
use nacre_shards::config::function_mode::{FunctionMode, Module};
use nacre_transport::grpc;
use nacre_transport::tls::Deadline;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

mod actuator;
mod addresses;
#[cfg(feature = "ai")]
mod ai;
mod auth;
mod backup;
pub mod certificates;
mod cluster;
mod conflicts;
mod consistency;
mod database;
#[cfg(feature = "dns")]
mod dns;
mod ext_authz;
mod function_mode;
mod ignored;
pub mod image;
pub mod inventory;
pub mod keys;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod ldap;
mod members;
mod memory;
mod oidc;
mod own_address;
pub mod partial;
mod placeholder;
mod plugins;
mod protocols;
mod proxies;
mod shard;
pub mod source;
pub mod text;
mod timeline;
mod tls;
pub mod unread;
mod unsupported;
mod webhook;
mod xds;

pub use auth::AuthSettings;
pub use cluster::{AddressServer, ClusterSettings, read_secret_file};
pub use consistency::ConsistencySettings;
pub use database::DatabaseSettings;
pub use members::decode_member_list;
pub use memory::MemorySettings;
pub use tls::TlsSettings;
pub use xds::XdsSettings;

/// The gRPC port minus the HTTP port. Clients compute it themselves (`http-api.md` 1.1).
pub const GRPC_PORT_OFFSET: u16 = 1_000;

/// The maximum number of cores. Inter-core queues grow quadratically: 128 cores need 128 MiB.
pub const CORES_MAX: usize = 128;

/// The maximum number of listen addresses. Each one needs a listener on every core.
pub const ADDRESSES_MAX: usize = 16;

#[derive(Debug, Default)]
pub struct Sources {
    /// The command-line flags, each as key, value and the original flag text.
    pub flags: Vec<(String, String, String)>,
    pub environment: Vec<(String, String)>,
    pub file: Option<(PathBuf, Vec<u8>)>,
    /// `cluster.conf` files at the paths that Nacos reads, or the address server's response.
    pub member_files: Vec<(PathBuf, String)>,
    /// Files that Nacos would read but nacre ignores.
    pub unread_files: Vec<IgnoredSetting>,
    pub cpus: Vec<u16>,
    pub host: HostResources,
    /// Whether a node is to start with these settings, and not a tool that works on its files.
    pub is_for_node: bool,
}

/// These structs hide their fields from other crates, and do not derive `PartialEq`. Either would
/// count as a use, and the compiler would no longer report a setting without effect.
#[derive(Debug, Clone)]
pub struct Settings {
    pub(crate) function_mode: FunctionMode,
    pub(crate) http: Vec<SocketAddr>,
    pub(crate) grpc: Vec<SocketAddr>,
    /// Prefix of HTTP paths: empty, or with a slash at the beginning and none at the end.
    pub(crate) context_path: String,
    pub(crate) data: PathBuf,
    /// The key management service that holds the encryption key of the data directory.
    pub(crate) kms: Option<Kms>,
    pub(crate) file: Option<PathBuf>,
    pub(crate) sources: partial::StartupSources,
    /// When the CAs expire that were loaded to verify other servers, by the key of their file.
    pub(crate) ca_deadlines: BTreeMap<&'static str, Deadline>,
    /// The number of shards and their CPUs; at least one of each.
    pub(crate) cores: CpuPlacement,
    pub(crate) engine: EngineSettings,
    pub(crate) log: LogSettings,
    pub(crate) grpc_limits: grpc::Limits,
    /// The maximum number of gRPC connections on this node, across all cores.
    pub(crate) grpc_connections_max: u32,
    pub(crate) grpc_reflection: bool,
    pub(crate) shard: nacre_shards::settings::Settings,
    pub(crate) http_api: ApiSettings,
    /// Maximum HTTP connections per core.
    pub(crate) http_connections_max: u32,
    pub(crate) serves_console_pages: bool,
    /// The console's dedicated port; `None` if it is served only on the HTTP port.
    pub(crate) console: Option<ConsoleSettings>,
    pub(crate) auth: AuthSettings,
    /// Writes are rejected when the disk has less free space than this.
    pub(crate) reserve_bytes: u64,
    pub(crate) plugins: PluginSettings,
    pub(crate) database: Option<DatabaseSettings>,
    /// The cluster settings; `None` if the node runs standalone.
    pub(crate) cluster: Option<ClusterSettings>,
    pub(crate) consistency: ConsistencySettings,
    pub(crate) memory: MemorySettings,
    /// The address server that lists the members, if the settings do not.
    pub(crate) address_server: Option<AddressServer>,
    pub(crate) address_server_list: Option<String>,
    pub(crate) tls: TlsSettings,
    pub(crate) xds: XdsSettings,
    #[cfg(feature = "ai")]
    pub(crate) ai: Option<ai::AiSettings>,
    #[cfg(feature = "dns")]
    pub(crate) dns: Option<nacre_dns::DnsSettings>,
    #[cfg(feature = "kubernetes")]
    pub(crate) kubernetes: Option<nacre_kubernetes::SyncSettings>,
    pub(crate) backup: Option<nacre_admin::commands::schedule::BackupSettings>,
    /// `None` if the timeline is disabled.
    pub(crate) timeline: Option<nacre_control::timeline::writer::Limits>,
    pub(crate) proxy_protocol: proxies::ProxyProtocolSettings,
    /// How long a cluster node keeps serving after it was told to stop.
    pub(crate) stop_delay_ms: u32,
    /// How long a stop waits for clients to disconnect.
    pub(crate) drain_ms: u32,
    pub(crate) batch_us: u32,
    /// Whether a pinned core accepts the connections whose packets arrive on its CPU.
    pub(crate) uses_incoming_cpu: bool,
    pub(crate) inventory: SettingsInventory,
    pub(crate) warnings: Vec<String>,
    /// Describes how this node differs from the Nacos server that it has replaced.
    pub(crate) conflict_alert: Option<String>,
}

#[derive(Debug, Clone)]
pub struct EngineSettings {
    /// The configured I/O engine; `None` means `auto`.
    pub(crate) configured: Option<IoApi>,
    /// The I/O engine in use, chosen by the host checks at startup.
    pub(crate) kind: IoApi,
    /// The reason why the `auto` I/O engine setting did not choose io_uring.
    pub(crate) fallback_reason: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub struct LogSettings {
    /// `EnvFilter` directives; `None` for the default, which logs warnings and the startup lines.
    pub(crate) filter: Option<String>,
    pub(crate) json: bool,
    pub(crate) has_nacos_ready_line: bool,
}

/// The console's dedicated port, which is opened on the same addresses as the HTTP port.
#[derive(Debug, Clone)]
pub struct ConsoleSettings {
    pub(crate) addresses: Vec<SocketAddr>,
    /// True if the port was configured. Startup then fails if the port is in use; a default port is
    /// skipped instead.
    pub(crate) is_explicit: bool,
    /// The console's path prefix, in the format of [`Settings::context_path`].
    pub(crate) context_path: String,
}

fn incoming_cpu_warning(settings: &Settings) -> Option<String> {
    let text =
        "nacre.connection.incoming-cpu is ignored, because the shards are not pinned to CPUs";
    (settings.uses_incoming_cpu && !settings.cores.is_pinned).then(|| text.to_owned())
}

impl Settings {
    /// Service alerts and metrics need the outages even without a timeline.
    pub fn tracks_outages(&self) -> bool {
        self.timeline.is_some() || self.plugins.service_alerts.is_some()
    }

    pub fn serves(&self, module: Module) -> bool {
        self.function_mode.serves(module)
    }

    pub fn grpc_addrs(&self) -> Vec<SocketAddr> {
        self.grpc.iter().chain(&self.xds.addresses).copied().collect()
    }

    pub fn is_ai_enabled(&self) -> bool {
        cfg_select! {
            feature = "ai" => self.ai.is_some(),
            _ => false,
        }
    }

    pub fn ai_registry_addresses(&self) -> &[SocketAddr] {
        #[cfg(feature = "ai")]
        if let Some(ai) = &self.ai {
            return &ai.addresses;
        }
        &[]
    }

    pub fn dns_addresses(&self) -> &[SocketAddr] {
        #[cfg(feature = "dns")]
        if let Some(dns) = &self.dns {
            return &dns.listen;
        }
        &[]
    }

    /// Reads and checks all settings, and reports all errors together.
    pub fn read(sources: &Sources) -> Result<Settings, Vec<SettingError>> {
        Self::read_classified(sources).map_err(|error| error.errors)
    }

    /// Like [`Settings::read`], but also reports whether a later attempt may succeed.
    pub fn read_classified(sources: &Sources) -> Result<Settings, ReadError> {
        let mut layers = SettingLayers::default();
        if let Some((path, bytes)) = &sources.file {
            unsupported::reject_yaml(path)?;
            layers.add_file(path, bytes).map_err(|reason| vec![file_error(path, &reason)])?;
        }
        layers.add_environment(&sources.environment);
        for (name, value, text) in &sources.flags {
            layers.add_flag(name, value, text);
        }
        let mut reader = Reader::new(&layers);
        let mut settings = reader.read_settings(sources);
        settings.auth = auth::read(&mut reader, &settings);
        if settings.auth.clients || settings.is_externally_reachable() {
            settings.http_api.hosts = None;
        }
        settings.address_server = cluster::read_address_server(&mut reader, &settings);
        settings.cluster = cluster::read(&mut reader, sources, &settings);
        settings.database = database::read(&mut reader, settings.serves(Module::Config));
        consistency::reject_linearizable_with_database(&mut reader, &settings);
        settings.tls = tls::read(&mut reader);
        settings.xds = xds::read(&mut reader, &settings);
        #[cfg(feature = "dns")]
        if settings.serves(Module::Naming) {
            settings.dns = dns::read(&mut reader, &settings);
        }
        #[cfg(feature = "kubernetes")]
        {
            settings.kubernetes = kubernetes::read(&mut reader, sources, &settings);
        }
        #[cfg(feature = "ai")]
        {
            settings.ai = ai::read(&mut reader, &settings);
        }
        settings.plugins = plugins::read(&mut reader, &settings);
        shard::complete(&mut settings);
        settings.ca_deadlines = std::mem::take(&mut reader.ca_deadlines);
        unsupported::reject_unsupported(&mut reader);
        unsupported::reject_misspelt_protective_keys(&mut reader);
        settings.conflict_alert = conflicts::check(&mut reader, sources, &settings);
        settings.inventory = SettingsInventory::new(&layers);
        settings.inventory.ignored.extend(sources.unread_files.iter().cloned());
        let unused_lists = cluster::unused_member_lists(&mut reader, sources, &settings);
        settings.inventory.ignored.extend(unused_lists);
        settings.warnings = ignored::collect_warnings(&mut reader, sources, &settings);
        #[cfg(feature = "dns")]
        settings.warnings.extend(dns::exposure_warning(&mut reader, &settings));
        settings
            .warnings
            .extend(function_mode::ignored_setting_warnings(&mut reader, settings.function_mode));
        settings.warnings.extend(incoming_cpu_warning(&settings));
        settings.warnings.extend(auth::auth_disabled_warning(&settings));
        settings.warnings.extend(auth::generated_key_warning(&settings));
        settings.warnings.extend(oidc::collect_warnings(&settings));
        settings
            .warnings
            .extend(database::unused_key_warnings(&mut reader, settings.database.as_ref()));
        let database = settings.database.as_ref();
        settings.warnings.extend(database::environment_warning(&sources.environment, database));
        settings.warnings.append(&mut reader.warnings);
        settings.warnings.extend(ignored::inactive_key_warnings(&settings));
        if reader.errors.is_empty() {
            return Ok(settings);
        }

        let awaits_dns = reader.errors.iter().all(|it| reader.dns_failures.contains(&it.reason))
            && cluster::is_configured(&mut reader, sources, &settings);
        Err(ReadError { errors: reader.errors, awaits_dns })
    }

    /// The data directory, which is needed to find the properties file.
    ///
    /// # Errors
    /// A placeholder in the value cannot be resolved.
    pub fn data_directory(sources: &Sources) -> Result<PathBuf, Vec<SettingError>> {
        let mut layers = SettingLayers::default();
        layers.add_environment(&sources.environment);
        for (name, value, text) in &sources.flags {
            layers.add_flag(name, value, text);
        }
        let value = layers.value(&keys::DATA).map_err(|error| vec![error])?;
        Ok(value.map_or(keys::DATA.default.to_string(), |(value, _)| value).into())
    }
}

#[derive(Debug)]
pub struct ReadError {
    pub errors: Vec<SettingError>,
    /// The node is a member of a cluster, and each error is a host name that does not resolve.
    pub awaits_dns: bool,
}

impl From<Vec<SettingError>> for ReadError {
    fn from(errors: Vec<SettingError>) -> Self {
        Self { errors, awaits_dns: false }
    }
}

pub fn file_error(path: &Path, reason: &str) -> SettingError {
    SettingError {
        key: String::new(),
        value: String::new(),
        origin: Origin::File { path: path.to_owned(), line: 0 },
        reason: reason.to_owned(),
    }
}

/// Reads typed setting values, and collects their errors and warnings.
struct Reader<'a> {
    layers: &'a SettingLayers,
    errors: Vec<SettingError>,
    warnings: Vec<String>,
    /// The reasons of the errors that a failed name lookup has caused.
    dns_failures: Vec<String>,
    ca_deadlines: BTreeMap<&'static str, Deadline>,
}

impl<'a> Reader<'a> {
    fn new(layers: &'a SettingLayers) -> Self {
        Self {
            layers,
            errors: Vec::new(),
            warnings: Vec::new(),
            dns_failures: Vec::new(),
            ca_deadlines: BTreeMap::new(),
        }
    }

    fn read_engine(&mut self) -> EngineSettings {
        let text = self.text(&keys::ENGINE).0;
        let named = |kind: &IoApi| kind.name().eq_ignore_ascii_case(&text);
        let configured = [IoApi::IoUring, IoApi::Epoll].into_iter().find(named);
        EngineSettings {
            configured,
            kind: configured.unwrap_or(IoApi::IoUring),
            fallback_reason: None,
        }
    }

    fn read_kms(&mut self) -> Option<Kms> {
        let (text, origin) = self.text(&keys::DATA_KMS);
        let path = text.strip_prefix("unix:").map(|path| path.strip_prefix("//").unwrap_or(path));
        match path.filter(|path| path.starts_with('/')) {
            Some(path) => Some(Kms::new(path.into())),
            None if text.is_empty() => None,
            None => {
                let reason = keys::DATA_KMS.value_type.error_message();
                self.reject(&keys::DATA_KMS, &text, origin, reason);
                None
            }
        }
    }

    fn read_settings(&mut self, sources: &Sources) -> Settings {
        let port = self.integer(&keys::PORT) as u16;
        let http = self.read_addresses(&keys::ADDRESS, port).unwrap_or_default();
        let grpc_port = port.saturating_add(GRPC_PORT_OFFSET);
        let grpc = self.read_addresses(&keys::GRPC_ADDRESS, grpc_port);
        let as_http = || http.iter().map(|at| SocketAddr::new(at.ip(), grpc_port)).collect();
        let grpc: Vec<_> = grpc.unwrap_or_else(as_http);
        let memory = memory::read(self);
        let shard = shard::read(self, http.iter().chain(&grpc).any(|at| at.ip().is_loopback()));

        Settings {
            function_mode: function_mode::read_function_mode(self),
            grpc,
            console: self.read_console(&http, [port, grpc_port]),
            http,
            context_path: self.read_context_path(&keys::CONTEXT_PATH),
            data: self.text(&keys::DATA).0.into(),
            kms: self.read_kms(),
            file: sources.file.as_ref().map(|(path, _)| path.clone()),
            sources: partial::StartupSources::new(sources, self.layers),
            ca_deadlines: BTreeMap::new(),
            cores: self.read_placement(sources, memory.limit),
            engine: self.read_engine(),
            log: LogSettings {
                filter: self.read_log_filter(),
                json: self.text(&keys::LOG_FORMAT).0.eq_ignore_ascii_case("json"),
                has_nacos_ready_line: self.flag(&keys::READY_LINE),
            },
            grpc_limits: protocols::read_grpc(self),
            grpc_connections_max: self.integer(&keys::CONNECTIONS) as u32,
            grpc_reflection: self.flag(&keys::REFLECTION),
            http_api: protocols::read_http_api(self, &shard.naming.probe_policy),
            http_connections_max: self.integer(&keys::HTTP_CONNECTIONS) as u32,
            serves_console_pages: self.flag(&keys::CONSOLE_PAGES),
            shard,
            auth: AuthSettings::default(),
            reserve_bytes: self.integer(&keys::STORE_RESERVE),
            plugins: PluginSettings::default(),
            database: None,
            cluster: None,
            consistency: consistency::read(self),
            memory,
            address_server: None,
            address_server_list: None,
            tls: TlsSettings::default(),
            xds: XdsSettings::default(),
            #[cfg(feature = "ai")]
            ai: None,
            #[cfg(feature = "dns")]
            dns: None,
            #[cfg(feature = "kubernetes")]
            kubernetes: None,
            backup: backup::read(self),
            timeline: timeline::read(self),
            proxy_protocol: proxies::read_proxy_protocol(self),
            stop_delay_ms: self.integer(&keys::STOP_DELAY) as u32,
            drain_ms: self.integer(&keys::DRAIN) as u32,
            batch_us: self.integer(&keys::BATCH) as u32,
            uses_incoming_cpu: self.flag(&keys::INCOMING_CPU),
            inventory: SettingsInventory::default(),
            warnings: Vec::new(),
            conflict_alert: None,
        }
    }

    /// The configured value of a key, if it is valid. An invalid value is reported here, once.
    #[must_use]
    fn valid_value(&mut self, key: &Key) -> Option<(String, Origin)> {
        let is_path = matches!(key.value_type, ValueType::Text(what) if what.ends_with(" file"));
        match self.layers.value(key) {
            // Reject inline PEM early: a file error would print the private key as a path.
            Ok(Some((value, origin))) if is_path && value.contains("-----BEGIN") => {
                let reason = "inline PEM is not supported; allowed: the path of a file".to_owned();
                self.reject(key, &value, origin, reason);
                None
            }
            Ok(Some((value, origin))) if key.value_type.accepts(&value) => Some((value, origin)),
            Ok(Some((value, origin))) => {
                let reason = key.value_type.error_message();
                self.reject(key, &value, origin, reason);
                None
            }
            Ok(None) => None,
            Err(error) => {
                self.push_error(error);
                None
            }
        }
    }

    #[must_use]
    fn text(&mut self, key: &Key) -> (String, Origin) {
        self.valid_value(key).unwrap_or_else(|| (key.default.to_string(), Origin::Default))
    }

    #[must_use]
    fn integer(&mut self, key: &Key) -> u64 {
        // An empty default means "not set". Such a key is read only if it has a value.
        self.text(key).0.parse().unwrap_or_default()
    }

    #[must_use]
    fn ratio_as_percent(&mut self, key: &Key) -> u32 {
        (self.text(key).0.parse::<f32>().unwrap_or_default() * 100.0).round() as u32
    }

    #[must_use]
    fn flag(&mut self, key: &Key) -> bool {
        keys::parse_bool(&self.text(key).0).unwrap_or_default()
    }

    fn reject(&mut self, key: &Key, value: &str, origin: Origin, reason: String) {
        let value = if key.is_sensitive(value) { NOT_SHOWN } else { value };
        self.push_error(SettingError {
            key: key.name.to_owned(),
            value: value.to_owned(),
            origin,
            reason,
        });
    }

    fn push_error(&mut self, mut error: SettingError) {
        if self.layers.has_joined_line(&error.origin) {
            error.value = NOT_SHOWN.to_owned();
            error.reason = "invalid value: a trailing backslash joins the next setting".to_owned();
        }
        if !self.errors.contains(&error) {
            self.errors.push(error);
        }
    }

    /// Reads the console's port, which is opened on the hosts of the HTTP port. If it equals the
    /// HTTP port, no listener is needed, because that port serves the console too.
    fn read_console(&mut self, http: &[SocketAddr], others: [u16; 2]) -> Option<ConsoleSettings> {
        let configured = self.valid_value(&keys::CONSOLE_PORT);
        let context_path = self.read_context_path(&keys::CONSOLE_PATH);
        let deployment = self.text(&keys::DEPLOYMENT).0;
        let port = self.integer(&keys::CONSOLE_PORT) as u16;
        if let Some((value, origin)) = &configured
            && port == others[1]
        {
            let reason = "conflicts with the gRPC port; allowed: any other port".to_owned();
            self.reject(&keys::CONSOLE_PORT, value, origin.clone(), reason);
        }
        let wants_mcp = deployment.eq_ignore_ascii_case("serverWithMcp");
        if wants_mcp {
            let key = keys::DEPLOYMENT.name;
            let switch = keys::AI_MCP_REGISTRY.name;
            self.warnings.push(format!("{key}={deployment}: the MCP registry needs {switch}=true"));
        }
        if others.contains(&port) || wants_mcp || deployment.eq_ignore_ascii_case("server") {
            return None;
        }
        let addresses = http.iter().map(|at| SocketAddr::new(at.ip(), port)).collect();
        Some(ConsoleSettings { addresses, is_explicit: configured.is_some(), context_path })
    }

    fn read_context_path(&mut self, key: &Key) -> String {
        let (value, origin) = self.text(key);
        let path = value.trim_matches('/');
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
        if !path.bytes().all(is_allowed) || path.split('/').any(|part| part == "..") {
            let reason =
                "invalid path; allowed: letters, digits, '-', '.', '_', '~' and '/'".to_owned();
            self.reject(key, &value, origin, reason);
            return String::new();
        }
        if path.is_empty() { String::new() } else { format!("/{path}") }
    }

    /// `memory_limit` is the configured one, which applies if it is lower than the host's.
    fn read_placement(&mut self, sources: &Sources, memory_limit: Option<u64>) -> CpuPlacement {
        let cpus = self.read_cpus(&sources.cpus);
        let is_listed = matches!(self.layers.value(&keys::CORES), Ok(Some(_)));
        let listed = is_listed.then_some((cpus.len(), keys::CORES.name));
        let shards = self.valid_value(&keys::SHARDS).and_then(|(value, _)| value.parse().ok());
        let configured = shards.map(|shards| (shards, keys::SHARDS.name)).or(listed);

        let memory_bytes = memory_limit.into_iter().chain(sources.host.memory_bytes).min();
        CpuPlacement::new(cpus, configured, HostResources { memory_bytes, ..sources.host })
    }

    fn read_cpus(&mut self, cpus: &[u16]) -> Vec<u16> {
        let Some((value, origin)) = self.valid_value(&keys::CORES) else {
            return cpus.iter().copied().take(CORES_MAX).collect();
        };
        match parse_cpu_list(&value) {
            Some(list) if list.iter().all(|cpu| cpus.contains(cpu)) => list,
            Some(_) => {
                let reason =
                    format!("unavailable CPU: this process may run on CPUs {}", format_cpus(cpus));
                self.reject(&keys::CORES, &value, origin, reason);
                Vec::new()
            }
            None => {
                let ValueType::Text(allowed) = keys::CORES.value_type else { return Vec::new() };
                let reason =
                    format!("invalid value; allowed: {allowed}, at most {CORES_MAX}, each once");
                self.reject(&keys::CORES, &value, origin, reason);
                Vec::new()
            }
        }
    }

    fn read_log_filter(&mut self) -> Option<String> {
        let (value, origin) = self.valid_value(&keys::LOG)?;
        if let Err(error) = tracing_subscriber::EnvFilter::builder().parse(&value) {
            let reason = format!("{error}; allowed: levels such as info or warn,nacre=debug");
            self.reject(&keys::LOG, &value, origin, reason);
        }
        Some(value)
    }
}

/// Parses `0,1`, `0-3` or `0,2-3`: ascending, without duplicates, at most [`CORES_MAX`].
fn parse_cpu_list(text: &str) -> Option<Vec<u16>> {
    let mut list: Vec<u16> = Vec::new();
    for part in text.split([',', '，']) {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (first, last): (u16, u16) = (first.trim().parse().ok()?, last.trim().parse().ok()?);
        if last < first || usize::from(last - first) >= CORES_MAX {
            return None;
        }
        list.extend(first..=last);
        if list.len() > CORES_MAX {
            return None;
        }
    }
    list.sort_unstable();
    let count = list.len();
    list.dedup();
    (list.len() == count).then_some(list)
}

fn format_cpus(cpus: &[u16]) -> String {
    cpus.iter().map(u16::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests;
