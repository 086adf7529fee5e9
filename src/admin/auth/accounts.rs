//! The first administrator, users, roles and permissions.

use nacre_api::denial::{denial_to_error, missing_administrator};
use nacre_api::http_api::identity::{
    hash_password, propose, propose_as_administrator, validate_identity_names,
};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::pages::{self, ListEncoder};
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_auth::oidc;
use nacre_auth::password::{self, Password};
use nacre_proto::code::Code;
use nacre_runtime::executor::yield_if_slice_ended;
use nacre_shards::auth::Denial;
use nacre_shards::auth::identities::{FIRST_ADMINISTRATOR, PermissionAction, Secret};
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::reply::{self, Reply};
use nacre_transport::http1::{Method, StatusCode};
use serde_json::{Value, json};

/// Creates the first administrator, if there is none. Requires a local client or the bootstrap
/// token. Replacing the password of an existing user always requires the token.
pub(super) async fn create_first_administrator(api: &Api, input: &Input<'_>) -> Outcome {
    let has_token = input.get("token").is_some_and(|token| api.info.bootstrap_token.matches(token));
    if !input.is_direct_loopback() && !has_token {
        return Err(denial_to_error(Denial::Forbidden));
    }
    if !api.authenticator.policy().has_local_users() {
        let text = "users are managed by the identity provider; see nacre.auth.oidc.local-users";
        return Err(CallError::new(ErrorKind::NotImplemented, Code::ServerError, text));
    }
    if api.authenticator.identities().load().has_administrator() {
        return Ok(admin_exists_reply(input.version));
    }
    let Password(chosen) = match input.get("password") {
        Some(chosen) => Password(chosen.to_owned()),
        None => password::generate(),
    };
    let hash = hash_password(api, &chosen).await?;
    // Check after hashing the password, because the users may have changed in the meantime.
    let all = api.authenticator.identities().load_full();
    if !has_token && !all.has_administrator() && all.user(FIRST_ADMINISTRATOR).is_some() {
        let text = "user nacos already exists; to replace its password and make it the \
                    administrator, send the one-time token or run `nacre user admin`";
        return Err(CallError::new(ErrorKind::from_http_status(403), Code::AccessDenied, text));
    }
    match propose(api, IdentityChange::CreateFirstAdmin { hash: Secret(&hash) }).await {
        Ok(()) => {
            let body = json!({ "username": FIRST_ADMINISTRATOR, "password": chosen });
            Ok(response::json_for_version(input.version, body.to_string().into()))
        }
        Err(rejection) if rejection.reason == ErrorKind::Conflict => {
            Ok(admin_exists_reply(input.version))
        }
        Err(rejection) => Err(rejection),
    }
}

/// Reports that an administrator exists: HTTP 409 in v1, else 200 with code 409, as in Nacos.
fn admin_exists_reply(version: Version) -> Reply {
    const TEXT: &str = "have admin user cannot use it.";
    nacre_node::audit::mark_failed();
    let body = json!({ "code": 409, "message": TEXT, "data": null });
    let status = if version == Version::V1 { StatusCode::CONFLICT } else { StatusCode::OK };
    reply::json(status, body.to_string())
}

/// Makes a user an administrator, or an ordinary user again.
pub(super) async fn set_administrator(
    api: &Api,
    input: &Input<'_>,
    name: &str,
    is_administrator: bool,
) -> Result<Value, CallError> {
    if is_administrator && name.starts_with(oidc::PREFIX) {
        let text = format!("the roles of {} users come from the identity provider", oidc::PREFIX);
        return Err(CallError::invalid(text));
    }

    let change = IdentityChange::SetAdministrator { name, is_administrator };
    validate_identity_names(&change)?;
    propose_as_administrator(api, input, change).await.map(|()| true.into())
}

pub(super) async fn handle_users_request(api: &Api, input: &Input<'_>) -> Outcome {
    let name = || input.required("username");
    match input.method {
        Method::GET | Method::HEAD => list_users(api, input).await,
        Method::POST => {
            let name = name()?;
            if input.version == Version::V1 && name == FIRST_ADMINISTRATOR {
                let text = "User `nacos` is default admin user. Please use \
                            `/nacos/v1/auth/users/admin` API to init `nacos` users.";
                return Err(CallError::new(ErrorKind::Conflict, Code::Conflict, text));
            }
            validate_identity_names(&IdentityChange::CreateUser { name, hash: Secret("") })?;
            require_local_user(api, name)?;
            let hash = hash_password(api, input.required("password")?).await?;
            propose_as_administrator(
                api,
                input,
                IdentityChange::CreateUser { name, hash: Secret(&hash) },
            )
            .await?;
            Ok(success_reply(input, "create user ok!"))
        }
        Method::PUT => set_password(api, input).await,
        Method::DELETE => {
            let change = IdentityChange::DeleteUser { name: name()? };
            validate_identity_names(&change)?;
            propose_as_administrator(api, input, change).await?;
            Ok(success_reply(input, "delete user ok!"))
        }
        _ => Err(unsupported_method()),
    }
}

