//! A parsed config, and the lookup of its keys.

use crate::error::Error;
use crate::flatten::{Key, flatten};
use crate::tree::{Format, NodeId, Tree};
use crate::{name, read};
use std::collections::HashSet;

/// Limits the spellings of one key that are compared, so that a lookup takes bounded time.
pub const SPELLINGS_MAX: usize = 16;

pub struct Config<'a> {
    pub(crate) tree: Tree<'a>,
    /// Empty if unknown.
    pub(crate) namespace: &'a str,
    keys: Vec<Key>,
    /// The profile of each document.
    profiles: Vec<String>,
    /// The positions of the keys, sorted by `sort_key`.
    sorted: Vec<usize>,
}

fn sort_key(key: &Key) -> (&str, &str, &str) {
    (&key.profile, &key.canonical, &key.name)
}

impl<'a> Config<'a> {
    /// Reads a text, in bounded time and memory. An empty text has no keys in any format.
    pub fn parse(format: Format, text: &'a str) -> Result<Self, Error> {
        Self::parse_paths(format, text, &|_| true)
    }

    pub(crate) fn parse_paths(
        format: Format,
        text: &'a str,
        wanted: &dyn Fn(&str) -> bool,
    ) -> Result<Self, Error> {
        let tree = read::parse(format, text)?;
        let (keys, profiles) = flatten(&tree, wanted)?;

        let mut sorted = Vec::from_iter(0..keys.len());
        sorted.sort_unstable_by_key(|at| sort_key(&keys[*at]));
        Ok(Self { tree, namespace: "", keys, profiles, sorted })
    }

    /// Names the config's namespace. A profile of the same name counts as the active one.
    pub fn in_namespace(self, namespace: &'a str) -> Self {
        Self { namespace, ..self }
    }

    pub fn format(&self) -> Format {
        self.tree.format
    }

    /// The keys, in the order of the text.
    pub fn keys(&self) -> &[Key] {
        &self.keys
    }

    /// The distinct profiles of the documents.
    pub fn profiles(&self) -> Vec<String> {
        let mut seen = HashSet::new();
        self.profiles.iter().filter(|it| seen.insert(*it)).cloned().collect()
    }

    pub(crate) fn documents(&self, profile: &str) -> Vec<NodeId> {
        let all = self.tree.documents.iter().zip(&self.profiles);
        all.filter(|(_, it)| *it == profile).map(|(root, _)| *root).collect()
    }

    /// Finds a key by its name, or else by another spelling of it.
    pub fn find(&self, profile: &str, name: &str) -> Option<&Key> {
        let canonical = name::canonical(name);
        let exact = self.lookup((profile, &canonical, name));
        exact.or_else(|| {
            self.spellings(profile, &canonical).into_iter().find(|it| name::is_same(&it.name, name))
        })
    }

    /// Finds the key that has exactly the profile and the name of another config's key.
    pub(crate) fn same_key(&self, key: &Key) -> Option<&Key> {
        self.lookup(sort_key(key))
    }

    /// Finds the key that corresponds to a key of `other`. Spellings that both have stay apart.
    pub(crate) fn counterpart(&self, key: &Key, other: &Config<'_>) -> Option<&Key> {
        let is_unpaired = |it: &&Key| other.same_key(it).is_none();
        let respelled = || {
            let mut spellings = self.spellings(&key.profile, &key.canonical).into_iter();
            spellings.find(|it| is_unpaired(it) && name::is_same(&it.name, &key.name))
        };
        let in_brackets = || {
            let names = name::bracket_variants(&key.name);
            names
                .filter_map(|it| self.lookup((&key.profile, &name::canonical(&it), &it)))
                .find(is_unpaired)
        };
        self.same_key(key).or_else(respelled).or_else(in_brackets)
    }

    pub(crate) fn spellings(&self, profile: &str, canonical: &str) -> Vec<&Key> {
        let keys = self.keys_from((profile, canonical, "")).take(SPELLINGS_MAX);
        keys.take_while(|key| key.profile == profile && key.canonical == canonical).collect()
    }

    pub(crate) fn has_keys_below(&self, key: &Key) -> bool {
        let prefix = format!("{}.", key.canonical);
        let first = self.keys_from((&key.profile, &prefix, "")).next();
        first.is_some_and(|it| it.profile == key.profile && it.canonical.starts_with(&prefix))
    }

    fn lookup(&self, wanted: (&str, &str, &str)) -> Option<&Key> {
        self.keys_from(wanted).next().filter(|key| sort_key(key) == wanted)
    }

    fn keys_from(&self, first: (&str, &str, &str)) -> impl Iterator<Item = &Key> + use<'_> {
        let keys = &self.keys;
        let start = self.sorted.partition_point(|at| sort_key(&keys[*at]) < first);
        self.sorted[start..].iter().map(move |at| &keys[*at])
    }
}
