//! The administration commands over HTTP: `/v3/console/nacre/commands`. The response is a stream in
//! the format of the administration socket.

mod on_call;

use crate::controllers::control;
use bytes::Bytes;
use futures_lite::stream::{self, BoxedLocal, StreamExt};
use nacre_api::http_api::identity::forbidden_reply;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::{Api, Outcome};
use nacre_control::admin_channel::{
    AdminCaller, AdminQuery, is_node_read, refusal, run_read, start,
};
use nacre_control::query::query_node;
use nacre_messages::admin::Request;
use nacre_messages::requests::RunCommand;
use nacre_node::audit::action::{Action, Object, ServerAction};
use nacre_node::audit::{self, RequestSource};
use nacre_node::telemetry::members::MemberStatus;
use nacre_proto::code::Code;
use nacre_runtime::executor::run_blocking;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::header::HeaderName;
use nacre_transport::http1::{DeadlineExtension, StatusCode, reply};

const CONTENT_TYPE: &str = "application/octet-stream";

const REVOKED_LINE: &str = concat!(
    r#"{"refused":{"exit":4,"text":"access was revoked. Missing permission: administrator"}}"#,
    "\n"
);

/// Runs a request on this node, or a read on the member that the parameter `node` names.
pub async fn run(api: &Api, input: &Input<'_>, RunCommand { node }: RunCommand) -> Outcome {
    // The node that runs a request audits it, so only a rejection is recorded here.
    respond(api, input, node.as_deref()).await.inspect_err(|_| audit::require_record())
}

async fn respond(api: &Api, input: &Input<'_>, node: Option<&str>) -> Outcome {
    let Some(claims) = input.claims.clone() else {
        let text = "remote administration is unavailable while authentication is off; run the \
                    command on a node's host, with --data";
        return Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text));
    };
    let request = serde_json::from_slice::<Request>(input.body);
    if let Err(denial) = on_call::authorize(api, input, request.as_ref().ok()) {
        return Ok(forbidden_reply(input, &denial));
    }
    let request =
        request.map_err(|error| CallError::invalid(format!("invalid request: {error}")))?;

    let from = input.source.to_string();
    let source = RequestSource { api: "http", from, ..RequestSource::default() };
    let caller = AdminCaller { user: claims.user.name.to_string(), source };

    let forwarded = forward(api, node, &request).await?;
    if let Some(redact) = on_call::redaction(api, input, &request).await {
        let response = match forwarded {
            Some(response) => response,
            None => run_read(control(api), &request, Some(caller)).await?,
        };
        let redacted = run_blocking(move || on_call::redact_lines(&response, redact)).await?;
        return Ok(reply::with_type(StatusCode::OK, CONTENT_TYPE, Bytes::from(redacted)));
    }
    if let Some(response) = forwarded {
        return Ok(reply::with_type(StatusCode::OK, CONTENT_TYPE, Bytes::from(response)));
    }

    let (authenticator, deadline) = (api.authenticator.clone(), input.deadline.cloned());
    let is_stream = matches!(request, Request::Events(_) | Request::Backup);
    let has_only_lines = matches!(request, Request::Events(_));

    // An event stream or a backup ends when its caller is no longer an administrator.
    let next = move |chunks: Option<_>| {
        let deadline = deadline.clone();
        let (authenticator, claims) = (authenticator.clone(), claims.clone());
        async move {
            let mut chunks: BoxedLocal<Bytes> = chunks?;
            let chunk = chunks.next().await?;
            deadline.iter().for_each(DeadlineExtension::on_chunk_sent);
            let is_authorized = authenticator.check_not_revoked(&claims.user).is_ok()
                && authenticator.is_administrator(&claims.user);

            match is_authorized || !is_stream {
                true => Some((chunk, Some(chunks))),
                false => has_only_lines.then(|| (Bytes::from(REVOKED_LINE), None)),
            }
        }
    };
    let chunks = start(control(api), request, Some(caller))?.boxed_local();
    let chunks = stream::unfold(Some(chunks), next).map(Ok).boxed_local();

    let response = reply::streamed(StatusCode::OK, CONTENT_TYPE, chunks);
    Ok(reply::with_header(response, HeaderName::from_static("x-accel-buffering"), "no"))
}

/// Returns the response of another member; `None` if the request is for this node.
async fn forward(
    api: &Api,
    node: Option<&str>,
    request: &Request,
) -> Result<Option<String>, CallError> {
    let Some(node) = node else { return Ok(None) };
    let members = api.info.members.snapshot();
    let Some(member) = members.iter().find(|member| member.address == node) else {
        return Err(CallError::invalid("invalid node: expected the address of a member"));
    };
    if !is_node_read(request) {
        return Err(CallError::invalid("only a request that reads a node's state can name a node"));
    }
    if member.status == MemberStatus::Local {
        return Ok(None);
    }

    audit::describe_change(Action::Server(ServerAction::Read), Object::Member(node.to_owned()));
    audit::record_before_execution();
    let response = query_node(control(api), member, &AdminQuery(request.clone())).await;
    Ok(response.or_else(|| Some(refusal("it does not respond"))))
}
