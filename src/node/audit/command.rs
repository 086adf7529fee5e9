//! Describes commands for the audit log, without their contents or secrets. The matches are
//! exhaustive, so a new command does not compile until it has a description.

use super::format_resource;
use nacre_shards::auth::identities::{FIRST_ADMINISTRATOR, ROLE_ADMIN};
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::codec::Reader;
use nacre_shards::config::change::{self, ChangeAction, ChangeEvent};
use nacre_shards::config::sharing::record::{self as sharing, Edit, EditRequest, Header, Side};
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

const INSTANCES_MAX: usize = 16;

#[derive(Debug, Default)]
pub struct AuditedChange {
    pub operation: &'static str,
    pub object: String,
    pub detail: String,
}

impl AuditedChange {
    pub fn from_transition(change: &change::Change, event: &ChangeEvent) -> Self {
        let (kind, reason, digest) =
            (event.kind.name(), event.reason.name(), hex::encode(change.digest));
        let ChangeEvent { stage, text, .. } = event;
        let detail =
            format!("event={kind} reason={reason} stage={stage} digest={digest} text={text}");
        Self {
            operation: "change.transition",
            object: change_request_name(&change.namespace, change.id),
            detail,
        }
    }

    /// Returns a command's audit entries: none for housekeeping, and extra ones per batched write.
    pub fn from_command(command: &[u8]) -> Vec<Self> {
        let all = match Command::decode(command) {
            Ok(command @ Command::Batch(batch)) => {
                [command].into_iter().chain(batch.commands()).filter_map(describe_command).collect()
            }
            Ok(Command::Naming(NamingChange::Drain { body })) => describe_drain(body),
            Ok(Command::Naming(NamingChange::Maintenance { body })) => describe_maintenance(body),
            Ok(command) => Vec::from_iter(describe_command(command)),
            Err(error) => vec![("invalid", String::new(), error.to_owned())],
        };
        all.into_iter()
            .map(|(operation, object, detail)| Self { operation, object, detail })
            .collect()
    }
}

