//! API calls to a shard, as received and not yet validated.

use crate::auth::Subject;
use crate::auth::private::HiddenItems;
use crate::durable::naming::EditMode;
use crate::durable::query::StateQuery;
use crate::key::Core;
use crate::message::checked_call::InstanceAddr;
use crate::message::inspection::Inspection;
use crate::message::reset::Redirect;
use crate::naming::host::Edit;
use crate::{distro, message};
use bytes::Bytes;
use nacre_proto::naming::Instance;
use std::net::SocketAddr;

/// A service's name as given by the caller. A blank part means that it was omitted.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RawName {
    pub namespace: String,
    pub group: String,
    pub service: String,
}

#[derive(Debug, Clone, PartialEq)]
pub struct RawAddress {
    pub ip: String,
    /// Not checked yet; must be in 0..=65535.
    pub port: i64,
    /// Blank means the default cluster in calls about one instance, and any cluster in a search.
    pub cluster: String,
}

/// A client that polls instances and gets UDP pushes in between. `user` is `None` without auth.
#[derive(Debug, Clone, PartialEq)]
pub struct Poller {
    pub to: SocketAddr,
    pub user: Option<Box<Subject>>,
    /// The client's user agent, shown in subscriber lists; at most `AGENT_BYTES_MAX` bytes.
    pub agent: Box<str>,
}

/// What must exist for an instance listing to succeed. Only the `Nothing` variant includes
/// instances of linked services in other namespaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExistenceCheck {
    /// For client reads: includes linked namespaces' instances; an unknown service lists as empty.
    Nothing,
    /// Lists only the service's own instances; an unknown service is listed as empty.
    OwnOrEmpty,
    /// The service must exist and, if it has instances, so must one of the requested clusters.
    Service,
    /// The cluster must exist: it has instances or explicit settings.
    Cluster,
}

/// The ASCII case sensitivity of a search. Nacos' searches are case-sensitive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseSensitivity {
    Sensitive,
    Insensitive,
}

impl CaseSensitivity {
    pub fn contains(self, name: &str, text: &str) -> bool {
        let is_text = |part: &[u8]| part.eq_ignore_ascii_case(text.as_bytes());
        match self {
            CaseSensitivity::Sensitive => name.contains(text),
            CaseSensitivity::Insensitive => {
                text.is_empty() || name.as_bytes().windows(text.len()).any(is_text)
            }
        }
    }
}

/// Selects one page of a list. Page numbers start at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Page {
    pub page_no: i64,
    pub page_size: i64,
}

impl Page {
    /// Returns the offset of the page's first item, and the number of items.
    pub fn offset_and_count(self) -> (usize, usize) {
        let start = self.page_no.saturating_sub(1).saturating_mul(self.page_size).max(0);
        let items = self.page_size.max(0);
        (usize::try_from(start).unwrap_or(usize::MAX), usize::try_from(items).unwrap_or(usize::MAX))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    /// Register an instance. An ephemeral one is kept alive by heartbeats.
    Register {
        name: RawName,
        instance: Instance<'static>,
    },
    Deregister {
        name: RawName,
        address: RawAddress,
        ephemeral: bool,
    },
    /// Deregisters an ephemeral instance only if `nacre bridge` copied it from another server.
    DeregisterMirror {
        name: RawName,
        address: RawAddress,
    },
    /// Changes an instance's attributes on behalf of an administrator.
    Edit {
        name: RawName,
        address: RawAddress,
        edit: Edit,
        mode: EditMode,
    },
    /// Applies one edit to several instances, as returned by [`Call::InstanceRefs`].
    EditMany {
        name: RawName,
        instances: Vec<InstanceAddr>,
        edit: Edit,
        mode: EditMode,
    },
    /// Finds a service's instances, optionally filtered by kind (ephemeral or not) and address.
    InstanceRefs {
        name: RawName,
        addresses: Vec<InstanceAddr>,
        ephemeral: Option<bool>,
    },
    /// Set the health of a persistent instance that has no health check.
    SetHealth {
        name: RawName,
        address: RawAddress,
        healthy: bool,
    },
    SetCluster {
        name: RawName,
        cluster: RawCluster,
    },
    GetInstance {
        name: RawName,
        address: RawAddress,
    },
    /// A heartbeat. If the instance is unknown and `instance` is given, it is registered.
    Heartbeat {
        name: RawName,
        address: RawAddress,
        instance: Option<Instance<'static>>,
    },
    /// Lists instances. With `poller`, the caller also gets later changes pushed over UDP.
    List {
        name: RawName,
        clusters: String,
        healthy_only: bool,
        needs: ExistenceCheck,
        poller: Option<Poller>,
    },
    /// Reads a service's own instances and the services linked to it from other namespaces.
    Sources {
        name: RawName,
    },
    /// Waits until the service's instance list has a revision higher than `after`.
    Watch {
        name: RawName,
        after: u64,
        /// Whether to merge rapid changes of a large list, for callers that push whole lists.
        merges: bool,
        /// False for a person who only looks at the service, which does not make it needed.
        is_consumer: bool,
    },
    /// Cancels this ticket's [`Call::Watch`], which ends without a reply.
    CancelWatch,
    /// Lists a page of service names, including linked ones and excluding those in `hidden`.
    Names {
        name: RawName,
        page_no: i64,
        page_size: i64,
        hidden: Option<HiddenItems>,
    },
    /// Finds the services of a namespace whose group and name contain the given substrings.
    Search {
        name: RawName,
        case: CaseSensitivity,
        page_no: i64,
        page_size: i64,
    },
    /// Finds at most two services by their DNS labels ([`crate::naming::labels`]). An empty service
    /// name searches for groups instead; if the group is empty too, for the namespace.
    FindByLabels {
        name: RawName,
    },
    Create {
        name: RawName,
        settings: RawSettings,
        ephemeral: bool,
    },
    Update {
        name: RawName,
        settings: RawSettings,
    },
    /// Stores that a service without instances or settings is persistent, if it is. Precedes
    /// `Update` and `SetCluster`, whose commands would otherwise make such a service ephemeral.
    KeepPersistent {
        name: RawName,
    },
    Delete {
        name: RawName,
    },
    Service {
        name: RawName,
        with_instances: bool,
    },
    Config(message::config::Call),
    ReadState(Box<StateQuery>),
    Lock(Box<message::lock::LockCall>),
    /// A command for the Raft log, encoded by [`crate::durable::command::Command::encode`].
    Propose(Bytes),
    /// An operator's diagnostic query about one core's state.
    Inspection {
        core: Core,
        query: Box<Inspection>,
    },
    /// Notes that a request for this instance came from another address than its own.
    RecordOrigin {
        instance: message::inspection::clients::Address,
        source: std::net::IpAddr,
    },
    /// Notes for the running rollouts what a client has done with the instance at this address.
    RecordSignal {
        kind: crate::config::change::observation::SignalKind,
        ip: String,
    },
    /// Makes clients that are connected to `core` reconnect to another server.
    Reset {
        core: Core,
        reset: Box<Redirect>,
    },
    Distro {
        core: Core,
        request: Box<distro::Request>,
    },
}

/// A service's settings as given by the caller. Strings are JSON; empty means not set.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RawSettings {
    pub protect_threshold: f32,
    pub metadata: String,
    pub selector: String,
}

/// A cluster's settings as given by the caller. Strings are JSON; empty means not set.
#[derive(Debug, Clone, PartialEq)]
pub struct RawCluster {
    pub name: String,
    /// Not checked yet; must be in 0..=65535.
    pub check_port: i64,
    pub use_instance_port: bool,
    pub checker: String,
    pub metadata: String,
}
