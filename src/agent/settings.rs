//! Validates the flags, the environment and the settings file, and applies the defaults.

pub mod connection;
mod document;
pub mod file;
pub mod input;
pub mod options;
pub mod service;
pub mod value;

use crate::atomic;
use crate::limits::{SERVICES_MAX, WATCHES_MAX};
use crate::store::Key;
use connection::{ConnectionSettings, Defaults, SelectDefaults};
use file::OutputFile;
use options::{FileOptions, Options, ServiceOptions};
use rustix::process::Signal;
use service::RegistrationSettings;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;
use value::{Name, OnChangeAction};

const ONCE_TIMEOUT: Duration = Duration::from_secs(30);
const RETAIN_INSTANCES: Duration = Duration::from_secs(15 * 60);

pub struct Settings {
    pub connection: Rc<ConnectionSettings>,
    /// The timeout of `--once` and `--dry-run`.
    pub once: Option<Duration>,
    pub is_dry_run: bool,
    pub cache: Option<PathBuf>,
    /// How long the last instance list is kept after the service disappears from the server.
    pub retain_instances: Duration,
    pub services: Vec<RegistrationSettings>,
    pub drain: Duration,
    pub keeps_registered: bool,
    pub files: Vec<OutputFile>,
    pub debounce: Duration,
    pub debounce_max: Duration,
    pub command_timeout: Duration,
    pub local: LocalSettings,
    pub child: Option<ChildSettings>,
}

/// The agent's local listening ports, and the configs and services served on them.
pub struct LocalSettings {
    pub configs: BTreeSet<Key>,
    pub services: BTreeSet<Key>,
    pub http: Option<SocketAddr>,
    pub status: Option<SocketAddr>,
    pub dns: Option<SocketAddr>,
    pub dns_zone: String,
    pub redis: Option<SocketAddr>,
}

pub struct ChildSettings {
    pub command: Vec<String>,
    pub env: Option<Key>,
    pub env_prefix: String,
    pub on_change: OnChangeAction,
    pub restart_jitter: Duration,
    pub stop_signal: Signal,
    pub stop_timeout: Duration,
}

/// Completes the flags with the environment, then the settings file, then the context.
fn merge_sources(
    mut flags: Options,
    select: SelectDefaults<'_>,
) -> Result<(Options, Defaults), String> {
    let file = flags.settings.as_deref().map(document::parse).transpose()?.unwrap_or_default();
    let mut merged = flags.clone();
    merged.merge(file.clone());
    if merged.connection.context.is_some() && merged.connection.server.is_some() {
        return Err("--context conflicts with `server` in the settings file".into());
    }

    let defaults = select(&merged.connection)?;
    let apply_defaults = |options: &mut Options| {
        defaults.apply(&mut options.connection);
        defaults.fill(&mut options.namespace, "NACRE_NAMESPACE");
    };
    if !defaults.is_from_context {
        apply_defaults(&mut flags);
    }
    flags.merge(file);
    apply_defaults(&mut flags);
    Ok((flags, defaults))
}

impl Settings {
    pub fn load(flags: Options, select: SelectDefaults<'_>) -> Result<Self, String> {
        let (options, defaults) = merge_sources(flags, select)?;
        let group = options.group.as_deref().unwrap_or("DEFAULT_GROUP");
        let debounce = options.debounce.map_or(Duration::from_millis(200), |it| it.0);
        let settings = Self {
            connection: ConnectionSettings::new(
                &options.connection,
                &defaults,
                options.namespace.as_deref(),
            )?
            .into(),
            once: options.once.map(|it| it.0).or(options.dry_run.then_some(ONCE_TIMEOUT)),
            is_dry_run: options.dry_run,
            cache: options.cache.clone(),
            retain_instances: options.retain_instances.map_or(RETAIN_INSTANCES, |it| it.0),
            services: parse_services(&options, group)?,
            drain: options.drain.map_or(Duration::from_secs(5), |it| it.0),
            keeps_registered: options.keep_registered,
            files: parse_files(&options, group)?,
            debounce,
            debounce_max: options.debounce_max.map_or(debounce * 10, |it| it.0),
            command_timeout: options.command_timeout.map_or(Duration::from_secs(30), |it| it.0),
            local: parse_local_ports(&options, group)?,
            child: parse_child_settings(&options, group)?,
        };
        settings.validate()?;
        Ok(settings)
    }

    fn validate(&self) -> Result<(), String> {
        let watches = self.watched_configs().len() + self.watched_services().len();
        if watches > WATCHES_MAX || self.services.len() > SERVICES_MAX {
            return Err(format!(
                "an agent watches at most {WATCHES_MAX} configs and services, and registers at \
                 most {SERVICES_MAX} instances; run several agents"
            ));
        }
        if self.once.is_some() && self.files.is_empty() {
            return Err("--once and --dry-run need a file; add --file or --template".into());
        }
        if watches == 0 && self.services.is_empty() {
            return Err("nothing to do; add --service, --file, --config or --watch".into());
        }
        if self.keeps_registered && self.child.is_some() {
            return Err("the child stops with the agent; remove `keep-registered`".into());
        }
        let files = self.files.iter();
        let outputs = files.clone().map(|file| &file.path).chain(&self.cache);
        let mut paths: BTreeSet<_> =
            files.filter_map(|file| atomic::realpath(file.template_path.as_ref()?).ok()).collect();
        for path in outputs {
            let name = path.display();
            if !paths.insert(atomic::realpath(path).map_err(|error| format!("{name}: {error}"))?) {
                return Err(format!("{name} is also another file or a template; choose another"));
            }
        }
        Ok(())
    }

