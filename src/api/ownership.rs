//! Clears the ownership of AI resources when a user name is deleted or reused.
//! Records store their owner by name, because neither Nacos' schema nor LDAP has a user ID. A name
//! is therefore removed from all records after its user is deleted, and again before a user of that
//! name is created. The second pass covers deletions that were interrupted, or were made by an
//! older release or by Nacos.

use bytes::Bytes;
use nacre_proto::code::Code;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::{CommandRejection, CommandReply};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::durable::ownership;

const ATTEMPTS_MAX: usize = 8;

/// Commits a user or role change, together with its effect on ownership and API tokens.
pub async fn commit_identity_change<E>(
    tables: &Tables,
    change: IdentityChange<'_>,
    propose: &impl AsyncFn(Bytes) -> Result<CommandReply, E>,
) -> Result<CommandReply, E> {
    if let IdentityChange::CreateUser { name, .. } = change
        && tables.identities().load().user(name).is_none()
        && let Some(rejection) = clear_owner(tables, name, propose).await?
    {
        return Ok(rejection);
    }
    if let IdentityChange::RemoveRole { role, user: "" } = change {
        // A deleted role's permissions remain, so its API tokens must be revoked explicitly.
        let identities = tables.identities().load_full();
        for (name, _) in identities.api_tokens().iter().filter(|(_, token)| token.role == role) {
            propose(Command::RevokeToken { name }.encode()).await?;
        }
    }
    let reply = propose(Command::Identity(change).encode()).await?;
    match (change, &reply) {
        (IdentityChange::DeleteUser { name }, CommandReply::Done { .. }) => {
            let tokens = api_tokens_created_by(tables, name, nacre_runtime::clock::wall_ms());
            if !tokens.is_empty() {
                tracing::warn!(
                    target: "nacre::auth",
                    user = name,
                    tokens = tokens.join(", "),
                    "deleted a user whose API tokens stay valid until they are revoked"
                );
            }
            Ok(clear_owner(tables, name, propose).await?.unwrap_or(reply))
        }
        _ => Ok(reply),
    }
}

/// The names of the API tokens that `user` has created, and that are valid at `now_ms`.
pub fn api_tokens_created_by(tables: &Tables, user: &str, now_ms: u64) -> Vec<String> {
    let identities = tables.identities().load();
    let valid = identities.api_tokens().iter().filter(|(_, token)| token.expires_ms > now_ms);
    let created = valid.filter(|(_, token)| !user.is_empty() && token.created_by == user);
    created.map(|(name, _)| name.clone()).collect()
}

/// Removes `user` as the owner of all resources. Returns the rejection if one of the updates fails.
async fn clear_owner<E>(
    tables: &Tables,
    user: &str,
    propose: &impl AsyncFn(Bytes) -> Result<CommandReply, E>,
) -> Result<Option<CommandReply>, E> {
    for key in ownership::records_owned_by(tables, user) {
        for attempt in 1..=ATTEMPTS_MAX {
            let Some(command) = ownership::clear_owner_command(tables, &key, user) else { break };
            let CommandReply::Rejected(rejection) = propose(command).await? else { break };
            if rejection.code != Code::ResourceConflict || attempt == ATTEMPTS_MAX {
                let (name, reason) = (key.name(), &rejection.text);
                let text = format!(
                    "failed to remove {user} as the owner of AI resource {} in namespace {}: \
                     {reason}",
                    name.data_id, name.namespace
                );
                return Ok(Some(CommandReply::Rejected(CommandRejection {
                    text: text.into(),
                    ..rejection
                })));
            }
        }
    }
    Ok(None)
}
