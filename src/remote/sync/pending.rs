//! Finds and cancels a sync source's drafts and rollouts that no longer match the source's files.

use super::workspace::Workspace;
use crate::change::{self, args::ChangeTarget};
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes::{Change, ChangeItem};
use nacre_messages::requests::ListChanges;

/// The comment with which an apply cancels a change.
pub const SUPERSEDED: &str = "superseded by a later apply of the same source";

fn is_for(item: &ChangeItem, key: &Key) -> bool {
    item.group_name == key.group && item.data_id == key.data_id
}

pub fn is_stale_draft(change: &Change) -> bool {
    change.is_draft() && change.items.iter().any(|item| item.stale)
}

fn cancel_action(change: &Change) -> &'static str {
    if change.is_draft() { "withdraw" } else { "rollback" }
}

/// The open changes of one sync source.
#[derive(Default)]
pub struct OpenChanges {
    /// Those that differ from the files, or that can no longer be published.
    pub superseded: Vec<Change>,
    /// The others that have an item in the applied groups.
    current: Vec<Change>,
}

impl OpenChanges {
    pub fn fetch(
        session: &Session,
        workspace: &Workspace,
        group: Option<&str>,
    ) -> Result<Self, Error> {
        if !workspace.has_baselines {
            return Ok(Self::default());
        }
        let request = ListChanges { namespace: session.namespace_param(), open: true };
        let mut all = match session.client.send(&request) {
            // A user who cannot list the changes cannot have submitted any.
            Err(Error::Denied(_)) => Vec::new(),
            all => all.map_err(|it| it.context("failed to list the changes"))?,
        };

        let in_scope = |open: &&ChangeItem| group.is_none_or(|group| group == open.group_name);
        all.retain(|it| it.source == workspace.source && it.items.iter().any(|it| in_scope(&it)));
        let is_outdated = |open: &ChangeItem| {
            let item = workspace.items.iter().find(|item| is_for(open, &item.key));
            let file = item.and_then(|item| item.versions.file.as_deref());
            open.stale || file.unwrap_or_default() != open.md5
        };
        let (superseded, current): (Vec<_>, _) =
            all.into_iter().partition(|it| it.items.iter().filter(in_scope).any(is_outdated));

        // A sync from an outdated commit must not cancel a change made from a newer commit.
        if let Some((outdated, change)) = workspace.outdated.zip(superseded.first()) {
            let (id, cause) = (change.id, outdated.message());
            return Err(Error::Conflict(format!(
                "the files differ from open change {id}, and {cause}"
            )));
        }
        Ok(Self { superseded, current })
    }

    /// Fails if the user may not cancel a superseded change, so that the apply changes nothing.
    pub fn check_may_cancel(&self) -> Result<(), Error> {
        let is_denied = |it: &&Change| !it.actions.iter().any(|name| name == cancel_action(it));
        let Some(Change { id, .. }) = self.superseded.iter().find(is_denied) else {
            return Ok(());
        };
        Err(Error::Denied(format!(
            "change {id} no longer matches the files, and cancelling it needs write permission on \
             its configs; nothing was changed"
        )))
    }

    pub fn contains(&self, id: u64) -> bool {
        self.superseded.iter().chain(&self.current).any(|change| change.id == id)
    }

    fn rollouts(&self) -> impl Iterator<Item = &Change> {
        self.current.iter().filter(|change| !change.is_draft())
    }

    /// The IDs of the running rollouts that still match the files.
    pub fn continued_rollouts(&self) -> impl Iterator<Item = u64> {
        self.rollouts().map(|change| change.id)
    }

    pub fn is_rolling_out(&self, key: &Key) -> bool {
        self.rollouts().flat_map(|change| &change.items).any(|item| is_for(item, key))
    }

    /// The changes to cancel after a direct write. It has made the drafts of its configs stale.
    pub fn superseded_by_write<'a>(
        &'a self,
        written: &'a [Key],
    ) -> impl Iterator<Item = &'a Change> {
        let is_written =
            |it: &&Change| it.items.iter().any(|item| written.iter().any(|key| is_for(item, key)));
        self.superseded.iter().chain(self.current.iter().filter(is_written))
    }

    /// The changes to cancel for a new draft, which also replaces earlier drafts of its configs.
    pub fn superseded_by_proposal<'a>(
        &'a self,
        workspace: &'a Workspace,
        draft: Option<u64>,
    ) -> impl Iterator<Item = &'a Change> {
        let is_written = |open: &ChangeItem| {
            workspace.items.iter().any(|item| is_for(open, &item.key) && item.action.is_write())
        };
        let drafts =
            self.current.iter().filter(move |it| it.is_draft() && it.items.iter().any(is_written));
        let all = self.superseded.iter().chain(drafts);
        all.filter(move |change| draft != Some(change.id))
    }
}

/// Withdraws drafts and rolls back rollouts, unless they have ended meanwhile.
pub fn cancel_changes<'a>(
    session: &Session,
    changes: impl Iterator<Item = &'a Change>,
) -> Result<(), Error> {
    for change in changes {
        let id = change.id;
        let comment = Some(SUPERSEDED.to_owned());
        let target = ChangeTarget { id, digest: Some(change.digest.clone()), comment };

        match change::send_action(session, &target, cancel_action(change)) {
            // A direct write of one of its configs has rolled it back.
            Err(Error::Conflict(_)) if change::get_change(session, id)?.state == "rolled-back" => {}
            result => drop(result?),
        }
        note(&format!("cancelled change {id}, which this apply supersedes"));
    }
    Ok(())
}
