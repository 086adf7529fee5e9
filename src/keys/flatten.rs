//! Turns a syntax tree into dotted keys.

use crate::error::Error;
use crate::tree::{Body, MemberId, NodeId, Tree};
use crate::value::Value;
use crate::{lists, name, secrets};
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};

/// The canonical keys that activate a document, and the prefix of their value in its profile.
pub const PROFILE_KEYS: [(&str, &str); 3] = [
    ("spring.config.activate.onprofile", ""),
    ("spring.profiles", ""),
    ("spring.config.activate.oncloudplatform", "@"),
];

/// Each key holds a copy of its profile.
pub const PROFILE_BYTES_MAX: usize = 256;

/// A key with the value that takes effect. Its profile and its name identify it in a config.
#[derive(Debug)]
pub struct Key {
    /// Empty in a document that is always active.
    pub profile: String,
    /// Empty for the array at the top level of a JSON config.
    pub name: String,
    pub(crate) canonical: String,
    pub(crate) value: Value,
    pub(crate) line: usize,
    /// The line of each element, if the value is a list of maps.
    pub(crate) item_lines: Vec<usize>,
    /// Whether another name marks it as secret: that of an alias, or the one before a `value`.
    pub(crate) is_named_secret: bool,
    /// Where the value is written. Only a list with indexes in its keys has several definitions.
    pub(crate) definitions: Vec<Definition>,
    /// Earlier definitions, which would take effect if the later ones were removed.
    pub(crate) overridden: Vec<Definition>,
}

#[derive(Debug, Clone)]
pub struct Definition {
    pub name: String,
    pub document: NodeId,
    pub member: MemberId,
    /// Whether the member belongs to an anchor, and is included here.
    pub is_aliased: bool,
    /// The position of the first list index in `name`.
    index_at: Option<usize>,
}

impl Key {
    fn new(tree: &Tree<'_>, name: String, value: Value, definitions: Vec<Definition>) -> Self {
        let id = definitions[0].member;
        let member = tree.member(id);
        let previous = tree.members(id.map)[..id.index].last().map(|it| &tree[it.value].body);
        let is_named_secret = secrets::is_value_name(&member.name)
            && matches!(previous, Some(Body::Scalar { text, .. }) if secrets::is_secret_name(text));

        Self {
            profile: String::new(),
            canonical: name::canonical(&name),
            item_lines: item_lines(tree, &name, &definitions),
            name,
            value,
            line: member.line,
            is_named_secret,
            definitions,
            overridden: Vec::new(),
        }
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.profile == other.profile && self.name == other.name
    }

    pub(crate) fn selects_profile(&self) -> bool {
        is_profile_key(&self.canonical) && !self.profile.is_empty()
    }
}

fn item_lines(tree: &Tree<'_>, list: &str, definitions: &[Definition]) -> Vec<usize> {
    let mut lines = BTreeMap::new();
    for definition in definitions {
        let member = tree.member(definition.member);
        let Some(index) = name::index(name::split_first(&definition.name[list.len()..]).0) else {
            let line = |item: &NodeId| tree.members(*item).first().unwrap_or(member).line;
            return tree.items(member.value).iter().map(line).collect();
        };
        lines.entry(index).or_insert(member.line);
    }
    lines.into_values().collect()
}

pub fn is_profile_key(canonical: &str) -> bool {
    PROFILE_KEYS.iter().any(|(name, _)| *name == canonical)
}

