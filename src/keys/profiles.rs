//! Finds the value that an environment takes from a document of another profile.

use crate::config::Config;
use crate::flatten::Key;
use crate::name;
use crate::pairing::{DEVELOPMENT, PRODUCTION};
use std::collections::{HashMap, HashSet};

/// The keys of a target that make the copy of a key unnecessary.
pub struct StandIns<'k> {
    target: &'k Config<'k>,
    by_profile: HashMap<(&'k str, &'k str), &'k Key>,
    in_own_profile: HashMap<&'k str, &'k Key>,
}

impl<'k> StandIns<'k> {
    pub fn new(target: &'k Config<'_>) -> Self {
        let own = own_profiles(target);
        let mut by_profile = HashMap::new();
        let mut in_own_profile = HashMap::new();
        for key in target.keys() {
            for profile in profile_names(&key.profile) {
                by_profile.insert((profile, &*key.canonical), key);
                if own.contains(profile) {
                    in_own_profile.insert(&*key.canonical, key);
                }
            }
        }
        Self { target, by_profile, in_own_profile }
    }

    /// Finds the key with which a key of `source` is compared.
    pub fn counterpart(&self, key: &Key, source: &Config<'_>) -> Option<&'k Key> {
        let stand_in = self.find_name(&key.profile, &key.name).filter(|_| !key.selects_profile());
        // The list of a profile hides the whole default list.
        let hiding = stand_in.filter(|it| {
            key.value.has_children()
                && key.profile.is_empty()
                && !it.profile.is_empty()
                && !is_overridden(key, it, source)
        });
        hiding.or_else(|| self.target.counterpart(key, source)).or(stand_in)
    }

    /// A profile inherits the defaults, and a default is overridden by the target's own profile.
    pub fn find_name(&self, profile: &str, name: &str) -> Option<&'k Key> {
        let canonical = name::canonical(name);
        let own = self.in_own_profile.get(&*canonical).filter(|_| profile.is_empty()).copied();

        let mut profiles = profile_names(profile).chain([""]);
        let inherited = profiles.find_map(|it| self.by_profile.get(&(it, &*canonical)).copied());
        own.or(inherited).filter(|it| name::is_same(&it.name, name))
    }
}

/// Whether `key` is a default that the source itself overrides in the profile of `stand_in`.
pub fn is_overridden(key: &Key, stand_in: &Key, source: &Config<'_>) -> bool {
    key.profile.is_empty()
        && !stand_in.profile.is_empty()
        && source.find(&stand_in.profile, &key.name).is_some()
}

/// The profiles with which the applications of a config probably run.
fn own_profiles<'k>(config: &'k Config<'_>) -> HashSet<&'k str> {
    let all = config.keys().iter().flat_map(|key| profile_names(&key.profile));
    let all: HashSet<_> = all.filter(|it| !it.is_empty()).collect();
    let active = config.find("", "spring.profiles.active").map(|key| key.value.display());
    let active = HashSet::<_>::from_iter(profile_names(active.as_deref().unwrap_or_default()));

    let rules: [&dyn Fn(&str) -> bool; 4] = [
        &|it| it == config.namespace,
        &|it| active.contains(it),
        &|it| PRODUCTION.contains(&it),
        &|it| !DEVELOPMENT.contains(&it),
    ];
    let mut selections =
        rules.iter().map(|rule| HashSet::from_iter(all.iter().copied().filter(|it| rule(it))));
    selections.find(|it| !it.is_empty()).unwrap_or_default()
}

/// The names in a profile expression. A negation may apply to any profile, as the empty name does.
fn profile_names(profile: &str) -> impl Iterator<Item = &str> {
    const NAMES_MAX: usize = 16;
    let names = profile.split([',', '|', '&', '@']).map(|it| it.trim_matches([' ', '(', ')']));
    names.map(|name| if name.starts_with('!') { "" } else { name }).take(NAMES_MAX)
}
