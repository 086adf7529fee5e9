//! Serves the [requests](nacre_messages::requests) of nacre's own API.

use super::input::Input;
use super::operation::{HandlerResult, IntoOutcome};
use super::{Api, Outcome, request_budget};
use nacre_messages::requests::{ApiRequest, ServiceParams};
use nacre_runtime::heap;
use nacre_shards::message::call::RawName;

/// Parses the parameters of a request that its route has admitted.
pub async fn parse<R: ApiRequest>(api: &Api, input: &Input<'_>) -> HandlerResult<R> {
    // The request has a copy of each value.
    let bytes = input.form.iter().map(|(_, value)| value.len()).sum();
    let reservation = heap::reserve_for_parsing(bytes).map_err(request_budget::memory_error)?;
    let parsed = input.parameters();
    drop(reservation);

    if parsed.is_err()
        && let Some(check) = input.route.operation.prior_check
    {
        check(api, input).await?;
    }
    Ok(parsed?)
}

/// Compiles only if a handler returns the response that its request declares.
pub fn respond<R: ApiRequest>(
    response: HandlerResult<impl IntoOutcome<Data = R::Response>>,
    input: &Input<'_>,
) -> Outcome {
    response.into_outcome(input)
}

/// The name of a service, which is not validated yet.
pub fn raw_name(service: &ServiceParams) -> RawName {
    RawName {
        namespace: service.namespace_id.clone().unwrap_or_default(),
        group: service.group_name.clone().unwrap_or_default(),
        service: service.service_name.clone(),
    }
}