/// Returns the keys, and the profile of each document. Skips the paths that are not `wanted`.
pub fn flatten(
    tree: &Tree<'_>,
    wanted: &dyn Fn(&str) -> bool,
) -> Result<(Vec<Key>, Vec<String>), Error> {
    let mut keys: Vec<Key> = Vec::new();
    let mut profiles = Vec::new();
    let mut positions: HashMap<_, usize> = HashMap::new();
    let aliased_secrets = secrets::aliased_secrets(tree);

    for &document in &tree.documents {
        let mut walk = Walk { tree, wanted, document, path: String::new(), found: Vec::new() };
        walk.visit(document, false, None);
        let found = group_lists(tree, walk.found);
        let profile = profile_of(&found);
        if profile.len() > PROFILE_BYTES_MAX {
            return Err(Error::TooLarge);
        }

        for mut key in found {
            key.profile.clone_from(&profile);
            key.is_named_secret |= !aliased_secrets.is_empty()
                && key.value.leaves("").iter().any(|leaf| aliased_secrets.contains(leaf.text));

            match positions.entry((profile.clone(), key.name.clone())) {
                Entry::Vacant(entry) => {
                    entry.insert(keys.len());
                    keys.push(key);
                }
                Entry::Occupied(entry) => {
                    let earlier = &mut keys[*entry.get()];
                    key.overridden = std::mem::take(&mut earlier.overridden);
                    key.overridden.append(&mut earlier.definitions);
                    *earlier = key;
                }
            }
        }
        profiles.push(profile);
    }
    Ok((keys, profiles))
}

struct Walk<'t, 'a> {
    tree: &'t Tree<'a>,
    wanted: &'t dyn Fn(&str) -> bool,
    document: NodeId,
    path: String,
    found: Vec<Definition>,
}

impl Walk<'_, '_> {
    fn visit(&mut self, map: NodeId, is_aliased: bool, index_at: Option<usize>) {
        let length = self.path.len();
        for id in self.tree.effective_members(map) {
            let member = self.tree.member(id);
            self.path.truncate(length);
            name::push(&mut self.path, &member.name);

            let start = self.path.len() - member.name.len();
            let index_at = index_at.or_else(|| Some(start + lists::index_position(&member.name)?));
            if !(self.wanted)(&self.path[..index_at.unwrap_or(self.path.len())]) {
                continue;
            }

            let is_aliased = is_aliased || id.map != map;
            let value = self.tree.resolve(member.value);
            if self.tree.is_map(value) {
                self.visit(value, is_aliased || value != member.value, index_at);
            } else {
                let name = self.path.clone();
                let document = self.document;
                self.found.push(Definition { name, document, member: id, is_aliased, index_at });
            }
        }
    }
}

/// Makes one key of each definition, or of all definitions of one list.
fn group_lists(tree: &Tree<'_>, found: Vec<Definition>) -> Vec<Key> {
    let value_of = |it: &Definition| tree.value(tree.member(it.member).value);
    let single = |it: Definition| Key::new(tree, it.name.clone(), value_of(&it), vec![it]);

    let mut keys = Vec::new();
    let mut indexed: BTreeMap<String, (usize, Vec<Definition>)> = BTreeMap::new();
    for (order, definition) in found.into_iter().enumerate() {
        match definition.index_at {
            None => keys.push((order, single(definition))),
            Some(at) => {
                let list = indexed.entry(definition.name[..at].to_owned());
                list.or_insert((order, Vec::new())).1.push(definition);
            }
        }
    }

    let names = keys.iter().map(|(_, key)| &key.name);
    let taken: HashSet<_> = names.filter(|name| indexed.contains_key(*name)).cloned().collect();
    for (name, (order, definitions)) in indexed {
        let values = Vec::from_iter(definitions.iter().map(value_of));
        let parts =
            Vec::from_iter(definitions.iter().map(|it| &it.name[name.len()..]).zip(&values));
        match lists::assemble(&parts).filter(|_| !taken.contains(&name)) {
            Some(list) => keys.push((order, Key::new(tree, name, list, definitions))),
            None => keys.extend(definitions.into_iter().map(|it| (order, single(it)))),
        }
    }

    keys.sort_by_key(|(order, _)| *order);
    keys.into_iter().map(|(_, key)| key).collect()
}

fn profile_of(keys: &[Key]) -> String {
    let mut profile = String::new();
    for (name, prefix) in PROFILE_KEYS {
        let Some(key) = keys.iter().rfind(|key| key.canonical == name) else { continue };
        let leaves = key.value.leaves("");
        let names = leaves.iter().flat_map(|leaf| leaf.text.split(',')).map(str::trim);
        profile += prefix;
        profile += &Vec::from_iter(names).join(",");
    }
    profile
}
