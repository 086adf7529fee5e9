//! A client of Prometheus' query API, for the metric conditions of rollouts.
//!
//! Only the administrator sets the URL. Each query runs on a thread of its own, and is limited in
//! time, in the size of its response, and in number.

use super::webhook::{AddressError, WebhookAddress};
use crate::telemetry::counter::Counter;
use crate::telemetry::metrics::CoreMetricsHandle;
use nacre_runtime::executor::run_on_new_thread;
use nacre_runtime::panic;
use nacre_transport::outbound::TrustRoots;
use nacre_transport::outbound::http::{self, RequestError};
use serde::Deserialize;
use serde_json::Value;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// The timeout of a query. Prometheus gets it as well, so that it stops evaluating.
const TIMEOUT: Duration = Duration::from_secs(5);

const RESPONSE_BYTES_MAX: u64 = 1 << 20;

/// The most characters of Prometheus' error message that are shown.
const ERROR_CHARS_MAX: usize = 300;

/// The most concurrent queries of a node, by [`QueryPurpose`].
const QUERIES_MAX: [usize; 2] = [16, 2];

static QUERIES: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];

/// Each purpose has its own limit, so that users who save drafts cannot starve the gates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryPurpose {
    Gate = 0,
    Check = 1,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The query is wrong, so repeating it cannot help.
    #[error("{0}")]
    Invalid(String),
    #[error("Prometheus is unavailable: {0}")]
    Unavailable(String),
    #[error("too many queries are in progress")]
    Busy,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Prometheus {
    address: WebhookAddress,
    /// The value of the `Authorization` header.
    authorization: Option<String>,
}

impl fmt::Debug for Prometheus {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Prometheus({})", self.address.authority())
    }
}

/// One of the limited queries, until it is dropped.
struct Permit(QueryPurpose);

impl Permit {
    fn acquire(purpose: QueryPurpose) -> Option<Self> {
        let permit = Self(purpose);
        let running = QUERIES[purpose as usize].fetch_add(1, Relaxed);
        (running < QUERIES_MAX[purpose as usize]).then_some(permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        QUERIES[self.0 as usize].fetch_sub(1, Relaxed);
    }
}

impl Prometheus {
    /// `url` is the server's base URL, such as `http://prometheus:9090`. `trust` loads the trust
    /// roots, and is called only for HTTPS.
    pub fn new(
        url: &str,
        authorization: Option<String>,
        trust: impl FnOnce() -> Option<TrustRoots>,
    ) -> Result<Self, AddressError> {
        let (base, parameters) = url.split_at(url.find('?').unwrap_or(url.len()));
        let base = base.trim_end_matches('/').trim_end_matches("/api/v1/query");
        let address = WebhookAddress::parse(&format!("{base}/api/v1/query{parameters}"), trust)?;
        Ok(Self { address, authorization })
    }

    /// Evaluates an instant query, and returns the value of each sample.
    pub async fn query(
        &self,
        query: String,
        purpose: QueryPurpose,
        metrics: &CoreMetricsHandle,
    ) -> Result<Vec<f64>, QueryError> {
        let Some(permit) = Permit::acquire(purpose) else {
            metrics.inc(Counter::LimitMetricQueries);
            return Err(QueryError::Busy);
        };

        let server = self.clone();
        let finished = run_on_new_thread("prometheus", move || {
            let _permit = permit;
            panic::isolate("prometheus", || server.send(&query))
        });
        finished.await.map_err(unavailable)?.map_err(unavailable)?
    }

