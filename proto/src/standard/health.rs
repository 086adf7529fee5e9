//! Messages of the standard gRPC health service, `grpc.health.v1`.

pub use crate::generated::grpc::health::v1::health_check_response::ServingStatus;
pub use crate::generated::grpc::health::v1::*;

impl HealthCheckResponse {
    pub fn new(status: ServingStatus) -> Self {
        Self { status: status as i32 }
    }
}
