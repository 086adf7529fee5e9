//! Counts the instances and the local subscribers of all services.

use crate::context::Context;
use crate::timeline::is_recorded;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_node::telemetry::health::ReadinessState;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::inspection::{Inspection, RowFilter};
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub instances: u32,
    pub available: u32,
    pub subscribers: u64,
}

/// One node's view of all services.
#[derive(Debug, Default)]
pub struct Sample {
    pub services: BTreeMap<ServiceKey, Counts>,
    pub is_complete: bool,
    pub tick_ms: u64,
}

impl Sample {
    pub fn get(&self, name: &ServiceKey) -> Counts {
        self.services.get(name).copied().unwrap_or_default()
    }
}

pub async fn take_sample(cx: &Context) -> Result<Sample, CallError> {
    let now = cx.now();
    let mut sample = Sample { tick_ms: now.tick_ms, ..Sample::default() };

    let filter = RowFilter { limit: usize::MAX, ..RowFilter::default() };
    let mut pages = cx.core_query.scan(scan::Services { filter });
    while let Some(mut rows) = pages.next_page().await? {
        rows.retain(|row| is_recorded(&row.service));
        let services = || rows.iter().map(|row| row.service.clone()).collect();
        let query = || Inspection::SubscriberCounts { services: services() };
        let counts = cx.core_query.sum_counters(rows.len(), query).await?;

        let rules = cx.tables.sharing().rules();
        for (row, count) in rows.into_iter().zip(counts) {
            // DNS, xDS and the typed API subscribe once for all their clients.
            let subscribers = count.max(row.watched.into()) + u64::from(row.pollers);
            for [namespace, group, name] in rules.sources(Kind::Service, row.service.parts()) {
                if let Ok(source) = ServiceKey::new(namespace, group, name) {
                    sample.services.entry(source).or_default().subscribers += subscribers;
                }
            }

            let own = sample.services.entry(row.service).or_default();
            own.instances = row.instances;
            own.available = row.available;
            own.subscribers += subscribers;
        }
        memory::check_memory_for_rows(sample.services.len())?;
    }

    sample.is_complete = cx.readiness.state() == ReadinessState::Up
        && cx.members.health().is_none_or(|it| it.has_complete_lists);
    Ok(sample)
}
