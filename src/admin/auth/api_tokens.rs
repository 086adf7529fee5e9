use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::AuthRequirement::UserManagement;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::names;
use nacre_messages::requests::{CreateToken, ListTokens, RevokeToken};
use nacre_messages::tokens;
use nacre_node::reactor::proposal::propose;
use nacre_shards::auth::api_token::{self, ApiToken};
use nacre_shards::auth::identities::ROLE_ADMIN;
use nacre_shards::durable::api_tokens::encode_create;
use nacre_shards::durable::command::Command;
use nacre_shards::message::result::CallError;
use serde_json::Value;

const NAME_BYTES_MAX: usize = 40;
const TTL_SECONDS_MAX: i32 = 366 * 86_400;

/// Expired tokens leave this many entries free, so that concurrent requests all find room.
const HEADROOM: usize = 64;

pub static OPERATIONS: &[Operation] = &[
    handler!(CreateToken => create).on("console/tokens").requires(UserManagement).access(&[WRITE]),
    handler!(RevokeToken => revoke).on("console/tokens").requires(UserManagement).access(&[WRITE]),
    handler!(ListTokens => |api, _, _| list(api))
        .on("console/tokens")
        .requires(UserManagement)
        .access(&[READ]),
];

fn to_message(name: &str, token: &ApiToken) -> tokens::ApiToken {
    tokens::ApiToken {
        name: name.to_owned(),
        role: token.role.clone(),
        created_by: token.created_by.clone(),
        create_time: token.created_ms,
        expire_time: token.expires_ms,
    }
}

fn check_name(name: &str) -> Result<&str, CallError> {
    let name = name.trim();
    let is_legal = |it: char| it.is_ascii_alphanumeric() || "_-.".contains(it);
    if name.len() > NAME_BYTES_MAX || !name.chars().all(is_legal) {
        return Err(CallError::invalid(format!(
            "invalid name: expected up to {NAME_BYTES_MAX} ASCII letters, digits and _-."
        )));
    }
    Ok(name)
}

fn list(api: &Api) -> Json<Vec<tokens::ApiToken>> {
    let identities = api.tables.identities().load();
    let tokens = identities.api_tokens().iter().map(|(name, token)| to_message(name, token));
    Json::new(&tokens.collect())
}

async fn create(
    api: &Api,
    input: &Input<'_>,
    request: CreateToken,
) -> Result<Json<tokens::CreatedApiToken>, CallError> {
    let (name, role) = (check_name(&request.name)?, request.role.trim());
    let ttl_s @ 1..=TTL_SECONDS_MAX = request.ttl_seconds else {
        return Err(CallError::invalid(format!("ttlSeconds must be 1 to {TTL_SECONDS_MAX}")));
    };
    if role == ROLE_ADMIN {
        return Err(CallError::invalid("an API token cannot have the administrator's role"));
    }
    let identities = api.tables.identities().load_full();
    let rules = api.tables.sharing().rules();
    let has_export = rules.exports().any(|export| export.roles().any(|other| other == role));
    if !has_export && !names::role_exists(&identities, role) {
        return Err(CallError::invalid(names::describe_unknown_role(&identities, role)));
    }
    let (text, now) = (api_token::format_token(name, &rand::random()), api.authenticator.now());
    let creator = input.claims.as_ref().map(|claims| &claims.user);
    let token = ApiToken {
        role: role.to_owned(),
        hash: api_token::hash_token(&text),
        created_by: creator.map(|user| user.name.to_string()).unwrap_or_default(),
        creator_id: creator.and_then(|it| it.provider_id.as_deref()).unwrap_or_default().to_owned(),
        created_ms: now.unix_ms,
        expires_ms: now.unix_ms + ttl_s as u64 * 1_000,
    };

    evict_expired(api, now.unix_ms).await?;
    propose(&api.shard_client, &api.metrics, encode_create(name, &token)).await?;

    Ok(Json::new(&tokens::CreatedApiToken { info: to_message(name, &token), token: text }))
}

/// Removes the tokens that have expired first. Until their room is needed, they explain to their
/// clients why they are rejected.
async fn evict_expired(api: &Api, now_ms: u64) -> Result<(), CallError> {
    loop {
        let identities = api.tables.identities().load_full();
        let tokens = identities.api_tokens();
        let oldest = tokens.iter().min_by_key(|(_, token)| token.expires_ms);
        let Some((name, _)) = oldest.filter(|(_, token)| token.expires_ms < now_ms) else {
            return Ok(());
        };
        if tokens.len() + HEADROOM <= api_token::TOKENS_MAX {
            return Ok(());
        }

        let command = Command::RevokeToken { name }.encode();
        let result = propose(&api.shard_client, &api.metrics, command).await;
        // A concurrent request may have removed it first.
        if api.tables.identities().load().api_tokens().contains_key(name) {
            return result.map(drop);
        }
    }
}

async fn revoke(api: &Api, _: &Input<'_>, request: RevokeToken) -> Result<Value, CallError> {
    let command = Command::RevokeToken { name: check_name(&request.name)? }.encode();
    propose(&api.shard_client, &api.metrics, command).await.map(|_| true.into())
}
