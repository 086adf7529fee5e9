//! The difference between two views of a service under a filter.
//!
//! Instances are compared by address (ip, port, cluster), because several clients may publish
//! different instances at one address. Their JSON is compared without parsing it.

use super::{Filter, HostSpan, Protection, View};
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

/// An instance's JSON before the `healthy` value, that value as clients see it, and the rest.
type HostContent<'a> = (&'a [u8], bool, &'a [u8]);

/// An instance's JSON-escaped IP, port and cluster.
type Address<'a> = (&'a [u8], &'a [u8], &'a str);

impl View {
    /// The changes from the list of `base` to that of this view. `None` if they exceed `bytes_max`.
    /// Costs a comparison of both texts and a hash of each address.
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
        let old_content = |host: &HostSpan| base.host_content(*host, old_protection);
        let new_content = |host: &HostSpan| self.host_content(*host, new_protection);

        // Most changes keep the order, so that only a few instances need to be hashed.
        let is_same = |(old, new): &(&HostSpan, &HostSpan)| old_content(old) == new_content(new);
        let start = old.iter().zip(&new).take_while(is_same).count();
        let ends = old[start..].iter().rev().zip(new[start..].iter().rev());
        let end = ends.take_while(is_same).count();
        let (old_rest, new_rest) = (&old[start..old.len() - end], &new[start..new.len() - end]);

        // Use counts instead of a set: the protect threshold can make two instances look equal.
        let mut balances = HashMap::with_hasher(hasher.clone());
        for host in old_rest {
            balances.entry(old_content(host)).or_insert((0, base, *host)).0 -= 1;
        }
        for host in new_rest {
            balances.entry(new_content(host)).or_insert((0, self, *host)).0 += 1;
        }
        let mut changed = HashSet::with_hasher(hasher.clone());
        let unbalanced = balances.into_values().filter(|(balance, ..)| *balance != 0_i32);
        changed.extend(unbalanced.map(|(_, view, host)| view.host_address(host)));

        let is_updated = |host: &HostSpan| changed.contains(&self.host_address(*host));
        let updated: Vec<_> = new.iter().copied().filter(is_updated).collect();
        for host in &updated {
            changed.remove(&self.host_address(*host));
        }
        let is_removed = |host: &HostSpan| changed.remove(&base.host_address(*host));
        let removed: Vec<_> = old_rest.iter().copied().filter(is_removed).collect();
        let bytes: usize = updated.iter().chain(&removed).map(|host| host.bytes as usize).sum();
        (bytes <= bytes_max).then(|| ViewDiff {
            updated: self.hosts_json_array(&updated, new_protection),
            removed: base.hosts_json_array(&removed, old_protection),
        })
    }

    fn host_content(&self, host: HostSpan, protection: Protection) -> HostContent<'_> {
        let text = &self.text[host.start as usize..][..host.bytes as usize];
        let (before, rest) = text.split_at(host.healthy_at as usize);
        let stored = if host.is_healthy() { "true" } else { "false" };
        (before, host.is_healthy() || protection.covers_host(host), &rest[stored.len()..])
    }

    /// Extracts an instance's address from its JSON. A missing IP is empty; a negative port is 0.
    fn host_address(&self, host: HostSpan) -> Address<'_> {
        const IP: &[u8] = b",\"ip\":\"";
        // `{"instanceId":"…","ip":"…","port":80,"weight":1.0,"healthy":`
        let text = &self.text[host.start as usize..][..host.healthy_at as usize];
        let mut members = text.rsplitn(4, |byte| *byte == b',').skip(2);
        let port = &members.next().expect("every instance has a port")[b"\"port\":".len()..];
        let port = if port.starts_with(b"-") { b"0" } else { port };
        let strings = members.next().expect("every instance has an id");
        // Quotes inside JSON strings are escaped, so only the `ip` key itself can match.
        let strings = &strings[..strings.len() - 1];
        let ip_at = strings.windows(IP.len()).rposition(|window| window == IP);
        let ip = ip_at.map_or(&[][..], |at| &strings[at + IP.len()..]);
        (ip, port, &self.clusters[host.cluster_number()])
    }
}