/// Changes the caller's own password, or any user's if the caller is an administrator.
async fn set_password(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.required("username")?;
    authorize_password_change(api, input, name)?;
    validate_identity_names(&IdentityChange::DeleteUser { name })?;
    require_local_user(api, name)?;
    let hash = hash_password(api, input.required("newPassword")?).await?;
    // Recheck the caller, so that a revocation during hashing cannot be undone.
    authorize_password_change(api, input, name)?;

    let change = IdentityChange::SetPassword { name, hash: Secret(&hash) };
    match input.claims.as_ref().is_some_and(|claims| *claims.user.name == *name) {
        true => propose(api, change).await?,
        false => propose_as_administrator(api, input, change).await?,
    }
    Ok(success_reply(input, "update user ok!"))
}

fn authorize_password_change(api: &Api, input: &Input<'_>, name: &str) -> Result<(), CallError> {
    let Some(claims) = &input.claims else { return Ok(()) };
    api.authenticator.check_not_revoked(&claims.user).map_err(denial_to_error)?;

    if *claims.user.name == *name || api.authenticator.is_administrator(&claims.user) {
        Ok(())
    } else if input.wants_explained_denials() {
        Err(missing_administrator())
    } else {
        Err(denial_to_error(Denial::Forbidden))
    }
}

fn require_local_user(api: &Api, name: &str) -> Result<(), CallError> {
    let provider = match api.authenticator.is_external_user(name) {
        false => return Ok(()),
        true if api.authenticator.is_ldap_user(name) => "directory",
        true => "identity provider",
    };
    Err(CallError::invalid(format!("the password of {name} is managed by the {provider}")))
}

pub(super) async fn list_users(api: &Api, input: &Input<'_>) -> Outcome {
    let filter = ListFilter::from_input(input, "username")?;
    let all = api.authenticator.identities().load_full();
    let names = all.users().map(|(name, _)| name).filter(|name| filter.matches(name));
    // Hashes are never returned; Nacos' console shows none either.
    let rows = names.map(|name| json!({ "username": name, "password": "" }));
    page_reply(api, input, &filter, rows).await
}

pub(super) async fn search_users(api: &Api, input: &Input<'_>) -> Outcome {
    let part = input.required("username")?;
    let all = api.authenticator.identities().load_full();
    let names = all.users().map(|(name, _)| name).filter(|name| name.contains(part));
    names_reply(api, input, names).await
}

pub(super) async fn handle_roles_request(api: &Api, input: &Input<'_>) -> Outcome {
    match input.method {
        Method::GET | Method::HEAD => list_roles(api, input).await,
        Method::POST => {
            let (role, user) = (input.required("role")?, input.required("username")?);
            let change = IdentityChange::AddRole { role, user };
            validate_identity_names(&change)?;
            propose_as_administrator(api, input, change).await?;
            Ok(success_reply(input, "add role ok!"))
        }
        Method::DELETE => {
            let (role, user) = (input.required("role")?, input.get("username"));
            let change = IdentityChange::RemoveRole { role, user: user.unwrap_or_default() };
            validate_identity_names(&change)?;
            propose_as_administrator(api, input, change).await?;
            Ok(success_reply(
                input,
                &format!("delete role of user {} ok!", user.unwrap_or_default()),
            ))
        }
        _ => Err(unsupported_method()),
    }
}

pub(super) async fn list_roles(api: &Api, input: &Input<'_>) -> Outcome {
    let filter = ListFilter::from_input(input, "username")?;
    let role_filter = ListFilter { text: input.string("role"), ..filter.clone() };
    let all = api.authenticator.identities().load_full();
    let rows = all
        .role_bindings()
        .filter(|(role, user)| filter.matches(user) && role_filter.matches(role));
    let rows = rows.map(|(role, user)| json!({ "role": role, "username": user }));
    page_reply(api, input, &filter, rows).await
}

pub(super) async fn search_roles(api: &Api, input: &Input<'_>) -> Outcome {
    let part = input.required("role")?;
    let all = api.authenticator.identities().load_full();
    let mut roles: Vec<&str> = all.role_bindings().map(|(role, _)| role).collect();
    roles.retain(|role| role.contains(part));
    roles.sort_unstable();
    roles.dedup();
    names_reply(api, input, roles.into_iter()).await
}

