//! Calls of the config module other than plain reads.

use crate::durable::applies::ApplyLogEntry;
use crate::durable::command::{CapacityLimits, Scope};
use crate::key::{ConfigKey, ConfigName, Core};
use crate::message::result::CallError;
use crate::message::waiter::Purpose;
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};

#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    Publish {
        request: Box<ConfigPublishRequest<'static>>,
        source: WriteSource,
    },
    Remove {
        request: Box<ConfigRemoveRequest<'static>>,
        source: WriteSource,
    },
    /// An atomic batch. A dry run that passes returns `CallResult::Done`.
    Batch {
        batch: Box<BatchRequest>,
        source: WriteSource,
    },
    /// A write of the AI registry. It may change a config of any class, and leaves no history.
    RegistryPublish {
        request: Box<ConfigPublishRequest<'static>>,
        source: WriteSource,
    },
    RegistryRemove {
        request: Box<ConfigRemoveRequest<'static>>,
        source: WriteSource,
    },
    PublishGray {
        request: Box<ConfigPublishRequest<'static>>,
        gray: Box<NamedGray>,
        source: WriteSource,
    },
    /// Removes the gray release that the request's `tag` names.
    RemoveGray {
        request: Box<ConfigRemoveRequest<'static>>,
        source: WriteSource,
    },
    /// A long poll: waits until a config differs from the client's MD5.
    Poll(Box<Poll>),
    Namespace {
        id: Box<str>,
        name: Box<str>,
        description: Box<str>,
        /// True: updates an existing namespace. False: creates a new one.
        exists: bool,
    },
    Capacity {
        scope: Scope,
        id: Box<str>,
        sizes: CapacityLimits,
    },
    /// The client of this ticket disconnected: its long poll ends without a response.
    CancelPoll,
    /// Returns listeners on one core, starting at this position.
    Listeners {
        core: Core,
        filter: ListenerFilter,
        from: u32,
    },
    /// Queries the metrics of config clients on one core.
    QueryClients {
        core: Core,
        query: ClientQuery,
    },
}

/// An atomic batch, not validated yet.
#[derive(Debug, Clone, PartialEq)]
pub struct BatchRequest {
    /// The namespace of all items; never blank.
    pub namespace: String,
    /// The source, such as a Git directory, whose baselines the batch records; empty for none.
    pub source: String,
    /// The entry to append to the source's log of `config apply` runs.
    pub apply: Option<ApplyLogEntry<String>>,
    /// Checks the batch, but does not propose it.
    pub dry_run: bool,
    pub items: Vec<BatchItem>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct BatchItem {
    pub action: BatchAction,
    /// The MD5 that the config must have. Empty: it must not exist.
    pub base_md5: String,
    /// The config to publish, without `cas_md5`. Other actions use only its name.
    pub request: ConfigPublishRequest<'static>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchAction {
    Publish,
    Delete,
    /// Leaves the config unchanged, and only records its MD5 as the source's baseline.
    Keep,
    /// Records the config's MD5 as the source's baseline, and makes the source its owner.
    Claim,
}

impl BatchItem {
    /// The config's name as the client sent it.
    pub fn name(&self) -> ConfigName<'_> {
        let ConfigPublishRequest { data_id, group, tenant, .. } = &self.request;
        let [data_id, group, namespace] =
            [data_id, group, tenant].map(|part| part.as_deref().unwrap_or_default());
        ConfigName { data_id, group, namespace }
    }

    pub fn add_name_to_error(&self, error: CallError) -> CallError {
        let ConfigName { data_id, group, .. } = self.name();
        let text = format!("{group:.128}/{data_id:.256}: {}", error.text);
        CallError::new(error.reason, error.code, text)
    }
}

/// The name and the rule of a gray release, not validated yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedGray {
    pub name: Box<str>,
    pub rule_type: Box<str>,
    pub version: Box<str>,
    pub expression: Box<str>,
    pub priority: i32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteSource {
    pub client_ip: Box<str>,
    /// Empty while authentication is off.
    pub user: Box<str>,
    /// The origin of the write. Must be a [`Purpose`] whose response the API handler encodes.
    pub purpose: Purpose,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListenerFilter {
    /// The client addresses that listen to a config, with the MD5 of their copy.
    Config(ConfigKey),
    /// The configs that a client address listens to, with the MD5 of its copy.
    Client(Box<str>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedConfig {
    pub key: ConfigKey,
    /// Whether the client's request included a tenant, which the response must then echo.
    pub with_tenant: bool,
}

impl ChangedConfig {
    /// The name for the response; the namespace is empty if the client sent none.
    pub fn name(&self) -> ConfigName<'_> {
        let name = self.key.name();
        let namespace = if self.with_tenant { name.namespace } else { "" };
        ConfigName { namespace, ..name }
    }
}

/// A metrics query for the config clients at one address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientQuery {
    pub client_ip: Box<str>,
    /// Group key of a config. If set, the clients also report their cached copies of it.
    pub config: Option<Box<str>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Poll {
    pub items: Vec<PollItem>,
    pub client_ip: Box<str>,
    /// Header `Vipserver-Tag`; never blank.
    pub tag: Option<Box<str>>,
    /// How long to hold the poll if nothing differs; `None`: respond immediately.
    pub hold_ms: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PollItem {
    pub key: ConfigKey,
    /// The MD5 as the client sent it; empty if the client has no copy.
    pub md5: Box<str>,
    /// Whether the client's request included a tenant, which the response then echoes.
    pub with_tenant: bool,
}
