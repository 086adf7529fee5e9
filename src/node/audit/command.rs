//! Converts commands to actions. The matches are exhaustive, so a new command does not compile
//! until it has one.

use super::action::{
    AccessAction, Action, ApprovalAction, AuditEntry, ConfigAction, InstanceAction,
    InstanceAddress, InstanceList, NamespaceAction, Object, ServerAction, ServiceAction,
    SharingAction,
};
use nacre_shards::auth::identities::{FIRST_ADMINISTRATOR, ROLE_ADMIN};
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::codec::Reader;
use nacre_shards::config::change::{Change, ChangeEvent};
use nacre_shards::config::sharing::record::{self as sharing, Edit, EditRequest, Side};
use nacre_shards::config::sharing::sites::{MIRROR_SOURCE, SiteEdit};
use nacre_shards::durable::api_tokens;
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRequest};
use nacre_shards::durable::command::{Command, Scope};
use nacre_shards::durable::drain::{DrainCommand, MaintenanceCommand, ServiceTargets};
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::durable::naming::{EditMode, InstanceRefs, NamingChange, ServiceRef};
use nacre_shards::key::ConfigName;
use nacre_shards::naming::host::Host;
use nacre_shards::naming::maintenance::{self, Rule};
use nacre_shards::naming::switches::BASELINES_ENTRY;

impl AuditEntry {
    pub(super) fn from_transition(change: &Change, event: &ChangeEvent) -> Self {
        let event = Box::new(ChangeEvent { text: event.public_text(), ..event.clone() });
        Self {
            action: Action::Approval(ApprovalAction::Transition { event, digest: change.digest }),
            object: Object::Change { namespace: change.namespace.clone(), id: change.id },
        }
    }

    /// Returns a command's entries: none for housekeeping, and extra ones per batched write.
    pub(super) fn from_command(command: &[u8]) -> Vec<Self> {
        match Command::decode(command) {
            Ok(command @ Command::Batch(batch)) => {
                [command].into_iter().chain(batch.commands()).filter_map(describe_command).collect()
            }
            Ok(Command::Naming(NamingChange::Drain { body })) => describe_drain(body),
            Ok(Command::Naming(NamingChange::Maintenance { body })) => describe_maintenance(body),
            Ok(command) => Vec::from_iter(describe_command(command)),
            Err(error) => {
                vec![Self { action: Action::InvalidCommand { error }, object: Object::None }]
            }
        }
    }
}

fn describe_command(command: Command<'_>) -> Option<AuditEntry> {
    Some(match command {
        Command::Publish(publish) => {
            let action = ConfigAction::Publish {
                gray: publish.gray.map(|gray| gray.name.to_owned()),
                bytes: publish.content.len(),
                author: publish.details.source_user.to_owned(),
            };
            config_entry(action, publish.name)
        }
        Command::Remove(remove) => {
            config_entry(ConfigAction::Delete { gray: optional(remove.gray) }, remove.name)
        }
        Command::Batch(batch) => {
            let source = if batch.source == MIRROR_SOURCE { "mirror" } else { batch.source };
            let items = batch.items().count();
            AuditEntry {
                action: Action::Config(ConfigAction::Batch { items, source: source.to_owned() }),
                object: Object::Namespace(batch.namespace.to_owned()),
            }
        }
        Command::CreateNamespace(draft) => namespace_entry(NamespaceAction::Create, draft.id),
        Command::UpdateNamespace(draft) => namespace_entry(NamespaceAction::Update, draft.id),
        Command::DeleteNamespace { id } => namespace_entry(NamespaceAction::Delete, id),
        Command::SetNetworks { namespace, networks } => {
            namespace_entry(NamespaceAction::SetNetworks { networks: networks.into() }, namespace)
        }
        Command::SetEnforcement { namespace, is_enforced, .. } => {
            namespace_entry(NamespaceAction::SetEnforcement { is_enforced }, namespace)
        }
        Command::SetCapacity(draft) => AuditEntry {
            action: Action::Namespace(NamespaceAction::SetCapacity {
                quota: draft.sizes.quota,
                content_bytes: draft.sizes.content_bytes,
            }),
            object: match draft.scope {
                Scope::Namespace => Object::Namespace(draft.id.to_owned()),
                Scope::Group => Object::Group(draft.id.to_owned()),
            },
        },
        Command::Change(change) => describe_change_request(change.decode_request())?,
        Command::CreateToken { name, token } => {
            let token = api_tokens::decode_token(token).ok()?;
            let action =
                AccessAction::CreateToken { role: token.role, expires_ms: token.expires_ms };
            access_entry(action, Object::Token(name.to_owned()))
        }
        Command::RevokeToken { name } => {
            access_entry(AccessAction::RevokeToken, Object::Token(name.to_owned()))
        }
        Command::Sharing { request } => describe_sharing_edit(sharing::decode(request).ok()?),
        Command::Site { edit } => describe_site_edit(sharing::decode(edit).ok()?),
        Command::Identity(change) => describe_identity_change(change.unconditional())?,
        Command::Naming(change) => describe_naming_change(change)?,
        // Do not audit the stored credential baselines: they are derived from password hashes.
        Command::SetSwitch { entry: BASELINES_ENTRY, .. } => return None,
        Command::SetSwitch { entry, value } => AuditEntry {
            action: Action::Server(ServerAction::SetSwitch { value: value.to_owned() }),
            object: Object::Switch(entry.to_owned()),
        },
        // Like ephemeral instances, locks are recorded only when a request is denied.
        Command::Lock(_) => return None,
        Command::SweepHistory { .. }
        | Command::TrimHistory(_)
        | Command::RaiseVersion { .. }
        | Command::CheckState => return None,
    })
}

