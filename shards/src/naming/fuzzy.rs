//! Patterns of fuzzy watches, which match the names of services and configs by the same rules.

use crate::key::{ConfigKey, PUBLIC, ServiceKey};
use std::hash::Hash;

/// A service name or a config name, which fuzzy watch patterns can match.
pub trait MatchableName: Clone + Eq + Hash {
    /// Namespace, group, and service name or dataId.
    fn parts(&self) -> [&str; 3];
}

impl MatchableName for ServiceKey {
    fn parts(&self) -> [&str; 3] {
        [self.namespace(), self.group(), self.service()]
    }
}

impl MatchableName for ConfigKey {
    fn parts(&self) -> [&str; 3] {
        let name = self.name();
        [name.namespace, name.group, name.data_id]
    }
}

/// A parsed fuzzy watch pattern: `namespace>>groupPattern>>servicePattern`. The directory core uses
/// it to select names, and home cores to find the watchers of a changed name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern {
    namespace: Box<str>,
    pub group: PatternPart,
    pub service: PatternPart,
}

/// One part of a fuzzy pattern. `*` is a wildcard only at the ends, and is then ignored inside.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PatternPart {
    All,
    Exact(Box<str>),
    Prefix(Box<str>),
    Suffix(Box<str>),
    Contains(Box<str>),
    /// A pattern with `*` only in the middle. It matches nothing, as in Nacos.
    Never,
}

impl PatternPart {
    fn parse(text: &str) -> Self {
        let bare = || text.replace('*', "").into_boxed_str();
        match (text.starts_with('*'), text.ends_with('*')) {
            _ if text == "*" => PatternPart::All,
            (true, true) => PatternPart::Contains(bare()),
            (true, false) => PatternPart::Suffix(bare()),
            (false, true) => PatternPart::Prefix(bare()),
            (false, false) if text.contains('*') => PatternPart::Never,
            (false, false) => PatternPart::Exact(text.into()),
        }
    }

    pub fn matches(&self, name: &str) -> bool {
        match self {
            PatternPart::All => true,
            PatternPart::Exact(text) => name == &**text,
            PatternPart::Prefix(text) => name.starts_with(&**text),
            PatternPart::Suffix(text) => name.ends_with(&**text),
            PatternPart::Contains(text) => name.contains(&**text),
            PatternPart::Never => false,
        }
    }
}

impl Pattern {
    /// Parses a pattern. Returns `None` for fewer than three parts, ignoring trailing empty ones as
    /// Java's `split` does. A blank namespace means `public`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts: Vec<&str> = text.split(">>").collect();
        while parts.last().is_some_and(|part| part.is_empty()) {
            parts.pop();
        }
        let [namespace, group, service, ..] = parts[..] else { return None };
        let namespace = if namespace.trim().is_empty() { PUBLIC } else { namespace };
        Some(Self {
            namespace: namespace.into(),
            group: PatternPart::parse(group),
            service: PatternPart::parse(service),
        })
    }

    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    pub fn matches(&self, name: &impl MatchableName) -> bool {
        let [namespace, group, service] = name.parts();
        *self.namespace == *namespace && self.group.matches(group) && self.service.matches(service)
    }
}

/// Parses `namespace@@group@@service`, the form in which clients send the names they know.
pub fn parse_service_key(text: &str) -> Option<ServiceKey> {
    let (namespace, rest) = text.split_once("@@")?;
    let (group, service) = rest.split_once("@@")?;
    ServiceKey::new(namespace, group, service).ok()
}

/// `changedType` of fuzzy watch messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NameChange {
    /// Sent as `ADD_SERVICE` or `ADD_CONFIG`.
    Added,
    /// Sent as `DELETE_SERVICE` or `DELETE_CONFIG`.
    Deleted,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Watch {
    /// `namespace>>groupPattern>>servicePattern`.
    pub pattern: Box<str>,
    /// Service keys that the client already knows.
    pub known: Vec<Box<str>>,
    pub initializing: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, key: &str) -> bool {
        Pattern::parse(pattern).unwrap().matches(&parse_service_key(key).unwrap())
    }

    #[test]
    fn patterns_match_as_in_nacos() {
        let table = [
            ("public>>*>>*", "public@@G@@s", true),
            ("public>>*>>*", "other@@G@@s", false),
            ("pub*>>*>>*", "public@@G@@s", false),
            (">>*>>*", "public@@G@@s", true),
            ("public>>G>>s", "public@@G@@s", true),
            ("public>>G>>s", "public@@G@@ss", false),
            ("public>>G>>order*", "public@@G@@orders", true),
            ("public>>G>>order*", "public@@G@@my-orders", false),
            ("public>>G>>*ders", "public@@G@@orders", true),
            ("public>>G>>*ders", "public@@G@@orders2", false),
            ("public>>G>>*der*", "public@@G@@orders", true),
            ("public>>G>>*xyz*", "public@@G@@orders", false),
            ("public>>G>>**", "public@@G@@anything", true),
            ("public>>G>>o*s", "public@@G@@orders", false),
            ("public>>G>>o*r*", "public@@G@@orders", true),
            ("public>>*G>>*", "public@@myG@@s", true),
            ("public>>G*>>*", "public@@myG@@s", false),
            ("public>>G>>s>>more", "public@@G@@s", true),
        ];
        for (pattern, key, expected) in table {
            assert_eq!(matches(pattern, key), expected, "{pattern} {key}");
        }
    }

    #[test]
    fn pattern_with_fewer_than_three_parts_is_rejected() {
        for text in ["", "a", "a>>b", "a>>b>>", ">>>>", "a>b>c"] {
            assert_eq!(Pattern::parse(text), None, "{text}");
        }
        assert_eq!(Pattern::parse("n>>>>s").unwrap().group, PatternPart::Exact("".into()));
    }

    #[test]
    fn service_keys_round_trip() {
        let key = ServiceKey::from_valid("n", "g", "s@@x");
        assert_eq!(parse_service_key(key.text()), Some(key));
        assert_eq!(parse_service_key("n@@g"), None);
        assert_eq!(parse_service_key(&format!("{}@@g@@s", "n".repeat(70_000))), None);
    }
}
