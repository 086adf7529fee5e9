//! The message with which nodes copy records and outages to each other, and count subscribers.

use super::state::Timeline;
use crate::context::Context;
use crate::query::NodeQuery;
use nacre_node::reactor::core_query::MissingCoreError;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::inspection::history::{HistoryQuery, HistoryReply};
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::CallError;
use nacre_timeline::outages::{Observation, Outages, Subscribers};
use nacre_timeline::record::Record;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};

/// The services that a core inspects in one turn.
const SERVICES_PER_QUERY: usize = 32;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SyncQuery {
    /// That of the sender's outages.
    pub(super) version: (u64, u64),
    pub(super) outages: Option<Outages>,
    pub(super) copies: Vec<Record>,
    /// Each service with whether it has just died.
    pub(super) services: Vec<(ResourceName, bool)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct SyncReply {
    pub(super) is_behind: bool,
    pub(super) newer: Option<Outages>,
    pub(super) subscribers: Vec<Subscribers>,
}

impl NodeQuery for SyncQuery {
    const NAME: &str = "TimelineSync";
    type State = Context;
    type Reply = SyncReply;

    async fn run_locally(&self, cx: &Context) -> Result<SyncReply, CallError> {
        let timeline = cx.state::<Timeline>();
        if timeline.is_enabled() {
            self.copies.iter().for_each(|record| timeline.enqueue(record.clone()));
            self.outages.iter().for_each(|outages| timeline.keep_newer(outages.clone()));
        }

        let observations = observe_services(cx, &self.services).await?;
        let own = timeline.outages();
        Ok(SyncReply {
            is_behind: timeline.is_enabled() && own.version < self.version,
            newer: (own.version > self.version).then(|| Outages::clone(&own)),
            subscribers: observations.into_iter().map(|it| it.subscribers).collect(),
        })
    }
}

/// Returns the states of services on this node. Subscribers through links are counted but not
/// named, because they belong to other namespaces.
pub(super) async fn observe_services(
    cx: &Context,
    services: &[(ResourceName, bool)],
) -> Result<Vec<Observation>, CallError> {
    let rules = cx.tables.sharing().rules();
    let mut keys = Vec::new();
    // For each key: the index of its service, and whether it is the service itself.
    let mut owners = Vec::new();
    for (at, (name, has_just_died)) in services.iter().enumerate() {
        let own = name.parts();
        for parts in rules.dependents(Kind::Service, own).into_iter().chain([own]) {
            keys.push((ServiceKey::new(parts[0], parts[1], parts[2])?, *has_just_died));
            owners.push((at, parts == own));
        }
    }

    let mut observations = vec![Observation::default(); services.len()];
    let mut watched = Vec::new();
    for (keys, owners) in keys.chunks(SERVICES_PER_QUERY).zip(owners.chunks(SERVICES_PER_QUERY)) {
        for core in cx.core_query.cores() {
            let query = Inspection::History(HistoryQuery::Services(keys.to_vec()));
            let reply = cx.core_query.inspect(core, query).await;
            let Some(InspectionReply::History(HistoryReply::Services(states))) = reply else {
                return Err(MissingCoreError(core).into());
            };

            for (state, &(at, is_own)) in states.into_iter().zip(owners) {
                let sum = &mut observations[at];
                if is_own && state.available > 0 {
                    sum.available = state.available;
                    sum.up_since_ms = state.up_since_ms;
                }
                watched.extend(state.is_watched.then_some(at));
                let names = if is_own { state.names } else { Vec::new() };
                sum.subscribers.add(&Subscribers { count: state.subscribers, names });
            }
        }
    }

    // DNS, xDS and the typed API subscribe once for all their clients.
    for at in watched {
        let count = &mut observations[at].subscribers.count;
        *count = 1.max(*count);
    }
    Ok(observations)
}
