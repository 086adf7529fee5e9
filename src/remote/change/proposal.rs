//! The requests that check, save and publish a draft.

use super::args::{ChangeTarget, ProposalArgs};
use super::send_action;
use crate::client::Session;
use crate::error::Error;
use crate::output::{format_time, note};
use nacre_messages::changes::{
    Change, DraftRequest, EarlierRejection, RolloutPlan, RolloutStage, WatchedService,
};
use nacre_messages::requests::{CheckDraft, CreateChange};
use nacre_runtime::escape::one_line;
use nacre_shards::config::change::plan::{ServiceName, Stage};

pub(super) fn stages(stages: &[Stage]) -> Vec<RolloutStage> {
    let stage = |stage: &Stage| {
        let (clients, percent) = stage.size.clients_or_percent();
        RolloutStage { clients, percent, bake_seconds: stage.bake_seconds }
    };
    stages.iter().map(stage).collect()
}

pub fn plan(proposal: &ProposalArgs) -> Option<RolloutPlan> {
    let service = |it: &ServiceName| WatchedService {
        group_name: it.group.clone(),
        service_name: it.name.clone(),
    };
    Some(RolloutPlan {
        stages: stages(&proposal.rollout.as_ref()?.stages),
        services: proposal.watch_service.iter().map(service).collect(),
        conditions: proposal.condition.clone(),
        replace_seconds: proposal.replace_timeout,
        check: proposal.check.check.is_some(),
    })
}

pub fn check_draft(session: &Session, source: &str, draft: &DraftRequest) -> Result<Change, Error> {
    let request =
        CheckDraft { namespace: session.namespace_param(), source: Some(source.to_owned()) };
    let checked = session.client.send_with_body(&request, draft);
    checked.map_err(|error| error.context("the change would be rejected"))
}

/// Creates a draft, or returns the identical change that the user has already submitted.
pub fn save_draft(session: &Session, source: &str, draft: &DraftRequest) -> Result<Change, Error> {
    let request =
        CreateChange { namespace: session.namespace_param(), source: Some(source.to_owned()) };
    let saved = session.client.send_with_body(&request, draft);
    let change = saved.map_err(|error| error.context("failed to submit the change"))?;

    describe_rejection(&change).inspect(|line| note(line));
    Ok(change)
}

pub fn describe_rejection(change: &Change) -> Option<String> {
    let EarlierRejection { change_id, time, user, comment } = change.earlier_rejection.as_ref()?;
    let user = if user.is_empty() { "a user" } else { user };
    let line = format!(
        "this repeats change {change_id}, which {user} rejected at {} UTC: {comment}",
        format_time(*time)
    );
    Some(one_line(&line).into_owned())
}

pub fn publish(session: &Session, draft: &Change) -> Result<Change, Error> {
    let target = ChangeTarget { id: draft.id, digest: Some(draft.digest.clone()), comment: None };
    let published = send_action(session, &target, "publish");
    published.map_err(|error| error.context(format_args!("change {} was saved", draft.id)))
}
