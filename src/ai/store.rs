//! The registry's access to configs. Services are in `store/services.rs`.
//!
//! Reads use this node's tables. Writes go through the request's core like those of the config API,
//! so quotas, the memory budget, audit records and the external database apply.

mod services;

pub use services::{FixedAddressService, Instance, Service};

use crate::worker::{CoreHandle, Session};
use crate::{Error, Result, cache, document, metrics, work};
use nacre_proto::code::Code;
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};
use nacre_runtime::executor;
use nacre_shards::auth::Identities;
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::class::is_internal_group;
use nacre_shards::config::entry::{Entry, Variant};
use nacre_shards::config::names::NameIndex;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply as Decision;
use nacre_shards::durable::command::Scope;
use nacre_shards::key::ConfigName;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{Call as ConfigCall, WriteSource};
use nacre_shards::message::result::{CallError, CallResult};
use nacre_shards::message::waiter::Purpose;
use nacre_shards::time::Now;
use nacre_shards::validate;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::net::IpAddr;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

/// No content has this MD5, so a CAS with it succeeds only if the config is absent.
const ABSENT_MD5: &str = "00000000000000000000000000000000";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Key {
    pub group: String,
    pub data_id: String,
}

impl Key {
    pub fn new(group: impl Into<String>, data_id: impl Into<String>) -> Self {
        Self { group: group.into(), data_id: data_id.into() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigFile {
    pub key: Key,
    pub content: String,
    pub config_type: &'static str,
    pub tags: String,
    pub app_name: String,
}

impl ConfigFile {
    pub fn json(key: Key, content: String) -> Self {
        Self { config_type: "json", ..Self::text(key, content) }
    }

    pub fn text(key: Key, content: String) -> Self {
        Self { key, content, config_type: "text", tags: String::new(), app_name: String::new() }
    }
}

#[derive(Debug, Clone)]
pub struct StoredConfig {
    pub content: String,
    pub md5: String,
}

#[derive(Debug, Clone, Copy)]
pub enum Precondition<'a> {
    Absent,
    /// The config has this MD5 or, as in Nacos, is absent.
    Md5(&'a str),
}

impl<'a> From<Option<&'a str>> for Precondition<'a> {
    fn from(md5: Option<&'a str>) -> Self {
        md5.map_or(Self::Absent, Self::Md5)
    }
}

#[derive(Debug)]
pub struct Store {
    core: CoreHandle,
    tables: Arc<Tables>,
    rules: ConfigSettings,
    has_database: bool,
    /// The core's time when the request began.
    started: (Now, Instant),
    user: Box<str>,
    source: IpAddr,
}

async fn catch_up(session: &Session) -> Result<()> {
    if let Some(barrier) = &session.backend.read_barrier {
        barrier.wait().await.map_err(CallError::from)?;
    }
    Ok(())
}

impl Store {
    /// Validates a request's namespace on the request's core. For a write or a linearizable read,
    /// also waits until the tables are current. Returns a closure that builds the request's store.
    pub async fn prepare_for_request(
        session: &Session,
        namespace: &str,
        is_write: bool,
    ) -> Result<Box<dyn FnOnce(CoreHandle) -> Self + Send>> {
        let backend = &session.backend;
        validate::read::check_ready(&backend.tables)?;
        validate::config::check_name(
            [Some("d"), Some("g"), Some(namespace)],
            backend.config_settings(),
        )
        .map_err(CallError::from)?;
        if is_write || backend.read_barrier.as_ref().is_some_and(|barrier| barrier.is_active()) {
            catch_up(session).await?;
        }
        let (tables, rules) = (Arc::clone(&backend.tables), backend.config_settings().clone());
        let (has_database, source) = (backend.has_database(), session.source);
        let started = (backend.authenticator.now(), executor::now());
        let user = session.claims.as_ref().map(|it| it.user.name.clone()).unwrap_or_default();
        Ok(Box::new(move |core| Self { core, tables, rules, has_database, started, user, source }))
    }

    pub fn core(&self) -> &CoreHandle {
        &self.core
    }

    pub fn identities(&self) -> impl Deref<Target = Arc<Identities>> {
        self.tables.identities().load()
    }

    pub fn now(&self) -> Now {
        let (Now { tick_ms, unix_ms }, instant) = self.started;
        let elapsed_ms = executor::now().saturating_duration_since(instant).as_millis() as u64;
        Now { tick_ms: tick_ms + elapsed_ms, unix_ms: unix_ms + elapsed_ms }
    }

    /// Waits until this node has applied every acknowledged write.
    pub async fn catch_up(&self) -> Result<()> {
        self.core.call(|session| async move { catch_up(&session).await }).await?
    }

    /// Whether the tables may lack acknowledged writes even after [`Store::catch_up`]. Nodes poll
    /// an external database, so only a CAS proves that a config is current.
    pub fn may_lag_behind_writes(&self) -> bool {
        self.has_database
    }

    pub fn modified_ms(&self, namespace: &str, key: &Key) -> Option<u64> {
        self.read(namespace, key, |formal| formal.modified_ms)
    }

    /// Looks up a config. The entry can be sent to another thread without copying the content.
    pub fn entry(&self, namespace: &str, key: &Key) -> Option<Arc<Entry>> {
        let name = ConfigName { data_id: &key.data_id, group: &key.group, namespace };
        name.is_valid().then(|| self.tables.get_any(name))?
    }

    fn read<T>(&self, namespace: &str, key: &Key, read: impl FnOnce(&Variant) -> T) -> Option<T> {
        self.entry(namespace, key)?.formal.as_ref().map(read)
    }

    pub fn get(&self, namespace: &str, key: &Key) -> Option<StoredConfig> {
        self.read(namespace, key, |formal| StoredConfig {
            content: formal.content().into_owned(),
            md5: variant_md5(formal),
        })
    }

    /// Reads a config as JSON. Invalid JSON becomes null.
    pub fn get_json(&self, namespace: &str, key: &Key) -> Result<Option<Value>> {
        self.read(namespace, key, parse_variant_json).transpose()
    }

    /// Returns the summary fields (name, version and so on) of an AI resource's JSON config in
    /// Nacos' layout. The result is cached, because every read needs it.
    pub fn outline(&self, namespace: &str, key: &Key) -> Result<Option<Value>> {
        const MEMBERS: &[&str] = &[
            "name",
            "enabled",
            "description",
            "version",
            "versionDetails",
            "latestPublishedVersion",
            "toolsDescriptionRef",
            "resourceDescriptionRef",
        ];
        let outline = |formal: &Variant| {
            let key = format!("outline {namespace} {key:?} {}", variant_md5(formal));
            if let Some(entry) = cache::get(&key) {
                return entry.copy_tree();
            }
            let outline = document::pick_fields(&parse_variant_json(formal)?, MEMBERS);
            cache::put(key, cache::Entry::from_tree(outline)).copy_tree()
        };
        self.read(namespace, key, outline).transpose()
    }

    pub fn created_and_modified_ms(&self, namespace: &str, key: &Key) -> Option<(u64, u64)> {
        self.read(namespace, key, |formal| (formal.created_ms, formal.modified_ms))
    }

    pub fn md5(&self, namespace: &str, key: &Key) -> Option<String> {
        self.read(namespace, key, variant_md5)
    }

    pub fn tags(&self, namespace: &str, key: &Key) -> Option<String> {
        self.read(namespace, key, |formal| formal.details().tags.to_owned())
    }

    fn name_index(&self, group: &str) -> Arc<NameIndex> {
        let tables = &self.tables;
        if is_internal_group(group) { tables.internal_names() } else { tables.config_names() }
    }

    /// The configs of a group, sorted by data ID.
    pub fn list(&self, namespace: &str, group: &str) -> Vec<Key> {
        self.list_prefix(namespace, group, "")
    }

    pub fn list_prefix(&self, namespace: &str, group: &str, prefix: &str) -> Vec<Key> {
        let names = self.name_index(group);
        let range = names.data_id_range(namespace, group, prefix);
        let mut scan = names.scan(range.start);
        let next = |_| Some(Key::new(group, String::from_utf8_lossy(scan.next_name()?.data_id())));
        range.map_while(next).collect()
    }

    pub fn namespaces_with_group(&self, group: &str) -> Vec<String> {
        let names = self.name_index(group);
        let (mut result, mut index) = (Vec::new(), 0);
        while let Some(key) = names.get(index) {
            let namespace = key.name().namespace;
            if !names.group_range(namespace, group).is_empty() {
                result.push(namespace.to_owned());
            }
            index = names.namespace_range(namespace).end;
        }
        result
    }

    /// The largest config size that both the server's limit and the namespace's quota allow.
    pub fn content_bytes_max(&self, namespace: &str) -> usize {
        let rules = &self.rules;
        let Some(quotas) = &rules.quotas else { return rules.content_units_max };
        let capacities = self.tables.capacities();
        let capacity = capacities
            .get(Scope::Namespace, namespace)
            .map(|capacity| capacity.limits.content_bytes);
        let quota = capacity.filter(|bytes| *bytes > 0).unwrap_or(quotas.content_bytes);
        rules.content_units_max.min(quota as usize)
    }

    /// Runs the checks of a write that do not depend on other configs.
    pub fn validate_write(&self, namespace: &str, file: &ConfigFile) -> Result<()> {
        let (name, bytes_max) = (&file.key.data_id, self.content_bytes_max(namespace));
        if file.content.len() > bytes_max {
            metrics::count_limit_reached("content_bytes");
            let message = format!("{name} exceeds the config size limit of {bytes_max} bytes");
            return Err(Error::too_large(message));
        }
        // Pass only the first non-blank character to validation, to avoid copying the content.
        let sample = file.content.trim_start().chars().take(1).collect();
        let request = publish_request(namespace, file, sample);
        let now = self.now();
        let caller = validate::config::Caller { client_ip: "", user: "", now };
        let (tables, rules) = (&self.tables, &self.rules);
        match validate::config::ai_publish_command(&request, tables, rules, caller) {
            Ok(_) => Ok(()),
            Err(error) => Err(Error::invalid(format!("cannot store {name}: {}", error.text))),
        }
    }

    /// Writes a config by compare-and-set. Fails with a conflict if the precondition is false.
    pub async fn put(
        &self,
        namespace: &str,
        file: &ConfigFile,
        expect: Precondition<'_>,
    ) -> Result<()> {
        let mut request = publish_request(namespace, file, file.content.clone());
        let md5 = if let Precondition::Md5(md5) = expect { md5 } else { ABSENT_MD5 };
        request.cas_md5 = Some(md5.to_owned().into());
        nacre_node::hooks::hash_content(&mut request).await;
        let call =
            ConfigCall::RegistryPublish { request: Box::new(request), source: self.write_source() };
        self.commit_write(Call::Config(call)).await?;
        self.remove_grays(namespace, &file.key).await
    }

    /// Removes a config. Succeeds if it does not exist.
    pub async fn remove(&self, namespace: &str, key: &Key) -> Result<()> {
        self.remove_grays(namespace, key).await?;
        let request = remove_request(namespace, key, None);
        self.commit_write(Call::Config(ConfigCall::RegistryRemove {
            request,
            source: self.write_source(),
        }))
        .await
    }

    /// Removes a config's gray releases, which would otherwise override its content for clients.
    pub async fn remove_grays(&self, namespace: &str, key: &Key) -> Result<()> {
        // Older versions accepted gray releases of internal configs, but they are never served.
        let entry = self.entry(namespace, key).filter(|_| !is_internal_group(&key.group));
        let Some(entry) = entry else { return Ok(()) };
        for gray in &*entry.grays {
            let request = remove_request(namespace, key, Some(&gray.name));
            self.commit_write(Call::Config(ConfigCall::RemoveGray {
                request,
                source: self.write_source(),
            }))
            .await?;
        }
        Ok(())
    }

    fn write_source(&self) -> WriteSource {
        let client_ip = self.source.to_string().into();
        WriteSource { client_ip, user: self.user.clone(), purpose: Purpose::Http }
    }

    pub async fn call_shard(&self, call: Call) -> Result<CallResult> {
        let send = |session: Rc<Session>| async move {
            // While instance lists are incomplete, reject only the reads that need them, so that
            // prompts and skills stay available.
            if session.is_client_read
                && matches!(call, Call::List { .. })
                && let Err(rejection) = session.backend.check_instances_ready()
            {
                return CallResult::Rejected(rejection);
            }
            session.backend.shard_client.call(call).await
        };
        match self.core.call(send).await? {
            CallResult::Rejected(rejection) => Err(rejection.into()),
            reply => Ok(reply),
        }
    }

    async fn commit_write(&self, call: Call) -> Result<()> {
        match self.call_shard(call).await? {
            CallResult::Done | CallResult::Proposed(Ok(Decision::Done { .. })) => Ok(()),
            CallResult::Proposed(Ok(Decision::Rejected(rejection))) => Err(match rejection.code {
                Code::ResourceConflict => Error::conflict(rejection.text),
                Code::OverThreshold => Error::busy(rejection.text),
                code => Error::invalid(rejection.text).with_code(code),
            }),
            CallResult::Proposed(Err(uncommitted)) => Err(Error::busy(uncommitted.message())),
            _ => Err(unexpected_response()),
        }
    }
}

fn unexpected_response() -> Error {
    Error::internal("internal error: unexpected response type")
}

fn parse_variant_json(formal: &Variant) -> Result<Value> {
    let _reservation = work::reserve(formal.escaped.len())?;
    Ok(work::parse_json(formal.content().as_bytes())?.unwrap_or_default())
}

fn variant_md5(formal: &Variant) -> String {
    formal.md5.to_hex()
}

fn remove_request(
    namespace: &str,
    key: &Key,
    gray: Option<&str>,
) -> Box<ConfigRemoveRequest<'static>> {
    Box::new(ConfigRemoveRequest {
        data_id: Some(key.data_id.clone().into()),
        group: Some(key.group.clone().into()),
        tenant: Some(namespace.to_owned().into()),
        tag: gray.map(|name| name.to_owned().into()),
    })
}

fn publish_request(
    namespace: &str,
    file: &ConfigFile,
    content: String,
) -> ConfigPublishRequest<'static> {
    let attributes = ConfigAttributes {
        config_type: Some(file.config_type),
        tags: Some(file.tags.as_str()),
        app_name: Some(file.app_name.as_str()),
        ..ConfigAttributes::default()
    };
    ConfigPublishRequest {
        data_id: Some(file.key.data_id.clone().into()),
        group: Some(file.key.group.clone().into()),
        tenant: Some(namespace.to_owned().into()),
        content: Some(content.into()),
        addition: attributes.into_addition_map(),
        ..ConfigPublishRequest::default()
    }
}
