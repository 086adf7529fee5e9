//! Authorization of all HTTP requests (`auth.md` 2.1, 3).

use super::config::Op;
use super::extension::Requirement;
use super::input::Input;
use super::route::{self, Route, Version};
use super::{Api, Endpoint, console_api, namespace, ops};
use nacre_auth::Scope;
use nacre_auth::ext_authz::{Reach, Via};
use nacre_auth::token::Claims;
use nacre_shards::auth::resource::of_ai;
use nacre_shards::auth::{Action, Denial, Kind, Resource};
use nacre_shards::key::DEFAULT_GROUP;
use nacre_transport::http1::Method;
use std::net::IpAddr;
use std::rc::Rc;

/// What a route requires of the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    Nothing,
    /// A login, if authentication is on for this scope.
    Login(Scope),
    Right(Scope, Action),
}

/// Checks whether a request is allowed, and returns its user; `None` if no login is required.
///
/// # Errors
/// The reason why it is denied.
pub(super) async fn allowed(
    api: &Api,
    route: &Route,
    input: &Input<'_>,
) -> Result<Option<Rc<Claims>>, Denial> {
    let need = need(route, &input.method);
    if need == Need::Nothing {
        return Ok(None);
    }
    let claims = match is_guarded(api, need) && !is_anonymous(route, input) {
        true => Some(api.authenticator.prove(&input.credentials(), input.source).await?),
        // While authentication is off, only local clients may manage users: otherwise anybody could
        // create an administrator before it is turned on.
        false if is_management(route) && !input.is_local() => return Err(Denial::Forbidden),
        false => None,
    };
    if let Need::Right(_, action) = need {
        let resource = resource(route, input);
        if let Some(claims) = &claims {
            api.authenticator.decide(&claims.user, action, &resource)?;
        }
        if api.authenticator.ext_authz().is_some() {
            let asked = (action, &resource);
            let consulted = api.authenticator.consult(claims.as_deref(), asked, from(input));
            Box::pin(consulted).await?;
        }
    }
    Ok(claims)
}

/// Whether a request has no credentials and its route allows that.
fn is_anonymous(route: &Route, input: &Input<'_>) -> bool {
    matches!(route.endpoint, Endpoint::Ai(it) if it.allows_anonymous)
        && input.credentials() == nacre_auth::Credentials::default()
}

/// The source of a request, as the policy service is told.
pub(super) fn from(input: &Input<'_>) -> (IpAddr, Via) {
    (input.source, Via::Http)
}

/// What the policy service allows somebody whose request is about more than its parameters name. A
/// handler that looks at several things without this sees none where that service decides.
///
/// # Errors
/// The service has too many questions already.
pub(super) async fn reach(api: &Api, route: &Route, input: &Input<'_>) -> Result<Reach, Denial> {
    let is_about_more = match route.endpoint {
        Endpoint::Config(Op::Get | Op::Post | Op::Delete) => {
            const OTHERS: [&str; 6] = ["import", "clone", "delType", "export", "exportV2", "ids"];
            OTHERS.iter().any(|name| input.get(name).is_some())
        }
        Endpoint::Config(
            Op::Content | Op::ClientQuery | Op::Publish | Op::Remove | Op::Poll | Op::Batch,
        ) => false,
        Endpoint::Config(_)
        | Endpoint::ConsoleApi(_)
        | Endpoint::Client(_)
        | Endpoint::Targets(_)
        | Endpoint::Namespace(_)
        | Endpoint::ServiceNames
        | Endpoint::Subscribers
        | Endpoint::InstanceStatuses => need(route, &input.method) != Need::Nothing,
        _ => false,
    };
    if !is_about_more {
        return Ok(api.authenticator.unknown_reach());
    }
    let actions = match action_of(&input.method) {
        Action::Read => &[Action::Read][..],
        Action::Write => &[Action::Read, Action::Write],
    };
    api.authenticator.reach(input.who.as_deref(), from(input), actions).await
}

/// Whether authentication is on for this requirement. On the console's own port, the console's
/// switch also covers all routes that require a right under another switch (`auth.md` 1).
fn is_guarded(api: &Api, need: Need) -> bool {
    let of_console = api.is_console && api.authenticator.guards(Scope::Console);
    match need {
        Need::Nothing => false,
        Need::Login(Scope::Clients) => api.authenticator.guards(Scope::Clients),
        Need::Login(scope) | Need::Right(scope, _) => of_console || api.authenticator.guards(scope),
    }
}

/// Whether authentication is on for the routes of this scope that require a permission.
pub(super) fn guards(api: &Api, scope: route::Scope) -> bool {
    is_guarded(api, Need::Right(switch(scope), Action::Read))
}

