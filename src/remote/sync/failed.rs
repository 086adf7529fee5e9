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
}

/// Marks the files of each failed change that they repeat in full. Once a commit has touched one
/// of its edits, they are a new attempt.
pub fn mark_repeats(session: &Session, workspace: &mut Workspace) -> Result<(), Error> {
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

        let mut is_repeated = !pending.is_empty();
        for (failed, at) in &pending {
            is_repeated =
                is_repeated && repeats(session, change.id, failed, &workspace.items[*at])?;
        }
        if is_repeated && !was_superseded(session, change.id)? {
            for (failed, at) in pending {
                let item = &mut workspace.items[at];
                item.repeat = Some(Repeat { change: change.id, is_exact: has_md5(item, failed) });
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

fn repeats(session: &Session, id: u64, failed: &ChangeItem, item: &Item) -> Result<bool, Error> {
    let is_edited = !has_md5(item, failed) && item.action.is_write();
    let Some(file) = item.content.as_deref().filter(|_| is_edited) else {
        return Ok(has_md5(item, failed));
    };

    let contents = session.client.send(&GetChangeItem {
        change: session.change_params(id),
        group_name: failed.group_name.clone(),
        data_id: failed.data_id.clone(),
    })?;
    let before = contents.before.map(|it| it.content).unwrap_or_default();
    Ok(contents.after.is_some_and(|after| keeps_edit(&before, &after.content, file)))
}

/// Whether `later` has all the lines that the edit from `before` to `after` has added, and none
/// that it has removed.
fn keeps_edit(before: &str, after: &str, later: &str) -> bool {
    let mut counts = HashMap::<&str, [usize; 3]>::new();
    for (version, text) in [before, after, later].into_iter().enumerate() {
        for line in text.lines().map(str::trim_end).filter(|it| !it.is_empty()) {
            counts.entry(line).or_default()[version] += 1;
        }
    }

    let mut edited = counts.into_values().filter(|[before, after, _]| before != after).peekable();
    edited.peek().is_some()
        && edited.all(
            |[before, after, later]| if after > before { later >= after } else { later <= after },
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_is_kept_until_one_of_its_lines_changes() {
        let keeps = |later| keeps_edit("limit: 200\nmode: a\n", "limit: 0\nmode: a\n", later);

        assert!(keeps("limit: 0\r\nmode: b\r\n"));
        assert!(keeps("# Note\n\nlimit: 0\nmode: a\n"));
        assert!(!keeps("limit: 100\nmode: a\n"));
        assert!(!keeps("limit: 200\nmode: b\n"));
        assert!(!keeps_edit("a\nb\n", "b\na\n", "c\n"));
    }
}
