//! The routes of drains, for operators and for the stop hooks of applications.

use crate::controllers::{RequestCaller, control};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::request::{PROXY_HEADERS, parse_forwarded_address};
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_control::drain::decision::{AddressOrigin, DrainRequest};
use nacre_control::drain::{self, EndRequest, StartedDrain, delivery};
use nacre_messages::drains::{DEADLINE_SECONDS_MAX, DrainReport, WAIT_SECONDS_MAX};
use nacre_messages::verdict::Verdict;
use nacre_node::audit::{self, action::Action as AuditAction};
use nacre_proto::code::Code;
use nacre_runtime::executor::run_blocking;
use nacre_shards::auth::denial::describe_missing;
use nacre_shards::auth::resource::for_all;
use nacre_shards::auth::{Action, ResourceKind};
use nacre_shards::message::inspection::drain::DrainAddress;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::replicated::{Drain, STOP_DEADLINE_SECONDS};
use nacre_transport::http1::limits::RESPONSE_SECONDS;
use nacre_transport::http1::{StatusCode, reply};
use serde_json::json;
use std::ops::RangeInclusive;

const OPERATOR_PATH: &str = "/v3/console/ns/drain";
const CLIENT_PATH: &str = "/v3/client/ns/drain";

/// The handlers authorize each service.
const fn operation(operation: Operation, parameters: &'static [&'static str]) -> Operation {
    let operation = operation.target(AuthTarget::Path).authenticated().exceeds_target();
    operation.takes(parameters)
}

pub static OPERATIONS: &[Operation] = &[
    operation(naming!(list), &["namespaceId"]).route(Get, OPERATOR_PATH, READ_CONSOLE),
    operation(
        naming!(|api, input| start(api, input, Requester::Operator).await.map(|it| Json::new(&it))),
        &[
            "ip! port:i namespaceId waitSeconds:i force:b dryRun:b stopping:b maintenance:b",
            "deadlineSeconds:i",
        ],
    )
    .route(Post, OPERATOR_PATH, WRITE_CONSOLE),
    operation(
        naming!(|api, input| end(api, input, Requester::Operator).await),
        &["ip! port:i namespaceId"],
    )
    .route(Delete, OPERATOR_PATH, WRITE_CONSOLE),
    operation(
        naming!(start_own),
        &["ip port:i namespaceId waitSeconds:i force:b dryRun:b stopping:b deadlineSeconds:i"],
    )
    .route(Post, CLIENT_PATH, WRITE),
    operation(
        naming!(|api, input| end(api, input, Requester::Application).await),
        &["ip! port:i namespaceId"],
    )
    .route(Delete, CLIENT_PATH, WRITE),
];

#[derive(Clone, Copy, PartialEq)]
enum Requester {
    Operator,
    /// It can neither start nor end a maintenance drain.
    Application,
}

fn number_param(
    input: &Input<'_>,
    name: &str,
    range: RangeInclusive<u16>,
) -> Result<Option<u16>, CallError> {
    let (min, max) = (range.start(), range.end());
    let invalid = || CallError::invalid(format!("invalid '{name}': expected {min} to {max}"));
    // An empty value, as from an unset variable in a hook, must not widen the drain.
    let text = input.form.iter().find(|(key, _)| *key == name);
    text.map(|(_, it)| it.parse().ok().filter(|it| range.contains(it)).ok_or_else(invalid))
        .transpose()
}

fn address_param(input: &Input<'_>, is_source: bool) -> Result<DrainAddress, CallError> {
    // Ignoring a JSON body or a misspelt parameter could drain the wrong instances.
    let known = "ip port namespaceId waitSeconds force dryRun stopping maintenance deadlineSeconds";
    let is_known = |name: &str| {
        known.split(' ').chain(["accessToken", "username", "password"]).any(|it| it == name)
    };
    if input.body.trim_ascii_start().starts_with(b"{")
        || !input.form.iter().all(|(name, _)| is_known(name))
    {
        return Err(CallError::invalid(format!("expected only these form parameters: {known}")));
    }

    let ip = if is_source { input.source.to_string() } else { input.required("ip")?.to_owned() };
    Ok(DrainAddress { ip, port: number_param(input, "port", 0..=u16::MAX)? })
}

fn drain_params(api: &Api, input: &Input<'_>) -> Result<Drain, CallError> {
    let is_stopping = input.flag("stopping")? == Some(true);
    let deadline = number_param(input, "deadlineSeconds", 1..=DEADLINE_SECONDS_MAX)?.map(u32::from);
    if deadline.is_some() && !is_stopping {
        return Err(CallError::invalid("'deadlineSeconds' needs 'stopping=true'"));
    }

    Ok(Drain {
        revision: 0,
        since_unix_ms: api.authenticator.now().unix_ms,
        user: input.claims.as_ref().map(|it| it.user.name.to_string()).unwrap_or_default(),
        is_maintenance: input.flag("maintenance")? == Some(true),
        is_stopping,
        deadline_seconds: deadline.filter(|it| *it != STOP_DEADLINE_SECONDS).unwrap_or(0),
    })
}

