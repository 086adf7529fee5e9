//! The durable baseline of a `DynamicConfiguration`: the last state that both sides agreed on.
//!
//! The baseline is stored in Kubernetes, so it survives the loss of nacre's data. It has its own
//! Secret, as the resource's schema drops unknown status fields. README.md documents the format.

use super::api::Api;
use super::api_error::ApiError;
use super::configs::ConfigId;
use super::leader_term::LogPosition;
use super::limits::{BASELINE_BYTES_MAX, TOMBSTONES_MAX};
use super::objects::{DynamicConfig, Kind};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use nacre_reconcile::{Baseline, ClusterId, Replica};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Write};

pub const SECRET_TYPE: &str = "nacre/baseline";
pub const SECRET_PREFIX: &str = "nacre-baseline-";
const SECRET_KEY: &str = "baseline.json.gz";
const FORMAT_VERSION: u32 = 1;

/// An ID that matches no cluster, so a baseline with this ID permits no overwrite or deletion.
const UNKNOWN_CLUSTER: ClusterId = ClusterId(0);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The last agreed state. Its digests are MD5s; its local revision is the modification time.
    pub baseline: Baseline<String>,
    /// The side that the content was last copied from. `synced_ms` is the Unix time of that copy.
    pub source: Option<Replica>,
    pub synced_ms: u64,
    /// Whether the key is part of a mass deletion that waits for confirmation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

pub type Records = BTreeMap<ConfigId, Record>;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct BaselineDocument {
    version: u32,
    /// The namespace in nacre, not in Kubernetes.
    namespace: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    writer: Option<ClusterId>,
    /// The session ID of the process that wrote the document; `applied` is its applied Raft index.
    session: u32,
    applied: u64,
    records: Vec<(ConfigId, Record)>,
}

/// The baseline Secret of one resource. Writes are conditional on the version last read or written.
pub struct BaselineStore<'a> {
    api: &'a Api,
    resource: &'a DynamicConfig,
    /// The Secret that holds the baseline; `None` until it exists.
    secret: Option<Value>,
    stored: Records,
    /// The nacre cluster that last wrote the baseline Secret.
    pub writer: Option<ClusterId>,
}

impl Record {
    /// Creates a baseline record without revisions. If `digest` is `None`, it is a tombstone.
    pub fn new(cluster: ClusterId, digest: Option<String>) -> Self {
        let (local_revision, remote_revision, pending) = (None, None, None);
        let baseline = Baseline { cluster, digest, local_revision, remote_revision, pending };
        Self { baseline, source: None, synced_ms: 0, paused: false }
    }

    /// Returns the record for a key that another `DynamicConfiguration` takes over. Its cluster ID
    /// is reset, so that it permits no overwrite and no deletion.
    pub fn for_new_owner(&self) -> Self {
        Self::new(UNKNOWN_CLUSTER, self.baseline.digest.clone())
    }
}

impl<'a> BaselineStore<'a> {
    /// Reads the baseline from the API server. A cached copy could predate this node's own writes.
    ///
    /// # Errors
    /// The request failed, or the Secret is corrupt or has a newer format.
    pub fn load(
        api: &'a Api,
        resource: &'a DynamicConfig,
        position: &LogPosition,
    ) -> Result<(Self, Records), ApiError> {
        let mut store = Self { api, resource, secret: None, stored: Records::new(), writer: None };
        let Some(secret) =
            api.get(Kind::Secret, &resource.metadata.namespace, &store.secret_name())?
        else {
            return Ok((store, records_from_status(resource)));
        };
        let encoded = secret["data"][SECRET_KEY].as_str().unwrap_or_default();
        let document = BaselineDocument::decode(encoded).map_err(|error| {
            let name = store.secret_name();
            ApiError::other(format!(
                "invalid baseline Secret {name}: {error}; delete it to start over"
            ))
        })?;
        store.stored = document.records.iter().cloned().collect();
        store.secret = Some(secret);
        store.writer = document.writer;
        Ok((store, document.into_records(&resource.spec.nacos_server.namespace, position)))
    }

    /// Stores the records if they have changed, or if this cluster is not their writer yet.
    ///
    /// # Errors
    /// The request failed; 409 if another node has written the baseline since it was read.
    pub fn save(&mut self, records: &Records, position: &LogPosition) -> Result<(), ApiError> {
        let writer = Some(position.cluster());
        if *records == self.stored && self.writer == writer {
            return Ok(());
        }
        let document = BaselineDocument {
            version: FORMAT_VERSION,
            namespace: self.resource.spec.nacos_server.namespace.clone(),
            writer,
            session: position.session,
            applied: position.applied,
            records: without_old_tombstones(records),
        };
        let encoded = document.encode().map_err(|error| ApiError::other(error.to_string()))?;
        let mut secret = self.secret.clone().unwrap_or_else(|| self.new_secret());
        secret["data"] = json!({ SECRET_KEY: encoded });
        let write = if self.secret.is_some() { Api::replace } else { Api::create };
        let written = write(self.api, Kind::Secret, &self.resource.metadata.namespace, &secret);
        self.secret = Some(written.map_err(|error| ApiError {
            text: format!("cannot store the baseline: {}", error.text),
            ..error
        })?);
        self.stored = records.clone();
        self.writer = writer;
        Ok(())
    }

