//! Responds to the queries of the timeline.

use crate::home::HomeState;
use crate::key::ServiceKey;
use crate::limits::HISTORY_NAMES_MAX;
use crate::message::inspection::history::{HistoryQuery, HistoryReply, ServiceState};
use crate::naming::history::{LossCause, hash_ip};
use crate::naming::host::Host;
use crate::owner::OwnerState;
use crate::time::Now;
use nacre_types::absence::LAST_POLL_MS;

pub(crate) fn respond(
    home: &mut HomeState,
    owner: &mut OwnerState,
    now: Now,
    run_time_ms: u64,
    query: HistoryQuery,
) -> HistoryReply {
    match query {
        HistoryQuery::Changes { with_levels } => {
            let mut changes = owner.take_history(with_levels);
            home.history.move_to(&mut changes);
            changes.unnoted_exits = std::mem::take(&mut home.consumers.unnoted);
            HistoryReply::Changes(Box::new(changes))
        }
        HistoryQuery::Services(services) => {
            let states = services
                .iter()
                .map(|(key, with_names)| state_of(home, owner, now, run_time_ms, key, *with_names));
            HistoryReply::Services(states.collect())
        }
    }
}

fn state_of(
    home: &HomeState,
    owner: &OwnerState,
    now: Now,
    run_time_ms: u64,
    key: &ServiceKey,
    with_names: bool,
) -> ServiceState {
    let names_max = if with_names { HISTORY_NAMES_MAX } else { 0 };
    let mut state =
        home.consumers.describe(&home.cx, &home.subscriptions, key, names_max, now.tick_ms);
    state.is_watched = home.watchers.has_consumer(key, now.tick_ms);

    let Some(service) = owner.service(key) else { return state };
    state.available = service.history.reported.unwrap_or(0);
    state.up_since_ms = service.history.up_since_ms;
    state.is_withdrawn |= service.history.loss_cause == Some(LossCause::Request);
    state.has_timed_out |= service.history.loss_cause == Some(LossCause::Timeout);

    let mut sources = service.linked.iter().flat_map(|it| it.selection.included_sources());
    state.is_supplied = sources.any(|source| source.hosts().iter().any(Host::is_available));

    let Some(pollers) = &service.pollers else { return state };
    let changed_ago_ms = now.tick_ms.saturating_sub(service.changed_ms);
    for poller in pollers.indexes.iter().filter_map(|index| owner.pollers().info(*index)) {
        // A poller's subscription outlasts its process, so only a poll after the loss shows a need.
        let after_loss_ms = changed_ago_ms.checked_sub(run_time_ms.saturating_sub(poller.seen_ms));

        // A provider polls its own service, also while it shuts down.
        let may_be_provider = pollers.lost_hosts.contains(&hash_ip(poller.to.ip()));
        let shutdown_ms = if may_be_provider && state.is_withdrawn { LAST_POLL_MS } else { 0 };

        let name = || poller.to.ip().to_string();
        if state.available > 0 || after_loss_ms >= Some(shutdown_ms) {
            state.connected.add(names_max, name);
        } else if !may_be_provider {
            state.vanished.add(names_max, name);
        }
    }
    state.has_poller = !pollers.indexes.is_empty();
    state
}
