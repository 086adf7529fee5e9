//! Why a mirror cannot read its origin.

use nacre_messages::reasons::{Reason, ReasonCode};
use nacre_transport::grpc::Status;
use nacre_transport::outbound::grpc::CallError;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MirrorError {
    /// The server cannot be reached.
    #[error("{0:.400}")]
    Unavailable(String),
    /// The node responds that it cannot serve now, for example without a quorum.
    #[error("{0:.400}")]
    NotReady(String),
    #[error("the origin rejected the token: {0:.400}")]
    Denied(String),
    /// The exports exceed a limit or a quota.
    #[error("{0:.400}")]
    TooLarge(String),
    /// The origin sent something invalid, or a digest did not match.
    #[error("invalid response: {0:.400}")]
    Protocol(String),
}

impl MirrorError {
    /// Describes the error together with the server that caused it.
    pub fn to_reason(&self, server: &str) -> Reason {
        let code = match self {
            Self::Unavailable(_) => ReasonCode::OriginUnavailable,
            Self::NotReady(_) => ReasonCode::OriginNotReady,
            Self::Denied(_) => ReasonCode::OriginDenied,
            Self::TooLarge(_) => ReasonCode::OriginTooLarge,
            Self::Protocol(_) => ReasonCode::OriginInvalid,
        };
        Reason::new(code, format!("{server}: {self}"))
            .with_argument("server", &server)
            .with_argument("error", self)
    }
}

impl From<CallError> for MirrorError {
    fn from(error: CallError) -> Self {
        let CallError::Status { code, message } = error else {
            return match error {
                CallError::TooLarge(_) => Self::TooLarge(error.to_string()),
                CallError::Io(_) | CallError::Http2(_) => {
                    Self::Unavailable(format!("the connection ended ({error})"))
                }
                _ => Self::Unavailable(error.to_string()),
            };
        };

        let is = |status: Status| code == status as u8;
        if is(Status::Unauthenticated) || is(Status::PermissionDenied) {
            Self::Denied(message)
        } else if is(Status::ResourceExhausted) {
            Self::TooLarge(message)
        } else if is(Status::Unavailable) {
            Self::NotReady(message)
        } else if is(Status::Unimplemented) {
            Self::Unavailable("the server does not support sites: expected nacre 0.3".to_owned())
        } else {
            Self::Unavailable(message)
        }
    }
}
