//! The changes of all namespaces that need a person: reviews, and rollouts that have stopped.

use super::{json, new_session};
use nacre_api::changes::ChangeSession;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_messages::changes::{WaitingChange, WaitingChanges};
use nacre_runtime::executor::yield_if_slice_ended;
use nacre_shards::config::change::{Change, ChangeState, Reason};
use nacre_shards::message::result::CallError;
use nacre_shards::validate;
use std::cmp::Reverse;

/// The most changes in a response. `total` still counts all of them.
const ROWS_MAX: usize = 100;

/// For how long a rolled-back change is listed.
const ROLLED_BACK_MS: u64 = 24 * 3_600_000;

/// What a change needs from the caller, if anything.
fn need(session: &ChangeSession<'_>, change: &Change, now_ms: u64) -> Option<&'static str> {
    let is_recent = change.events.last().is_some_and(|it| now_ms < it.at_ms + ROLLED_BACK_MS);
    // A pipeline rolls back each rollout that a later commit replaces.
    let is_superseded = || {
        let changes = session.tables.changes();
        let mut all = changes.in_namespace(&change.namespace).map(|stored| &stored.change);
        change.events.last().is_some_and(|event| event.reason == Reason::User)
            && all.any(|other| other.id > change.id && other.overlaps(change))
    };

    match change.state {
        ChangeState::Paused => Some("paused"),
        ChangeState::RolledBack if is_recent && !is_superseded() => Some("rolled-back"),
        ChangeState::Draft => {
            let actions = session.permitted_actions(change);
            let lacks_approvals = session.tables.changes().review(change).approvals_missing() > 0;
            let is_involved = change.editors.iter().any(|editor| editor == session.user())
                || !change.approvals.is_empty();

            let approval = (lacks_approvals && actions.contains(&"approve")).then_some("approval");
            approval.or((is_involved && actions.contains(&"publish")).then_some("publish"))
        }
        _ => None,
    }
}

pub async fn list(api: &Api, input: &Input<'_>) -> Result<Json<WaitingChanges>, CallError> {
    validate::read::check_ready(&api.tables)?;
    let now_ms = api.authenticator.now().unix_ms;
    let namespaces: Vec<_> = api.tables.changes().namespaces().map(str::to_owned).collect();

    let mut found = Vec::new();
    for namespace in &namespaces {
        let session = new_session(api, input, namespace);
        if !session.may_read_namespace().await {
            continue;
        }
        for stored in session.list(false).await {
            found.extend(need(&session, &stored.change, now_ms).map(|need| (need, stored)));
            yield_if_slice_ended().await;
        }
    }

    found.sort_by_key(|(_, stored)| Reverse(stored.change.revision()));
    let mut rows = Vec::new();
    for (need, stored) in found.iter().take(ROWS_MAX) {
        let change = &stored.change;
        let actions = new_session(api, input, &change.namespace).permitted_actions(change);
        rows.push(WaitingChange {
            change: json::summary(&api.tables, change, &actions),
            needs: (*need).to_owned(),
            last_event: change.events.last().map(|event| json::event(change, event)),
        });
        yield_if_slice_ended().await;
    }
    Ok(Json::new(&WaitingChanges { total: found.len(), rows }))
}
