//! The configs of a dump, an archive or a directory, as they are read for an import.

use super::configs::{Config, Name};
use super::side::Namespace;
use nacre_admin::archive::{self, ArchiveError, UnpackedArchive};
use nacre_remote::import::{Source, SourceKind, SourceNamespace};
use nacre_remote::plan::NamespaceDetails;
use nacre_remote::type_by_extension;
use std::collections::{BTreeMap, BTreeSet};

/// What an exported zip file, an SQL dump or a directory contains.
#[derive(Debug, Default)]
pub struct ConfigFile {
    /// The namespaces that the file describes, by ID. Its configs may be in others too.
    pub(crate) namespaces: BTreeMap<String, Namespace>,
    pub(crate) configs: BTreeMap<Name, Config>,
    /// What is left out by design, each with the reason.
    pub(crate) skipped: Vec<String>,
    /// What could not be read, which makes the import incomplete.
    pub(crate) failures: Vec<String>,
    /// The configs whose content differs from the checksum that the file has for it.
    pub(crate) mismatches: BTreeSet<Name>,
    /// The namespaces of the configs are the user's words, so none is created.
    pub(crate) has_typed_namespace: bool,
    /// Contents are as a server stores them, with the keys of encrypted ones.
    pub(crate) has_stored_forms: bool,
}

impl ConfigFile {
    /// The groups of the configs.
    pub fn groups(&self) -> BTreeSet<&str> {
        self.configs.keys().map(|name| &*name.group).collect()
    }

    /// Keeps only these namespaces, unless there are none. If all configs are in one namespace, a
    /// single ID names their target instead. Fails if the file lacks a namespace.
    pub fn select(&mut self, ids: &[String]) -> Result<(), String> {
        let used = BTreeSet::from_iter(self.configs.keys().map(|it| it.namespace.clone()));
        let is_known = |id: &&String| used.contains(*id) || self.namespaces.contains_key(*id);

        match (ids, ids.iter().find(|id| !is_known(id))) {
            ([], _) => return Ok(()),
            ([target], unknown) if used.len() == 1 => {
                self.has_typed_namespace = unknown.is_some();
                let moved = |name| Name { namespace: target.clone(), ..name };
                let configs = std::mem::take(&mut self.configs).into_iter();
                self.configs = configs.map(|(name, config)| (moved(name), config)).collect();
                self.mismatches =
                    std::mem::take(&mut self.mismatches).into_iter().map(moved).collect();
            }
            (_, Some(id)) => {
                let available = Vec::from_iter(used).join(", ");
                return Err(format!("the dump has no namespace {id}; available: {available}"));
            }
            _ => self.configs.retain(|name, _| ids.contains(&name.namespace)),
        }
        self.mismatches.retain(|name| ids.contains(&name.namespace));
        self.namespaces.retain(|id, _| ids.contains(id));
        Ok(())
    }

    pub fn into_source(self, kind: SourceKind) -> Source {
        let described =
            self.namespaces.into_values().map(|Namespace { id, name, description, .. }| {
                let name = if name.is_empty() { id.clone() } else { name };
                let details = Some(NamespaceDetails { name, description });
                (id, SourceNamespace { details, ..SourceNamespace::default() })
            });
        let mut namespaces = BTreeMap::from_iter(described);

        for (name, config) in self.configs {
            let key = name.key();
            let namespace = namespaces.entry(name.namespace).or_insert_with_key(|id| {
                let details = NamespaceDetails { name: id.clone(), description: String::new() };
                let details = (!self.has_typed_namespace).then_some(details);
                SourceNamespace { details, ..SourceNamespace::default() }
            });
            namespace.configs.insert(key, config.into_incoming(self.has_stored_forms));
        }

        let mismatches = self.mismatches.iter().map(|name| format!("config {name}")).collect();
        Source { kind, namespaces, skipped: self.skipped, failures: self.failures, mismatches }
    }

    /// Reads an exported zip file.
    ///
    /// # Errors
    /// Fails if the data is not a zip file, is too large, or has unreadable metadata.
    pub fn from_archive(bytes: &[u8], namespace: &str) -> Result<Self, ArchiveError> {
        Ok(Self::from_unpacked(archive::unpack(bytes, true)?, namespace))
    }

    pub(crate) fn from_unpacked(unpacked: UnpackedArchive, namespace: &str) -> Self {
        let named = |item: archive::Item| {
            let name =
                Name { namespace: namespace.to_owned(), group: item.group, data_id: item.data_id };
            let config = Config {
                content: item.content,
                kind: item.config_type,
                app_name: item.app_name,
                tags: item.tags,
                description: item.description,
                ..Config::default()
            };
            (name, config)
        };
        let mut file = Self {
            configs: unpacked.items.into_iter().map(named).collect(),
            has_typed_namespace: true,
            ..Self::default()
        };

        for entry in unpacked.unrecognized {
            let is_hidden = entry.name.split('/').any(|it| it.starts_with('.') || it == "__MACOSX");
            let is_config = !is_hidden && type_by_extension(&entry.name) != "text"
                || entry.missing_from == Some(archive::MissingPart::File);
            let lines = if is_config { &mut file.failures } else { &mut file.skipped };
            lines.push(format!("{}: {}", entry.name, entry.reason));
        }
        file
    }
}
