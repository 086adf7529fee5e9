//! The command-line flags. The settings file uses the same names as keys.

use super::value::{
    Address, BoolValue, CommandLine, Delay, FileMode, FileOwner, LeaseDuration, LoopbackAddress,
    Name, NonNegative, NonZeroDuration, OnChangeAction, Port, Probe, SignalName, Threshold, Weight,
    parse_key_value, parse_source_and_path,
};
use crate::yaml::Node;
use clap::Args;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_saphyr::Spanned;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The command line of `nacre agent`, or the content of its settings file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Options {
    /// YAML file with these options as keys, and lists of services and files
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    pub(super) settings: Option<PathBuf>,
    /// Write the files and exit; exit code 1 if they are not complete within the timeout
    #[arg(long, value_name = "TIMEOUT", num_args = 0..=1, default_missing_value = "30s")]
    #[serde(skip)]
    pub(super) once: Option<NonZeroDuration>,
    /// Print the files instead of writing them, and exit
    #[arg(long)]
    #[serde(skip)]
    pub(super) dry_run: bool,
    /// Keep the last configs and instance lists in this file, to start without a server
    #[arg(long, value_name = "FILE")]
    pub(super) cache: Option<PathBuf>,
    /// Keep the last instances of a service that the server has lost; 0 disables this (default 15m)
    #[arg(long, value_name = "DURATION")]
    pub(super) retain_instances: Option<Delay>,

    #[command(flatten)]
    #[serde(skip)]
    pub(super) connection: ConnectionOptions,
    // Settings file keys for `connection`, repeated because serde's `flatten` allows unknown keys.
    #[arg(skip)]
    #[serde(deserialize_with = "deserialize_server_list")]
    server: Option<String>,
    #[arg(skip)]
    context_path: Option<String>,
    #[arg(skip)]
    ca_file: Option<PathBuf>,
    #[arg(skip)]
    user: Option<String>,
    #[arg(skip)]
    password_file: Option<PathBuf>,
    #[arg(skip)]
    token_file: Option<PathBuf>,
    #[arg(skip)]
    timeout: Option<NonZeroDuration>,
    /// Namespace ID (NACRE_NAMESPACE; default public)
    #[arg(long, short, value_name = "ID", help_heading = "Connection")]
    pub(super) namespace: Option<String>,
    /// Group of all names that are not written as GROUP@@NAME (default DEFAULT_GROUP)
    #[arg(long, short, value_name = "GROUP", help_heading = "Connection")]
    pub(super) group: Option<String>,

    #[command(flatten)]
    #[serde(skip)]
    pub(super) service: ServiceOptions,
    #[arg(skip)]
    #[serde(deserialize_with = "null_as_empty")]
    pub(super) services: Vec<WithLineNumber<ServiceOptions>>,
    /// Time between the deregistration and the stop of the child or the agent (default 5s)
    #[arg(long, value_name = "DURATION", help_heading = "Registration")]
    pub(super) drain: Option<Delay>,
    /// Leave the instances to their leases on SIGTERM, so that the agent can be restarted alone
    #[arg(long, help_heading = "Registration")]
    #[serde(deserialize_with = "deserialize_switch")]
    pub(super) keep_registered: bool,

    /// Keep a config in a file; may be repeated
    #[arg(long, value_name = "DATA_ID=PATH", value_parser = parse_source_and_path::<Name>)]
    #[arg(help_heading = "Files")]
    #[serde(skip)]
    pub(super) file: Vec<(Name, PathBuf)>,
    /// Render a template over all of --config and --watch into a file; may be repeated
    #[arg(long, value_name = "TEMPLATE=PATH", value_parser = parse_source_and_path::<PathBuf>)]
    #[arg(help_heading = "Files")]
    #[serde(skip)]
    pub(super) template: Vec<(PathBuf, PathBuf)>,
    #[command(flatten)]
    #[serde(skip)]
    pub(super) file_options: FileOptions,
    #[arg(skip)]
    #[serde(deserialize_with = "null_as_empty")]
    pub(super) files: Vec<WithLineNumber<FileOptions>>,
    /// Quiet period before a change is written; 0 disables debouncing (default 200ms)
    #[arg(long, value_name = "DURATION", help_heading = "Files")]
    pub(super) debounce: Option<Delay>,
    /// Longest wait for a quiet period (default 10 times --debounce)
    #[arg(long, value_name = "DURATION", help_heading = "Files")]
    pub(super) debounce_max: Option<Delay>,
    /// Timeout of validation and reload commands (default 30s)
    #[arg(long, value_name = "DURATION", help_heading = "Files")]
    pub(super) command_timeout: Option<NonZeroDuration>,

    /// Serve this config on the local ports; may be repeated
    #[arg(long, value_name = "DATA_ID", help_heading = "Local ports")]
    #[serde(deserialize_with = "null_as_empty")]
    pub(super) config: Vec<Name>,
    /// Serve the instances of this service on the local ports; may be repeated. For --template,
    /// `*` is every service of the group
    #[arg(long, value_name = "SERVICE", help_heading = "Local ports")]
    #[serde(deserialize_with = "null_as_empty")]
    pub(super) watch: Vec<Name>,
    /// Loopback address for Nacos' read-only HTTP paths and the paths of --status
    #[arg(long, value_name = "IP:PORT", help_heading = "Local ports")]
    pub(super) http: Option<LoopbackAddress>,
    /// Loopback address for DNS
    #[arg(long, value_name = "IP:PORT", help_heading = "Local ports")]
    pub(super) dns: Option<LoopbackAddress>,
    /// DNS zone (default nacos)
    #[arg(long, value_name = "ZONE", help_heading = "Local ports")]
    pub(super) dns_zone: Option<String>,
    /// Loopback address for Dapr's Redis configuration store
    #[arg(long, value_name = "IP:PORT", help_heading = "Local ports")]
    pub(super) redis: Option<LoopbackAddress>,
    /// Address for /status, /ready and /metrics
    #[arg(long, value_name = "IP:PORT", help_heading = "Local ports")]
    pub(super) status: Option<Address>,

    /// Add the keys of this properties, YAML or JSON config to the child's environment
    #[arg(long, value_name = "DATA_ID", help_heading = "Child process")]
    pub(super) env: Option<Name>,
    /// Prefix of the variables from --env (default APP_)
    #[arg(long, value_name = "PREFIX", help_heading = "Child process")]
    pub(super) env_prefix: Option<String>,
    /// When a file or the environment changes: none, restart, or a signal such as SIGHUP (default
    /// none)
    #[arg(long, value_name = "ACTION", help_heading = "Child process")]
    pub(super) on_change: Option<OnChangeAction>,
    /// Longest random delay before a restart (default 30s)
    #[arg(long, value_name = "DURATION", help_heading = "Child process")]
    pub(super) restart_jitter: Option<Delay>,
    /// Signal that stops the child (default SIGTERM)
    #[arg(long, value_name = "SIGNAL", help_heading = "Child process")]
    pub(super) stop_signal: Option<SignalName>,
    /// Time between the stop signal and SIGKILL (default 15s)
    #[arg(long, value_name = "DURATION", help_heading = "Child process")]
    pub(super) stop_timeout: Option<Delay>,
    /// The application to run, once all files exist
    #[arg(last = true, value_name = "COMMAND", help_heading = "Child process")]
    #[serde(deserialize_with = "null_as_empty")]
    pub(super) command: Vec<String>,
}

