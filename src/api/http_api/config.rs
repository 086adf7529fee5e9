//! The config routes: `/v1/cs`, `/v2/cs` and `/v3/{client,admin,console}/cs` (`http-api.md` 2, 5 to
//! 8). Reads use the shared tables on the same core; writes and long polls go to the shard.

pub mod detail;
pub mod permits;
mod poll;
mod read;
pub mod reader;
pub mod render;
pub mod routes;
pub mod search;
pub mod write;

use super::identity::{denial_to_error, forbidden_reply, missing_permission};
use super::input::{self, Input};
use super::operation::{ConfigReadKind, IntoOutcome};
pub use super::operation::{HandlerError, HandlerResult};
use super::response;
use super::route::{CompatibilityLabel, Version};
use super::{Api, CallError, Outcome};
use futures_util::future::LocalBoxFuture;
use nacre_node::jobs::JobError;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_node::telemetry::health::ReadinessState;
use nacre_proto::code::Code;
use nacre_proto::config::{ConfigPublishRequest, ConfigRemoveRequest};
use nacre_shards::auth::{Action, Denial, Resource};
use nacre_shards::durable::answer as durable;
use nacre_shards::message::config::WriteSource;
use nacre_shards::message::result::{CallResult, ErrorKind};
use nacre_shards::message::waiter::Purpose;
use nacre_shards::validate;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};
pub(super) use permits::Permits;
pub(super) use routes::OPERATIONS;

impl HandlerError {
    /// The denial of a resource that the caller may not access.
    pub fn forbidden(input: &Input<'_>, action: Action, resource: &Resource<'_>) -> Self {
        // No permission would help against the policy service.
        let explained = match input.namespace_access.allows(action, resource) {
            true => missing_permission(action, resource),
            false => denial_to_error(Denial::PolicyDenied),
        };
        Self::Response(Box::new(forbidden_reply(input, &explained)))
    }
}

impl From<CallError> for HandlerError {
    fn from(error: CallError) -> Self {
        HandlerError::Rejected(error)
    }
}

impl From<JobError> for HandlerError {
    fn from(error: JobError) -> Self {
        HandlerError::Rejected(error.into())
    }
}

impl<T: IntoOutcome> IntoOutcome for HandlerResult<T> {
    type Data = T::Data;

    fn into_outcome(self, input: &Input<'_>) -> Outcome {
        match self {
            Ok(reply) => reply.into_outcome(input),
            Err(HandlerError::Response(reply)) => Ok(*reply),
            Err(HandlerError::Rejected(error)) => Err(add_v1_error_prefix(error, input.version)),
        }
    }
}

/// An operation of the console that v1 serves on the clients' path, `/v1/cs/configs`.
#[derive(Debug, Clone, Copy)]
pub enum ConsoleOperation {
    GetBeta,
    StopBeta,
    Export,
    ExportV2,
    Import,
    Clone,
    RemoveByIds,
}

/// Runs a [`ConsoleOperation`] of an authorized request.
pub type ConsoleOperationHandler =
    for<'a> fn(&'a Api, &'a Input<'a>, ConsoleOperation) -> LocalBoxFuture<'a, HandlerResult>;

/// Handles a client's config read. Boxes the other v1 GET handlers to keep this future small.
pub(super) async fn read(api: &Api, read: ConfigReadKind, input: &Input<'_>) -> Outcome {
    let is_variant = read == ConfigReadKind::Get && selects_other_operation(input);
    let readiness = &api.info.readiness;
    if readiness.state() == ReadinessState::Impaired && readiness.has_stale_store() && !is_variant {
        // HTTP clients do not check readiness, but they try the next server after a 503.
        return Err(CallError::busy("this node is not ready; use another node"));
    }
    // Long polls skip the read barrier, because they are notified when this node's copy changes.
    if let Some(barrier) = api.active_read_barrier().filter(|_| read != ConfigReadKind::Poll) {
        Box::pin(barrier.wait()).await?;
    }
    let result = match read {
        _ if is_variant => {
            input.tenant().scope(Box::pin(dispatch_v1_get(api, input)).as_mut()).await
        }
        ConfigReadKind::Get | ConfigReadKind::Content => read::get_content(api, input),
        ConfigReadKind::Query => read::query_config_v3(api, input),
        ConfigReadKind::Poll => poll::poll(api, input).await,
    };
    result.into_outcome(input)
}

/// Whether a v1 GET selects an operation other than reading the content.
fn selects_other_operation(input: &Input<'_>) -> bool {
    let names = ["search", "show", "beta", "export", "exportV2"];
    input.form.iter().any(|(name, _)| names.contains(&name))
}

/// Dispatches a v1 GET to the operation that its parameters select, if that is enabled.
async fn dispatch_v1_get(api: &Api, input: &Input<'_>) -> HandlerResult {
    let is = |name: &str, value: &str| input.get(name) == Some(value);
    if is("search", "accurate") || is("search", "blur") {
        check_compat_switch(api, input)?;
        return search::list_configs(api, input, is("search", "accurate")).await;
    }
    if is("show", "all") {
        check_compat_switch(api, input)?;
        return detail::get_config_detail(api, input);
    }
    if is("beta", "true") {
        return dispatch_to_console(api, input, ConsoleOperation::GetBeta).await;
    }
    if is("export", "true") {
        return dispatch_to_console(api, input, ConsoleOperation::Export).await;
    }
    if is("exportV2", "true") {
        return dispatch_to_console(api, input, ConsoleOperation::ExportV2).await;
    }
    read::get_content(api, input)
}

