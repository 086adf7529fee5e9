//! The publications of one service, in the order of first registration.

mod addresses;

use crate::budget::usage::Amount;
use crate::key::{ClientKey, ServiceKey};
use crate::naming::host::store::{HostStore, HostTotals};
use crate::naming::host::{Host, Publication};
use crate::naming::version::Flags;
use addresses::AddressIndex;
use ahash::RandomState;
use std::collections::HashMap;

/// Up to this many publishers, lookups use a linear search instead of an index.
const LINEAR_SEARCH_MAX: usize = 16;

/// A compaction moves at most this many live entries for each one that it frees.
const LIVE_PER_WITHDRAWN_ENTRY: usize = 8;

/// One service's publications by client, in first-registration order. Updates cost amortized O(1).
#[derive(Debug, Default)]
pub struct Publishers {
    entries: Vec<Entry>,
    live_count: u32,
    retained_count: u32,
    /// The position of each client's entry; only built beyond [`LINEAR_SEARCH_MAX`] publishers.
    index: Option<Box<ClientIndex>>,
    store: HostStore,
}

/// Maps clients and addresses to entry positions. Boxed, because most services need no index.
#[derive(Debug)]
struct ClientIndex(HashMap<ClientKey, u32, RandomState>, AddressIndex);

/// A publication, with its position in the order of first registration.
#[derive(Debug, Clone, Copy)]
pub struct Listing<'a> {
    pub position: u32,
    pub client: ClientKey,
    pub version: u32,
    pub publication: &'a Publication,
}

#[derive(Debug)]
struct Entry {
    client: ClientKey,
    /// Changes with each update of the publication. On a standalone node it holds only flags.
    version: u32,
    /// `None` once withdrawn, until the entries are compacted.
    publication: Option<Box<Publication>>,
}

// There is one `Entry` per publication, so keep it small.
const _: () = assert!(size_of::<Entry>() <= 24);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PutOutcome {
    Inserted,
    /// The new publication replaced an earlier one, which had this many instances.
    Replaced(usize),
    Unchanged,
}

/// What publications with these instances count against the memory budget and the instance quota.
pub fn footprint(service: &ServiceKey, publications: usize, hosts: HostTotals) -> Amount {
    /// Memory of a publication's records, plus that of the service record that it may create.
    const RECORD_BYTES: usize = 256;
    let bytes = publications * (RECORD_BYTES + service.text().len()) + hosts.held_bytes;
    Amount { instances: hosts.instances as i64, instance_bytes: bytes as i64, ..Amount::default() }
}

impl Publishers {
    pub fn store(&self) -> &HostStore {
        &self.store
    }

    pub fn footprint(&self, service: &ServiceKey) -> Amount {
        footprint(service, self.len(), self.store.totals())
    }

    pub fn is_empty(&self) -> bool {
        self.live_count == 0
    }

    pub fn len(&self) -> usize {
        self.live_count as usize
    }

    pub fn retained_count(&self) -> usize {
        self.retained_count as usize
    }

    pub fn versioned(&self) -> impl Iterator<Item = (ClientKey, u32, &Publication)> {
        let entries = self.entries.iter();
        entries
            .filter_map(|entry| Some((entry.client, entry.version, entry.publication.as_deref()?)))
    }