/// The flags that `nacre agent` and `nacre lock` share.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionOptions {
    /// Context with the servers and the login (NACRE_CONTEXT; default: the selected one)
    #[arg(long, value_name = "NAME", conflicts_with = "server")]
    pub context: Option<String>,
    /// HOST, HOST:PORT or URL with the HTTP port; separate the nodes of one cluster by commas
    /// (NACRE_SERVER; default 127.0.0.1:8848)
    #[arg(long, short, value_name = "ADDRESS")]
    pub server: Option<String>,
    /// Path prefix for addresses without a path; / for none (NACRE_CONTEXT_PATH; default /nacos)
    #[arg(long, value_name = "PATH")]
    pub context_path: Option<String>,
    /// Use TLS and trust these CAs instead of the system trust store (NACRE_CA_FILE)
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// User name (NACRE_USER)
    #[arg(long, short, value_name = "NAME")]
    pub user: Option<String>,
    /// File with the password; otherwise NACRE_PASSWORD
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// File with an access token, instead of a user; otherwise NACRE_TOKEN
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["user", "password_file"])]
    pub token_file: Option<PathBuf>,
    /// Timeout of each request to a server (default 3s)
    #[arg(long, value_name = "DURATION")]
    pub timeout: Option<NonZeroDuration>,
}

