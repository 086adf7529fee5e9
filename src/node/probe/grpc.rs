//! One `grpc.health.v1.Health/Check` on a connection of its own. No I/O.

use super::limits::GRPC_ANSWER_BYTES_MAX;
use super::peer::Conversation;
use nacre_proto::standard::Message;
use nacre_proto::standard::health::{HealthCheckRequest, HealthCheckResponse, ServingStatus};
use nacre_shards::health::check::Outcome;
use nacre_transport::grpc::Status;
use nacre_transport::grpc::client::{Answer, CallOptions, Client};
use std::net::SocketAddr;

/// A call under way.
pub(super) struct Call {
    client: Client,
    /// All bytes so far.
    read: usize,
}

impl Call {
    /// Appends the bytes of the whole request to `out`.
    pub fn new(to: SocketAddr, service: &str, out: &mut Vec<u8>) -> Self {
        let options = CallOptions {
            scheme: "http",
            authority: to.to_string().into(),
            agent: "nacre-health-check",
            answer_bytes_max: GRPC_ANSWER_BYTES_MAX,
        };
        let mut client = Client::new(options, out);
        let message = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
        client.call("/grpc.health.v1.Health/Check", &message, out);
        Self { client, read: 0 }
    }
}

impl Conversation for Call {
    fn take(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Option<Outcome> {
        self.read += bytes.len();
        let mut done = Vec::new();
        let received = self.client.receive(bytes, out, &mut done);
        match done.first() {
            Some((_, answer)) => Some(judge(answer)),
            None if received.is_err() || self.read > GRPC_ANSWER_BYTES_MAX => Some(Outcome::Broken),
            None => None,
        }
    }
}

fn judge(answer: &Answer) -> Outcome {
    const UNIMPLEMENTED: u8 = Status::Unimplemented as u8;
    const OK: u8 = Status::Ok as u8;
    match (answer.http_status, answer.status) {
        // A server without gRPC has no health service either.
        (Some(200), Some(UNIMPLEMENTED)) | (Some(404), None) => Outcome::Unimplemented,
        (Some(200), Some(OK)) => match answer.message().map(HealthCheckResponse::decode) {
            Some(Ok(message)) if message.status == ServingStatus::Serving as i32 => Outcome::Passed,
            Some(Ok(_)) => Outcome::Wrong,
            _ => Outcome::Broken,
        },
        (Some(200), _) => Outcome::Wrong,
        _ => Outcome::Broken,
    }
}

#[cfg(test)]
mod tests;
