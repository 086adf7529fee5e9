//! A key, or something inside its list, such as `routes[id=orders].uri` or `hosts[0]`.

use crate::config::Config;
use crate::error::Error;
use crate::flatten::Key;
use crate::value::Value;
use crate::{elements, name, secrets};
use std::collections::HashMap;

/// An element whose name would be longer is named by its index.
const NAME_BYTES_MAX: usize = 256;

#[derive(Clone)]
pub struct Part<'k> {
    pub key: &'k Key,
    pub value: &'k Value,
    /// The positions of the items and members that lead here from the key's value.
    pub steps: Vec<usize>,
    /// The name as Spring has it, with indexes.
    pub path: String,
    /// The name without indexes, which decides about masks.
    field_path: String,
    is_named_secret: bool,
}

/// How far a name leads into a list.
pub struct Resolved<'k, 'n> {
    /// The key, and then each item and each field on the way.
    pub parts: Vec<Part<'k>>,
    /// The end of the name, which does not exist.
    pub rest: &'n str,
}

impl<'k> Resolved<'k, '_> {
    pub fn last(&self) -> &Part<'k> {
        self.parts.last().expect("the first part is the key")
    }

    pub fn existing(&self) -> Result<&Part<'k>, Error> {
        if self.rest.is_empty() { Ok(self.last()) } else { Err(Error::NoKey) }
    }
}

/// Splits `[id=orders]` into its field and its text.
pub fn selector(segment: &str) -> Option<(&str, &str)> {
    name::in_brackets(segment)?.split_once('=')
}

impl<'k> Part<'k> {
    pub fn whole(key: &'k Key) -> Self {
        Self {
            key,
            value: &key.value,
            steps: Vec::new(),
            path: key.name.clone(),
            field_path: key.name.clone(),
            is_named_secret: key.is_named_secret,
        }
    }

    pub fn line(&self) -> usize {
        *self.steps.first().and_then(|at| self.key.item_lines.get(*at)).unwrap_or(&self.key.line)
    }

    /// Returns the masked text, and the secrets that it hides.
    pub fn mask(&self, is_encrypted: bool) -> (String, Vec<String>) {
        let mut hidden = Vec::new();
        let is_secret = is_encrypted || self.is_named_secret;
        let masked = secrets::mask(&self.field_path, self.value, is_secret, &mut hidden);
        (masked.display(), hidden)
    }

    pub fn items(&self) -> &'k [Value] {
        self.value.as_list().unwrap_or_default()
    }

    pub fn item(&self, at: usize) -> Self {
        let mut item = Self { value: &self.items()[at], ..self.clone() };
        item.steps.push(at);
        item.path += &format!("[{at}]");
        item
    }

    /// The lists and single values in a map, including those of its sections.
    pub fn fields(&self) -> Vec<Self> {
        let members = self.value.members();
        let names_secret = secrets::names_secret(members);

        let mut fields = Vec::new();
        for (at, (name, value)) in members.iter().enumerate() {
            let mut field = Self { value, ..self.clone() };
            field.steps.push(at);
            field.is_named_secret |= names_secret && secrets::is_value_name(name);
            name::push(&mut field.path, name);
            name::push(&mut field.field_path, name);

            match value {
                Value::Map(_) => fields.extend(field.fields()),
                _ => fields.push(field),
            }
        }
        fields
    }

    /// The end of this part's name, after that of a part that contains it.
    pub fn name_in(&self, outer: &Self) -> &str {
        let rest = &self.path[outer.path.len()..];
        rest.strip_prefix('.').unwrap_or(rest)
    }

    /// Finds a field by its name, or else by another spelling of it.
    pub fn field(&self, wanted: &str) -> Result<Option<Self>, Error> {
        let mut found = self.fields();
        found.retain(|it| name::is_same(it.name_in(self), wanted));

        match found.iter().position(|it| it.name_in(self) == wanted) {
            Some(exact) => Ok(Some(found.swap_remove(exact))),
            None if found.len() > 1 => Err(Error::Ambiguous(found.swap_remove(0).path)),
            None => Ok(found.pop()),
        }
    }

    /// Names each element of the list `list`. One whose identifier is secret, repeated or absent
    /// is named by its index.
    pub fn element_names(&self, list: &str, identifier: &str, is_encrypted: bool) -> Vec<String> {
        let labels = Vec::from_iter(self.items().iter().map(|it| elements::member(it, identifier)));
        let mut counts = HashMap::new();
        for (_, text) in labels.iter().flatten() {
            *counts.entry(*text).or_insert(0) += 1;
        }

        let by_label = |at: usize| {
            let (field, text) = labels[at]?;
            let label = format!("{field}={text}");
            let is_usable = counts[text] == 1
                && list.len() + label.len() < NAME_BYTES_MAX
                && !label.contains(|it: char| it.is_control() || "[]".contains(it))
                && self.item(at).field(field).ok()??.mask(is_encrypted).1.is_empty();
            is_usable.then_some(label)
        };
        let name = |at| format!("{list}[{}]", by_label(at).unwrap_or_else(|| at.to_string()));
        (0..labels.len()).map(name).collect()
    }

    /// Follows the beginning of a name, and returns the rest.
    fn enter<'n>(&self, rest: &'n str) -> Result<Option<(Self, &'n str)>, Error> {
        let Some(items) = self.value.as_list() else {
            for end in std::iter::once(rest.len()).chain(name::bracket_positions(rest)) {
                if let Some(field) = self.field(rest[..end].trim_start_matches('.'))? {
                    return Ok(Some((field, &rest[end..])));
                }
            }
            return Ok(None);
        };

        let (segment, rest) = name::split_first(rest);
        if let Some(at) = name::index(segment) {
            return Ok((at < items.len()).then(|| (self.item(at), rest)));
        }

        let (field, text) =
            selector(segment).ok_or_else(|| Error::InsideList(self.path.clone()))?;
        let has_text =
            |at: &usize| elements::member(&items[*at], field).is_some_and(|it| it.1 == text);
        let mut found = (0..items.len()).filter(has_text).map(|at| self.item(at));
        match (found.next(), found.next()) {
            (Some(first), Some(_)) => Err(Error::SeveralElements(first.path)),
            (first, _) => Ok(first.map(|it| (it, rest))),
        }
    }
}

impl Config<'_> {
    /// Follows a name into a list; `None` if it is a key, or lies in no list.
    pub(crate) fn resolve<'n>(
        &self,
        profile: &str,
        name: &'n str,
    ) -> Result<Option<Resolved<'_, 'n>>, Error> {
        let list = name::bracket_positions(name).find_map(|end| {
            let key = self.find(profile, &name[..end])?;
            // Below a name without a value, `[404]` begins a map.
            let has_selector = selector(name::split_first(&name[end..]).0).is_some();
            let is_list = matches!(key.value, Value::List(_))
                || has_selector && key.value.as_list().is_some();
            is_list.then(|| Resolved { parts: vec![Part::whole(key)], rest: &name[end..] })
        });
        let Some(mut resolved) = list.filter(|_| self.find(profile, name).is_none()) else {
            return Ok(None);
        };

        while !resolved.rest.is_empty()
            && let Some((part, rest)) = resolved.last().enter(resolved.rest)?
        {
            resolved.parts.push(part);
            resolved.rest = rest;
        }
        Ok(Some(resolved))
    }

    /// Finds what a name denotes inside a list.
    pub(crate) fn find_part(&self, profile: &str, name: &str) -> Option<Part<'_>> {
        self.resolve(profile, name).ok()??.existing().ok().cloned()
    }
}
