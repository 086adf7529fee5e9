//! The caller's identity and permissions in each namespace: `/v3/console/nacre/me`. The console
//! uses them to hide unavailable actions; the server still authorizes each request.

use crate::controllers::control;
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::response::truncate_path;
use nacre_api::http_api::typed_reply::Json;
use nacre_auth::Scope;
use nacre_control::enforcement::unenforced_namespaces;
use nacre_control::lookups;
use nacre_messages::problems::Permission;
use nacre_messages::requests::GetSession;
use nacre_messages::session::{NamespaceAccess, NamespaceGrants, UserSession};
use nacre_proto::code::Code;
use nacre_shards::auth::{Action, Resource, ResourceKind, UserPermissions};
use nacre_shards::message::result::{CallError, ErrorKind};
use std::collections::BTreeMap;

/// Describes the caller's permissions. An administrator may name another user in `username`.
pub async fn describe_user(
    api: &Api,
    input: &Input<'_>,
    request: GetSession,
) -> Result<Json<UserSession>, CallError> {
    let caller = input.claims.as_ref().map(|claims| &claims.user);
    let caller_name = caller.map(|caller| &*caller.name);
    let other =
        request.username.as_deref().map(str::trim).filter(|other| Some(*other) != caller_name);
    let identities = api.authenticator.identities().load_full();
    if let Some(other) = other {
        // If authentication is off, only loopback clients may query other users.
        let is_allowed = caller.map_or(input.is_direct_loopback(), |caller| {
            api.authenticator.is_administrator(caller)
        });
        if !is_allowed {
            let text = "only administrators may view the permissions of other users";
            return Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text));
        }
        if identities.user(other).is_none() {
            let text = format!("user {} does not exist", truncate_path(other));
            return Err(CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text));
        }
    }
    let user = other.or(caller_name);
    // `granted` is `None` if authentication is disabled, which allows everything.
    let granted = match other {
        Some(other) => Some(identities.permissions_of(&other.into())),
        None => caller.map(|caller| identities.permissions_of(caller)),
    };
    let all = lookups::load_namespaces(control(api)).await?;
    let is_on_call = granted.as_ref().is_none_or(UserPermissions::is_on_call);
    let mut namespaces = Vec::new();
    let mut other_namespaces = BTreeMap::new();
    let is_visible = |id: &str| other.is_some() || input.namespace_access.may_read_in(id);
    for (id, namespace, _) in all.iter().filter(|(id, ..)| is_visible(id)) {
        if let Some(grants) = namespace_grants(granted.as_ref(), id) {
            namespaces.push(NamespaceAccess {
                namespace: id.to_string(),
                name: namespace.name.to_string(),
                protected: !api.tables.changes().policies(id).is_empty(),
                grants,
            });
        } else if is_on_call {
            other_namespaces.insert(id.to_string(), namespace.name.to_string());
        }
    }
    let known_passwords = match caller.is_some_and(|caller| identities.is_administrator(caller)) {
        true => api.authenticator.policy().known_passwords.affected_users(&identities),
        false => Vec::new(),
    };
    let is_administrator = granted.as_ref().is_none_or(UserPermissions::is_administrator);
    let unenforced = match is_administrator && api.authenticator.is_observing() {
        true => unenforced_namespaces(identities.enforcement(), all.iter().map(|(id, ..)| &**id)),
        false => Vec::new(),
    };
    Ok(Json::new(&UserSession {
        username: user.map(str::to_owned),
        known_passwords,
        administrator: is_administrator,
        on_call: is_on_call,
        observe_mode: api.authenticator.policy().observations.is_some(),
        unenforced,
        logins_on: api.authenticator.is_enabled_for(Scope::Console),
        function_mode: api.function_mode().name().map(str::to_owned),
        ai_enabled: api.has_ai_routes(),
        namespaces,
        other_namespaces,
    }))
}

/// Summarizes the permissions in a namespace; `None` if nothing in it is readable or writable.
fn namespace_grants(granted: Option<&UserPermissions>, namespace: &str) -> Option<NamespaceGrants> {
    let Some(granted) = granted else {
        let [services, configs, ai] = ["rw"; 3].map(str::to_owned);
        return Some(NamespaceGrants { services, configs, ai, some: Vec::new() });
    };
    let allows = |kind, action| {
        let resource = Resource::Item { namespace, group: "", kind, name: "" };
        granted.authorize(action, &resource).is_ok()
    };
    let access_to = |kind| match (allows(kind, Action::Read), allows(kind, Action::Write)) {
        (true, true) => "rw",
        (true, false) => "r",
        (false, true) => "w",
        (false, false) => "",
    };
    let [services, configs, ai] = [ResourceKind::Naming, ResourceKind::Config, ResourceKind::Ai]
        .map(|kind| access_to(kind).to_owned());

    let is_partial =
        |resource: &str| services.is_empty() || configs.is_empty() || !resource.ends_with(":*:*");
    let rows = granted.permissions_in(namespace).filter(|(resource, _)| is_partial(resource));
    let some: Vec<_> = rows
        .map(|(it, action)| Permission {
            resource: it.to_owned(),
            action: action.text().to_owned(),
        })
        .collect();

    if services.is_empty() && configs.is_empty() && some.is_empty() {
        return None;
    }
    Some(NamespaceGrants { services, configs, ai, some })
}
