//! Sends the writes of `nacre config apply`, and baselines of unchanged configs, to the server.

use super::download_configs;
use super::pending::OpenChanges;
use super::plan::{Action, Owner};
use super::workspace::{Item, Workspace};
use crate::args::ApplyArgs;
use crate::client::Session;
use crate::config::content::FormatCheck;
use crate::config::default_metadata;
use crate::error::Error;
use crate::output::{note, pluralize};
use crate::plan::{Origin, Plan, Route, Write, batches};
use nacre_messages::changes::{ItemAction, ItemRequest};

/// Builds the plan of the files that differ. Existing configs keep their attributes.
///
/// A draft omits what a rollout already has. It could never be published otherwise: it would
/// overlap the rollout, and be stale after it.
pub fn build_plan<'a>(
    session: &Session,
    workspace: &mut Workspace,
    apply: &'a ApplyArgs,
    open: &OpenChanges,
    check_format: FormatCheck,
) -> Result<Plan<'a>, Error> {
    let source = if workspace.has_baselines { &*workspace.source } else { "" };
    let entry = workspace.apply_log_entry();
    let revision = entry.as_ref().map(|it| it.revision.clone()).filter(|it| !it.is_empty());
    let mut plan = Plan::new(session, &apply.mode, Route::Batch)?.with_source(source, entry);

    let is_draft = plan.route() == Route::Change;
    let is_planned =
        |item: &&mut Item| item.action.is_write() && !(is_draft && open.is_rolling_out(&item.key));
    let mut items: Vec<_> = workspace.items.iter_mut().filter(is_planned).collect();

    let origin = Origin::Person((!apply.changes.no_validate).then_some(check_format));
    let mut writes = Vec::new();
    download_configs(session, &mut items, |item, current| {
        let metadata =
            current.map_or_else(|| default_metadata(&item.key), |it| it.metadata.clone());
        let new = item.content.as_deref().map(|content| (content, &metadata));

        // The apply cancels the rollouts of its own source.
        let mut write = Write::new(&item.key, current, new, origin);
        write.rollout.take_if(|id| apply.force || open.contains(*id));
        writes.push(write);
        Ok(())
    })?;

    let comment = revision.filter(|_| is_draft).map(|it| format!("Revision {it}"));
    plan.add(&session.namespace, writes, comment.as_deref());
    Ok(plan)
}

/// The item that only requires the server's version, and may record it as a baseline.
fn confirmation(item: &Item, action: ItemAction) -> Write {
    let request = ItemRequest {
        action,
        group_name: item.key.group.clone(),
        data_id: item.key.data_id.clone(),
        base_md5: item.versions.server.clone().unwrap_or_default(),
        ..ItemRequest::default()
    };
    Write::from_item(request, None, Origin::Generated)
}

/// If the apply wrote nothing, confirms through the Raft log that the configs are unchanged.
/// Without this check, the plan could rest on the stale state of an isolated node.
pub fn confirm_unchanged(session: &Session, workspace: &Workspace) -> Result<(), Error> {
    let Workspace { items, has_baselines, .. } = workspace;
    if !has_baselines || items.iter().any(|item| item.action.is_write()) {
        return Ok(());
    }
    let unchanged = items.iter().filter(|item| item.action == Action::Unchanged);
    let kept = Vec::from_iter(unchanged.map(|item| confirmation(item, ItemAction::Keep)));
    for batch in batches::split(&kept, batches::BATCH) {
        match batches::send(session, batch, "", None) {
            Err(error @ Error::Denied(_)) => {
                note(&format!("warning: no quorum has confirmed the comparison: {error}"));
                break;
            }
            result => result.map_err(|error| error.context("failed to confirm the comparison"))?,
        }
    }
    Ok(())
}

/// Records an apply that wrote nothing in the source's apply log. The log entry is attached to the
/// first config that the user may write.
pub fn log_no_op_apply(session: &Session, workspace: &Workspace) -> Result<(), Error> {
    let Some(entry) = workspace.apply_log_entry() else {
        return Ok(());
    };
    // Log no apply if files were pulled, because other checkouts do not have those files yet.
    if workspace.items.iter().any(|item| item.action.is_write() || item.versions.record.pulled) {
        return Ok(());
    }
    let groups = workspace.items.chunk_by(|one, other| one.key.group == other.key.group);
    let is_unchanged = |item: &&Item| item.action == Action::Unchanged;
    for item in groups.filter_map(|group| group.iter().find(is_unchanged)) {
        let keep = [confirmation(item, ItemAction::Keep)];
        match batches::send(session, &keep, &workspace.source, Some(&entry)) {
            Err(Error::Denied(_)) => {}
            result => return result.map_err(|error| error.context("failed to record the apply")),
        }
    }
    Ok(())
}

/// Records baselines for the configs that equal their local files, and claims ownership of unowned
/// ones (all, with `force`). Removes the baselines of configs that are gone from both sides.
///
/// A pulled version is recorded only by a checkout that has received it through the repository.
/// Until then, the old baseline keeps checkouts with the old file from overwriting that version.
pub fn record_unchanged_baselines(session: &Session, workspace: &Workspace, force: bool) {
    let unchanged = workspace.items.iter().filter(|item| item.action == Action::Unchanged);
    let (pulled, unchanged): (Vec<_>, Vec<_>) =
        unchanged.partition(|item| item.versions.record.pulled && !force);
    if !pulled.is_empty() {
        note(&format!(
            "no baseline is recorded for {} until another checkout applies the same files",
            pluralize(pulled.len(), "pulled config")
        ));
    }
    let outdated = unchanged.into_iter().filter_map(|item| {
        let versions = &item.versions;
        let claims = versions.file.is_some()
            && match versions.owner {
                Owner::None => true,
                Owner::Other(_) => force,
                Owner::ThisSource => false,
            };
        (claims || versions.baseline != versions.file).then_some((item, claims))
    });
    record_baselines(session, workspace, &outdated.collect::<Vec<_>>());
}

/// Records the server's versions as baselines. Each group is sent separately, because some groups
/// may be read-only. A failure only warns: a missing baseline causes a conflict, not an overwrite.
pub fn record_baselines(session: &Session, workspace: &Workspace, items: &[(&Item, bool)]) {
    if !workspace.has_baselines {
        return;
    }
    let (mut failed, mut first_error) = (0, None);
    for group in items.chunk_by(|one, other| one.0.key.group == other.0.key.group) {
        let confirm = |(item, claims): &(&Item, bool)| {
            confirmation(item, if *claims { ItemAction::Claim } else { ItemAction::Keep })
        };
        for batch in batches::split(&Vec::from_iter(group.iter().map(confirm)), batches::BATCH) {
            // Stop sending once the server is unavailable: every further request would time out.
            let is_sent = !matches!(first_error, Some(Error::Unavailable(_)))
                && batches::send(session, batch, &workspace.source, None)
                    .map_err(|error| first_error.get_or_insert(error))
                    .is_ok();
            failed += if is_sent { 0 } else { batch.len() };
        }
    }
    if let Some(error) = first_error {
        note(&format!(
            "warning: no baseline was recorded for {}: {error}",
            pluralize(failed, "config")
        ));
    }
}
