//! Login, the first administrator, users, roles and permissions (`auth.md` 5 to 7).

use super::input::Input;
use super::response;
use super::route::Version;
use super::{Api, Outcome, Refused};
use crate::identity_names;
use nacre_auth::authenticator::Login;
use nacre_auth::oidc;
use nacre_auth::password::{self, Password};
use nacre_proto::code::Code;
use nacre_shards::auth::Denial;
use nacre_shards::auth::identities::{FIRST_ADMINISTRATOR, Rights, Secret};
use nacre_shards::durable::answer;
use nacre_shards::durable::identity::change::Change;
use nacre_shards::message::answer::{Answer, Reason};
use nacre_shards::message::call::Call;
use nacre_transport::http1::header::{self, HeaderValue};
use nacre_transport::http1::reply::{self, Reply};
use nacre_transport::http1::{Method, StatusCode};
use serde_json::{Value, json};

/// Maximum entries of one page.
const PAGE_ENTRIES_MAX: usize = 1_000;

/// The response to a denied request, in the format of Nacos' web framework.
pub(super) fn denied(denial: Denial, path: &str) -> Reply {
    let status = StatusCode::from_u16(denial.status()).unwrap_or(StatusCode::FORBIDDEN);
    response::error(status, denial.text(), path)
}

pub(super) fn of_denial(denial: Denial) -> Refused {
    let code = if denial.status() == 503 { Code::OverThreshold } else { Code::AccessDenied };
    Refused::new(Reason::of(denial.status()), code, denial.text())
}

/// Issues a token for a name and password, or for a valid token.
pub(super) async fn login(api: &Api, input: &Input<'_>) -> Outcome {
    let credentials = input.credentials();
    let issue = async || api.authenticator.login(&credentials, input.source).await;
    let mut login = issue().await.map_err(of_denial)?;
    if !login.is_stored && api.authenticator.is_of_directory(&login.user) {
        make_known(api, &login.user).await;
        // The token must be bound to the new row. The password is cached by now.
        login = issue().await.map_err(of_denial)?;
        if !login.is_stored {
            check_spelling(api, &login.user)?;
        }
    }
    Ok(login_reply(&login))
}

/// Rejects an LDAP user whose row could not be created because the database ignores case in user
/// names. Such a user could never be given a role.
fn check_spelling(api: &Api, user: &str) -> Result<(), Refused> {
    let (all, lower) = (api.authenticator.identities().kept(), user.to_lowercase());
    let Some((other, _)) =
        all.users().find(|(name, _)| *name != user && name.to_lowercase() == lower)
    else {
        return Ok(());
    };
    let text = format!(
        "cannot create user {user}: {other} exists and differs only in case; log in with that \
         spelling, or ask an administrator to delete it"
    );
    Err(Refused::new(Reason::of(403), Code::AccessDenied, text))
}

