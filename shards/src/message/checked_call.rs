//! Validated calls, as sent to the core that holds their data.

use crate::durable::naming::Mode;
use crate::key::ServiceKey;
use crate::message::call::{Case, Name, Needs, Poller};
use crate::message::waiter::Purpose;
use crate::naming::host::{Beats, Edit, Host};
use crate::naming::services::ServiceSettings;
use crate::naming::view::Filter;
use bytes::Bytes;

/// A checked call, as sent to the owner core or the directory core.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckedCall {
    Register {
        service: ServiceKey,
        host: Host,
        beats: Beats,
    },
    /// Check a command against what clients publish. If it passes, it is proposed to the Raft log.
    Approve {
        service: ServiceKey,
        check: Check,
        approved: Approved,
    },
    Deregister {
        service: ServiceKey,
        address: Place,
    },
    Edit {
        service: ServiceKey,
        address: Place,
        edit: Edit,
        mode: Mode,
    },
    EditMany {
        service: ServiceKey,
        places: Vec<Place>,
        edit: Edit,
        mode: Mode,
    },
    InstanceRefs {
        service: ServiceKey,
        wanted: Vec<Place>,
        ephemeral: Option<bool>,
    },
    SetHealth {
        service: ServiceKey,
        address: Place,
        healthy: bool,
    },
    Detail {
        service: ServiceKey,
        address: Place,
    },
    Beat {
        service: ServiceKey,
        address: Place,
        register: Option<(Host, Beats)>,
    },
    List {
        service: ServiceKey,
        filter: Filter,
        needs: Needs,
        poller: Option<Poller>,
    },
    Names {
        namespace: Box<str>,
        group: Box<str>,
        page_no: i64,
        page_size: i64,
    },
    Search {
        namespace: Box<str>,
        name: Name,
        case: Case,
        page_no: i64,
        page_size: i64,
    },
    Alike {
        namespace: Box<str>,
        name: Name,
    },
    Create {
        service: ServiceKey,
        settings: ServiceSettings,
        persistent: bool,
    },
    Delete {
        service: ServiceKey,
    },
    Service {
        service: ServiceKey,
        with_instances: bool,
    },
}

/// A checked address.
#[derive(Debug, Clone, PartialEq)]
pub struct Place {
    pub ip: Box<str>,
    pub port: i32,
    pub cluster: Box<str>,
}

impl CheckedCall {
    /// The service it is about; `None` if it is for a namespace's directory core.
    pub fn service(&self) -> Option<&ServiceKey> {
        match self {
            CheckedCall::Names { .. } | CheckedCall::Search { .. } | CheckedCall::Alike { .. } => {
                None
            }
            CheckedCall::Register { service, .. }
            | CheckedCall::Approve { service, .. }
            | CheckedCall::EditMany { service, .. }
            | CheckedCall::InstanceRefs { service, .. }
            | CheckedCall::SetHealth { service, .. }
            | CheckedCall::Deregister { service, .. }
            | CheckedCall::Edit { service, .. }
            | CheckedCall::Detail { service, .. }
            | CheckedCall::Beat { service, .. }
            | CheckedCall::List { service, .. }
            | CheckedCall::Create { service, .. }
            | CheckedCall::Delete { service }
            | CheckedCall::Service { service, .. } => Some(service),
        }
    }
}

/// A command that passed the owner core's checks, and the type of response to send when it is done.
#[derive(Debug, Clone, PartialEq)]
pub struct Approved {
    pub purpose: Purpose,
    pub command: Bytes,
}

/// What the owner core checks before a command is proposed. Only it knows what clients publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    Nothing,
    /// No client publishes the service. Until the command is decided, clients may not either.
    Persistent,
    /// The service exists, through clients or the Raft log.
    Known,
}
