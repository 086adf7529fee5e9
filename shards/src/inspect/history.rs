//! Responds to the queries of the timeline.

use crate::home::HomeState;
use crate::home::history::{NAMES_MAX, Subscribers};
use crate::key::ServiceKey;
use crate::limits::HISTORY_UNSUBSCRIBED_MS;
use crate::message::inspection::history::{HistoryQuery, HistoryReply, ServiceState};
use crate::owner::OwnerState;
use crate::time::Now;

pub(crate) fn respond(
    home: &mut HomeState,
    owner: &mut OwnerState,
    now: Now,
    query: HistoryQuery,
) -> HistoryReply {
    match query {
        HistoryQuery::Changes { with_levels } => {
            let mut changes = owner.take_history(with_levels);
            home.history.move_to(&mut changes);
            HistoryReply::Changes(Box::new(changes))
        }
        HistoryQuery::Services(services) => {
            let states =
                services.iter().map(|(key, is_new)| state_of(home, owner, now, key, *is_new));
            HistoryReply::Services(states.collect())
        }
    }
}

fn state_of(
    home: &HomeState,
    owner: &OwnerState,
    now: Now,
    key: &ServiceKey,
    has_just_died: bool,
) -> ServiceState {
    let names_max = if has_just_died { NAMES_MAX } else { 0 };
    let Subscribers { mut count, mut names } =
        Subscribers::list(&home.cx, &home.subscriptions, key, names_max);
    if let Some(earlier) = home.history.stranded_subscribers(key).filter(|_| has_just_died) {
        count = count.max(earlier.count);
        names.extend(earlier.names.iter().cloned());
    }

    let service = owner.service(key);
    let pollers = service.and_then(|it| it.pollers.as_ref()).map_or(&[][..], |it| &it.indexes);
    let named = pollers.iter().take(names_max).filter_map(|index| owner.pollers().info(*index));
    names.extend(named.map(|poller| poller.to.ip().to_string()));

    let left_ms = service.map(|it| it.unsubscribed_ms).filter(|time| has_just_died && *time > 0);
    let was_watched = left_ms.is_some_and(|time| now.tick_ms < time + HISTORY_UNSUBSCRIBED_MS);
    ServiceState {
        available: service.and_then(|it| it.history.reported).unwrap_or(0),
        up_since_ms: service.map_or(0, |it| it.history.up_since_ms),
        is_watched: was_watched || service.is_some_and(|it| it.is_watched()),
        subscribers: (count + pollers.len()) as u64,
        names: Vec::from_iter(names),
    }
}
