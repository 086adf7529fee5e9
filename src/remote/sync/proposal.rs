//! Submits the writes of `nacre config apply` as a change, for a review or a rollout.

use super::batch::NO_BASELINES;
use super::pending::{self, OpenChanges};
use super::report::SyncReport;
use super::upload::{encode_batch_items, record_unchanged_baselines};
use super::workspace::{Item, Workspace};
use crate::args::ApplyArgs;
use crate::change::{self, proposal};
use crate::client::Session;
use crate::error::Error;
use crate::output::note;
use crate::write;
use nacre_messages::changes::{Change, DraftRequest};

/// Builds the draft from the planned writes that no running rollout has. `None` if none is left.
///
/// A draft that repeated an item of a rollout could never be published: it would overlap the
/// rollout, and be stale after it.
fn build_draft(
    session: &Session,
    workspace: &mut Workspace,
    apply: &ApplyArgs,
    open: &OpenChanges,
) -> Result<Option<DraftRequest>, Error> {
    if !workspace.has_baselines {
        return Err(Error::Request(format!("changes are unavailable, because {NO_BASELINES}")));
    }

    let entry = workspace.apply_log_entry();
    let revision = entry.as_ref().map(|it| &it.revision).filter(|it| !it.is_empty());
    let comment = apply.mode.comment.clone().or(revision.map(|it| format!("Revision {it}")));

    let is_proposed = |item: &&mut Item| item.action.is_write() && !open.is_rolling_out(&item.key);
    let mut items: Vec<_> = workspace.items.iter_mut().filter(is_proposed).collect();
    if items.is_empty() {
        return Ok(None);
    }

    let parse = |item: &String| serde_json::from_str(item).expect("an encoded item is valid");
    let items = encode_batch_items(session, &mut items, None)?.iter().map(parse).collect();
    Ok(Some(DraftRequest {
        items,
        comment,
        plan: proposal::plan(&apply.mode.proposal),
        apply: entry,
    }))
}

fn report_writes(workspace: &Workspace, report: &mut SyncReport) {
    workspace.items.iter().filter(|item| item.action.is_write()).for_each(|item| report.add(item));
}

/// Checks the draft on the server without saving it.
pub fn check(
    session: &Session,
    workspace: &mut Workspace,
    apply: &ApplyArgs,
    open: &OpenChanges,
    report: &mut SyncReport,
) -> Result<(), Error> {
    if let Some(draft) = build_draft(session, workspace, apply, open)? {
        write::check_draft(session, &workspace.source, &draft, &apply.mode)?;
    }
    report_writes(workspace, report);
    Ok(())
}

/// Saves the draft, and publishes it unless `--propose` is set. The server records the baselines
/// when the change completes.
pub fn submit(
    session: &Session,
    workspace: &mut Workspace,
    apply: &ApplyArgs,
    open: &OpenChanges,
    report: &mut SyncReport,
) -> Result<(), Error> {
    let draft = build_draft(session, workspace, apply, open)?;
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
        if saved.plan.is_some() {
            change::report::note_watched(&change::report::fetch_clients(session, &saved));
        }
        write::publish(session, &mut saved, &apply.mode)?;
        changes.push(saved);
    }
    report_writes(workspace, report);
    record_unchanged_baselines(session, workspace, apply.force);

    let mut last = changes.pop().expect("each write is in the draft or in a rollout");
    changes.iter_mut().try_for_each(|it| write::follow_rollout(session, it, &apply.mode))?;
    let result = write::follow_rollout(session, &mut last, &apply.mode);
    change::print_outcome(session, &last, result)
}
