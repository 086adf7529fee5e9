//! The services that one connection publishes.
//!
//! The set is updated when a request is sent, not when its reply arrives. Requests to one owner
//! core stay in order, so the set is always exactly what must be withdrawn on disconnect.

use crate::key::ServiceKey;
use ahash::RandomState;
use std::collections::HashMap;

/// Up to this size the list is searched linearly; beyond it a hash index is used. Most clients
/// publish one service, gateways thousands.
const LINEAR_SEARCH_MAX: usize = 16;

/// A set of services in insertion order, except that a removal swaps in the last element.
#[derive(Debug, Default)]
pub struct PublishedServices {
    list: Vec<ServiceKey>,
    index: Option<HashMap<ServiceKey, ServiceIndexEntry, RandomState>>,
}

#[derive(Debug)]
struct ServiceIndexEntry {
    position: u32,
    /// The [`request_id_from_key`] of the latest request. Storing the request's key instead would
    /// cost each registration a cache miss to free the previous key.
    latest_request: usize,
}

/// Identifies an in-flight request by the address of its service key, which each request allocates.
fn request_id_from_key(service: &ServiceKey) -> usize {
    service.text().as_ptr().addr()
}

impl PublishedServices {
    pub fn len(&self) -> usize {
        self.list.len()
    }

    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub fn contains(&self, service: &ServiceKey) -> bool {
        self.position(service).is_some()
    }

    /// Adds a service, and records this request as the latest one for the service.
    pub fn insert(&mut self, service: &ServiceKey, hasher: &RandomState) {
        let entry = |position: usize, service: &ServiceKey| {
            (
                service.clone(),
                ServiceIndexEntry {
                    position: position as u32,
                    latest_request: request_id_from_key(service),
                },
            )
        };
        if let Some(index) = &mut self.index {
            if let Some(indexed) = index.get_mut(service) {
                indexed.latest_request = request_id_from_key(service);
            } else {
                index.extend([entry(self.list.len(), service)]);
                self.list.push(service.clone());
            }
        } else if let Some(at) = self.position(service) {
            self.list[at] = service.clone();
        } else {
            self.list.push(service.clone());
            if self.list.len() > LINEAR_SEARCH_MAX {
                let mut index = HashMap::with_hasher(hasher.clone());
                index.extend(self.list.iter().enumerate().map(|(at, service)| entry(at, service)));
                self.index = Some(index);
            }
        }
    }

    pub fn remove(&mut self, service: &ServiceKey) {
        let Some(at) = self.position(service) else { return };
        self.list.swap_remove(at);
        if let Some(index) = &mut self.index {
            index.remove(service);
            if let Some(moved) = self.list.get(at).and_then(|moved| index.get_mut(moved)) {
                moved.position = at as u32;
            }
        }
    }

    /// Undoes `insert` for a rejected request, unless a later request for the service is in flight.
    /// Returns whether it has removed the service.
    pub fn undo_insert(&mut self, service: &ServiceKey) -> bool {
        let latest = match &self.index {
            Some(index) => index.get(service).map(|indexed| indexed.latest_request),
            None => self.position(service).map(|at| request_id_from_key(&self.list[at])),
        };
        let is_latest = latest == Some(request_id_from_key(service));
        if is_latest {
            self.remove(service);
        }
        is_latest
    }

    pub fn into_list(self) -> Vec<ServiceKey> {
        self.list
    }

    pub fn iter(&self) -> impl Iterator<Item = &ServiceKey> {
        self.list.iter()
    }

    pub fn slice(&self, from: usize, len: usize) -> &[ServiceKey] {
        let from = from.min(self.list.len());
        &self.list[from..(from + len).min(self.list.len())]
    }

    fn position(&self, service: &ServiceKey) -> Option<usize> {
        match &self.index {
            Some(index) => index.get(service).map(|indexed| indexed.position as usize),
            None => self.list.iter().position(|listed| listed == service),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_services_have_no_duplicates_with_hash_index() {
        let hasher = RandomState::with_seed(1);
        let key = |n: usize| ServiceKey::from_valid("public", "G", &format!("s{n}"));
        let mut published = PublishedServices::default();
        for round in 0..2 {
            for n in 0..100 {
                published.insert(&key(n), &hasher);
            }
            assert_eq!(published.len(), 100, "round {round}");
        }
        for n in (0..100).step_by(3) {
            published.remove(&key(n));
            published.remove(&key(n));
        }
        let mut left: Vec<_> = published.iter().cloned().collect();
        left.sort();
        let mut expected: Vec<_> = (0..100).filter(|n| n % 3 != 0).map(key).collect();
        expected.sort();
        assert_eq!(left, expected);
        assert!(!published.contains(&key(0)) && published.contains(&key(1)));
    }

    #[test]
    fn rejected_registration_is_undone_only_if_it_is_the_latest() {
        let hasher = RandomState::with_seed(1);
        let key = |n: usize| ServiceKey::from_valid("public", "G", &format!("s{n}"));
        for others in [0, LINEAR_SEARCH_MAX, 100] {
            let mut published = PublishedServices::default();
            (1..=others).for_each(|n| published.insert(&key(n), &hasher));
            let (first, second) = (key(0), key(0));
            published.insert(&first, &hasher);
            published.insert(&second, &hasher);
            published.undo_insert(&first);
            assert!(published.contains(&first), "{others}");
            published.undo_insert(&second);
            assert_eq!((published.contains(&first), published.len()), (false, others));
        }
    }
}
