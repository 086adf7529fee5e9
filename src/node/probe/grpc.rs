//! The gRPC health check: calls `grpc.health.v1.Health/Check` on a new connection.

use super::limits::{GRPC_MS, GRPC_RESPONSE_BYTES_MAX};
use super::peer::{ProbeSocket, classify_error, close_gracefully};
use bytes::Bytes;
use nacre_proto::standard::Message;
use nacre_proto::standard::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use nacre_runtime::executor::{connect, with_timeout};
use nacre_runtime::panic::isolate_future;
use nacre_shards::health::check::ProbeOutcome;
use nacre_transport::grpc::Status;
use nacre_transport::outbound::Socket;
use nacre_transport::outbound::grpc::{CallError, ClientOptions, call_once};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

const HEALTH_CHECK_PATH: &str = "/grpc.health.v1.Health/Check";

/// Checks one address. A panic fails only this check.
pub(super) async fn check_health(to: SocketAddr, service: &str) -> ProbeOutcome {
    // The timeout is inside the panic isolation, because dropping `h2`'s state could panic.
    let timed_call = with_timeout(Duration::from_millis(GRPC_MS), connect_and_call(to, service));
    match isolate_future("probe", timed_call).await {
        Ok(Some(Ok((outcome, peer)))) => {
            close_gracefully(&peer).await;
            outcome
        }
        Ok(Some(Err(error))) => classify_error(error),
        Ok(None) => ProbeOutcome::TimedOut,
        Err(_) => ProbeOutcome::Failed,
    }
}

async fn connect_and_call(
    to: SocketAddr,
    service: &str,
) -> io::Result<(ProbeOutcome, Rc<ProbeSocket>)> {
    let peer = Rc::new(connect(to).await?);
    // Disable Nagle's algorithm, because `h2` writes the preface and the request separately.
    peer.get_ref().set_nodelay(true)?;
    let socket = Socket::new(peer.clone()).with_read_limit(GRPC_RESPONSE_BYTES_MAX);
    let options = ClientOptions {
        is_tls: false,
        authority: &to.to_string(),
        user_agent: "nacre-health-check",
        response_bytes_max: GRPC_RESPONSE_BYTES_MAX,
        concurrent_calls: 1,
    };
    let request = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
    Ok((to_probe_outcome(call_once(socket, options, HEALTH_CHECK_PATH, &request).await), peer))
}

fn to_probe_outcome(response: Result<Bytes, CallError>) -> ProbeOutcome {
    const UNIMPLEMENTED: u8 = Status::Unimplemented as u8;
    match response.map(HealthCheckResponse::decode) {
        Ok(Ok(response)) if response.status() == ServingStatus::Serving => ProbeOutcome::Passed,
        // A plain HTTP 404 means that the server does not speak gRPC; treat it as UNIMPLEMENTED.
        Err(
            CallError::Status { code: UNIMPLEMENTED, .. }
            | CallError::HttpStatus { http_status: 404, has_grpc_status: false },
        ) => ProbeOutcome::Unimplemented,
        Ok(Ok(_)) | Err(CallError::Status { .. } | CallError::NoStatus) => ProbeOutcome::BadStatus,
        Ok(Err(_)) | Err(_) => ProbeOutcome::Failed,
    }
}

#[cfg(test)]
mod tests;