    pub fn listings(&self) -> impl Iterator<Item = Listing<'_>> {
        (0..self.entries.len() as u32).filter_map(|position| self.listing_at(position))
    }

    pub fn listing(&self, client: ClientKey) -> Option<Listing<'_>> {
        self.listing_at(self.position_of(client)? as u32)
    }

    fn listing_at(&self, position: u32) -> Option<Listing<'_>> {
        let Entry { client, version, ref publication } = self.entries[position as usize];
        Some(Listing { position, client, version, publication: publication.as_deref()? })
    }

    /// Iterates over the publications that have an instance at an address, in registration order.
    pub fn at_address(&self, ip: &str, port: i32) -> impl Iterator<Item = Listing<'_>> {
        let indexed = self.index.as_ref().map(|it| it.1.find(ip, port, || self.listings()));
        let unindexed = 0..if indexed.is_some() { 0 } else { self.entries.len() as u32 };

        let candidates = indexed.into_iter().flatten().chain(unindexed);
        let listings = candidates.filter_map(|position| self.listing_at(position));
        listings.filter(move |it| it.publication.hosts().iter().any(|host| host.has_addr(ip, port)))
    }

    /// Frees the index of addresses, unless it has been used since the last call.
    pub fn drop_unused_index(&mut self) {
        if let Some(index) = &mut self.index {
            index.1.drop_if_unused();
        }
    }

    /// Iterates over the visible instances of all publications, in registration order.
    pub fn hosts(&self) -> impl Iterator<Item = &Host> {
        let publications = self.entries.iter().filter_map(|entry| entry.publication.as_deref());
        publications.flat_map(Publication::visible_hosts)
    }

    /// Iterates over the publications from position `at`. Removing one invalidates all positions.
    pub fn iter_from(&self, at: u32) -> impl Iterator<Item = (u32, ClientKey, &Publication)> {
        let entries = (at..).zip(self.entries.get(at as usize..).unwrap_or_default());
        entries.filter_map(|(at, entry)| Some((at, entry.client, entry.publication.as_deref()?)))
    }

    pub fn get(&self, client: ClientKey) -> Option<&Publication> {
        self.entries[self.position_of(client)?].publication.as_deref()
    }

    /// Returns a publication to change the health of its instances, never their strings.
    pub fn get_mut(&mut self, client: ClientKey) -> Option<&mut Publication> {
        let at = self.position_of(client)?;
        self.entries[at].publication.as_deref_mut()
    }

    pub fn get_with_version(&self, client: ClientKey) -> Option<(u32, &Publication)> {
        let entry = &self.entries[self.position_of(client)?];
        Some((entry.version, entry.publication.as_deref()?))
    }

    /// Sets the version of a client's publication, and returns the previous version.
    pub fn set_version(&mut self, client: ClientKey, version: u32) -> u32 {
        let Some(at) = self.position_of(client) else { return 0 };
        let before = std::mem::replace(&mut self.entries[at].version, version);
        self.retained_count += u32::from(Flags::RETAINED.are_set_in(version));
        self.retained_count -= u32::from(Flags::RETAINED.are_set_in(before));
        before
    }

    pub fn change_client_key(&mut self, client: ClientKey, to: ClientKey) {
        let Some(at) = self.position_of(client) else { return };
        self.entries[at].client = to;
        if let Some(index) = &mut self.index {
            index.0.remove(&client);
            index.0.insert(to, at as u32);
        }
    }

    fn position_of(&self, client: ClientKey) -> Option<usize> {
        match &self.index {
            Some(index) => index.0.get(&client).map(|at| *at as usize),
            None => self
                .entries
                .iter()
                .position(|entry| entry.client == client && entry.publication.is_some()),
        }
    }

    pub fn put(
        &mut self,
        client: ClientKey,
        mut publication: Box<Publication>,
        hasher: &RandomState,
    ) -> PutOutcome {
        if let Some(at) = self.position_of(client) {
            let Some(before) = self.entries[at].publication.take_if(|it| *it != publication) else {
                return PutOutcome::Unchanged;
            };
            // Add before removing, so that a base that only this publication uses is kept.
            self.add_to_store(&mut publication);
            self.store.remove(before.hosts());
            self.index_addresses(at as u32, &publication);
            self.entries[at].publication = Some(publication);
            return PutOutcome::Replaced(before.hosts().len());
        }

        self.add_to_store(&mut publication);
        let at = self.entries.len() as u32;
        if self.entries.len() == self.entries.capacity() {
            // Grow by 25 %: doubling would waste six entries per service with ten publishers.
            self.entries.reserve_exact((self.entries.len() / 4).max(2));
        }
        self.index_addresses(at, &publication);
        self.entries.push(Entry { client, version: 0, publication: Some(publication) });
        self.live_count += 1;
        match &mut self.index {
            Some(index) => {
                index.0.insert(client, at);
            }
            None if self.live_count as usize > LINEAR_SEARCH_MAX => self.build_index(hasher),
            None => {}
        }
        PutOutcome::Inserted
    }

    fn index_addresses(&mut self, position: u32, publication: &Publication) {
        if let Some(index) = &mut self.index {
            index.1.add(position, publication, self.store.totals().instances);
        }
    }

    fn add_to_store(&mut self, publication: &mut Publication) {
        let mut recent = self.entries.iter_mut().rev().take(LINEAR_SEARCH_MAX);
        let previous = recent.find_map(|entry| entry.publication.as_mut()?.hosts_mut().last_mut());
        self.store.add(publication.hosts_mut(), previous);
    }

    /// Removes a client's publication, and returns how many instances it had; `None` if absent.
    pub fn withdraw(&mut self, client: ClientKey, hasher: &RandomState) -> Option<usize> {
        let at = self.position_of(client)?;
        let before = self.entries[at].publication.take()?;
        self.store.remove(before.hosts());
        self.live_count -= 1;
        self.retained_count -= u32::from(Flags::RETAINED.are_set_in(self.entries[at].version));
        if let Some(index) = &mut self.index {
            index.0.remove(&client);
        }
        if self.live_count == 0 {
            *self = Self::default();
        } else if self.entries.len() > 2 * self.len() + LINEAR_SEARCH_MAX / 4 {
            self.compact(hasher);
        } else if self.has_reusable_entries() {
            self.compact_in_place();
        }
        Some(before.hosts().len())
    }

    /// Whether the next publisher would grow the entries, although many are withdrawn.
    fn has_reusable_entries(&self) -> bool {
        let is_full = self.entries.len() == self.entries.capacity();
        let withdrawn = self.entries.len() - self.len();
        is_full && withdrawn > self.len() / LIVE_PER_WITHDRAWN_ENTRY
    }

    /// Removes withdrawn entries, and keeps their memory for the publishers that replace them.
    fn compact_in_place(&mut self) {
        self.entries.retain(|entry| entry.publication.is_some());

        if let Some(index) = &mut self.index {
            index.0.clear();
            index.1.clear();
            index.0.extend(self.entries.iter().map(|entry| entry.client).zip(0..));
        }
    }

    /// Removes withdrawn entries. Called once they outnumber the live ones, to amortize the cost.
    fn compact(&mut self, hasher: &RandomState) {
        self.entries.retain(|entry| entry.publication.is_some());
        self.entries.shrink_to_fit();
        self.index = None;
        if self.len() > LINEAR_SEARCH_MAX {
            self.build_index(hasher);
        }
    }

    fn build_index(&mut self, hasher: &RandomState) {
        let mut index = HashMap::with_capacity_and_hasher(self.len(), hasher.clone());
        for (at, entry) in self.entries.iter().enumerate() {
            if entry.publication.is_some() {
                index.insert(entry.client, at as u32);
            }
        }
        self.index = Some(Box::new(ClientIndex(index, AddressIndex::new(hasher.clone()))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{Core, Home};
    use crate::naming::host::IdGenerator;
    use crate::time::Now;
    use nacre_proto::naming::Instance;
    use proptest::prelude::*;

    fn client_key(slot: u32) -> ClientKey {
        ClientKey::Connection { home: Home(Core(0)), slot, generation: 0 }
    }

    fn test_publication(port: i64) -> Box<Publication> {
        let instance = Instance { ip: Some("1".into()), port, ..Instance::default() };
        let now = Now { tick_ms: 0, unix_ms: 0 };
        let service = ServiceKey::from_valid("n", "g", "s");
        Box::new(Publication::One(Host::new(
            &instance,
            &service,
            &mut IdGenerator::new(Core(0)),
            now,
        )))
    }

    #[test]
    fn replacing_every_publisher_takes_no_more_entries() {
        let hasher = RandomState::with_seeds(1, 2, 3, 4);
        let mut publishers = Publishers::default();
        for slot in 0..35 {
            publishers.put(client_key(slot), test_publication(1), &hasher);
        }
        let capacity = publishers.entries.capacity();

        for slot in 0..100 {
            publishers.put(client_key(slot + 35), test_publication(1), &hasher);
            assert_eq!(publishers.withdraw(client_key(slot), &hasher), Some(1));
            assert_eq!(publishers.entries.capacity(), capacity);
        }
    }

    proptest! {
        /// Compares with a `Vec` model, using enough clients to trigger indexing and compaction.
        #[test]
        fn publishers_keep_registration_order(
            steps in proptest::collection::vec((0u32..60, 0i64..4), 0..600),
        ) {
            let hasher = RandomState::with_seeds(1, 2, 3, 4);
            let mut publishers = Publishers::default();
            let mut model: Vec<(u32, i64)> = Vec::new();
            for (slot, port) in steps {
                let at = model.iter().position(|(other, _)| *other == slot);
                if port == 0 {
                    let removed = at.map(|at| model.remove(at)).is_some();
                    let withdrawn = publishers.withdraw(client_key(slot), &hasher);
                    prop_assert_eq!(withdrawn.is_some(), removed);
                } else {
                    let expected = match at {
                        Some(at) if model[at].1 == port => PutOutcome::Unchanged,
                        Some(at) => {
                            model[at].1 = port;
                            PutOutcome::Replaced(1)
                        }
                        None => {
                            model.push((slot, port));
                            PutOutcome::Inserted
                        }
                    };
                    let put = publishers.put(client_key(slot), test_publication(port), &hasher);
                    prop_assert_eq!(put, expected);
                }
                prop_assert_eq!(publishers.len(), model.len());
                let found = publishers.at_address("1", 2).map(|it| it.client);
                let expected = model.iter().filter(|it| it.1 == 2).map(|it| client_key(it.0));
                prop_assert_eq!(Vec::from_iter(found), Vec::from_iter(expected));
                prop_assert!(publishers.entries.len() <= 2 * model.len() + 5);
            }
            let ports: Vec<i64> = publishers.hosts().map(|host| i64::from(host.port())).collect();
            let expected: Vec<i64> = model.iter().map(|(_, port)| *port).collect();
            prop_assert_eq!(ports, expected);
        }
    }
}
