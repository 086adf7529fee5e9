//! Details of a failed call, in the form that gRPC clients of every language can read:
//! `google.rpc.Status` in the trailer `grpc-status-details-bin`.

use crate::generated::external::common::{Any, DetailedStatus};
use crate::generated::google::rpc::BadRequest;
use crate::generated::google::rpc::bad_request::FieldViolation;
use prost::Message;

/// Encodes a gRPC status with a `google.rpc.BadRequest` detail that names the invalid field.
pub fn encode_bad_request(code: i32, field: &str, text: &str) -> Vec<u8> {
    let violation = FieldViolation { field: field.to_owned(), description: text.to_owned() };
    let bad = BadRequest { field_violations: vec![violation] };
    let details = vec![Any::pack("google.rpc.BadRequest", &bad)];
    DetailedStatus { code, message: text.to_owned(), details }.encode_to_vec()
}
