//! Sends the writes of `nacre config apply`, and baselines of unchanged configs, to the server.

use super::batch::{self, BatchPurpose};
use super::download_configs;
use super::plan::{Action, Owner};
use super::report::SyncReport;
use super::workspace::{Item, Workspace};
use crate::args::ApplyArgs;
use crate::client::{JOBS, Session};
use crate::config::{api, default_metadata};
use crate::error::Error;
use crate::output::{note, pluralize};
use crate::parallel;
use nacre_shards::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};

/// Performs the planned writes, or only checks them in a dry run.
pub fn write_changes(
    session: &Session,
    workspace: &mut Workspace,
    apply: &ApplyArgs,
    report: &mut SyncReport,
) -> Result<(), Error> {
    let comment = apply.mode.comment.as_deref();
    let mut entry = workspace.apply_log_entry().as_ref().map(nacre_messages::to_json);
    let source = if workspace.has_baselines { &*workspace.source } else { "" };
    let mut items: Vec<_> = workspace.items.iter_mut().filter(|it| it.action.is_write()).collect();
    // Sort deletions last, so that a rename split across batches creates the new config first.
    items.sort_by_key(|item| item.action == Action::Delete);
    let encoded = encode_batch_items(session, &mut items, comment)?;
    let batches = batch::batches(&encoded);
    if batches.len() > 1 {
        note(&format!(
            "warning: {} changes are too large for one atomic batch ({BATCH_ITEMS_MAX} configs, \
             {} MiB), so they are applied in {} batches",
            items.len(),
            BATCH_BYTES_MAX >> 20,
            batches.len()
        ));
    }
    if apply.mode.dry_run || batches.len() > 1 {
        let check =
            |encoded: &&[String]| batch::send(session, source, encoded, BatchPurpose::Check);
        batches.iter().try_for_each(check).map_err(|error| error.context("nothing was changed"))?;
    }
    if apply.mode.dry_run {
        items.iter().for_each(|item| report.add(item));
        return Ok(());
    }
    let (mut rest, group) = (&mut items[..], apply.changes.scope.group.as_deref());
    for encoded in batches {
        let items;
        (items, rest) = rest.split_at_mut(encoded.len());
        match batch::send(session, source, encoded, BatchPurpose::Write(entry.take().as_ref())) {
            // The conflict may come from an earlier attempt that succeeded but lost its response.
            Err(Error::Conflict(_)) if batch::all_applied(session, group, items) => {}
            Err(error @ Error::Unavailable(_)) => {
                return Err(error.context("the batch was applied either completely or not at all"));
            }
            result => result.map_err(|error| error.context("the batch was rejected"))?,
        }
        for item in items {
            item.set_synchronized(item.versions.file.clone());
            report.add(item);
        }
    }
    Ok(())
}

/// Encodes the batch items, adding each config's current metadata so that the publish keeps it.
pub fn encode_batch_items(
    session: &Session,
    items: &mut [&mut Item],
    comment: Option<&str>,
) -> Result<Vec<String>, Error> {
    let created: Vec<_> = items.iter().filter(|item| item.versions.server.is_none()).collect();
    parallel::map(&created, JOBS, |item| {
        api::warn_about_orphaned_gray_releases(session, &item.key)
    });
    let mut encoded = Vec::new();
    download_configs(session, items, |item, current| {
        current.inspect(|config| config.warn_about_gray_releases());
        let metadata =
            current.map_or_else(|| default_metadata(&item.key), |it| it.metadata.clone());
        encoded.push(match item.content {
            Some(_) => batch::encode(item, "publish", Some((&metadata, comment))),
            None => batch::encode(item, "delete", None),
        });
        Ok(())
    })?;
    Ok(encoded)
}

/// If the apply wrote nothing, confirms through the Raft log that the configs are unchanged.
/// Without this check, the plan could rest on the stale state of an isolated node.
pub fn confirm_unchanged(session: &Session, workspace: &Workspace) -> Result<(), Error> {
    let Workspace { items, has_baselines, .. } = workspace;
    if !has_baselines || items.iter().any(|item| item.action.is_write()) {
        return Ok(());
    }
    let unchanged = items.iter().filter(|item| item.action == Action::Unchanged);
    let encoded: Vec<_> = unchanged.map(|item| batch::encode(item, "keep", None)).collect();
    for encoded in batch::batches(&encoded) {
        match batch::send(session, "", encoded, BatchPurpose::Write(None)) {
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
    let Some(entry) = workspace.apply_log_entry().as_ref().map(nacre_messages::to_json) else {
        return Ok(());
    };
    // Log no apply if files were pulled, because other checkouts do not have those files yet.
    if workspace.items.iter().any(|item| item.action.is_write() || item.versions.record.pulled) {
        return Ok(());
    }
    let groups = workspace.items.chunk_by(|one, other| one.key.group == other.key.group);
    let is_unchanged = |item: &&Item| item.action == Action::Unchanged;
    for item in groups.filter_map(|group| group.iter().find(is_unchanged)) {
        let keep = [batch::encode(item, "keep", None)];
        match batch::send(session, &workspace.source, &keep, BatchPurpose::Write(Some(&entry))) {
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
        let encode = |(item, claims): &(&Item, bool)| {
            batch::encode(item, if *claims { "claim" } else { "keep" }, None)
        };
        for encoded in batch::batches(&group.iter().map(encode).collect::<Vec<_>>()) {
            // Stop sending once the server is unavailable: every further request would time out.
            let is_sent = !matches!(first_error, Some(Error::Unavailable(_)))
                && batch::send(session, &workspace.source, encoded, BatchPurpose::Write(None))
                    .map_err(|error| first_error.get_or_insert(error))
                    .is_ok();
            failed += if is_sent { 0 } else { encoded.len() };
        }
    }
    if let Some(error) = first_error {
        note(&format!(
            "warning: no baseline was recorded for {}: {error}",
            pluralize(failed, "config")
        ));
    }
}
