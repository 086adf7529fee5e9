//! The resource that a request accesses, and the stored permissions that cover it (`auth.md` 3).

use crate::key::{ConfigKey, ConfigName, DEFAULT_GROUP, PUBLIC, ServiceKey};
use std::fmt;

pub use nacre_types::permissions::ON_CALL;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Action {
    Read,
    Write,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ResourceKind {
    Config,
    Naming,
    Ai,
    Lock,
}

impl ResourceKind {
    pub const ALL: [Self; 4] = [Self::Config, Self::Naming, Self::Ai, Self::Lock];

    pub const fn text(self) -> &'static str {
        match self {
            ResourceKind::Config => "config",
            ResourceKind::Naming => "naming",
            ResourceKind::Ai => "ai",
            ResourceKind::Lock => "lock",
        }
    }
}

/// The resource that a request accesses. An empty group or name means all groups or names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource<'a> {
    /// A resource in a namespace, written as `<namespace>:<group>:<kind>/<name>` in permissions.
    Item { namespace: &'a str, group: &'a str, kind: ResourceKind, name: &'a str },
    /// A fixed resource name that an endpoint declares, such as `console/users` or `/v1/cs/ops`.
    Named(&'a str),
}

/// Resources with this prefix are for administrators only, regardless of permissions.
const CONSOLE_PREFIX: &str = "console/";

const ALL: &str = "*";

impl Resource<'_> {
    /// Returns the parts that patterns are matched against, with defaults for the blank ones.
    pub(super) fn namespace_group_name(&self) -> Option<[&str; 3]> {
        let Resource::Item { namespace, group, name, .. } = *self else { return None };
        Some(with_defaults(namespace, group, name))
    }

    pub fn is_admin_only(&self) -> bool {
        matches!(self, Resource::Named(name) if name.starts_with(CONSOLE_PREFIX))
    }
}

/// Writes the resource in the syntax of permissions.
impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Resource::Named(name) => f.write_str(name),
            Resource::Item { namespace, group, kind, name } => {
                let [namespace, group, name] = with_defaults(namespace, group, name);
                write!(f, "{namespace}:{group}:{}/{name}", kind.text())
            }
        }
    }
}

/// The resource text of a permission. `*` matches any text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourcePattern {
    text: Box<str>,
    /// Positions of the first two colons in `text`.
    colons: Option<(usize, usize)>,
    /// True if the stored pattern has an empty namespace, so `public` was prepended to `text`.
    has_empty_namespace: bool,
}

impl ResourcePattern {
    pub fn new(stored: &str) -> Self {
        let legacy = stored.starts_with(':');
        let text = if legacy { format!("{PUBLIC}{stored}") } else { stored.to_owned() };
        let mut colons = text.match_indices(':').map(|(at, _)| at);
        let colons = colons.next().zip(colons.next());
        Self { text: text.into(), colons, has_empty_namespace: legacy }
    }

    pub fn stored_text(&self) -> &str {
        if self.has_empty_namespace { &self.text[PUBLIC.len()..] } else { &self.text }
    }

    /// Returns true if both patterns are equal, ignoring the spelling of the default namespace.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        self.text == other.text
    }

    /// Whether the pattern covers the whole resource. Does not allocate, and typically takes 30 ns.
    /// The worst-case time is proportional to the product of the two lengths.
    pub fn covers(&self, resource: &Resource<'_>) -> bool {
        match *resource {
            Resource::Named(name) => glob_matches(self.text.as_bytes(), &Segments::new(&[name])),
            Resource::Item { namespace, group, kind, name } => {
                let [namespace, group, name] = with_defaults(namespace, group, name);
                let kind = kind.text();
                match self.colons {
                    Some(at) => self.covers_parts(at, [namespace, group, kind, name]),
                    None => {
                        let parts = [namespace, ":", group, ":", kind, "/", name];
                        glob_matches(
                            self.text.as_bytes(),
                            &Segments { parts: &parts, escaped_parts: [0, 2] },
                        )
                    }
                }
            }
        }
    }

    pub fn may_cover_namespace(&self, namespace: &str) -> bool {
        let (pattern, parts) = (self.text.as_bytes(), [non_blank_or(namespace, PUBLIC), ":"]);
        match self.colons {
            Some((first, _)) => glob_matches(&pattern[..first], &Segments::new(&parts[..1])),
            // The pattern may cover a resource in the namespace if a prefix of it matches
            // `<namespace>:`, because the rest can match some group and name.
            None => {
                let before = Segments { parts: &parts, escaped_parts: [0, usize::MAX] };
                (0..=pattern.len()).any(|end| glob_matches(&pattern[..end], &before))
            }
        }
    }

    /// Whether the pattern may cover resources of this kind, in some namespace.
    pub fn may_cover_kind(&self, kind: ResourceKind) -> bool {
        let Some((first, second)) = self.colons else {
            // Only a star can stand for a missing colon, and no namespace contains a slash.
            let start = self.text.split(['*', ':']).next().unwrap_or_default();
            return self.text.contains('*') && !start.contains('/');
        };

        let (item, parts) = (&self.text.as_bytes()[second + 1..], [kind.text(), "/"]);
        let has_group = second > first + 1;
        has_group && (1..=item.len()).any(|end| glob_matches(&item[..end], &Segments::new(&parts)))
    }

    /// The literal prefixes that the parts of every matching resource must have.
    pub(super) fn literal_prefixes(&self) -> [&str; 3] {
        let Some((first, second)) = self.colons else { return [""; 3] };
        let parts = [&self.text[..first], &self.text[first + 1..second], &self.text[second + 1..]];
        let [namespace, group, rest] = parts.map(|part| part.split('*').next().unwrap_or_default());
        [namespace, group, rest.split_once('/').map_or("", |(_kind, name)| name)]
    }

    fn covers_parts(&self, (first, second): (usize, usize), parts: [&str; 4]) -> bool {
        let [namespace, group, kind, name] = parts;
        let pattern = self.text.as_bytes();
        glob_matches(&pattern[..first], &Segments::new(&[namespace]))
            && glob_matches(&pattern[first + 1..second], &Segments::new(&[group]))
            && glob_matches(&pattern[second + 1..], &Segments::new(&[kind, "/", name]))
    }
}

