use crate::table::ROWS;
use nacre_api::http_api::describe::describe_route;
use nacre_api::http_api::operation::{AuditEffect, AuthRequirement, AuthTarget};
use nacre_api::http_api::permissions::{RequiredAuth, required_auth};
use nacre_auth::Scope;
use nacre_shards::auth::Resource;
use nacre_transport::http1::Method;

#[test]
fn only_listed_routes_are_public() {
    let mut public: Vec<&str> = ROWS
        .iter()
        .filter(|row| required_auth(row, &Method::POST) == RequiredAuth::Nothing)
        .map(|row| row.path)
        .collect();
    public.sort_unstable();
    public.dedup();
    let allowed = |path: &str| {
        let parts = ["health", "state", "metrics", "login", "admin", "serverlist", "prometheus"];
        let more =
            ["/readiness", "/announcement", "/guide", "/openapi.json", "/{product}", "/callback"];
        ["/actuator", "/v3/console/nacre/verdict"].contains(&path)
            || parts.iter().chain(&more).any(|part| path.contains(part))
    };
    assert!(public.iter().all(|path| allowed(path)), "{public:?}");
    assert!(public.len() > 10, "{public:?}");
    for path in ["/v1/auth/users", "/v1/ns/instance/list", "/v1/cs/configs", "/v1/cs/capacity"] {
        assert!(!public.contains(&path), "{path}");
    }
}

#[test]
fn user_management_requires_an_administrator() {
    for row in ROWS.iter().filter(|row| row.path.contains("/auth")) {
        for method in [Method::GET, Method::POST, Method::DELETE, Method::PATCH] {
            match required_auth(row, &method) {
                RequiredAuth::Permission(Scope::Admin, _) => {
                    let AuthTarget::Named(name) = row.target else { panic!("{row:?}") };
                    assert!(Resource::Named(name).is_admin_only(), "{}", row.path);
                }
                RequiredAuth::Nothing => {
                    let open = row.operation.effect == Some(AuditEffect::Login)
                        || row.path.ends_with("/admin");
                    assert!(open, "{}", row.path);
                }
                other => panic!("{} {other:?}", row.path),
            }
        }
    }
}

#[test]
fn route_permission_targets_match_the_module_in_their_path() {
    for row in ROWS
        .iter()
        .filter(|row| matches!(required_auth(row, &Method::POST), RequiredAuth::Permission(..)))
    {
        let parts: &[&str] = match row.target {
            AuthTarget::Path | AuthTarget::Named(_) => continue,
            AuthTarget::Config | AuthTarget::ConfigOrImport => &["/cs/", "/console/nacre/"],
            AuthTarget::ImportedConfigs | AuthTarget::ClonedConfigs => &["/cs/", "/preview/"],
            AuthTarget::Ai(_) => &["/ai/"],
            _ => &["/ns/", "/console/nacre/", "/prometheus"],
        };
        assert!(parts.iter().any(|part| row.path.contains(part)), "{row:?}");
    }
}

/// Authorization reads these names before the handler parses its request. With another name, the
/// handler would access a resource that was not authorized.
#[test]
fn requests_name_their_resource_as_authorization_does() {
    let own = ROWS.iter().filter(|row| row.operation.request.is_some());
    for row in own.filter(|row| row.operation.requirement == AuthRequirement::Permission) {
        let names: &[&str] = match row.target {
            AuthTarget::Path | AuthTarget::Named(_) => continue,
            AuthTarget::Service => &["namespaceId", "groupName", "serviceName"],
            AuthTarget::ImportedConfigs => &["namespace", "namespaceId"],
            AuthTarget::Config if !row.operation.filters_rows => match row.path {
                "/v3/console/cs/config/baselines" => &["namespaceId", "groupName"],
                _ => &["namespaceId", "groupName", "dataId"],
            },
            _ => &["namespaceId"],
        };

        let parameters = describe_route(row).parameters;
        for name in names {
            assert!(parameters.iter().any(|it| it.name == *name), "{} lacks {name}", row.path);
        }
    }
}
