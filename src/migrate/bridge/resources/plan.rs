//! The decision for one AI resource. No I/O.

use super::super::journal::Digest;
use std::collections::BTreeMap;

/// The digest of each config of a resource, by `GROUP DATA_ID`. Empty if it does not exist.
pub type Parts = BTreeMap<String, Digest>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plan {
    InSync,
    /// Copy from the server at this position.
    CopyFrom(usize),
    Conflict,
}

/// A resource is copied if only one server has changed the configs that differ. Configs that are
/// equal already do not count, so an interrupted copy is continued.
pub fn plan(baseline: &Parts, sides: &[Parts; 2]) -> Plan {
    let [old, new] = sides;
    let differing = || old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
    let has_changed = |side: &Parts| differing().any(|key| side.get(key) != baseline.get(key));
    match sides.each_ref().map(has_changed) {
        [false, false] => Plan::InSync,
        [true, false] => Plan::CopyFrom(0),
        [false, true] => Plan::CopyFrom(1),
        [true, true] => Plan::Conflict,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::config::md5::Md5;

    /// Each word is a config: its first letter the name, the rest its content.
    fn parts(words: &str) -> Parts {
        words.split_whitespace().map(|it| (it[..1].to_owned(), Md5::of(it).into())).collect()
    }

    #[test]
    fn a_resource_is_never_merged() {
        for (baseline, old, new, expected) in [
            ("", "r1 a1", "r1 a1", Plan::InSync),
            ("", "r1 a1", "", Plan::CopyFrom(0)),
            ("", "r1 a1", "a1", Plan::CopyFrom(0)),
            ("", "r1", "r2", Plan::Conflict),
            ("r1 a1", "r1 a1", "r2 a1 b1", Plan::CopyFrom(1)),
            ("r1 a1", "r1 a1 b1", "r2 a1 b1", Plan::CopyFrom(1)),
            ("r1 a1", "", "r1 a1", Plan::CopyFrom(0)),
            ("r1 a1", "r1 a2", "r2 a1", Plan::Conflict),
            ("r1 a1", "", "r1 a1 b1", Plan::Conflict),
        ] {
            let found = plan(&parts(baseline), &[parts(old), parts(new)]);
            assert_eq!(found, expected, "{baseline} | {old} | {new}");
        }
    }
}
