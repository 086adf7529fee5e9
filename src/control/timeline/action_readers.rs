//! Decides who may read an action in the timeline. No match has a wildcard, so a new action or
//! object does not compile until it has its readers.

#![deny(clippy::wildcard_enum_match_arm)]

use nacre_node::audit::action::{
    AccessAction, Action, ApprovalAction, AuditEntry, ConfigAction, InstanceAction,
    NamespaceAction, Object, ServerAction, ServiceAction, SharingAction,
};
use nacre_shards::auth::ResourceKind;
use nacre_shards::auth::enforcement::ALL_NAMESPACES;
use nacre_shards::config::change::ChangeAction;
use nacre_shards::config::sharing::record::Kind as Module;
use nacre_shards::config::sharing::rules::is_ai_registry_name;
use nacre_timeline::record::Scope;
use nacre_types::ResourceName;

/// Who may read the record of an action, and how much of it.
#[derive(Debug, PartialEq)]
pub struct Readers {
    pub scope: Scope,
    /// The service, config or namespace that a reader must be permitted to read.
    pub name: ResourceName,
    /// False if the action's detail has a comment or a value, which might be secret.
    pub may_see_detail: bool,
}

impl Readers {
    /// Returns `None` if the action changes nothing, or another event shows it.
    pub fn from_entry(AuditEntry { action, object }: &AuditEntry) -> Option<Self> {
        match action {
            // Configs, services and drains change only by commands, and this request had none.
            Action::Write if matches!(object, Object::Item { .. }) => None,
            Action::DrainRequest => None,
            Action::Write => Some(Self::new(Scope::OnCall)),
            Action::InvalidCommand { .. } => Some(Self::new(Scope::Administrator)),
            Action::Config(action) => config_readers(action, object),
            Action::Instance(action) => instance_readers(action, object),
            Action::Service(action) => service_readers(action, object),
            Action::Namespace(action) => namespace_readers(action, object),
            Action::Approval(action) => approval_readers(action, object),
            Action::Sharing(action) => sharing_readers(action, object),
            Action::Access(action) => Some(access_readers(action)),
            Action::Server(action) => server_readers(action),
        }
    }

    fn new(scope: Scope) -> Self {
        Self { scope, name: ResourceName::default(), may_see_detail: false }
    }

    fn with_detail(self) -> Self {
        Self { may_see_detail: true, ..self }
    }

    /// Those who may read the object. The AI registry and locks are not recorded.
    fn from_object(object: &Object) -> Option<Self> {
        match object {
            Object::Item { kind, name } => {
                let (scope, module) = match kind {
                    ResourceKind::Naming => (Scope::Service, Module::Service),
                    ResourceKind::Config => (Scope::Config, Module::Config),
                    ResourceKind::Ai | ResourceKind::Lock => return None,
                };
                if is_ai_registry_name(module, &name.group, &name.name) {
                    return None;
                }
                Some(Self { name: name.clone(), ..Self::new(scope) })
            }
            Object::Namespace(id) if id == ALL_NAMESPACES => Some(Self::new(Scope::Namespace)),
            Object::Services { namespace: None } => Some(Self::new(Scope::Namespace)),
            Object::Services { namespace: Some(namespace) }
            | Object::Namespace(namespace)
            | Object::Change { namespace, .. }
            | Object::Policy { namespace, .. }
            | Object::Sharing { namespace, .. }
            | Object::Mirror { namespace } => {
                let name = ResourceName::new(namespace, "", "");
                Some(Self { name, ..Self::new(Scope::Namespace) })
            }
            Object::None
            | Object::Named(_)
            | Object::Group(_)
            | Object::Site(_)
            | Object::User(_)
            | Object::Role(_)
            | Object::Token(_)
            | Object::Member(_)
            | Object::Switch(_)
            | Object::Logger(_)
            | Object::Webhook(_)
            | Object::Locks
            | Object::Histograms => Some(Self::new(Scope::Administrator)),
        }
    }
}

fn config_readers(action: &ConfigAction, object: &Object) -> Option<Readers> {
    match action {
        ConfigAction::Publish { .. } | ConfigAction::Delete { .. } => Readers::from_object(object),
        ConfigAction::Batch { .. } | ConfigAction::BatchRequest { .. } => None,
    }
}

