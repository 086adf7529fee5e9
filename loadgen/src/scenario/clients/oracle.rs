//! Checks the instance lists that clients receive, using 21 bytes of memory per subscription.
//!
//! A list is stored as the sum of its hosts' fingerprints, so that the order does not matter and
//! two lists are compared in one step.

use super::topology::Topology;
use crate::push;
use crate::scenario::feed::{self, SEQUENCE_KEY};
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

/// Maximum number of lists in [`ListCache`]: enough for the changes in progress at the same time.
const RECENT_LISTS_MAX: usize = 128;

/// A received instance list, with only the fields that are needed to verify it.
pub(in crate::scenario) struct InstanceList {
    /// The service's number, parsed from its name.
    service: usize,
    fingerprint: u64,
    last_ref_time: i64,
    /// The IPv4 address and sequence number of each host.
    hosts: Vec<(u32, u64)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PushBody<'a> {
    #[serde(borrow)]
    service_info: ServiceInfoView<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceInfoView<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow)]
    hosts: Vec<ListedHost<'a>>,
    last_ref_time: i64,
}

#[derive(Deserialize)]
struct ListedHost<'a> {
    #[serde(borrow)]
    ip: Cow<'a, str>,
    #[serde(borrow)]
    metadata: HostMetadata<'a>,
}

/// The one metadata entry of a [`feed::instance`] that is needed to verify instance lists.
#[derive(Deserialize)]
struct HostMetadata<'a> {
    #[serde(borrow)]
    seq: Cow<'a, str>,
}

const _: () = assert!(matches!(SEQUENCE_KEY.as_bytes(), b"seq"));

/// Recently decoded lists. All subscribers of a service get the same bytes except for the request
/// ID, so decoding each list only once keeps the generator faster than the server.
pub(in crate::scenario) struct ListCache<List = InstanceList> {
    /// A sampled hash of each cached list, so that a lookup reads only a few cache lines.
    samples: Vec<u64>,
    recent: Vec<(Vec<u8>, usize, Rc<List>)>,
    next: usize,
}

impl<List> Default for ListCache<List> {
    fn default() -> Self {
        Self { samples: Vec::new(), recent: Vec::new(), next: 0 }
    }
}

impl ListCache {
    /// Decodes the instance list in `body`, or returns the cached list of an identical body.
    pub(in crate::scenario) fn get_or_decode(&mut self, body: &[u8]) -> Option<Rc<InstanceList>> {
        self.get_or_parse(body, InstanceList::parse)
    }
}

impl<List> ListCache<List> {
    /// Returns the cached list of an identical body, or else calls `parse`.
    pub(in crate::scenario) fn get_or_parse(
        &mut self,
        body: &[u8],
        parse: impl FnOnce(&[u8]) -> Option<List>,
    ) -> Option<Rc<List>> {
        let (before, after) = push::split_around_request_id(body);
        let sample = sampled_hash(before, after);
        for (at, _) in self.samples.iter().enumerate().filter(|(_, it)| **it == sample) {
            let (bytes, split, list) = &self.recent[at];
            if *split == before.len() && bytes[..*split] == *before && bytes[*split..] == *after {
                return Some(list.clone());
            }
        }
        let list = Rc::new(parse(body)?);
        if self.recent.len() < RECENT_LISTS_MAX {
            self.samples.push(sample);
            self.recent.push(([before, after].concat(), before.len(), list.clone()));
            return Some(list);
        }
        let (bytes, split, cached) = &mut self.recent[self.next];
        bytes.clear();
        bytes.extend_from_slice(before);
        bytes.extend_from_slice(after);
        (*split, *cached) = (before.len(), list.clone());
        self.samples[self.next] = sample;
        self.next = (self.next + 1) % RECENT_LISTS_MAX;
        Some(list)
    }
}

/// Hashes the lengths and some evenly spaced bytes: cheap, but may collide.
fn sampled_hash(before: &[u8], after: &[u8]) -> u64 {
    let mix = |sum: u64, byte: u64| (sum ^ byte).wrapping_mul(0x0000_0100_0000_01b3);
    let lengths = mix(before.len() as u64, after.len() as u64);
    let bytes = before.iter().chain(after).step_by(((before.len() + after.len()) / 512).max(16));
    bytes.fold(lengths, |sum, byte| mix(sum, u64::from(*byte)))
}

