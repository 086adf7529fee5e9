//! The agent's disk cache of configs and services. README.md describes the format.

use crate::LOG;
use crate::atomic::{self, FileAttributes, FileReplacement};
use crate::context::Context;
use crate::report::Component;
use crate::settings::connection::{ConnectionSettings, Login};
use crate::store::{Config, Instance, Key, Origin, Slot, SourcedValue, WatchedValues};
use nacre_transport::outbound::Backoff;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const MAGIC: &str = "nacre-agent-cache 1";

const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// Without changes, the cache is rewritten this often to record that it is still current.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("another user owns it or may write to it")]
    Permissions,
    #[error("unknown format or checksum mismatch")]
    Corrupt,
    #[error("it was written for other servers, another namespace or another user")]
    OtherSettings,
}

#[derive(Serialize, Deserialize)]
struct CacheSnapshot<C, S> {
    origin: CacheOrigin,
    current_at_unix_ms: Option<u64>,
    configs: BTreeMap<String, C>,
    services: BTreeMap<String, S>,
}

#[derive(Serialize, Deserialize)]
struct CacheOrigin {
    servers: Vec<String>,
    namespace: String,
    user: Option<String>,
}

impl CacheOrigin {
    fn new(connection: &ConnectionSettings) -> Self {
        let servers = connection.servers.iter().map(|it| it.endpoint.authority()).collect();
        let user = match &connection.login {
            Login::Password { user, .. } => Some(user.clone()),
            _ => None,
        };
        Self { servers, namespace: connection.namespace.clone(), user }
    }

    /// Whether namespace and user match and the server lists overlap (cluster members may change).
    fn matches(&self, other: &Self) -> bool {
        (&self.namespace, &self.user) == (&other.namespace, &other.user)
            && self.servers.iter().any(|server| other.servers.contains(server))
    }
}

fn encode_header(body: &[u8]) -> String {
    format!("{MAGIC} {:08x}\n", crc32c::crc32c(body))
}

/// Returns true if the file is not an agent cache of any version, not even a truncated one.
pub fn is_unrelated_file(path: &Path) -> bool {
    let (name, mut start) = (MAGIC.trim_end_matches(char::is_numeric).as_bytes(), Vec::new());
    let result = File::open(path).and_then(|it| it.take(name.len() as u64).read_to_end(&mut start));
    result.is_ok() && !name.starts_with(&start)
}

/// Loads the disk cache into the agent's store. An unusable cache is reported and ignored.
pub fn load_cache(context: &Context) {
    let Some(path) = &context.settings.cache else { return };
    let (store, subject) = (&context.store, path.display().to_string());
    match read_snapshot(path, &CacheOrigin::new(&context.settings.connection)) {
        Ok(snapshot) => {
            restore_slots(&store.configs, snapshot.configs);
            restore_slots(&store.services, snapshot.services);
            store.accepted.replace(store.snapshot(store.configs.keys(), store.services.keys()));
            store.set_last_known_current(snapshot.current_at_unix_ms);
            let age_seconds = store.age_seconds();
            tracing::info!(target: LOG, subject, age_seconds, "loaded the cache");
        }
        Err(LoadError::Io(error)) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            context.report.failure(
                Component::Cache,
                &subject,
                format!("ignoring the cache: {error}"),
            );
        }
    }
}

fn read_snapshot(
    path: &Path,
    origin: &CacheOrigin,
) -> Result<CacheSnapshot<Option<Config>, Vec<Instance>>, LoadError> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    let metadata = file.metadata()?;
    if metadata.uid() != rustix::process::geteuid().as_raw() || metadata.mode() & 0o022 != 0 {
        return Err(LoadError::Permissions);
    }
    file.read_to_end(&mut bytes)?;
    let parts = bytes.split_at_checked(encode_header(b"").len());
    let parts = parts.filter(|(head, body)| *head == encode_header(body).as_bytes());
    let snapshot: CacheSnapshot<_, _> =
        parts.and_then(|(_, body)| serde_json::from_slice(body).ok()).ok_or(LoadError::Corrupt)?;
    if snapshot.origin.matches(origin) { Ok(snapshot) } else { Err(LoadError::OtherSettings) }
}

fn restore_slots<T>(slots: &BTreeMap<Key, Slot<T>>, mut values: BTreeMap<String, T>) {
    for (key, slot) in slots {
        let value = values.remove(&key.to_string());
        slot.send_replace(
            value.map(|value| SourcedValue { value: Rc::new(value), source: Origin::Cache }),
        );
    }
}

pub async fn save_on_change(context: Rc<Context>) {
    let (mut changes, mut backoff) = (context.store.changes.subscribe(), Backoff::long());
    // Do not overwrite the file until a server has responded.
    let _ = changes.changed().await;
    loop {
        if save_cache(&context).await {
            backoff = Backoff::long();
            sleep(WRITE_INTERVAL).await;
            let _ = timeout(REFRESH_INTERVAL, changes.changed()).await;
        } else {
            sleep(backoff.next_delay()).await;
        }
    }
}

/// Writes the disk cache, if one is configured. On failure, reports the error and returns false.
pub async fn save_cache(context: &Context) -> bool {
    let Some(path) = context.settings.cache.clone() else { return true };
    // Hold the lock while writing, so that an older snapshot cannot overwrite a newer one.
    let _permit = context.cache_lock.lock().await;
    let (subject, body) = (path.display().to_string(), encode_snapshot(context));
    let write = move || {
        let body = body?;
        let content = [encode_header(&body).as_bytes(), &body].concat();
        let owner = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        let attributes = FileAttributes { mode: Some(0o600), owner: Some(owner) };
        FileReplacement::new(&path, content, attributes)?
            .map_or(Ok(()), |it| it.prepare()?.commit()?.sync_all())
    };
    let result = atomic::run_blocking(write).await;
    match &result {
        Ok(()) => context.report.mark_recovered(Component::Cache, &subject),
        Err(error) => context.report.failure(Component::Cache, &subject, error),
    }
    result.is_ok()
}

/// Serializes the cache. Data that feeds files or the environment is stored as last accepted, so
/// that the application can start even if the current data is invalid or deleted.
fn encode_snapshot(context: &Context) -> serde_json::Result<Vec<u8>> {
    let (settings, store) = (&context.settings, &context.store);
    let (config_inputs, service_inputs) =
        (settings.config_dependencies(), settings.service_dependencies());
    let WatchedValues { mut configs, mut services } = store.snapshot(
        store.configs.keys().filter(|key| !config_inputs.contains(key)),
        store.services.keys().filter(|key| !service_inputs.contains(key)),
    );
    let accepted = store.accepted.borrow();
    for (key, value) in &accepted.configs {
        configs.entry(key.clone()).or_insert_with(|| value.clone());
    }
    for (key, value) in &accepted.services {
        services.entry(key.clone()).or_insert_with(|| value.clone());
    }
    serde_json::to_vec(&CacheSnapshot {
        origin: CacheOrigin::new(&context.settings.connection),
        current_at_unix_ms: context.store.last_known_current_unix_ms(),
        configs: configs.iter().map(|(key, value)| (key.to_string(), &**value)).collect(),
        services: services.iter().map(|(key, value)| (key.to_string(), &**value)).collect(),
    })
}
