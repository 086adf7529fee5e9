//! Authorization of all HTTP requests (`auth.md` 2.1, 3).

use super::input::Input;
use super::operation::{AuthRequirement, AuthTarget};
use super::route::{self, Route, Version};
use super::{Api, Reply, identity};
use nacre_auth::Scope;
use nacre_auth::ext_authz::{NamespaceAccess, Protocol};
use nacre_auth::token::Claims;
use nacre_shards::auth::resource::for_ai;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::key::DEFAULT_GROUP;
use nacre_transport::http1::Method;
use std::net::IpAddr;
use std::rc::Rc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequiredAuth {
    Nothing,
    /// Requires a login if authentication is on for this scope.
    Login(Scope),
    Permission(Scope, Action),
}

/// Checks whether a request is allowed, and returns its user; `None` if no login is required.
pub(super) async fn authorize(
    api: &Api,
    route: &Route,
    input: &Input<'_>,
) -> Result<Option<Rc<Claims>>, Denial> {
    if api.authenticator.policy().metrics && (route.operation.reveals_server)(input) {
        let credentials = input.credentials();
        return api.authenticator.verify_credentials(&credentials, input.source).await.map(Some);
    }

    let required = required_auth(route, &input.method);
    if required == RequiredAuth::Nothing {
        return Ok(None);
    }
    let needs_login = is_auth_enabled(api, required)
        || legacy_scope(route, input).is_some_and(|scope| api.authenticator.is_enabled_for(scope));
    let claims = match needs_login && !is_anonymous(route, input) {
        true => {
            let credentials = input.credentials();
            let mut verified =
                api.authenticator.verify_credentials(&credentials, input.source).await;
            if api.authenticator.is_observing() && is_client_request(required, route, input) {
                verified = api.authenticator.observe(verified, &credentials, || input.client());
            }
            Some(verified?)
        }
        // While authentication is off, only local clients may manage users: otherwise any client
        // could create an administrator before it is turned on.
        false if is_user_management(route) && !input.is_direct_loopback() => {
            return Err(Denial::Forbidden);
        }
        false => None,
    };
    if let RequiredAuth::Permission(_, action) = required {
        let permission = (action, &target_resource(route, input));
        match claims.as_deref().is_some_and(|it| has_other_admission(api, route, it, permission)) {
            true => check_policy(api, input, claims.as_deref(), permission).await?,
            false => check(api, input, claims.as_deref(), permission).await?,
        }
    }
    Ok(claims)
}

