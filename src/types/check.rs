//! Every finding that `nacre status` can report.
//!
//! The manual's table and the keys of the console's translations are generated from this list.

/// How a finding affects the verdict on the cluster's health.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The cluster is not healthy.
    Fault,
    /// The health cannot be confirmed.
    Unknown,
    /// It needs attention, but must not stop a rolling restart.
    Warning,
    /// It needs no attention.
    Note,
}

macro_rules! checks {
    ($($variant:ident = $name:literal, $severity:ident, $meaning:literal, $remedy:literal;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Check {
            $(#[doc = $meaning] $variant,)+
        }

        impl Check {
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            /// The name in the API and in metrics. It never changes.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
            }

            pub const fn severity(self) -> Severity {
                match self { $(Self::$variant => Severity::$severity,)+ }
            }

            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$variant => $meaning,)+ }
            }

            /// What an operator should do, in Markdown with links to the manual's pages.
            pub const fn remedy(self) -> &'static str {
                match self { $(Self::$variant => $remedy,)+ }
            }
        }
    };
}

checks! {
    AcceptedTokenKey = "accepted-token-key", Note,
        "When a token of the accepted signing key was last used.",
        "Remove the key once it is [no longer used](rotation.md#token-signing-key).";
    Backup = "backup", Fault,
        "The last scheduled backup failed.",
        "Correct the [cause](monitoring.md#nacrebackupfailing) in the message.";
    Behind = "behind", Fault,
        "The node has not stored or applied committed entries, and is not ready.",
        "Check its [disk, network and CPU](monitoring.md#nacrenodebehind).";
    Certificate = "certificate", Fault,
        "A server certificate has expired, or is not valid yet.",
        "[Replace it](rotation.md), or correct the clock.";
    ClusterVersion = "cluster-version", Fault,
        "The cluster version is too low for this node, which therefore rejects writes.",
        "Remove `nacre.cluster.max-version` on [every node](upgrading.md#cluster-version).";
    Cores = "cores", Fault,
        "A shard does not respond.",
        "Check the CPU of the node, and restart it if the finding stays.";
    Database = "database", Fault,
        "The external database is unavailable, read-only, or has rows that cannot be read.",
        "Correct the [cause](monitoring.md#nacredatabasefailing) in the message.";
    DiskFailed = "disk-failed", Fault,
        "A write to the disk failed, or files were removed. The node rejects writes.",
        "Take a backup [before you restart](troubleshooting.md#the-disk-is-full-or-has-failed).";
    DiskFull = "disk-full", Fault,
        "The disk has less free space than the reserve, so the store is read-only.",
        "[Free some space](troubleshooting.md#the-disk-is-full-or-has-failed).";
    Diverged = "diverged", Fault,
        "The node's state differs from that of a quorum, so it is out of service.",
        "Back it up, then start it with an [empty data \
         directory](monitoring.md#nacrestatemismatch).";
    DuplicateNode = "duplicate-node", Fault,
        "Several nodes have the same identity, as after cloning a host.",
        "Stop the copies, and start them with empty data directories.";
    ForeignCluster = "foreign-cluster", Fault,
        "A listed node belongs to another cluster.",
        "Decide [which cluster to keep](monitoring.md#nacreforeigncluster).";
    Forked = "forked", Fault,
        "The other members have lost entries that this node has applied.",
        "Back this node up, then [choose a history](monitoring.md#nacreforkedhistory).";
    History = "history", Warning,
        "Config history was deleted before its age limit.",
        "Raise the [limit](config-history.md#limits) in the message.";
    IdentityProvider = "identity-provider", Warning,
        "The keys of the OIDC identity provider cannot be fetched.",
        "Check the [provider](monitoring.md#nacreloginservicefailing).";
    IdentityProviderSecret = "identity-provider-secret", Fault,
        "The identity provider rejects the client ID or secret, so single sign-on fails.",
        "Correct the [secret](rotation.md).";
    IncompleteView = "incomplete-view", Fault,
        "The instances of running members do not arrive.",
        "Check the [network](instance-availability.md#incomplete-lists) between the named \
         members.";
    KeyService = "key-service", Fault,
        "The key service is unavailable. The node runs, but could not restart.",
        "[Restore the service](monitoring.md#nacrecannotrestart) before any restart.";
    KubernetesApi = "kubernetes-api", Fault,
        "Watches of Kubernetes resources are failing.",
        "Check the API server, and nacre's [permissions](kubernetes.md).";
    KubernetesConfig = "kubernetes-config", Fault,
        "Configs are not in sync with Kubernetes.",
        "Correct the [objects](kubernetes.md) in the message.";
    KubernetesDiscovery = "kubernetes-discovery", Fault,
        "A discovery resource of Kubernetes is not in sync.",
        "Correct the [objects](kubernetes.md) in the message.";
    KubernetesImport = "kubernetes-import", Fault,
        "Services of Kubernetes are not imported.",
        "Correct the [objects](kubernetes.md) in the message.";
    KubernetesPublish = "kubernetes-publish", Fault,
        "Services are not published to Kubernetes.",
        "Correct the [objects](kubernetes.md) in the message.";
    Ldap = "ldap", Warning,
        "An LDAP server is unavailable.",
        "Check the [server](monitoring.md#nacreloginservicefailing).";
    LdapPassword = "ldap-password", Fault,
        "The LDAP directory rejects the password of the search account.",
        "Correct the [password](rotation.md#database-and-ldap-passwords).";
    LinksDown = "links-down", Fault,
        "Replication links from other members keep failing.",
        "Check the [network](monitoring.md#nacrereplicationlinkfailing).";
    LocksBlocked = "locks-blocked", Fault,
        "After a restore, no lock can be acquired yet.",
        "[Wait, or unblock them](monitoring.md#nacrelocksblocked).";
    Members = "members", Fault,
        "Members are unreachable.",
        "[Start or replace them](monitoring.md#nacrememberunreachable).";
    MembersNotJoined = "members-not-joined", Fault,
        "Listed nodes have never joined the cluster.",
        "Start them, or remove them from the [member list](clustering.md).";
    MembersNotReady = "members-not-ready", Fault,
        "Members respond, but are not ready.",
        "Run `nacre status` on their hosts.";
    Memory = "memory", Fault,
        "The memory budget is exhausted, so requests that add state are rejected.",
        "[Delete data, or raise the limit](troubleshooting.md#the-memory-budget-is-exhausted).";
    Mirrors = "mirrors", Fault,
        "Mirrors of other sites are not in sync.",
        "`nacre site list` shows the [cause](sites.md).";
    NacosConflicts = "nacos-conflicts", Fault,
        "The node differs from the Nacos server that it has replaced.",
        "`nacre check-config` [names the settings](operations.md#check-the-settings).";
    OpenFiles = "open-files", Fault,
        "The limit of open files is reached, so new connections are closed.",
        "Raise the limit of the process.";
    Overloaded = "overloaded", Fault,
        "The node stays behind with its input.",
        "[Give it more CPU](troubleshooting.md#the-node-is-overloaded).";
    Quorum = "quorum", Fault,
        "There is no quorum, so writes are rejected.",
        "[Start the missing members](monitoring.md#nacrenoquorum).";
    Readiness = "readiness", Fault,
        "The node is starting, stopping or not ready.",
        "Its other findings have the \
         [cause](troubleshooting.md#the-node-is-not-ready-or-writes-fail-with-503).";
    ReloadClusterSecret = "reload-cluster-secret", Fault,
        "The cluster secret cannot be reloaded. The node keeps the previous content.",
        "Correct the file before the next restart.";
    ReloadGrpcTls = "reload-grpc-tls", Fault,
        "The certificate of the gRPC port cannot be reloaded. The node keeps the previous \
         content.",
        "Correct the file before the next restart.";
    ReloadHttpTls = "reload-http-tls", Fault,
        "The certificate of the HTTP port cannot be reloaded. The node keeps the previous \
         content.",
        "Correct the file before the next restart.";
    ReloadRules = "reload-rules", Fault,
        "The rate limit rules cannot be reloaded. The node keeps the previous content.",
        "Correct the file before the next restart.";
    ReloadSettings = "reload-settings", Fault,
        "The settings file cannot be reloaded. The node keeps the previous content.",
        "Correct the file before the next restart.";
    ReloadSigningKey = "reload-signing-key", Fault,
        "The token signing key cannot be reloaded. The node keeps the previous content.",
        "Correct the file before the next restart.";
    RetainedTooLong = "retained-too-long", Fault,
        "Instances have been listed for over 3 min without contact to their clients.",
        "[Find what extends the wait](monitoring.md#nacreinstancesretainedtoolong).";
    RollingChange = "rolling-change", Fault,
        "A setting that must agree has recently changed on some nodes. A node's own status only \
         warns, and exits with 0.",
        "[Complete the change](clustering.md#settings-that-must-agree) on all nodes.";
    SecretOverridden = "secret-overridden", Fault,
        "A key or password has changed in the settings file, but another source overrides it.",
        "Change it in [that source](monitoring.md#nacresecretoverridden).";
    Server = "server", Fault,
        "An address that the command was given is not ready.",
        "Check that node, or correct the address.";
    Settings = "settings", Fault,
        "A setting that must agree differs between members.",
        "Give it the [same value](clustering.md#settings-that-must-agree) on all nodes.";
    SettingsRemark = "settings", Note,
        "Members have very different memory limits, or a higher limit of an absent member still \
         applies.",
        "None, unless the difference is unintended.";
    Startup = "startup", Fault,
        "The starting node waits for other members, or for data.",
        "The message says what it waits for.";
    StateMismatch = "state-mismatch", Fault,
        "The states of some members differ.",
        "[Replace the member](monitoring.md#nacrestatemismatch) that differs from the others.";
    Store = "store", Fault,
        "The store is not open.",
        "Wait until the node has started, or read its log.";
    Unreadable = "unreadable", Unknown,
        "A node has not reported its health.",
        "Check that it runs, and repeat the command.";
    WebhookDelivery = "webhook-delivery", Warning,
        "Deliveries to a webhook are failing.",
        "Check the [receiver](monitoring.md#nacrewebhookfailing).";
    WebhookFilter = "webhook-filter", Warning,
        "A filter of a webhook matches nothing.",
        "Correct the [filter](monitoring.md#nacrewebhookfilterunmatched).";
    WebhookFormat = "webhook-format", Note,
        "A webhook's format may not suit its receiver.",
        "Select the [format](webhooks.md) in the message.";
    WebhookSettings = "webhook-settings", Warning,
        "The webhooks differ between members.",
        "Give all nodes the [same webhooks](monitoring.md#nacrewebhooksettingsdiffer).";
}
