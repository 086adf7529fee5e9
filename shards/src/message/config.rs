//! Request types for all config operations except plain reads.

use crate::budget::usage::Amount;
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
        batch: Box<ConfigBatchRequest>,
        source: WriteSource,
    },
    /// A config write by the AI registry. It may change reserved configs and leaves no history.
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
        gray: Box<RawGrayRelease>,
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
    /// Cancels the long poll without a response, because its client has disconnected.
    CancelPoll,
    QueryClients {
        core: Core,
        query: MetricsQuery,
    },
}

/// A batch of config changes to apply atomically, not validated yet.
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigBatchRequest {
    /// The namespace of all items; never blank.
    pub namespace: String,
    /// The sync source (e.g. a Git directory) whose last-synced MD5s are recorded; empty for none.
    pub source: String,
    /// The entry to append to the log of `config apply` runs that is kept for `source`.
    pub apply: Option<ApplyLogEntry<String>>,
    /// If set, the batch is only validated, as if its namespace had grown by this much before.
    pub dry_run: Option<Amount>,
    pub items: Vec<BatchItem>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct BatchItem {
    pub action: BatchAction,
    /// Precondition: the config's current MD5 must equal this. If empty, the config must not exist.
    pub base_md5: String,
    /// The config to publish; `cas_md5` is unset. Actions other than `Publish` use only the name.
    pub request: ConfigPublishRequest<'static>,
    /// The content is a copy of a stored one, so it is not encrypted, whatever its name.
    pub is_verbatim: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchAction {
    Publish,
    Delete,
    /// Leaves the config unchanged, and only records its MD5 as last synced from the source.
    Keep,
    /// Records the config's MD5 as last synced from the source, and makes the source its owner.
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
pub struct RawGrayRelease {
    pub name: Box<str>,
    pub rule_type: Box<str>,
    pub version: Box<str>,
    pub expression: Box<str>,
    pub priority: i32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteSource {
    pub client_ip: Box<str>,
    /// The name of the user who made the write; empty while authentication is off.
    pub user: Box<str>,
    /// Which API made the write. Must be a [`Purpose`] whose response the API handler encodes.
    pub purpose: Purpose,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedConfig {
    pub key: ConfigKey,
    /// Whether the client's request included a tenant, which the response must then echo.
    pub with_tenant: bool,
}

impl ChangedConfig {
    /// The config name for the response; its namespace is empty if the client sent none.
    pub fn name(&self) -> ConfigName<'_> {
        let name = self.key.name();
        let namespace = if self.with_tenant { name.namespace } else { "" };
        ConfigName { namespace, ..name }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricsQuery {
    pub client_ip: Box<str>,
    /// The `dataId+group+tenant` key of a config whose cached copy the clients must also report.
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
