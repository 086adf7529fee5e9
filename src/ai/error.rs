//! The error of a registry request, with its HTTP and gRPC codes.

use nacre_node::jobs::JobError;
use nacre_proto::code::Code;
use nacre_shards::auth::Denial;
use nacre_shards::message::result::{CallError, ErrorKind};

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The HTTP status, and the `errorCode` on gRPC.
    pub reason: ErrorKind,
    pub code: Code,
    pub message: String,
    is_not_modified: bool,
}

impl Error {
    fn new(reason: ErrorKind, code: Code, message: impl Into<String>) -> Self {
        Self { reason, code, message: message.into(), is_not_modified: false }
    }

    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Invalid, Code::ParameterValidateError, message)
    }

    pub fn required(parameter: impl Into<String>) -> Self {
        let message = format!("Required parameter '{}' is not present", parameter.into());
        Self::new(ErrorKind::Invalid, Code::ParameterMissing, message)
    }

    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::NotFound, Code::ResourceNotFound, message)
    }

    pub fn conflict(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Conflict, Code::ResourceConflict, message)
    }

    pub fn forbidden(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Forbidden, Code::AccessDenied, message)
    }

    pub fn too_large(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::TooLarge, Code::ParameterValidateError, message)
    }

    pub fn busy(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Busy, Code::OverThreshold, message)
    }

    pub fn unsupported(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::NotImplemented, Code::ApiFunctionDisabled, message)
    }

    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Failed, Code::ServerError, message)
    }

    /// Signals that the client's copy is current. Nacos' gRPC API reports this as an error.
    pub fn not_modified() -> Self {
        Self { is_not_modified: true, ..Self::invalid("not modified") }
    }

    pub fn with_code(self, code: Code) -> Self {
        Self { code, ..self }
    }

    pub fn with_message(self, message: String) -> Self {
        Self { message, ..self }
    }

    pub fn is_conflict(&self) -> bool {
        self.reason == ErrorKind::Conflict
    }

    pub fn is_busy(&self) -> bool {
        self.reason == ErrorKind::Busy
    }

    pub fn status(&self) -> u16 {
        if self.is_not_modified { 304 } else { self.reason.http_status() }
    }
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        Self::new(error.reason, error.code, error.text)
    }
}

impl From<JobError> for Error {
    fn from(error: JobError) -> Self {
        CallError::from(error).into()
    }
}

impl From<Denial> for Error {
    fn from(denial: Denial) -> Self {
        match denial.status() {
            503 => Self::busy(denial.text()),
            _ => Self::forbidden(denial.text()),
        }
    }
}
