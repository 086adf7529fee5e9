//! Finds a service's publications by address. The index exists only while it is used, which is
//! when instances are retained, or HTTP clients register in a cluster.

use super::Listing;
use crate::naming::host::Publication;
use ahash::RandomState;
use std::cell::{Cell, OnceCell};
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct AddressIndex {
    /// Pairs of an address's hash and a position. A pair may outlast its instance.
    pairs: OnceCell<BTreeSet<(u32, u32)>>,
    is_used: Cell<bool>,
    hasher: RandomState,
}

fn pairs_of(
    hasher: &RandomState,
    position: u32,
    publication: &Publication,
) -> impl Iterator<Item = (u32, u32)> {
    publication.hosts().iter().map(move |host| (hash(hasher, host.ip(), host.port()), position))
}

fn hash(hasher: &RandomState, ip: &str, port: i32) -> u32 {
    hasher.hash_one((ip, port)) as u32
}

impl AddressIndex {
    pub fn new(hasher: RandomState) -> Self {
        Self { pairs: OnceCell::new(), is_used: Cell::new(false), hasher }
    }

    /// Returns the positions that may have the address, in ascending order.
    pub fn find<'a, L: Iterator<Item = Listing<'a>>, F: FnOnce() -> L>(
        &'a self,
        ip: &str,
        port: i32,
        listings: F,
    ) -> impl Iterator<Item = u32> + use<'a, L, F> {
        let build = || {
            listings().flat_map(|it| pairs_of(&self.hasher, it.position, it.publication)).collect()
        };
        let pairs = self.pairs.get_or_init(build);
        self.is_used.set(true);

        let hash = hash(&self.hasher, ip, port);
        pairs.range((hash, 0)..=(hash, u32::MAX)).map(|(_, position)| *position)
    }

    /// `instances` is the number that the service has.
    pub fn add(&mut self, position: u32, publication: &Publication, instances: usize) {
        let Some(pairs) = self.pairs.get_mut() else { return };
        pairs.extend(pairs_of(&self.hasher, position, publication));
        if pairs.len() > 2 * instances {
            self.clear();
        }
    }

    /// Call this when the positions change.
    pub fn clear(&mut self) {
        self.pairs.take();
    }

    pub fn drop_if_unused(&mut self) {
        if !self.is_used.take() {
            self.clear();
        }
    }
}
