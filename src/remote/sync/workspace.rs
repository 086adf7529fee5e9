//! Matches up a directory's config files, its recorded sync state and the server's configs.

use super::baselines::{Baselines, SyncBaseline, fetch_baselines};
use super::directory::ConfigDirectory;
use super::failed::Repeat;
use super::order::{ApplyCandidate, ApplyLogEntry, OutdatedReason};
use super::plan::{Action, ConfigVersions, Owner, REASON_NO_FILE};
use super::revision::GitCheckout;
use super::state::{Record, SyncState};
use super::{names, source};
use crate::args::{DiffArgs, DirectoryScope};
use crate::client::{NO_API, NOT_NACRE, Session};
use crate::config::api::{self, Key};
use crate::config::content;
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes;
use nacre_shards::config::class::{AGENT_TAG, ConfigClass};
use std::collections::{BTreeMap, BTreeSet};

/// A config that has a local file, exists on the server, or has a sync baseline for this source.
pub struct Item {
    pub key: Key,
    pub versions: ConfigVersions,
    pub content: Option<String>,
    pub config_type: Option<String>,
    pub action: Action,
    pub repeat: Option<Repeat>,
}

impl Item {
    fn new(key: &Key) -> Self {
        let (key, versions) = (key.clone(), ConfigVersions::default());
        Self {
            key,
            versions,
            content: None,
            config_type: None,
            action: Action::Unchanged,
            repeat: None,
        }
    }

    fn drop_new_mark(&mut self) {
        let ConfigVersions { file, server, baseline, record, .. } = &mut self.versions;
        let Some(text) = self.content.as_mut().filter(|it| it.starts_with(content::MARK)) else {
            return;
        };

        content::drop_new_mark(text, |_| [&*server, &*baseline, &record.base].contains(&&*file));
        *file = Some(content::md5_hex(text));
    }

    /// Records that the file and the server's config both have this MD5 (`None`: neither exists).
    pub fn set_synchronized(&mut self, md5: Option<String>) {
        self.versions.record = Record { base: md5, ..Record::default() };
    }
}

pub struct Workspace {
    /// `None` if the directory does not exist.
    pub directory: Option<ConfigDirectory>,
    /// The configs found in the directory or on the server, sorted by name.
    pub items: Vec<Item>,
    /// The name of the sync source; empty if there is no `--source` and no directory.
    pub source: String,
    /// The names of the sync sources that have a baseline in any config group.
    pub sources: BTreeSet<String>,
    /// False if the server uses an external database.
    pub has_baselines: bool,
    pub outdated: Option<OutdatedReason>,
    candidate: ApplyCandidate,
    /// The server's log of the applies from this sync source, oldest first.
    applies: Vec<ApplyLogEntry>,
    state: SyncState,
    /// The key of this sync target in the state file: `CLUSTER_ID/NAMESPACE`.
    target: String,
    /// The sync records of the config groups that the command did not select.
    other_records: BTreeMap<String, Record>,
}

