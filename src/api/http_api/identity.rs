//! Login, and what it shares with the management of users (`auth.md` 5 to 7).

use super::input::Input;
use super::{Api, CallError, Outcome};
use super::{client_problems, response};
pub use crate::denial::{
    denial_to_error, missing_administrator, missing_on_call, missing_permission,
};
use crate::identity_names;
use bytes::Bytes;
use nacre_auth::authenticator::Grant;
use nacre_auth::oidc;
use nacre_auth::password::{self, Password};
use nacre_node::reactor::read_barrier::ReadError;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_proto::code::Code;
use nacre_runtime::executor::{lateness, with_timeout};
use nacre_shards::auth::Denial;
use nacre_shards::auth::identities::Secret;
use nacre_shards::durable::answer;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::durable::identity::require_administrator;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallResult, ErrorKind};
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::header::{self, HeaderValue};
use nacre_transport::http1::reply::{self, Reply};
use nacre_types::absence::RECONNECT_MS;
use serde_json::json;
use std::time::Duration;

/// How long a login waits for a quorum. An SDK gives up after 3 s.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The response to a request that is denied, in the format of Nacos' web framework.
pub fn denial_reply(denial: Denial, path: &str) -> Reply {
    let status = StatusCode::from_u16(denial.status()).unwrap_or(StatusCode::FORBIDDEN);
    response::framework_error(status, denial.text(), path)
}

/// The response to a request that lacks a permission. `explained` is a result of
/// [`missing_permission`], whose text only [some callers](Input::wants_explained_denials) get.
pub fn forbidden_reply(input: &Input<'_>, explained: &CallError) -> Reply {
    match input.wants_explained_denials() {
        true => response::framework_error(StatusCode::FORBIDDEN, &explained.text, input.path),
        false => denial_reply(Denial::Forbidden, input.path),
    }
}

/// Issues an access token in exchange for a user name and password, or for a valid token.
pub(super) async fn login(api: &Api, input: &Input<'_>) -> Outcome {
    Box::pin(await_latest_users(api)).await?;
    let credentials = input.credentials();
    let issue = async || api.authenticator.login(&credentials, input.source).await;
    let record = |denial: &Denial| client_problems::record_denial(api, input, None, *denial);
    let mut login = match issue().await.inspect_err(record) {
        Ok(login) => login,
        Err(denial) => {
            let grant = api
                .authenticator
                .placeholder_grant(denial)
                .filter(|_| client_problems::is_sdk_login(input));
            return grant.map(|it| login_reply(&it)).ok_or_else(|| denial_to_error(denial));
        }
    };
    if !login.is_stored && api.authenticator.is_ldap_user(&login.user) {
        create_ldap_user(api, &login.user).await;
        // Log in again, with the password now cached, to bind the token to the new user row.
        login = issue().await.map_err(denial_to_error)?;
        if !login.is_stored {
            reject_name_differing_in_case(api, &login.user)?;
        }
    }
    client_problems::record_login(api, input, &login.user);
    Ok(login_reply(&login))
}

/// Waits for the changes of passwords that other members have acknowledged. Clients must be able
/// to log in without a quorum, so only a node that may have slept through such a change insists.
async fn await_latest_users(api: &Api) -> Result<(), CallError> {
    let is_needed = api.tables.is_ready() && api.authenticator.policy().is_enabled();
    let Some(barrier) = api.read_barrier.as_ref().filter(|_| is_needed) else { return Ok(()) };

    let result = with_timeout(CONFIRMATION_TIMEOUT, barrier.wait()).await;
    match result.unwrap_or(Err(ReadError::Unconfirmed)) {
        Err(_) if lateness().was_late_within(RECONNECT_MS) => Ok(barrier.wait().await?),
        _ => Ok(()),
    }
}

