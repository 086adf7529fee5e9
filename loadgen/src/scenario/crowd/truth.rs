//! Checks the lists that clients receive against the expected ones. Takes 21 bytes per
//! subscription, whatever the length of the list.
//!
//! A list is stored as the sum of its hosts' fingerprints, so that the order does not matter and
//! two lists are compared in one step.

use super::shape::Shape;
use crate::push;
use crate::scenario::feed::{self, SEQUENCE_KEY};
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

/// Maximum number of lists in [`ListCache`]: enough for the changes in progress at the same time.
const RECENT_LISTS_MAX: usize = 128;

/// A received list, decoded as far as the checks need.
pub(in crate::scenario) struct Glance {
    /// The number in the service's name.
    service: usize,
    fingerprint: u64,
    last_ref_time: i64,
    /// Address and sequence number of each host.
    hosts: Vec<(u32, u64)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body<'a> {
    #[serde(borrow)]
    service_info: Info<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Info<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow)]
    hosts: Vec<Host<'a>>,
    last_ref_time: i64,
}

#[derive(Deserialize)]
struct Host<'a> {
    #[serde(borrow)]
    ip: Cow<'a, str>,
    #[serde(borrow)]
    metadata: Metadata<'a>,
}

/// The only metadata entry of [`feed::instance`] that is read; the field has the name of its key.
#[derive(Deserialize)]
struct Metadata<'a> {
    #[serde(borrow)]
    seq: Cow<'a, str>,
}

const _: () = assert!(matches!(SEQUENCE_KEY.as_bytes(), b"seq"));

/// Recently decoded lists. All subscribers of a service receive the same bytes except for the
/// request id, at almost the same time. So each list is decoded once, which keeps the generator
/// faster than the server.
#[derive(Default)]
pub(in crate::scenario) struct Glances {
    /// Hashes of some bytes of each list below, so that a search reads only a few cache lines.
    samples: Vec<u64>,
    recent: Vec<(Vec<u8>, usize, Rc<Glance>)>,
    next: usize,
}

impl Glances {
    /// Returns the result of [`InstanceList::read`], from the cache if a list has the same bytes.
    pub(in crate::scenario) fn read(&mut self, body: &[u8]) -> Option<Rc<Glance>> {
        let (before, after) = push::around_id(body);
        let sample = sample(before, after);
        for (at, _) in self.samples.iter().enumerate().filter(|(_, known)| **known == sample) {
            let (bytes, split, glance) = &self.recent[at];
            if *split == before.len() && bytes[..*split] == *before && bytes[*split..] == *after {
                return Some(glance.clone());
            }
        }
        let glance = Rc::new(Glance::read(body)?);
        if self.recent.len() < RECENT_LISTS_MAX {
            self.samples.push(sample);
            self.recent.push(([before, after].concat(), before.len(), glance.clone()));
            return Some(glance);
        }
        let (bytes, split, kept) = &mut self.recent[self.next];
        bytes.clear();
        bytes.extend_from_slice(before);
        bytes.extend_from_slice(after);
        (*split, *kept) = (before.len(), glance.clone());
        self.samples[self.next] = sample;
        self.next = (self.next + 1) % RECENT_LISTS_MAX;
        Some(glance)
    }
}

/// A hash of the lengths and some evenly spaced bytes, which differs for most different lists.
fn sample(before: &[u8], after: &[u8]) -> u64 {
    let mix = |sum: u64, byte: u64| (sum ^ byte).wrapping_mul(0x0000_0100_0000_01b3);
    let lengths = mix(before.len() as u64, after.len() as u64);
    let bytes = before.iter().chain(after).step_by(((before.len() + after.len()) / 512).max(16));
    bytes.fold(lengths, |sum, byte| mix(sum, u64::from(*byte)))
}

