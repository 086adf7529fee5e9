//! Requests that clients send.

use super::{Instance, ListenContext, Map, NamedMessage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Declares request structs, adding the common fields `headers`, `requestId` and `module`.
macro_rules! requests {
    ($($(#[$doc:meta])* $name:ident in $module:literal {
        $($(#[$attribute:meta])* $field:ident: $type:ty,)*
    })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        pub struct $name {
            /// Empty: headers are sent in the payload's metadata.
            pub headers: Map,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub request_id: Option<String>,
            $($(#[$attribute])* pub $field: $type,)*
            pub module: String,
        }

        impl Default for $name {
            fn default() -> Self {
                Self {
                    headers: Map::new(),
                    request_id: None,
                    $($field: Default::default(),)*
                    module: $module.into(),
                }
            }
        }

        impl NamedMessage for $name {
            const NAME: &'static str = stringify!($name);
        }
    )*};
}

pub(super) use requests;

requests! {
    /// Queries the connection id; allowed before the setup.
    ServerCheckRequest in "internal" {}

    /// The first message that a client sends on the bidirectional stream.
    ConnectionSetupRequest in "internal" {
        client_version: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        tenant: Option<String>,
        labels: Map,
        /// If this is `Some`, even an empty map, the server replies with a `SetupAckRequest`.
        #[serde(skip_serializing_if = "Option::is_none")]
        ability_table: Option<BTreeMap<String, bool>>,
    }

    /// Keep-alive of an idle client.
    HealthCheckRequest in "internal" {}

    /// Registers or deregisters one ephemeral instance.
    InstanceRequest in "naming" {
        namespace: Option<String>,
        service_name: Option<String>,
        group_name: Option<String>,
        /// `registerInstance` or `deregisterInstance`.
        #[serde(rename = "type")]
        operation: String,
        instance: Option<Instance>,
    }

    PersistentInstanceRequest in "naming" {
        namespace: Option<String>,
        service_name: Option<String>,
        group_name: Option<String>,
        #[serde(rename = "type")]
        operation: String,
        instance: Option<Instance>,
    }

    /// Replaces all instances that this client has registered for a service.
    BatchInstanceRequest in "naming" {
        namespace: Option<String>,
        service_name: Option<String>,
        group_name: Option<String>,
        /// Always `batchRegisterInstance`.
        #[serde(rename = "type")]
        operation: String,
        instances: Vec<Instance>,
    }

    ServiceQueryRequest in "naming" {
        namespace: Option<String>,
        service_name: Option<String>,
        group_name: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        cluster: Option<String>,
        healthy_only: bool,
        udp_port: i64,
    }

    SubscribeServiceRequest in "naming" {
        namespace: Option<String>,
        service_name: Option<String>,
        group_name: Option<String>,
        subscribe: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        clusters: Option<String>,
    }

    ServiceListRequest in "naming" {
        namespace: Option<String>,
        service_name: Option<String>,
        group_name: Option<String>,
        page_no: i64,
        page_size: i64,
        #[serde(skip_serializing_if = "Option::is_none")]
        selector: Option<String>,
    }

    NamingFuzzyWatchRequest in "naming" {
        initializing: bool,
        namespace: Option<String>,
        group_key_pattern: String,
        received_group_keys: Vec<String>,
        /// `WATCH` or `CANCEL_WATCH`.
        watch_type: String,
    }

    /// Publishes a config, or a gray (canary) variant of it.
    ConfigPublishRequest in "config" {
        data_id: String,
        group: String,
        tenant: Option<String>,
        content: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        cas_md5: Option<String>,
        /// Additional publish parameters. Their values may be null.
        #[serde(skip_serializing_if = "Option::is_none")]
        addition_map: Option<BTreeMap<String, Option<String>>>,
    }

    /// Queries the content that applies to this client.
    ConfigQueryRequest in "config" {
        data_id: String,
        group: String,
        tenant: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        tag: Option<String>,
    }

    ConfigRemoveRequest in "config" {
        data_id: String,
        group: String,
        tenant: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        tag: Option<String>,
    }

    /// Sends the MD5s of the client's cached configs, and starts or stops listening to them.
    ConfigBatchListenRequest in "config" {
        listen: bool,
        config_listen_contexts: Vec<ListenContext>,
    }

    ConfigFuzzyWatchRequest in "config" {
        group_key_pattern: String,
        received_group_keys: Vec<String>,
        /// `WATCH` or `CANCEL_WATCH`.
        watch_type: String,
        initializing: bool,
    }
}
