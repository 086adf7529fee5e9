//! Keeps large requests and responses within the memory budget.

use super::input::Input;
use super::operation::{HandlerFuture, Operation};
use super::request::header_str;
use super::route::Route;
use super::{Api, Outcome};
use futures_lite::future::poll_once;
use http::request::Parts;
use http::{Method, header};
use nacre_node::memory::unsent::UnsentResponseGuard;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::code::Code;
use nacre_proto::request::{ELEMENTS_MAX, max_parsed_element_bytes};
use nacre_runtime::heap::{self, RequestMemoryError};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::reply::Reply;

/// The parameters that hold config content, which is never parsed on an event-loop thread.
const CONTENT_PARAMS: [&str; 3] = ["content", "before", "base"];

pub(super) fn memory_error(error: RequestMemoryError) -> CallError {
    let (reason, code) = match error {
        RequestMemoryError::Busy => (ErrorKind::Busy, Code::OverThreshold),
        RequestMemoryError::TooLarge => (ErrorKind::TooLarge, Code::ParameterValidateError),
    };
    CallError::new(reason, code, error.to_string())
}

/// Whether the declared size of a request's body exceeds the budget even of an idle node.
pub(super) fn always_exceeds_budget(head: &Parts) -> bool {
    let declared = header_str(head, header::CONTENT_LENGTH).and_then(|text| text.parse().ok());
    declared.is_some_and(heap::is_request_too_large)
}

/// Rejects a parameter with so many elements that parsing would stall the core. `instances` is
/// exempt: it may list all instances of a service.
pub(super) fn check_param_element_count(api: &Api, input: &Input<'_>) -> Result<(), CallError> {
    let is_too_long = |(name, value): &(&str, &str)| {
        value.len() > heap::UNCHECKED_BYTES
            && !CONTENT_PARAMS.contains(name)
            && *name != "instances"
            && value.matches(',').nth(ELEMENTS_MAX).is_some()
    };
    let Some((name, _)) = input.form.iter().find(is_too_long) else { return Ok(()) };
    api.metrics.inc(Counter::LimitRequestElements);
    let text = format!("Param '{name:.64}' is illegal, it has more than {ELEMENTS_MAX} elements");
    Err(CallError::invalid(text))
}

/// Runs a handler if there is memory to parse its list or JSON parameters. The reservation is
/// dropped after the first poll, when the allocator already counts the parsed data.
pub(super) async fn with_parse_budget<'a>(
    operation: &Operation,
    input: &Input<'_>,
    handler: impl FnOnce() -> HandlerFuture<'a>,
) -> Outcome {
    let mut bytes = 0;
    if input.body.len() > heap::UNCHECKED_BYTES {
        let values = input.form.iter().filter(|(name, _)| !CONTENT_PARAMS.contains(name));
        let is_json = matches!(input.body.trim_ascii_start().first(), Some(b'[' | b'{'));
        let json = (is_json && !operation.has_content).then_some(input.body);
        let inputs = values.map(|(_, value)| value.as_bytes()).chain(json);
        bytes = inputs.map(max_parsed_element_bytes).sum::<usize>();
    }
    let reservation = heap::reserve_for_parsing(bytes).map_err(memory_error)?;
    let mut handler = handler();
    if let Some(outcome) = poll_once(&mut handler).await {
        return outcome;
    }
    drop(reservation);
    handler.await
}

/// Rejects a large GET response if there is no memory to hold it until it is sent.
pub(super) fn enforce_response_budget(
    mut reply: Reply,
    method: &Method,
    route: &Route,
) -> Result<Reply, CallError> {
    let bytes = reply.body().bytes().len();
    let is_large = method == Method::GET && bytes > heap::UNCHECKED_BYTES;
    if !is_large || route.operation.is_essential {
        return Ok(reply);
    }
    let mut unsent = UnsentResponseGuard::default();
    unsent.reserve_bytes(bytes)?;
    reply.body_mut().keep_until_sent(unsent);
    Ok(reply)
}
