//! The difference between two views of a service under a filter.
//!
//! Instances are compared by address (ip, port, cluster), because several clients may publish
//! different instances at one address.

use super::{Filter, ListedHost, View};
use ahash::RandomState;
use bytes::Bytes;
use std::collections::{HashMap, HashSet};

#[derive(Debug)]
pub struct ViewDiff {
    /// All current instances at the addresses where something has changed.
    pub updated: Bytes,
    /// For each address that no longer has an instance, one of the instances that it had.
    pub removed: Bytes,
}

impl View {
    /// Whether every filter gives the same list as in `earlier`, apart from its revision and order.
    /// May return false if several instances share an address.
    pub(crate) fn has_content_of(&self, earlier: &View) -> bool {
        let summary = |it: &View| (it.len(), it.hosts_json_bytes, it.cache_ms, it.metadata);
        if summary(self) != summary(earlier) || self.source_metadata != earlier.source_metadata {
            return false;
        }

        // An instance that is registered again moves to the end, and the others keep their order.
        let mut rest = self.hosts.iter().peekable();
        let is_displaced = |host: &&ListedHost| rest.next_if_eq(host).is_none();
        let mut displaced: Vec<_> = earlier.hosts.iter().filter(is_displaced).collect();
        if rest.peek().is_some_and(|host| !displaced.contains(host)) {
            return false;
        }

        let mut appended: Vec<_> = rest.collect();
        displaced.sort_by_key(|host| address(host));
        appended.sort_by_key(|host| address(host));
        displaced == appended
    }

    /// The changes from the list of `base` to that of this view. `None` if they exceed `bytes_max`.
    /// Costs a comparison of both lists and a hash of each address.
    pub fn diff(
        &self,
        base: &View,
        filter: &Filter,
        bytes_max: usize,
        hasher: &RandomState,
    ) -> Option<ViewDiff> {
        let (old, new) = (base.select_hosts(filter, true), self.select_hosts(filter, true));
        let old_protection = base.protection_of(&old);
        let new_protection = self.protection_of(&new);

        // Most changes keep the order, so that only a few instances need to be hashed.
        let is_same = |(old, new): &(&&ListedHost, &&ListedHost)| {
            old.shown(old_protection) == new.shown(new_protection)
        };
        let start = old.iter().zip(&new).take_while(is_same).count();
        let ends = old[start..].iter().rev().zip(new[start..].iter().rev());
        let end = ends.take_while(is_same).count();
        let (old_rest, new_rest) = (&old[start..old.len() - end], &new[start..new.len() - end]);

        // Use counts instead of a set: the protect threshold can make two instances look equal.
        let mut balances = HashMap::with_hasher(hasher.clone());
        for &host in old_rest {
            balances.entry(host.shown(old_protection)).or_insert((0, host)).0 -= 1;
        }
        for &host in new_rest {
            balances.entry(host.shown(new_protection)).or_insert((0, host)).0 += 1;
        }
        let mut changed = HashSet::with_hasher(hasher.clone());
        let unbalanced = balances.into_values().filter(|(balance, _)| *balance != 0_i32);
        changed.extend(unbalanced.map(|(_, host)| address(host)));

        let updated: Vec<_> =
            new.iter().copied().filter(|host| changed.contains(&address(host))).collect();
        for host in &updated {
            changed.remove(&address(host));
        }
        let removed: Vec<_> =
            old_rest.iter().copied().filter(|host| changed.remove(&address(host))).collect();

        let bytes: usize = updated.iter().chain(&removed).map(|it| it.json_bytes as usize).sum();
        (bytes <= bytes_max).then(|| ViewDiff {
            updated: self.hosts_json_array(&updated, new_protection),
            removed: base.hosts_json_array(&removed, old_protection),
        })
    }
}

/// An instance's IP, port and cluster. A missing IP is empty; a negative port is 0.
fn address(ListedHost { host, .. }: &ListedHost) -> (&str, i32, &str) {
    (host.ip(), host.port().max(0), host.cluster())
}
