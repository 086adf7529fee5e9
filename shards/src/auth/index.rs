//! An index over the permissions of one role, so that a decision compares only a few of them.
//!
//! Permissions are indexed by the text before the first `*` of their namespace, group and name.
//! The index only selects candidates, and each is then matched in full, so it cannot grant access.

use super::identities::Permission;
use super::resource::{Action, Resource};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Up to this many permissions, comparing all of them is faster than an index lookup.
const LINEAR_SEARCH_MAX: usize = 2;

/// Indexes into a role's permission list, keyed by namespace, group and name prefix.
type PermissionPositions = PrefixMap<PrefixMap<PrefixMap<Vec<usize>>>>;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct RoleIndex {
    rows: Arc<Vec<Permission>>,
    positions: Option<PermissionPositions>,
}

impl RoleIndex {
    pub fn new(rows: Arc<Vec<Permission>>) -> Self {
        let prefix = |at: usize, part: usize| rows[at].pattern.literal_prefixes()[part];
        let by_name = |all| PrefixMap::new(all, |at| prefix(at, 2), |all| all);
        let by_group = |all| PrefixMap::new(all, |at| prefix(at, 1), by_name);
        let positions = (rows.len() > LINEAR_SEARCH_MAX)
            .then(|| PrefixMap::new((0..rows.len()).collect(), |at| prefix(at, 0), by_group));
        Self { rows, positions }
    }

    pub fn permissions(&self) -> &Arc<Vec<Permission>> {
        &self.rows
    }

    pub fn allows(&self, action: Action, resource: &Resource<'_>) -> bool {
        self.any_candidate_permission(resource, |row| {
            row.action.includes(action) && row.pattern.covers(resource)
        })
    }

    /// Whether `accept` returns true for any permission that could cover `resource`.
    fn any_candidate_permission(
        &self,
        resource: &Resource<'_>,
        mut accept: impl FnMut(&Permission) -> bool,
    ) -> bool {
        let (Some(positions), Some([namespace, group, name])) =
            (&self.positions, resource.namespace_group_name())
        else {
            return self.rows.iter().any(accept);
        };
        positions.matching(namespace).any(|groups| {
            groups.matching(group).any(|names| {
                names.matching(name).any(|found| found.iter().any(|at| accept(&self.rows[*at])))
            })
        })
    }
}

/// A sorted map whose lookup finds every entry whose key is a prefix of a given string.
#[derive(Debug, PartialEq, Eq)]
struct PrefixMap<T>(Vec<Entry<T>>);

#[derive(Debug, PartialEq, Eq)]
struct Entry<T> {
    key: Box<str>,
    /// The entry with the longest key that is a proper prefix of this one.
    parent: Option<usize>,
    value: T,
}

impl<T> PrefixMap<T> {
    /// Groups `positions` by their `key`, and maps each key to the `value` built from its group.
    fn new<'a>(
        positions: Vec<usize>,
        key: impl Fn(usize) -> &'a str,
        value: impl Fn(Vec<usize>) -> T,
    ) -> Self {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for position in positions {
            groups.entry(key(position)).or_default().push(position);
        }
        let mut map = Self(Vec::with_capacity(groups.len()));
        for (key, group) in groups {
            let parent = map.longest_prefix(key);
            map.0.push(Entry { key: key.into(), parent, value: value(group) });
        }
        map
    }

    /// Finds the longest key that is a prefix of `text`. It is the last key that sorts at or before
    /// `text`, or an ancestor of that key, because all keys in between start with the prefix.
    fn longest_prefix(&self, text: &str) -> Option<usize> {
        let last = self.0.partition_point(|entry| *entry.key <= *text).checked_sub(1);
        self.self_and_ancestors(last).find(|at| text.starts_with(&*self.0[*at].key))
    }

    fn self_and_ancestors(&self, first: Option<usize>) -> impl Iterator<Item = usize> {
        std::iter::successors(first, |at| self.0[*at].parent)
    }

    fn matching(&self, text: &str) -> impl Iterator<Item = &T> {
        self.self_and_ancestors(self.longest_prefix(text)).map(|at| &self.0[at].value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::identities::PermissionAction;
    use crate::auth::resource::{ResourceKind, ResourcePattern};
    use proptest::prelude::*;

    fn role_index(patterns: impl IntoIterator<Item = String>) -> RoleIndex {
        let action = PermissionAction::Read;
        let row = |text: String| Permission { pattern: ResourcePattern::new(&text), action };
        RoleIndex::new(Arc::new(patterns.into_iter().map(row).collect()))
    }

    fn candidates(role: &RoleIndex, resource: &Resource<'_>) -> Vec<Permission> {
        let mut found = Vec::new();
        role.any_candidate_permission(resource, |row| {
            found.push(row.clone());
            false
        });
        found
    }

    #[test]
    fn index_narrows_many_permissions_to_one_candidate() {
        let kind = ResourceKind::Config;
        let resource = Resource::Item { namespace: "n150", group: "g150", kind, name: "a150.yaml" };
        for shape in ["n#:*:*", "*:g#:*", "n150:*:config/a#*", "n150:g150:config/a#.yaml"] {
            let role = role_index((100..300).map(|number| shape.replace('#', &number.to_string())));
            assert_eq!(candidates(&role, &resource).len(), 1, "{shape}");
            assert!(role.allows(Action::Read, &resource), "{shape}");
            assert!(!role.allows(Action::Write, &resource), "{shape}");
        }
    }

    proptest! {
        #[test]
        fn index_finds_every_matching_permission(
            patterns in prop::collection::vec(
                r"(pub|[aé]{0,2})\*?:?[aé]?\*?:(config/|ai/|con|\*/)?[aé/:]{0,2}\*?a?", 0..60),
            namespace in "[aé :]{0,2}",
            group in "[aé :]{0,2}",
            name in "[aé/: ]{0,3}",
        ) {
            let (role, kind) = (role_index(patterns), ResourceKind::Config);
            let item = Resource::Item { namespace: &namespace, group: &group, kind, name: &name };
            for resource in [item, Resource::Named(&name)] {
                let found = candidates(&role, &resource);
                for row in role.rows.iter().filter(|row| row.pattern.covers(&resource)) {
                    prop_assert!(found.contains(row), "{row:?}");
                }
            }
        }
    }
}