pub(super) async fn handle_permissions_request(api: &Api, input: &Input<'_>) -> Outcome {
    let is_get = matches!(input.method, Method::GET | Method::HEAD);
    let is_list = input.get("search").is_some() || input.get("resource").is_none();
    if is_get && input.version == Version::V1 && is_list {
        return list_permissions(api, input).await;
    }
    let (role, resource) = (input.required("role")?, input.required("resource")?);
    let action = input.required("action")?;
    let actions = PermissionAction::parse(action)
        .ok_or_else(|| CallError::invalid("action is illegal, allowed: r, w, rw"))?;
    let (change, text) = match input.method {
        Method::GET | Method::HEAD => {
            let exists =
                api.authenticator.identities().load().has_permission(role, resource, actions);
            let exists: &[u8] = if exists { b"true" } else { b"false" };
            return Ok(response::ok_envelope(exists));
        }
        Method::POST => (
            IdentityChange::AddPermission { role, resource, action: actions },
            "add permission ok!",
        ),
        Method::DELETE => (
            IdentityChange::RemovePermission { role, resource, action: actions },
            "delete permission ok!",
        ),
        _ => return Err(unsupported_method()),
    };
    validate_identity_names(&change)?;
    if input.method == Method::POST {
        ensure_oidc_role(api, role).await?;
    }
    propose_as_administrator(api, input, change).await?;
    Ok(success_reply(input, text))
}

/// Creates a missing role for OIDC users. As in Nacos, permissions can be granted only to a role
/// that has a user. OIDC users are not in the user table, so a placeholder user with a reserved
/// name and no password holds their roles.
async fn ensure_oidc_role(api: &Api, role: &str) -> Result<(), CallError> {
    let name = oidc::PREFIX;
    let all = api.authenticator.identities().load_full();
    if api.authenticator.policy().oidc.is_none() || all.has_role(role) {
        return Ok(());
    }
    if all.user(name).is_none() {
        // Ignore errors: another request may have created the user. If not, the next step fails.
        let _ = propose(api, IdentityChange::CreateUser { name, hash: Secret("") }).await;
    }
    propose(api, IdentityChange::AddRole { role, user: name }).await
}

pub(super) async fn list_permissions(api: &Api, input: &Input<'_>) -> Outcome {
    let filter = ListFilter::from_input(input, "role")?;
    let all = api.authenticator.identities().load_full();
    let rows = all.permissions().filter(|(role, _, _)| filter.matches(role));
    let rows = rows.map(|(role, resource, actions)| {
        json!({ "role": role, "resource": resource, "action": actions.text() })
    });
    page_reply(api, input, &filter, rows).await
}

#[derive(Clone)]
struct ListFilter {
    /// The name to match. Blank matches everything.
    text: String,
    /// `search=blur`: the text may occur anywhere in the name. Asterisks around it are ignored.
    is_substring: bool,
    page_no: usize,
    page_size: usize,
}

impl ListFilter {
    fn from_input(input: &Input<'_>, name: &str) -> Result<Self, CallError> {
        let number = input.required_int("pageNo")?.max(1) as usize;
        let size = input.required_int("pageSize")?.max(1) as usize;
        let part = input.get("search") == Some("blur");
        Ok(Self { text: input.string(name), is_substring: part, page_no: number, page_size: size })
    }

    fn matches(&self, name: &str) -> bool {
        match self.text.trim() {
            "" => true,
            text if self.is_substring => name.contains(text.trim_matches('*')),
            text => name == text,
        }
    }
}

async fn page_reply(
    api: &Api,
    input: &Input<'_>,
    filter: &ListFilter,
    rows: impl Iterator<Item = Value>,
) -> Outcome {
    let from = (filter.page_no - 1).saturating_mul(filter.page_size);
    let wanted = from..from.saturating_add(filter.page_size);

    let (mut items, mut total) = (ListEncoder::new(api), 0);
    for row in rows {
        match wanted.contains(&total) {
            true => items.push(&row).await?,
            false => yield_if_slice_ended().await,
        }
        total += 1;
    }
    pages::respond(input, pages::page(total, filter.page_no, filter.page_size, items.finish()))
}

async fn names_reply<'a>(
    api: &Api,
    input: &Input<'_>,
    names: impl Iterator<Item = &'a str>,
) -> Outcome {
    let mut items = ListEncoder::new(api);
    for name in names {
        items.push(&name).await?;
    }
    pages::respond(input, items.finish())
}

fn success_reply(input: &Input<'_>, text: &str) -> Reply {
    response::wrap_in_envelope(input.version, &text.into())
}

fn unsupported_method() -> CallError {
    CallError::new(
        ErrorKind::NoSuchOperation,
        Code::ParameterValidateError,
        "this method is not supported on this path",
    )
}
