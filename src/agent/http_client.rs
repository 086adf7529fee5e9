//! Runs the shared blocking HTTP client on another thread, for logins and health checks.

use crate::limits::RESPONSE_BYTES_MAX;
use crate::report::{Limit, Report};
use crate::{USER_AGENT_NAME, atomic};
use http::StatusCode;
use http::header::USER_AGENT;
use nacre_transport::outbound::TrustRoots;
use nacre_transport::outbound::http::{RequestError, read_body, single_use_agent};
use std::time::Duration;

/// Sends a POST request if there is a form, otherwise a GET request. `timeout` applies to each
/// phase of the request, so that the blocking thread ends; the caller limits the total time.
pub async fn request(
    url: String,
    trust: Option<&TrustRoots>,
    form: Option<[(&'static str, String); 2]>,
    timeout: Duration,
    report: &Report,
) -> Result<(StatusCode, Vec<u8>), RequestError> {
    let client = single_use_agent(trust, timeout, timeout);
    let exchange = move || {
        let response = match form {
            Some(form) => client.post(url).header(USER_AGENT, USER_AGENT_NAME).send_form(form),
            None => client.get(url).header(USER_AGENT, USER_AGENT_NAME).call(),
        };
        Ok(response.and_then(|it| Ok((it.status(), read_body(it, RESPONSE_BYTES_MAX as u64)?))))
    };
    let result = atomic::run_blocking(exchange).await.map_err(RequestError::Io)?;
    let result = result.map_err(|error| RequestError::new(error, timeout, timeout));
    if matches!(result, Err(RequestError::BodyTooLarge(_))) {
        report.count_limit(Limit::ResponseBytes);
    }
    result
}