impl Glance {
    /// Reads a push or the response to a subscription.
    pub(super) fn read(body: &[u8]) -> Option<Self> {
        let body: Body<'_> = serde_json::from_slice(body).ok()?;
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

impl Glance {
    pub(in crate::scenario) fn revision(&self) -> i64 {
        self.last_ref_time
    }

    /// The numbers that the hosts have in [`feed::instance`]; very large for other addresses.
    pub(in crate::scenario) fn instances(&self) -> impl Iterator<Item = usize> {
        self.hosts.iter().map(|(ip, _)| ip.wrapping_sub(address(0)) as usize)
    }

    /// Whether the list is for this service and has `hosts` hosts.
    pub(super) fn is_whole(&self, service: usize, hosts: usize) -> bool {
        self.service == service && self.hosts.len() == hosts
    }
}

/// The last list that a client received for a service.
#[derive(Clone, Copy, Default)]
struct KnownList {
    fingerprint: u64,
    last_ref_time: i64,
}

/// A change that some subscribers have not received yet.
struct Pending {
    instance: usize,
    sequence: u64,
    began_ns: u64,
    /// The fingerprint of the list before the change.
    before: u64,
    /// For each subscriber of the service whether it has received the change.
    heard: Vec<bool>,
    left: usize,
}

/// The delivery of a change to one subscriber.
pub(in crate::scenario) struct Heard {
    pub(in crate::scenario) began_ns: u64,
    pub(in crate::scenario) was_last: bool,
}

/// How a client received a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::scenario) enum Way {
    Push,
    Answer,
}

/// Counts of incorrect or anomalous lists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::scenario) struct Wrongs {
    /// Lists with a lower revision than one that the same client received before.
    pub(in crate::scenario) out_of_order: u64,
    /// Lists with a new revision that lack a change the client had received.
    pub(in crate::scenario) stale: u64,
    /// Pushes of a list that was already pushed to the same client.
    pub(in crate::scenario) duplicate: u64,
    /// Lists of services to which the client does not subscribe.
    pub(in crate::scenario) strange: u64,
    /// Lists without hosts, to clients that had some.
    pub(in crate::scenario) emptied: u64,
    /// Lists with fewer hosts than the service has, to clients that had all.
    pub(in crate::scenario) shrunk: u64,
    /// After [`Oracle::expect_complete_lists`]: lists without one of the service's instances, and
    /// other lists that differ from the expected one.
    pub(in crate::scenario) incomplete: u64,
    pub(in crate::scenario) surplus: u64,
}

/// The sequence number of an instance that was never registered.
const UNREGISTERED: u32 = u32::MAX;

/// The expected lists, and the last one that each client received.
pub(in crate::scenario) struct Truth {
    shape: Shape,
    /// The last received list, per client and subscription.
    beliefs: Vec<KnownList>,
    /// Whether that list came by push.
    pushed: Vec<bool>,
    /// Per service, the sum of the fingerprints of its registered hosts.
    lists: Vec<u64>,
    sequences: Vec<u32>,
    pending: HashMap<usize, Pending>,
    /// Every client has the correct lists, and only our own changes modify them: any other list is
    /// stale.
    steady: bool,
    /// After [`Oracle::expect_complete_lists`]: the instances that some list has lacked.
    missing: Option<HashSet<usize>>,
    wrongs: Wrongs,
}

impl Truth {
    pub(in crate::scenario) fn new(shape: Shape) -> Self {
        Self {
            shape,
            beliefs: vec![KnownList::default(); shape.instances()],
            pushed: vec![false; shape.instances()],
            lists: vec![0; shape.services()],
            sequences: vec![UNREGISTERED; shape.instances()],
            pending: HashMap::new(),
            steady: false,
            missing: None,
            wrongs: Wrongs::default(),
        }
    }

    /// Records the first registration of an instance. Later registrations repeat the same data.
    pub(super) fn registered(&mut self, instance: usize) {
        if self.sequences[instance] == UNREGISTERED {
            self.sequences[instance] = 0;
            let list = &mut self.lists[self.shape.service_of(instance)];
            *list = list.wrapping_add(fingerprint(address(instance), 0));
        }
    }

    /// Whether some subscribers of this service have not received its last change yet.
    pub(super) fn is_pending(&self, service: usize) -> bool {
        self.pending.contains_key(&service)
    }

    /// The last sequence number that an instance was registered with.
    pub(super) fn sequence(&self, instance: usize) -> u64 {
        match self.sequences[instance] {
            UNREGISTERED => 0,
            sequence => u64::from(sequence),
        }
    }

    /// Records that a change is being sent.
    pub(super) fn begin(&mut self, instance: usize, sequence: u64, began_ns: u64) {
        let service = self.shape.service_of(instance);
        let (ip, before) = (address(instance), self.sequence(instance));
        self.sequences[instance] = sequence as u32;
        let list = &mut self.lists[service];
        let pending = Pending {
            instance,
            sequence,
            began_ns,
            before: *list,
            heard: vec![false; self.shape.subscribers(service)],
            left: self.shape.subscribers(service),
        };
        *list = list.wrapping_sub(fingerprint(ip, before)).wrapping_add(fingerprint(ip, sequence));
        self.pending.insert(service, pending);
    }

    /// Sets whether any list other than the expected one is stale. True only while all clients have
    /// the correct lists.
    pub(in crate::scenario) fn set_steady(&mut self, steady: bool) {
        self.steady = steady;
    }

    /// From now on no instance changes or ends, whatever happens to the connections.
    pub(in crate::scenario) fn expect_complete_lists(&mut self) {
        self.missing = Some(HashSet::new());
    }

    /// The number of instances that some list has lacked since [`Oracle::expect_complete_lists`].
    pub(in crate::scenario) fn missing_instances(&self) -> u64 {
        self.missing.as_ref().map_or(0, |missing| missing.len() as u64)
    }

