//! An AI resource's stored record, and the state machine of its versions. No I/O. The format is
//! described in the README, and `testdata/record.json` is its fixture.

use crate::store::{FixedAddressService, Key};
use crate::{Error, Result, metrics, version};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

pub const SCHEMA_VERSION: u32 = 1;

/// The label of the latest online version. Only the server can change it.
pub const LATEST: &str = "latest";

const VERSIONS_MAX: usize = 1_000;
const LABELS_MAX: usize = 64;

const NAME_CHARS_MAX: usize = 64;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Scope {
    #[default]
    Public,
    Private,
}

impl Scope {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Public => "PUBLIC",
            Self::Private => "PRIVATE",
        }
    }
}

/// A version's status. There is no review pipeline, so no version stays `Reviewing` or `Reviewed`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    #[default]
    Draft,
    Reviewing,
    Reviewed,
    Online,
    Offline,
}

impl Status {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Reviewing => "reviewing",
            Self::Reviewed => "reviewed",
            Self::Online => "online",
            Self::Offline => "offline",
        }
    }

    pub fn is_published(self) -> bool {
        matches!(self, Self::Online | Self::Offline)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatusChange {
    Submit,
    Publish,
    ForcePublish,
    Redraft,
    Online,
    Offline,
}

impl StatusChange {
    /// The last path segment of the transition's route.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Submit => "submit",
            Self::Publish => "publish",
            Self::ForcePublish => "force-publish",
            Self::Redraft => "redraft",
            Self::Online => "online",
            Self::Offline => "offline",
        }
    }

    fn allowed_and_target_states(self) -> (&'static [Status], Status) {
        use Status::{Draft, Offline, Online, Reviewed, Reviewing};
        match self {
            Self::Submit | Self::ForcePublish => (&[Draft, Reviewing, Reviewed], Online),
            Self::Publish => (&[Reviewed], Online),
            Self::Redraft => (&[Reviewed], Draft),
            Self::Online => (&[Offline], Online),
            Self::Offline => (&[Online], Offline),
        }
    }
}

/// The immutable content of a version, stored in one or more configs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob {
    /// Has the form `CREATED_MS-RANDOM`. Never reused, so a cleanup cannot affect another write.
    pub id: String,
    pub parts: usize,
    pub bytes: usize,
    pub sha256: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Version {
    pub version: String,
    pub status: Status,
    pub author: String,
    pub commit_message: String,
    pub create_time: u64,
    pub update_time: u64,
    /// The time at which the version first went online; 0 if it never has.
    pub publish_time: u64,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub extra: Map<String, Value>,
    /// `None` if the content exists only in Nacos-format configs.
    pub content: Option<Blob>,
}

/// A deleted or replaced version whose configs still have to be removed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RetiredVersion {
    pub version: Version,
    /// [`Record::extra`] when the version was retired; needed to derive its config names.
    pub extra: Map<String, Value>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServiceRef {
    pub group: String,
    pub name: String,
    /// The metadata key that marks the service as created by the AI registry.
    pub marker: String,
    /// The addresses that the AI registry has registered; cleanup never removes other instances.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<(String, u16)>,
}

impl From<&FixedAddressService> for ServiceRef {
    fn from(FixedAddressService { service, metadata, instances }: &FixedAddressService) -> Self {
        let marker = metadata.first().map_or("", |(key, _)| key).to_owned();
        let addresses = instances.iter().map(|it| (it.ip.clone(), it.port)).collect();
        Self { group: service.group.clone(), name: service.name.clone(), marker, addresses }
    }
}

/// Config updates and cleanup left to do after a record was committed. Any later write does them.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PendingSync {
    /// Versions whose Nacos-format configs may be out of date.
    pub versions: BTreeSet<String>,
    pub retired: Vec<RetiredVersion>,
    /// Configs to remove, unless a current version or the index still uses them.
    pub stale: BTreeSet<Key>,
    /// Fixed-address services to remove, unless a current version still uses or refers to them.
    pub stale_services: BTreeSet<ServiceRef>,
}

