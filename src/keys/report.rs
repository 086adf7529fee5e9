//! Describes keys, differences and errors as messages. Values leave the crate only here.

use crate::config::Config;
use crate::error::Error;
use crate::flatten::Key;
use crate::scalar::Kind;
use crate::tree::Format;
use crate::{secrets, text};
use nacre_messages::keys::{KeyChange, KeyDiff, KeyEntry, KeyProblem, KeyValue};
use std::collections::{BTreeMap, HashMap};

/// Whether a data ID selects an encryption plugin.
pub fn is_encrypted(data_id: &str) -> bool {
    data_id.starts_with("cipher-")
}

/// How values are presented. The default masks secrets.
#[derive(Debug, Clone, Copy, Default)]
pub struct Masking {
    pub shows_secrets: bool,
    /// Every value of an encrypted config is a secret.
    pub is_encrypted: bool,
}

impl Masking {
    /// Returns the masked text, and the secrets that it hides.
    fn mask(self, key: &Key) -> (String, Vec<String>) {
        let mut hidden = Vec::new();
        let is_secret = self.is_encrypted || key.is_named_secret;
        let masked = secrets::mask(&key.name, &key.value, is_secret, &mut hidden);
        (masked.display(), hidden)
    }

    fn secrets_differ(self, old: &Key, new: &Key) -> bool {
        self.mask(old).1 != self.mask(new).1
    }

    fn value(self, key: &Key) -> KeyValue {
        let text = key.value.display();
        let masked = Some(self.mask(key).0).filter(|masked| *masked != text);
        let kind = match key.value.kind() {
            Kind::String => "string",
            Kind::Number => "number",
            Kind::Boolean => "boolean",
            Kind::Null => "null",
            Kind::List => "list",
        };

        KeyValue {
            text: masked.clone().filter(|_| !self.shows_secrets).unwrap_or(text),
            masked,
            kind: kind.to_owned(),
            line: key.line,
        }
    }
}

pub fn entry(key: &Key, masking: Masking) -> KeyEntry {
    KeyEntry { profile: key.profile.clone(), key: key.name.clone(), value: masking.value(key) }
}

/// Lists the added, then the removed, then the changed keys.
///
/// Values are equal if Spring receives the same text. Between JSON files, types count too.
pub fn changes(before: &Config<'_>, after: &Config<'_>, masking: Masking) -> Vec<KeyChange> {
    let with_types = before.format() == Format::Json && after.format() == Format::Json;
    let change = |key: &Key, old: Option<&Key>, new: Option<&Key>| KeyChange {
        profile: key.profile.clone(),
        key: key.name.clone(),
        before: old.map(|it| masking.value(it)),
        after: new.map(|it| masking.value(it)),
        secret_changed: old.zip(new).is_some_and(|(old, new)| masking.secrets_differ(old, new)),
    };

    let mut added = Vec::new();
    let mut changed = Vec::new();
    for key in after.keys() {
        match before.counterpart(key, after) {
            None if is_filled_section(key, before) => {}
            None => added.push(change(key, None, Some(key))),
            Some(old) if old.value.equals(&key.value, with_types) => {}
            old => changed.push(change(key, old, Some(key))),
        }
    }

    let removed = before.keys().iter().filter(|key| after.counterpart(key, before).is_none());
    added.into_iter().chain(removed.map(|it| change(it, Some(it), None))).chain(changed).collect()
}

/// Like [`changes`], for two environments. A profile does not lack a key that it receives from
/// another document, because a copy would override the target's own value.
pub fn differences(target: &Config<'_>, source: &Config<'_>, masking: Masking) -> Vec<KeyChange> {
    let mut by_profile = HashMap::new();
    for key in target.keys() {
        by_profile.extend(profile_names(&key.profile).map(|name| ((name, &key.canonical), key)));
    }

    let mut all = changes(target, source, masking);
    all.retain_mut(|change| {
        let is_candidate = change.before.is_none() && !change.profile.is_empty();
        let key = source
            .find(&change.profile, &change.key)
            .filter(|it| is_candidate && !it.selects_profile());
        let Some(key) = key else { return true };

        let mut names = profile_names(&key.profile).chain([""]);
        let inherited = names.find_map(|name| by_profile.get(&(name, &key.canonical)));
        change.before = inherited.map(|it| masking.value(it));
        change.secret_changed = inherited.is_some_and(|it| masking.secrets_differ(it, key));
        inherited.is_none_or(|it| !it.value.equals(&key.value, false))
    });
    all.sort_by_key(|change| (change.before.is_some(), change.after.is_some()));
    all
}

/// The names in a profile expression. A negation may apply to any profile, as the empty name does.
fn profile_names(profile: &str) -> impl Iterator<Item = &str> {
    const NAMES_MAX: usize = 16;
    let names = profile.split([',', '|', '&', '@']).map(|it| it.trim_matches([' ', '(', ')']));
    names.map(|name| if name.starts_with('!') { "" } else { name }).take(NAMES_MAX)
}

/// A name without a value is not missing from a config that has keys below it.
fn is_filled_section(key: &Key, other: &Config<'_>) -> bool {
    key.value.kind() == Kind::Null && other.has_keys_below(key)
}

/// Whether two configs have equal keys, or equal texts if one has no keys.
pub fn is_equal(diff: &KeyDiff) -> bool {
    let is_text = diff.before.problem.is_some() || diff.after.problem.is_some();
    diff.before.exists == diff.after.exists
        && diff.changes.is_empty()
        && (diff.same_text || !is_text)
}

/// The text of a config with its secrets masked. It is for display, and may not parse.
pub fn masked_text(config: &Config<'_>, is_encrypted: bool) -> String {
    let tree = &config.tree;
    let mut masks = BTreeMap::new();
    for key in config.keys() {
        for definition in key.definitions.iter().chain(&key.overridden) {
            let node = tree.member(definition.member).value;
            let value = tree.value(node);
            // Only the whole list shows whether an item's `name` marks its `value` as secret.
            let is_item_value = definition.name != key.name && definition.name.ends_with(".value");
            let is_secret = is_encrypted || key.is_named_secret || is_item_value;
            let masked =
                secrets::mask(&definition.name, &value, is_secret, &mut Vec::new()).display();
            if masked != value.display() {
                masks.insert(node, (tree[node].span.clone(), masked));
            }
        }
    }
    text::apply(tree.text, masks.into_values().collect())
}

/// Masks the secrets that can be recognized in one line of any format.
pub fn masked_line(line: &str, is_encrypted: bool) -> String {
    match is_encrypted {
        true => secrets::MASK.to_owned(),
        false => secrets::mask_inside(line, &mut Vec::new()).unwrap_or_else(|| line.to_owned()),
    }
}

/// Describes an error of a whole config, or of the edit of `key`.
pub fn problem(error: &Error, key: Option<&str>) -> KeyProblem {
    use Error::{Ambiguous, DuplicateKey, InsideList, IsSection, OtherKey, Section, Syntax};

    let (line, other_key) = match error {
        Syntax(line) | DuplicateKey(line) => (Some(*line), None),
        OtherKey(key) | Section(key) | IsSection(key) | InsideList(key) | Ambiguous(key) => {
            (None, Some(key.clone()))
        }
        _ => (None, None),
    };
    let code = error.code().to_owned();
    KeyProblem { code, text: error.to_string(), line, key: key.map(str::to_owned), other_key }
}