    /// Records how a wrong list differs, if complete lists are expected.
    fn record_missing(&mut self, glance: &Glance) {
        let Some(missing) = &mut self.missing else { return };
        let listed: HashSet<usize> = glance.instances().collect();
        let first = glance.service * self.shape.per_service;
        let all = first..first + self.shape.subscribers(glance.service);
        let absent: Vec<usize> = all.filter(|instance| !listed.contains(instance)).collect();
        self.wrongs.incomplete += u64::from(!absent.is_empty());
        self.wrongs.surplus += u64::from(absent.is_empty());
        missing.extend(absent);
    }

    /// Resets what was pushed to a client whose connection is closed.
    pub(super) fn forget_pushes(&mut self, client: usize) {
        for at in 0..self.shape.each {
            self.pushed[self.shape.instance(client, at)] = false;
        }
    }

    /// Checks a received list. Returns the change in progress if the client received it with this
    /// list.
    pub(in crate::scenario) fn look(
        &mut self,
        client: usize,
        glance: &Glance,
        way: Way,
    ) -> Option<Heard> {
        let service = glance.service;
        let Some((at, place)) = self.shape.find(client, service) else {
            self.wrongs.strange += 1;
            return None;
        };
        let index = self.shape.instance(client, at);
        self.compare(index, glance, way);
        let is_true = glance.fingerprint == self.lists[service];
        if !is_true {
            self.record_missing(glance);
        }
        let Some(pending) = self.pending.get_mut(&service) else {
            self.wrongs.stale += u64::from(self.steady && !is_true);
            return None;
        };
        let heard = &mut pending.heard[place];
        let tells = glance.hosts.contains(&(address(pending.instance), pending.sequence));
        // While only our own changes modify the list, it must be the one before this change or the
        // one after it.
        let is_before = !*heard && glance.fingerprint == pending.before;
        let is_stale = if self.steady { !is_true && !is_before } else { *heard && !tells };
        self.wrongs.stale += u64::from(is_stale);
        if *heard || !tells {
            return None;
        }
        *heard = true;
        pending.left -= 1;
        let (began_ns, was_last) = (pending.began_ns, pending.left == 0);
        if was_last {
            self.pending.remove(&service);
        }
        Some(Heard { began_ns, was_last })
    }

    /// Compares a list with the client's previous one, and stores it.
    fn compare(&mut self, index: usize, glance: &Glance, way: Way) {
        let Self { beliefs, pushed, wrongs, lists, .. } = self;
        let (belief, pushed) = (&mut beliefs[index], &mut pushed[index]);
        let same = belief.last_ref_time == glance.last_ref_time
            && belief.fingerprint == glance.fingerprint;
        wrongs.out_of_order += u64::from(glance.last_ref_time < belief.last_ref_time);
        wrongs.duplicate += u64::from(same && *pushed && way == Way::Push);
        let knew_all = belief.fingerprint != 0 && belief.fingerprint == lists[glance.service];
        if glance.hosts.is_empty() {
            wrongs.emptied += u64::from(belief.fingerprint != 0);
        } else if knew_all && glance.hosts.len() < self.shape.subscribers(glance.service) {
            wrongs.shrunk += 1;
        }
        *pushed = way == Way::Push || (same && *pushed);
        belief.fingerprint = glance.fingerprint;
        belief.last_ref_time = glance.last_ref_time;
    }

    /// Whether a queried list is the expected one, or a change of it is in progress.
    pub(super) fn allows(&self, glance: &Glance) -> bool {
        let list = self.lists.get(glance.service);
        list == Some(&glance.fingerprint) || self.is_pending(glance.service)
    }

    /// The number of subscriptions whose last list is not the expected one, among clients that are
    /// still connected.
    pub(in crate::scenario) fn behind(&self, mut is_there: impl FnMut(u32) -> bool) -> usize {
        let mut behind = 0;
        for (index, belief) in self.beliefs.iter().enumerate() {
            let (client, at) = (index % self.shape.clients, index / self.shape.clients);
            let wrong = belief.fingerprint != self.lists[self.shape.subscribed(client, at)];
            behind += usize::from(wrong && is_there(client as u32));
        }
        behind
    }

    /// The counts so far.
    pub(in crate::scenario) fn wrongs(&self) -> Wrongs {
        self.wrongs
    }
}

/// The address that [`feed::instance`] gives an instance.
fn address(instance: usize) -> u32 {
    10 << 24 | (instance as u32 & 0xff_ffff)
}

