//! Renders actions as the fields of the audit log. These texts are a released interface.

use super::action::{
    AccessAction, Action, ApprovalAction, ConfigAction, InstanceAction, InstanceAddress,
    InstanceList, NamespaceAction, Object, ServerAction, ServiceAction, SharingAction,
};
use nacre_shards::config::change::plan::format_stages;
use nacre_shards::config::change::policy::Policy;
use nacre_shards::config::change::{ChangeAction, ChangeEvent};
use nacre_shards::config::sharing::record::{Export, Header, Link};
use nacre_shards::config::sharing::sites::Mirror;
use nacre_types::ResourceName;
use std::fmt::{self, Display, Formatter};

/// An action as people read it. Code that needs one of its values matches the [`Action`] instead.
#[derive(Debug)]
pub struct ActionText {
    pub operation: &'static str,
    pub detail: String,
}

fn plain(operation: &'static str) -> ActionText {
    detailed(operation, String::new())
}

fn detailed(operation: &'static str, detail: String) -> ActionText {
    ActionText { operation, detail }
}

impl Action {
    pub fn render(&self) -> ActionText {
        match self {
            Self::Write | Self::DrainRequest => plain("write"),
            Self::InvalidCommand { error } => detailed("invalid", (*error).to_owned()),
            Self::Config(action) => action.render(),
            Self::Instance(action) => action.render(),
            Self::Service(action) => action.render(),
            Self::Namespace(action) => action.render(),
            Self::Approval(action) => action.render(),
            Self::Sharing(action) => action.render(),
            Self::Access(action) => action.render(),
            Self::Server(action) => action.render(),
        }
    }
}

impl ConfigAction {
    fn render(&self) -> ActionText {
        match self {
            Self::Publish { gray: None, bytes, author } => {
                detailed("config.publish", format!("bytes={bytes} author={author}"))
            }
            Self::Publish { gray: Some(gray), bytes, author } => {
                let detail = format!("gray={gray} bytes={bytes} author={author}");
                detailed("config.gray.publish", detail)
            }
            Self::Delete { gray: None } => plain("config.delete"),
            Self::Delete { gray: Some(gray) } => {
                detailed("config.gray.delete", format!("gray={gray}"))
            }
            Self::Batch { items, source } => {
                detailed("config.batch", format!("items={items} source={source}"))
            }
            Self::BatchRequest { items, is_dry_run } => {
                let operation = if *is_dry_run { "config.batch.check" } else { "config.batch" };
                detailed(operation, format!("items={items}"))
            }
        }
    }
}

impl InstanceAction {
    fn render(&self) -> ActionText {
        match self {
            Self::Register(None) => plain("instance.register"),
            Self::Register(Some(address)) => {
                detailed("instance.register", format!("instance={address}"))
            }
            Self::Deregister(address) => {
                detailed("instance.deregister", format!("instance={address}"))
            }
            Self::SetHealth { first, is_healthy, others } => {
                let detail = format!("instance={first} healthy={is_healthy} others={others}");
                detailed("instance.set_health", detail)
            }
            Self::Update { instances, enabled, weight } => {
                let enabled = enabled.map(|it| format!("enabled={it} ")).unwrap_or_default();
                let weight = weight.map(|it| format!("weight={it} ")).unwrap_or_default();
                detailed("instance.update", format!("{enabled}{weight}{instances}"))
            }
            Self::Reset(instances) => detailed("instance.reset", instances.to_string()),
            Self::Drain { instances, is_maintenance } => {
                detailed("instance.drain", format!("maintenance={is_maintenance} {instances}"))
            }
            Self::Undrain(instances) => detailed("instance.undrain", instances.to_string()),
            Self::DrainHost { ip, port } => detailed("host.drain", host_detail(ip, *port)),
            Self::UndrainHost { ip, port } => detailed("host.undrain", host_detail(ip, *port)),
        }
    }
}

fn host_detail(ip: &str, port: Option<u32>) -> String {
    match port {
        Some(port) => format!("host={ip} port={port}"),
        None => format!("host={ip} port=*"),
    }
}