/// Responds with 504 unless the wait has succeeded, so that `curl --fail` fails.
async fn start_own(api: &Api, input: &Input<'_>) -> Result<Encoded<DrainReport>, CallError> {
    let report = start(api, input, Requester::Application).await?;
    let (status, code, message) = match report.delivery.as_ref().map(|it| it.verdict) {
        None | Some(Verdict::Yes) => (StatusCode::OK, 0, "success"),
        Some(_) => {
            let code = Code::ResultServerError.number();
            (StatusCode::GATEWAY_TIMEOUT, code, "drained, but not confirmed")
        }
    };
    let body = json!({ "code": code, "message": message, "data": report });
    Ok(Encoded::new(reply::json(status, body.to_string().into_bytes())))
}

async fn start(
    api: &Api,
    input: &Input<'_>,
    requester: Requester,
) -> Result<DrainReport, CallError> {
    audit::describe_action(AuditAction::DrainRequest);

    let is_source =
        requester == Requester::Application && input.form.iter().all(|(key, _)| key != "ip");
    let address = address_param(input, is_source)?;
    let wait_seconds = number_param(input, "waitSeconds", 0..=WAIT_SECONDS_MAX)?;
    let is_forced = input.flag("force")? == Some(true);
    let is_dry_run = input.flag("dryRun")? == Some(true);
    let drain = drain_params(api, input)?;
    if drain.is_maintenance && (drain.is_stopping || requester == Requester::Application) {
        return Err(CallError::invalid("a stop hook cannot request 'maintenance'"));
    }

    let origin = if !is_source {
        AddressOrigin::Named
    } else if is_source_a_proxy(api, input) {
        AddressOrigin::Proxy
    } else {
        AddressOrigin::Source
    };
    let namespace = input.get("namespaceId");
    let request = DrainRequest { address, origin, namespace, drain, is_forced, is_dry_run };

    let caller = RequestCaller { api, input };
    let StartedDrain { mut report, delivery } =
        drain::start(control(api), &caller, &request).await?;

    if let Some(query) = delivery
        && let Some(seconds) = wait_seconds
    {
        input.deadline.inspect(|deadline| deadline.extend_to(seconds + RESPONSE_SECONDS));
        report.delivery = Some(delivery::wait(control(api), &caller, query, seconds).await?);
    }
    Ok(report)
}

/// Whether the request came through an HTTP proxy that is untrusted, or has named no client.
fn is_source_a_proxy(api: &Api, input: &Input<'_>) -> bool {
    let values = PROXY_HEADERS.iter().flat_map(|name| input.headers.get_all(name));
    let mut named = values.flat_map(|value| value.to_str().unwrap_or_default().split(','));
    let is_trusted = api.info.settings.trusted_proxies.iter().any(|it| it.contains(input.source));
    (input.forwarded || is_trusted)
        && !named.any(|it| parse_forwarded_address(it) == Some(input.source))
}

async fn end(
    api: &Api,
    input: &Input<'_>,
    requester: Requester,
) -> Result<Json<DrainReport>, CallError> {
    audit::describe_action(AuditAction::DrainRequest);

    let request = EndRequest {
        address: address_param(input, false)?,
        namespace: input.get("namespaceId"),
        includes_maintenance: requester == Requester::Operator,
    };
    let caller = RequestCaller { api, input };
    let report = drain::end(control(api), &caller, &request).await?;

    // An empty report would suggest that the address is in service.
    let kind = ResourceKind::Naming;
    if requester == Requester::Operator && !caller.has_any_permission(Action::Write, kind) {
        let all = for_all(kind, request.namespace.unwrap_or("*"));
        let missing = describe_missing(Action::Write, &all);
        let text = format!("no permission to write any service. {missing}");
        return Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text));
    }
    Ok(to_sorted_json(report).await)
}

async fn list(api: &Api, input: &Input<'_>) -> Result<Json<DrainReport>, CallError> {
    let caller = RequestCaller { api, input };
    let report = drain::list(control(api), &caller, input.get("namespaceId")).await?;
    Ok(to_sorted_json(report).await)
}

async fn to_sorted_json(mut report: DrainReport) -> Json<DrainReport> {
    run_blocking(move || {
        report.instances.sort_by_cached_key(|it| (it.ip.clone(), it.port, it.service_name.clone()));
        Json::new(&report)
    })
    .await
}