/// The token, as clients of Nacos expect it.
pub(super) fn login_reply(login: &Login) -> Reply {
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

/// Creates a local user at an LDAP user's first login, without password and roles, so that an
/// administrator can assign roles.
async fn make_known(api: &Api, user: &str) {
    // No password matches this. It is random, so that tokens of a deleted row stay revoked.
    let placeholder = format!("!{:032x}", rand::random::<u128>());
    let change = Change::CreateUser { name: user, hash: Secret(&placeholder) };
    if change.check().is_ok() {
        // Errors are ignored: the user has no permissions yet, and the next login tries again.
        let _ = propose(api, change).await;
    }
}

/// Creates the first administrator, which works once. Allowed from localhost, or with the bootstrap
/// token. Replacing the password of an existing user always requires the token.
pub(super) async fn first_administrator(api: &Api, input: &Input<'_>) -> Outcome {
    let has_token = input.get("token").is_some_and(|token| api.facts.first.opens(token));
    if !input.is_local() && !has_token {
        return Err(of_denial(Denial::Forbidden));
    }
    if !api.authenticator.policy().has_local_users() {
        let text = "users are managed by the identity provider; see nacre.auth.oidc.local-users";
        return Err(Refused::new(Reason::NotOffered, Code::ServerError, text));
    }
    if api.authenticator.identities().now().has_administrator() {
        return Ok(have_one(input.version));
    }
    let Password(chosen) = match input.get("password") {
        Some(chosen) => Password(chosen.to_owned()),
        None => password::random(),
    };
    let hash = hash(api, &chosen).await?;
    // Checked after hashing, which may have waited in a queue.
    let all = api.authenticator.identities().kept();
    if !has_token && !all.has_administrator() && all.user(FIRST_ADMINISTRATOR).is_some() {
        let text = "user nacos already exists; to replace its password and make it the \
                    administrator, send the one-time token or run `nacre user admin`";
        return Err(Refused::new(Reason::of(403), Code::AccessDenied, text));
    }
    match propose(api, Change::FirstAdministrator { hash: Secret(&hash) }).await {
        Ok(()) => {
            let made = json!({ "username": FIRST_ADMINISTRATOR, "password": chosen });
            Ok(response::json_of(input.version, made.to_string().into()))
        }
        Err(refused) if refused.reason == Reason::Conflict => Ok(have_one(input.version)),
        Err(refused) => Err(refused),
    }
}

/// HTTP status 200 with the error code in the body, as in Nacos; 409 in v1.
fn have_one(version: Version) -> Reply {
    const TEXT: &str = "have admin user cannot use it.";
    nacre_node::audit::mark_failed();
    let body = json!({ "code": 409, "message": TEXT, "data": null });
    let status = if version == Version::V1 { StatusCode::CONFLICT } else { StatusCode::OK };
    reply::json(status, body.to_string())
}

/// `/auth/user`, `/auth/users`.
pub(super) async fn users(api: &Api, input: &Input<'_>) -> Outcome {
    let name = || input.required("username");
    match input.method {
        Method::GET | Method::HEAD => user_list(api, input),
        Method::POST => {
            let name = name()?;
            if input.version == Version::V1 && name == FIRST_ADMINISTRATOR {
                let text = "User `nacos` is default admin user. Please use \
                            `/nacos/v1/auth/users/admin` API to init `nacos` users.";
                return Err(Refused::new(Reason::Conflict, Code::Conflict, text));
            }
            unfit(&Change::DeleteUser { name })?;
            only_here(api, name)?;
            let hash = hash(api, input.required("password")?).await?;
            propose(api, Change::CreateUser { name, hash: Secret(&hash) }).await?;
            Ok(done(input, "create user ok!"))
        }
        Method::PUT => set_password(api, input).await,
        Method::DELETE => {
            let change = Change::DeleteUser { name: name()? };
            unfit(&change)?;
            propose(api, change).await?;
            Ok(done(input, "delete user ok!"))
        }
        _ => Err(no_method()),
    }
}

/// Changes one's own password, or any for an administrator.
async fn set_password(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.required("username")?;
    if let Some(claims) = &input.who
        && *claims.user.name != *name
        && !api.authenticator.is_administrator(&claims.user)
    {
        return Err(of_denial(Denial::Forbidden));
    }
    unfit(&Change::DeleteUser { name })?;
    only_here(api, name)?;
    let hash = hash(api, input.required("newPassword")?).await?;
    if let Some(claims) = &input.who {
        // A request that waited for its hash during a reset must not undo the reset.
        api.authenticator.check_current(&claims.user).map_err(of_denial)?;
    }
    propose(api, Change::SetPassword { name, hash: Secret(&hash) }).await?;
    Ok(done(input, "update user ok!"))
}

/// Rejects users whose password is managed externally.
fn only_here(api: &Api, name: &str) -> Result<(), Refused> {
    let place = match api.authenticator.is_elsewhere(name) {
        false => return Ok(()),
        true if api.authenticator.is_of_directory(name) => "directory",
        true => "identity provider",
    };
    Err(Refused::invalid(format!("the password of {name} is managed by the {place}")))
}

pub(super) fn user_list(api: &Api, input: &Input<'_>) -> Outcome {
    let wanted = Wanted::of(input, "username")?;
    let all = api.authenticator.identities().kept();
    let names = all.users().map(|(name, _)| name).filter(|name| wanted.has(name));
    // Hashes are never returned; Nacos' console shows none either.
    let rows = names.map(|name| json!({ "username": name, "password": "" }));
    Ok(page(input, &wanted, rows))
}

pub(super) fn user_search(api: &Api, input: &Input<'_>) -> Outcome {
    let part = input.required("username")?;
    let all = api.authenticator.identities().kept();
    Ok(names(input, all.users().map(|(name, _)| name).filter(|name| name.contains(part))))
}

/// `/auth/role`, `/auth/roles`.
pub(super) async fn roles(api: &Api, input: &Input<'_>) -> Outcome {
    match input.method {
        Method::GET | Method::HEAD => role_list(api, input),
        Method::POST => {
            let (role, user) = (input.required("role")?, input.required("username")?);
            let change = Change::AddRole { role, user };
            unfit(&change)?;
            propose(api, change).await?;
            Ok(done(input, "add role ok!"))
        }
        Method::DELETE => {
            let (role, user) = (input.required("role")?, input.get("username"));
            let change = Change::RemoveRole { role, user: user.unwrap_or_default() };
            unfit(&change)?;
            propose(api, change).await?;
            Ok(done(input, &format!("delete role of user {} ok!", user.unwrap_or_default())))
        }
        _ => Err(no_method()),
    }
}

pub(super) fn role_list(api: &Api, input: &Input<'_>) -> Outcome {
    let wanted = Wanted::of(input, "username")?;
    let wanted_role = Wanted { text: input.text("role"), ..wanted.clone() };
    let all = api.authenticator.identities().kept();
    let rows = all.roles().filter(|(role, user)| wanted.has(user) && wanted_role.has(role));
    let rows = rows.map(|(role, user)| json!({ "role": role, "username": user }));
    Ok(page(input, &wanted, rows))
}

pub(super) fn role_search(api: &Api, input: &Input<'_>) -> Outcome {
    let part = input.required("role")?;
    let all = api.authenticator.identities().kept();
    let mut found: Vec<&str> = all.roles().map(|(role, _)| role).collect();
    found.retain(|role| role.contains(part));
    found.sort_unstable();
    found.dedup();
    Ok(names(input, found.into_iter()))
}

/// `/auth/permission`, `/auth/permissions`.
pub(super) async fn permissions(api: &Api, input: &Input<'_>) -> Outcome {
    let is_get = matches!(input.method, Method::GET | Method::HEAD);
    let is_list = input.get("search").is_some() || input.get("resource").is_none();
    if is_get && input.version == Version::V1 && is_list {
        return permission_list(api, input);
    }
    let (role, resource) = (input.required("role")?, input.required("resource")?);
    let action = input.required("action")?;
    let rights = Rights::parse(action)
        .ok_or_else(|| Refused::invalid("action is illegal, allowed: r, w, rw"))?;
    let (change, text) = match input.method {
        Method::GET | Method::HEAD => {
            let there = api.authenticator.identities().now().has_permission(role, resource, rights);
            let there: &[u8] = if there { b"true" } else { b"false" };
            return Ok(response::result(there));
        }
        Method::POST => (Change::AddPermission { role, resource, rights }, "add permission ok!"),
        Method::DELETE => {
            (Change::RemovePermission { role, resource, rights }, "delete permission ok!")
        }
        _ => return Err(no_method()),
    };
    unfit(&change)?;
    if input.method == Method::POST {
        make_role_known(api, role).await?;
    }
    propose(api, change).await?;
    Ok(done(input, text))
}

/// As in Nacos, only roles that some user has can be granted permissions. Users of an identity
/// provider are not in the table, so their roles are held by a placeholder user without a password,
/// whose name none of them can have.
async fn make_role_known(api: &Api, role: &str) -> Result<(), Refused> {
    let name = oidc::PREFIX;
    let all = api.authenticator.identities().kept();
    if api.authenticator.policy().oidc.is_none() || all.has_role(role) {
        return Ok(());
    }
    if all.user(name).is_none() {
        // Another request may have created it meanwhile. If it is missing, the next step fails.
        let _ = propose(api, Change::CreateUser { name, hash: Secret("") }).await;
    }
    propose(api, Change::AddRole { role, user: name }).await
}

pub(super) fn permission_list(api: &Api, input: &Input<'_>) -> Outcome {
    let wanted = Wanted::of(input, "role")?;
    let all = api.authenticator.identities().kept();
    let rows = all.permissions().filter(|(role, _, _)| wanted.has(role));
    let rows = rows.map(|(role, resource, rights)| {
        json!({ "role": role, "resource": resource, "action": rights.text() })
    });
    Ok(page(input, &wanted, rows))
}

/// Filter and page of a list request.
#[derive(Clone)]
struct Wanted {
    /// Blank matches everything.
    text: String,
    /// `search=blur`: the text may occur anywhere in the name. Asterisks around it are ignored.
    part: bool,
    number: usize,
    size: usize,
}

impl Wanted {
    fn of(input: &Input<'_>, name: &str) -> Result<Self, Refused> {
        let number = input.required_whole("pageNo")?.max(1) as usize;
        let size = input.required_whole("pageSize")?.clamp(1, PAGE_ENTRIES_MAX as i64) as usize;
        let part = input.get("search") == Some("blur");
        Ok(Self { text: input.text(name), part, number, size })
    }

    fn has(&self, name: &str) -> bool {
        match self.text.trim() {
            "" => true,
            text if self.part => name.contains(text.trim_matches('*')),
            text => name == text,
        }
    }
}

fn page(input: &Input<'_>, wanted: &Wanted, rows: impl Iterator<Item = Value>) -> Reply {
    let rows: Vec<Value> = rows.collect();
    let total = rows.len();
    let from = (wanted.number - 1).saturating_mul(wanted.size);
    let items: Vec<Value> = rows.into_iter().skip(from).take(wanted.size).collect();
    let page = json!({
        "totalCount": total,
        "pageNumber": wanted.number,
        "pagesAvailable": total.div_ceil(wanted.size),
        "pageItems": items,
    });
    response::json_of(input.version, page.to_string().into())
}

fn names<'a>(input: &Input<'_>, names: impl Iterator<Item = &'a str>) -> Reply {
    let names: Vec<&str> = names.take(PAGE_ENTRIES_MAX).collect();
    response::json_of(input.version, json!(names).to_string().into())
}

