//! The error of a typed call, as a gRPC status.

use nacre_proto::code::Code;
use nacre_proto::typed::status::encode_bad_request;
use nacre_shards::auth::Denial;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::grpc::Status;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RpcError {
    pub status: Status,
    pub text: String,
    /// An encoded `google.rpc.Status`; empty if there are no details.
    pub details: Vec<u8>,
}

/// Nacos' parameter names in error messages, and the fields they come from.
const FIELDS: &[(&str, &str)] = &[
    ("namespaceId/tenant", "namespace"),
    ("namespaceId", "namespace"),
    ("tenant", "namespace"),
    ("serviceName", "service.name"),
    ("dataId", "key.data_id"),
    ("group", "group"),
    ("cluster", "instance.cluster"),
    ("clusterName", "instance.cluster"),
    ("ip", "instance.ip"),
    ("port", "instance.port"),
    ("Metadata", "instance.metadata"),
    ("content", "content"),
];

impl RpcError {
    pub fn new(status: Status, text: impl Into<String>) -> Self {
        Self { status, text: text.into(), details: Vec::new() }
    }

    /// Creates the error for an invalid field value. `field` is empty if the field is unknown.
    pub fn invalid(field: &str, text: impl Into<String>) -> Self {
        let (status, text) = (Status::InvalidArgument, text.into());
        let details = match field {
            "" => Vec::new(),
            field => encode_bad_request(status as i32, field, &text),
        };
        Self { status, text, details }
    }
}

/// The field that a Nacos error message refers to: `Param 'ip' is illegal, …`.
fn field_from_message(text: &str) -> &'static str {
    let name = text.split('\'').nth(1).unwrap_or_default();
    FIELDS.iter().find(|(param, _)| *param == name).map_or("", |(_, field)| field)
}

impl From<CallError> for RpcError {
    fn from(rejection: CallError) -> Self {
        let text = rejection.text.into_owned();
        match rejection.reason {
            _ if rejection.code == Code::ResourceConflict => Self::new(Status::Aborted, text),
            ErrorKind::Invalid => Self::invalid(field_from_message(&text), text),
            ErrorKind::Forbidden => Self::new(Status::PermissionDenied, text),
            ErrorKind::NotFound => Self::new(Status::NotFound, text),
            ErrorKind::Conflict => Self::new(Status::Aborted, text),
            ErrorKind::TooLarge => Self::new(Status::ResourceExhausted, text),
            ErrorKind::Busy => Self::new(Status::Unavailable, text),
            _ => Self::new(Status::Internal, text),
        }
    }
}

impl From<Denial> for RpcError {
    fn from(denial: Denial) -> Self {
        let status = match denial {
            Denial::Forbidden | Denial::PolicyDenied => Status::PermissionDenied,
            Denial::Throttled => Status::ResourceExhausted,
            Denial::Busy
            | Denial::LdapUnreachable
            | Denial::IdpUnreachable
            | Denial::Starting
            | Denial::NoSigningKey
            | Denial::PolicyUnavailable
            | Denial::PolicyBusy => Status::Unavailable,
            Denial::BadCredentials
            | Denial::LoginIncomplete
            | Denial::InvalidToken
            | Denial::BadAlgorithm
            | Denial::Expired
            | Denial::Revoked => Status::Unauthenticated,
        };
        Self::new(status, denial.text())
    }
}
