//! Finds and cancels a sync source's drafts and rollouts that no longer match the source's files.

use super::workspace::Workspace;
use crate::change::{self, args::ChangeTarget};
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::output::note;
use serde::Deserialize;

#[derive(Deserialize)]
pub struct OpenChange {
    pub id: u64,
    state: String,
    digest: String,
    source: String,
    items: Vec<OpenChangeItem>,
}

#[derive(Deserialize)]
struct OpenChangeItem {
    #[serde(flatten)]
    key: Key,
    /// The MD5 of the proposed content; empty if the change deletes the config.
    md5: String,
}

/// Fetches this sync source's open changes whose contents differ from its current files.
pub fn superseded_changes(
    session: &Session,
    workspace: &Workspace,
    group: Option<&str>,
) -> Result<Vec<OpenChange>, Error> {
    if workspace.unsupported.is_some() {
        return Ok(Vec::new());
    }
    let pairs = [("namespaceId", &*session.namespace), ("open", "true")];
    let mut all: Vec<OpenChange> = match session.client.get_if_supported(change::LIST_PATH, &pairs)
    {
        // A user who cannot list the changes cannot have submitted any.
        Err(Error::Denied(_)) => Vec::new(),
        all => {
            all.map_err(|error| error.context("failed to list the changes"))?.unwrap_or_default()
        }
    };
    let differs = |open: &OpenChangeItem| {
        let item = workspace.items.iter().find(|item| item.key == open.key);
        let file = item.and_then(|item| item.versions.file.as_deref());
        group.is_none_or(|group| group == open.key.group) && file.unwrap_or_default() != open.md5
    };
    all.retain(|change| change.source == workspace.source && change.items.iter().any(differs));
    // A sync from an outdated commit must not cancel a change made from a newer commit.
    match workspace.outdated.zip(all.first()) {
        Some((outdated, change)) => Err(Error::Conflict(format!(
            "the files differ from open change {}, and {}",
            change.id,
            outdated.message()
        ))),
        None => Ok(all),
    }
}

/// Withdraws a draft, or rolls back a rollout.
pub fn cancel_change(session: &Session, change: OpenChange) -> Result<(), Error> {
    let OpenChange { id, state, digest, .. } = change;
    let action = if matches!(&*state, "draft" | "approved") { "withdraw" } else { "rollback" };
    let comment = Some("superseded by a later apply of the same source".to_owned());
    change::send_action(session, &ChangeTarget { id, digest: Some(digest), comment }, action)?;
    note(&format!("cancelled change {id}, which no longer matches the files"));
    Ok(())
}