    /// The configs that the rendered files and the child's environment depend on.
    pub fn config_dependencies(&self) -> BTreeSet<&Key> {
        let files = self.files.iter().flat_map(|file| &file.configs).map(|(_, key)| key);
        files.chain(self.child.iter().flat_map(|child| &child.env)).collect()
    }

    pub fn service_dependencies(&self) -> BTreeSet<&Key> {
        self.files.iter().flat_map(|file| &file.services).map(|(_, key)| key).collect()
    }

    pub fn watched_configs(&self) -> BTreeSet<&Key> {
        self.config_dependencies().into_iter().chain(&self.local.configs).collect()
    }

    pub fn watched_services(&self) -> BTreeSet<&Key> {
        self.service_dependencies().into_iter().chain(&self.local.services).collect()
    }
}

fn with_location(options: &Options, line: Option<u64>, reason: String) -> String {
    match (&options.settings, line) {
        (Some(path), Some(line)) => format!("{}:{line}: {reason}", path.display()),
        _ => reason,
    }
}

fn parse_services(options: &Options, group: &str) -> Result<Vec<RegistrationSettings>, String> {
    let flags = Some((None, &options.service)).filter(|(_, it)| **it != ServiceOptions::default());
    let listed = options.services.iter().map(|item| (Some(item.line), &item.value));
    let mut services: Vec<RegistrationSettings> = Vec::new();
    for (line, item) in flags.into_iter().chain(listed) {
        let service = RegistrationSettings::new(item.clone(), group)
            .map_err(|it| with_location(options, line, it))?;
        let label = service.label();
        if services.iter().any(|it| it.label() == label && it.instance.ip == service.instance.ip) {
            return Err(with_location(
                options,
                line,
                format!("{label} is listed twice; remove one"),
            ));
        }
        services.push(service);
    }
    Ok(services)
}

fn parse_files(options: &Options, group: &str) -> Result<Vec<OutputFile>, String> {
    let has_files = !options.file.is_empty() || !options.template.is_empty();
    if !has_files && options.file_options != FileOptions::default() {
        return Err("flags such as --reload apply to --file and --template; add one".into());
    }
    let options_for =
        |path: &PathBuf| FileOptions { path: Some(path.clone()), ..options.file_options.clone() };
    let plain = options.file.iter();
    let plain =
        plain.map(|(name, path)| FileOptions { config: Some(name.clone()), ..options_for(path) });
    let rendered = options.template.iter().map(|(template, path)| FileOptions {
        template: Some(template.clone()),
        configs: options.config.clone(),
        services: options.watch.clone(),
        ..options_for(path)
    });
    let listed = options.files.iter().map(|item| (Some(item.line), item.value.clone()));
    let mut files: Vec<OutputFile> = Vec::new();
    for (line, item) in plain.chain(rendered).map(|item| (None, item)).chain(listed) {
        let file =
            OutputFile::new(item, group).map_err(|reason| with_location(options, line, reason))?;
        if files.iter().any(|other| other.path == file.path) {
            let reason = format!("{} is listed twice; remove one", file.path.display());
            return Err(with_location(options, line, reason));
        }
        files.push(file);
    }
    Ok(files)
}

fn parse_local_ports(options: &Options, group: &str) -> Result<LocalSettings, String> {
    let keys = |names: &[Name]| names.iter().map(|it| it.to_key(group)).collect::<BTreeSet<_>>();
    let configs = keys(&options.config);
    let data_ids: BTreeSet<_> = configs.iter().map(|key| &key.name).collect();
    if options.redis.is_some() && data_ids.len() < configs.len() {
        return Err("Redis keys are data IDs; list each data ID in only one group".into());
    }
    let zone = options.dns_zone.as_deref().unwrap_or("nacos").trim_matches('.');
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    if zone.len() > 126 || !zone.split('.').all(is_label) {
        return Err("invalid `dns-zone`: expected a domain, such as nacos.example.com".into());
    }
    let (groups, services): (BTreeSet<_>, _) =
        keys(&options.watch).into_iter().partition(Key::is_group_wildcard);
    if !groups.is_empty() && options.template.is_empty() {
        return Err("`watch`: only templates take `*`; list each service of the local ports".into());
    }
    Ok(LocalSettings {
        configs,
        services,
        http: options.http.map(|it| it.0),
        status: options.status.map(|it| it.0),
        dns: options.dns.map(|it| it.0),
        dns_zone: zone.to_ascii_lowercase(),
        redis: options.redis.map(|it| it.0),
    })
}

fn parse_child_settings(options: &Options, group: &str) -> Result<Option<ChildSettings>, String> {
    if options.command.is_empty() {
        return match options.env.is_some() || options.on_change.is_some() {
            true => Err("`env` and `on-change` need a child; add a command after --".into()),
            false => Ok(None),
        };
    }
    Ok(Some(ChildSettings {
        command: options.command.clone(),
        env: options.env.as_ref().map(|name| name.to_key(group)),
        env_prefix: options.env_prefix.clone().unwrap_or_else(|| "APP_".to_owned()),
        on_change: options.on_change.unwrap_or(OnChangeAction::None),
        restart_jitter: options.restart_jitter.map_or(Duration::from_secs(30), |it| it.0),
        stop_signal: options.stop_signal.map_or(Signal::TERM, |it| it.0),
        stop_timeout: options.stop_timeout.map_or(Duration::from_secs(15), |it| it.0),
    }))
}
