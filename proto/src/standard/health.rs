//! Messages of the standard gRPC health service, `grpc.health.v1`.

pub use crate::generated::grpc::health::v1::health_check_response::ServingStatus;
pub use crate::generated::grpc::health::v1::*;

/// Health check name: `NOT_SERVING` while this node lacks a quorum that other nodes may have.
pub const QUORUM_SERVICE: &str = "nacre.quorum";

impl HealthCheckResponse {
    pub fn new(status: ServingStatus) -> Self {
        Self { status: status as i32 }
    }
}
