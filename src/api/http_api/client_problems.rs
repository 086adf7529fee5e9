//! Records the problems of HTTP clients.

use super::input::Input;
use super::route::Route;
use super::{Api, CallError, permissions};
use nacre_node::problems::{self, ACCESS_KEY_NAMES, DeniedRequest};
use nacre_node::telemetry::health::ReadinessState;
use nacre_proto::code::Code;
use nacre_shards::auth::{Action, Denial, Resource, api_token};
use nacre_shards::message::result::ErrorKind;
use nacre_shards::problems::{Client, Kind, Report};

fn client<'a>(input: &'a Input<'_>) -> Client<&'a str> {
    let app = input.header("client-appname").ok().flatten().or_else(|| input.get("app"));
    let user = input.claims.as_ref().map_or("", |claims| &claims.user.name);
    Client { app: app.unwrap_or_default(), user, ..Client::at(input.source) }
}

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
        client: client(input),
        credentials: input.credentials(),
        has_access_key: ACCESS_KEY_NAMES.iter().any(is_sent),
        permission,
    };
    problems::record_denial(api.tables.problems(), &api.authenticator, &request, denial);
}

/// Records the denial of a route. People see the errors of the console and the CLI themselves, so
/// there only those of API tokens are recorded.
#[cold]
pub fn record_route_denial(api: &Api, route: &Route, input: &Input<'_>, denial: Denial) {
    let is_interactive = ["/v3/console/", "/v3/auth/"].iter().any(|it| route.path.starts_with(it));
    let token = input.credentials().token();
    if !is_interactive || token.is_some_and(|token| token.starts_with(api_token::TEXT_PREFIX)) {
        record_denial(api, input, permissions::required_permission(route, input), denial);
    }
}

/// Records an application's rejected request, if a limit is the cause.
#[cold]
pub fn record_rejection(api: &Api, route: &Route, input: &Input<'_>, rejection: &CallError) {
    let is_limit = rejection.code == Code::OverThreshold || rejection.reason == ErrorKind::TooLarge;
    if is_limit && !route.is_for_operators() && api.info.readiness.state() == ReadinessState::Up {
        let now_ms = api.authenticator.now().unix_ms;
        problems::record_limit(api.tables.problems(), client(input), &rejection.text, now_ms);
    }
}

/// Records the read of a config or service that has nothing to return.
#[cold]
pub fn record_miss(api: &Api, input: &Input<'_>, kind: Kind, resource: Resource<'_>) {
    let report = Report { kind, client: client(input), resource: Some(resource), detail: "" };
    api.tables.problems().record(&report, api.authenticator.now().unix_ms);
}
