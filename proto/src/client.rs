//! Client-side messages as owned serde and prost structs, for load generators and tests.
//!
//! Shares no code with the server's parser, so that tests can compare the two. [`request`] has the
//! client requests, [`response`] the responses, [`push`] the requests that servers send. Every
//! struct implements `Default` and uses Java's field names on the wire.

pub mod push;
pub mod request;
pub mod response;

use crate::payload::{Any, Metadata, Payload};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::{BTreeMap, HashMap};

pub trait NamedMessage: Serialize + DeserializeOwned {
    /// The type name sent in `Metadata.type`.
    const NAME: &'static str;
}

/// Wraps a message in a `Payload`, with `headers` in its metadata, as the SDKs do.
pub fn payload<M: NamedMessage>(message: &M, client_ip: &str, headers: &[(&str, &str)]) -> Payload {
    let pairs = headers.iter().map(|(key, value)| ((*key).into(), (*value).into()));
    let headers: HashMap<String, String> = pairs.collect();
    let metadata = Metadata { kind: M::NAME.into(), client_ip: client_ip.into(), headers };
    let value = serde_json::to_vec(message).expect("these structs have text keys only");
    Payload { metadata: Some(metadata), body: Some(Any { type_url: String::new(), value }) }
}

pub fn type_name(payload: &Payload) -> &str {
    payload.metadata.as_ref().map_or("", |metadata| &metadata.kind)
}

pub fn body(payload: &Payload) -> &[u8] {
    payload.body.as_ref().map_or(&[], |any| &any.value)
}

pub type Map = BTreeMap<String, String>;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Instance {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_id: Option<String>,
    pub ip: String,
    pub port: i64,
    pub weight: f64,
    pub healthy: bool,
    pub enabled: bool,
    pub ephemeral: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_name: Option<String>,
    /// The Go SDK sends null when there is no metadata.
    pub metadata: Option<Map>,
    /// The heartbeat interval in milliseconds. Comes from `metadata`; 5000 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_heart_beat_interval: Option<i64>,
    /// Time without heartbeats until unhealthy, in ms. Comes from `metadata`; 15000 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_heart_beat_time_out: Option<i64>,
    /// Time without heartbeats until deletion, in ms. Comes from `metadata`; 30000 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip_delete_timeout: Option<i64>,
    /// The ID generator named in `metadata`; `simple` without metadata, `None` if it names none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_id_generator: Option<String>,
}

impl Instance {
    pub fn new(ip: &str, port: u16) -> Self {
        Self { ip: ip.into(), port: port.into(), ..Self::default() }
    }
}

impl Default for Instance {
    fn default() -> Self {
        Self {
            instance_id: None,
            ip: String::new(),
            port: 0,
            weight: 1.0,
            healthy: true,
            enabled: true,
            ephemeral: true,
            cluster_name: None,
            service_name: None,
            metadata: Some(Map::new()),
            instance_heart_beat_interval: None,
            instance_heart_beat_time_out: None,
            ip_delete_timeout: None,
            instance_id_generator: None,
        }
    }
}

/// A service and its instances as clients receive them (`naming.md` 4.4).
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServiceInfo {
    pub name: String,
    pub group_name: String,
    /// The requested clusters. Absent in pushes, and in subscribe responses if none were requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clusters: Option<String>,
    pub cache_millis: i64,
    pub hosts: Vec<Instance>,
    /// The list's revision in Unix milliseconds. It increases with every change visible to clients.
    pub last_ref_time: i64,
    pub checksum: String,
    pub all_ips: bool,
    pub reach_protection_threshold: bool,
    pub valid: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct FuzzyServiceChange {
    /// `namespace@@group@@service`.
    pub service_key: String,
    /// `ADD_SERVICE` or `DELETE_SERVICE`.
    pub changed_type: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct FuzzyConfigChange {
    /// `dataId+group+tenant`.
    pub group_key: String,
    /// `ADD_CONFIG` or `DELETE_CONFIG`.
    pub changed_type: String,
}

/// A config that a client listens to, with the MD5 of the client's copy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ListenContext {
    pub group: String,
    /// The MD5 of the client's copy of the config; empty if it has none.
    pub md5: String,
    pub data_id: String,
    pub tenant: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ChangedConfig {
    pub group: String,
    pub data_id: String,
    /// The tenant (namespace ID) exactly as the client sent it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}
