//! `nacre user`: manages users. A change is committed to the replicated log before it is confirmed.

use super::display::cell;
use super::wire::{CommandError, CommandResult, ResponseWriter, UserChange};
use bytes::Bytes;
use nacre_api::{identity_names, ownership};
use nacre_messages::admin::{Confirmation, UserRemoval};
use nacre_messages::lists::ListedUser;
use nacre_messages::to_json;
use nacre_proto::code::Code;
use nacre_runtime::clock::wall_ms;
use nacre_shards::auth::identities::{FIRST_ADMINISTRATOR, Secret};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::{CommandRejection, CommandReply};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_terminal::table;
use serde_json::json;
use std::fmt::Display;

const BCRYPT_HASH_LENGTH: usize = 60;

pub async fn list_users(tables: &Tables, out: &mut impl ResponseWriter) -> CommandResult {
    let all = tables.identities().load_full();
    let mut rows = Vec::new();
    for (name, user) in all.users() {
        rows.push(ListedUser {
            name: name.to_owned(),
            roles: user.roles.iter().map(ToString::to_string).collect(),
            administrator: user.is_administrator(),
        });
        if rows.len() >= INSPECTION_ROWS_MAX {
            out.write_part(to_json(&rows)).await?;
            rows.clear();
        }
    }
    out.write_part(to_json(&rows)).await?;
    Ok(json!({}))
}

pub async fn apply_change<E: Display>(
    tables: &Tables,
    propose: impl AsyncFn(Bytes) -> Result<CommandReply, E>,
    change: &UserChange,
) -> CommandResult {
    let UserChange::Remove { name, revoke_tokens } = change else {
        return Ok(to_json(&commit_change(tables, &propose, change).await?));
    };

    let list_tokens = || ownership::api_tokens_created_by(tables, name, wall_ms());
    let confirmation = if *revoke_tokens && !user_exists(tables, name) && !list_tokens().is_empty()
    {
        Confirmation { done: "does not exist".to_owned(), user: Some(name.clone()) }
    } else {
        commit_change(tables, &propose, change).await?
    };

    let tokens = list_tokens();
    for name in tokens.iter().filter(|_| *revoke_tokens) {
        // The only rejection is that the token has been revoked meanwhile.
        propose(Command::RevokeToken { name }.encode()).await.map_err(|error| {
            CommandError::rejected(format!("failed to revoke API token {name}: {error}; retry"))
        })?;
    }
    Ok(to_json(&UserRemoval { confirmation, tokens }))
}

async fn commit_change<E: Display>(
    tables: &Tables,
    propose: &impl AsyncFn(Bytes) -> Result<CommandReply, E>,
    change: &UserChange,
) -> Result<Confirmation, CommandError> {
    let (command, (user, done)) = match change {
        UserChange::Admin { hash } => {
            let hash = Secret(&hash.0);
            (
                IdentityChange::CreateFirstAdmin { hash },
                (FIRST_ADMINISTRATOR, "created as administrator"),
            )
        }
        UserChange::Add { name, hash } => {
            (IdentityChange::CreateUser { name, hash: Secret(&hash.0) }, (name.as_str(), "added"))
        }
        UserChange::Password { name, hash } => (
            IdentityChange::SetPassword { name, hash: Secret(&hash.0) },
            (name.as_str(), "password set"),
        ),
        UserChange::Remove { name, .. } => {
            if !user_exists(tables, name) {
                return Err(user_not_found(name));
            }
            (IdentityChange::DeleteUser { name }, (name.as_str(), "removed"))
        }
    };
    validate_change(&command)?;
    match ownership::commit_identity_change(tables, command, propose).await {
        Ok(CommandReply::Done { .. } | CommandReply::Lock(_)) => {
            Ok(Confirmation { done: done.to_owned(), user: Some(user.to_owned()) })
        }
        Ok(CommandReply::Rejected(rejection)) if rejection.code == Code::Conflict => {
            Err(CommandError::rejected(
                "an administrator already exists; find it with `nacre user list` and reset its \
             password with `nacre user password NAME`",
            ))
        }
        Ok(CommandReply::Rejected(rejection)) => Err(rejection_error(tables, change, &rejection)),
        Err(error) => Err(CommandError::rejected(error.to_string())),
    }
}

fn user_exists(tables: &Tables, name: &str) -> bool {
    tables.identities().load().user(name).is_some()
}

fn user_not_found(name: &str) -> CommandError {
    CommandError::rejected(format!("user {name} does not exist"))
}

/// Converts a rejection to a CLI error, rewording the messages that are copied from Nacos.
fn rejection_error(
    tables: &Tables,
    change: &UserChange,
    rejection: &CommandRejection,
) -> CommandError {
    match change {
        _ if rejection.code != Code::InvalidParam => CommandError::rejected(&*rejection.text),
        UserChange::Add { name, .. } if user_exists(tables, name) => {
            CommandError::rejected(format!("user {name} already exists"))
        }
        UserChange::Password { name, .. } if !user_exists(tables, name) => user_not_found(name),
        _ => CommandError::rejected(&*rejection.text),
    }
}

fn validate_change(change: &IdentityChange<'_>) -> Result<(), CommandError> {
    identity_names::validate_names(change).map_err(CommandError::rejected)?;
    let (IdentityChange::CreateFirstAdmin { hash }
    | IdentityChange::CreateUser { hash, .. }
    | IdentityChange::SetPassword { hash, .. }) = change
    else {
        return Ok(());
    };
    let is_bcrypt = hash.0.len() == BCRYPT_HASH_LENGTH && hash.0.starts_with("$2a$");
    if is_bcrypt { Ok(()) } else { Err(CommandError::rejected("invalid password hash")) }
}

pub fn format_table(users: &[ListedUser]) -> String {
    if users.is_empty() {
        return "no users; create the first administrator with `nacre user admin`\n".to_owned();
    }

    let rows = users.iter().map(|user| vec![cell(&user.name), cell(&user.roles.join(", "))]);
    table::format_table(&["USER", "ROLES"], rows)
}
