//! What a request has done, and to what. Nothing here has a config's content or a credential.

use nacre_shards::auth::identities::PermissionAction;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::config::change::policy::Policy;
use nacre_shards::config::change::{ChangeAction, ChangeEvent, Digest};
use nacre_shards::config::sharing::record::{Export, Link, Side};
use nacre_shards::config::sharing::sites::Mirror;
use nacre_shards::key::PUBLIC;
use nacre_types::ResourceName;

const LISTED_INSTANCES_MAX: usize = 16;

/// The subject of one audit record.
#[derive(Debug, Default)]
pub struct AuditEntry {
    pub action: Action,
    pub object: Object,
}

/// The audit log and the timeline match this without a wildcard, so a new action does not compile
/// until it has a text and a scope of readers.
#[derive(Debug, Default)]
pub enum Action {
    /// A write request that has submitted no command, and that its handler has not described.
    #[default]
    Write,
    /// A request about drains that has submitted no command.
    DrainRequest,
    InvalidCommand {
        error: &'static str,
    },
    Config(ConfigAction),
    Instance(InstanceAction),
    Service(ServiceAction),
    Namespace(NamespaceAction),
    Approval(ApprovalAction),
    Sharing(SharingAction),
    Access(AccessAction),
    Server(ServerAction),
}

#[derive(Debug)]
pub enum ConfigAction {
    /// The request may claim an `author` other than its user.
    Publish {
        gray: Option<String>,
        bytes: usize,
        author: String,
    },
    Delete {
        gray: Option<String>,
    },
    /// Each write of the batch is an action of its own.
    Batch {
        items: usize,
        source: String,
    },
    /// A batch that has not become a command.
    BatchRequest {
        items: usize,
        is_dry_run: bool,
    },
}

#[derive(Debug)]
pub enum InstanceAction {
    /// `None` if the instance cannot be decoded.
    Register(Option<InstanceAddress>),
    Deregister(InstanceAddress),
    SetHealth {
        first: InstanceAddress,
        is_healthy: bool,
        others: usize,
    },
    Update {
        instances: InstanceList,
        enabled: Option<bool>,
        weight: Option<f64>,
    },
    Reset(InstanceList),
    Drain {
        instances: InstanceList,
        is_maintenance: bool,
    },
    Undrain(InstanceList),
    /// Without a port, it applies to all ports of the host.
    DrainHost {
        ip: String,
        port: Option<u32>,
    },
    UndrainHost {
        ip: String,
        port: Option<u32>,
    },
}

#[derive(Debug)]
pub enum ServiceAction {
    Create,
    Update,
    UpdateCluster { cluster: String },
    Delete,
    DismissOutage,
}

#[derive(Debug)]
pub enum NamespaceAction {
    Create,
    Update,
    Delete,
    SetNetworks { networks: Box<str> },
    SetEnforcement { is_enforced: bool },
    SetCapacity { quota: u32, content_bytes: u32 },
}

#[derive(Debug)]
pub enum ApprovalAction {
    SetPolicy(Box<Policy>),
    DeletePolicy,
    CreateChange { comment: String },
    EditChange { comment: String },
    Act { action: ChangeAction, comment: String },
    Transition { event: Box<ChangeEvent>, digest: Digest },
}

#[derive(Debug)]
pub enum SharingAction {
    SetExport(Box<Export>),
    ChangeConsumers { added: Vec<String>, removed: Vec<String> },
    DeleteExport,
    SetLink(Box<Link>),
    DeleteLink,
    SetSite { servers: Vec<String> },
    DeleteSite,
    SetMirror(Box<Mirror>),
    DeleteMirror,
}

#[derive(Debug)]
pub enum AccessAction {
    CreateFirstAdministrator,
    CreateUser,
    SetPassword,
    DeleteUser,
    GrantRole {
        user: String,
    },
    /// Without a user, all users lose the role.
    RevokeRole {
        user: Option<String>,
    },
    GrantPermission {
        actions: PermissionAction,
        resource: String,
    },
    RevokePermission {
        actions: PermissionAction,
        resource: String,
    },
    CreateToken {
        role: String,
        expires_ms: u64,
    },
    RevokeToken,
}

#[derive(Debug)]
pub enum ServerAction {
    AddMember {
        replaces: Option<String>,
    },
    RemoveMember,
    TransferLeader,
    RaftCommand {
        command: String,
    },
    SetSwitch {
        value: String,
    },
    SetLogLevel {
        level: String,
    },
    UnblockLocks,
    ResetHistograms,
    TestWebhook,
    /// An administration command that only reads.
    Read,
    Backup,
}

#[derive(Debug, Clone, Default)]
pub enum Object {
    #[default]
    None,
    /// The fixed name for which a route is authorized, such as `console/users`.
    Named(String),
    /// In a request that was only authorized, the group or the name may be `*`.
    Item {
        kind: ResourceKind,
        name: ResourceName,
    },
    /// All services of a namespace, or without one of all namespaces.
    Services {
        namespace: Option<String>,
    },
    Namespace(String),
    Group(String),
    Change {
        namespace: String,
        id: u64,
    },
    Policy {
        namespace: String,
        name: String,
    },
    Sharing {
        side: Side,
        namespace: String,
        name: String,
    },
    Site(String),
    Mirror {
        namespace: String,
    },
    User(String),
    Role(String),
    Token(String),
    Member(String),
    Switch(String),
    Logger(String),
    /// Without a number, all webhooks.
    Webhook(Option<String>),
    Locks,
    Histograms,
}

impl Object {
    pub fn service([namespace, group, name]: [&str; 3]) -> Self {
        Self::from_resource(&Resource::Item { namespace, group, kind: ResourceKind::Naming, name })
    }

    pub(super) fn from_resource(resource: &Resource<'_>) -> Self {
        match *resource {
            Resource::Named(name) => Self::Named(name.to_owned()),
            Resource::Item { namespace, group, kind, name } => {
                let part = |part, default| super::non_empty(part).unwrap_or(default);
                let name =
                    ResourceName::new(part(namespace, PUBLIC), part(group, "*"), part(name, "*"));
                Self::Item { kind, name }
            }
        }
    }
}

#[derive(Debug)]
pub struct InstanceAddress {
    pub ip: String,
    pub port: i64,
}

impl InstanceAddress {
    pub fn new(ip: &str, port: impl Into<i64>) -> Self {
        Self { ip: ip.to_owned(), port: port.into() }
    }
}

/// The first of `count` instances.
#[derive(Debug)]
pub struct InstanceList {
    pub count: usize,
    pub listed: Vec<InstanceAddress>,
}

impl<'a, Port: Into<i64>> FromIterator<(&'a str, Port)> for InstanceList {
    fn from_iter<T: IntoIterator<Item = (&'a str, Port)>>(addresses: T) -> Self {
        let mut list = Self { count: 0, listed: Vec::new() };
        for (ip, port) in addresses {
            if list.count < LISTED_INSTANCES_MAX {
                list.listed.push(InstanceAddress::new(ip, port));
            }
            list.count += 1;
        }
        list
    }
}