impl Workspace {
    /// Locks and reads the directory, lists the server's configs and chooses an action for each.
    pub fn load(
        session: &Session,
        scope: &DirectoryScope,
        directory: Option<ConfigDirectory>,
        decide: impl Fn(&ConfigVersions) -> Action,
    ) -> Result<Self, Error> {
        let group = scope.group.as_deref();
        let (files, state) = match &directory {
            Some(directory) => {
                directory.lock()?;
                (directory.scan(group)?, SyncState::load(directory)?)
            }
            None => Default::default(),
        };
        let target = format!("{}/{}", cluster_id(session)?, session.namespace);
        let mut items_by_key = pair_files_with_configs(session, group, files)?;
        let source = match (&scope.source, &directory) {
            (Some(source), _) => source.clone(),
            (None, Some(_)) => default_source_name(scope, &state)?,
            (None, None) => String::new(),
        };
        // Read baselines last, so that the apply log covers every write seen in the configs.
        let Baselines { unsupported, items: mut baselines, applies } =
            fetch_baselines(session, group, &source)?;
        let sources = baselines.iter().map(|baseline| baseline.source.clone()).collect();
        baselines.retain(|baseline| group.is_none_or(|group| group == baseline.key.group));
        for baseline in baselines.iter().filter(|baseline| baseline.source == source) {
            let item = items_by_key.entry(baseline.key.clone()).or_insert_with_key(Item::new);
            item.versions.baseline = Some(baseline.md5.clone());
        }
        for SyncBaseline { key, source: owner, .. } in baselines.into_iter().filter(|it| it.owner) {
            let owner = if owner == source { Owner::ThisSource } else { Owner::Other(owner) };
            items_by_key.entry(key).and_modify(|item| item.versions.owner = owner);
        }
        let mut records = state.targets.get(&target).cloned().unwrap_or_default();
        let mut items: Vec<_> = items_by_key.into_values().collect();
        for item in &mut items {
            item.versions.record = records.remove(&names::path_of(&item.key)).unwrap_or_default();
            let ConfigVersions { record, server, .. } = &item.versions;
            if record.proposed.as_deref() == Some(server.as_deref().unwrap_or_default()) {
                item.set_synchronized(server.clone());
            }
            item.drop_new_mark();
            item.versions.has_baselines = unsupported.is_none();
            item.action = decide(&item.versions);
            if item.action == Action::Unchanged {
                let ConfigVersions { file, baseline, record, .. } = &item.versions;
                let pulled = record.pulled && record.base == *file && baseline != file;
                item.set_synchronized(file.clone());
                item.versions.record.pulled = pulled;
            }
        }
        let prefix = group.map_or_else(String::new, |group| names::encode_file_name(group) + "/");
        records.retain(|path, _| !path.starts_with(&prefix));
        let other_records = records;
        let (outdated, candidate) = Default::default();
        Ok(Self {
            directory,
            items,
            source,
            sources,
            has_baselines: unsupported.is_none(),
            outdated,
            candidate,
            applies,
            state,
            target,
            other_records,
        })
    }

    /// Turns all writes into conflicts if the source has applied a later version of the directory.
    pub fn detect_outdated_checkout(&mut self, options: &DiffArgs, force: bool) {
        if !self.has_baselines {
            return;
        }
        let line = |item: &Item| {
            item.versions.file.as_ref().map(|md5| format!("{} {md5}\n", names::path_of(&item.key)))
        };
        self.candidate = ApplyCandidate {
            group: options.scope.group.clone().unwrap_or_default(),
            digest: content::md5_hex(&self.items.iter().filter_map(line).collect::<String>()),
            checkout: GitCheckout::read(&options.scope.directory, options.revision.as_deref()),
        };
        let mut writes: Vec<_> = self.items.iter_mut().filter(|it| it.action.is_write()).collect();
        let had_all = !writes.is_empty()
            && writes.iter().all(|Item { versions, .. }| {
                versions.server.is_some() && versions.record.base == versions.server
            });
        let revision = &self.candidate.checkout.revision;
        // An earlier apply of this revision to one group is not reverted by writes to other groups.
        let is_unaffected = |it: &ApplyLogEntry| {
            !it.group.is_empty()
                && !revision.id.is_empty()
                && it.revision == revision.to_string()
                && writes.iter().all(|item| item.key.group != it.group)
        };
        let has_seen = |it: &ApplyLogEntry| {
            had_all || self.state.applied.as_ref() == Some(&it.digest) || is_unaffected(it)
        };
        self.outdated = self.candidate.outdated_reason(&self.applies, &has_seen).filter(|_| !force);
        if let Some(outdated) = self.outdated {
            writes.iter_mut().for_each(|item| item.action = Action::Conflict(outdated.message()));
        }
    }

    /// The entry to add to the server's apply log, if any. An outdated directory whose contents
    /// match the server (as after a squash merge) counts as current, unless its commit is older.
    pub fn apply_log_entry(&self) -> Option<changes::ApplyLogEntry> {
        let ApplyCandidate { group, digest, checkout } = &self.candidate;
        let (last, revision) = (self.applies.last(), checkout.revision.to_string());
        let is_known = last
            .is_some_and(|it| (&it.group, &it.digest, &it.revision) == (group, digest, &revision));
        let lacks_files = self.items.iter().any(|item| item.action == Action::Keep(REASON_NO_FILE));
        let is_outdated =
            self.outdated.is_some_and(|it| it == OutdatedReason::OlderCommit || lacks_files);
        let after = last.map_or(0, |last| last.number);
        (self.has_baselines && !is_known && !is_outdated).then(|| changes::ApplyLogEntry {
            after,
            group: group.clone(),
            digest: digest.clone(),
            revision,
        })
    }

