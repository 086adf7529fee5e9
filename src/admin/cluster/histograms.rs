//! The latency histograms of this node: `/v3/admin/core/ops/histograms`.

use nacre_api::http_api::{Api, Outcome, response};
use nacre_node::audit;
use nacre_node::audit::action::{Action, Object, ServerAction};
use nacre_node::telemetry::histogram_log;
use nacre_runtime::executor::run_blocking;
use nacre_transport::http1::{StatusCode, reply};
use std::sync::Arc;

pub(super) async fn export_histograms(api: &Api) -> Outcome {
    let (metrics, epoch) = (Arc::clone(&api.info.metrics), api.clock);
    match run_blocking(move || histogram_log::export(&metrics, epoch)).await {
        Ok(log) => Ok(reply::text(StatusCode::OK, log)),
        Err(error) => {
            let message = format!("failed to encode the histograms: {error}");
            Ok(reply::text(StatusCode::INTERNAL_SERVER_ERROR, message))
        }
    }
}

pub(super) async fn reset_histograms(api: &Api) -> Outcome {
    audit::describe_change(Action::Server(ServerAction::ResetHistograms), Object::Histograms);
    let (metrics, epoch) = (Arc::clone(&api.info.metrics), api.clock);
    run_blocking(move || histogram_log::reset_histograms(&metrics, epoch)).await;
    Ok(response::ok_envelope(b"null"))
}