/// Rejects an LDAP user whose name differs from an existing one only in case. A case-insensitive
/// database cannot store both, so the new user could never be given a role.
fn reject_name_differing_in_case(api: &Api, user: &str) -> Result<(), CallError> {
    let (all, lower) = (api.authenticator.identities().load_full(), user.to_lowercase());
    let Some((other, _)) =
        all.users().find(|(name, _)| *name != user && name.to_lowercase() == lower)
    else {
        return Ok(());
    };
    let text = format!(
        "cannot create user {user}: {other} exists and differs only in case; log in with that \
         spelling, or ask an administrator to delete it"
    );
    Err(CallError::new(ErrorKind::from_http_status(403), Code::AccessDenied, text))
}

/// The response to a successful login, with its token.
pub fn login_reply(login: &Grant) -> Reply {
    let body = json!({
        "accessToken": login.token,
        "tokenTtl": login.ttl_s,
        "globalAdmin": login.is_administrator,
        "username": login.user,
    });
    let mut reply = reply::json(StatusCode::OK, body.to_string());
    if let Ok(value) = HeaderValue::from_str(&format!("Bearer {}", login.token)) {
        reply.headers_mut().insert(header::AUTHORIZATION, value);
    }
    reply
}

/// Adds a local user without password or roles at first LDAP login, so that roles can be assigned.
async fn create_ldap_user(api: &Api, user: &str) {
    // No password matches this hash. It is random so that a deleted user's tokens stay revoked.
    let placeholder = format!("!{:032x}", rand::random::<u128>());
    let change = IdentityChange::CreateUser { name: user, hash: Secret(&placeholder) };
    if change.validate().is_ok() {
        // Errors are ignored: the user has no permissions yet, and the next login tries again.
        let _ = propose(api, change).await;
    }
}

pub fn validate_identity_names(change: &IdentityChange<'_>) -> Result<(), CallError> {
    identity_names::validate_names(change).map_err(CallError::invalid)
}

/// Hashes a new password on a password thread. Fails if the password is invalid.
pub async fn hash_password(api: &Api, password: &str) -> Result<String, CallError> {
    password::validate(password).map_err(|error| CallError::invalid(error.to_string()))?;
    let hashed = api
        .authenticator
        .hash_password(Password(password.to_owned()))
        .await
        .map_err(denial_to_error)?;
    hashed.ok_or_else(|| CallError::invalid("password is illegal"))
}

/// Writes a change to the replicated log. When this returns, every core sees the change.
pub async fn propose(api: &Api, change: IdentityChange<'_>) -> Result<(), CallError> {
    commit(api, None, change).await
}

/// Like [`propose`], for a request that needs an administrator. Fails if its user no longer is one
/// when the change is applied.
pub async fn propose_as_administrator(
    api: &Api,
    input: &Input<'_>,
    change: IdentityChange<'_>,
) -> Result<(), CallError> {
    commit(api, input.claims.as_ref().map(|claims| &*claims.user.name), change).await
}

/// Makes a change of accounts depend on its administrator's stored role. An administrator from an
/// identity provider has none.
pub fn on_behalf_of(administrator: Option<&str>, command: Bytes) -> Bytes {
    match administrator.filter(|name| !name.starts_with(oidc::PREFIX)) {
        Some(name) => require_administrator(command, name),
        None => command,
    }
}

async fn commit(
    api: &Api,
    administrator: Option<&str>,
    change: IdentityChange<'_>,
) -> Result<(), CallError> {
    let call = |command| Call::Propose(on_behalf_of(administrator, command));
    let submit = async |command| match api.call_shard(call(command)).await? {
        CallResult::Proposed(Ok(answer)) => Ok(answer),
        CallResult::Proposed(Err(uncommitted)) => Err(CallError::from(uncommitted)),
        other => Err(unexpected_result(&other)),
    };
    match Box::pin(crate::ownership::commit_identity_change(&api.tables, change, &submit)).await? {
        answer::CommandReply::Done { .. } | answer::CommandReply::Lock(_) => Ok(()),
        answer::CommandReply::Rejected(rejection) => {
            let reason = match rejection.code {
                Code::AccessDenied => return Err(missing_administrator()),
                Code::Conflict => ErrorKind::Conflict,
                _ => ErrorKind::Invalid,
            };
            Err(CallError::new(reason, Code::ParameterValidateError, rejection.text))
        }
    }
}
