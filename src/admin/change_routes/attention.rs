//! The changes of all namespaces that need a person: reviews, rejections and stopped rollouts.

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

/// For how long a rejected change is listed for its authors.
const REJECTED_MS: u64 = 7 * 24 * 3_600_000;

/// What a change needs from the caller, if anything.
fn need(session: &ChangeSession<'_>, change: &Change, now_ms: u64) -> Option<&'static str> {
    let is_within =
        |period_ms| change.events.last().is_some_and(|it| now_ms < it.at_ms + period_ms);
    let is_own = |it: &Change| it.editors.iter().any(|editor| editor == session.user());
    let has_successor = |is_eligible: &dyn Fn(&Change) -> bool| {
        let changes = session.tables.changes();
        let mut all = changes.in_namespace(&change.namespace).map(|stored| &stored.change);
        all.any(|other| other.id > change.id && is_eligible(other) && other.overlaps(change))
    };

    // A pipeline rolls back each rollout that a later commit replaces.
    let is_superseded = || {
        change.events.last().is_some_and(|event| event.reason == Reason::User)
            && has_successor(&|_| true)
    };

    match change.state {
        ChangeState::Paused => Some("paused"),
        ChangeState::RolledBack if is_within(ROLLED_BACK_MS) && !is_superseded() => {
            Some("rolled-back")
        }
        ChangeState::Rejected => {
            let is_listed = is_within(REJECTED_MS) && is_own(change) && !has_successor(&is_own);
            is_listed.then_some("rejected")
        }
        ChangeState::Draft => {
            let actions = session.permitted_actions(change);
            let lacks_approvals = session.tables.changes().review(change).approvals_missing() > 0;
            let is_involved = is_own(change) || !change.approvals.is_empty();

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
