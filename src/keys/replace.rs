//! Replaces a text inside values. Names and comments stay.

use crate::config::Config;
use crate::edit::typed;
use crate::error::Error;
use crate::flatten::Key;
use crate::scalar::{Scalar, Style};
use crate::text::{self, BREAKS};
use crate::tree::{Body, Format, NodeId, TEXT_BYTES_MAX, Tree};
use crate::value::Value;
use crate::write::{Layout, PartEdit, Writer};
use crate::{name, secrets};
use std::cell::LazyCell;
use std::collections::BTreeSet;

pub struct Replacement {
    find: String,
    new: String,
    /// The key, section or part of a list, or empty for all keys.
    scope: String,
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// Whether the bytes beside a match, nearest first, continue its word, number or host name.
fn continues(mut beside: impl Iterator<Item = u8>) -> bool {
    match beside.next() {
        Some(b'.') => beside.next().is_some_and(is_word),
        // The dash in `${HOST:-db}` belongs to the placeholder.
        Some(b'-') => beside.next() != Some(b':'),
        other => other.is_some_and(is_word),
    }
}

/// Whether a match between these texts lies in the scheme of a URL, such as `r2dbc:mysql://`.
fn is_in_scheme(before: &str, found: &str, after: &str) -> bool {
    const SCHEME_BYTES_MAX: usize = 64;
    /// Spring's locations, which have no slashes: `nacos:orders.yml`.
    const LOCATIONS: [&str; 6] = ["nacos", "consul", "zookeeper", "vault", "classpath", "file"];

    // Properties and JSON may escape the colon and the slashes.
    let is_scheme = |it: &u8| is_word(*it) || b"+.-:\\".contains(it);
    let ahead = after.bytes().take(SCHEME_BYTES_MAX).take_while(is_scheme).count();
    let behind = before.bytes().rev().take(SCHEME_BYTES_MAX).take_while(is_scheme).count();
    let (outside, prefix) = before.split_at(before.len() - behind);
    if outside.ends_with(['/', '@']) {
        return false;
    }

    let prefix = prefix.replace('\\', "");
    let suffix = after[..ahead].replace('\\', "");
    let rest = &after[ahead..];
    let has_address = rest.starts_with("//")
        || rest.starts_with("/\\/")
        || prefix.contains("jdbc:") && rest.starts_with('@');
    let is_location = LOCATIONS.contains(&found)
        && suffix.strip_prefix(':').is_some_and(|it| {
            it.starts_with(char::is_alphabetic) || it.is_empty() && rest.starts_with('/')
        });

    suffix.ends_with(':') && has_address
        || is_location
        || ["jdbc:", "r2dbc:", "p6spy:", "optional:"].iter().any(|it| prefix.ends_with(it))
}

impl Replacement {
    /// Replaces `find` in the key or section `scope`, or everywhere if that is empty. An empty
    /// `find` matches nothing. Fails if `new` contains a mask.
    pub fn new(find: &str, new: &str, scope: &str) -> Result<Self, Error> {
        if secrets::count_masks(new) > 0 {
            return Err(Error::Mask);
        }
        let scope = scope.trim().trim_end_matches(['.', '*']).to_owned();
        Ok(Self { find: find.to_owned(), new: new.to_owned(), scope })
    }

    /// False only if no value of the text can match. This is much faster than parsing it.
    pub fn may_match(&self, text: &str) -> bool {
        // Escapes, doubled quotes and folded lines make a value differ from its text.
        text.contains('\\') || self.find.split([' ', '\n', '\'']).all(|part| text.contains(part))
    }

    /// Whether a text that has no keys contains a match.
    pub fn occurs_in(&self, text: &str) -> bool {
        self.matches(text).next().is_some()
    }

    fn matches(&self, text: &str) -> impl Iterator<Item = usize> {
        let starts_word = self.find.bytes().next().is_some_and(is_word);
        let ends_word = self.find.bytes().next_back().is_some_and(is_word);
        let passwords = LazyCell::new(|| secrets::url_passwords(text));

        text.match_indices(&*self.find).map(|(at, _)| at).filter(move |at| {
            let is_inside_word = starts_word && continues(text[..*at].bytes().rev())
                || ends_word && continues(text[at + self.find.len()..].bytes());
            let is_scheme = !self.find.contains(':')
                && is_in_scheme(&text[..*at], &self.find, &text[at + self.find.len()..]);
            let password =
                passwords.get(passwords.partition_point(|it| it.end < at + self.find.len()));
            let is_inside_password =
                password.is_some_and(|it| it.start <= *at && it.len() > self.find.len());

            let is_key = text[..*at].ends_with("${");

            !is_key && !is_inside_word && !is_inside_password && !is_scheme && !self.find.is_empty()
        })
    }

    fn replace_text(&self, old: &str) -> String {
        let splices = self.matches(old).map(|at| (at..at + self.find.len(), self.new.clone()));
        text::apply(old, splices.collect())
    }

    fn replace_scalar(&self, format: Format, old: &Scalar) -> Scalar {
        typed(format, &self.replace_text(&old.text), Some(old))
    }

    fn covers(&self, key: &Key) -> bool {
        let Self { scope, .. } = self;
        let is_in_scope = scope.is_empty() || name::is_within(&key.name, scope);
        is_in_scope && !key.selects_profile()
    }