fn optional(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn config_entry(action: ConfigAction, name: ConfigName<'_>) -> AuditEntry {
    let ConfigName { namespace, group, data_id } = name;
    let resource = Resource::Item { namespace, group, kind: ResourceKind::Config, name: data_id };
    AuditEntry { action: Action::Config(action), object: Object::from_resource(&resource) }
}

fn namespace_entry(action: NamespaceAction, id: &str) -> AuditEntry {
    AuditEntry { action: Action::Namespace(action), object: Object::Namespace(id.to_owned()) }
}

fn access_entry(action: AccessAction, object: Object) -> AuditEntry {
    AuditEntry { action: Action::Access(action), object }
}

fn describe_change_request(request: ChangeRequest) -> Option<AuditEntry> {
    let ChangeRequest { namespace, comment, operation, .. } = request;
    let entry = |object, action| AuditEntry { action: Action::Approval(action), object };

    Some(match operation {
        ChangeOperation::SetPolicy { policy } => entry(
            Object::Policy { namespace, name: policy.name.clone() },
            ApprovalAction::SetPolicy(Box::new(policy)),
        ),
        ChangeOperation::DeletePolicy { name } => {
            entry(Object::Policy { namespace, name }, ApprovalAction::DeletePolicy)
        }
        ChangeOperation::Save { replaces: None, .. } => {
            entry(Object::Namespace(namespace), ApprovalAction::CreateChange { comment })
        }
        ChangeOperation::Save { replaces: Some(old), .. } => {
            entry(Object::Change { namespace, id: old.id }, ApprovalAction::EditChange { comment })
        }
        ChangeOperation::Act { target, action, .. } => entry(
            Object::Change { namespace, id: target.id },
            ApprovalAction::Act { action, comment },
        ),
        // The leader's steps and the runs of a check are recorded separately, as transitions.
        ChangeOperation::Step { .. } | ChangeOperation::Check { .. } => return None,
    })
}

fn describe_sharing_edit(EditRequest { edit, .. }: EditRequest) -> AuditEntry {
    let (side, namespace, name) = edit.target_record();
    let object = Object::Sharing { side, namespace: namespace.to_owned(), name: name.to_owned() };

    let action = match edit {
        Edit::PutExport { export } => SharingAction::SetExport(Box::new(export)),
        Edit::PutLink { link } => SharingAction::SetLink(Box::new(link)),
        Edit::ChangeConsumers { change } => {
            SharingAction::ChangeConsumers { added: change.added, removed: change.removed }
        }
        Edit::Delete { side: Side::Export, .. } => SharingAction::DeleteExport,
        Edit::Delete { side: Side::Link, .. } => SharingAction::DeleteLink,
    };
    AuditEntry { action: Action::Sharing(action), object }
}

fn describe_site_edit(edit: SiteEdit) -> AuditEntry {
    let entry = |object, action| AuditEntry { action: Action::Sharing(action), object };
    match edit {
        SiteEdit::PutSite { site } => {
            entry(Object::Site(site.name), SharingAction::SetSite { servers: site.servers })
        }
        SiteEdit::DeleteSite { name } => entry(Object::Site(name), SharingAction::DeleteSite),
        SiteEdit::PutMirror { mirror } => entry(
            Object::Mirror { namespace: mirror.namespace.clone() },
            SharingAction::SetMirror(Box::new(mirror)),
        ),
        SiteEdit::DeleteMirror { namespace, .. } => {
            entry(Object::Mirror { namespace }, SharingAction::DeleteMirror)
        }
    }
}

fn describe_identity_change(change: IdentityChange<'_>) -> Option<AuditEntry> {
    let of_user = |name: &str, action| access_entry(action, Object::User(name.to_owned()));
    let of_role = |name: &str, action| access_entry(action, Object::Role(name.to_owned()));

    Some(match change {
        IdentityChange::CreateFirstAdmin { .. } => {
            of_user(FIRST_ADMINISTRATOR, AccessAction::CreateFirstAdministrator)
        }
        IdentityChange::CreateUser { name, .. } => of_user(name, AccessAction::CreateUser),
        IdentityChange::SetPassword { name, .. } => of_user(name, AccessAction::SetPassword),
        IdentityChange::DeleteUser { name } => of_user(name, AccessAction::DeleteUser),
        IdentityChange::AddRole { role, user } => {
            of_role(role, AccessAction::GrantRole { user: user.to_owned() })
        }
        IdentityChange::RemoveRole { role, user } => {
            of_role(role, AccessAction::RevokeRole { user: optional(user) })
        }
        IdentityChange::AddPermission { role, resource, action: actions } => {
            of_role(role, AccessAction::GrantPermission { actions, resource: resource.to_owned() })
        }
        IdentityChange::RemovePermission { role, resource, action: actions } => {
            of_role(role, AccessAction::RevokePermission { actions, resource: resource.to_owned() })
        }
        IdentityChange::SetAdministrator { name, is_administrator: true } => {
            of_role(ROLE_ADMIN, AccessAction::GrantRole { user: name.to_owned() })
        }
        IdentityChange::SetAdministrator { name, is_administrator: false } => {
            of_role(ROLE_ADMIN, AccessAction::RevokeRole { user: Some(name.to_owned()) })
        }
        IdentityChange::InitKey { .. } | IdentityChange::IfAdministrator { .. } => return None,
    })
}

fn describe_naming_change(change: NamingChange<'_>) -> Option<AuditEntry> {
    let entry = |ServiceRef { namespace, group, service }, action| AuditEntry {
        action,
        object: Object::service([namespace, group, service]),
    };
    let of_instances = |service, action| entry(service, Action::Instance(action));
    let of_service = |service, action| entry(service, Action::Service(action));

    Some(match change {
        NamingChange::Register { service, instance } => {
            let host = Host::decode(&mut Reader::new(instance.0)).ok();
            let address = host.map(|host| InstanceAddress::new(host.ip(), host.port()));
            of_instances(service, InstanceAction::Register(address))
        }
        NamingChange::Deregister { service, ip, port } => {
            of_instances(service, InstanceAction::Deregister(InstanceAddress::new(ip, port)))
        }
        NamingChange::SetHealth { changes } => {
            let mut changes = changes.iter();
            let first = changes.next()?;
            let action = InstanceAction::SetHealth {
                first: InstanceAddress::new(first.ip, first.port),
                is_healthy: first.healthy,
                others: changes.count(),
            };
            of_instances(first.service, action)
        }
        NamingChange::Create { service, .. } => of_service(service, ServiceAction::Create),
        NamingChange::Update { service, .. } => of_service(service, ServiceAction::Update),
        NamingChange::Remove { service, .. } => of_service(service, ServiceAction::Delete),
        NamingChange::SetCluster { service, cluster } => {
            of_service(service, ServiceAction::UpdateCluster { cluster: cluster.name.to_owned() })
        }
        NamingChange::Drain { .. } | NamingChange::Maintenance { .. } => return None,
        NamingChange::Edit { service, edit, instances } if edit.mode != EditMode::Reset => {
            let action = InstanceAction::Update {
                instances: to_list(instances),
                enabled: edit.enabled,
                weight: edit.weight_bits.map(f64::from_bits),
            };
            of_instances(service, action)
        }
        NamingChange::Edit { service, instances, .. }
        | NamingChange::RemoveOverrides { service, instances } => {
            of_instances(service, InstanceAction::Reset(to_list(instances)))
        }
    })
}

fn to_list(instances: InstanceRefs<'_>) -> InstanceList {
    instances.iter().map(|it| (it.ip, it.port)).collect()
}

/// Returns one entry for each service.
fn describe_drain(body: &[u8]) -> Vec<AuditEntry> {
    let Ok(command) = DrainCommand::decode(body) else { return Vec::new() };

    let describe = |ServiceTargets { group, name, instances, .. }: &ServiceTargets| {
        let instances = instances.iter().map(|it| (it.ip.as_str(), it.port)).collect();
        let action = match &command.start {
            Some(drain) => {
                InstanceAction::Drain { instances, is_maintenance: drain.is_maintenance }
            }
            None => InstanceAction::Undrain(instances),
        };
        let object = Object::service([&command.namespace, group, name]);
        AuditEntry { action: Action::Instance(action), object }
    };
    command.services.iter().map(describe).collect()
}

/// Returns one entry for each rule.
fn describe_maintenance(body: &[u8]) -> Vec<AuditEntry> {
    let Ok(command) = MaintenanceCommand::decode(body) else { return Vec::new() };

    let describe = |rule: &Rule| {
        let object = match &rule.scope {
            maintenance::Scope::All => Object::Services { namespace: None },
            maintenance::Scope::Namespace { namespace } => {
                Object::Services { namespace: Some(namespace.clone()) }
            }
            maintenance::Scope::Service { namespace, group, name } => {
                Object::service([namespace, group, name])
            }
        };

        let ip = command.ip.clone();
        let action = match rule.drain {
            Some(_) => InstanceAction::DrainHost { ip, port: rule.port },
            None => InstanceAction::UndrainHost { ip, port: rule.port },
        };
        AuditEntry { action: Action::Instance(action), object }
    };
    command.rules.iter().map(describe).collect()
}
