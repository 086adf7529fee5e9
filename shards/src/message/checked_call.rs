use crate::auth::private::HiddenItems;
use crate::durable::naming::EditMode;
use crate::key::ServiceKey;
use crate::message::call::{CaseSensitivity, ExistenceCheck, Poller, RawName};
use crate::message::waiter::Purpose;
use crate::naming::host::{Edit, HeartbeatTimes, Host};
use crate::naming::services::ServiceSettings;
use crate::naming::view::Filter;
use bytes::Bytes;

/// A validated call, as sent to the core that owns the service or the namespace's directory.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckedCall {
    Register {
        service: ServiceKey,
        host: Host,
        timeouts: HeartbeatTimes,
    },
    /// Proposes a command to the Raft log if its precondition holds on the owner core.
    ProposeIf {
        service: ServiceKey,
        check: Precondition,
        approved: ApprovedCommand,
    },
    Deregister {
        service: ServiceKey,
        address: InstanceAddr,
    },
    DeregisterMirror {
        service: ServiceKey,
        address: InstanceAddr,
    },
    Edit {
        service: ServiceKey,
        address: InstanceAddr,
        edit: Edit,
        mode: EditMode,
    },
    EditMany {
        service: ServiceKey,
        instances: Vec<InstanceAddr>,
        edit: Edit,
        mode: EditMode,
    },
    InstanceRefs {
        service: ServiceKey,
        addresses: Vec<InstanceAddr>,
        ephemeral: Option<bool>,
    },
    SetHealth {
        service: ServiceKey,
        address: InstanceAddr,
        healthy: bool,
    },
    GetInstance {
        service: ServiceKey,
        address: InstanceAddr,
    },
    Heartbeat {
        service: ServiceKey,
        address: InstanceAddr,
        register: Option<(Host, HeartbeatTimes)>,
    },
    List {
        service: ServiceKey,
        filter: Filter,
        needs: ExistenceCheck,
        poller: Option<Poller>,
    },
    Sources {
        service: ServiceKey,
    },
    Names {
        namespace: Box<str>,
        group: Box<str>,
        page_no: i64,
        page_size: i64,
        hidden: Option<HiddenItems>,
    },
    Search {
        namespace: Box<str>,
        name: RawName,
        case: CaseSensitivity,
        page_no: i64,
        page_size: i64,
    },
    FindByLabels {
        namespace: Box<str>,
        name: RawName,
    },
    Create {
        service: ServiceKey,
        settings: ServiceSettings,
        persistent: bool,
    },
    KeepPersistent {
        service: ServiceKey,
    },
    Delete {
        service: ServiceKey,
    },
    Service {
        service: ServiceKey,
        with_instances: bool,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct InstanceAddr {
    pub ip: Box<str>,
    pub port: i32,
    pub cluster: Box<str>,
}

impl CheckedCall {
    /// The target service; `None` for calls to a namespace's directory core.
    pub fn service(&self) -> Option<&ServiceKey> {
        match self {
            CheckedCall::Names { .. }
            | CheckedCall::Search { .. }
            | CheckedCall::FindByLabels { .. } => None,
            CheckedCall::Register { service, .. }
            | CheckedCall::ProposeIf { service, .. }
            | CheckedCall::EditMany { service, .. }
            | CheckedCall::InstanceRefs { service, .. }
            | CheckedCall::SetHealth { service, .. }
            | CheckedCall::Deregister { service, .. }
            | CheckedCall::DeregisterMirror { service, .. }
            | CheckedCall::Edit { service, .. }
            | CheckedCall::GetInstance { service, .. }
            | CheckedCall::Heartbeat { service, .. }
            | CheckedCall::List { service, .. }
            | CheckedCall::Create { service, .. }
            | CheckedCall::KeepPersistent { service }
            | CheckedCall::Delete { service }
            | CheckedCall::Sources { service }
            | CheckedCall::Service { service, .. } => Some(service),
        }
    }
}

/// A Raft command for the owner core to approve, and the type of response to send once it commits.
#[derive(Debug, Clone, PartialEq)]
pub struct ApprovedCommand {
    pub purpose: Purpose,
    pub command: Bytes,
}

/// A condition for proposing a command. The owner core checks it, as only it knows the publishers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Precondition {
    Nothing,
    /// The service must have no ephemeral instances until the command completes.
    Persistent,
    /// The service exists: it has ephemeral instances or replicated state.
    Exists,
}
