//! The log: its filter, its format, and levels that change at run time.
//!
//! Each core writes its own lines to standard error, and blocks if the reader is slow. So nothing
//! is logged per request, except for the audit log (`audit`) and monitored clients
//! (`rate_limit::watched`).

use crate::telemetry::log_escape::{EscapedTextFields, JsonStderr};
use std::io::{self, IsTerminal};
use std::sync::OnceLock;
use tracing_subscriber::filter::{Directive, LevelFilter, ParseError};
use tracing_subscriber::{EnvFilter, reload};

/// Logs all warnings, the startup lines and the Kubernetes sync's writes.
const DEFAULT_FILTER: &str =
    "warn,nacre::start=info,nacre::kubernetes=info,nacre::outage=info,nacre::history=info";

/// Silences openraft, which logs every retry and the end of its tasks as errors. The Raft group
/// logs a fatal error once, and the cluster monitor a member that is unreachable or behind.
const OPENRAFT_FILTER: &str = "openraft=off";

/// Enables the logging of monitored clients' traffic, unless the user's filter disables it.
const WATCHED_FILTER: &str = "nacre::watched=info";

/// Silences the Kubernetes client, which logs every retry, and responses that may contain Secrets.
const KUBE_FILTER: &str = "kube_client=off,kube_runtime=off";

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error(transparent)]
    Filter(#[from] ParseError),
    #[error("failed to initialize logging: {0}")]
    Init(Box<dyn std::error::Error + Send + Sync>),
    #[error("failed to change the log filter: {0}")]
    Reload(#[from] reload::Error),
    #[error("logging is not initialized")]
    Uninitialized,
    #[error("invalid logLevel: expected OFF, ERROR, WARN, INFO, DEBUG or TRACE")]
    Level,
    #[error("invalid logName: expected ROOT, a log target of nacre, or a Nacos logger")]
    Name,
}

/// Installs the global log subscriber. Fails if `filter` is malformed or one is already installed.
pub fn init(filter: Option<&str>, json: bool) -> Result<(), LogError> {
    init_with_writer(filter, json, io::stderr)
}

/// Like [`init`], but text-format logs go to standard error through `writer`.
pub fn init_with_writer<W: io::Write + 'static>(
    filter: Option<&str>,
    json: bool,
    writer: fn() -> W,
) -> Result<(), LogError> {
    let filter = EnvFilter::builder().parse(complete_filter(filter.unwrap_or_default()))?;
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        // The subscriber would report a failed write with `eprintln!`, which panics.
        .log_internal_errors(false)
        .with_ansi(io::stderr().is_terminal());
    let result = if json {
        let lines = lines.json().with_writer(|| JsonStderr).with_filter_reloading();
        store_reload_handle(lines.reload_handle());
        lines.try_init()
    } else {
        let lines = lines.fmt_fields(EscapedTextFields).with_filter_reloading();
        store_reload_handle(lines.reload_handle());
        lines.try_init()
    };
    result.map_err(LogError::Init)
}

/// Adds the user's filter to the default one. Another level for all targets replaces it.
fn complete_filter(filter: &str) -> String {
    let mut directives = filter.split(',').map(str::trim).filter(|it| !it.is_empty());
    let has_level = directives.any(|directive| {
        directive.parse::<LevelFilter>().is_ok_and(|level| level != LevelFilter::WARN)
    });
    let default = if has_level { "" } else { DEFAULT_FILTER };

    let parts = [WATCHED_FILTER, KUBE_FILTER, OPENRAFT_FILTER, default, filter];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(",")
}

type AddFilterDirective = dyn Fn(Directive) -> Result<(), LogError> + Send + Sync;

static FILTER: OnceLock<Box<AddFilterDirective>> = OnceLock::new();

fn store_reload_handle<S: 'static>(handle: reload::Handle<EnvFilter, S>) {
    let change = move |directive: Directive| {
        let changed = handle.modify(|filter| {
            // A directive replaces any earlier one for the same target, so the filter stays small.
            *filter = std::mem::take(filter).add_directive(directive);
        });
        changed.map_err(LogError::Reload)
    };
    let _ = FILTER.set(Box::new(change));
}

