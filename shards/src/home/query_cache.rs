//! Serves repeated queries on the home core, so that a hot service is not limited to one core.
//!
//! A cached view is served only if the owner core would respond with the same view:
//!
//! * The owner revokes the view's lease when the service changes, before it acknowledges the write.
//! * The owner applies replicated state lazily, so an entry also expires when that state changes.
//! * A write evicts the entry when it is sent, so that a later query cannot overtake it.

use crate::config::table::Tables;
use crate::key::ServiceKey;
use crate::message::waiter::Waiter;
use crate::naming::view::{View, ViewLease};
use std::sync::Arc;

/// The number of entries. A service replaces any other service that maps to its entry.
const ENTRIES: usize = 1_024;

#[derive(Debug, Default)]
pub struct QueryCache {
    /// Indexed by the service's slot. Empty until the first query.
    entries: Vec<Option<CachedQuery>>,
}

#[derive(Debug)]
struct CachedQuery {
    service: ServiceKey,
    /// The [`replicated_version`] when the query was sent. The owner has applied at least that.
    version: u64,
    state: QueryState,
}

#[derive(Debug)]
enum QueryState {
    /// Only the reply to this query may fill the entry: an earlier one may precede a write.
    InFlight(Waiter),
    Leased(ViewLease),
}

/// A number that increases with each change of the replicated state that views depend on.
fn replicated_version(tables: &Tables) -> u64 {
    tables.services().version() + tables.sharing().version()
}

fn entry_index(service: &ServiceKey) -> usize {
    service.slot() as usize % ENTRIES
}

impl QueryCache {
    /// Returns the service's current view, if it is cached.
    pub fn get(&self, service: &ServiceKey, tables: &Tables) -> Option<Arc<View>> {
        let entry = self.entries.get(entry_index(service))?.as_ref()?;
        let QueryState::Leased(lease) = &entry.state else { return None };
        (entry.service == *service && entry.version == replicated_version(tables))
            .then(|| lease.current_view())?
    }

    /// Records a query that is about to be sent to the owner core, whose reply may fill the cache.
    pub fn on_query_sent(&mut self, service: &ServiceKey, waiter: Waiter, tables: &Tables) {
        self.entries.resize_with(ENTRIES, || None);
        let entry = &mut self.entries[entry_index(service)];
        // Keep the oldest query, or overlapping queries would never fill the entry.
        let is_in_flight = |it: &CachedQuery| matches!(it.state, QueryState::InFlight(_));
        if !entry.as_ref().is_some_and(is_in_flight) {
            let (version, state) = (replicated_version(tables), QueryState::InFlight(waiter));
            *entry = Some(CachedQuery { service: service.clone(), version, state });
        }
    }

    pub fn on_query_reply(&mut self, service: &ServiceKey, from: Waiter, lease: Option<ViewLease>) {
        let Some(entry) = self.entries.get_mut(entry_index(service)) else { return };
        let is_awaited = |it: &mut CachedQuery| {
            matches!(it.state, QueryState::InFlight(waiter) if waiter == from)
                && it.service == *service
        };
        if let (Some(query), Some(lease)) = (entry.take_if(is_awaited), lease) {
            *entry = Some(CachedQuery { state: QueryState::Leased(lease), ..query });
        }
    }

    pub fn evict(&mut self, service: &ServiceKey) {
        if !self.entries.is_empty() {
            self.entries[entry_index(service)].take_if(|entry| entry.service == *service);
        }
    }
}

#[cfg(test)]
mod tests;
