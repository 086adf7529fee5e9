//! Finds the existing names that a client probably means. Each is a namespace, group and name.

use super::spelling::SpellingIndex;
use ahash::RandomState;
use nacre_messages::problems::NearMatch;
use nacre_shards::auth::ResourceKind;
use nacre_shards::problems::names::{dubbo_interface, stem};
use std::collections::HashMap;

pub const EXTENSION: &str = "extension";
pub const CASE: &str = "case";
pub const GROUP: &str = "group";
const NAMESPACE: &str = "namespace";
const VERSION: &str = "version";
const SPELLING: &str = "spelling";

/// All differences, the most probable mistake first.
const DIFFERENCES: [&str; 6] = [EXTENSION, CASE, GROUP, VERSION, NAMESPACE, SPELLING];

/// Maximum matches that are kept for one name. The caller may not be allowed to see some of them.
const MATCHES_MAX: usize = 8;

/// Shorter names differ by one letter too often.
const SPELLED_CHARS_MIN: usize = 5;

/// Compares names that have matches with those that exist, which are passed one by one.
pub struct Matcher<'a> {
    kind: ResourceKind,
    wanted: &'a [[&'a str; 3]],
    by_core: HashMap<String, Vec<usize>, RandomState>,
    by_spelling: SpellingIndex,
    matches: Vec<Vec<NearMatch>>,
}

impl<'a> Matcher<'a> {
    pub fn new(kind: ResourceKind, wanted: &'a [[&'a str; 3]]) -> Self {
        let mut by_core = HashMap::<_, Vec<_>, _>::default();
        for (index, name) in wanted.iter().enumerate() {
            by_core.entry(core(kind, name[2])).or_default().push(index);
        }

        let spelled = wanted.iter().enumerate().filter_map(|(index, &[namespace, group, name])| {
            Some((index, [namespace, group], spelled_part(kind, name)?))
        });
        let by_spelling = SpellingIndex::new(spelled);
        Self { kind, wanted, by_core, by_spelling, matches: vec![Vec::new(); wanted.len()] }
    }

    pub fn compare(&mut self, existing: [&str; 3]) {
        let [namespace, group, name] = existing;
        let same_core = self.by_core.get(&core(self.kind, name));
        let similar = spelled_part(self.kind, name)
            .map(|part| self.by_spelling.candidates([namespace, group], part));

        for index in same_core.into_iter().chain(&similar).flatten() {
            let Some(difference) = difference(self.kind, self.wanted[*index], existing) else {
                continue;
            };
            let matches = &mut self.matches[*index];
            let position = matches.partition_point(|it| rank(&it.difference) <= rank(difference));
            if position == MATCHES_MAX {
                continue;
            }

            let [namespace_id, group_name, name] = existing.map(str::to_owned);
            let found = NearMatch { difference: difference.into(), namespace_id, group_name, name };
            if !matches.contains(&found) {
                matches.insert(position, found);
                matches.truncate(MATCHES_MAX);
            }
        }
    }

    /// The matches of each wanted name, in their order.
    pub fn into_matches(self) -> Vec<Vec<NearMatch>> {
        self.matches
    }
}

fn rank(difference: &str) -> Option<usize> {
    DIFFERENCES.iter().position(|name| *name == difference)
}

/// The part of a name that may have a typing mistake. Dubbo generates its names.
fn spelled_part(kind: ResourceKind, name: &str) -> Option<&str> {
    match kind {
        ResourceKind::Config => Some(stem(name)),
        _ => dubbo_interface(name).is_none().then_some(name),
    }
}

/// The part of a name that all its matches have, except misspelt ones.
fn core(kind: ResourceKind, name: &str) -> String {
    match kind {
        ResourceKind::Config => stem(name),
        _ => dubbo_interface(name).unwrap_or(name),
    }
    .to_ascii_lowercase()
}

/// The one respect in which two names differ, if it is a likely mistake.
fn difference(kind: ResourceKind, wanted: [&str; 3], existing: [&str; 3]) -> Option<&'static str> {
    let (name, other) = (wanted[2], existing[2]);
    match [0, 1, 2].map(|part| wanted[part] == existing[part]) {
        [false, true, true] => Some(NAMESPACE),
        [true, false, true] => Some(GROUP),
        [true, true, false] if name.eq_ignore_ascii_case(other) => Some(CASE),
        [true, true, false] if kind == ResourceKind::Config => {
            match stem(name).eq_ignore_ascii_case(stem(other)) {
                true => Some(EXTENSION),
                false => is_misspelt(stem(name), stem(other)).then_some(SPELLING),
            }
        }
        [true, true, false] => match dubbo_interface(name) {
            // Dubbo also subscribes to shorter forms of the name, which no provider registers.
            Some(interface) => {
                let is_complete = |name: &str| name.matches(':').count() == 3;
                let is_same = dubbo_interface(other) == Some(interface);
                (is_same && is_complete(name) && is_complete(other)).then_some(VERSION)
            }
            None => is_misspelt(name, other).then_some(SPELLING),
        },
        _ => None,
    }
}

/// Whether two names differ by one edit. Names that differ only in digits are a series.
fn is_misspelt(name: &str, other: &str) -> bool {
    let letters = |text| str::bytes(text).filter(|byte| !byte.is_ascii_digit());
    let (first, second) = (name.as_bytes(), other.as_bytes());

    name.len() >= SPELLED_CHARS_MIN
        && name.len().abs_diff(other.len()) <= 1
        && (first.first() == second.first() || first.last() == second.last())
        && !letters(name).eq(letters(other))
        && strsim::osa_distance(name, other) == 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use ResourceKind::{Config, Naming};

    fn find(kind: ResourceKind, wanted: &str, existing: &str) -> Option<String> {
        let parse = |text| <[&str; 3]>::try_from(Vec::from_iter(str::split(text, '/'))).unwrap();
        let wanted = [parse(wanted)];
        let mut matcher = Matcher::new(kind, &wanted);
        matcher.compare(parse(existing));
        matcher.into_matches().remove(0).pop().map(|found| found.difference)
    }

    #[test]
    fn names_match_if_they_differ_in_one_respect() {
        for (kind, wanted, existing, expected) in [
            (Config, "n/g/app.yml", "n/g/app.yaml", Some(EXTENSION)),
            (Config, "n/g/app", "n/g/app.yaml", Some(EXTENSION)),
            (Config, "n/g/App.yaml", "n/g/app.yaml", Some(CASE)),
            (Config, "n/g/app.yaml", "n/G/app.yaml", Some(GROUP)),
            (Config, "n/g/app.yaml", "m/g/app.yaml", Some(NAMESPACE)),
            (Config, "n/g/odrers.yaml", "n/g/orders.yaml", Some(SPELLING)),
            (Config, "n/g/app.yml", "m/g/app.yaml", None),
            (Config, "n/g/shard-1.yaml", "n/g/shard-2.yaml", None),
            (Naming, "n/g/order", "n/g/orders", Some(SPELLING)),
            (Naming, "n/g/providers:a.B:2:", "n/g/providers:a.B:1:", Some(VERSION)),
            (Naming, "n/g/providers:a.B", "n/g/providers:a.B::", None),
            (Naming, "n/g/orders", "n/g/orders", None),
        ] {
            assert_eq!(find(kind, wanted, existing).as_deref(), expected, "{wanted} {existing}");
        }
    }
}
