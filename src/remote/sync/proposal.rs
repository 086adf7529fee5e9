//! Submits the writes of `nacre config apply` as a change, for a review or a rollout.

use super::pending::{self, OpenChanges};
use super::report::SyncReport;
use super::upload::record_unchanged_baselines;
use super::workspace::{Item, Workspace};
use crate::args::ApplyArgs;
use crate::change::{self, proposal, publishing};
use crate::client::Session;
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes::{Change, DraftRequest};

/// Saves the draft, and publishes it unless `--propose` is set. The server records the baselines
/// when the change completes.
pub fn submit(
    session: &Session,
    workspace: &mut Workspace,
    apply: &ApplyArgs,
    open: &OpenChanges,
    draft: Option<DraftRequest>,
    report: &mut SyncReport,
) -> Result<(), Error> {
    for Item { versions, .. } in workspace.items.iter_mut().filter(|it| it.action.is_write()) {
        versions.record.proposed = Some(versions.file.clone().unwrap_or_default());
    }
    workspace.record_applied_digest();
    workspace.save()?;

    let saved = draft.map(|draft| proposal::save_draft(session, &workspace.source, &draft));
    let saved = saved.transpose()?;
    let must_publish = |saved: &Change| !apply.mode.proposal.propose && !saved.has_rollout();
    // Without its approvals the publish is denied, and must then leave usable changes alone.
    let is_denied = saved.as_ref().is_some_and(|it| must_publish(it) && it.approvals_missing > 0);
    let superseded = open.superseded_by_proposal(workspace, saved.as_ref().map(|it| it.id));
    pending::cancel_changes(
        session,
        superseded.filter(|it| !is_denied || pending::is_stale_draft(it)),
    )?;

    let mut changes = Vec::new();
    for id in open.continued_rollouts() {
        note(&format!("change {id} is already rolling out some of the files"));
        changes.push(change::get_change(session, id)?);
    }
    if let Some(mut saved) = saved {
        publishing::publish(session, &mut saved, &apply.mode)?;
        changes.push(saved);
    }
    report.add_writes(&workspace.items);
    record_unchanged_baselines(session, workspace, apply.force);

    let mut last = changes.pop().expect("each write is in the draft or in a rollout");
    changes.iter_mut().try_for_each(|it| publishing::follow_rollout(session, it, &apply.mode))?;
    let result = publishing::follow_rollout(session, &mut last, &apply.mode);
    change::print_outcome(session, &last, result)
}
