//! Finds the change whose revert restores a version without an approval.

use super::api::{self, Key};
use crate::client::Session;
use crate::error::Error;
use crate::output::pluralize;
use nacre_messages::changes::ChangeItem;
use nacre_messages::requests::ListChanges;

fn key_of(item: &ChangeItem) -> Key {
    Key { group: item.group_name.clone(), data_id: item.data_id.clone() }
}

/// Describes the revert that returns `key` to the content with this MD5, if there is one.
pub fn offer(session: &Session, key: &Key, md5: &str) -> Result<Option<String>, Error> {
    let all =
        session.client.send(&ListChanges { namespace: session.namespace_param(), open: false })?;
    let latest_of = |key: &Key| {
        let completed = all.iter().filter(|it| it.state == "completed");
        let with_key = completed.filter(|it| it.items.iter().any(|item| key_of(item) == *key));
        with_key.max_by_key(|it| (it.modify_time, it.id))
    };

    // The revert of a revert, or of a change that another write has followed, needs approval.
    let Some(change) = latest_of(key) else { return Ok(None) };
    if change.reverts.is_some() || !change.actions.iter().any(|it| it == "revert") {
        return Ok(None);
    }
    for item in &change.items {
        let name = key_of(item);
        let current = api::get_config(session, &name)?.map(|it| it.md5).unwrap_or_default();
        let is_latest =
            latest_of(&name).is_some_and(|it| it.id == change.id) && current == item.md5;
        if !is_latest || name == *key && item.base_md5 != md5 {
            return Ok(None);
        }
    }

    let id = change.id;
    let others = match change.items.len() - 1 {
        0 => String::new(),
        count => format!(", and also rolls back {}", pluralize(count, "other config")),
    };
    Ok(Some(format!(
        "The rollback of change {id} returns to this version without approval{others}:\n  {}",
        session.command(&format!("change rollback {id}"))
    )))
}