/// One instance to register.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[command(next_help_heading = "Registration")]
pub struct ServiceOptions {
    /// Register an instance of this service while its health check passes
    #[arg(long = "service", value_name = "SERVICE")]
    pub name: Option<Name>,
    /// Port of the instance
    #[arg(long)]
    pub port: Option<Port>,
    /// Address of the instance (default: the one from which the server is reached)
    #[arg(long, value_name = "ADDRESS")]
    pub ip: Option<String>,
    /// Cluster of the instance (default DEFAULT)
    #[arg(long)]
    pub cluster: Option<String>,
    /// Weight of the instance (default 1)
    #[arg(long)]
    pub weight: Option<Weight>,
    /// Metadata of the instance; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    #[serde(deserialize_with = "deserialize_pairs")]
    pub metadata: Vec<(String, String)>,
    /// Time that the instance outlives the agent; it is unhealthy after half of it (default 30s)
    #[arg(long, value_name = "DURATION")]
    pub lease: Option<LeaseDuration>,
    /// Health check: a URL with the scheme http, tcp or grpc, or none (default: TCP to the port)
    #[arg(long, value_name = "URL")]
    pub check: Option<Probe>,
    /// Health check by a shell command, which must exit with 0
    #[arg(long, value_name = "COMMAND")]
    pub check_command: Option<CommandLine>,
    /// Time between checks (default 2s)
    #[arg(long, value_name = "DURATION")]
    pub check_interval: Option<NonZeroDuration>,
    /// Timeout of a check (default 2s)
    #[arg(long, value_name = "DURATION")]
    pub check_timeout: Option<NonZeroDuration>,
    /// Consecutive failures that deregister the instance (default 3)
    #[arg(long, value_name = "COUNT")]
    pub check_failures: Option<Threshold>,
    /// Consecutive successes that register the instance (default 1)
    #[arg(long, value_name = "COUNT")]
    pub check_successes: Option<Threshold>,
    /// Deregister the instance while this file exists
    #[arg(long, value_name = "FILE")]
    pub maintenance_file: Option<PathBuf>,
}

/// One file to write. As flags, these apply to every `--file` and `--template`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[command(next_help_heading = "Files")]
pub struct FileOptions {
    #[arg(skip)]
    pub path: Option<PathBuf>,
    #[arg(skip)]
    pub config: Option<Name>,
    #[arg(skip)]
    pub template: Option<PathBuf>,
    #[arg(skip)]
    #[serde(deserialize_with = "null_as_empty")]
    pub configs: Vec<Name>,
    #[arg(skip)]
    #[serde(deserialize_with = "null_as_empty")]
    pub services: Vec<Name>,
    /// Keep the file while a service of its template has fewer instances (default 1)
    #[arg(long, value_name = "COUNT")]
    pub min_instances: Option<NonNegative>,
    /// Write the output of a template even if it is empty
    #[arg(long)]
    #[serde(deserialize_with = "deserialize_switch")]
    pub allow_empty: bool,
    /// Shell command that must accept the candidate file, $NACRE_FILE, before it replaces the file
    #[arg(long, value_name = "COMMAND")]
    pub validate: Option<CommandLine>,
    /// Shell command to run after a file was replaced
    #[arg(long, value_name = "COMMAND")]
    pub reload: Option<CommandLine>,
    /// Permissions (default: those of the replaced file, with its ACL, or 0640)
    #[arg(long)]
    pub mode: Option<FileMode>,
    /// Owner (default: that of the replaced file, if permitted)
    #[arg(long, value_name = "UID:GID")]
    pub owner: Option<FileOwner>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WithLineNumber<T> {
    pub line: u64,
    pub value: T,
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for WithLineNumber<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let spanned = Spanned::<T>::deserialize(deserializer)?;
        Ok(Self { line: spanned.referenced.line(), value: spanned.value })
    }
}

fn deserialize_pairs<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<(String, String)>, D::Error> {
    Ok(null_as_empty::<_, BTreeMap<_, _>>(deserializer)?.into_iter().collect())
}

fn null_as_empty<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

fn deserialize_switch<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    Ok(Option::<BoolValue>::deserialize(deserializer)?.is_some_and(|it| it.0))
}

fn deserialize_server_list<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<String>, D::Error> {
    let address = |node| match node {
        Node::String(address) => Ok(address),
        _ => Err(D::Error::custom("expected HOST:PORT or a URL, or a list of them")),
    };
    let addresses: Result<Vec<_>, _> = match Node::deserialize(deserializer)? {
        Node::Null => return Ok(None),
        Node::List(items) => items.into_iter().map(|item| address(item.value)).collect(),
        node => address(node).map(|it| vec![it]),
    };
    Ok(Some(addresses?.join(",")).filter(|it| !it.is_empty()))
}

impl Options {
    /// Takes options from the settings file, unless a flag has already set them.
    pub(super) fn merge(&mut self, file: Self) {
        macro_rules! fill {
            ($to:ident: $($field:ident)*) => {
                $($to.$field = $to.$field.take().or(file.$field);)*
            };
        }
        let connection = &mut self.connection;
        if connection.user.is_none() {
            fill!(connection: token_file);
        }
        fill!(connection: server context_path ca_file user password_file timeout);
        fill!(self: cache retain_instances namespace group drain);
        fill!(self: debounce debounce_max command_timeout http dns dns_zone redis status);
        fill!(self: env env_prefix on_change restart_jitter stop_signal stop_timeout);
        self.keep_registered |= file.keep_registered;
        self.config.extend(file.config);
        self.watch.extend(file.watch);
        (self.services, self.files) = (file.services, file.files);
        if self.command.is_empty() {
            self.command = file.command;
        }
    }
}