impl InstanceList {
    /// Parses the JSON body of a push or of a subscribe response.
    pub(super) fn parse(body: &[u8]) -> Option<Self> {
        let body: PushBody<'_> = serde_json::from_slice(body).ok()?;
        let mut hosts = Vec::with_capacity(body.service_info.hosts.len());
        for host in body.service_info.hosts {
            let ip: std::net::Ipv4Addr = host.ip.parse().ok()?;
            let sequence = host.metadata.seq.parse().ok()?;
            hosts.push((u32::from(ip), sequence));
        }
        let fingerprint = hosts
            .iter()
            .fold(0u64, |sum, (ip, sequence)| sum.wrapping_add(fingerprint(*ip, *sequence)));
        let service = feed::service_number(&body.service_info.name)?;
        Some(Self { service, fingerprint, last_ref_time: body.service_info.last_ref_time, hosts })
    }
}

impl InstanceList {
    pub(in crate::scenario) fn revision(&self) -> i64 {
        self.last_ref_time
    }

    pub(in crate::scenario) fn highest_sequence(&self) -> u64 {
        self.hosts.iter().map(|(_, sequence)| *sequence).max().unwrap_or_default()
    }

    /// Returns each host's instance number, as passed to [`feed::instance`]. An address that the
    /// generator did not register yields an out-of-range number.
    pub(in crate::scenario) fn instance_numbers(&self) -> impl Iterator<Item = usize> {
        self.hosts.iter().map(|(ip, _)| ip.wrapping_sub(instance_ip(0)) as usize)
    }

    pub(super) fn is_complete(&self, service: usize, hosts: usize) -> bool {
        self.service == service && self.hosts.len() == hosts
    }
}

#[derive(Clone, Copy, Default)]
struct SeenList {
    fingerprint: u64,
    last_ref_time: i64,
}

/// A change that some subscribers have not received yet.
struct PendingChange {
    instance: usize,
    sequence: u64,
    started_ns: u64,
    /// The fingerprint of the instance list before the change.
    before: u64,
    /// One flag per subscriber of the service, set once that subscriber has received the change.
    received: Vec<bool>,
    remaining: usize,
}

pub(in crate::scenario) struct ListDelivery {
    pub(in crate::scenario) started_ns: u64,
    pub(in crate::scenario) was_last: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::scenario) enum ListSource {
    Push,
    Response,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::scenario) struct ListErrors {
    /// The number of lists whose revision is lower than one that the client already received.
    pub(in crate::scenario) out_of_order: u64,
    /// The number of lists that had a new revision but lacked a change the client had received.
    pub(in crate::scenario) stale: u64,
    /// The number of pushes that repeated a list already pushed to the same client.
    pub(in crate::scenario) duplicate: u64,
    /// The number of received lists for services to which the client does not subscribe.
    pub(in crate::scenario) unexpected: u64,
    /// The number of empty lists sent to clients whose previous list had hosts.
    pub(in crate::scenario) emptied: u64,
    /// The number of incomplete lists sent to clients whose previous list was complete.
    pub(in crate::scenario) shrunk: u64,
    /// Counted after [`ListOracle::expect_complete_lists`]: lists that lack an instance
    /// (`incomplete`) and lists that are wrong in any other way (`surplus`).
    pub(in crate::scenario) incomplete: u64,
    pub(in crate::scenario) surplus: u64,
}

/// The sequence number of an instance that was never registered.
const UNREGISTERED: u32 = u32::MAX;

/// Tracks each service's expected instance list and the last list that each client received.
pub(in crate::scenario) struct ListOracle {
    topology: Topology,
    /// The last received instance list, per client and subscription.
    seen: Vec<SeenList>,
    /// For each client and subscription, whether the last received list arrived in a push.
    pushed: Vec<bool>,
    /// Per service, the sum of the fingerprints of its registered hosts.
    lists: Vec<u64>,
    sequences: Vec<u32>,
    pending: HashMap<usize, PendingChange>,
    /// True while only the load generator changes the lists, so any unexpected list is stale.
    steady: bool,
    /// The instances that were missing from any list since [`Self::expect_complete_lists`].
    missing: Option<HashSet<usize>>,
    errors: ListErrors,
}

impl ListOracle {
    pub(in crate::scenario) fn new(topology: Topology) -> Self {
        Self {
            topology,
            seen: vec![SeenList::default(); topology.total_subscriptions()],
            pushed: vec![false; topology.total_subscriptions()],
            lists: vec![0; topology.service_count()],
            sequences: vec![UNREGISTERED; topology.total_instances()],
            pending: HashMap::new(),
            steady: false,
            missing: None,
            errors: ListErrors::default(),
        }
    }