    /// A password matches only as a whole, because `mysql@2024` does not name the host `mysql`.
    fn is_other_password(&self, name: &str, text: &str) -> bool {
        let name = name::canonical(name);
        let is_password =
            ["password", "passwd", "pwd", "secret"].iter().any(|it| name.ends_with(it));
        is_password && text != self.find && !text.contains("${") && !text.contains("://")
    }

    fn replace_value(&self, format: Format, name: &str, value: &Value) -> Value {
        match value {
            Value::Scalar(it) if self.is_other_password(name, &it.text) => value.clone(),
            Value::Scalar(it) => Value::Scalar(self.replace_scalar(format, it)),
            Value::List(items) => {
                Value::List(items.iter().map(|it| self.replace_value(format, "", it)).collect())
            }
            Value::Map(members) => {
                let member = |(name, it): &(String, Value)| {
                    (name.clone(), self.replace_value(format, name, it))
                };
                Value::Map(members.iter().map(member).collect())
            }
        }
    }

    /// Returns the new text, or `None` if nothing changes.
    pub fn apply(&self, config: &Config<'_>) -> Result<Option<String>, Error> {
        let mut profiles = config.profiles();
        profiles.retain(|it| config.find_part(it, &self.scope).is_some());
        if !profiles.is_empty() {
            return self.apply_in_lists(config, &profiles);
        }

        let tree = &config.tree;
        let keys = || config.keys().iter().filter(|key| self.covers(key));

        let mut nodes = BTreeSet::new();
        let values = keys().flat_map(|key| &key.definitions).map(|it| tree.member(it.member).value);
        let matches: usize = values.map(|node| self.collect(tree, node, &mut nodes)).sum();
        if matches == 0 || self.find == self.new {
            return Ok(None);
        }
        if matches.saturating_mul(self.new.len()) > TEXT_BYTES_MAX {
            return Err(Error::TooLarge);
        }

        let attempt = |layout| {
            let mut writer = Writer::new(tree, layout);
            nodes.iter().for_each(|node| self.write(&mut writer, tree, *node, layout));
            let text = writer.finish();

            let result = config.reread(&text)?;
            config
                .check_others(&result, &|key| self.covers(key) && config.same_key(key).is_some())?;
            let is_replaced = keys().all(|key| {
                let expected = self.replace_value(tree.format, &key.name, &key.value);
                result.same_key(key).is_some_and(|it| config.holds(it, &expected))
            });
            if is_replaced { Ok(Some(text)) } else { Err(Error::Layout) }
        };
        attempt(Layout::Natural).or_else(|_| attempt(Layout::Cautious))
    }

    /// Replaces the text in the element or field that the scope names.
    fn apply_in_lists(
        &self,
        config: &Config<'_>,
        profiles: &[String],
    ) -> Result<Option<String>, Error> {
        /// Each profile takes one edit of the whole text.
        const PROFILES_MAX: usize = 16;
        if profiles.len() > PROFILES_MAX {
            return Err(Error::Layout);
        }

        let mut text = config.tree.text.to_owned();
        for profile in profiles {
            let config = config.reread(&text)?;
            let part = config.find_part(profile, &self.scope).ok_or(Error::Layout)?;
            let leaves = part.value.leaves("");
            let matches = leaves.iter().flat_map(|it| self.matches(it.text)).count();
            if matches.saturating_mul(self.new.len()) > TEXT_BYTES_MAX {
                return Err(Error::TooLarge);
            }

            let new = self.replace_value(config.format(), &part.path, part.value);
            text = config.edit_part(&part, PartEdit::Set(&new))?;
        }
        Ok(Some(text).filter(|it| it != config.tree.text))
    }

    /// Collects the scalars that match, and returns the number of matches.
    fn collect(&self, tree: &Tree<'_>, node: NodeId, nodes: &mut BTreeSet<NodeId>) -> usize {
        let name = tree[node].parent.map_or("", |id| &tree.member(id).name);
        let node = tree.resolve(node);
        match &tree[node].body {
            Body::Scalar { text, .. } if self.is_other_password(name, text) => 0,
            Body::Scalar { text, .. } => {
                let count = self.matches(text).count();
                nodes.extend((count > 0).then_some(node));
                count
            }
            Body::List(items) => items.iter().map(|item| self.collect(tree, *item, nodes)).sum(),
            Body::Map(_) | Body::Alias(_) => {
                let members = tree.effective_members(node).into_iter();
                members.map(|id| self.collect(tree, tree.member(id).value, nodes)).sum()
            }
        }
    }

    fn write(&self, writer: &mut Writer<'_, '_>, tree: &Tree<'_>, node: NodeId, layout: Layout) {
        let Value::Scalar(old) = tree.value(node) else { return };
        let span = tree[node].span.clone();
        let raw = &tree.text[span.clone()];

        // A replacement in the raw text keeps the escapes and line breaks of the value.
        let is_raw = layout == Layout::Natural
            && (tree.format == Format::Properties
                || old.style != Style::Plain
                || raw.contains(BREAKS))
            && self.new.bytes().all(|it| is_word(it) || b".-/:".contains(&it))
            && self.matches(raw).count() == self.matches(&old.text).count();
        match is_raw {
            true => writer.splice(span, self.replace_text(raw)),
            false => writer.update(node, &Value::Scalar(self.replace_scalar(tree.format, &old))),
        }
    }
}
