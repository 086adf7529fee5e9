//! The latency histograms of this node: `/v3/admin/core/ops/histograms`.

use super::config::Op;
use super::route::Route;
use super::{Api, Endpoint, Outcome, response};
use nacre_node::audit;
use nacre_node::telemetry::histogram::{HttpRequest, Series};
use nacre_node::telemetry::histogram_log;
use nacre_runtime::executor::run_blocking;
use nacre_transport::http1::{StatusCode, reply};
use std::sync::Arc;

/// The histogram of a route. Only the requests of clients have one: a histogram for every route
/// would take megabytes per core.
pub(super) fn series(route: &Route) -> Option<Series> {
    Some(Series::Http(match route.endpoint {
        Endpoint::InstanceRegister | Endpoint::InstanceClient => HttpRequest::Register,
        Endpoint::InstanceDeregister => HttpRequest::Deregister,
        Endpoint::InstanceBeat => HttpRequest::Heartbeat,
        Endpoint::InstanceList | Endpoint::HostList => HttpRequest::InstanceList,
        Endpoint::Config(Op::Get | Op::Content | Op::ClientQuery) => HttpRequest::ConfigQuery,
        Endpoint::Config(Op::Post | Op::Publish) => HttpRequest::ConfigPublish,
        _ => return None,
    }))
}

pub(super) async fn export(api: &Api) -> Outcome {
    let (metrics, epoch) = (Arc::clone(&api.facts.metrics), api.counted.1);
    match run_blocking(move || histogram_log::export(&metrics, epoch)).await {
        Ok(log) => Ok(reply::text(StatusCode::OK, log)),
        Err(error) => {
            let message = format!("failed to encode the histograms: {error}");
            Ok(reply::text(StatusCode::INTERNAL_SERVER_ERROR, message))
        }
    }
}

pub(super) async fn reset(api: &Api) -> Outcome {
    audit::describe("histograms.reset", "histograms".to_owned(), String::new());
    let (metrics, epoch) = (Arc::clone(&api.facts.metrics), api.counted.1);
    run_blocking(move || histogram_log::reset(&metrics, epoch)).await;
    Ok(response::result(b"null"))
}
