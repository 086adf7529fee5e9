//! Pairs the configs of two environments, such as `orders-test.yml` and `orders-prod.yml`.

use crate::tree::Format;
use std::collections::{BTreeMap, BTreeSet};

const ENVIRONMENTS: [&str; 21] = [
    "local",
    "dev",
    "develop",
    "development",
    "test",
    "testing",
    "qa",
    "sit",
    "fat",
    "uat",
    "stg",
    "stage",
    "staging",
    "pre",
    "preprod",
    "canary",
    "pro",
    "prd",
    "prod",
    "production",
    "online",
];

pub(crate) const DEVELOPMENT: [&str; 6] =
    ["local", "dev", "develop", "development", "test", "testing"];
pub(crate) const PRODUCTION: [&str; 5] = ["pro", "prd", "prod", "production", "online"];

/// A group and a data ID.
pub type Name<'a> = (&'a str, &'a str);

/// The configs of one namespace.
pub struct Side<'a> {
    namespace: &'a str,
    names: BTreeSet<Name<'a>>,
    /// The same names by group, for lookups with a temporary text.
    data_ids: BTreeMap<&'a str, BTreeSet<&'a str>>,
}

/// Two data IDs. One of them may not exist, and is then the name that the config would get.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pair {
    pub group: String,
    pub source: String,
    pub target: String,
}

/// A data ID, split around the environment at the end of its name.
struct Parts<'a> {
    stem: &'a str,
    environment: &'a str,
    extension: &'a str,
}

impl<'a> Side<'a> {
    pub fn new(namespace: &'a str, names: &[Name<'a>]) -> Self {
        let mut data_ids: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for &(group, data_id) in names {
            data_ids.entry(group).or_default().insert(data_id);
        }
        Self { namespace, data_ids, names: names.iter().copied().collect() }
    }

    fn split(&self, data_id: &'a str) -> Parts<'a> {
        let split_at = |end: usize| {
            let (name, extension) = data_id.split_at(end);
            let mut words = std::iter::once(self.namespace).chain(ENVIRONMENTS);
            words.find_map(|environment| {
                let stem =
                    name.strip_suffix(environment).filter(|it| it.ends_with(['-', '_', '.']))?;
                Some(Parts { stem, environment, extension })
            })
        };

        let dot = data_id.rfind('.').unwrap_or(data_id.len());
        let (stem, extension) = data_id.split_at(dot);
        let parts = split_at(data_id.len()).or_else(|| split_at(dot));
        parts.unwrap_or(Parts { stem, environment: "", extension })
    }

    /// The word that most data IDs end in, or else the namespace's ID if that is an environment.
    fn environment(&self) -> Option<&'a str> {
        let mut counts = BTreeMap::new();
        for (_, data_id) in &self.names {
            *counts.entry(self.split(data_id).environment).or_insert(0) += 1;
        }
        counts.remove("");

        let most = counts.into_iter().max_by_key(|(word, count)| (*word == self.namespace, *count));
        most.map(|(word, _)| word).or(ENVIRONMENTS.into_iter().find(|it| *it == self.namespace))
    }

    /// The only candidate, or the only one that is named after the namespace.
    fn choose(&self, candidates: &[&'a str]) -> Option<&'a str> {
        let fits =
            |it: &&&'a str| candidates.len() == 1 || self.split(it).environment == self.namespace;
        let mut fitting = candidates.iter().filter(fits);
        fitting.next().copied().filter(|_| fitting.next().is_none())
    }
}

/// Finds the target's own version of a config that both sides have. After a clone, production
/// may hold an unused `x-test.yml` beside its `x-prod.yml`.
fn own_version<'a>(
    [source, target]: [&Side<'a>; 2],
    [from, to]: [Option<&str>; 2],
    (group, data_id): Name<'a>,
) -> Option<&'a str> {
    let Parts { stem, environment, extension } = source.split(data_id);
    if from != Some(environment)
        || environment == target.namespace
        || PRODUCTION.contains(&environment)
    {
        return None;
    }

    let mut words = std::iter::once(target.namespace)
        .chain(to)
        .chain(PRODUCTION)
        .filter(|it| *it != environment);
    words.find_map(|word| {
        let extensions = [extension, ".yml", ".yaml"]
            .into_iter()
            .filter(|it| Format::detect(it, "") == Format::detect(extension, ""));
        let mut names = extensions.map(|extension| format!("{stem}{word}{extension}"));
        let own = names.find_map(|name| target.data_ids.get(group)?.get(&*name).copied())?;
        (word == target.namespace || !source.names.contains(&(group, own))).then_some(own)
    })
}

/// Returns sorted pairs in which each config of the source occurs once. Where several names would
/// fit, none is chosen.
pub fn pair<'a>(source: &Side<'a>, target: &Side<'a>) -> Vec<Pair> {
    let new_pair = |group: &str, [source, target]: [&str; 2]| Pair {
        group: group.to_owned(),
        source: source.to_owned(),
        target: target.to_owned(),
    };
    let sides = [source, target];
    let environments = sides.map(Side::environment);

    let mut pairs = Vec::new();
    let mut paired = BTreeSet::new();
    for &(group, data_id) in source.names.intersection(&target.names) {
        let counterpart = own_version(sides, environments, (group, data_id)).unwrap_or(data_id);
        pairs.push(new_pair(group, [data_id, counterpart]));
        paired.extend([(group, data_id), (group, counterpart)]);
    }

    let mut similar: BTreeMap<_, [Vec<&str>; 2]> = BTreeMap::new();
    for this in [0, 1] {
        for &(group, data_id) in sides[this].names.difference(&paired) {
            let Parts { stem, extension, .. } = sides[this].split(data_id);
            let extension = Format::detect(extension, "").is_none().then_some(extension);
            similar.entry((group, stem, extension)).or_default()[this].push(data_id);
        }
    }

    for ((group, ..), candidates) in similar {
        let chosen = source.choose(&candidates[0]).zip(target.choose(&candidates[1]));
        let chosen = chosen.map(<[&str; 2]>::from);
        pairs.extend(chosen.map(|names| new_pair(group, names)));

        for (this, other) in [(0, 1), (1, 0)] {
            for &data_id in
                candidates[this].iter().filter(|it| chosen.is_none_or(|pair| pair[this] != **it))
            {
                let Parts { stem, environment, extension } = sides[this].split(data_id);
                let word = environments[other].filter(|_| environments[this] == Some(environment));
                let renamed = word.map(|word| format!("{stem}{word}{extension}"));
                let is_free =
                    |name: &&str| !sides.iter().any(|it| it.names.contains(&(group, name)));

                let mut names = [data_id; 2];
                names[other] = renamed.as_deref().filter(is_free).unwrap_or(data_id);
                pairs.push(new_pair(group, names));
            }
        }
    }

    pairs.sort();
    pairs
}