fn with_defaults<'a>(namespace: &'a str, group: &'a str, name: &'a str) -> [&'a str; 3] {
    [non_blank_or(namespace, PUBLIC), non_blank_or(group, ALL), non_blank_or(name, ALL)]
}

fn non_blank_or<'a>(text: &'a str, default: &'a str) -> &'a str {
    // Fast path: a text that begins with a visible character is not blank.
    if text.as_bytes().first().is_some_and(u8::is_ascii_graphic) {
        return text;
    }
    if text.trim().is_empty() { default } else { text }
}

/// A string in several parts, which is matched as if they were concatenated.
struct Segments<'a> {
    parts: &'a [&'a str],
    /// Indexes of the parts in which a colon is data, not a separator. Out-of-range means none.
    escaped_parts: [usize; 2],
}

/// Stands in for a colon inside a name. No permission contains this byte, so only `*` matches it.
const ESCAPED_COLON: u8 = 0;

impl<'a> Segments<'a> {
    fn new(parts: &'a [&'a str]) -> Self {
        Self { parts, escaped_parts: [usize::MAX; 2] }
    }

    fn byte_at(&self, mut index: usize) -> Option<u8> {
        for (number, part) in self.parts.iter().enumerate() {
            match part.as_bytes().get(index) {
                Some(b':') if self.escaped_parts.contains(&number) => return Some(ESCAPED_COLON),
                Some(byte) => return Some(*byte),
                None => index -= part.len(),
            }
        }
        None
    }
}

/// Whether the pattern matches the whole text. `*` matches any sequence of bytes.
fn glob_matches(pattern: &[u8], text: &Segments<'_>) -> bool {
    if pattern == ALL.as_bytes() {
        return true;
    }
    let (mut at, mut reached) = (0, 0);
    // Backtracking point: the pattern position after the last `*`, and the matching text position.
    let mut retry: Option<(usize, usize)> = None;
    while let Some(byte) = text.byte_at(reached) {
        match pattern.get(at) {
            Some(b'*') => {
                at += 1;
                retry = Some((at, reached));
            }
            Some(expected) if *expected == byte => {
                at += 1;
                reached += 1;
            }
            _ => match &mut retry {
                Some((after, matched)) => {
                    *matched += 1;
                    (at, reached) = (*after, *matched);
                }
                None => return false,
            },
        }
        // A star at the end matches the rest.
        if retry.is_some_and(|(after, _)| after == pattern.len()) {
            return true;
        }
    }
    pattern[at.min(pattern.len())..].iter().all(|byte| *byte == b'*')
}

/// Whether a pattern, in which `*` stands for any text, matches the whole name.
pub fn matches_wildcards(pattern: &str, name: &str) -> bool {
    glob_matches(pattern.as_bytes(), &Segments::new(&[name]))
}

/// All resources of one kind in a namespace.
pub fn for_all(kind: ResourceKind, namespace: &str) -> Resource<'_> {
    Resource::Item { namespace, group: "", kind, name: "" }
}

pub fn for_service(key: &ServiceKey) -> Resource<'_> {
    let (namespace, group, name) = (key.namespace(), key.group(), key.service());
    Resource::Item { namespace, group, kind: ResourceKind::Naming, name }
}

/// Returns the authorization resource of a lock, always in the default namespace and group.
pub fn for_lock(name: &str) -> Resource<'_> {
    Resource::Item { namespace: PUBLIC, group: DEFAULT_GROUP, kind: ResourceKind::Lock, name }
}

pub fn for_ai<'a>(namespace: &'a str, name: &'a str) -> Resource<'a> {
    Resource::Item { namespace, group: DEFAULT_GROUP, kind: ResourceKind::Ai, name }
}

pub fn for_config(key: &ConfigKey) -> Resource<'_> {
    for_config_name(key.name())
}

pub fn for_config_name(config: ConfigName<'_>) -> Resource<'_> {
    let (namespace, group, name) = (config.namespace, config.group, config.data_id);
    Resource::Item { namespace, group, kind: ResourceKind::Config, name }
}

#[cfg(test)]
mod tests;
