//! Sets, copies and removes the items of a list, and their fields.

use crate::config::Config;
use crate::elements::{self, Pairs};
use crate::error::Error;
use crate::name;
use crate::part::{Part, Resolved, selector};
use crate::profiles::StandIns;
use crate::scalar::Kind;
use crate::tree::Format;
use crate::value::Value;
use crate::write::{NewKey, PartEdit, Writer};
use nacre_messages::keys::KeyEdit;
use std::collections::BTreeMap;

impl Config<'_> {
    /// Orders and renames removals, so that each index keeps the meaning that it has in this text.
    pub fn order_removals(&self, removals: &[KeyEdit]) -> Vec<KeyEdit> {
        let mut in_lists = BTreeMap::new();
        let mut others = Vec::new();
        for removal in removals {
            let Some(Part { steps, path, .. }) = self.find_part(&removal.profile, &removal.key)
            else {
                others.push(removal.clone());
                continue;
            };
            let by_index = KeyEdit { key: path.clone(), ..removal.clone() };
            in_lists.insert((steps, path, &removal.profile), by_index);
        }
        in_lists.into_values().rev().chain(others).collect()
    }

    pub(crate) fn set_part(&self, at: &Resolved<'_, '_>, value: &Value) -> Result<String, Error> {
        let part = at.last();
        if at.rest.is_empty() {
            return self.edit_part(part, PartEdit::Set(value));
        }
        let Some(items) = part.value.as_list() else {
            return self.add_field(part, at.rest.trim_start_matches('.'), value);
        };

        // Only a whole item is added, so that a mistyped ID does not create half a route.
        let (segment, rest) = name::split_first(at.rest);
        let is_new_item = match selector(segment) {
            Some((field, text)) => elements::member(value, field).is_some_and(|it| it.1 == text),
            None => name::index(segment) == Some(items.len()),
        };
        if !is_new_item || !rest.is_empty() {
            return Err(Error::NoElement);
        }
        self.edit_part(part, PartEdit::Insert(items.len(), value))
    }

    fn add_field(&self, element: &Part<'_>, new: &str, value: &Value) -> Result<String, Error> {
        if !matches!(element.value, Value::Map(_)) {
            return Err(Error::Section(element.path.clone()));
        }
        if name::segments(new).any(|it| selector(it).is_some()) {
            return Err(Error::NoElement);
        }
        if !name::is_valid(new) {
            return Err(Error::InvalidKey);
        }

        for field in element.fields() {
            let old = field.name_in(element);
            if name::collides(old, new) {
                return Err(Error::Collision(field.path));
            }
            if name::is_within(new, old) && field.value.kind() == Kind::Null {
                let below = Vec::from_iter(name::segments(new).skip(name::segments(old).count()));
                let section = Value::Map(vec![(name::join(&below), value.clone())]);
                return self.edit_part(&field, PartEdit::Set(&section));
            }
            if name::is_within(new, old) || name::is_within(old, new) {
                return Err(Error::Section(field.path));
            }
        }

        // The first item of a list that the element lacks.
        match new.strip_suffix("[0]") {
            Some(list) => self.add_field(element, list, &Value::List(vec![value.clone()])),
            None => self.edit_part(element, PartEdit::Add(new, value)),
        }
    }

    /// Copies a part of the source's list to its counterpart here, whatever index that has.
    pub(crate) fn copy_part(
        &self,
        source: &Config<'_>,
        from: &Resolved<'_, '_>,
    ) -> Result<String, Error> {
        let copied = from.existing()?;
        let key = copied.key;
        let value = self.convert(source, copied.value, None);
        let alone = Value::List(vec![value.clone()]);

        let mut here = match StandIns::new(self).counterpart(key, source) {
            // Other profiles use that list too, so this one gets a list of its own.
            Some(shared) if !key.profile.is_empty() && shared.profile != key.profile => {
                let text = self.insert_copy(source, key, &shared.value)?;
                let with_list = self.reread(&text)?;
                with_list.counterpart(key, source).ok_or(Error::Layout)?;
                return with_list.copy_part(source, from);
            }
            Some(list) => Part::whole(list),
            None if from.parts.len() == 2 => return self.insert_copy(source, key, &alone),
            None => return Err(Error::NoElement),
        };

        for (depth, (outer, inner)) in from.parts.iter().zip(&from.parts[1..]).enumerate() {
            let steps_left = from.parts.len() - depth - 2;
            let Value::List(new) = outer.value else {
                let name = inner.name_in(outer);
                here = match (here.field(name)?, steps_left) {
                    (Some(field), _) => field,
                    (None, 0) => return self.add_field(&here, name, &value),
                    (None, 1) => return self.add_field(&here, name, &alone),
                    (None, _) => return Err(Error::NoElement),
                };
                continue;
            };

            let old = here.value.as_list().ok_or_else(|| Error::Section(here.path.clone()))?;
            let pairs = Pairs::new(old, new, elements::identifier([old, new]).as_deref());
            let at = inner.steps[outer.steps.len()];
            here = match pairs.old_positions[at] {
                _ if pairs.uncertain.contains(&at) => return Err(Error::Counterpart),
                Some(old) => here.item(old),
                None if steps_left > 0 => return Err(Error::NoElement),
                None => {
                    return self
                        .edit_part(&here, PartEdit::Insert(pairs.insertion_point(at), &value));
                }
            };
        }

        let value = self.convert(source, copied.value, here.value.as_scalar());
        self.edit_part(&here, PartEdit::Set(&value))
    }

    pub(crate) fn edit_part(&self, part: &Part<'_>, edit: PartEdit<'_>) -> Result<String, Error> {
        let key = part.key;
        if key.selects_profile() {
            return Err(Error::ProfileKey);
        }
        if key.definitions.iter().any(|it| it.is_aliased) {
            return Err(Error::Alias);
        }
        self.check_one_spelling(key)?;

        let mut expected = key.value.clone();
        apply(&mut expected, &part.steps, edit);
        if self.format() != Format::Properties && key.definitions[0].name != key.name {
            // The items are separate members, such as `routes[0]:` in YAML.
            return self.update(key, &expected);
        }

        let new = NewKey { name: &key.name, value: &expected, joined: Vec::new() };
        let write = |writer: &mut Writer<'_, '_>| writer.edit_part(part, edit, &expected);
        self.write_checked(&key.profile, &new, &write, &|it| it.is_same(key))
    }
}

fn apply(value: &mut Value, steps: &[usize], edit: PartEdit<'_>) {
    match (value, steps, edit) {
        (Value::List(items), [at], PartEdit::Remove) => drop(items.remove(*at)),
        (Value::Map(members), [at], PartEdit::Remove) => drop(members.remove(*at)),
        (Value::List(items), [at, rest @ ..], _) => apply(&mut items[*at], rest, edit),
        (Value::Map(members), [at, rest @ ..], _) => apply(&mut members[*at].1, rest, edit),
        (Value::Map(members), _, PartEdit::Add(name, new)) => {
            members.push((name.to_owned(), new.clone()));
        }
        (Value::List(items), _, PartEdit::Insert(at, new)) => items.insert(at, new.clone()),
        (empty, _, PartEdit::Insert(_, new)) => *empty = Value::List(vec![new.clone()]),
        (old, _, PartEdit::Set(new)) => *old = new.clone(),
        _ => unreachable!("the steps were taken in this value"),
    }
}