    /// Adds an instance to its service's expected list, unless the instance is already registered.
    pub(super) fn on_registered(&mut self, instance: usize) {
        if self.sequences[instance] == UNREGISTERED {
            self.sequences[instance] = 0;
            let list = &mut self.lists[self.topology.service_of(instance)];
            *list = list.wrapping_add(fingerprint(instance_ip(instance), 0));
        }
    }

    pub(super) fn is_pending(&self, service: usize) -> bool {
        self.pending.contains_key(&service)
    }

    pub(super) fn last_sequence(&self, instance: usize) -> u64 {
        match self.sequences[instance] {
            UNREGISTERED => 0,
            sequence => u64::from(sequence),
        }
    }

    pub(super) fn begin_change(&mut self, instance: usize, sequence: u64, started_ns: u64) {
        let service = self.topology.service_of(instance);
        let (ip, before) = (instance_ip(instance), self.last_sequence(instance));
        self.sequences[instance] = sequence as u32;
        let list = &mut self.lists[service];
        let pending = PendingChange {
            instance,
            sequence,
            started_ns,
            before: *list,
            received: vec![false; self.topology.subscriber_count(service)],
            remaining: self.topology.subscriber_count(service),
        };
        *list = list.wrapping_sub(fingerprint(ip, before)).wrapping_add(fingerprint(ip, sequence));
        self.pending.insert(service, pending);
    }

    /// Sets steady mode, where any unexpected list is stale. All clients must have correct lists.
    pub(in crate::scenario) fn set_steady(&mut self, steady: bool) {
        self.steady = steady;
    }

    /// From now on every list must contain all instances, even if connections are lost.
    pub(in crate::scenario) fn expect_complete_lists(&mut self) {
        self.missing = Some(HashSet::new());
    }

    pub(in crate::scenario) fn missing_instances(&self) -> u64 {
        self.missing.as_ref().map_or(0, |missing| missing.len() as u64)
    }

    /// If complete lists are expected, counts a wrong list as incomplete or as having extras.
    fn record_missing(&mut self, list: &InstanceList) {
        let Some(missing) = &mut self.missing else { return };
        let listed: HashSet<usize> = list.instance_numbers().collect();
        let first = list.service * self.topology.per_service;
        let all = first..first + self.topology.instance_count(list.service);
        let absent: Vec<usize> = all.filter(|instance| !listed.contains(instance)).collect();
        self.errors.incomplete += u64::from(!absent.is_empty());
        self.errors.surplus += u64::from(absent.is_empty());
        missing.extend(absent);
    }

    /// Clears a disconnected client's push history, so its next push does not count as a duplicate.
    pub(super) fn clear_push_history(&mut self, client: usize) {
        for at in 0..self.topology.subscriptions_per_client() {
            self.pushed[self.topology.instance_index(client, at)] = false;
        }
    }

    /// Forgets the revisions of a restarted client. Each node assigns its own, and a new process
    /// may connect to another node.
    pub(super) fn forget_revisions(&mut self, client: usize) {
        for at in 0..self.topology.subscriptions_per_client() {
            self.seen[self.topology.instance_index(client, at)].last_ref_time = 0;
        }
    }

    /// Checks a client's list. Returns a delivery when a list first shows the pending change.
    pub(in crate::scenario) fn check(
        &mut self,
        client: usize,
        list: &InstanceList,
        source: ListSource,
    ) -> Option<ListDelivery> {
        let service = list.service;
        let Some((at, rank)) = self.topology.find_subscription(client, service) else {
            self.errors.unexpected += 1;
            return None;
        };
        let index = self.topology.instance_index(client, at);
        self.compare_with_previous(index, list, source);
        let is_current = list.fingerprint == self.lists[service];
        if !is_current {
            self.record_missing(list);
        }
        let Some(pending) = self.pending.get_mut(&service) else {
            self.errors.stale += u64::from(self.steady && !is_current);
            return None;
        };
        let received = &mut pending.received[rank];
        let has_change = list.hosts.contains(&(instance_ip(pending.instance), pending.sequence));
        // In steady mode, the list must match the state just before or after this change.
        let is_before = !*received && list.fingerprint == pending.before;
        let is_stale =
            if self.steady { !is_current && !is_before } else { *received && !has_change };
        self.errors.stale += u64::from(is_stale);
        if *received || !has_change {
            return None;
        }
        *received = true;
        pending.remaining -= 1;
        let (started_ns, was_last) = (pending.started_ns, pending.remaining == 0);
        if was_last {
            self.pending.remove(&service);
        }
        Some(ListDelivery { started_ns, was_last })
    }

