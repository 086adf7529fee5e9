//! Ends the ownership of AI resources when a user name changes hands.
//!
//! Records name their owner, and neither Nacos' schema nor a directory has a user ID. So a name is
//! removed from all records after its user is deleted, and again before a user is created. The
//! second covers interrupted deletions, and those by older releases or by Nacos.

use bytes::Bytes;
use nacre_proto::code::Code;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::{CommandReply, Refused};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::durable::ownership;

/// Attempts to replace one record while other requests change it.
const ATTEMPTS_MAX: usize = 8;

/// Commits a change of users with `put`, together with its effect on ownership.
///
/// # Errors
/// Those of `put`.
pub async fn commit<E>(
    tables: &Tables,
    change: IdentityChange<'_>,
    put: &impl AsyncFn(Bytes) -> Result<CommandReply, E>,
) -> Result<CommandReply, E> {
    if let IdentityChange::CreateUser { name, .. } = change
        && tables.identities().load().user(name).is_none()
        && let Some(rejection) = release(tables, name, put).await?
    {
        return Ok(rejection);
    }
    let answer = put(Command::Identity(change).encode()).await?;
    match (change, &answer) {
        (IdentityChange::DeleteUser { name }, CommandReply::Done { .. }) => {
            Ok(release(tables, name, put).await?.unwrap_or(answer))
        }
        _ => Ok(answer),
    }
}

/// Returns the rejection if a resource keeps its owner.
async fn release<E>(
    tables: &Tables,
    user: &str,
    put: &impl AsyncFn(Bytes) -> Result<CommandReply, E>,
) -> Result<Option<CommandReply>, E> {
    for key in ownership::owned_by(tables, user) {
        for attempt in 1..=ATTEMPTS_MAX {
            let Some(command) = ownership::release(tables, &key, user) else { break };
            let CommandReply::Rejected(refused) = put(command).await? else { break };
            if refused.code != Code::ResourceConflict || attempt == ATTEMPTS_MAX {
                let (name, reason) = (key.name(), &refused.text);
                let text = format!(
                    "failed to remove {user} as the owner of AI resource {} in namespace {}: \
                     {reason}",
                    name.data_id, name.namespace
                );
                return Ok(Some(CommandReply::Rejected(Refused { text: text.into(), ..refused })));
            }
        }
    }
    Ok(None)
}
