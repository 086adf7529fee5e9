//! The table of all known keys: those that have an effect, and those that are accepted without one.
//!
//! Names are those of Nacos (`ops.md` 3), so that an existing `application.properties` can be used;
//! `nacre.*` keys are our own. `--help` is generated from this table, so it lists only keys that
//! work.

mod near;
pub mod reference;

pub use near::nearest;

use crate::boot::text::is_unseen;
use reference::{FAMILIES, LACKING, TOLERATED};

/// The type and range of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// `true` or `false`.
    Flag,
    /// A whole number with its unit.
    Whole { min: u64, max: u64, unit: &'static str },
    /// A number from 0 to 1.
    Share,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// Any text; the code that uses the value checks it further.
    Text(&'static str),
}

impl Shape {
    /// The allowed values, for `--help` and error messages.
    pub fn allowed(self) -> String {
        match self {
            Shape::Flag => "true or false".to_owned(),
            Shape::Whole { min, max, unit: "" } => format!("a whole number, {min} to {max}"),
            Shape::Whole { min, max, unit } => format!("whole {unit}, {min} to {max}"),
            Shape::Share => "a number from 0 to 1".to_owned(),
            Shape::OneOf(words) => {
                let shown: Vec<_> = words.iter().map(|word| quoted(word)).collect();
                format!("one of {}", shown.join(", "))
            }
            Shape::Text(what) => what.to_owned(),
        }
    }

    /// Whether a value has this type and range.
    pub fn fits(self, value: &str) -> bool {
        match self {
            Shape::Flag => flag(value).is_some(),
            Shape::Whole { min, max, .. } => {
                value.parse::<u64>().is_ok_and(|number| (min..=max).contains(&number))
            }
            Shape::Share => value.parse::<f32>().is_ok_and(|share| (0.0..=1.0).contains(&share)),
            Shape::OneOf(words) => words.iter().any(|word| word.eq_ignore_ascii_case(value)),
            Shape::Text(_) => true,
        }
    }
}

fn quoted(word: &str) -> &str {
    if word.is_empty() { "\"\"" } else { word }
}

/// Parses a boolean with the words that Spring accepts.
pub fn flag(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Some(true),
        "false" | "off" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// A key that has an effect.
#[derive(Debug, PartialEq, Eq)]
pub struct Key {
    pub name: &'static str,
    /// Older names, and those used by the published container images. Within one source the key's
    /// own name wins.
    pub others: &'static [&'static str],
    pub shape: Shape,
    /// The default as it would be written in a file; empty means "not set".
    pub default: &'static str,
    pub help: &'static str,
}

impl Key {
    /// Whether its value is a secret and never shown.
    pub fn is_secret(&self) -> bool {
        const SECRETS: [&str; 11] = [
            TOKEN_KEY.name,
            OIDC_SECRET.name,
            LDAP_PASSWORD.name,
            CLUSTER_SECRET.name,
            DB_PASSWORD.name,
            DB_PASSWORD_1.name,
            TLS_PASSWORD.name,
            HTTPS_PASSWORD.name,
            HTTPS_TRUST_PASSWORD.name,
            WEBHOOK_URL.name,
            WEBHOOK_SECRET.name,
        ];
        SECRETS.contains(&self.name)
    }
}

/// A day, the maximum of all timers.
const DAY_MS: u64 = 86_400_000;

const fn ms(min: u64, max: u64) -> Shape {
    Shape::Whole { min, max, unit: "milliseconds" }
}

const fn count(min: u64, max: u64) -> Shape {
    Shape::Whole { min, max, unit: "" }
}

macro_rules! keys {
    ($(
        $id:ident = $name:literal, $others:expr, $shape:expr, $default:literal, $help:literal;
    )*) => {
        $(
            #[doc = $help]
            pub const $id: Key = Key {
                name: $name,
                others: &$others,
                shape: $shape,
                default: $default,
                help: $help,
            };
        )*
        /// All keys that have an effect, in the order in which `--help` shows them.
        pub const USED: &[Key] = &[$($id),*];
    };
}

keys! {
    ADDRESS = "server.address", [],
        Shape::Text("IP addresses or host names of this machine, separated by commas"), "127.0.0.1",
        "Addresses to listen on. Beyond this machine clients must log in, unless told otherwise.";
    GRPC_ADDRESS = "nacos.remote.grpc.listen.ip", [],
        Shape::Text("IP addresses or host names of this machine, separated by commas"), "",
        "Addresses of the gRPC port, where they differ from server.address.";
    PORT = "nacos.server.main.port", ["server.port", "NACOS_APPLICATION_PORT"],
        Shape::Whole { min: 1, max: 64_535, unit: "" }, "8848",
        "The HTTP port. gRPC listens on this port + 1000.";
    CONSOLE_PORT = "nacos.console.port", [], count(1, 65_535), "8080",
        "The console's own port: /v3/console, /v3/auth. When absent 8080, if nobody has it.";
    CONSOLE_PATH = "nacos.console.contextPath", [], Shape::Text("a path, or / for none"), "/",
        "What every path on the console's port starts with.";
    CONSOLE_PAGES = "nacos.console.ui.enabled", [], Shape::Flag, "true",
        "Whether browsers get the console's pages, on its own port and on the HTTP port.";
    CONTEXT_PATH = "nacos.server.contextPath",
        ["server.servlet.contextPath", "server.contextPath"],
        Shape::Text("a path such as /nacos, or / for none"), "/nacos",
        "What every HTTP path starts with.";
    DATA = "nacre.data", [],
        Shape::Text("a directory"), "./data",
        "Where everything is kept. Its conf/application.properties is read without --config.";
    DATA_KMS = "nacre.data.kms", [],
        Shape::Text("unix:/path"), "",
        "A key service (Kubernetes' KMS v2 plugins) whose key encrypts the data directory.";
    BACKUP_DIRECTORY = "nacre.backup.directory", [], Shape::Text("a directory"), "",
        "Where scheduled backups are written. They are off when absent.";
    BACKUP_INTERVAL = "nacre.backup.interval-seconds", [],
        Shape::Whole { min: 1, max: 31 * 86_400, unit: "seconds" }, "3600",
        "Time between scheduled backups.";
    BACKUP_KEEP = "nacre.backup.keep", [], count(1, 10_000), "24",
        "Number of scheduled backups that each node keeps.";
    CORES = "nacre.cores", [],
        Shape::Text("CPU numbers such as 0,1 or 0-3"), "",
        "CPUs to run on, one thread each. All this process may use when absent.";
    ENGINE = "nacre.engine", [], Shape::OneOf(&["auto", "io_uring", "epoll"]), "auto",
        "How sockets are served. auto takes io_uring where this machine allows it.";
    LOG = "nacre.log", ["RUST_LOG"],
        Shape::Text("levels such as info or warn,nacre=debug"), "",
        "What is logged. Warnings and one line at the start when absent.";
    LOG_FORMAT = "nacre.log.format", [], Shape::OneOf(&["text", "json"]), "text",
        "How log lines are written.";
    AUTH = "nacos.core.auth.enabled", ["NACOS_AUTH_ENABLE"], Shape::Flag, "",
        "Whether clients must log in. When absent: not on 127.0.0.1, and everywhere else.";
    AUTH_ADMIN = "nacos.core.auth.admin.enabled", ["NACOS_AUTH_ADMIN_ENABLE"], Shape::Flag, "",
        "Whether administrators must log in. When absent: where clients must.";
    AUTH_CONSOLE = "nacos.core.auth.console.enabled", ["NACOS_AUTH_CONSOLE_ENABLE"],
        Shape::Flag, "",
        "Whether the console's users must log in. When absent: where clients must.";
    AUTH_TYPE = "nacos.core.auth.system.type", ["NACOS_AUTH_SYSTEM_TYPE"],
        Shape::Text("nacos, ldap or oidc"), "nacos",
        "Who knows the users: this server; an LDAP directory beside; an OpenID provider.";
    UNBOUND_TOKENS = "nacre.auth.unbound-tokens", [],
        Shape::OneOf(&["until-reset", "accept", "reject"]), "until-reset",
        "Whether tokens of Nacos and earlier releases are valid: until their user's first password \
         reset or deletion, always, or never.";
    LDAP_URL = "nacos.core.auth.ldap.url", [],
        Shape::Text("ldap:// or ldaps:// URLs"), "ldap://localhost:389",
        "The LDAP servers, in failover order, separated by spaces or commas.";
    LDAP_START_TLS = "nacre.auth.ldap.start-tls", [], Shape::Flag, "false",
        "Whether connections to ldap:// servers must be upgraded with StartTLS.";
    LDAP_REFERRALS = "nacre.auth.ldap.referral-urls", [],
        Shape::Text("ldap:// or ldaps:// URLs"), "",
        "The LDAP servers that referrals may lead to, always over TLS. Others are ignored.";
    LDAP_AUTHORITIES = "nacre.auth.ldap.ca-file", [],
        Shape::Text("a PEM file"), "",
        "Who may vouch for a directory over TLS. Whom this machine trusts when absent.";
    LDAP_BASE = "nacos.core.auth.ldap.basedc", [],
        Shape::Text("a distinguished name"), "dc=example,dc=org",
        "Below what its users are.";
    LDAP_READER = "nacos.core.auth.ldap.userDn", [],
        Shape::Text("a distinguished name"), "",
        "Who searches it. When absent nobody in particular.";
    LDAP_TEMPLATE = "nacos.core.auth.ldap.userdn", [],
        Shape::Text("a distinguished name with {0}"), "",
        "The DN of a user, as in Nacos 2.0. Replaces the search unless userDn or basedc is set.";
    LDAP_PASSWORD = "nacos.core.auth.ldap.password", [],
        Shape::Text("a password"), "",
        "The password of who searches.";
    LDAP_ATTRIBUTE = "nacos.core.auth.ldap.filter.prefix", [],
        Shape::Text("an attribute such as uid"), "uid",
        "The attribute that holds what users type.";
    LDAP_CASE = "nacos.core.auth.ldap.case.sensitive", [], Shape::Flag, "true",
        "Whether names of its users that differ in case are two users here.";
    LDAP_TIMEOUT = "nacos.core.auth.ldap.timeout", [], ms(1, 60_000), "3000",
        "How long each step of asking it may take.";
    OIDC_ISSUER = "nacos.core.auth.plugin.oidc.issuer-uri", [],
        Shape::Text("an address such as https://id.example.org/realms/main"), "",
        "Where the OpenID provider is. Its keys and addresses are read from there.";
    OIDC_CLIENT = "nacos.core.auth.plugin.oidc.client-id", [], Shape::Text("a name"), "",
        "What this server is called there.";
    OIDC_SECRET = "nacos.core.auth.plugin.oidc.client-secret", [], Shape::Text("a secret"), "",
        "Its secret there, if it has one. Only the console's login needs it.";
    OIDC_REDIRECT = "nacre.auth.oidc.redirect-uri", [],
        Shape::Text("the console's address with v1/auth/oidc/callback at its end"), "",
        "Where the provider sends browsers back to. When absent the console has no such login.";
    OIDC_SCOPE = "nacos.core.auth.plugin.oidc.scope", [],
        Shape::Text("words separated by spaces"), "openid profile email",
        "What the console's login asks the provider for.";
    OIDC_AUDIENCE = "nacre.auth.oidc.audience", [],
        Shape::Text("names separated by commas"), "",
        "Whom tokens of programs must be made for: one of these. The client-id when absent.";
    OIDC_ALGORITHMS = "nacre.auth.oidc.algorithms", [],
        Shape::Text("some of RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA"),
        "RS256,ES256",
        "What tokens of the provider may be signed with.";
    OIDC_NAME = "nacos.core.auth.plugin.oidc.username-claim", [],
        Shape::Text("the name of a claim"), "preferred_username",
        "What its users are called here, after OIDC_.";
    OIDC_ROLES = "nacos.core.auth.plugin.oidc.roles-claim", [],
        Shape::Text("the name of a claim, or a path such as realm_access.roles"), "",
        "What has their roles. When absent roles, groups, and where Keycloak has them.";
    OIDC_ADMIN = "nacos.core.auth.plugin.oidc.admin-role", [], Shape::Text("a role"), "nacos-admin",
        "Who has this role is an administrator.";
    OIDC_SKEW = "nacre.auth.oidc.clock-skew", [],
        Shape::Whole { min: 0, max: 600, unit: "seconds" }, "60",
        "How much the provider's clock may differ.";
    OIDC_KEYS_TTL = "nacos.core.auth.plugin.oidc.jwks-cache-ttl-seconds", [],
        Shape::Whole { min: 10, max: 86_400, unit: "seconds" }, "3600",
        "How long its keys are used before they are fetched again. Unknown ones are at once.";
    OIDC_LOCAL = "nacre.auth.oidc.local-users", [], Shape::Flag, "false",
        "Whether users of this server may log in as well.";
    OIDC_AUTHORITIES = "nacre.auth.oidc.ca-file", [], Shape::Text("a PEM file"), "",
        "Who may vouch for the provider over TLS. Whom this machine trusts when absent.";
    EXT_AUTHZ = "nacre.auth.ext-authz.address", [],
        Shape::Text("unix:/path, http://127.0.0.1:port or https://host:port"), "",
        "A policy service (Envoy's ext_authz) that must agree as well. Nobody when absent.";
    EXT_AUTHZ_NAMESPACES = "nacre.auth.ext-authz.namespaces", [],
        Shape::Text("namespaces separated by commas"), "",
        "Where it decides.";
    EXT_AUTHZ_TIMEOUT = "nacre.auth.ext-authz.timeout-ms", [], ms(1, 60_000), "500",
        "How long a request waits for its answer.";
    EXT_AUTHZ_FAILURE = "nacre.auth.ext-authz.on-failure", [], Shape::OneOf(&["deny", "allow"]),
        "deny",
        "What counts when it does not answer.";
    EXT_AUTHZ_CACHE = "nacre.auth.ext-authz.cache-ms", [], ms(0, 3_600_000), "10000",
        "How long its answers are used again.";
    EXT_AUTHZ_AUTHORITIES = "nacre.auth.ext-authz.ca-file", [], Shape::Text("a PEM file"), "",
        "Who may vouch for it over TLS. Whom this machine trusts when absent.";
    TOKEN_KEY = "nacos.core.auth.plugin.nacos.token.secret.key",
        ["nacos.core.auth.default.token.secret.key", "NACOS_AUTH_TOKEN"],
        Shape::Text("Base64 of at least 32 bytes"), "",
        "What tokens are signed with. When absent a key is made at the first start and kept.";
    TOKEN_TTL = "nacos.core.auth.plugin.nacos.token.expire.seconds",
        ["nacos.core.auth.default.token.expire.seconds", "NACOS_AUTH_TOKEN_EXPIRE_SECONDS"],
        Shape::Whole { min: 1, max: 31_536_000, unit: "seconds" }, "18000",
        "How long a token counts.";
    TOKEN_CACHE = "nacos.core.auth.plugin.nacos.token.cache.enable",
        ["nacos.core.auth.default.token.cache.enable"], Shape::Flag, "false",
        "Whether logins of a user give the same token until a tenth of its life is left.";
    PARAM_CHECK = "nacos.core.param.check.enabled", [], Shape::Flag, "true",
        "Whether names, addresses and metadata of requests are checked.";
    MESSAGE_BYTES = "nacos.remote.server.grpc.sdk.max-inbound-message-size",
        ["nacos.remote.server.grpc.maxinbound.message.size"],
        Shape::Whole { min: 1_024, max: 67_108_864, unit: "bytes" }, "10485760",
        "The longest gRPC message a client may send.";
    KEEP_ALIVE_TIME = "nacos.remote.server.grpc.sdk.keep-alive-time", [],
        ms(1_000, DAY_MS), "7200000",
        "How long a gRPC connection may be quiet before it is pinged.";
    KEEP_ALIVE_TIMEOUT = "nacos.remote.server.grpc.sdk.keep-alive-timeout", [],
        ms(100, DAY_MS), "20000",
        "How long the answer to such a ping may take.";
    PERMIT_KEEP_ALIVE = "nacos.remote.server.grpc.sdk.permit-keep-alive-time", [],
        ms(0, DAY_MS), "300000",
        "The least time between pings of a client; more often is refused as too_many_pings.";
    REFLECTION = "nacre.grpc.reflection", [], Shape::Flag, "true",
        "Whether tools such as grpcurl can ask for the gRPC services and their schema.";
    XDS_MODULE = "nacos.extension.naming.istio.enabled", [], Shape::Flag, "false",
        "With the next key: whether xDS and MCP have a port of their own beside the gRPC port.";
    XDS_SERVER = "nacos.istio.mcp.server.enabled", [], Shape::Flag, "false",
        "With the key before: whether xDS and MCP have a port of their own.";
    XDS_PORT = "nacos.istio.mcp.server.port", [], count(1, 65_535), "18848",
        "That port.";
    XDS_DOMAIN = "nacos.istio.domain.suffix", [], Shape::Text("a domain such as nacos"), "nacos",
        "What the names of services end with for proxies and istiod.";
    CONNECTIONS = "nacre.connection.max", [], count(1, 16_777_216), "1000000",
        "gRPC connections of this node; over it a connection is closed and counted.";
    IDLE = "nacre.connection.idle-ms", [], ms(1_000, DAY_MS), "20000",
        "Silence of a client after which it is asked whether it is there.";
    DRAIN = "nacre.stop.drain-ms", [], ms(0, 600_000), "10000",
        "How long a stop waits for clients to leave.";
    METADATA_LENGTH = "nacos.naming.service.metadata.length", [], count(0, 1_048_576), "1024",
        "Characters in all keys and values of one metadata map.";
    PUSH_DELAY = "nacos.naming.push.pushTaskDelay", [], ms(0, 60_000), "",
        "Delay of every push, as in Nacos. When absent the first change leaves at once.";
    PUSH_TIMEOUT = "nacos.naming.push.pushTaskTimeout", [], ms(100, 600_000), "5000",
        "How long a client's answer to a push may take.";
    PUSH_RETRY = "nacos.naming.push.pushTaskRetryDelay", [], ms(1, 600_000), "1000",
        "How long after a failed push the next attempt leaves.";
    EMPTY_INTERVAL = "nacos.naming.clean.empty-service.interval", [], ms(100, DAY_MS), "60000",
        "How often services without instances are looked for.";
    EMPTY_EXPIRED = "nacos.naming.clean.empty-service.expired-time", [], ms(0, DAY_MS), "60000",
        "How long a service without instances stays in lists.";
    METADATA_INTERVAL = "nacos.naming.clean.expired-metadata.interval", [], ms(1, DAY_MS), "5000",
        "How often changes of instances that nobody registers are looked for.";
    METADATA_EXPIRED = "nacos.naming.clean.expired-metadata.expired-time", [], ms(0, DAY_MS),
        "60000", "How long settings of services and changes of instances are kept unused.";
    EXPIRE_INSTANCE = "nacos.naming.expireInstance", [], Shape::Flag, "true",
        "Whether an instance without beats is removed after its own time.";
    CLIENT_EXPIRED = "nacos.naming.client.expired.time", [], ms(1_000, DAY_MS), "180000",
        "Silence after which a client that lives by beats is gone, whatever its metadata says.";
    SUDDEN_LOSS = "nacre.naming.sudden-loss", [], Shape::Share, "0.5",
        "If a member that is gone would take a larger share of a service, that stays 15 s more.";
    REDIRECT_GRACE = "nacre.naming.redirect-grace-ms", [], ms(0, DAY_MS), "30000",
        "How long the instances of a redirected client stay listed unless it registers again.";
    UNREACHABLE_RETENTION = "nacre.naming.unreachable-retention-ms", [], ms(0, DAY_MS), "180000",
        "How long the instances of an unreachable member stay listed; without a quorum, forever.";
    PROBE_TARGETS = "nacre.health.allow-targets", [],
        Shape::Text("networks like 127.0.0.0/8, separated by commas"), "",
        "Loopback addresses health checks may ask; all if the server itself listens on one.";
    OPEN_CLIENT = "nacos.core.api.compatibility.client.enabled", [], Shape::Flag, "true",
        "Whether the HTTP API of 1.x and 2.x answers clients; 410 Gone if not.";
    OPEN_ADMIN = "nacos.core.api.compatibility.admin.enabled", [], Shape::Flag, "true",
        "The same for what administrators used in 1.x and 2.x; 3.x has it off.";
    OPEN_CONSOLE = "nacos.core.api.compatibility.console.enabled", [], Shape::Flag, "true",
        "The same for what the console used in 1.x and 2.x; 3.x has it off.";
    DISCOVERY = "nacos.prometheus.metrics.enabled", [], Shape::Flag, "true",
        "Whether Prometheus may discover instances below /prometheus.";
    TRUSTED_PROXIES = "nacre.http.trusted-proxies", [],
        Shape::Text("IP addresses, separated by commas"), "",
        "Whose X-Forwarded-For is believed. Nobody's when absent.";
    HTTP_HOSTS = "nacre.http.hosts", [], Shape::Text("host names, separated by commas"), "",
        "Further names that browsers may use for a node that listens on loopback without logins.";
    HTTP_CONNECTIONS = "nacre.http.connection.max", [], count(16, 1_048_576), "16384",
        "HTTP connections of each core; over it a connection is closed and counted.";
    DNS_PORT = "nacre.dns.port", [], count(1, 65_535), "",
        "The port of DNS, over UDP and TCP, on the hosts of the HTTP port. None when absent.";
    DNS_ZONE = "nacre.dns.zone", [], Shape::Text("a domain"), "nacos",
        "What names of services end with there: service.group.namespace.nacos.";
    DNS_NETWORKS = "nacre.dns.networks", [],
        Shape::Text("networks like 10.0.0.0/8, separated by commas"), "",
        "Who may ask there, beside this machine.";
    DNS_NAMESPACES = "nacre.dns.namespaces", [],
        Shape::Text("namespaces of at most 63 characters, separated by commas"), "",
        "What can be asked for there. All when absent; needed where clients must log in.";
    DNS_UPSTREAM = "nacre.dns.upstream", [],
        Shape::Text("IP addresses, with a port if it is not 53, separated by commas"), "",
        "DNS servers that know all other names. Queries for those are refused when absent.";
    KUBERNETES = "nacre.kubernetes.enabled", [], Shape::Flag, "false",
        "Whether services of a Kubernetes cluster are services here, too.";
    KUBERNETES_AS_NACOS = "nacos.k8s.sync.enabled", [], Shape::Flag, "false",
        "The same in DEFAULT_GROUP, as Nacos does it.";
    KUBERNETES_FILE = "nacre.kubernetes.config", ["nacos.k8s.sync.kubeConfig"],
        Shape::Text("a file for kubectl"), "",
        "How to reach Kubernetes from elsewhere. When absent, this node is in a pod.";
    KUBERNETES_NAMESPACES = "nacre.kubernetes.namespaces", [],
        Shape::Text("namespaces there, with =name if the one here differs, separated by commas; * stands for all others"), "*",
        "Which namespaces of Kubernetes are taken, and which here belong to them.";
    KUBERNETES_SELECTOR = "nacre.kubernetes.selector", [], Shape::Text("labels, as for kubectl -l"), "",
        "Which services of Kubernetes are taken. All when absent.";
    KUBERNETES_GROUP = "nacre.kubernetes.group", [], Shape::Text("a group"), "KUBERNETES",
        "The group of services from there.";
    KUBERNETES_PUBLISH = "nacre.kubernetes.publish", [],
        Shape::Text("namespaces here, with =name if the one there differs, separated by commas"), "",
        "Whose services are services in Kubernetes, too. None when absent.";
    KUBERNETES_RESOURCES = "nacre.kubernetes.resources", [],
        Shape::Text("namespaces there, with =name if the one here differs, separated by commas"), "",
        "Where DynamicConfiguration and ServiceDiscovery of nacos-controller have an effect.";
    KUBERNETES_OWNER = "nacre.kubernetes.owner", [],
        Shape::Text("1 to 63 letters, digits, hyphens"), "nacre",
        "Marks what is made there. Clusters that publish to one namespace need different ones.";
    FUZZY_PATTERNS = "nacos.naming.fuzzy.watch.max.pattern.count", [], count(1, 100_000), "20",
        "Fuzzy watch patterns in use at once.";
    FUZZY_MATCHES = "nacos.naming.fuzzy.watch.max.pattern.match.service.count", [],
        count(1, 1_000_000), "500",
        "Services one fuzzy watch pattern may match.";
    CONTENT = "maxContent", [], count(1, 10_485_760), "10485760",
        "Characters of one config's content.";
    CAPACITY_CHECK = "isCapacityLimitCheck", [], Shape::Flag, "false",
        "Whether the quotas of configs are enforced.";
    CLUSTER_QUOTA = "defaultClusterQuota", [], count(0, u32::MAX as u64), "100000",
        "Configs of the whole cluster, where quotas are enforced.";
    NAMESPACE_QUOTA = "defaultTenantQuota", [], count(0, u32::MAX as u64), "200",
        "Configs of a namespace without a quota of its own, where quotas are enforced.";
    CONTENT_QUOTA = "defaultMaxSize", [], count(0, u32::MAX as u64), "102400",
        "Bytes of one config's content, where quotas are enforced.";
    GRAYS = "nacos.config.gray.version.max.count", [], count(0, 1_000), "10",
        "Gray variants (beta, tags) of one config.";
    RETENTION = "nacos.config.retention.days", [], count(1, 36_500), "30",
        "Days after which the history of configs is dropped.";
    HISTORY_ENTRIES = "nacre.config.history.max-entries", [], count(1, 1_000_000), "1000",
        "Entries of history of one config; the oldest are dropped.";
    HISTORY_BYTES = "nacre.config.history.max-bytes", [],
        Shape::Whole { min: 1_048_576, max: 1 << 40, unit: "bytes" }, "1073741824",
        "History of all configs; the oldest is dropped.";
    CONFIG_PUSH_TRIES = "nacos.config.push.maxRetryTime", [], count(0, 255), "50",
        "How often a notification that is not acknowledged is repeated; then the client is closed.";
    CONFIG_PUSH_TIMEOUT = "nacos.config.push.timeout", [], ms(100, 600_000), "3000",
        "How long a client's answer to a notification may take.";
    CONFIG_BATCH = "nacos.config.push.batchSize", [], count(1, 10_000), "20",
        "Configs in one message of a fuzzy watch's first synchronisation.";
    CONFIG_PATTERNS = "nacos.config.fuzzy.watch.max.pattern.count", [], count(1, 100_000), "20",
        "Fuzzy watch patterns of configs in use at once, on each core.";
    CONFIG_MATCHES = "nacos.config.fuzzy.watch.max.pattern.match.config.count", [],
        count(1, 1_000_000), "500",
        "Configs one fuzzy watch pattern may match.";
    MAX_VERSION = "nacre.cluster.max-version", [], count(0, 65_535), "0",
        "Highest cluster version that this node agrees to; keeps rollback possible. 0: no limit.";
    STATE_CHECK_INTERVAL = "nacre.cluster.state-check-interval-ms", [],
        Shape::Whole { min: 0, max: 86_400_000, unit: "milliseconds" }, "60000",
        "Interval of comparing the members' replicated state, at least 100. 0: no checks.";
    LINEARIZABLE_READS = "nacre.config.linearizable-reads", [], Shape::Flag, "false",
        "A config read on this node sees every acknowledged write, and fails without a quorum.";
    STORE_RESERVE = "nacre.store.reserve-bytes", [],
        Shape::Whole { min: 0, max: 1 << 50, unit: "bytes" }, "67108864",
        "Free space of the data directory's file system below which writes are refused.";
    DATASOURCE = "spring.sql.init.platform", [],
        Shape::Text("empty, derby, embedded, mysql or postgresql"), "",
        "Where configs, namespaces and users are kept: here, or in a database with Nacos' tables.";
    DATASOURCE_OLD = "spring.datasource.platform", [],
        Shape::Text("empty, derby, embedded, mysql or postgresql"), "",
        "The old name of spring.sql.init.platform.";
    DB_NUM = "db.num", [], count(1, 2), "1",
        "Databases: 2 are one and its replica. The one that takes writes is found.";
    DB_URL = "db.url.0", ["db.url"], Shape::Text("a JDBC URL"), "",
        "Where the database is, such as jdbc:mysql://127.0.0.1:3306/nacos.";
    DB_URL_1 = "db.url.1", [], Shape::Text("a JDBC URL"), "",
        "Where the second one is.";
    DB_USER = "db.user.0", ["db.user"], Shape::Text("a name"), "",
        "The user of the database.";
    DB_USER_1 = "db.user.1", [], Shape::Text("a name"), "",
        "The user of the second one, if it is another.";
    DB_PASSWORD = "db.password.0", ["db.password"], Shape::Text("a password"), "",
        "The password of that user.";
    DB_PASSWORD_1 = "db.password.1", [], Shape::Text("a password"), "",
        "The password for the second one, if it is another.";
    DB_PATIENCE = "nacre.database.patience", [], ms(0, DAY_MS), "60000",
        "How long a start waits for a database that does not answer.";
    DB_BOTH_NAMES = "nacos.config.namespace.compatible.mode", [], Shape::Flag, "true",
        "Whether a database has configs of the namespace public also as Nacos 2 names it.";
    PROFILE = "spring.config.activate.on-profile", ["spring.profiles"],
        Shape::Text("names of profiles"), "",
        "Whom a part of a file is for. Refused in a file: all of its lines count.";
    TLS = "nacos.remote.server.rpc.tls.enableTls", [], Shape::Flag, "false",
        "Whether clients speak TLS on the gRPC port. nacre tls makes certificates to try it.";
    TLS_CHAIN = "nacos.remote.server.rpc.tls.certChainFile", [], Shape::Text("a PEM file"), "",
        "The certificate of the gRPC port. A changed file is read again while the node runs.";
    TLS_KEY = "nacos.remote.server.rpc.tls.certPrivateKey", [], Shape::Text("a PEM file"), "",
        "Its private key.";
    TLS_PASSWORD = "nacos.remote.server.rpc.tls.certPrivateKeyPassword", [],
        Shape::Text("a password"), "",
        "The password of that key, if it is encrypted.";
    TLS_MUTUAL = "nacos.remote.server.rpc.tls.mutualAuthEnable", [], Shape::Flag, "false",
        "Whether clients must show a certificate.";
    TLS_TRUST = "nacos.remote.server.rpc.tls.trustCollectionCertFile", [],
        Shape::Text("a PEM file"), "",
        "Who may vouch for clients.";
    TLS_TRUST_ALL = "nacos.remote.server.rpc.tls.trustAll", [], Shape::Flag, "false",
        "Whether any certificate of a client will do, whoever signed it.";
    TLS_PLAIN = "nacos.remote.server.rpc.tls.compatibility", [], Shape::Flag, "false",
        "Whether clients without TLS are served as well. Nacos does so unless told otherwise.";
    TLS_VERSIONS = "nacos.remote.server.rpc.tls.protocols", [],
        Shape::Text("TLSv1.2, TLSv1.3 or both"), "",
        "Versions of TLS. Both when absent.";
    TLS_CIPHERS = "nacos.remote.server.rpc.tls.ciphers", [],
        Shape::Text("names as Java has them, separated by commas"), "",
        "Ciphers. All that are safe when absent.";
    HTTPS = "server.ssl.enabled", [], Shape::Flag, "",
        "Whether the HTTP ports speak HTTPS, and nothing else. When absent: if they have a key.";
    HTTPS_CHAIN = "server.ssl.certificate", [], Shape::Text("a PEM file"), "",
        "The certificate of the HTTP ports. A changed file is read again while the node runs.";
    HTTPS_KEY = "server.ssl.certificate-private-key", [], Shape::Text("a PEM file"), "",
        "Its private key.";
    HTTPS_STORE = "server.ssl.key-store", [], Shape::Text("a PKCS #12 file"), "",
        "Both in one file, instead.";
    HTTPS_PASSWORD = "server.ssl.key-store-password", [], Shape::Text("a password"), "",
        "The password of that file.";
    HTTPS_NAME = "server.ssl.key-alias", [], Shape::Text("a name"), "",
        "Which of its keys. The first when absent.";
    HTTPS_CLIENTS = "server.ssl.client-auth", [], Shape::OneOf(&["none", "want", "need"]), "none",
        "Whether clients of HTTP may, or must, show a certificate.";
    HTTPS_TRUST = "server.ssl.trust-certificate", [], Shape::Text("a PEM file"), "",
        "Who may vouch for them.";
    HTTPS_TRUST_STORE = "server.ssl.trust-store", [], Shape::Text("a PKCS #12 file"), "",
        "The same as a store.";
    HTTPS_TRUST_PASSWORD = "server.ssl.trust-store-password", [], Shape::Text("a password"), "",
        "The password of that store.";
    HTTPS_VERSIONS = "server.ssl.enabled-protocols", [],
        Shape::Text("TLSv1.2, TLSv1.3 or both"), "",
        "Versions of TLS for HTTP. Both when absent.";
    HTTPS_CIPHERS = "server.ssl.ciphers", [],
        Shape::Text("names as Java has them, separated by commas"), "",
        "Ciphers for HTTP. All that are safe when absent.";
    STANDALONE = "nacos.standalone", [], Shape::Flag, "",
        "true: run alone, whatever member lists say, as in Nacos.";
    MEMBERS = "nacos.member.list", ["MEMBER_LIST", "NACOS_SERVERS"],
        Shape::Text("ip:port of each member"), "",
        "Members of the cluster, with their HTTP ports; the same on each.";
    OWN_ADDRESS = "nacos.inetutils.ip-address", ["nacos.server.ip"],
        Shape::Text("a host in the list of members"), "",
        "Which member this node is, if its own addresses do not say it.";
    CLUSTER_SECRET_FILE = "nacre.cluster.secret.file", [], Shape::Text("a file"), "",
        "File with the secret that all members share, at least 16 characters.";
    CLUSTER_SECRET = "nacre.cluster.secret", [], Shape::Text("at least 16 characters"), "",
        "The same secret itself. Others can read a command line: better name a file.";
    BALANCE = "nacre.cluster.balance", [], Shape::Flag, "true",
        "Send clients to nodes that have fewer, at most 1 % of a node's clients a second.";
    BOOTSTRAP = "nacre.cluster.bootstrap", [], Shape::OneOf(&["majority", "all", "never"]),
        "majority",
        "How many of the listed nodes must be empty to bootstrap a new cluster. With all, losing \
         some disks never creates a second cluster. With never, an empty node only joins.";
    RAFT_HEARTBEAT = "nacre.raft.heartbeat-ms", [], ms(10, 10_000), "150",
        "Interval of the leader's heartbeats.";
    RAFT_ELECTION = "nacre.raft.election-timeout-ms", [], ms(200, 60_000), "1000",
        "A follower starts an election after 1.6 to 2 times this without a heartbeat. At least 5 \
         heartbeat intervals, and 3 times the round-trip time between nodes.";
    LOOKUP = "nacos.core.member.lookup.type", [], Shape::OneOf(&["", "file", "address-server"]), "",
        "Where members are read from. file: nacos.member.list, or else cluster.conf.";
    ADDRESS_SERVER = "address.server.domain", [],
        Shape::Text("a host name"), "jmenv.tbsite.net",
        "Host of the address server.";
    ADDRESS_SERVER_PORT = "address.server.port", [],
        count(1, 65_535), "8080", "Its port.";
    ADDRESS_SERVER_PATH = "address.server.url", [],
        Shape::Text("a path"), "",
        "The path of its list. CONTEXT-PATH/serverlist when absent.";
    ADDRESS_SERVER_TRIES = "nacos.core.address-server.retry", [], count(0, 1_000), "5",
        "Tries at the start, a second apart, before the list of the last start counts.";
    FUNCTION_MODE = "nacos.functionMode", ["FUNCTION_MODE"],
        Shape::OneOf(&["", "all", "naming", "config", "microservice", "ai"]), "",
        "Which modules of Nacos run. Here naming and config always do.";
    ENCRYPTION = "nacre.config.encryption", [], Shape::Flag, "true",
        "Whether contents of dataIds cipher-aes-... that arrive over HTTP are encrypted.";
    FORMAT_CHECK = "nacos.core.config.plugin.fileformatcheck.enabled", [], Shape::Flag, "false",
        "Refuse contents over HTTP that are not the json, xml, yaml, ... they are said to be.";
    WHITELIST = "nacos.core.config.plugin.whitelist.enabled", [], Shape::Flag, "false",
        "Import only configs of some types.";
    WHITELIST_TYPES = "nacos.core.config.plugin.whitelist.suffixs", [],
        Shape::Text("types of configs, separated by commas"), "xml,text,properties,yaml,html",
        "Which types those are.";
    WEBHOOK = "nacos.core.config.plugin.webhook.enabled", [], Shape::Flag, "false",
        "Tell an address of every change of a config.";
    WEBHOOK_URL = "nacos.core.config.plugin.webhook.url",
        ["nacos.core.config.plugin.webhook.webhookUrl"],
        Shape::Text("an address such as https://host:port/path"), "",
        "That address: it is sent a POST for each change, in order, until it takes it.";
    WEBHOOK_CONTENT = "nacos.core.config.plugin.webhook.contentMaxCapacity", [],
        Shape::Whole { min: 0, max: 10_485_760, unit: "characters" }, "102400",
        "How much of a config's content it is told.";
    WEBHOOK_FORMAT = "nacre.webhook.format", [], Shape::OneOf(&["nacos", "cloudevents"]), "nacos",
        "The form of what it is told: that of Nacos' plugin, or CloudEvents 1.0.";
    WEBHOOK_SECRET = "nacre.webhook.secret", [],
        Shape::Text("Base64 of at least 24 bytes, perhaps after whsec_"), "",
        "What the events are signed with, as Standard Webhooks has it. Unsigned when absent.";
    WEBHOOK_AUTHORITIES = "nacre.webhook.ca-file", [], Shape::Text("a PEM file"), "",
        "Who may vouch for an https address. Whom this machine trusts when absent.";
    CONTROL = "nacos.plugin.control.manager.type", [], Shape::Text("nacos, or nothing"), "",
        "nacos: limit requests and connections by the rules in files.";
    CONTROL_DIRECTORY = "nacos.plugin.control.rule.local.basedir", [],
        Shape::Text("a directory"), "",
        "Its data/tps and data/connection have the rules. When absent: nacre.data has them.";
    DEPLOYMENT = "nacos.deployment.type", [],
        Shape::OneOf(&["", "merged", "server", "console"]), "",
        "Which listeners run; server: no console's port. console alone is refused.";
}

/// Names that some keys have since Nacos 3.3. Within one source they win over the older names, as
/// in Nacos.
const NEWER: &[(&str, &Key)] = &[
    ("nacos.plugin.auth.type", &AUTH_TYPE),
    ("nacos.plugin.auth.ldap.url", &LDAP_URL),
    ("nacos.plugin.auth.ldap.base-dn", &LDAP_BASE),
    ("nacos.plugin.auth.ldap.user-dn", &LDAP_READER),
    ("nacos.plugin.auth.ldap.password", &LDAP_PASSWORD),
    ("nacos.plugin.auth.ldap.filter-prefix", &LDAP_ATTRIBUTE),
    ("nacos.plugin.auth.ldap.case-sensitive", &LDAP_CASE),
    ("nacos.plugin.auth.ldap.timeout", &LDAP_TIMEOUT),
    ("nacos.plugin.auth.oidc.issuer-uri", &OIDC_ISSUER),
    ("nacos.plugin.auth.oidc.client-id", &OIDC_CLIENT),
    ("nacos.plugin.auth.oidc.client-secret", &OIDC_SECRET),
    ("nacos.plugin.auth.oidc.scope", &OIDC_SCOPE),
    ("nacos.plugin.auth.oidc.username-claim", &OIDC_NAME),
    ("nacos.plugin.auth.oidc.roles-claim", &OIDC_ROLES),
    ("nacos.plugin.auth.oidc.admin-role", &OIDC_ADMIN),
    ("nacos.plugin.auth.oidc.jwks-cache-ttl-seconds", &OIDC_KEYS_TTL),
    ("nacos.plugin.auth.nacos.token.secret.key", &TOKEN_KEY),
    ("nacos.plugin.auth.nacos.token.expire.seconds", &TOKEN_TTL),
    ("nacos.plugin.auth.nacos.token.cache.enable", &TOKEN_CACHE),
    ("nacos.plugin.datasource-dialect.type", &DATASOURCE),
];

/// The meaning of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Known {
    /// It has an effect. `rank` is 0 for the key's own name; a lower rank wins.
    Used { key: &'static Key, rank: isize },
    /// A key of Nacos that has no effect here, with the type of its value if that is checked.
    Tolerated(Option<Shape>),
    /// It enables a feature that is not built, if its value is `true` or any text.
    Lacking(&'static str, Shape),
    /// An unknown name.
    Unknown,
}

/// Looks up a name with Spring's relaxed rules: case, dots, dashes and underscores are ignored, so
/// `NACOS_SERVER_MAIN_PORT` and `nacos.server.main-port` mean `nacos.server.main.port`. Invisible
/// characters are ignored as well.
pub fn known(name: &str) -> Known {
    // It differs from `LDAP_READER` only in case, so it has no relaxed spelling.
    if name == LDAP_TEMPLATE.name {
        return Known::Used { key: &LDAP_TEMPLATE, rank: 0 };
    }
    let asked = relaxed(name);
    let is = |known: &&str| relaxed(known) == asked;
    if let Some((_, key)) = NEWER.iter().find(|(known, _)| is(known)) {
        return Known::Used { key, rank: -1 };
    }
    for key in USED {
        let mut names = std::iter::once(&key.name).chain(key.others);
        if let Some(rank) = names.position(is) {
            return Known::Used { key, rank: rank as isize };
        }
    }
    if let Some((known, shape)) = LACKING.iter().find(|(known, _)| is(known)) {
        return Known::Lacking(known, *shape);
    }
    if let Some((_, shape)) = TOLERATED.iter().find(|(known, _)| is(known)) {
        return Known::Tolerated(Some(*shape));
    }
    let lower = name.to_ascii_lowercase();
    // A misspelt key that has an effect must not be accepted because of its prefix.
    if FAMILIES.iter().any(|family| lower.starts_with(family))
        && near::misspelling_of(name).is_none()
    {
        return Known::Tolerated(None);
    }
    Known::Unknown
}

/// Whether an unknown name was probably meant to configure authentication: it begins with
/// `nacos.core.auth.`, or is a misspelling of such a key.
pub fn is_of_logins(name: &str) -> bool {
    const ROOT: &str = "nacos.core.auth.";
    let is_below = relaxed(name).starts_with(&relaxed(ROOT));
    is_below || near::misspelling_of(name).is_some_and(|key| key.starts_with(ROOT))
}

/// Whether an unknown environment variable was meant for this server. Clients and container images
/// use other `NACOS_` variables.
pub fn is_misspelt_variable(name: &str) -> bool {
    name.starts_with("NACOS_") && (is_of_logins(name) || near::misspelling_of(name).is_some())
}

/// The part of a name that is compared: without separators and invisible characters, in lower case.
fn relaxed(name: &str) -> String {
    name.chars()
        .filter(|character| !matches!(character, '.' | '-' | '_') && !is_unseen(*character))
        .map(|character| character.to_ascii_lowercase())
        .collect()
}

#[cfg(test)]
mod tests;
