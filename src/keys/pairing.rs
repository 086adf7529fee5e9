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

/// A group and a data ID.
pub type Name<'a> = (&'a str, &'a str);

/// The configs of one namespace.
pub struct Side<'a> {
    namespace: &'a str,
    names: BTreeSet<Name<'a>>,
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
        Self { namespace, names: names.iter().copied().collect() }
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

/// Returns sorted pairs in which each config occurs once. Equal names are paired first. Where
/// several names would fit, none is chosen.
pub fn pair<'a>(source: &Side<'a>, target: &Side<'a>) -> Vec<Pair> {
    let new_pair = |group: &str, [source, target]: [&str; 2]| Pair {
        group: group.to_owned(),
        source: source.to_owned(),
        target: target.to_owned(),
    };
    let common = source.names.intersection(&target.names);
    let mut pairs = Vec::from_iter(common.map(|(group, name)| new_pair(group, [name, name])));

    let sides = [source, target];
    let mut similar: BTreeMap<_, [Vec<&str>; 2]> = BTreeMap::new();
    for (this, other) in [(0, 1), (1, 0)] {
        for &(group, data_id) in sides[this].names.difference(&sides[other].names) {
            let Parts { stem, extension, .. } = sides[this].split(data_id);
            let extension = Format::detect(extension, "").is_none().then_some(extension);
            similar.entry((group, stem, extension)).or_default()[this].push(data_id);
        }
    }

    let environments = sides.map(Side::environment);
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
