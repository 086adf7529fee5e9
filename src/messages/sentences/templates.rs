//! The English texts of the timeline's sentences. The console translates them by key.

use serde::Serialize;

macro_rules! templates {
    ($($variant:ident = $key:literal, $template:literal;)*) => {
        /// A later release may add keys.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        pub enum PhraseKey {
            $(#[serde(rename = $key)] $variant,)*
        }

        impl PhraseKey {
            #[cfg(test)]
            pub(super) const ALL: &[Self] = &[$(Self::$variant),*];

            pub fn parse(key: &str) -> Option<Self> {
                match key {
                    $($key => Some(Self::$variant),)*
                    _ => None,
                }
            }

            pub(super) fn template(self) -> &'static str {
                match self {
                    $(Self::$variant => $template,)*
                }
            }
        }
    };
}

templates! {
    // Sentences. Most keys are an operation of the audit log, or the kind of a row.
    Published = "published", "{user} published {subject}";
    Deleted = "deleted", "{user} deleted {subject}";
    PublishedGray = "published.gray", "{user} published the gray release {gray} of {subject}";
    DeletedGray = "deleted.gray", "{user} stopped the gray release {gray} of {subject}";
    PublishedChange = "published.change", "{user} published {subject} in {change}";
    DeletedChange = "deleted.change", "{user} deleted {subject} in {change}";
    RolledBack = "rolled-back", "{user} rolled back {change}, which affects {subject}";
    ConfigPublish = "config.publish", "{user} published {subject} under the name of {member}";
    ConfigGrayPublish = "config.gray.publish",
        "{user} published a gray release of {subject} under the name of {member}";
    ConfigDelete = "config.delete", "{user} deleted {subject}";
    ConfigGrayDelete = "config.gray.delete", "{user} stopped a gray release of {subject}";
    InstanceRegister = "instance.register", "{user} registered {instances} of {subject}";
    InstanceDeregister = "instance.deregister", "{user} deregistered {instances} of {subject}";
    InstanceSetHealth = "instance.set_health", "{user} set the health of {instances} of {subject}";
    InstanceUpdate = "instance.update", "{user} edited {instances} of {subject}";
    InstanceReset = "instance.reset", "{user} reset the edits of {instances} of {subject}";
    InstanceDrain = "instance.drain", "{user} drained {instances} of {subject}";
    InstanceUndrain = "instance.undrain", "{user} ended the drain of {instances} of {subject}";
    InstanceHealthy = "instance-healthy", "{user} marked {instances} of {subject} as healthy";
    InstanceUnhealthy = "instance-unhealthy", "{user} marked {instances} of {subject} as unhealthy";
    InstanceEnabled = "instance-enabled", "{user} enabled {instances} of {subject}";
    InstanceDisabled = "instance-disabled", "{user} disabled {instances} of {subject}";
    InstanceWeight = "instance-weight",
        "{user} set the weight of {instances} of {subject} to {weight}";
    HostDrain = "host.drain", "{user} drained {host} for maintenance";
    HostUndrain = "host.undrain", "{user} ended the maintenance of {host}";
    ServiceCreate = "service.create", "{user} created the service {subject}";
    ServiceUpdate = "service.update", "{user} edited the service {subject}";
    ServiceDelete = "service.delete", "{user} deleted the service {subject}";
    ServiceRetire = "service.retire", "{user} dismissed the outage of {subject}";
    ClusterUpdate = "cluster.update", "{user} edited the cluster {value} of {subject}";
    ChangeCreate = "change.create", "{user} proposed {change}";
    ChangeEdit = "change.edit", "{user} edited {change}";
    ChangeApprove = "change.approve", "{user} approved {change}";
    ChangeReject = "change.reject", "{user} rejected {change}";
    ChangeWithdraw = "change.withdraw", "{user} withdrew {change}";
    ChangePublish = "change.publish", "{user} published {change}";
    ChangeBypass = "change.bypass", "{user} published {change} without approval";
    ChangeRetry = "change.retry", "{user} retried {change}";
    ChangeRevert = "change.revert", "{user} requested a rollback of {change}";
    ChangeDelete = "change.delete", "{user} deleted the record of {change}";
    PolicySet = "policy.set", "{user} saved the approval policy {name}";
    PolicyDelete = "policy.delete", "{user} deleted the approval policy {name}";
    NamespaceCreate = "namespace.create", "{user} created the namespace {namespace}";
    NamespaceUpdate = "namespace.update", "{user} edited the namespace {namespace}";
    NamespaceDelete = "namespace.delete", "{user} deleted the namespace {namespace}";
    NamespaceNetworks = "namespace.networks", "{user} set the allowed networks of {namespace}";
    AuthEnforce = "auth.enforce", "{user} enforced permissions in {namespace}";
    AuthObserve = "auth.observe", "{user} stopped enforcing permissions in {namespace}";
    CapacitySet = "capacity.set", "{user} set the quota of {name}";
    ExportSet = "export.set", "{user} saved the export {name}";
    ExportChangeConsumers = "export.change_consumers",
        "{user} changed the consumers of the export {name}";
    ExportDelete = "export.delete", "{user} deleted the export {name}";
    LinkSet = "link.set", "{user} saved the link {name}";
    LinkDelete = "link.delete", "{user} deleted the link {name}";
    SiteSet = "site.set", "{user} saved the site {name}";
    SiteDelete = "site.delete", "{user} deleted the site {name}";
    MirrorSet = "mirror.set", "{user} saved the mirror {namespace}";
    MirrorDelete = "mirror.delete", "{user} deleted the mirror {namespace}";
    UserCreate = "user.create", "{user} created the user {name}";
    UserCreateAdmin = "user.create_admin", "{user} created the administrator {name}";
    UserSetPassword = "user.set_password", "{user} set the password of {name}";
    UserDelete = "user.delete", "{user} deleted the user {name}";
    RoleGrant = "role.grant", "{user} gave {member} the role {name}";
    RoleRevoke = "role.revoke", "{user} removed {member} from the role {name}";
    PermissionGrant = "permission.grant", "{user} granted the role {name} {permission}";
    PermissionRevoke = "permission.revoke", "{user} revoked {permission} from the role {name}";
    TokenCreate = "token.create", "{user} created the API token {name}";
    TokenRevoke = "token.revoke", "{user} revoked the API token {name}";
    MemberAdd = "member.add", "{user} added the node {name}";
    MemberReplace = "member.replace", "{user} replaced the node {value} with {name}";
    MemberRemove = "member.remove", "{user} removed the node {name}";
    MemberTransferLeader = "member.transfer_leader", "{user} transferred the leadership to {name}";
    RaftCommand = "raft.command", "{user} ran a Raft command";
    SwitchSet = "switch.set", "{user} set the switch {name}";
    LogSetLevel = "log.set_level", "{user} set the level of the log {name} to {value}";
    LocksUnblock = "locks.unblock", "{user} unblocked the locks";
    HistogramsReset = "histograms.reset", "{user} reset the histograms";
    WebhookTest = "webhook.test", "{user} tested the webhooks";
    BackupRestore = "backup.restore", "{user} restored the backup of {object}";
    Write = "write", "{user} sent the request {object}";
    Invalid = "invalid", "{user} sent an invalid command";
    Unknown = "unknown", "{user} ran {operation} {subject} {object}";

    // Parts of sentences.
    Someone = "someone", "Someone";
    Operator = "operator", "An operator";
    Client = "client", "A client";
    NamedClient = "named-client", "A client ({login})";
    SomeChange = "some-change", "a change";
    SomeInstances = "some-instances", "instances";
    SomeHost = "some-host", "a host";
    SomeUser = "some-user", "a user";
    SomePermission = "some-permission", "a permission";
    AllUsers = "all-users", "all users";
    AllNamespaces = "all-namespaces", "all namespaces";
    OnCall = "on-call", "the on-call permission";
    ReadAccess = "read-access", "read access to {resource}";
    WriteAccess = "write-access", "write access to {resource}";
    FullAccess = "full-access", "read and write access to {resource}";
    NotRecorded = "not-recorded", "(not recorded)";
    WithWeight = "with-weight", "weight {weight}";
    WithoutApproval = "without-approval", "without approval";
    ProposedBy = "proposed-by", "proposed by {proposer}";
}
