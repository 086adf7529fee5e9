//! Results of calls. Each API writes them in its own format.

use crate::budget::BudgetRejection;
use crate::durable::answer::CommitError;
use crate::durable::query::StateReply;
use crate::key::{NameError, ServiceKey};
use crate::message::checked_call::{ApprovedCommand, InstanceAddr};
use crate::message::inspection::InspectionReply;
use crate::naming::detail::ServiceDetail;
use crate::naming::host::Host;
use crate::naming::linked::ServiceSources;
use crate::naming::name_page::NamePage;
use crate::naming::view::{Filter, View};
use crate::{distro, message};
use bytes::Bytes;
use nacre_proto::code::Code;
use std::borrow::Cow;
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq)]
pub enum CallResult {
    Done,
    /// The result of `Call::Reset`: the number of clients that were chosen.
    Redirected {
        count: u64,
    },
    /// The result of `Call::List`: the service's state, and which instances the caller sees.
    Instances {
        view: Arc<View>,
        filter: Box<Filter>,
    },
    Instance {
        service: ServiceKey,
        host: Box<Host>,
    },
    Service(Box<ServiceDetail>),
    Sources(Box<ServiceSources>),
    /// The result of `Call::Watch`.
    View(Arc<View>),
    /// The result of `Call::Names`.
    Names(Arc<NamePage>),
    Services {
        count: usize,
        services: Vec<ServiceKey>,
    },
    /// The heartbeat's instance is known. The client sends its next heartbeat after `interval_ms`.
    Heartbeat {
        interval_ms: u32,
    },
    /// A heartbeat of an unknown instance, without the instance's data: the client must register.
    UnknownInstance,
    /// The instances found, each with whether it is ephemeral.
    InstanceRefs(Vec<(InstanceAddr, bool)>),
    /// An owner core's internal reply: the command passed its checks and must be proposed to Raft.
    Approved(ApprovedCommand),
    /// An encoded gRPC response, for calls that gRPC and HTTP share.
    Body(crate::message::body::Body),
    /// The configs that changed since a long poll began; empty if it timed out.
    Changed(Vec<message::config::ChangedConfig>),
    /// The metrics that clients of one core reported, each as a JSON document.
    Metrics {
        responses: Vec<Bytes>,
        /// Whether a client was not queried, or its response was late or too large.
        is_partial: bool,
    },
    StateReply(Box<StateReply>),
    Lock(Box<message::lock::LockReply>),
    Proposed(Result<crate::durable::answer::CommandReply, CommitError>),
    InspectionReply(Box<InspectionReply>),
    Distro(Box<distro::Reply>),
    Rejected(CallError),
}

/// The kind of a rejection. Each API has its own error for it.
///
/// The discriminants are the HTTP statuses that Nacos uses, and are sent between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub enum ErrorKind {
    Invalid = 400,
    Forbidden = 403,
    NotFound = 404,
    NoSuchOperation = 405,
    /// The resource exists already, or has changed meanwhile.
    Conflict = 409,
    TooLarge = 413,
    Failed = 500,
    NotImplemented = 501,
    /// A limit is reached, or the node cannot serve yet. A later attempt may succeed.
    Busy = 503,
}

impl ErrorKind {
    const ALL: [Self; 9] = [
        Self::Invalid,
        Self::Forbidden,
        Self::NotFound,
        Self::NoSuchOperation,
        Self::Conflict,
        Self::TooLarge,
        Self::Failed,
        Self::NotImplemented,
        Self::Busy,
    ];

    pub fn http_status(self) -> u16 {
        self as u16
    }

    /// Converts an HTTP status. An unknown one becomes [`ErrorKind::Failed`].
    pub fn from_http_status(number: u16) -> Self {
        Self::ALL.into_iter().find(|reason| reason.http_status() == number).unwrap_or(Self::Failed)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct CallError {
    pub reason: ErrorKind,
    /// The `code` field of the JSON response, in the API versions that have one.
    pub code: Code,
    pub text: Cow<'static, str>,
    /// True for parameter check errors, which are plain text in every API version.
    pub is_plain_text: bool,
    pub cause: Option<UnavailableCause>,
}

/// The reason the replicated store did not execute a call, for callers that retry or explain it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnavailableCause {
    Write(CommitError),
    /// No quorum has confirmed that this node is up to date.
    UnconfirmedRead,
}

impl CallError {
    pub fn new(reason: ErrorKind, code: Code, text: impl Into<Cow<'static, str>>) -> Self {
        Self { reason, code, text: text.into(), is_plain_text: false, cause: None }
    }

    /// Creates the error for a request that fails the handler's own validation.
    pub fn invalid(text: impl Into<Cow<'static, str>>) -> Self {
        Self::new(ErrorKind::Invalid, Code::ParameterValidateError, text)
    }

    pub fn invalid_plain(text: String) -> Self {
        Self { is_plain_text: true, ..Self::invalid(text) }
    }

    /// Creates the 503 error for a reached limit or a full queue between cores.
    pub fn busy(text: &'static str) -> Self {
        Self::new(ErrorKind::Busy, Code::OverThreshold, text)
    }
}

impl From<NameError> for CallError {
    fn from(_: NameError) -> Self {
        Self::invalid(NameError::MESSAGE)
    }
}

impl From<CommitError> for CallError {
    fn from(error: CommitError) -> Self {
        if error == CommitError::TooLarge {
            return Self::new(ErrorKind::TooLarge, Code::ParameterValidateError, error.message());
        }
        Self { cause: Some(UnavailableCause::Write(error)), ..Self::busy(error.message()) }
    }
}

impl From<BudgetRejection> for CallError {
    fn from(rejection: BudgetRejection) -> Self {
        Self::busy(rejection.message())
    }
}