/// Maps the names of Nacos' loggers (`ops.md` 11) and of nacre's own to log targets.
const TARGETS: &[(&str, &str)] = &[
    ("naming-check", "nacre::health"),
    ("naming-raft", "nacre::raft"),
    ("naming", "nacre::reactor"),
    ("core-auth", "nacre::auth"),
    ("core-raft", "nacre::raft"),
    ("protocol-raft", "nacre::raft"),
    ("core", "nacre::reactor"),
    ("remote-digest", "nacre::watched"),
    ("remote", "nacre::reactor"),
    ("config", "nacre::http_api"),
    ("nacre::health", "nacre::health"),
    ("nacre::raft", "nacre::raft"),
    ("nacre::auth", "nacre::auth"),
    ("nacre::front", "nacre::http_api"),
    ("nacre::pump", "nacre::reactor"),
    ("nacre::reactor", "nacre::reactor"),
    ("nacre::http_api", "nacre::http_api"),
    ("nacre::cluster", "nacre::cluster"),
    ("nacre::tls", "nacre::tls"),
    ("nacre::switches", "nacre::switches"),
    ("nacre::audit", "nacre::audit"),
    ("nacre::watched", "nacre::watched"),
    ("nacre::start", "nacre::start"),
    ("nacre::boot", "nacre::boot"),
    ("nacre::clock", "nacre::clock"),
    ("nacre::external_store", "nacre::external_store"),
    ("nacre::kubernetes", "nacre::kubernetes"),
    ("nacre::plugins", "nacre::plugins"),
    ("nacre::panic", "nacre::panic"),
    ("nacre", "nacre"),
];

/// Sets the level of a log target until the process ends.
///
/// # Errors
/// The target or the level is unknown.
pub fn set_level(name: &str, level: &str) -> Result<(), LogError> {
    let directive = filter_directive(name, level)?.parse()?;
    match FILTER.get() {
        Some(change) => change(directive),
        None => Err(LogError::Uninitialized),
    }
}

fn filter_directive(name: &str, level: &str) -> Result<String, LogError> {
    const LEVELS: [&str; 7] = ["OFF", "ERROR", "WARN", "INFO", "DEBUG", "TRACE", "ALL"];
    let is_match = |candidate: &&&str| candidate.eq_ignore_ascii_case(level);
    let level = LEVELS.iter().find(is_match).ok_or(LogError::Level)?;
    let level = if *level == "ALL" { "TRACE" } else { level };
    if name.eq_ignore_ascii_case("root") {
        return Ok(level.to_ascii_lowercase());
    }
    // Names such as `config-dump` or `naming-push` map to the target of their prefix.
    let part = TARGETS.iter().find(|(candidate, _)| {
        let rest = name.strip_prefix(candidate);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    });
    let (_, target) = part.ok_or(LogError::Name)?;
    Ok(format!("{target}={}", level.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nacos_logger_names_map_to_targets() {
        for (name, level, expected) in [
            ("naming-push", "debug", Ok("nacre::reactor=debug")),
            ("naming-raft", "ALL", Ok("nacre::raft=trace")),
            ("config-dump", "OFF", Ok("nacre::http_api=off")),
            ("core-auth", "Info", Ok("nacre::auth=info")),
            ("nacre::raft", "WARN", Ok("nacre::raft=warn")),
            ("nacre::kubernetes", "DEBUG", Ok("nacre::kubernetes=debug")),
            ("root", "ERROR", Ok("error")),
            ("hyper", "DEBUG", Err(())),
            ("namingpush", "DEBUG", Err(())),
            ("naming-push", "loud", Err(())),
        ] {
            let directive = filter_directive(name, level);
            assert_eq!(directive.as_deref().map_err(|_| ()), expected, "{name} {level}");
            assert!(directive.is_err() || directive.unwrap().parse::<Directive>().is_ok());
        }
    }

    #[test]
    fn filter_adds_to_the_default_unless_it_has_a_level() {
        assert!(complete_filter("nacre::audit=info").contains(DEFAULT_FILTER));
        assert!(!complete_filter("error,nacre::audit=info").contains(DEFAULT_FILTER));
    }

    #[test]
    fn default_filter_is_valid() {
        assert!(EnvFilter::builder().parse(DEFAULT_FILTER).is_ok());
    }
}
