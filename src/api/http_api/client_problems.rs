//! Records the problems of HTTP clients.

use super::input::Input;
use super::request::client_ip;
use super::route::Route;
use super::{Api, CallError, permissions};
use http::request::Parts;
use nacre_node::problems::{self, ACCESS_KEY_NAMES, DeniedRequest};
use nacre_shards::auth::{Action, Denial, Resource, api_token};
use nacre_shards::message::result::ErrorKind;
use nacre_shards::problems::{Client, Kind, Report};
use std::net::IpAddr;

/// Records a denied login, or the denial of one permission.
#[cold]
pub fn record_denial(
    api: &Api,
    input: &Input<'_>,
    permission: Option<(Action, Resource<'_>)>,
    denial: Denial,
) {
    let is_sent = |name: &&str| input.headers.contains_key(*name) || input.get(name).is_some();
    let request = DeniedRequest {
        client: input.client(),
        credentials: input.credentials(),
        has_access_key: ACCESS_KEY_NAMES.iter().any(is_sent),
        permission,
    };
    problems::record_denial(api.tables.local().problems(), &api.authenticator, &request, denial);
}

/// Records the denial of a route. People see the errors of the console and the CLI themselves, so
/// there only those of API tokens are recorded.
#[cold]
pub fn record_route_denial(api: &Api, route: &Route, input: &Input<'_>, denial: Denial) {
    // The console and the command line try the server state before they log in.
    if (route.operation.reveals_server)(input) && input.credentials() == Default::default() {
        return;
    }
    let is_interactive = ["/v3/console/", "/v3/auth/"].iter().any(|it| route.path.starts_with(it));
    let token = input.credentials().token();
    if !is_interactive || token.is_some_and(|token| token.starts_with(api_token::TEXT_PREFIX)) {
        record_denial(api, input, permissions::required_permission(route, input), denial);
    }
}

/// Records an application's rejected request.
#[cold]
pub fn record_rejection(api: &Api, route: &Route, input: &Input<'_>, rejection: &CallError) {
    if !route.is_for_operators() {
        let resource = permissions::required_permission(route, input).map(|(_, it)| it);
        record_error(api, input.client(), resource, rejection);
    }
}

/// Records a rejection for which the request's parameters are not available.
#[cold]
pub fn record_unnamed(api: &Api, route: &Route, (peer, head): (IpAddr, &Parts), error: &CallError) {
    let client =
        Client::at(client_ip(peer.to_canonical(), head, &api.info.settings.trusted_proxies));
    if !route.is_for_operators() {
        record_error(api, client, None, error);
    }
}

/// Records an error, unless it is a denial or an ordinary result such as "not found".
#[cold]
pub fn record_error(
    api: &Api,
    client: Client<&str>,
    resource: Option<Resource<'_>>,
    error: &CallError,
) {
    let kind = match error.reason {
        ErrorKind::TooLarge | ErrorKind::Busy => Some(Kind::Limit),
        _ => problems::rejection_kind(error.code.number()),
    };
    if let Some(kind) = kind {
        let resource = resource.filter(|_| kind == Kind::InvalidRequest);
        record(api, Report { kind, client, resource, detail: &error.text });
    }
}

/// Records the rejection by a rate limit.
#[cold]
pub fn record_limit(api: &Api, (peer, head): (IpAddr, &Parts), detail: &str) {
    let client =
        Client::at(client_ip(peer.to_canonical(), head, &api.info.settings.trusted_proxies));
    record(api, Report { kind: Kind::Limit, client, resource: None, detail });
}

fn record(api: &Api, report: Report<'_>) {
    let now_ms = api.authenticator.now().unix_ms;
    problems::record_rejection(api.tables.local().problems(), &api.info.readiness, report, now_ms);
}

/// SDKs log in with the user agent of their HTTP library.
pub fn is_sdk_login(input: &Input<'_>) -> bool {
    const SDK_AGENTS: [&str; 5] =
        ["Java", "Nacos-", "Go-http-client/", "Python/", "Apache-HttpClient/"];
    SDK_AGENTS.iter().any(|agent| input.agent.starts_with(agent))
}

/// Records an SDK's login, which is a problem if nothing follows it. Behind an HTTP proxy, its
/// connection would come from another address.
pub fn record_login(api: &Api, input: &Input<'_>, user: &str) {
    if !input.forwarded && is_sdk_login(input) {
        let client = Client { user, ..input.client() };
        let port = api.info.ports.grpc.to_string();
        record(api, Report { kind: Kind::NotConnected, client, resource: None, detail: &port });
    }
}

/// Records the read of a config or service that has nothing to return.
#[cold]
pub fn record_miss(api: &Api, input: &Input<'_>, kind: Kind, resource: Resource<'_>) {
    let report = Report { kind, client: input.client(), resource: Some(resource), detail: "" };
    api.tables.local().problems().record(&report, api.authenticator.now().unix_ms);
}