    fn secret_name(&self) -> String {
        format!("{SECRET_PREFIX}{}", self.resource.metadata.uid)
    }

    fn new_secret(&self) -> Value {
        let resource = &self.resource.metadata;
        let owner = json!({
            "apiVersion": "nacos.io/v1",
            "kind": "DynamicConfiguration",
            "name": resource.name,
            "uid": resource.uid,
        });
        let metadata = json!({"name": self.secret_name(), "ownerReferences": [owner]});
        json!({"apiVersion": "v1", "kind": "Secret", "type": SECRET_TYPE, "metadata": metadata})
    }
}

impl BaselineDocument {
    fn encode(&self) -> io::Result<String> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&serde_json::to_vec(self)?)?;
        Ok(STANDARD.encode(encoder.finish()?))
    }

    fn decode(encoded: &str) -> io::Result<Self> {
        let compressed = STANDARD.decode(encoded).map_err(io::Error::other)?;
        let json = BufReader::new(GzDecoder::new(&compressed[..]).take(BASELINE_BYTES_MAX));
        let document: Self = serde_json::from_reader(json)?;
        match document.version {
            FORMAT_VERSION => Ok(document),
            other => Err(io::Error::other(format!("unsupported format version {other}"))),
        }
    }

    /// Returns the records, invalidated if this node's data was rolled back. A directory restored
    /// from a snapshot keeps its cluster ID, but its log ends before the baseline's Raft index.
    fn into_records(self, namespace: &str, position: &LogPosition) -> Records {
        if self.namespace != namespace {
            return Records::new();
        }
        let mut records: Records = self.records.into_iter().collect();
        if self.session != position.session && self.applied > position.applied_at_election {
            records.values_mut().for_each(|record| record.baseline.cluster = UNKNOWN_CLUSTER);
        }
        records
    }
}

/// Builds records from the resource's status, which lists keys that were synced by
/// `nacos-controller` or by a nacre cluster that left no baseline.
fn records_from_status(resource: &DynamicConfig) -> Records {
    if resource.status.nacos_server_status.namespace != resource.spec.nacos_server.namespace {
        return Records::new();
    }
    let mut records = Records::new();
    for (group, statuses) in &resource.status.sync_statuses {
        for status in statuses.iter().filter(|status| !status.md5.is_empty()) {
            let record = Record::new(UNKNOWN_CLUSTER, Some(status.md5.clone()));
            records.insert((group.clone(), status.data_id.clone()), record);
        }
    }
    records
}

fn without_old_tombstones(records: &Records) -> Vec<(ConfigId, Record)> {
    let all = records.iter().map(|(id, record)| (id.clone(), record.clone()));
    let (mut tombstones, mut retained): (Vec<_>, Vec<_>) = all.partition(|(_, record)| {
        record.baseline.digest.is_none() && record.baseline.pending.is_none()
    });
    tombstones.sort_by_key(|(_, record)| std::cmp::Reverse(record.synced_ms));
    retained.extend(tombstones.into_iter().take(TOMBSTONES_MAX));
    retained
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId(0xab);

    fn fixture() -> BaselineDocument {
        serde_json::from_str(include_str!("baseline-v1.json")).unwrap()
    }

    #[test]
    fn baseline_format_version_1_is_stable() {
        let stored: Value = serde_json::from_str(include_str!("baseline-v1.json")).unwrap();
        assert_eq!(json!(fixture()), stored);
        assert_eq!(BaselineDocument::decode(&fixture().encode().unwrap()).unwrap(), fixture());
        let newer = BaselineDocument { version: 2, ..fixture() }.encode().unwrap();
        assert!(BaselineDocument::decode(&newer).unwrap_err().to_string().contains("version 2"));
        assert!(BaselineDocument::decode("YQ==").is_err());
    }

    #[test]
    fn baseline_is_invalid_if_the_raft_log_is_shorter_than_when_it_was_written() {
        let cluster = |session, applied_at_election| {
            let position = LogPosition { session, applied_at_election, ..LogPosition::default() };
            let records = fixture().into_records("prod", &position);
            records.values().next().unwrap().baseline.cluster
        };
        assert_eq!(cluster(7, 0), CLUSTER, "written by this process");
        assert_eq!(cluster(8, 42), CLUSTER);
        assert_eq!(cluster(8, 41), UNKNOWN_CLUSTER);
        assert!(fixture().into_records("test", &LogPosition::default()).is_empty());
    }

    #[test]
    fn oldest_baseline_tombstones_are_dropped_beyond_the_limit() {
        let record = |number: usize| {
            let digest = (number == 0).then(|| "live".to_owned());
            let record = Record { synced_ms: number as u64, ..Record::new(CLUSTER, digest) };
            (("g".to_owned(), number.to_string()), record)
        };
        let kept = without_old_tombstones(&(0..TOMBSTONES_MAX + 2).map(record).collect());
        assert_eq!(kept.len(), TOMBSTONES_MAX + 1);
        assert!(kept.contains(&record(0)) && !kept.contains(&record(1)));
    }
}
