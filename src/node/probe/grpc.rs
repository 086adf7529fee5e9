//! One `grpc.health.v1.Health/Check` on a new connection.

use super::limits::{GRPC_ANSWER_BYTES_MAX, GRPC_MS};
use super::peer::{Peer, leave, of_error};
use bytes::Bytes;
use nacre_proto::standard::Message;
use nacre_proto::standard::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use nacre_runtime::executor::{connect, within};
use nacre_runtime::panic::isolate_future;
use nacre_shards::health::check::Outcome;
use nacre_transport::grpc::Status;
use nacre_transport::outbound::Socket;
use nacre_transport::outbound::grpc::{CallError, Options, call_once};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

const CHECK: &str = "/grpc.health.v1.Health/Check";

/// Checks one address. A panic fails only this check.
pub(super) async fn check(to: SocketAddr, service: &str) -> Outcome {
    // The timeout is inside the isolation, because it drops the state of `h2`.
    let call = within(Duration::from_millis(GRPC_MS), call(to, service));
    match isolate_future("probe", call).await {
        Ok(Some(Ok((outcome, peer)))) => {
            leave(&peer).await;
            outcome
        }
        Ok(Some(Err(error))) => of_error(error),
        Ok(None) => Outcome::TimedOut,
        Err(_) => Outcome::Broken,
    }
}

async fn call(to: SocketAddr, service: &str) -> io::Result<(Outcome, Rc<Peer>)> {
    let peer = Rc::new(connect(to).await?);
    // `h2` writes the preface and the request separately.
    peer.get_ref().set_nodelay(true)?;
    let socket = Socket::new(peer.clone()).with_read_limit(GRPC_ANSWER_BYTES_MAX);
    let options = Options {
        is_tls: false,
        authority: &to.to_string(),
        user_agent: "nacre-health-check",
        response_bytes_max: GRPC_ANSWER_BYTES_MAX,
        concurrent_calls: 1,
    };
    let request = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
    Ok((outcome(call_once(socket, options, CHECK, &request).await), peer))
}

fn outcome(response: Result<Bytes, CallError>) -> Outcome {
    const UNIMPLEMENTED: u8 = Status::Unimplemented as u8;
    match response.map(HealthCheckResponse::decode) {
        Ok(Ok(response)) if response.status() == ServingStatus::Serving => Outcome::Passed,
        // A server without gRPC has no health service either.
        Err(
            CallError::Status { code: UNIMPLEMENTED, .. }
            | CallError::HttpStatus { http_status: 404, has_grpc_status: false },
        ) => Outcome::Unimplemented,
        Ok(Ok(_)) | Err(CallError::Status { .. } | CallError::NoStatus) => Outcome::Wrong,
        Ok(Err(_)) | Err(_) => Outcome::Broken,
    }
}

#[cfg(test)]
mod tests;
