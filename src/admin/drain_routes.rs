//! The routes of drains, for operators and for the stop hooks of applications.

use crate::controllers::{RequestCaller, control};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::{Input, missing_param};
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::request::{PROXY_HEADERS, parse_forwarded_address};
use nacre_api::http_api::typed_reply::{Encoded, Json};
use nacre_control::drain::decision::{AddressOrigin, DrainRequest};
use nacre_control::drain::{self, EndRequest, StartedDrain, delivery};
use nacre_messages::drains::{DEADLINE_SECONDS_MAX, DrainReport, WAIT_SECONDS_MAX};
use nacre_messages::requests::{
    DrainOptions, DrainScope, EndDrain, EndOwnDrain, ListDrains, Parameters, StartDrain,
    StartOwnDrain,
};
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

/// The handlers authorize each service.
const fn operation(operation: Operation) -> Operation {
    operation.target(AuthTarget::Path).authenticated().exceeds_target()
}

const fn write(write: Operation) -> Operation {
    operation(write).if_invalid(|_, input| Box::pin(async { Ok(begin_write(input)?) }))
}

pub static OPERATIONS: &[Operation] = &[
    operation(naming!(ListDrains => list)).access(&[READ_CONSOLE]),
    write(naming!(StartDrain => |api, input, StartDrain { ip, scope, options }| {
        let report = start(api, input, Requester::Operator, Some(ip), &scope, &options).await;
        report.map(|report| Json::new(&report))
    }))
    .access(&[WRITE_CONSOLE]),
    write(naming!(EndDrain => |api, input, request| {
        end(api, input, Requester::Operator, request.ip, &request.scope).await
    }))
    .access(&[WRITE_CONSOLE]),
    write(naming!(StartOwnDrain => start_own)).access(&[WRITE]),
    write(naming!(EndOwnDrain => |api, input, request| {
        end(api, input, Requester::Application, request.ip, &request.scope).await
    }))
    .access(&[WRITE]),
];

#[derive(Clone, Copy, PartialEq)]
enum Requester {
    Operator,
    /// It can neither start nor end a maintenance drain.
    Application,
}

fn check_range(
    name: &str,
    seconds: Option<u32>,
    range: RangeInclusive<u16>,
) -> Result<Option<u16>, CallError> {
    let (min, max) = (range.start(), range.end());
    let invalid = || CallError::invalid(format!("invalid '{name}': expected {min} to {max}"));
    let check = |it| u16::try_from(it).ok().filter(|it| range.contains(it)).ok_or_else(invalid);
    seconds.map(check).transpose()
}

/// Names the action for the audit log, and rejects a JSON body and unknown parameters: ignoring
/// them could drain the wrong instances.
fn begin_write(input: &Input<'_>) -> Result<(), CallError> {
    audit::describe_action(AuditAction::DrainRequest);

    let known = Vec::from_iter(StartDrain::list().iter().map(|parameter| parameter.name));
    let is_known =
        |name| known.contains(&name) || ["accessToken", "username", "password"].contains(&name);
    if input.body.trim_ascii_start().starts_with(b"{")
        || !input.form.iter().all(|(name, _)| is_known(name))
    {
        let known = known.join(" ");
        return Err(CallError::invalid(format!("expected only these form parameters: {known}")));
    }
    Ok(())
}

fn new_drain(api: &Api, input: &Input<'_>, options: &DrainOptions) -> Result<Drain, CallError> {
    let is_stopping = options.stopping;
    let deadline =
        check_range("deadlineSeconds", options.deadline_seconds, 1..=DEADLINE_SECONDS_MAX)?;
    let deadline = deadline.map(u32::from);
    if deadline.is_some() && !is_stopping {
        return Err(CallError::invalid("'deadlineSeconds' needs 'stopping=true'"));
    }

    Ok(Drain {
        revision: 0,
        since_unix_ms: api.authenticator.now().unix_ms,
        user: input.claims.as_ref().map(|it| it.user.name.to_string()).unwrap_or_default(),
        is_maintenance: options.maintenance,
        is_stopping,
        deadline_seconds: deadline.filter(|it| *it != STOP_DEADLINE_SECONDS).unwrap_or(0),
    })
}

/// Responds with 504 unless the wait has succeeded, so that `curl --fail` fails.
async fn start_own(
    api: &Api,
    input: &Input<'_>,
    StartOwnDrain { ip, scope, options }: StartOwnDrain,
) -> Result<Encoded<DrainReport>, CallError> {
    let report = start(api, input, Requester::Application, ip, &scope, &options).await?;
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

/// Without an `ip`, drains the address from which the request comes.
async fn start(
    api: &Api,
    input: &Input<'_>,
    requester: Requester,
    ip: Option<String>,
    scope: &DrainScope,
    options: &DrainOptions,
) -> Result<DrainReport, CallError> {
    begin_write(input)?;
    if ip.as_ref().is_some_and(|ip| ip.trim().is_empty()) {
        return Err(missing_param("ip", input.version));
    }

    let is_source = ip.is_none();
    let ip = ip.unwrap_or_else(|| input.source.to_string());
    let address = DrainAddress { ip, port: scope.port };
    let wait_seconds = check_range("waitSeconds", options.wait_seconds, 0..=WAIT_SECONDS_MAX)?;
    let (is_forced, is_dry_run) = (options.force, options.dry_run);
    let drain = new_drain(api, input, options)?;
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
    let namespace = scope.namespace_id.as_deref();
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
    ip: String,
    scope: &DrainScope,
) -> Result<Json<DrainReport>, CallError> {
    begin_write(input)?;

    let request = EndRequest {
        address: DrainAddress { ip, port: scope.port },
        namespace: scope.namespace_id.as_deref(),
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

async fn list(
    api: &Api,
    input: &Input<'_>,
    request: ListDrains,
) -> Result<Json<DrainReport>, CallError> {
    let caller = RequestCaller { api, input };
    let report = drain::list(control(api), &caller, request.namespace_id.as_deref()).await?;
    Ok(to_sorted_json(report).await)
}

async fn to_sorted_json(mut report: DrainReport) -> Json<DrainReport> {
    run_blocking(move || {
        report.instances.sort_by_cached_key(|it| (it.ip.clone(), it.port, it.service_name.clone()));
        Json::new(&report)
    })
    .await
}