async fn dispatch_v1_post(api: &Api, input: &Input<'_>) -> HandlerResult {
    let is = |name: &str| input.get(name) == Some("true");
    if is("import") {
        return dispatch_to_console(api, input, ConsoleOperation::Import).await;
    }
    if is("clone") {
        return dispatch_to_console(api, input, ConsoleOperation::Clone).await;
    }
    write::publish(api, input).await
}

async fn dispatch_v1_delete(api: &Api, input: &Input<'_>) -> HandlerResult {
    if input.get("delType") == Some("ids") {
        return dispatch_to_console(api, input, ConsoleOperation::RemoveByIds).await;
    }
    if input.get("beta") == Some("true") {
        return dispatch_to_console(api, input, ConsoleOperation::StopBeta).await;
    }
    write::remove_config(api, input).await
}

async fn dispatch_to_console(
    api: &Api,
    input: &Input<'_>,
    operation: ConsoleOperation,
) -> HandlerResult {
    check_compat_switch(api, input)?;
    (api.info.config_console)(api, input, operation).await
}

/// Prefixes v1 errors with `caused:`, like Nacos' exception chain.
fn add_v1_error_prefix(mut rejection: CallError, version: Version) -> CallError {
    if version == Version::V1 && !rejection.is_plain_text && rejection.reason != ErrorKind::Busy {
        rejection.text = format!("caused: {};", rejection.text).into();
    }
    rejection
}

/// Rejects v1 console operations, such as search and export, if their compatibility switch is off.
fn check_compat_switch(api: &Api, input: &Input<'_>) -> Result<(), HandlerError> {
    match api.gone_if_api_disabled(CompatibilityLabel::Console, input.path) {
        None => Ok(()),
        Some(reply) => Err(HandlerError::Response(Box::new(reply))),
    }
}

#[derive(Debug, Clone, Copy)]
pub struct NameParams<'a> {
    pub data_id: &'a str,
    pub group: &'a str,
    pub tenant: Option<&'a str>,
}

impl<'a> NameParams<'a> {
    pub fn from_input(input: &'a Input<'_>) -> Result<Self, HandlerError> {
        let group = if input.version == Version::V3 { "groupName" } else { "group" };
        Ok(Self {
            data_id: required_param(input, "dataId", input.get("dataId"))?,
            group: required_param(input, group, input.get_or_alias("groupName", "group"))?,
            tenant: input.get_or_alias("namespaceId", "tenant"),
        })
    }

    pub fn to_array(self) -> [Option<&'a str>; 3] {
        [Some(self.data_id), Some(self.group), self.tenant]
    }

    pub fn into_publish_request(self, content: String) -> ConfigPublishRequest<'static> {
        ConfigPublishRequest {
            data_id: Some(self.data_id.to_owned().into()),
            group: Some(self.group.to_owned().into()),
            tenant: self.tenant.map(|tenant| tenant.to_owned().into()),
            content: Some(content.into()),
            ..ConfigPublishRequest::default()
        }
    }

    pub fn into_remove_request(self) -> ConfigRemoveRequest<'static> {
        ConfigRemoveRequest {
            data_id: Some(self.data_id.to_owned().into()),
            group: Some(self.group.to_owned().into()),
            tenant: self.tenant.map(|tenant| tenant.to_owned().into()),
            tag: None,
        }
    }
}

/// Returns a required parameter. In v1, blank values pass here and are validated by the handler.
pub fn required_param<'a>(
    input: &'a Input<'_>,
    name: &str,
    value: Option<&'a str>,
) -> Result<&'a str, HandlerError> {
    if let Some(value) = value {
        return Ok(value);
    }
    if input.version != Version::V1 {
        return Err(input::missing_param(name, input.version).into());
    }
    match input.verbatim(name) {
        Some(blank) => Ok(blank),
        None => Err(missing_parameter(input, name)),
    }
}

/// Builds the error that Nacos' web framework returns for a missing parameter.
fn missing_parameter(input: &Input<'_>, name: &str) -> HandlerError {
    let text = format!(
        "Required request parameter '{name}' for method parameter type String is not present"
    );
    HandlerError::Response(Box::new(response::framework_error(
        StatusCode::BAD_REQUEST,
        &text,
        input.path,
    )))
}

/// Like [`write_source`], for one of the many writes of a request.
pub fn bulk_write_source(input: &Input<'_>) -> WriteSource {
    WriteSource { purpose: Purpose::HttpBulk, ..write_source(input) }
}

/// The user and the address that the history records for a write.
pub fn write_source(input: &Input<'_>) -> WriteSource {
    let user = input.claims.as_ref().map(|claims| &*claims.user.name);
    WriteSource {
        client_ip: input.source.to_string().into(),
        user: user.unwrap_or_default().into(),
        purpose: Purpose::Http,
    }
}

/// Responds with `true`.
pub fn success_response(version: Version) -> Reply {
    response::json_for_version(version, bytes::Bytes::from_static(b"true"))
}

/// Fails unless the proposed command was committed and accepted.
pub fn check_committed(reply: CallResult) -> Result<(), CallError> {
    match reply {
        CallResult::Proposed(Ok(durable::CommandReply::Done { .. })) => Ok(()),
        CallResult::Proposed(Ok(durable::CommandReply::Rejected(rejection))) => {
            Err(validate::read::to_call_error(rejection))
        }
        CallResult::Proposed(Err(unready)) => Err(CallError::from(unready)),
        other => Err(unexpected_result(&other)),
    }
}

pub fn config_not_found() -> CallError {
    CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, read::NOT_FOUND_MESSAGE)
}

fn with_no_cache(reply: Reply) -> Reply {
    let reply = reply::with_header(reply, nacre_transport::http1::header::PRAGMA, "no-cache");
    reply::with_header(
        reply,
        nacre_transport::http1::header::EXPIRES,
        "Thu, 01 Jan 1970 00:00:00 GMT",
    )
}