fn switch(scope: route::Scope) -> Scope {
    match scope {
        route::Scope::Open => Scope::Clients,
        // No nodes use these paths, so the client must be an administrator.
        route::Scope::Admin | route::Scope::Inner => Scope::Admin,
        route::Scope::Console => Scope::Console,
    }
}

/// Whether a route never requires a login.
pub(super) fn is_free(route: &Route, method: &Method) -> bool {
    need(route, method) == Need::Nothing
}

fn is_management(route: &Route) -> bool {
    route.path.starts_with("/v1/auth") || route.path.starts_with("/v3/auth")
}

fn is_of_console(route: &Route) -> bool {
    route.path.starts_with("/v3/console/")
}

fn need(route: &Route, method: &Method) -> Need {
    match route.endpoint {
        // Health checks and clients without a token need these. They show no registered data,
        // except server lists that were made to be public.
        Endpoint::Health(..)
        | Endpoint::Actuator
        | Endpoint::State
        | Endpoint::BareState
        | Endpoint::Metrics
        | Endpoint::ServerList
        | Endpoint::ProductList
        | Endpoint::NamingHealth
        | Endpoint::NamingMetrics
        | Endpoint::Login
        | Endpoint::SignOn(_)
        | Endpoint::FirstAdministrator
        | Endpoint::OpenApi
        // The login page shows these.
        | Endpoint::Ops(ops::Op::Announcement | ops::Op::Guide) => return Need::Nothing,
        // The handler checks the right for each config of the poll.
        Endpoint::Config(Op::Poll) => return Need::Login(Scope::Clients),
        // The handler checks the permission for each item.
        Endpoint::Config(Op::Batch) if is_of_console(route) => return Need::Login(Scope::Console),
        Endpoint::Config(Op::Batch) => return Need::Login(Scope::Admin),
        // The handler shows only what may be read.
        Endpoint::Config(Op::Find) => return Need::Login(Scope::Console),
        // Changing one's own password; the handler checks the user name.
        Endpoint::Users if method == Method::PUT => return Need::Login(Scope::Admin),
        // The console needs the list first; the handler returns only readable namespaces.
        Endpoint::Namespace(namespace::Op::Readable | namespace::Op::Exist) => {
            return Need::Login(Scope::Console);
        }
        // The handlers show and change only what this user may read and write.
        Endpoint::ConsoleApi(
            console_api::Op::Me
            | console_api::Op::Alerts
            | console_api::Op::Troubles
            | console_api::Op::Locks
            | console_api::Op::Clients
            | console_api::Op::Client
            | console_api::Op::ClientState,
        ) => return Need::Login(Scope::Console),
        // Totals of the node, without names.
        Endpoint::ConsoleApi(console_api::Op::History) => return Need::Login(Scope::Console),
        Endpoint::SelectorTypes if is_of_console(route) => return Need::Login(Scope::Console),
        Endpoint::Ai(it) if it.requirement == Requirement::Nothing => return Need::Nothing,
        Endpoint::Ai(it) if it.requirement == Requirement::Authentication => {
            return Need::Login(switch(it.scope));
        }
        _ => {}
    }
    if is_management(route) {
        return Need::Right(Scope::Admin, action_of(method));
    }
    let Some((action, scope)) = route.access else {
        // Nacos requires nothing here. This server requires a login to read, and the right to
        // write.
        return match action_of(method) {
            Action::Read => Need::Login(Scope::Clients),
            Action::Write => Need::Right(Scope::Admin, Action::Write),
        };
    };
    let action = match action {
        route::Action::Read => Action::Read,
        route::Action::Write => Action::Write,
    };
    Need::Right(if is_of_console(route) { Scope::Console } else { switch(scope) }, action)
}

fn action_of(method: &Method) -> Action {
    if *method == Method::GET || *method == Method::HEAD { Action::Read } else { Action::Write }
}

/// The resource of a request, taken from the parameters that the handler uses (`auth.md` 3.1).
pub(super) fn resource<'a>(route: &'a Route, input: &'a Input<'_>) -> Resource<'a> {
    if let Endpoint::Ai(operation) = route.endpoint {
        let text = |name: &str| input.get(name).filter(|_| !name.is_empty()).unwrap_or_default();
        return match operation.requirement {
            Requirement::Resource(name) => Resource::Named(name),
            _ => of_ai(text("namespaceId").trim(), text(operation.name_field)),
        };
    }
    if let Some(name) = named(route) {
        return Resource::Named(name);
    }
    if is_naming(route.path) {
        return naming(route, input);
    }
    let namespace = match route.endpoint {
        Endpoint::Config(Op::Clone) => {
            input.get("targetNamespaceId").or_else(|| input.either("namespaceId", "tenant"))
        }
        // The right is checked again for each imported config, by its new name.
        Endpoint::Config(Op::Import | Op::Post) if is_import(route, input) => {
            input.get("namespace").or_else(|| input.either("namespaceId", "tenant"))
        }
        _ => input.either("namespaceId", "tenant"),
    };
    let group = input.either("groupName", "group");
    Resource::Item {
        namespace: namespace.unwrap_or_default(),
        group: group.unwrap_or_default(),
        kind: Kind::Config,
        name: input.get("dataId").unwrap_or_default(),
    }
}

