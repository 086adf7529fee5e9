//! Maps Kubernetes namespaces to nacre namespaces.

use super::limits::NAMESPACES_MAX;
use nacre_proto::list;
use std::collections::BTreeMap;
use std::fmt;

/// A mapping such as `shop, staging=test, *=public`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamespaceMap {
    explicit: BTreeMap<String, String>,
    wildcard: Wildcard,
}

/// How to map Kubernetes namespaces that have no explicit mapping.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Wildcard {
    None,
    /// Each unlisted namespace maps to the nacre namespace of the same name.
    Same,
    All(String),
}

#[derive(Debug, thiserror::Error)]
pub enum NamespacesError {
    #[error("invalid namespace '{0}'")]
    Namespace(String),
    #[error("invalid mapping '{0}'")]
    Mapping(String),
    #[error("'{0}' is listed twice")]
    Duplicate(String),
    #[error("{0} namespaces; allowed: {NAMESPACES_MAX}, or * for all")]
    TooMany(usize),
}

const WILDCARD: &str = "*";

/// Equal mappings have the same text. Members of different releases compare it.
impl fmt::Display for NamespaceMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wildcard = match &self.wildcard {
            Wildcard::None => None,
            Wildcard::Same => Some(WILDCARD.to_owned()),
            Wildcard::All(target) => Some(format!("{WILDCARD}={target}")),
        };
        let explicit = self.explicit.iter().map(|(source, target)| format!("{source}={target}"));
        f.write_str(&explicit.chain(wildcard).collect::<Vec<_>>().join(","))
    }
}

impl NamespaceMap {
    /// Parses a list of mappings. An empty list maps every namespace to the same name.
    pub fn parse(text: &str) -> Result<Self, NamespacesError> {
        let mut all = Self { explicit: BTreeMap::new(), wildcard: Wildcard::None };
        for part in list::entries(text) {
            let (from, to) = part.split_once('=').unwrap_or((part, part));
            let (from, to) = (from.trim(), to.trim());
            let is_duplicate = match from {
                WILDCARD => {
                    let others =
                        if to == WILDCARD { Wildcard::Same } else { Wildcard::All(to.to_owned()) };
                    std::mem::replace(&mut all.wildcard, others) != Wildcard::None
                }
                _ => all.explicit.insert(from.to_owned(), to.to_owned()).is_some(),
            };
            let is_label = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
            if to.is_empty() || (to != WILDCARD && !to.bytes().all(is_label)) {
                return Err(NamespacesError::Namespace(to.to_owned()));
            }
            if from != WILDCARD
                && (from.is_empty() || !from.bytes().all(is_label) || to == WILDCARD)
            {
                return Err(NamespacesError::Mapping(part.to_owned()));
            }
            if is_duplicate {
                return Err(NamespacesError::Duplicate(from.to_owned()));
            }
        }
        if all.explicit.is_empty() && all.wildcard == Wildcard::None {
            all.wildcard = Wildcard::Same;
        }
        if all.wildcard == Wildcard::None && all.explicit.len() > NAMESPACES_MAX {
            return Err(NamespacesError::TooMany(all.explicit.len()));
        }
        Ok(all)
    }

    /// The nacre namespace for a Kubernetes namespace. `None` if it is not synced.
    pub fn get<'a>(&'a self, kubernetes: &'a str) -> Option<&'a str> {
        match (self.explicit.get(kubernetes), &self.wildcard) {
            (Some(named), _) => Some(named),
            (None, Wildcard::Same) => Some(kubernetes),
            (None, Wildcard::All(name)) => Some(name),
            (None, Wildcard::None) => None,
        }
    }

    pub fn explicit_mappings(&self) -> &BTreeMap<String, String> {
        &self.explicit
    }

    pub fn has_wildcard(&self) -> bool {
        self.wildcard != Wildcard::None
    }

    /// The Kubernetes namespaces to watch; a single `None` means all namespaces.
    pub fn watched_namespaces(&self) -> Vec<Option<String>> {
        match self.wildcard {
            Wildcard::None => self.explicit.keys().cloned().map(Some).collect(),
            _ => vec![None],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_and_wildcard_mappings_resolve_namespaces() {
        for (text, expected) in [
            ("", [Some("shop"), Some("staging"), Some("default")]),
            ("*", [Some("shop"), Some("staging"), Some("default")]),
            ("shop, staging=test", [Some("shop"), Some("test"), None]),
            ("staging=test,*=public", [Some("public"), Some("test"), Some("public")]),
            ("staging=test , *", [Some("shop"), Some("test"), Some("default")]),
        ] {
            let all = NamespaceMap::parse(text).unwrap();
            assert_eq!(
                ["shop", "staging", "default"].map(|name| all.get(name)),
                expected,
                "{text}"
            );
        }
        let scopes = |text| NamespaceMap::parse(text).unwrap().watched_namespaces();
        assert_eq!(scopes("b=x,a"), [Some("a".to_owned()), Some("b".to_owned())]);
        assert_eq!(scopes("b=x,*"), [None]);
    }

    #[test]
    fn invalid_mappings_are_rejected() {
        let many: Vec<_> = (0..=NAMESPACES_MAX).map(|number| number.to_string()).collect();
        for (text, expected) in [
            ("a=", "invalid namespace ''"),
            ("a=b c", "invalid namespace 'b c'"),
            ("=a", "invalid mapping"),
            ("a=*", "invalid mapping"),
            ("a,a=b", "'a' is listed twice"),
            ("*,*=b", "'*' is listed twice"),
            (&many.join(","), "17 namespaces; allowed: 16"),
        ] {
            let error = NamespaceMap::parse(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