impl PendingSync {
    pub fn merge(&mut self, other: &Self) {
        self.versions.extend(other.versions.iter().cloned());
        self.stale.extend(other.stale.iter().cloned());
        self.stale_services.extend(other.stale_services.iter().cloned());
        for retired in &other.retired {
            if !self.retired.contains(retired) {
                self.retired.push(retired.clone());
            }
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    pub schema_version: u32,
    /// Increases with each write, so that no two states of a record have the same MD5.
    pub revision: u64,
    /// Not stored: a record can be copied to another namespace.
    #[serde(skip)]
    pub namespace: String,
    pub name: String,
    pub enabled: bool,
    pub owner: String,
    pub scope: Scope,
    pub description: String,
    pub from: String,
    pub biz_tags: Vec<String>,
    pub labels: BTreeMap<String, String>,
    /// Oldest first. A record without versions is the tombstone of a deleted resource.
    pub versions: Vec<Version>,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub extra: Map<String, Value>,
    pub create_time: u64,
    pub update_time: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<PendingSync>,
}

impl Record {
    pub fn new(name: impl Into<String>) -> Self {
        Self { schema_version: SCHEMA_VERSION, name: name.into(), enabled: true, ..Self::default() }
    }

    pub fn parse(json: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct SchemaHeader {
            schema_version: u32,
        }
        let parsed = serde_json::from_str::<Self>(json);
        let schema_version = match &parsed {
            Ok(record) => Some(record.schema_version),
            Err(_) => serde_json::from_str::<SchemaHeader>(json).ok().map(|it| it.schema_version),
        };
        match schema_version.filter(|actual| *actual != SCHEMA_VERSION) {
            Some(actual) => Err(format!("schema version {actual}, expected {SCHEMA_VERSION}")),
            None => parsed.map_err(|error| error.to_string()),
        }
    }

    /// A copy for size checks: it has no pending work, and the longest encoding that disabling or
    /// hiding the resource, or taking versions offline, can produce.
    pub fn with_longest_encoded_state(&self) -> Self {
        let mut largest = self.clone();
        (largest.revision, largest.enabled, largest.scope) = (u64::MAX, false, Scope::Private);
        largest.pending = None;
        largest.labels.insert(LATEST.to_owned(), "0".repeat(NAME_CHARS_MAX));
        largest.versions.iter_mut().for_each(|version| version.status = Status::Offline);
        largest
    }

    pub fn is_empty(&self) -> bool {
        self.versions.is_empty()
    }

    pub fn version(&self, version: &str) -> Option<&Version> {
        self.versions.iter().find(|it| it.version == version)
    }

    pub fn version_mut(&mut self, version: &str) -> Option<&mut Version> {
        self.versions.iter_mut().find(|it| it.version == version)
    }

    fn require_version(&self, version: &str) -> Result<&Version> {
        self.version(version).ok_or_else(|| {
            let truncated: String = version.chars().take(NAME_CHARS_MAX).collect();
            Error::not_found(format!("version {truncated} of {} not found", self.name))
        })
    }

    pub fn latest(&self) -> Option<&Version> {
        self.version(self.labels.get(LATEST)?)
    }

    pub fn draft(&self) -> Option<&Version> {
        self.versions.iter().find(|it| it.status == Status::Draft)
    }

    pub fn version_under_review(&self) -> Option<&Version> {
        self.versions.iter().find(|it| matches!(it.status, Status::Reviewing | Status::Reviewed))
    }

    /// The version that is not published yet. There is at most one.
    fn unpublished_version(&self) -> Option<&Version> {
        self.versions.iter().find(|it| !it.status.is_published())
    }

    pub fn online_versions(&self) -> impl Iterator<Item = &Version> {
        self.versions.iter().filter(|it| it.status == Status::Online)
    }

    /// Selects the online version to serve: by `version`, else by `label`, else the latest.
    pub fn resolve_online(&self, version: Option<&str>, label: Option<&str>) -> Option<&Version> {
        let labelled = || self.labels.get(label.unwrap_or(LATEST)).map(String::as_str);
        let resolved = self.version(version.or_else(labelled)?)?;
        (self.enabled && resolved.status == Status::Online).then_some(resolved)
    }

    /// The next patch version after the highest existing semantic version.
    pub fn next_patch(&self) -> String {
        let greatest =
            self.versions.iter().filter_map(|it| version::semver_core(&it.version)).max();
        let [major, minor, patch] = greatest.unwrap_or_default();
        format!("{major}.{minor}.{}", patch.saturating_add(1))
    }

    fn push_version(&mut self, version: &str, status: Status) -> Result<&mut Version> {
        check_printable_name("version", version)?;
        if self.version(version).is_some() {
            let message = format!("version {version} of {} already exists", self.name);
            return Err(Error::conflict(message));
        }
        if self.versions.len() >= VERSIONS_MAX {
            metrics::count_limit_reached("versions");
            let message = format!("{} has {VERSIONS_MAX} versions, the maximum", self.name);
            return Err(Error::invalid(message));
        }
        let index = self.versions.len();
        self.versions.push(Version { version: version.to_owned(), status, ..Version::default() });
        Ok(&mut self.versions[index])
    }

    pub fn add_draft(&mut self, version: &str) -> Result<&mut Version> {
        if let Some(working) = self.unpublished_version() {
            return Err(Error::conflict(format!(
                "{} already has the unpublished version {}; update, submit or delete it first",
                self.name, working.version
            )));
        }
        self.push_version(version, Status::Draft)
    }

    /// Adds a version that is online immediately. It becomes the latest if there is none.
    pub fn add_online(&mut self, version: &str, as_latest: bool) -> Result<&mut Version> {
        let index = self.versions.len();
        self.push_version(version, Status::Online)?;
        if as_latest || self.latest().is_none() {
            self.labels.insert(LATEST.to_owned(), version.to_owned());
        }
        Ok(&mut self.versions[index])
    }

    /// Returns the draft's version. Fails if there is no draft, or if it differs from `version`.
    pub fn require_draft_version(&self, version: Option<&str>) -> Result<String> {
        let draft = self.draft().map(|draft| draft.version.as_str());
        match (draft, version) {
            (None, _) => Err(Error::not_found(format!("{} has no draft", self.name))),
            (Some(draft), Some(version)) if draft != version => {
                Err(Error::invalid(format!("the draft of {} is version {draft}", self.name)))
            }
            (Some(draft), _) => Ok(draft.to_owned()),
        }
    }

    pub fn remove_version(&mut self, version: &str) -> Result<()> {
        self.require_version(version)?;
        self.versions.retain(|it| it.version != version);
        self.labels.retain(|_, target| target != version);
        self.repair_latest_label();
        Ok(())
    }

    pub fn set_latest_label(&mut self, version: &str) -> Result<()> {
        if self.require_version(version)?.status != Status::Online {
            return Err(Error::invalid(format!("version {version} is not online")));
        }
        self.labels.insert(LATEST.to_owned(), version.to_owned());
        Ok(())
    }

    /// If the `latest` label's version is not online, moves it to the highest online version.
    fn repair_latest_label(&mut self) {
        if self.latest().is_some_and(|latest| latest.status == Status::Online) {
            return;
        }
        let online = self.online_versions().map(|it| it.version.as_str());
        match online.max_by(|left, right| version::compare_versions(left, right)).map(str::to_owned)
        {
            Some(greatest) => self.labels.insert(LATEST.to_owned(), greatest),
            None => self.labels.remove(LATEST),
        };
    }

    /// Replaces the custom labels. An entry for [`LATEST`] is ignored.
    pub fn set_labels(&mut self, mut labels: BTreeMap<String, String>) -> Result<()> {
        labels.remove(LATEST);
        if labels.len() > LABELS_MAX {
            metrics::count_limit_reached("labels");
            return Err(Error::invalid(format!("a resource has at most {LABELS_MAX} labels")));
        }
        for (label, version) in &labels {
            check_printable_name("label", label)?;
            if !self.require_version(version)?.status.is_published() {
                let message = format!("label {label}: version {version} is not published");
                return Err(Error::invalid(message));
            }
        }
        labels.extend(self.labels.remove_entry(LATEST));
        self.labels = labels;
        Ok(())
    }

    /// Changes the status of a version (default: the unpublished one) and returns that version.
    /// Repeating a transition succeeds, so a client can retry after a timeout.
    pub fn apply(&mut self, transition: StatusChange, version: Option<&str>) -> Result<String> {
        let entry = match version {
            Some(version) => self.require_version(version)?,
            None => self
                .unpublished_version()
                .ok_or_else(|| Error::not_found(format!("{} has no draft", self.name)))?,
        };
        let (version, status) = (entry.version.clone(), entry.status);
        let (sources, target) = transition.allowed_and_target_states();
        if status != target && !sources.contains(&status) {
            return Err(Error::invalid(format!(
                "{} is not possible for version {version}, which is {}",
                transition.as_str(),
                status.as_str()
            )));
        }
        if let Some(entry) = self.version_mut(&version) {
            entry.status = target;
        }
        if target == Status::Online && (status != target || transition == StatusChange::Online) {
            self.labels.insert(LATEST.to_owned(), version.clone());
        }
        self.repair_latest_label();
        Ok(version)
    }
}

fn check_printable_name(field: &str, name: &str) -> Result<()> {
    let is_valid = !name.trim().is_empty()
        && name.chars().count() <= NAME_CHARS_MAX
        && !name.chars().any(char::is_control);
    let message = || format!("a {field} must have 1 to {NAME_CHARS_MAX} printable characters");
    is_valid.then_some(()).ok_or_else(|| Error::invalid(message()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXTURE: &str = include_str!("testdata/record.json");

    #[test]
    fn record_round_trips_through_json() {
        let record = Record::parse(FIXTURE).unwrap();
        assert_eq!(record.resolve_online(None, Some("stable")).unwrap().version, "1.0.0");
        assert_eq!(record.draft().unwrap().version, "1.1.0");
        let expected: Value = serde_json::from_str(FIXTURE).unwrap();
        assert_eq!(serde_json::to_value(&record).unwrap(), expected);
    }

    #[test]
    fn unknown_schema_version_is_rejected() {
        let newer = FIXTURE.replace(r#""schemaVersion": 1"#, r#""schemaVersion": 2"#);
        for json in [&newer, r#"{"schemaVersion":2}"#] {
            assert_eq!(Record::parse(json).unwrap_err(), "schema version 2, expected 1");
        }
    }

    #[test]
    fn the_number_of_versions_per_ai_resource_is_limited() {
        let mut record = Record::new("r");
        for _ in 0..VERSIONS_MAX {
            let version = record.next_patch();
            record.add_online(&version, true).unwrap();
        }
        assert!(record.add_draft("2.0.0").unwrap_err().message.contains("the maximum"));
    }
}
