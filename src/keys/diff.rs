//! The differences between two configs: by key, and inside lists by element.

use crate::config::{Config, SPELLINGS_MAX};
use crate::elements::{self, Pairs};
use crate::flatten::Key;
use crate::name;
use crate::part::Part;
use crate::profiles::{StandIns, is_overridden};
use crate::report::Masking;
use crate::scalar::Kind;
use crate::tree::Format;
use crate::value::Value;
use nacre_messages::keys::{KeyChange, KeyItems};
use std::collections::{BTreeSet, HashMap};

/// Lists the added, then the removed, then the changed keys and elements.
///
/// Values are equal if Spring receives the same text. Between JSON files, types count too.
pub fn changes(before: &Config<'_>, after: &Config<'_>, masking: Masking) -> Vec<KeyChange> {
    compare_configs(before, after, None, masking)
}

/// Like [`changes`], for two environments. The target does not lack a key that its applications
/// receive from another of its documents.
pub fn differences(target: &Config<'_>, source: &Config<'_>, masking: Masking) -> Vec<KeyChange> {
    compare_configs(target, source, Some(&StandIns::new(target)), masking)
}

/// Like [`changes`], for one key, section or part of a list, in all profiles.
pub fn changes_of(
    name: &str,
    before: &Config<'_>,
    after: &Config<'_>,
    masking: Masking,
) -> Vec<KeyChange> {
    let mut diff = Diff::new(before, after, masking);
    let mut is_in_list = false;
    for profile in BTreeSet::from_iter([before.profiles(), after.profiles()].concat()) {
        let old = before.find_part(&profile, name);
        let new = after.find_part(&profile, name);
        is_in_list |= old.is_some() || new.is_some();
        diff.compare(name, old.as_ref(), new.as_ref());
    }
    if is_in_list {
        return diff.changes;
    }

    let mut all = changes(before, after, masking);
    all.retain(|change| name::is_within(&change.key, name));
    all
}

fn compare_configs(
    before: &Config<'_>,
    after: &Config<'_>,
    stand_ins: Option<&StandIns<'_>>,
    masking: Masking,
) -> Vec<KeyChange> {
    let mut diff = Diff::new(before, after, masking);
    for key in after.keys() {
        let old = stand_ins
            .map_or_else(|| before.counterpart(key, after), |it| it.counterpart(key, after));
        if let Some(old) =
            old.filter(|old| is_overridden(key, old, after) && !old.value.equals(&key.value, false))
        {
            // The elements of this default are not meant for that profile.
            diff.add(&key.name, [Some(&Part::whole(old)), Some(&Part::whole(key))], None);
        } else if old.is_some() || !is_filled_section(key, before) {
            diff.compare(&key.name, old.map(Part::whole).as_ref(), Some(&Part::whole(key)));
        }
    }
    for key in before.keys().iter().filter(|key| after.counterpart(key, before).is_none()) {
        diff.compare(&key.name, Some(&Part::whole(key)), None);
    }

    diff.changes.sort_by_key(|change| (change.before.is_some(), change.after.is_some()));
    diff.changes
}

/// A name without a value is not missing from a config that has keys below it.
fn is_filled_section(key: &Key, other: &Config<'_>) -> bool {
    key.value.kind() == Kind::Null && other.has_keys_below(key)
}

/// A gateway's filter either names or numbers its arguments, so the two forms must not be merged.
fn has_numbered_arguments(element: &Part<'_>) -> bool {
    element.fields().iter().any(|field| field.path.ends_with("._genkey_0"))
}

struct Diff {
    masking: Masking,
    with_types: bool,
    changes: Vec<KeyChange>,
}

impl Diff {
    fn new(before: &Config<'_>, after: &Config<'_>, masking: Masking) -> Self {
        let with_types = before.format() == Format::Json && after.format() == Format::Json;
        Self { masking, with_types, changes: Vec::new() }
    }

    fn compare(&mut self, name: &str, old: Option<&Part<'_>>, new: Option<&Part<'_>>) {
        let Some((old, new)) = old.zip(new) else { return self.add(name, [old, new], None) };
        if old.value.equals(new.value, self.with_types) {
            return;
        }

        let count = self.changes.len();
        if let (Value::Map(_), Value::Map(_)) = (old.value, new.value)
            && has_numbered_arguments(old) == has_numbered_arguments(new)
        {
            self.compare_fields(name, old, new);
        } else if old.value.as_list().is_some() && new.value.as_list().is_some() {
            self.compare_lists(name, old, new);
        }
        if self.changes.len() == count {
            self.add(name, [Some(old), Some(new)], None);
        }
    }

    fn compare_lists(&mut self, name: &str, old: &Part<'_>, new: &Part<'_>) {
        let identifier = elements::identifier([old.items(), new.items()]);
        let pairs = Pairs::new(old.items(), new.items(), identifier.as_deref());
        let mut items = KeyItems { is_reordered: pairs.is_reordered(), ..KeyItems::default() };

        if let Some(identifier) = &identifier {
            let [old_names, new_names] =
                [old, new].map(|it| it.element_names(name, identifier, self.masking.is_encrypted));
            for (at, counterpart) in pairs.old_positions.iter().enumerate() {
                let counterpart = counterpart.map(|it| old.item(it));
                self.compare(&new_names[at], counterpart.as_ref(), Some(&new.item(at)));
            }
            for at in pairs.removed() {
                self.compare(&old_names[at], Some(&old.item(at)), None);
            }
        } else {
            items.added = pairs.added().map(|at| self.masking.value(&new.item(at))).collect();
            items.removed = pairs.removed().map(|at| self.masking.value(&old.item(at))).collect();
        }

        if items != KeyItems::default() {
            self.add(name, [Some(old), Some(new)], Some(items));
        }
    }

    fn compare_fields(&mut self, name: &str, old: &Part<'_>, new: &Part<'_>) {
        let mut unpaired: HashMap<_, Vec<_>> = HashMap::new();
        for field in old.fields() {
            unpaired.entry(name::canonical(field.name_in(old))).or_default().push(field);
        }

        for field in new.fields() {
            let wanted = field.name_in(new);
            let counterpart = unpaired.get_mut(&name::canonical(wanted)).and_then(|spellings| {
                let mut names = spellings.iter().take(SPELLINGS_MAX).map(|it| it.name_in(old));
                let exact = names.clone().position(|it| it == wanted);
                let at = exact.or_else(|| names.position(|it| name::is_same(it, wanted)))?;
                Some(spellings.swap_remove(at))
            });
            if counterpart.is_some() || field.value.kind() != Kind::Null {
                self.compare(&name::join(&[name, wanted]), counterpart.as_ref(), Some(&field));
            }
        }

        let mut removed = Vec::from_iter(unpaired.into_values().flatten());
        removed.sort_by(|left, right| left.steps.cmp(&right.steps));
        for field in removed {
            self.compare(&name::join(&[name, field.name_in(old)]), Some(&field), None);
        }
    }

    fn add(&mut self, name: &str, [old, new]: [Option<&Part<'_>>; 2], items: Option<KeyItems>) {
        let Some(part) = new.or(old) else { return };
        let secrets = |part: &Part<'_>| part.mask(self.masking.is_encrypted).1;

        self.changes.push(KeyChange {
            profile: part.key.profile.clone(),
            key: name.to_owned(),
            before: old.map(|it| self.masking.value(it)),
            after: new.map(|it| self.masking.value(it)),
            secret_changed: old.zip(new).is_some_and(|(old, new)| secrets(old) != secrets(new)),
            list: (!part.steps.is_empty()).then(|| part.key.name.clone()),
            items,
        });
    }
}
