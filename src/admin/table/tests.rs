mod openapi;
mod paths;
mod permissions;
mod routing;

use super::ROWS;
use nacre_api::http_api::consul::routes;
use nacre_api::http_api::describe::describe_route;
use nacre_api::http_api::route::CompatibilityLabel::None as Unlabelled;
use nacre_api::http_api::route::Route;
use nacre_api::http_api::route::Verb::Any;
use std::collections::HashSet;

#[test]
fn no_route_is_duplicated_or_shadowed() {
    let mut seen = HashSet::new();
    let mut any = HashSet::new();
    for row in ROWS.iter() {
        assert!(row.path.starts_with('/') && !row.path.ends_with('/'), "{}", row.path);
        assert!(seen.insert((row.verb.allowed_methods(), row.path)), "{} twice", row.path);
        assert!(!any.contains(row.path), "{} is shadowed by an `Any` route", row.path);
        if row.verb == Any {
            any.insert(row.path);
        }
    }
}

#[test]
fn only_client_naming_reads_require_complete_instance_lists() {
    let rows = ROWS.iter().chain(routes());
    let gated = rows.filter(|row| row.reads_naming_lists() && !row.is_for_operators());
    let mut paths: Vec<_> = gated.map(|row| row.path).collect();
    paths.sort_unstable();
    let expected = "/prometheus /prometheus/namespaceId/{namespaceId} \
        /prometheus/namespaceId/{namespaceId}/service/{serviceName} \
        /v1/catalog/service/{name} /v1/catalog/services /v1/health/service/{name} \
        /v1/health/state/any /v1/ns/api/allDomNames /v1/ns/api/srvIPXT /v1/ns/instance \
        /v1/ns/instance/list /v1/ns/instance/statuses /v1/ns/service /v1/ns/service/list \
        /v1/ns/service/names /v2/ns/instance /v2/ns/instance/list \
        /v2/ns/instance/statuses/{key} /v2/ns/service /v2/ns/service/list \
        /v3/client/ns/instance/list";
    assert_eq!(paths, Vec::from_iter(expected.split(' ')));
}

#[test]
fn own_routes_are_exactly_those_of_the_request_types() {
    let (own, nacos): (Vec<&Route>, Vec<_>) =
        ROWS.iter().partition(|it| it.operation.request.is_some());
    let served: HashSet<_> = own.iter().flat_map(|row| describe_route(row).routes).collect();
    let declared = nacre_messages::requests::all().into_iter().flat_map(|it| it.routes);

    assert_eq!(served, declared.collect());
    assert!(own.iter().all(|row| row.operation.parameters.is_empty()));
    assert!(nacos.iter().all(|row| !row.path.contains("/nacre/")));
}

/// See `http-api.md` 1.7.
#[test]
fn only_v1_and_v2_routes_have_compatibility_labels() {
    for row in ROWS.iter() {
        let older = row.path.starts_with("/v1/") || row.path.starts_with("/v2/");
        let exempt = ["/v2/cs/history/detail", "/v1/as/nodes", "/v1/cmdb/ops/label"]
            .contains(&row.path)
            || row.path.starts_with("/v1/auth/oidc/");
        assert_eq!(row.label == Unlabelled, !older || exempt, "{}", row.path);
    }
}
