//! Responds to the queries of the timeline.

use crate::home::HomeState;
use crate::key::ServiceKey;
use crate::limits::INSPECTION_VISITS_MAX;
use crate::message::inspection::history::{HistoryQuery, HistoryReply, ServiceState};
use crate::owner::OwnerState;
use std::collections::BTreeSet;

/// Limits of the subscribers' names that a core reports for one service.
const NAMES_MAX: usize = 20;
const NAME_BYTES_MAX: usize = 64;

pub(crate) fn respond(
    home: &mut HomeState,
    owner: &mut OwnerState,

    query: HistoryQuery,
) -> HistoryReply {
    match query {
        HistoryQuery::Changes { with_levels } => {
            let mut changes = owner.take_history(with_levels);
            home.history.move_to(&mut changes);
            HistoryReply::Changes(Box::new(changes))
        }
        HistoryQuery::Services(services) => {
            let states = services.iter().map(|(key, named)| state_of(home, owner, key, *named));
            HistoryReply::Services(states.collect())
        }
    }
}

fn state_of(
    home: &HomeState,
    owner: &OwnerState,
    key: &ServiceKey,
    with_names: bool,
) -> ServiceState {
    let service = owner.service(key);
    let all = &home.subscriptions;
    let subscribers = all.find_topic(key).map_or(&[][..], |at| &all.topics()[at].subscribers);
    let pollers = service.and_then(|it| it.pollers.as_ref()).map_or(&[][..], |it| &it.0);

    let connected = subscribers.iter().filter_map(|index| {
        let connection = home.cx.conns.at(all.records()[*index].conn)?;
        Some(match home.cx.conns.try_profile(connection).map_or("", |profile| &profile.app) {
            "" | "-" | "unknown" => connection.client_ip_text(),
            app => app.to_owned(),
        })
    });
    let polling =
        pollers.iter().filter_map(|it| Some(owner.pollers().info(*it)?.to.ip().to_string()));

    let mut names = BTreeSet::new();
    for mut name in connected.chain(polling).take(INSPECTION_VISITS_MAX) {
        if !with_names || names.len() == NAMES_MAX {
            break;
        }
        name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));
        names.insert(name);
    }

    ServiceState {
        available: service.and_then(|it| it.history.reported).unwrap_or(0),
        up_since_ms: service.map_or(0, |it| it.history.up_since_ms),
        is_watched: service.is_some_and(|it| it.is_watched()),
        subscribers: (subscribers.len() + pollers.len()) as u64,
        names: Vec::from_iter(names),
    }
}
