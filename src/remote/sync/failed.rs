//! Finds the files that still have what a rollout of this source has failed with.
//!
//! A rollback leaves the repository as it is. Without this, its next commit would publish the
//! failed content again, whatever that commit is about.

use super::pending::SUPERSEDED;
use super::plan::Action;
use super::workspace::{Item, Workspace};
use crate::change;
use crate::client::Session;
use crate::error::Error;
use nacre_messages::changes::{Change, ChangeItem};
use nacre_messages::requests::{GetChangeItem, ListChanges};
use std::collections::HashMap;

/// The failed change that a file repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repeat {
    pub change: u64,
    /// The file has no further edits.
    pub is_exact: bool,
    /// The files have all edits of the change.
    pub is_whole: bool,
}

/// How much of a failed edit a file still has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kept {
    Nothing,
    Part,
    All,
}

/// Marks the files that repeat a failed change. Once a commit has touched one of its edits, the
/// others are a new attempt. It may have missed the fault, so they pass only if `is_staged`.
pub fn mark_repeats(
    session: &Session,
    workspace: &mut Workspace,
    is_staged: bool,
) -> Result<(), Error> {
    if !workspace.has_baselines || workspace.items.iter().all(|it| it.action == Action::Unchanged) {
        return Ok(());
    }
    let request = ListChanges { namespace: session.namespace_param(), open: false };
    let mut changes = match session.client.send(&request) {
        // A user who cannot list the changes cannot have submitted any.
        Err(Error::Denied(_)) => return Ok(()),
        all => all.map_err(|it| it.context("failed to list the changes"))?,
    };
    changes.retain(|it| it.source == workspace.source && it.state != "withdrawn");

    for change in changes.iter().filter(|it| has_failed(it)) {
        let later =
            Vec::from_iter(changes.iter().filter(|it| it.id > change.id).flat_map(|it| &it.items));
        let is_latest = |failed: &&ChangeItem| {
            !later
                .iter()
                .any(|it| (&it.group_name, &it.data_id) == (&failed.group_name, &failed.data_id))
        };
        let pending = change.items.iter().filter(is_latest).filter_map(|failed| {
            Some((failed, workspace.items.iter().position(|item| is_still_pending(item, failed))?))
        });
        let pending = Vec::from_iter(pending);

        let mut kept = Vec::new();
        for (failed, at) in &pending {
            kept.push(find_kept(session, change.id, failed, &workspace.items[*at])?);
        }
        let is_whole = kept.iter().all(|it| *it == Kept::All);
        let is_repeated = kept.iter().any(|it| *it != Kept::Nothing) && (is_whole || !is_staged);
        if is_repeated && !was_superseded(session, change.id)? {
            for ((failed, at), _) in
                pending.into_iter().zip(kept).filter(|it| it.1 != Kept::Nothing)
            {
                let item = &mut workspace.items[at];
                item.repeat =
                    Some(Repeat { change: change.id, is_exact: has_md5(item, failed), is_whole });
            }
        }
    }
    Ok(())
}

fn has_failed(change: &Change) -> bool {
    change.state == "rolled-back" || change.state == "rejected" && change.stage > 0
}

/// A later commit has cancelled it, which says nothing about its content.
fn was_superseded(session: &Session, id: u64) -> Result<bool, Error> {
    let events = change::get_change(session, id)?.events.unwrap_or_default();
    Ok(events.iter().rfind(|it| it.r#type == "rolled-back").is_some_and(|it| it.text == SUPERSEDED))
}

/// Whether the config is the one that the change would have replaced.
fn is_still_pending(item: &Item, failed: &ChangeItem) -> bool {
    (&item.key.group, &item.key.data_id) == (&failed.group_name, &failed.data_id)
        && item.versions.server.as_deref().unwrap_or_default() == failed.base_md5
}

fn has_md5(item: &Item, failed: &ChangeItem) -> bool {
    item.versions.file.as_deref().unwrap_or_default() == failed.md5
}

fn find_kept(session: &Session, id: u64, failed: &ChangeItem, item: &Item) -> Result<Kept, Error> {
    let is_edited = !has_md5(item, failed) && item.action.is_write();
    let Some(file) = item.content.as_deref().filter(|_| is_edited) else {
        return Ok(if has_md5(item, failed) { Kept::All } else { Kept::Nothing });
    };

    let contents = session.client.send(&GetChangeItem {
        change: session.change_params(id),
        group_name: failed.group_name.clone(),
        data_id: failed.data_id.clone(),
    })?;
    let before = contents.before.map(|it| it.content).unwrap_or_default();
    Ok(contents.after.map_or(Kept::Nothing, |after| compare_edit(&before, &after.content, file)))
}

/// `later` keeps all of the edit from `before` to `after` if it has each line that this has added,
/// and none that it has removed.
fn compare_edit(before: &str, after: &str, later: &str) -> Kept {
    let mut counts = HashMap::<&str, [usize; 3]>::new();
    for (version, text) in [before, after, later].into_iter().enumerate() {
        for line in text.lines().map(str::trim_end).filter(|it| !it.is_empty()) {
            counts.entry(line).or_default()[version] += 1;
        }
    }

    let edited = Vec::from_iter(counts.into_values().filter(|[before, after, _]| before != after));
    let is_kept = |[before, after, later]: &[usize; 3]| {
        if after > before { later >= after } else { later <= after }
    };
    if !edited.is_empty() && edited.iter().all(is_kept) {
        Kept::All
    } else if edited.iter().any(|[before, after, later]| after > before && later > before) {
        Kept::Part
    } else {
        Kept::Nothing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_is_kept_until_its_lines_change() {
        let kept = |later| compare_edit("limit: 200\nmode: a\n", "limit: 0\nmode: a\n", later);

        assert_eq!(kept("limit: 0\r\nmode: b\r\n"), Kept::All);
        assert_eq!(kept("# Note\n\nlimit: 0\nmode: a\n"), Kept::All);
        assert_eq!(kept("limit: 100\nmode: a\n"), Kept::Nothing);
        assert_eq!(kept("limit: 200\nmode: b\n"), Kept::Nothing);
        assert_eq!(compare_edit("a\nb\n", "b\na\n", "c\n"), Kept::Nothing);
        assert_eq!(compare_edit("a: 1\nb: 1\n", "a: 2\nb: 2\n", "a: 2\nb: 3\n"), Kept::Part);
    }
}