/// Checks one permission with the user's roles, and with the policy service.
pub async fn check(
    api: &Api,
    input: &Input<'_>,
    claims: Option<&Claims>,
    (action, resource): (Action, &Resource<'_>),
) -> Result<(), Denial> {
    if let Some(claims) = claims {
        api.authenticator.check_permission(&claims.user, action, resource)?;
    }
    check_policy(api, input, claims, (action, resource)).await
}

async fn check_policy(
    api: &Api,
    input: &Input<'_>,
    claims: Option<&Claims>,
    permission: (Action, &Resource<'_>),
) -> Result<(), Denial> {
    if api.authenticator.ext_authz().is_some() {
        Box::pin(api.authenticator.check_policy(claims, permission, origin(input))).await?;
    }
    Ok(())
}

fn admits_on_call(route: &Route, action: Action) -> bool {
    route.operation.admits_on_call && action == Action::Read
}

/// Whether the route admits the user even without the permission for its whole target.
fn has_other_admission(
    api: &Api,
    route: &Route,
    claims: &Claims,
    (action, resource): (Action, &Resource<'_>),
) -> bool {
    let granted = || api.tables.identities().load().permissions_of(&claims.user);
    match *resource {
        _ if admits_on_call(route, action) => granted().is_on_call(),
        Resource::Item { namespace, kind, .. } if route.operation.filters_rows => {
            route.path.starts_with("/v3/console/") && granted().may_read_some(kind, namespace)
        }
        _ => false,
    }
}

/// The response to a request that [`authorize`] has denied.
#[cold]
pub(super) fn denial_reply(api: &Api, route: &Route, input: &Input<'_>, denial: Denial) -> Reply {
    let would_permission_help =
        denial == Denial::Forbidden && is_auth_enabled(api, required_auth(route, &input.method));
    let explained = match required_permission(route, input).filter(|_| would_permission_help) {
        Some((action, _)) if admits_on_call(route, action) => identity::missing_on_call(),
        Some((action, resource)) => identity::missing_permission(action, &resource),
        None => return identity::denial_reply(denial, input.path),
    };
    identity::forbidden_reply(input, &explained)
}

/// The permission that a request needs, if its route declares one.
pub(super) fn required_permission<'a>(
    route: &Route,
    input: &'a Input<'_>,
) -> Option<(Action, Resource<'a>)> {
    let RequiredAuth::Permission(_, action) = required_auth(route, &input.method) else {
        return None;
    };
    Some((action, target_resource(route, input)))
}

/// The scope of a v1 or v2 request that only operators send; see [`Route::legacy_scope`].
fn legacy_scope(route: &Route, input: &Input<'_>) -> Option<Scope> {
    match (route.operation.is_console_request)(input) {
        true => Some(Scope::Console),
        false if is_user_management(route) => None,
        false => route.legacy_scope().map(auth_scope),
    }
}

fn is_client_request(required: RequiredAuth, route: &Route, input: &Input<'_>) -> bool {
    use RequiredAuth::{Login, Permission};
    matches!(required, Login(Scope::Clients) | Permission(Scope::Clients, _))
        && legacy_scope(route, input).is_none()
}

fn is_anonymous(route: &Route, input: &Input<'_>) -> bool {
    route.operation.allows_anonymous && input.credentials() == nacre_auth::Credentials::default()
}

/// The source address and protocol of a request, as sent to the policy service.
pub fn origin(input: &Input<'_>) -> (IpAddr, Protocol) {
    (input.source, Protocol::Http)
}

/// Queries the policy service for the allowed namespaces, if a request accesses resources beyond
/// its target. Without that query, a handler sees no resource that the policy service controls.
///
/// # Errors
/// Too many checks are pending at the policy service.
pub(super) async fn query_namespace_access(
    api: &Api,
    route: &Route,
    input: &Input<'_>,
) -> Result<NamespaceAccess, Denial> {
    if !(route.operation.exceeds_target)(input) || is_public(route, &input.method) {
        return Ok(api.authenticator.default_namespace_access());
    }
    let actions = match action_for_method(&input.method) {
        Action::Read => &[Action::Read][..],
        Action::Write => &[Action::Read, Action::Write],
    };
    api.authenticator.namespace_access(input.claims.as_deref(), origin(input), actions).await
}

/// Whether authentication is on for this requirement. On the console's port, console authentication
/// also applies to every route that requires a permission (`auth.md` 1).
fn is_auth_enabled(api: &Api, required: RequiredAuth) -> bool {
    let by_console = api.is_console && api.authenticator.is_enabled_for(Scope::Console);
    match required {
        RequiredAuth::Nothing => false,
        RequiredAuth::Login(Scope::Clients) => api.authenticator.is_enabled_for(Scope::Clients),
        RequiredAuth::Login(scope) | RequiredAuth::Permission(scope, _) => {
            by_console || api.authenticator.is_enabled_for(scope)
        }
    }
}

pub(super) fn requires_auth(api: &Api, scope: route::Scope) -> bool {
    is_auth_enabled(api, RequiredAuth::Permission(auth_scope(scope), Action::Read))
}

fn auth_scope(scope: route::Scope) -> Scope {
    match scope {
        route::Scope::Open => Scope::Clients,
        // nacre nodes never call Nacos' node-to-node paths, so these require an administrator.
        route::Scope::Admin | route::Scope::Inner => Scope::Admin,
        route::Scope::Console => Scope::Console,
    }
}

pub(super) fn is_public(route: &Route, method: &Method) -> bool {
    required_auth(route, method) == RequiredAuth::Nothing
}

fn is_user_management(route: &Route) -> bool {
    use AuthRequirement::{UserManagement, UserManagementOrOwnPassword};
    matches!(route.operation.requirement, UserManagement | UserManagementOrOwnPassword)
}

/// What a request with this method must prove while authentication is on.
pub fn required_auth(route: &Route, method: &Method) -> RequiredAuth {
    let declared = route.access.map(|(action, scope)| {
        let action = if action == route::Action::Read { Action::Read } else { Action::Write };
        (
            action,
            if route.path.starts_with("/v3/console/") { Scope::Console } else { auth_scope(scope) },
        )
    });
    match (route.operation.requirement, declared) {
        (AuthRequirement::Nothing, _) => RequiredAuth::Nothing,
        (AuthRequirement::UserManagementOrOwnPassword, _) if method == Method::PUT => {
            RequiredAuth::Login(Scope::Admin)
        }
        _ if is_user_management(route) => {
            RequiredAuth::Permission(Scope::Admin, action_for_method(method))
        }
        (AuthRequirement::Authentication, Some((_, scope))) => RequiredAuth::Login(scope),
        (_, Some((action, scope))) => RequiredAuth::Permission(scope, action),
        // Nacos requires nothing here; nacre requires a login to read, a permission to write.
        (_, None) => match action_for_method(method) {
            Action::Read => RequiredAuth::Login(Scope::Clients),
            Action::Write => RequiredAuth::Permission(Scope::Admin, Action::Write),
        },
    }
}

fn action_for_method(method: &Method) -> Action {
    if *method == Method::GET || *method == Method::HEAD { Action::Read } else { Action::Write }
}

/// The resource of a request, taken from the parameters that the handler uses (`auth.md` 3.1).
pub(super) fn target_resource<'a>(route: &Route, input: &'a Input<'_>) -> Resource<'a> {
    let text = |name: &str| input.get(name).unwrap_or_default();
    let service = |(group, name)| Resource::Item {
        namespace: text("namespaceId"),
        group,
        kind: ResourceKind::Naming,
        name,
    };
    let group = || input.get("groupName").unwrap_or(DEFAULT_GROUP);
    let config = |namespace: Option<&'a str>| Resource::Item {
        namespace: namespace
            .or_else(|| input.get_or_alias("namespaceId", "tenant"))
            .unwrap_or_default(),
        group: input.get_or_alias("groupName", "group").unwrap_or_default(),
        kind: ResourceKind::Config,
        name: text("dataId"),
    };
    match route.target {
        AuthTarget::Path => Resource::Named(route.path),
        AuthTarget::Named(name) => Resource::Named(name),
        AuthTarget::Service if route.version() != Version::V1 => {
            service((group(), text("serviceName")))
        }
        AuthTarget::Service | AuthTarget::GroupedService => {
            let name = text("serviceName");
            service(name.split_once("@@").unwrap_or_else(|| (group(), name)))
        }
        AuthTarget::ServicesOfGroup => service((group(), "")),
        AuthTarget::ServicesOfNamespace => service(("", "")),
        AuthTarget::Domain => service((DEFAULT_GROUP, text("dom"))),
        // The permission is checked again for each imported config, by its new name.
        AuthTarget::ImportedConfigs => config(input.get("namespace")),
        AuthTarget::ConfigOrImport if input.get("import") == Some("true") => {
            config(input.get("namespace"))
        }
        AuthTarget::Config | AuthTarget::ConfigOrImport => config(None),
        AuthTarget::ClonedConfigs => config(input.clone_target()),
        AuthTarget::Ai("") => for_ai(text("namespaceId").trim(), ""),
        AuthTarget::Ai(name) => for_ai(text("namespaceId").trim(), text(name)),
    }
}
