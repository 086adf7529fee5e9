//! Counts the listeners of configs, and finds the gray release of each.

use crate::config::gray::{Labels, Rule};
use crate::config::md5::Md5;
use crate::home::HomeState;
use crate::key::ConfigKey;
use crate::limits::{INSPECTION_ROWS_MAX, INSPECTION_VISITS_MAX};
use crate::message::inspection::audience::{DraftRule, GrayListener};
use crate::message::inspection::diagnosis::DiagnosisReply;

pub(super) fn count_listeners(home: &HomeState, namespace: &str, from: u32) -> DiagnosisReply {
    let topics = home.listeners.subscriptions().topics();
    let polls = home.listeners.polls();
    let end = topics.index_bound().max(polls.config_index_end());
    let last = end.min(from.saturating_add(INSPECTION_VISITS_MAX as u32));

    let connected = (from..last).filter_map(|index| topics.get(index));
    let connected = connected.map(|topic| (&topic.key, topic.subscribers.len()));
    let polled = (from..last).filter_map(|index| polls.config_at(index));
    let polled = polled.map(|key| (key, polls.poll_count(key)));

    let mut rows = Vec::new();
    for (requested, count) in connected.chain(polled) {
        let served = home.cx.env.tables.resolve(requested.name(), |_| false);
        let key = served.as_ref().map_or(requested, |it| &it.entry().key);
        if count > 0 && key.name().namespace == namespace {
            rows.push((key.clone(), count));
        }
    }
    DiagnosisReply::ListenerCounts { rows, next: (last < end).then_some(last) }
}

pub(super) fn list_gray_listeners(
    home: &HomeState,
    key: &ConfigKey,
    draft: Option<&DraftRule>,
    from: u32,
) -> DiagnosisReply {
    let draft = draft.map(|(kind, expression)| Rule { kind: *kind, expression, priority: 0 });
    let describe = |labels: Labels<'_>, md5: Option<Md5>| {
        let entry = home.cx.env.tables.served_config(key.name(), labels);
        let entry = entry.as_deref();
        GrayListener {
            ip: labels.client_ip.to_owned(),
            app: labels.connection.map_or("", |it| it.app_name).to_owned(),
            release: entry
                .and_then(|it| Some((it.key.clone(), it.match_gray(labels)?.name.clone()))),
            is_current: entry.and_then(|it| it.variant_for(labels)).map(|it| it.md5) == md5,
            matches_draft: draft.is_some_and(|rule| rule.matches(labels)),
        }
    };

    let listeners = home.listeners.subscriptions();
    let (indexes, next) = listeners.subscriber_page(key, from, INSPECTION_ROWS_MAX);
    let mut rows = Vec::new();
    for index in indexes {
        let record = &listeners.records()[*index];
        if let Some(connection) = home.cx.conns.at(record.conn) {
            let client = home.cx.conns.listener_labels(connection);
            rows.push(describe(client.labels(), record.client.md5));
        }
    }

    if next.is_none() {
        rows.extend(home.listeners.polls().pollers(key).map(|(labels, md5)| describe(labels, md5)));
    }
    DiagnosisReply::GrayListeners { rows, next }
}
