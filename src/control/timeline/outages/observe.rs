//! Reads the present state of services from this node's cores.

use crate::context::Context;
use nacre_node::reactor::core_query::MissingCoreError;
use nacre_runtime::executor::yield_if_slice_ended;
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::inspection::history::{
    HistoryQuery, HistoryReply, NamedClients, ServiceState,
};
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_shards::message::result::CallError;
use nacre_timeline::outages::observation::{Clients, Observation, Subscribers};
use nacre_types::ResourceName;
use std::sync::Arc;

/// The services that a core inspects in one turn.
const SERVICES_PER_QUERY: usize = 64;

/// A service, and whether to name its subscribers.
pub type Subject = (ResourceName, bool);

/// Subscribers through links are counted but not named, because they belong to other namespaces.
pub async fn observe_services(
    cx: &Context,
    services: &[Subject],
) -> Result<Vec<Observation>, CallError> {
    let rules = cx.tables.sharing().rules();
    let mut keys = Vec::new();
    // For each key: the index of its service, and whether it is the service itself.
    let mut owners = Vec::new();
    for (at, (name, with_names)) in services.iter().enumerate() {
        let own = name.parts();
        for parts in rules.dependents(Kind::Service, own).into_iter().chain([own]) {
            let is_own = parts == own;
            keys.push((ServiceKey::new(parts[0], parts[1], parts[2])?, *with_names && is_own));
            owners.push((at, is_own));
        }
        yield_if_slice_ended().await;
    }

    let mut observations = vec![Observation::default(); services.len()];
    let mut watched = Vec::new();
    for (keys, owners) in keys.chunks(SERVICES_PER_QUERY).zip(owners.chunks(SERVICES_PER_QUERY)) {
        let keys = Arc::from(keys);
        for core in cx.core_query.cores() {
            let query = Inspection::History(HistoryQuery::Services(Arc::clone(&keys)));
            let reply = cx.core_query.inspect(core, query).await;
            let Some(InspectionReply::History(HistoryReply::Services(states))) = reply else {
                return Err(MissingCoreError(core).into());
            };

            for (state, &(at, is_own)) in states.into_iter().zip(owners) {
                if state.is_watched {
                    watched.push(at);
                }
                add_state(&mut observations[at], state, is_own);
            }
        }
    }

    // DNS, xDS and the typed API subscribe once for all their clients.
    for at in watched {
        let count = &mut observations[at].clients.connected.count;
        *count = 1.max(*count);
    }
    Ok(observations)
}

fn add_state(sum: &mut Observation, state: ServiceState, is_own: bool) {
    if is_own && state.available > 0 {
        sum.available = state.available;
        sum.up_since_ms = state.up_since_ms;
    }

    let convert =
        |it: NamedClients| Subscribers { count: it.count, names: Vec::from_iter(it.names) };
    sum.clients.add(&Clients {
        connected: convert(state.connected),
        vanished: convert(state.vanished),
        vanished_earlier: convert(state.vanished_earlier),
        has_timed_out: is_own && state.has_timed_out,
        is_supplied: is_own && state.is_supplied,
        has_clean_exit: state.has_clean_exit,
        has_poller: state.has_poller,
        is_withdrawn: is_own && state.is_withdrawn,
    });
}
