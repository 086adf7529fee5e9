//! A directory, its recorded state and the server's configs, side by side.

use super::directory::Directory;
use super::names;
use super::plan::{Action, Versions};
use super::state::{Record, State};
use crate::args::Scope;
use crate::client::Session;
use crate::config::api::{self, Key};
use crate::config::content;
use crate::error::Error;
use crate::output::note;
use std::collections::BTreeMap;

/// A config that has a file, exists on the server, or both.
pub struct Item {
    pub key: Key,
    pub versions: Versions,
    /// The content of the file.
    pub content: Option<String>,
    /// The type on the server.
    pub config_type: Option<String>,
    pub action: Action,
}

impl Item {
    /// Records that the file and the config both have this MD5, or do not exist.
    pub fn set_synchronized(&mut self, md5: Option<String>) {
        self.versions.record = Record { base: md5, diffed: None };
    }
}

pub struct Workspace {
    /// `None` if it does not exist.
    pub directory: Option<Directory>,
    /// Sorted by name.
    pub items: Vec<Item>,
    state: State,
    /// The cluster and the namespace.
    target: String,
    /// The records of the groups that are not selected.
    other_records: BTreeMap<String, Record>,
}

impl Workspace {
    /// Locks and reads the directory, lists the server's configs and decides on each.
    pub fn load(
        session: &Session,
        scope: &Scope,
        directory: Option<Directory>,
        decide: impl Fn(&Versions) -> Action,
    ) -> Result<Self, Error> {
        let group = scope.group.as_deref();
        let (files, state) = match &directory {
            Some(directory) => {
                directory.lock()?;
                (directory.scan(group)?, State::load(directory)?)
            }
            None => Default::default(),
        };
        let mut sides = BTreeMap::new();
        for (key, content) in files {
            sides.insert(key, (Some(content), None));
        }
        let (encrypted, configs): (Vec<_>, _) =
            api::list(session, group)?.into_iter().partition(|config| config.key.is_encrypted());
        if !encrypted.is_empty() {
            note(&format!("ignoring encrypted configs (cipher-*): {}", encrypted.len()));
        }
        for config in configs {
            sides.entry(config.key).or_default().1 = Some((config.md5, config.config_type));
        }
        let target = format!("{}/{}", session.client.cluster_id()?, session.namespace);
        let mut records = state.targets.get(&target).cloned().unwrap_or_default();
        let mut items = Vec::new();
        for (key, (content, server)) in sides {
            let (server, config_type) = server.unzip();
            let record = records.remove(&names::path(&key)).unwrap_or_default();
            let versions = Versions { file: content.as_deref().map(content::md5), server, record };
            let mut item = Item { action: decide(&versions), key, versions, content, config_type };
            if item.action == Action::Unchanged {
                item.set_synchronized(item.versions.file.clone());
            }
            items.push(item);
        }
        let prefix = group.map_or_else(String::new, |group| names::encode(group) + "/");
        records.retain(|path, _| !path.starts_with(&prefix));
        Ok(Self { directory, items, state, target, other_records: records })
    }

    /// Rejects a directory that has only been used with other clusters or namespaces, as after a
    /// forgotten `--namespace`.
    pub fn check_target(&self, remedy: &str) -> Result<(), Error> {
        if self.state.targets.is_empty() || self.state.targets.contains_key(&self.target) {
            return Ok(());
        }
        let known: Vec<_> = self.state.targets.keys().map(String::as_str).collect();
        Err(Error::Conflict(format!(
            "the directory belongs to cluster/namespace {}, not to {}; check --server and \
             --namespace, or {remedy}",
            known.join(", "),
            self.target
        )))
    }

    /// Writes the records of the items to the state file.
    pub fn save(&mut self) -> Result<(), Error> {
        let recorded = self.items.iter().filter(|item| item.versions.record != Record::default());
        let mut records = self.other_records.clone();
        records.extend(recorded.map(|item| (names::path(&item.key), item.versions.record.clone())));
        self.state.targets.insert(self.target.clone(), records);
        self.directory.as_ref().map_or(Ok(()), |directory| self.state.save(directory))
    }
}