impl ServiceAction {
    fn render(&self) -> ActionText {
        match self {
            Self::Create => plain("service.create"),
            Self::Update => plain("service.update"),
            Self::UpdateCluster { cluster } => {
                detailed("cluster.update", format!("cluster={cluster}"))
            }
            Self::Delete => plain("service.delete"),
            Self::DismissOutage => plain("service.retire"),
        }
    }
}

impl NamespaceAction {
    fn render(&self) -> ActionText {
        match self {
            Self::Create => plain("namespace.create"),
            Self::Update => plain("namespace.update"),
            Self::Delete => plain("namespace.delete"),
            Self::SetNetworks { networks } => {
                let networks = if networks.is_empty() { "*" } else { networks };
                detailed("namespace.networks", format!("networks={networks}"))
            }
            Self::SetEnforcement { is_enforced: true } => plain("auth.enforce"),
            Self::SetEnforcement { is_enforced: false } => plain("auth.observe"),
            Self::SetCapacity { quota, content_bytes } => {
                detailed("capacity.set", format!("quota={quota} max_bytes={content_bytes}"))
            }
        }
    }
}

impl ApprovalAction {
    fn render(&self) -> ActionText {
        let commented = |operation, comment| detailed(operation, format!("comment={comment}"));
        match self {
            Self::SetPolicy(policy) => detailed("policy.set", policy_detail(policy)),
            Self::DeletePolicy => plain("policy.delete"),
            Self::CreateChange { comment } => commented("change.create", comment),
            Self::EditChange { comment } => commented("change.edit", comment),
            Self::Act { action, comment } => commented(change_operation(*action), comment),
            Self::Transition { event, digest } => {
                let ChangeEvent { kind, reason, stage, text, .. } = &**event;
                let detail = format!(
                    "event={} reason={} stage={stage} digest={} text={text}",
                    kind.name(),
                    reason.name(),
                    hex::encode(digest)
                );
                detailed("change.transition", detail)
            }
        }
    }
}

fn policy_detail(policy: &Policy) -> String {
    format!(
        "pattern={}/{} approvals={} approvers={} bypass={} exempt={} minimum_plan={}",
        policy.group,
        policy.data_id,
        policy.approvals,
        policy.approver_roles.join(","),
        policy.bypass_roles.join(","),
        policy.exempt_users.join(","),
        format_stages(&policy.minimum_stages)
    )
}

fn change_operation(action: ChangeAction) -> &'static str {
    match action {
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
    }
}

impl SharingAction {
    fn render(&self) -> ActionText {
        match self {
            Self::SetExport(export) => detailed("export.set", export_detail(export)),
            Self::ChangeConsumers { added, removed } => {
                let detail = format!("added={} removed={}", added.join(","), removed.join(","));
                detailed("export.change_consumers", detail)
            }
            Self::DeleteExport => plain("export.delete"),
            Self::SetLink(link) => detailed("link.set", link_detail(link)),
            Self::DeleteLink => plain("link.delete"),
            Self::SetSite { servers } => {
                detailed("site.set", format!("servers={}", servers.join(",")))
            }
            Self::DeleteSite => plain("site.delete"),
            Self::SetMirror(mirror) => detailed("mirror.set", mirror_detail(mirror)),
            Self::DeleteMirror => plain("mirror.delete"),
        }
    }
}

fn sharing_detail(header: &Header, options: &str) -> String {
    let Header { kind, group, pattern, comment, .. } = header;
    format!("kind={} pattern={group}/{pattern} {options} comment={comment}", kind.name())
}

fn export_detail(export: &Export) -> String {
    let options = format!(
        "consumers={} count_in_rollouts={} dubbo={} interfaces={}",
        export.consumers.join(","),
        !export.rollouts_ignore_consumers,
        export.includes_dubbo.0,
        export.mapped_interfaces()
    );
    sharing_detail(&export.header, &options)
}

fn link_detail(link: &Link) -> String {
    let sources = link.sources.iter().map(|it| format!("{}/{}", it.namespace, it.group));
    let options = format!(
        "bypass_approval={} sources={} mode={} min_available={} stable_seconds={} dubbo={}",
        link.bypasses_approval,
        Vec::from_iter(sources).join(","),
        link.mode.name(),
        link.min_available,
        link.stable_seconds,
        link.includes_dubbo
    );
    sharing_detail(&link.header, &options)
}