    fn send(&self, query: &str) -> Result<Vec<f64>, QueryError> {
        let agent = http::single_use_agent(self.address.trust(), TIMEOUT, TIMEOUT);
        let mut request = agent.post(self.address.url());
        if let Some(authorization) = &self.authorization {
            request = request.header("authorization", authorization.as_bytes());
        }

        let failed = |error| unavailable(RequestError::new(error, TIMEOUT, TIMEOUT));
        let timeout = format!("{}s", TIMEOUT.as_secs());
        let response =
            request.send_form([("query", query), ("timeout", &timeout)]).map_err(failed)?;
        let status = response.status().as_u16();
        parse_response(status, &http::read_body(response, RESPONSE_BYTES_MAX).map_err(failed)?)
    }
}

fn unavailable(reason: impl fmt::Display) -> QueryError {
    QueryError::Unavailable(reason.to_string())
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    data: Option<Data>,
    #[serde(default)]
    error_type: String,
    #[serde(default)]
    error: String,
    /// Thanos and remote reads report a partial result here.
    #[serde(default)]
    warnings: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Data {
    result_type: String,
    result: Value,
}

fn parse_response(status: u16, body: &[u8]) -> Result<Vec<f64>, QueryError> {
    let shorten = |text: &str| text.chars().take(ERROR_CHARS_MAX).collect::<String>();
    let unexpected = || unavailable(format_args!("unexpected response with HTTP status {status}"));
    let response: Response = serde_json::from_slice(body).map_err(|_| unexpected())?;

    let data = match (response.data, status) {
        _ if response.error_type == "bad_data" => {
            return Err(QueryError::Invalid(shorten(&response.error)));
        }
        _ if !response.error.is_empty() => return Err(unavailable(shorten(&response.error))),
        (Some(data), 200) => data,
        _ => return Err(unexpected()),
    };
    if let Some(warning) = response.warnings.iter().find(|it| !it.starts_with("PromQL info")) {
        return Err(unavailable(shorten(warning)));
    }

    let number = |sample: &Value| sample.get(1)?.as_str()?.parse::<f64>().ok();
    let values = match (&*data.result_type, &data.result) {
        ("scalar", sample) => number(sample).map(|value| vec![value]),
        ("vector", Value::Array(all)) => all.iter().map(|it| number(&it["value"])).collect(),
        _ => None,
    };
    values.ok_or_else(|| {
        QueryError::Invalid("expected a scalar or an instant vector of numbers".into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(status: u16, body: &str) -> Result<Vec<f64>, QueryError> {
        parse_response(status, body.as_bytes())
    }

    #[test]
    fn vectors_and_scalars_have_values() {
        let vector = r#"{"data":{"resultType":"vector","result":[{"value":[1,"0.5"]},{"value":[1,"+Inf"]}]}}"#;
        assert_eq!(parse(200, vector), Ok(vec![0.5, f64::INFINITY]));
        assert_eq!(
            parse(200, r#"{"data":{"resultType":"scalar","result":[1,"2"]}}"#),
            Ok(vec![2.0])
        );
    }

    #[test]
    fn errors_and_partial_results_have_none() {
        let partial =
            r#"{"warnings":["a store is down"],"data":{"resultType":"scalar","result":[1,"0"]}}"#;
        for (status, body) in
            [(200, partial), (200, "<html>"), (401, "{}"), (503, r#"{"error":"x"}"#)]
        {
            assert!(matches!(parse(status, body), Err(QueryError::Unavailable(_))), "{body}");
        }

        let matrix = r#"{"data":{"resultType":"matrix","result":[]}}"#;
        for (status, body) in [(200, matrix), (400, r#"{"errorType":"bad_data","error":"x"}"#)] {
            assert!(matches!(parse(status, body), Err(QueryError::Invalid(_))), "{body}");
        }
    }

    #[test]
    fn checks_of_drafts_cannot_use_the_queries_of_gates() {
        let held: Vec<_> = (0..5).filter_map(|_| Permit::acquire(QueryPurpose::Check)).collect();
        assert_eq!(held.len(), QUERIES_MAX[QueryPurpose::Check as usize]);
        assert!(Permit::acquire(QueryPurpose::Gate).is_some());

        drop(held);
        assert!(Permit::acquire(QueryPurpose::Check).is_some());
    }
}