    fn compare_with_previous(&mut self, index: usize, list: &InstanceList, source: ListSource) {
        let Self { seen, pushed, errors, lists, .. } = self;
        let (last, pushed) = (&mut seen[index], &mut pushed[index]);
        let same = last.last_ref_time == list.last_ref_time && last.fingerprint == list.fingerprint;
        errors.out_of_order += u64::from(list.last_ref_time < last.last_ref_time);
        errors.duplicate += u64::from(same && *pushed && source == ListSource::Push);
        let had_all = last.fingerprint != 0 && last.fingerprint == lists[list.service];
        if list.hosts.is_empty() {
            errors.emptied += u64::from(last.fingerprint != 0);
        } else if had_all && list.hosts.len() < self.topology.instance_count(list.service) {
            errors.shrunk += 1;
        }
        *pushed = source == ListSource::Push || (same && *pushed);
        last.fingerprint = list.fingerprint;
        last.last_ref_time = list.last_ref_time;
    }

    /// Whether a queried list is as expected. Always true while its service has a pending change.
    pub(super) fn is_expected(&self, actual: &InstanceList) -> bool {
        let list = self.lists.get(actual.service);
        list == Some(&actual.fingerprint) || self.is_pending(actual.service)
    }

    pub(in crate::scenario) fn count_stale(
        &self,
        mut is_connected: impl FnMut(u32) -> bool,
    ) -> usize {
        let mut behind = 0;
        for (index, last) in self.seen.iter().enumerate() {
            let (client, at) = (index % self.topology.clients, index / self.topology.clients);
            let wrong =
                last.fingerprint != self.lists[self.topology.subscribed_service(client, at)];
            behind += usize::from(wrong && is_connected(client as u32));
        }
        behind
    }

    pub(in crate::scenario) fn errors(&self) -> ListErrors {
        self.errors
    }
}

/// Returns the IPv4 address that [`feed::instance`] assigns to an instance number.
fn instance_ip(instance: usize) -> u32 {
    10 << 24 | (instance as u32 & 0xff_ffff)
}