fn mirror_detail(mirror: &Mirror) -> String {
    let released = mirror.config_releases.last().filter(|it| it.revision == mirror.revision);
    let disabled = mirror.disabled_instances.iter().rev();
    let disabled = disabled.map(|it| format!("{}/{}:{}", it.service, it.ip, it.port));

    format!(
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
    )
}

impl AccessAction {
    fn render(&self) -> ActionText {
        match self {
            Self::CreateFirstAdministrator => plain("user.create_admin"),
            Self::CreateUser => plain("user.create"),
            Self::SetPassword => plain("user.set_password"),
            Self::DeleteUser => plain("user.delete"),
            Self::GrantRole { user } => detailed("role.grant", format!("user={user}")),
            Self::RevokeRole { user } => {
                detailed("role.revoke", format!("user={}", user.as_deref().unwrap_or("*")))
            }
            Self::GrantPermission { actions, resource } => {
                let detail = format!("action={} resource={resource}", actions.text());
                detailed("permission.grant", detail)
            }
            Self::RevokePermission { actions, resource } => {
                let detail = format!("action={} resource={resource}", actions.text());
                detailed("permission.revoke", detail)
            }
            Self::CreateToken { role, expires_ms } => {
                detailed("token.create", format!("role={role} expires_ms={expires_ms}"))
            }
            Self::RevokeToken => plain("token.revoke"),
        }
    }
}

impl ServerAction {
    fn render(&self) -> ActionText {
        match self {
            Self::AddMember { replaces: None } => plain("member.add"),
            Self::AddMember { replaces: Some(other) } => {
                detailed("member.add", format!("replaces={other}"))
            }
            Self::RemoveMember => plain("member.remove"),
            Self::TransferLeader => plain("member.transfer_leader"),
            Self::RaftCommand { command } => detailed("raft.command", format!("command={command}")),
            Self::SetSwitch { value } => detailed("switch.set", format!("value={value}")),
            Self::SetLogLevel { level } => detailed("log.set_level", format!("level={level}")),
            Self::UnblockLocks => plain("locks.unblock"),
            Self::ResetHistograms => plain("histograms.reset"),
            Self::TestWebhook => plain("webhook.test"),
            Self::Read => plain("admin.read"),
            Self::Backup => plain("admin.backup"),
        }
    }
}

/// Services and configs have the syntax of permissions.
impl Display for Object {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => Ok(()),
            Self::Named(name) => out.write_str(name),
            Self::Item { kind, name: ResourceName { namespace, group, name } } => {
                write!(out, "{namespace}:{group}:{}/{name}", kind.text())
            }
            Self::Services { namespace } => {
                write!(out, "{}:*:naming/*", namespace.as_deref().unwrap_or("*"))
            }
            Self::Namespace(id) => write!(out, "namespace/{id}"),
            Self::Group(name) => write!(out, "group/{name}"),
            Self::Change { namespace, id } => write!(out, "change/{namespace}/{id}"),
            Self::Policy { namespace, name } => write!(out, "policy/{namespace}/{name}"),
            Self::Sharing { side, namespace, name } => {
                write!(out, "{}/{namespace}/{name}", side.name())
            }
            Self::Site(name) => write!(out, "site/{name}"),
            Self::Mirror { namespace } => write!(out, "mirror/{namespace}"),
            Self::User(name) => write!(out, "user/{name}"),
            Self::Role(name) => write!(out, "role/{name}"),
            Self::Token(name) => write!(out, "token/{name}"),
            Self::Member(address) => write!(out, "member/{address}"),
            Self::Switch(entry) => write!(out, "switch/{entry}"),
            Self::Logger(name) => write!(out, "log/{name}"),
            Self::Webhook(number) => write!(out, "webhook/{}", number.as_deref().unwrap_or("*")),
            Self::Locks => out.write_str("lock/*"),
            Self::Histograms => out.write_str("histograms"),
        }
    }
}

impl Display for InstanceAddress {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.ip, self.port)
    }
}

impl Display for InstanceList {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let listed = Vec::from_iter(self.listed.iter().map(InstanceAddress::to_string));
        write!(out, "count={} instances={}", self.count, listed.join(","))
    }
}