    pub fn record_applied_digest(&mut self) {
        self.state.applied = Some(self.candidate.digest.clone()).filter(|it| !it.is_empty());
    }

    /// Rejects a directory that was so far synced only with other clusters or namespaces.
    pub fn check_sync_target(&self, remedy: &str) -> Result<(), Error> {
        if self.state.targets.is_empty() || self.state.targets.contains_key(&self.target) {
            return Ok(());
        }
        let targets: Vec<_> = self.state.targets.keys().map(String::as_str).collect();
        Err(Error::Conflict(format!(
            "the directory belongs to cluster/namespace {}, not to {}; check --server and \
             --namespace, or {remedy}",
            targets.join(", "),
            self.target
        )))
    }

    pub fn save(&mut self) -> Result<(), Error> {
        let recorded = self.items.iter().filter(|item| item.versions.record != Record::default());
        let mut records = self.other_records.clone();
        records
            .extend(recorded.map(|item| (names::path_of(&item.key), item.versions.record.clone())));
        self.state.source = Some(self.source.clone());
        self.state.targets.insert(self.target.clone(), records);
        self.directory.as_ref().map_or(Ok(()), |directory| self.state.save(directory))
    }
}

fn cluster_id(session: &Session) -> Result<String, Error> {
    session.client.fetch_cluster_id().map_err(|error| match error.to_string() {
        text if text.contains(NO_API) || text.contains(NOT_NACRE) => Error::Input(format!(
            "{text}\nNacos is not supported: it keeps no baselines, so drift cannot be detected"
        )),
        _ => error,
    })
}

/// Pairs the files with the server's configs. Skips encrypted configs and those of the AI registry.
fn pair_files_with_configs(
    session: &Session,
    group: Option<&str>,
    files: BTreeMap<Key, String>,
) -> Result<BTreeMap<Key, Item>, Error> {
    let mut items_by_key = BTreeMap::new();
    for (key, content) in files {
        let item = items_by_key.entry(key).or_insert_with_key(Item::new);
        (item.versions.file, item.content) = (Some(content::md5_hex(&content)), Some(content));
    }
    let (encrypted, configs): (Vec<_>, _) = api::list_configs(session, group)?
        .into_iter()
        .partition(|config| config.key.is_encrypted());
    if !encrypted.is_empty() {
        note(&format!("ignoring encrypted configs (cipher-*): {}", encrypted.len()));
    }
    for config in configs {
        let item = items_by_key.entry(config.key).or_insert_with_key(Item::new);
        (item.versions.server, item.config_type) = (Some(config.md5), Some(config.config_type));
    }
    let is_copy = |(key, item): &(&Key, &Item)| {
        let has_sibling = |name: &str| {
            items_by_key.contains_key(&Key { group: key.group.clone(), data_id: name.to_owned() })
        };
        item.versions.server.is_none() && content::is_backup_copy(&key.data_id, has_sibling)
    };
    for key in Vec::from_iter(items_by_key.iter().filter(is_copy).map(|(key, _)| key.clone())) {
        note(&format!("ignoring {}: it is a backup copy", names::path_of(&key)));
        items_by_key.remove(&key);
    }

    let (mut kept, mut ignored_files) = (BTreeMap::new(), 0);
    for (key, item) in items_by_key {
        match is_user_config(session, &key)? {
            true => _ = kept.insert(key, item),
            false => ignored_files += usize::from(item.content.is_some()),
        }
    }
    if ignored_files > 0 {
        note(&format!("ignoring files of the AI registry's configs: {ignored_files}"));
    }
    Ok(kept)
}

/// Whether a config belongs to users, not to the AI registry. Fetches its tags only if needed.
fn is_user_config(session: &Session, key: &Key) -> Result<bool, Error> {
    let is_user = |tags: &str| ConfigClass::new(&key.group, &key.data_id, tags).is_user();
    if is_user("") == is_user(AGENT_TAG) {
        return Ok(is_user(""));
    }
    Ok(api::get_config(session, key)?.is_none_or(|config| is_user(&config.metadata.tags)))
}

fn default_source_name(scope: &DirectoryScope, state: &SyncState) -> Result<String, Error> {
    let name = source::source_name(&scope.directory)?;
    let recorded = state.source.clone().filter(|it| it.starts_with('/') && name.starts_with('/'));
    Ok(recorded.unwrap_or(name))
}