/// Wraps the text in the envelope of the version.
fn done(input: &Input<'_>, text: &str) -> Reply {
    let text = Value::from(text).to_string();
    match input.version {
        Version::V1 => response::rest_result(text.as_bytes()),
        Version::V2 | Version::V3 => response::result(text.as_bytes()),
    }
}

fn no_method() -> Refused {
    Refused::new(
        Reason::NoSuchOperation,
        Code::ParameterValidateError,
        "this method is not supported on this path",
    )
}

fn unfit(change: &Change<'_>) -> Result<(), Refused> {
    identity_names::check(change).map_err(Refused::invalid)
}

async fn hash(api: &Api, password: &str) -> Result<String, Refused> {
    password::check(password).map_err(|error| Refused::invalid(error.to_string()))?;
    let hashed = api.authenticator.hash(Password(password.to_owned())).await.map_err(of_denial)?;
    hashed.ok_or_else(|| Refused::invalid("password is illegal"))
}

/// Writes a change to the replicated log. When this returns, every core sees the change.
async fn propose(api: &Api, change: Change<'_>) -> Result<(), Refused> {
    let put = async |command| match api.ask(Call::Propose(command)).await? {
        Answer::Proposed(Ok(answer)) => Ok(answer),
        Answer::Proposed(Err(unready)) => Err(Refused::from(unready)),
        other => Err(super::unexpected(&other)),
    };
    match Box::pin(crate::ownership::commit(&api.tables, change, &put)).await? {
        answer::Answer::Done { .. } | answer::Answer::Lock(_) => Ok(()),
        answer::Answer::Refused(refused) => {
            let reason = match refused.code {
                Code::Conflict => Reason::Conflict,
                _ => Reason::Invalid,
            };
            Err(Refused::new(reason, Code::ParameterValidateError, refused.text))
        }
    }
}
