//! Remembers which services clients have queried, so that the failover check also covers clients
//! that do not subscribe. A cluster without other sites records nothing.

use super::ServiceTable;
use crate::key::ServiceKey;
use crate::naming::view::Filter;
use crate::time::Now;
use std::collections::BTreeMap;

const RETENTION_MS: u64 = 300_000;
const SWEEP_INTERVAL_MS: u64 = 60_000;

/// Maximum queries per core. The failover check is inconclusive while there are more.
const QUERIES_MAX: usize = 16_384;

/// A query with a longer list of clusters is recorded as one for all clusters.
const CLUSTERS_BYTES_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct RecentQueries {
    /// The time of the last query for a service and a list of clusters.
    last_ms: BTreeMap<(ServiceKey, Box<str>), u64>,
    sweep_ms: u64,
}

impl RecentQueries {
    pub fn iter(&self) -> impl Iterator<Item = &(ServiceKey, Box<str>)> {
        self.last_ms.keys()
    }

    pub fn is_full(&self) -> bool {
        self.last_ms.len() >= QUERIES_MAX
    }

    fn record(&mut self, now_ms: u64, key: &ServiceKey, clusters: &str) {
        let query = (key.clone(), Box::<str>::from(clusters));
        if !self.is_full() || self.last_ms.contains_key(&query) {
            self.last_ms.insert(query, now_ms);
        }
    }
}

impl ServiceTable {
    pub fn record_query(&mut self, now: Now, key: &ServiceKey, filter: &Filter) {
        if !self.sharing().rules.sites.sites.is_empty() {
            let clusters = filter.clusters.as_deref().filter(|it| it.len() <= CLUSTERS_BYTES_MAX);
            self.queries.record(now.tick_ms, key, clusters.unwrap_or(""));
        }
    }

    pub(super) fn expire_queries(&mut self, now: Now) {
        if now.tick_ms < self.queries.sweep_ms || self.sharing().rules.sites.sites.is_empty() {
            return;
        }
        self.queries.sweep_ms = now.tick_ms + SWEEP_INTERVAL_MS;
        self.queries.last_ms.retain(|_, at_ms| now.tick_ms < *at_ms + RETENTION_MS);

        // A home core that has a lease responds by itself, so its queries would go unnoticed.
        for slot in 0..self.services.slot_count() {
            if self.services.at_slot(slot).is_some()
                && let Some(service) = self.services.get_mut(self.services.id_at(slot))
            {
                service.end_leases();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_still_refreshes_its_queries() {
        let mut queries = RecentQueries::default();
        let key = ServiceKey::from_valid("public", "g", "s");
        (0..=QUERIES_MAX).for_each(|cluster| queries.record(1, &key, &cluster.to_string()));
        queries.record(2, &key, "0");

        assert!(queries.is_full());
        assert_eq!(queries.iter().count(), QUERIES_MAX);
        assert_eq!(queries.last_ms.values().max(), Some(&2));
    }
}
