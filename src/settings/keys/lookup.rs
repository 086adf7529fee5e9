//! Finds what a name in a file, a flag or the environment means.

use super::reference::{IGNORED_PREFIXES, TOLERATED, UNSUPPORTED};
use super::row::LDAP_TEMPLATE;
use super::{Key, NACOS_3_3_NAMES, ValueType, all, relaxed_name, suggest};
use std::collections::HashMap;
use std::sync::LazyLock;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyLookup {
    /// A key that has an effect. `rank` is 0 for the key's own name; a lower rank takes precedence.
    Used {
        key: &'static Key,
        rank: isize,
    },
    /// A Nacos key that has no effect in nacre. If a type is given, the value is still validated.
    Tolerated(Option<ValueType>),
    /// A key that enables an unsupported feature if its value is `true` or non-empty text.
    Unsupported(&'static str, ValueType),
    Unknown,
}

/// The meaning of each relaxed name. Of equal names, the first one counts.
static KNOWN_NAMES: LazyLock<HashMap<String, KeyLookup>> = LazyLock::new(|| {
    let mut known = HashMap::new();
    let mut add = |name: &str, meaning| _ = known.entry(relaxed_name(name)).or_insert(meaning);

    for (at, &(name, key)) in NACOS_3_3_NAMES.iter().enumerate() {
        let remaining = NACOS_3_3_NAMES[at..].iter().filter(|(_, other)| other.name == key.name);
        add(name, KeyLookup::Used { key, rank: -(remaining.count() as isize) });
    }
    for key in all() {
        for (rank, name) in (0..).zip(std::iter::once(&key.name).chain(key.aliases)) {
            add(name, KeyLookup::Used { key, rank });
        }
    }
    for &(name, value_type) in UNSUPPORTED {
        add(name, KeyLookup::Unsupported(name, value_type));
    }
    for &(name, value_type) in TOLERATED {
        add(name, KeyLookup::Tolerated(Some(value_type)));
    }
    known
});

/// Looks up a name with Spring's relaxed rules: case, dots, dashes and underscores are ignored, so
/// `NACOS_SERVER_MAIN_PORT` and `nacos.server.main-port` mean `nacos.server.main.port`. Invisible
/// characters are ignored as well.
pub fn lookup(name: &str) -> KeyLookup {
    // `LDAP_TEMPLATE` differs from `LDAP_BIND_DN` only in case, so it must match exactly.
    if name == LDAP_TEMPLATE.name {
        return KeyLookup::Used { key: &LDAP_TEMPLATE, rank: 0 };
    }
    if let Some(found) = KNOWN_NAMES.get(&relaxed_name(name)) {
        return *found;
    }

    let lower = name.to_ascii_lowercase();
    // An ignored prefix must not hide a misspelling of a supported key.
    if IGNORED_PREFIXES.iter().any(|prefix| lower.starts_with(prefix))
        && suggest::intended_key_if_typo(name).is_none()
    {
        return KeyLookup::Tolerated(None);
    }
    KeyLookup::Unknown
}