/// Hashes a host to 64 bits with the splitmix64 finalizer.
fn fingerprint(ip: u32, sequence: u64) -> u64 {
    let mut z = u64::from(ip) << 32 ^ sequence.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ z >> 31
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::feed;
    use nacre_proto::client::ServiceInfo;
    use serde_json::json;

    fn body(service: usize, hosts: &[(usize, u64)], last_ref_time: i64, id: &str) -> Vec<u8> {
        let hosts = hosts.iter().map(|(instance, seq)| feed::instance(*instance, *seq, 0));
        let name = feed::service_name("run", service);
        let service_info =
            ServiceInfo { name, hosts: hosts.collect(), last_ref_time, ..ServiceInfo::default() };
        json!({"requestId": id, "serviceInfo": service_info}).to_string().into_bytes()
    }

    fn list(service: usize, hosts: &[(usize, u64)], last_ref_time: i64) -> InstanceList {
        InstanceList::parse(&body(service, hosts, last_ref_time, "1")).unwrap()
    }

    #[test]
    fn list_cache_decodes_identical_bodies_once() {
        let mut cache = ListCache::default();
        let first = cache.get_or_decode(&body(0, &[(1, 7)], 5, "1")).unwrap();
        assert!(Rc::ptr_eq(&first, &cache.get_or_decode(&body(0, &[(1, 7)], 5, "22")).unwrap()));
        assert_eq!(cache.get_or_decode(&body(0, &[(1, 7)], 6, "1")).unwrap().last_ref_time, 6);
        for time in 10..10 + RECENT_LISTS_MAX as i64 {
            cache.get_or_decode(&body(0, &[(1, 7)], time, "1")).unwrap();
        }
        assert_eq!(cache.recent.len(), RECENT_LISTS_MAX);
        let last = 9 + RECENT_LISTS_MAX as i64;
        let again = cache.get_or_decode(&body(0, &[(1, 7)], last, "333")).unwrap();
        assert!(Rc::ptr_eq(&again, &cache.get_or_decode(&body(0, &[(1, 7)], last, "4")).unwrap()));
        assert!(cache.get_or_decode(b"{}").is_none());
    }

    fn oracle_with_two_clients() -> ListOracle {
        let mut oracle = ListOracle::new(Topology::new(2, 1, 2));
        oracle.on_registered(0);
        oracle.on_registered(1);
        oracle
    }

    #[test]
    fn wrong_instance_list_counts_as_stale() {
        let mut oracle = oracle_with_two_clients();
        assert!(oracle.check(0, &list(0, &[(1, 0), (0, 0)], 5), ListSource::Push).is_none());
        assert_eq!(oracle.count_stale(|_| true), 1, "client 1 has received no list");
        assert_eq!(oracle.count_stale(|client| client != 1), 0, "a disconnected client is ignored");
        oracle.check(1, &list(0, &[(0, 0)], 4), ListSource::Push);
        assert_eq!(oracle.count_stale(|_| true), 1, "client 1 has a list without itself");
        oracle.check(1, &list(0, &[(0, 0), (1, 0)], 5), ListSource::Push);
        assert_eq!((oracle.count_stale(|_| true), oracle.errors()), (0, ListErrors::default()));
        oracle.check(1, &list(0, &[(0, 0)], 4), ListSource::Push);
        assert_eq!((oracle.count_stale(|_| true), oracle.errors().out_of_order), (1, 1));
    }

    #[test]
    fn lower_revision_is_an_error_unless_the_client_has_restarted() {
        let (mut oracle, full) = (oracle_with_two_clients(), [(0, 0), (1, 0)]);
        for client in 0..2 {
            oracle.check(client, &list(0, &full, 5), ListSource::Push);
        }
        oracle.forget_revisions(0);

        oracle.check(0, &list(0, &full, 4), ListSource::Response);
        assert_eq!(oracle.errors().out_of_order, 0);
        oracle.check(1, &list(0, &full, 4), ListSource::Response);
        assert_eq!(oracle.errors().out_of_order, 1);
    }

    #[test]
    fn duplicate_and_shrinking_lists_are_counted() {
        let full = [(0, 0), (1, 0)];
        let mut oracle = oracle_with_two_clients();
        oracle.check(0, &list(0, &full, 5), ListSource::Response);
        oracle.check(0, &list(0, &full, 5), ListSource::Push);
        assert_eq!(oracle.errors(), ListErrors::default(), "the initial push is not a duplicate");
        oracle.check(0, &list(0, &full, 5), ListSource::Push);
        assert_eq!(oracle.errors().duplicate, 1);
        oracle.clear_push_history(0);
        oracle.check(0, &list(0, &full, 5), ListSource::Push);
        assert_eq!(oracle.errors().duplicate, 1, "a push after a reconnect is no duplicate");
        oracle.check(0, &list(0, &[(0, 0)], 6), ListSource::Push);
        oracle.check(0, &list(0, &[], 7), ListSource::Push);
        let errors = oracle.errors();
        assert_eq!((errors.shrunk, errors.emptied, errors.stale), (1, 1, 0));
        oracle.set_steady(true);
        oracle.check(0, &list(0, &[(0, 0)], 8), ListSource::Push);
        assert_eq!(oracle.errors().stale, 1);
        oracle.check(0, &list(1, &full, 9), ListSource::Push);
        assert_eq!(oracle.errors().unexpected, 1);
    }

    #[test]
    fn change_is_pending_until_all_subscribers_receive_it() {
        let mut oracle = ListOracle::new(Topology::new(3, 1, 2));
        (0..3).for_each(|instance| oracle.on_registered(instance));
        oracle.begin_change(1, oracle.last_sequence(1) + 1, 100);
        assert!(oracle.is_pending(0) && !oracle.is_pending(1));
        let (old, new) = (list(0, &[(0, 0), (1, 0)], 5), list(0, &[(0, 0), (1, 1)], 6));
        let delivery = oracle.check(0, &new, ListSource::Push).unwrap();
        assert_eq!((delivery.started_ns, delivery.was_last), (100, false));
        assert!(oracle.check(0, &new, ListSource::Push).is_none(), "once per subscriber");
        assert!(oracle.is_expected(&old), "it may not have been applied yet");
        assert!(oracle.check(1, &old, ListSource::Push).is_none(), "the list predates the change");
        assert_eq!(oracle.errors().stale, 0);
        oracle.check(0, &list(0, &[(0, 0), (1, 0)], 7), ListSource::Push);
        assert_eq!(oracle.errors().stale, 1, "client 0 had received the change");
        assert!(oracle.check(1, &new, ListSource::Push).unwrap().was_last);
        assert!(!oracle.is_pending(0) && oracle.is_expected(&new) && !oracle.is_expected(&old));
    }
}