fn instance_readers(action: &InstanceAction, object: &Object) -> Option<Readers> {
    match action {
        InstanceAction::Register(_)
        | InstanceAction::Deregister(_)
        | InstanceAction::SetHealth { .. }
        | InstanceAction::Update { .. }
        | InstanceAction::Reset(_)
        | InstanceAction::Drain { .. }
        | InstanceAction::Undrain(_)
        | InstanceAction::DrainHost { .. }
        | InstanceAction::UndrainHost { .. } => Some(Readers::from_object(object)?.with_detail()),
    }
}

fn service_readers(action: &ServiceAction, object: &Object) -> Option<Readers> {
    match action {
        ServiceAction::Create
        | ServiceAction::Update
        | ServiceAction::Delete
        | ServiceAction::DismissOutage => Readers::from_object(object),
        ServiceAction::UpdateCluster { .. } => Some(Readers::from_object(object)?.with_detail()),
    }
}

fn namespace_readers(action: &NamespaceAction, object: &Object) -> Option<Readers> {
    match action {
        NamespaceAction::Create
        | NamespaceAction::Update
        | NamespaceAction::Delete
        | NamespaceAction::SetNetworks { .. }
        | NamespaceAction::SetEnforcement { .. } => Readers::from_object(object),
        NamespaceAction::SetCapacity { .. } => Some(Readers::new(Scope::Administrator)),
    }
}

fn approval_readers(action: &ApprovalAction, object: &Object) -> Option<Readers> {
    match action {
        ApprovalAction::SetPolicy(_)
        | ApprovalAction::DeletePolicy
        | ApprovalAction::EditChange { .. } => Readers::from_object(object),
        // It is recorded with its transition, which has the ID of the new change.
        ApprovalAction::CreateChange { .. } => None,
        ApprovalAction::Act { action, .. } => match action {
            ChangeAction::Approve
            | ChangeAction::Publish
            | ChangeAction::Bypass
            | ChangeAction::Withdraw
            | ChangeAction::Revert
            | ChangeAction::Delete
            | ChangeAction::Reject
            | ChangeAction::Retry => Readers::from_object(object),
            ChangeAction::Comment => None,
            // These are recorded as steps of the rollout.
            ChangeAction::Pause
            | ChangeAction::Resume
            | ChangeAction::Advance
            | ChangeAction::Rollback => None,
        },
        ApprovalAction::Transition { .. } => None,
    }
}

fn sharing_readers(action: &SharingAction, object: &Object) -> Option<Readers> {
    match action {
        SharingAction::SetExport(_)
        | SharingAction::ChangeConsumers { .. }
        | SharingAction::DeleteExport
        | SharingAction::SetLink(_)
        | SharingAction::DeleteLink
        | SharingAction::SetMirror(_)
        | SharingAction::DeleteMirror => Readers::from_object(object),
        SharingAction::SetSite { .. } | SharingAction::DeleteSite => {
            Some(Readers::new(Scope::OnCall))
        }
    }
}

fn access_readers(action: &AccessAction) -> Readers {
    let administrators = Readers::new(Scope::Administrator);
    match action {
        AccessAction::CreateFirstAdministrator
        | AccessAction::CreateUser
        | AccessAction::SetPassword
        | AccessAction::DeleteUser
        | AccessAction::CreateToken { .. }
        | AccessAction::RevokeToken => administrators,
        AccessAction::GrantRole { .. }
        | AccessAction::RevokeRole { .. }
        | AccessAction::GrantPermission { .. }
        | AccessAction::RevokePermission { .. } => administrators.with_detail(),
    }
}

fn server_readers(action: &ServerAction) -> Option<Readers> {
    match action {
        ServerAction::AddMember { .. }
        | ServerAction::RemoveMember
        | ServerAction::TransferLeader
        | ServerAction::SetLogLevel { .. } => Some(Readers::new(Scope::OnCall).with_detail()),
        ServerAction::RaftCommand { .. }
        | ServerAction::SetSwitch { .. }
        | ServerAction::UnblockLocks => Some(Readers::new(Scope::OnCall)),
        ServerAction::ResetHistograms | ServerAction::TestWebhook => {
            Some(Readers::new(Scope::Administrator))
        }
        ServerAction::Read | ServerAction::Backup => None,
    }
}