/// In v1, an import is a POST to the same path as a publish.
fn is_import(route: &Route, input: &Input<'_>) -> bool {
    route.endpoint == Endpoint::Config(Op::Import) || input.get("import") == Some("true")
}

fn is_naming(path: &str) -> bool {
    const NAMING: [&str; 8] = [
        "/v1/ns/",
        "/v2/ns/",
        "/v3/client/ns/",
        "/v3/admin/ns/",
        "/v3/console/ns/",
        "/v3/console/nacre/changes",
        "/v3/console/nacre/health",
        "/v3/console/nacre/instances",
    ];
    NAMING.iter().any(|of| path.starts_with(of))
}

/// In v1 `group@@service` overrides `groupName`, as in the handler.
fn naming<'a>(route: &Route, input: &'a Input<'_>) -> Resource<'a> {
    let text = |name| input.get(name).unwrap_or_default();
    let (namespace, service) = (text("namespaceId"), text("serviceName"));
    let group = input.get("groupName").unwrap_or(DEFAULT_GROUP);
    // The handler of a service list ignores `serviceName`, and with it the group in that name.
    let has_grouped_name = route.version() == Version::V1
        && route.endpoint != Endpoint::ServiceList
        || route.endpoint == Endpoint::CatalogInstances;
    let split = service.split_once("@@").filter(|_| has_grouped_name);
    let (group, name) = split.unwrap_or((group, service));
    // A service list covers the whole group, whatever service is named; a catalog covers all
    // groups.
    let (group, name) = match route.endpoint {
        Endpoint::ServiceList => (group, ""),
        Endpoint::CatalogServices => ("", ""),
        Endpoint::DomainInstances => (DEFAULT_GROUP, text("dom")),
        _ => (group, name),
    };
    Resource::Item { namespace, group, kind: Kind::Naming, name }
}

/// Routes whose resource has a fixed name.
fn named(route: &Route) -> Option<&'static str> {
    const NAMED: [(&str, &str); 26] = [
        ("/v1/auth/permissions", "console/permissions"),
        ("/v3/auth/permission", "console/permissions"),
        ("/v1/auth/roles", "console/roles"),
        ("/v3/auth/role", "console/roles"),
        ("/v1/auth", "console/users"),
        ("/v3/auth", "console/users"),
        ("/v1/console/namespaces", "console/namespaces"),
        ("/v2/console/namespace", "console/namespaces"),
        ("/v3/console/core/namespace", "console/namespaces"),
        ("/v3/console/core/cluster", "/v1/core/cluster"),
        ("/v3/console/plugin", "console/plugins"),
        ("/v3/console/nacre/limits", "/v3/console/nacre/limits"),
        ("/v3/admin/core/namespace", "/v3/admin/core/namespace"),
        ("/v1/cs/ops", "/v1/cs/ops"),
        ("/v1/cs/metrics", "/v1/cs/metrics"),
        ("/v1/cs/listener", "/v1/cs/listener"),
        ("/v1/cs/capacity", "/v1/cs/capacity"),
        ("/v3/admin/cs/ops", "/v3/admin/cs/ops"),
        ("/v3/admin/cs/metrics", "/v3/admin/cs/metrics"),
        ("/v3/admin/cs/capacity", "/v3/admin/cs/capacity"),
        ("/v3/admin/ns/ops", "/v3/admin/ns/ops"),
        ("/v3/admin/ns/client", "/v3/admin/ns/client"),
        ("/v1/ns/operator", "naming/switches"),
        ("/v1/ns/ops", "naming/switches"),
        ("/v2/ns/operator", "naming/switches"),
        ("/v2/ns/ops", "naming/switches"),
    ];
    let found = NAMED.iter().find(|(prefix, _)| route.path.starts_with(prefix));
    if let Some((_, name)) = found {
        return Some(name);
    }
    const WHOLE: [&str; 11] = [
        "/v1/core/",
        "/v2/core/",
        "/v2/ns/client",
        "/v3/admin/core/",
        "/v3/admin/ai/",
        "/v3/console/ai/",
        "/v3/client/ai/",
        "/v3/console/copilot/",
        "/v1/as/",
        "/v1/cmdb/",
        "/v0/",
    ];
    WHOLE.iter().any(|prefix| route.path.starts_with(prefix)).then_some(route.path)
}

#[cfg(test)]
mod tests;
