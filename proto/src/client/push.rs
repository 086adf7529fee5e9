//! Server pushes. All but [`SetupAckRequest`] expect a response with the same `requestId`.

use super::request::requests;
use super::{FuzzyConfigChange, FuzzyServiceChange, Map, NamedMessage, ServiceInfo};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

requests! {
    /// The server's abilities, sent after a setup with an ability table.
    SetupAckRequest in "internal" {
        ability_table: BTreeMap<String, bool>,
    }

    /// Checks whether an idle client responds.
    ClientDetectionRequest in "internal" {}

    /// Requests that a client reconnects, to this server or another one.
    ConnectResetRequest in "internal" {
        #[serde(skip_serializing_if = "Option::is_none")]
        server_ip: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        server_port: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        connection_id: Option<String>,
    }

    NotifySubscriberRequest in "naming" {
        #[serde(skip_serializing_if = "Option::is_none")]
        namespace: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        service_name: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        group_name: Option<String>,
        service_info: ServiceInfo,
    }

    NamingFuzzyWatchSyncRequest in "naming" {
        sync_type: String,
        group_key_pattern: String,
        contexts: Vec<FuzzyServiceChange>,
        total_batch: i64,
        current_batch: i64,
    }

    /// A service that matches a fuzzy watch was added or deleted.
    NamingFuzzyWatchChangeNotifyRequest in "naming" {
        sync_type: String,
        service_key: String,
        changed_type: String,
    }

    ConfigChangeNotifyRequest in "config" {
        data_id: String,
        group: String,
        /// Absent when the client listened with a blank tenant.
        #[serde(skip_serializing_if = "Option::is_none")]
        tenant: Option<String>,
    }

    /// One batch of names that match a config fuzzy watch.
    ConfigFuzzyWatchSyncRequest in "config" {
        group_key_pattern: String,
        /// Absent in the last message, which ends the sync.
        #[serde(skip_serializing_if = "Option::is_none")]
        contexts: Option<Vec<FuzzyConfigChange>>,
        sync_type: String,
        total_batch: i64,
        current_batch: i64,
    }

    /// A config that matches a fuzzy watch was added or deleted.
    ConfigFuzzyWatchChangeNotifyRequest in "config" {
        group_key: String,
        change_type: String,
    }
}