type ChangeDescription = (&'static str, String, String);

fn describe_command(command: Command<'_>) -> Option<ChangeDescription> {
    let namespace = |operation, id| (operation, format!("namespace/{id}"), String::new());
    Some(match command {
        Command::Publish(publish) => {
            let (bytes, author) = (publish.content.len(), publish.details.source_user);
            let detail = format!("bytes={bytes} author={author}");
            match publish.gray {
                None => ("config.publish", config_object_name(publish.name), detail),
                Some(gray) => {
                    let detail = format!("gray={} {detail}", gray.name);
                    ("config.gray.publish", config_object_name(publish.name), detail)
                }
            }
        }
        Command::Remove(remove) => match remove.gray {
            "" => ("config.delete", config_object_name(remove.name), String::new()),
            gray => ("config.gray.delete", config_object_name(remove.name), format!("gray={gray}")),
        },
        Command::Batch(batch) => {
            let source = if batch.source == MIRROR_SOURCE { "mirror" } else { batch.source };
            let detail = format!("items={} source={source}", batch.items().count());
            ("config.batch", format!("namespace/{}", batch.namespace), detail)
        }
        Command::CreateNamespace(draft) => namespace("namespace.create", draft.id),
        Command::UpdateNamespace(draft) => namespace("namespace.update", draft.id),
        Command::DeleteNamespace { id } => namespace("namespace.delete", id),
        Command::SetCapacity(draft) => {
            let scope = match draft.scope {
                Scope::Namespace => "namespace",
                Scope::Group => "group",
            };
            let (quota, bytes) = (draft.sizes.quota, draft.sizes.content_bytes);
            let detail = format!("quota={quota} max_bytes={bytes}");
            ("capacity.set", format!("{scope}/{}", draft.id), detail)
        }
        Command::Change(change) => describe_change_request(change.decode_request())?,
        Command::CreateToken { name, token } => {
            let token = api_tokens::decode_token(token).ok()?;
            (
                "token.create",
                format!("token/{name}"),
                format!("role={} expires_ms={}", token.role, token.expires_ms),
            )
        }
        Command::RevokeToken { name } => ("token.revoke", format!("token/{name}"), String::new()),
        Command::SetEnforcement { namespace, is_enforced, .. } => {
            let action = if is_enforced { "auth.enforce" } else { "auth.observe" };
            (action, format!("namespace/{namespace}"), String::new())
        }
        Command::Sharing { request } => describe_sharing_edit(sharing::decode(request).ok()?),
        Command::Site { edit } => describe_site_edit(sharing::decode(edit).ok()?),
        Command::Identity(change) => describe_identity_change(change.unconditional())?,
        Command::Naming(change) => describe_naming_change(change)?,
        // Do not audit the stored credential baselines: they are derived from password hashes.
        Command::SetSwitch { entry: BASELINES_ENTRY, .. } => return None,
        Command::SetSwitch { entry, value } => {
            ("switch.set", format!("switch/{entry}"), format!("value={value}"))
        }
        // Like ephemeral instances, locks are recorded only when a request is denied.
        Command::Lock(_) => return None,
        Command::SweepHistory { .. }
        | Command::TrimHistory(_)
        | Command::RaiseVersion { .. }
        | Command::CheckState => {
            return None;
        }
    })
}

fn change_request_name(namespace: &str, id: u64) -> String {
    format!("change/{namespace}/{id}")
}

fn describe_change_request(request: ChangeRequest) -> Option<ChangeDescription> {
    let ChangeRequest { namespace, comment, operation, .. } = request;
    let (operation, id) = match operation {
        ChangeOperation::SetPolicy { policy } => {
            let detail = format!(
                "pattern={}/{} approvals={} approvers={} bypass={} exempt={} minimum_plan={}",
                policy.group,
                policy.data_id,
                policy.approvals,
                policy.approver_roles.join(","),
                policy.bypass_roles.join(","),
                policy.exempt_users.join(","),
                change::plan::format_stages(&policy.minimum_stages)
            );
            return Some(("policy.set", format!("policy/{namespace}/{}", policy.name), detail));
        }
        ChangeOperation::DeletePolicy { name } => {
            return Some(("policy.delete", format!("policy/{namespace}/{name}"), String::new()));
        }
        ChangeOperation::Save { replaces: None, .. } => ("change.create", None),
        ChangeOperation::Save { replaces: Some(old), .. } => ("change.edit", Some(old.id)),
        ChangeOperation::Act { target, action, .. } => {
            let operation = match action {
                ChangeAction::Approve => "change.approve",
                ChangeAction::Publish => "change.publish",
                ChangeAction::Bypass => "change.bypass",
                ChangeAction::Withdraw => "change.withdraw",
                ChangeAction::Pause => "change.pause",
                ChangeAction::Resume => "change.resume",
                ChangeAction::Advance => "change.advance",
                ChangeAction::Rollback => "change.rollback",
                ChangeAction::Revert => "change.revert",
                ChangeAction::Delete => "change.delete",
                ChangeAction::Reject => "change.reject",
                ChangeAction::Comment => "change.comment",
                ChangeAction::Retry => "change.retry",
            };
            (operation, Some(target.id))
        }
        // Rollout steps proposed by the leader are recorded separately, as transitions.
        ChangeOperation::Step { .. } => return None,
    };
    let object = id
        .map_or_else(|| format!("namespace/{namespace}"), |id| change_request_name(&namespace, id));
    Some((operation, object, format!("comment={comment}")))
}

fn describe_sharing_edit(EditRequest { edit, .. }: EditRequest) -> ChangeDescription {
    let (side, namespace, name) = edit.target_record();
    let detail = |Header { kind, group, pattern, comment, .. }: &Header, rest: String| {
        format!("kind={} pattern={group}/{pattern} {rest} comment={comment}", kind.name())
    };
    let (operation, detail) = match &edit {
        Edit::PutExport { export } => (
            "export.set",
            detail(
                &export.header,
                format!(
                    "consumers={} count_in_rollouts={} dubbo={} interfaces={}",
                    export.consumers.join(","),
                    !export.rollouts_ignore_consumers,
                    export.includes_dubbo.0,
                    export.mapped_interfaces()
                ),
            ),
        ),
        Edit::PutLink { link } => {
            let sources = link.sources.iter().map(|it| format!("{}/{}", it.namespace, it.group));
            let rest = format!(
                "bypass_approval={} sources={} mode={} min_available={} stable_seconds={} dubbo={}",
                link.bypasses_approval,
                sources.collect::<Vec<_>>().join(","),
                link.mode.name(),
                link.min_available,
                link.stable_seconds,
                link.includes_dubbo
            );
            ("link.set", detail(&link.header, rest))
        }
        Edit::ChangeConsumers { change } => (
            "export.change_consumers",
            format!("added={} removed={}", change.added.join(","), change.removed.join(",")),
        ),
        Edit::Delete { side: Side::Export, .. } => ("export.delete", String::new()),
        Edit::Delete { side: Side::Link, .. } => ("link.delete", String::new()),
    };
    (operation, format!("{}/{namespace}/{name}", side.name()), detail)
}

fn describe_site_edit(edit: SiteEdit) -> ChangeDescription {
    match edit {
        SiteEdit::PutSite { site } => (
            "site.set",
            format!("site/{}", site.name),
            format!("servers={}", site.servers.join(",")),
        ),
        SiteEdit::DeleteSite { name } => ("site.delete", format!("site/{name}"), String::new()),
        SiteEdit::PutMirror { mirror } => {
            let released =
                mirror.config_releases.last().filter(|it| it.revision == mirror.revision);
            let disabled = mirror.disabled_instances.iter().rev();
            let disabled = disabled.map(|it| format!("{}/{}:{}", it.service, it.ip, it.port));
            let detail = format!(
                "origin={}/{} origin_cluster={} consumers={} delay_seconds={} holds_deletions={} \
                 confirmations={} releases={} released={} disabled={}",
                mirror.site,
                mirror.source_namespace,
                mirror.origin_cluster_id,
                mirror.consumers.join(","),
                mirror.delay_seconds,
                mirror.holds_deletions,
                mirror.confirmations,
                mirror.releases,
                released.map(|it| format!("{}/{}", it.group, it.data_id)).unwrap_or_default(),
                Vec::from_iter(disabled).join(",")
            );
            ("mirror.set", format!("mirror/{}", mirror.namespace), detail)
        }
        SiteEdit::DeleteMirror { namespace, .. } => {
            ("mirror.delete", format!("mirror/{namespace}"), String::new())
        }
    }
}

fn describe_identity_change(change: IdentityChange<'_>) -> Option<ChangeDescription> {
    let user = |operation, name| (operation, format!("user/{name}"), String::new());
    let role = |operation, name, detail| (operation, format!("role/{name}"), detail);
    Some(match change {
        IdentityChange::CreateFirstAdmin { .. } => user("user.create_admin", FIRST_ADMINISTRATOR),
        IdentityChange::CreateUser { name, .. } => user("user.create", name),
        IdentityChange::SetPassword { name, .. } => user("user.set_password", name),
        IdentityChange::DeleteUser { name } => user("user.delete", name),
        IdentityChange::AddRole { role: name, user } => {
            role("role.grant", name, format!("user={user}"))
        }
        IdentityChange::RemoveRole { role: name, user } => {
            let user = if user.is_empty() { "*" } else { user };
            role("role.revoke", name, format!("user={user}"))
        }
        IdentityChange::AddPermission { role: name, resource, action: actions } => {
            role("permission.grant", name, format!("action={} resource={resource}", actions.text()))
        }
        IdentityChange::RemovePermission { role: name, resource, action: actions } => role(
            "permission.revoke",
            name,
            format!("action={} resource={resource}", actions.text()),
        ),
        IdentityChange::SetAdministrator { name, is_administrator } => {
            let operation = if is_administrator { "role.grant" } else { "role.revoke" };
            role(operation, ROLE_ADMIN, format!("user={name}"))
        }
        IdentityChange::InitKey { .. } | IdentityChange::IfAdministrator { .. } => return None,
    })
}

fn describe_naming_change(change: NamingChange<'_>) -> Option<ChangeDescription> {
    let (operation, service, detail) = match change {
        NamingChange::Register { service, instance } => {
            let host = Host::decode(&mut Reader::new(instance.0));
            let detail = host.map(|host| format!("instance={}:{}", host.ip(), host.port()));
            ("instance.register", service, detail.unwrap_or_default())
        }
        NamingChange::Deregister { service, ip, port } => {
            ("instance.deregister", service, format!("instance={ip}:{port}"))
        }
        NamingChange::SetHealth { changes } => {
            let mut changes = changes.iter();
            let (first, more) = (changes.next()?, changes.count());
            let (ip, port, healthy) = (first.ip, first.port, first.healthy);
            let detail = format!("instance={ip}:{port} healthy={healthy} others={more}");
            ("instance.set_health", first.service, detail)
        }
        NamingChange::Create { service, .. } => ("service.create", service, String::new()),
        NamingChange::Update { service, .. } => ("service.update", service, String::new()),
        NamingChange::Remove { service, .. } => ("service.delete", service, String::new()),
        NamingChange::SetCluster { service, cluster } => {
            ("cluster.update", service, format!("cluster={}", cluster.name))
        }
        NamingChange::Drain { .. } | NamingChange::Maintenance { .. } => return None,
        NamingChange::Edit { service, edit, instances } if edit.mode == EditMode::Reset => {
            ("instance.reset", service, format_instances(instances))
        }
        NamingChange::Edit { service, edit, instances: refs } => {
            let enabled = edit.enabled.map(|enabled| format!("enabled={enabled} "));
            let weight = edit.weight_bits.map(|bits| format!("weight={} ", f64::from_bits(bits)));
            let parts = [enabled, weight, Some(format_instances(refs))];
            ("instance.update", service, parts.into_iter().flatten().collect())
        }
        NamingChange::RemoveOverrides { service, instances: refs } => {
            ("instance.reset", service, format_instances(refs))
        }
    };
    let ServiceRef { namespace, group, service: name } = service;
    let resource = Resource::Item { namespace, group, kind: ResourceKind::Naming, name };
    Some((operation, format_resource(&resource), detail))
}

/// Returns one entry for each service.
fn describe_drain(body: &[u8]) -> Vec<ChangeDescription> {
    let Ok(command) = DrainCommand::decode(body) else { return Vec::new() };
    let (operation, prefix) = match &command.start {
        Some(drain) => ("instance.drain", format!("maintenance={} ", drain.is_maintenance)),
        None => ("instance.undrain", String::new()),
    };

    let namespace = &command.namespace;
    let describe = |ServiceTargets { group, name, instances, .. }: &ServiceTargets| {
        let resource = Resource::Item { namespace, group, kind: ResourceKind::Naming, name };
        let listed = instances.iter().take(INSTANCES_MAX);
        let listed: Vec<_> = listed.map(|it| format!("{}:{}", it.ip, it.port)).collect();
        let detail = format!("{prefix}count={} instances={}", instances.len(), listed.join(","));
        (operation, format_resource(&resource), detail)
    };
    command.services.iter().map(describe).collect()
}

/// Returns one entry for each rule.
fn describe_maintenance(body: &[u8]) -> Vec<ChangeDescription> {
    let Ok(command) = MaintenanceCommand::decode(body) else { return Vec::new() };
    let describe = |rule: &Rule| {
        let [namespace, group, name]: [&str; 3] = match &rule.scope {
            maintenance::Scope::All => ["*"; 3],
            maintenance::Scope::Namespace { namespace } => [namespace, "*", "*"],
            maintenance::Scope::Service { namespace, group, name } => [namespace, group, name],
        };
        let resource = Resource::Item { namespace, group, kind: ResourceKind::Naming, name };

        let operation = if rule.drain.is_some() { "host.drain" } else { "host.undrain" };
        let port = rule.port.map_or("*".to_owned(), |port| port.to_string());
        (operation, format_resource(&resource), format!("host={} port={port}", command.ip))
    };
    command.rules.iter().map(describe).collect()
}

fn format_instances(refs: InstanceRefs<'_>) -> String {
    let listed = refs.iter().take(INSTANCES_MAX);
    let listed: Vec<_> =
        listed.map(|instance| format!("{}:{}", instance.ip, instance.port)).collect();
    format!("count={} instances={}", refs.iter().count(), listed.join(","))
}

fn config_object_name(ConfigName { data_id, group, namespace }: ConfigName<'_>) -> String {
    format_resource(&Resource::Item { namespace, group, kind: ResourceKind::Config, name: data_id })
}