/// Hashes a host to 64 bits (the finaliser of splitmix64).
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

    fn list(service: usize, hosts: &[(usize, u64)], last_ref_time: i64) -> Glance {
        Glance::read(&body(service, hosts, last_ref_time, "1")).unwrap()
    }

    #[test]
    fn equal_lists_are_decoded_once_and_others_are_not() {
        let mut glances = Glances::default();
        let first = glances.read(&body(0, &[(1, 7)], 5, "1")).unwrap();
        assert!(Rc::ptr_eq(&first, &glances.read(&body(0, &[(1, 7)], 5, "22")).unwrap()));
        assert_eq!(glances.read(&body(0, &[(1, 7)], 6, "1")).unwrap().last_ref_time, 6);
        for time in 10..10 + RECENT_LISTS_MAX as i64 {
            glances.read(&body(0, &[(1, 7)], time, "1")).unwrap();
        }
        assert_eq!(glances.recent.len(), RECENT_LISTS_MAX);
        let last = 9 + RECENT_LISTS_MAX as i64;
        let again = glances.read(&body(0, &[(1, 7)], last, "333")).unwrap();
        assert!(Rc::ptr_eq(&again, &glances.read(&body(0, &[(1, 7)], last, "4")).unwrap()));
        assert!(glances.read(b"{}").is_none());
    }

    fn two() -> Truth {
        let mut truth = Truth::new(Shape::new(2, 1, 2));
        truth.registered(0);
        truth.registered(1);
        truth
    }

    #[test]
    fn beliefs_are_compared_with_the_truth() {
        let mut truth = two();
        assert!(truth.look(0, &list(0, &[(1, 0), (0, 0)], 5), Way::Push).is_none());
        assert_eq!(truth.behind(|_| true), 1, "client 1 has heard nothing");
        assert_eq!(truth.behind(|client| client != 1), 0, "and is not asked when gone");
        truth.look(1, &list(0, &[(0, 0)], 4), Way::Push);
        assert_eq!(truth.behind(|_| true), 1, "client 1 has a list without itself");
        truth.look(1, &list(0, &[(0, 0), (1, 0)], 5), Way::Push);
        assert_eq!((truth.behind(|_| true), truth.wrongs()), (0, Wrongs::default()));
        truth.look(1, &list(0, &[(0, 0)], 4), Way::Push);
        assert_eq!((truth.behind(|_| true), truth.wrongs().out_of_order), (1, 1));
    }

    #[test]
    fn what_is_said_twice_or_taken_back_is_counted() {
        let whole = [(0, 0), (1, 0)];
        let mut truth = two();
        truth.look(0, &list(0, &whole, 5), Way::Answer);
        truth.look(0, &list(0, &whole, 5), Way::Push);
        assert_eq!(truth.wrongs(), Wrongs::default(), "one push of what was answered is owed");
        truth.look(0, &list(0, &whole, 5), Way::Push);
        assert_eq!(truth.wrongs().duplicate, 1);
        truth.forget_pushes(0);
        truth.look(0, &list(0, &whole, 5), Way::Push);
        assert_eq!(truth.wrongs().duplicate, 1, "a new connection is told anew");
        truth.look(0, &list(0, &[(0, 0)], 6), Way::Push);
        truth.look(0, &list(0, &[], 7), Way::Push);
        let wrongs = truth.wrongs();
        assert_eq!((wrongs.shrunk, wrongs.emptied, wrongs.stale), (1, 1, 0));
        truth.set_steady(true);
        truth.look(0, &list(0, &[(0, 0)], 8), Way::Push);
        assert_eq!(truth.wrongs().stale, 1);
        truth.look(0, &list(1, &whole, 9), Way::Push);
        assert_eq!(truth.wrongs().strange, 1);
    }

    #[test]
    fn a_change_is_followed_to_the_last_subscriber() {
        let mut truth = Truth::new(Shape::new(3, 1, 2));
        (0..3).for_each(|instance| truth.registered(instance));
        truth.begin(1, truth.sequence(1) + 1, 100);
        assert!(truth.is_pending(0) && !truth.is_pending(1));
        let (old, news) = (list(0, &[(0, 0), (1, 0)], 5), list(0, &[(0, 0), (1, 1)], 6));
        let heard = truth.look(0, &news, Way::Push).unwrap();
        assert_eq!((heard.began_ns, heard.was_last), (100, false));
        assert!(truth.look(0, &news, Way::Push).is_none(), "once per subscriber");
        assert!(truth.allows(&old), "it may not have been applied yet");
        assert!(truth.look(1, &old, Way::Push).is_none(), "old news");
        assert_eq!(truth.wrongs().stale, 0);
        truth.look(0, &list(0, &[(0, 0), (1, 0)], 7), Way::Push);
        assert_eq!(truth.wrongs().stale, 1, "client 0 knew better");
        assert!(truth.look(1, &news, Way::Push).unwrap().was_last);
        assert!(!truth.is_pending(0) && truth.allows(&news) && !truth.allows(&old));
    }
}
