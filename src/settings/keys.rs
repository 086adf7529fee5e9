//! The table of all known keys: those that have an effect, and those that are accepted without one.
//!
//! Names match Nacos (`ops.md` 3), so an existing `application.properties` works; `nacre.*` keys
//! are nacre's own. `--help` is generated from this table and lists only keys that have an effect.

mod defaults;
mod key;
mod lookup;
mod newer;
pub mod notifications;
mod protective;
pub mod reference;
pub mod security;
mod suggest;
mod value_type;

pub use defaults::DefaultValue;
pub use key::Key;
pub use lookup::{KeyLookup, lookup};
pub use newer::NACOS_3_3_NAMES;
pub use protective::intended_protection;
pub use suggest::nearest_key;
pub use value_type::{ValueType, parse_bool};

use crate::settings::CORES_MAX;
use crate::settings::text::is_invisible;
use defaults::{ai, config, grpc, naming, plugins, raft, shard};
use key::keys;
use nacre_runtime::engine::EngineConfig;
use nacre_shards::config::rules::DefaultQuotas;
use nacre_shards::limits::UNREACHABLE_RETENTION_MS;
use nacre_storage::raft::limits::RESERVE_BYTES;
use nacre_transport::http1;
use reference::IGNORED_PREFIXES;

/// One day, the maximum of all timer settings.
const DAY_MS: u64 = 86_400_000;

const MICROSECONDS: ValueType = ValueType::Integer { min: 0, max: 10_000, unit: "microseconds" };

const fn ms(min: u64, max: u64) -> ValueType {
    ValueType::Integer { min, max, unit: "milliseconds" }
}

const fn count(min: u64, max: u64) -> ValueType {
    ValueType::Integer { min, max, unit: "" }
}

/// The keys that `--help` and the manual list.
pub fn documented() -> impl Iterator<Item = &'static Key> {
    USED.iter().chain(notifications::USED).chain(security::USED)
}

/// All keys that have an effect.
pub fn all() -> impl Iterator<Item = &'static Key> {
    documented().chain(notifications::WEBHOOKS[1..].as_flattened())
}

keys! {
    ADDRESS = "server.address", [],
        ValueType::Text("local IP addresses or host names, separated by commas"), "127.0.0.1",
        "Addresses to listen on. `0.0.0.0` is all of IPv4, `::` all of IPv6, and an asterisk \
         both where the host has both. Any non-loopback address enables authentication by default.";
    GRPC_ADDRESS = "nacos.remote.grpc.listen.ip", [],
        ValueType::Text("local IP addresses or host names, separated by commas"), "",
        "Addresses of the gRPC port. Defaults to server.address.";
    PORT = "nacos.server.main.port", ["server.port", "NACOS_APPLICATION_PORT"],
        ValueType::Integer { min: 1, max: 64_535, unit: "" }, "8848",
        "HTTP port. gRPC listens on this port + 1000.";
    CONSOLE_PORT = "nacos.console.port", [], count(1, 65_535), "8080",
        "Port of the web console. If unset, 8080 is used when it is free.";
    CONSOLE_PATH = "nacos.console.contextPath", [], ValueType::Text("a path, or / for none"), "/",
        "Path prefix on the console port.";
    CONSOLE_PAGES = "nacos.console.ui.enabled", [], ValueType::Flag, "true",
        "Serve the console's pages on the console port and the HTTP port.";
    CONTEXT_PATH = "nacos.server.contextPath",
        ["server.servlet.contextPath", "server.contextPath"],
        ValueType::Text("a path such as /nacos, or / for none"), "/nacos",
        "Path prefix of the HTTP API.";
    DATA = "nacre.data", [],
        ValueType::Text("a directory"), "./data",
        "Data directory. Its conf/application.properties is read unless --config is given.";
    DATA_KMS = "nacre.data.kms", [],
        ValueType::Text("unix:/path"), "",
        "Socket of a Kubernetes KMS v2 plugin. Enables encryption at rest.";
    BACKUP_DIRECTORY = "nacre.backup.directory", [], ValueType::Text("a directory"), "",
        "Directory for scheduled backups. They are disabled if unset.";
    BACKUP_INTERVAL = "nacre.backup.interval-seconds", [],
        ValueType::Integer { min: 1, max: 31 * 86_400, unit: "seconds" }, "3600",
        "Time between scheduled backups.";
    BACKUP_KEEP = "nacre.backup.keep", [], count(1, 10_000), "24",
        "Number of scheduled backups that each node keeps.";
    TIMELINE = "nacre.timeline.enabled", [], ValueType::Flag, "true",
        "Store a timeline of events, and track and log the outages of services.";
    TIMELINE_RETENTION = "nacre.timeline.retention-hours", [],
        ValueType::Integer { min: 1, max: 366 * 24, unit: "hours" }, "168",
        "How long the timeline keeps events.";
    TIMELINE_BYTES = "nacre.timeline.max-bytes", [],
        ValueType::Integer { min: 1 << 20, max: 2 << 30, unit: "bytes" }, "1073741824",
        "Disk space of each node's timeline.";
    CORES = "nacre.cores", [],
        ValueType::Text("CPU numbers such as 0,1 or 0-3"), "",
        "CPUs to run on. Defaults to all CPUs available to the process.";
    SHARDS = "nacre.shards", [], count(1, CORES_MAX as u64), "",
        "Number of shards, one thread each; may exceed the number of CPUs. Defaults to one per CPU \
         in nacre.cores if that is set. Otherwise it is one per available CPU, up to the cgroup \
         CPU quota rounded down, up to 4 in a container that shares its CPUs without a quota, and \
         up to one per 64 MiB of the memory limit.";
    ENGINE = "nacre.engine", [], ValueType::OneOf(&["auto", "io_uring", "epoll"]), "auto",
        "Socket engine. auto selects io_uring if the host supports it, otherwise epoll.";
    LOG = "nacre.log", ["RUST_LOG"],
        ValueType::Text("levels such as info or warn,nacre=debug"), "",
        "Log filter. It adds to the default: warnings, errors and one startup line.";
    LOG_FORMAT = "nacre.log.format", [], ValueType::OneOf(&["text", "json"]), "text",
        "Log format.";
    READY_LINE = "nacre.log.nacos-ready-line", [], ValueType::Flag, "false",
        "Print the `started successfully` lines of Nacos 2 and 3 when ready.";
    IGNORE_CONFLICTS = "nacre.ignore-nacos-conflicts", [], ValueType::Flag, "false",
        "Start although Nacos would use other data, members or authentication.";
    AUTH = "nacos.core.auth.enabled", ["NACOS_AUTH_ENABLE"], ValueType::Flag, "",
        "Require client authentication. Defaults to true unless all addresses are loopback.";
    AUTH_ADMIN = "nacos.core.auth.admin.enabled", ["NACOS_AUTH_ADMIN_ENABLE"], ValueType::Flag, "",
        "Require authentication for the admin API. Defaults to the client setting.";
    AUTH_CONSOLE = "nacos.core.auth.console.enabled", ["NACOS_AUTH_CONSOLE_ENABLE"],
        ValueType::Flag, "",
        "Require authentication for the console. Defaults to the client setting.";
    AUTH_OBSERVE = "nacre.auth.observe", [], ValueType::Flag, "false",
        "Check clients, but deny them only in the namespaces of `nacre auth enforce`. \
         Administration needs a login. Conflicts with nacos.core.auth.enabled=true.";
    ADMIN_PASSWORD = "nacre.auth.admin-password", [], ValueType::Text("a password"), "",
        "Creates the administrator `nacos`, unless an administrator exists.";
    ADMIN_PASSWORD_FILE = "nacre.auth.admin-password.file", [], ValueType::Text("a file"), "",
        "File with that password; takes precedence.";
    AUTH_TYPE = "nacos.core.auth.system.type", ["NACOS_AUTH_SYSTEM_TYPE"],
        ValueType::Text("nacos, ldap or oidc"), "nacos",
        "Authentication provider: local users, local and LDAP users, or OpenID Connect.";
    UNBOUND_TOKENS = "nacre.auth.unbound-tokens", [],
        ValueType::OneOf(&["until-reset", "accept", "reject"]), "until-reset",
        "Whether tokens of Nacos and earlier releases are valid: until their user's first password \
         reset or deletion, always, or never.";
    LDAP_URL = "nacos.core.auth.ldap.url", [],
        ValueType::Text("ldap:// or ldaps:// URLs"), "ldap://localhost:389",
        "The LDAP servers, in failover order, separated by spaces or commas.";
    LDAP_START_TLS = "nacre.auth.ldap.start-tls", [], ValueType::Flag, "false",
        "Whether connections to ldap:// servers must be upgraded with StartTLS.";
    LDAP_REFERRALS = "nacre.auth.ldap.referral-urls", [],
        ValueType::Text("ldap:// or ldaps:// URLs"), "",
        "The LDAP servers that referrals may lead to, always over TLS. Others are ignored.";
    LDAP_CA_FILE = "nacre.auth.ldap.ca-file", [],
        ValueType::Text("a PEM file"), "",
        "CA certificates for the LDAP server. Defaults to the system trust store.";
    LDAP_BASE = "nacos.core.auth.ldap.basedc", [],
        ValueType::Text("a distinguished name"), "dc=example,dc=org",
        "Base DN of LDAP user searches.";
    LDAP_BIND_DN = "nacos.core.auth.ldap.userDn", [],
        ValueType::Text("a distinguished name"), "",
        "Bind DN for LDAP searches. Searches are anonymous if unset.";
    LDAP_TEMPLATE = "nacos.core.auth.ldap.userdn", [],
        ValueType::Text("a distinguished name with {0}"), "",
        "The DN of a user, as in Nacos 2.0. Replaces the search unless userDn or basedc is set.";
    LDAP_PASSWORD = "nacos.core.auth.ldap.password", [],
        ValueType::Text("a password"), "",
        "Password of the bind DN.";
    LDAP_ATTRIBUTE = "nacos.core.auth.ldap.filter.prefix", [],
        ValueType::Text("an attribute such as uid"), "uid",
        "LDAP attribute that holds the login name.";
    LDAP_CASE = "nacos.core.auth.ldap.case.sensitive", [], ValueType::Flag, "true",
        "Treat LDAP user names as case-sensitive.";
    LDAP_TIMEOUT = "nacos.core.auth.ldap.timeout", [], ms(1, 60_000), "3000",
        "Timeout of each LDAP operation.";
    OIDC_ISSUER = "nacos.core.auth.plugin.oidc.issuer-uri", [],
        ValueType::Text("an address such as https://id.example.org/realms/main"), "",
        "Issuer URL of the OIDC provider, used to discover its keys and endpoints.";
    OIDC_CLIENT = "nacos.core.auth.plugin.oidc.client-id", [], ValueType::Text("a name"), "",
        "OIDC client id.";
    OIDC_SECRET = "nacos.core.auth.plugin.oidc.client-secret", [], ValueType::Text("a secret"), "",
        "OIDC client secret, if the client has one. Used only for console logins.";
    OIDC_REDIRECT = "nacre.auth.oidc.redirect-uri", [],
        ValueType::Text("the console's address with v1/auth/oidc/callback at its end"), "",
        "OIDC redirect URI. Console login through the provider is disabled if unset.";
    OIDC_SCOPE = "nacos.core.auth.plugin.oidc.scope", [],
        ValueType::Text("words separated by spaces"), "openid profile email",
        "OIDC scopes that a console login requests.";
    OIDC_AUDIENCE = "nacre.auth.oidc.audience", [],
        ValueType::Text("names separated by commas"), "",
        "Accepted audiences of OIDC access tokens. Defaults to the client id.";
    OIDC_ALGORITHMS = "nacre.auth.oidc.algorithms", [],
        ValueType::Text("some of RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, EdDSA"),
        "RS256,ES256",
        "Accepted signature algorithms of OIDC tokens.";
    OIDC_NAME = "nacos.core.auth.plugin.oidc.username-claim", [],
        ValueType::Text("the name of a claim"), "preferred_username",
        "Claim that holds the user name, which is then prefixed with OIDC_.";
    OIDC_ROLES = "nacos.core.auth.plugin.oidc.roles-claim", [],
        ValueType::Text("the name of a claim, or a path such as realm_access.roles"), "",
        "Claim that holds the roles. Unset or roles: roles, groups and Keycloak's role claims. \
         $.roles: only roles.";
    OIDC_ADMIN = "nacos.core.auth.plugin.oidc.admin-role", [], ValueType::Text("a role"), "nacos-admin",
        "OIDC role that grants administrator permissions.";
    OIDC_SKEW = "nacre.auth.oidc.clock-skew", [],
        ValueType::Integer { min: 0, max: 600, unit: "seconds" }, "60",
        "Clock skew tolerated when validating OIDC tokens.";
    OIDC_KEYS_TTL = "nacos.core.auth.plugin.oidc.jwks-cache-ttl-seconds", [],
        ValueType::Integer { min: 10, max: 86_400, unit: "seconds" }, "3600",
        "Cache TTL of the OIDC signing keys. An unknown key triggers an earlier refresh.";
    OIDC_LOCAL = "nacre.auth.oidc.local-users", [], ValueType::Flag, "false",
        "Also allow local users to log in when OIDC is enabled.";
    OIDC_CA_FILE = "nacre.auth.oidc.ca-file", [], ValueType::Text("a PEM file"), "",
        "CA certificates for the OIDC provider. Defaults to the system trust store.";
    EXT_AUTHZ = "nacre.auth.ext-authz.address", [],
        ValueType::Text("unix:/path, http://127.0.0.1:port or https://host:port"), "",
        "Address of an external authorization service (Envoy ext_authz). Disabled if unset.";
    EXT_AUTHZ_NAMESPACES = "nacre.auth.ext-authz.namespaces", [],
        ValueType::Text("namespaces separated by commas"), "",
        "Namespaces that are subject to external authorization.";
    EXT_AUTHZ_TIMEOUT = "nacre.auth.ext-authz.timeout-ms", [], ms(1, 60_000), "500",
        "Timeout of an external authorization check.";
    EXT_AUTHZ_FAILURE = "nacre.auth.ext-authz.on-failure", [], ValueType::OneOf(&["deny", "allow"]),
        "deny",
        "Decision when the authorization service fails or times out.";
    EXT_AUTHZ_CACHE = "nacre.auth.ext-authz.cache-ms", [], ms(0, 3_600_000), "10000",
        "Cache TTL of external authorization decisions.";
    EXT_AUTHZ_CA_FILE = "nacre.auth.ext-authz.ca-file", [], ValueType::Text("a PEM file"), "",
        "CA certificates for the authorization service. Defaults to the system trust store.";
    TOKEN_KEY = "nacos.core.auth.plugin.nacos.token.secret.key",
        ["nacos.core.auth.default.token.secret.key", "NACOS_AUTH_TOKEN"],
        ValueType::Text("Base64 of at least 32 bytes"), "",
        "Token signing key. If unset or publicly known, a generated key is used on all nodes.";
    TOKEN_TTL = "nacos.core.auth.plugin.nacos.token.expire.seconds",
        ["nacos.core.auth.default.token.expire.seconds", "NACOS_AUTH_TOKEN_EXPIRE_SECONDS"],
        ValueType::Integer { min: 1, max: 31_536_000, unit: "seconds" }, "18000",
        "Token lifetime.";
    TOKEN_CACHE = "nacos.core.auth.plugin.nacos.token.cache.enable",
        ["nacos.core.auth.default.token.cache.enable", "NACOS_AUTH_TOKEN_CACHE_ENABLE"],
        ValueType::Flag, "false",
        "Return the same token for a user's logins until a tenth of its lifetime remains.";
    PARAM_CHECK = "nacos.core.param.check.enabled", [], ValueType::Flag, naming().param_check,
        "Validate names, addresses and metadata in requests.";
    MESSAGE_BYTES = "nacos.remote.server.grpc.sdk.max-inbound-message-size",
        ["nacos.remote.server.grpc.maxinbound.message.size"],
        ValueType::Integer { min: 1_024, max: 67_108_864, unit: "bytes" }, grpc().message_bytes_max,
        "Maximum size of a gRPC message from a client.";
    KEEP_ALIVE_TIME = "nacos.remote.server.grpc.sdk.keep-alive-time", [],
        ms(1_000, DAY_MS), grpc().http2.keep_alive_ms,
        "Idle time after which the server sends an HTTP/2 keepalive ping.";
    KEEP_ALIVE_TIMEOUT = "nacos.remote.server.grpc.sdk.keep-alive-timeout", [],
        ms(100, DAY_MS), grpc().http2.keep_alive_ack_ms,
        "Timeout of a keepalive ping.";
    COMPRESSION = "nacre.grpc.compression", [], ValueType::Flag, "true",
        "Compress lists and configs of 8 KiB or more for gRPC calls that accept gzip.";
    REFLECTION = "nacre.grpc.reflection", [], ValueType::Flag, "true",
        "Enable gRPC server reflection, for tools such as grpcurl.";
    XDS_MODULE = "nacos.extension.naming.istio.enabled", [], ValueType::Flag, "false",
        "Open a dedicated xDS and MCP port. Also requires nacos.istio.mcp.server.enabled.";
    XDS_SERVER = "nacos.istio.mcp.server.enabled", [], ValueType::Flag, "false",
        "Open a dedicated xDS and MCP port. Also requires nacos.extension.naming.istio.enabled.";
    XDS_PORT = "nacos.istio.mcp.server.port", [], count(1, 65_535), "18848",
        "Dedicated xDS and MCP port. Both protocols are also served on the gRPC port.";
    XDS_DOMAIN = "nacos.istio.domain.suffix", [], ValueType::Text("a domain such as nacos"), "nacos",
        "Domain suffix of service names in xDS and MCP.";
    XDS_KEEP_HOST_CASE = "nacre.xds.istio.keep-host-case", [], ValueType::Flag, "false",
        "Keep capital letters in ServiceEntry hosts. Sidecars cannot route HTTP to such hosts.";
    XDS_DECLARE_HTTP = "nacre.xds.istio.declare-http", [], ValueType::Flag, "false",
        "Declare ServiceEntry ports as HTTP or gRPC. Sidecars then inspect them on all addresses.";
    XDS_NETWORKS = "nacre.xds.anonymous.networks", [],
        ValueType::Text("networks like 10.0.0.0/8, separated by commas"), "",
        "Networks whose xDS clients, such as istiod, may read nacre.xds.anonymous.namespaces \
         without credentials.";
    XDS_NAMESPACES = "nacre.xds.anonymous.namespaces", [],
        ValueType::Text("namespace ids without wildcards, separated by commas"), "",
        "Namespaces whose services xDS clients in nacre.xds.anonymous.networks may read without \
         credentials.";
    CONNECTIONS = "nacre.connection.max", [], count(1, 16_777_216),
        EngineConfig::default().connections_max,
        "Maximum number of gRPC connections per node. Further connections are closed.";
    IDLE = "nacre.connection.idle-ms", [], ms(1_000, DAY_MS), shard().idle_ms,
        "Idle time after which the server checks that a client is alive.";
    BATCH = "nacre.connection.batch-us", [], MICROSECONDS, "5000",
        "Longest time that a core defers gRPC input while it receives mostly keepalives, at least \
         1.5 in that time. 0 disables batching.";
    INCOMING_CPU = "nacre.connection.incoming-cpu", [], ValueType::Flag, "false",
        "Serve each connection on the core that receives its packets (SO_INCOMING_CPU). Only for \
         hosts with one receive queue per core.";
    STOP_DELAY = "nacre.stop.delay-ms", [], ms(0, 600_000), "7000",
        "How long a stopping cluster node keeps serving while it reports that it is not ready.";
    DRAIN = "nacre.stop.drain-ms", [], ms(0, 600_000), "10000",
        "Maximum time that a graceful shutdown waits for clients to disconnect.";
    METADATA_LENGTH = "nacos.naming.service.metadata.length", [], count(0, 1_048_576),
        naming().metadata_units_max,
        "Maximum number of characters in the keys and values of one metadata map.";
    PUSH_DELAY = "nacos.naming.push.pushTaskDelay", [], ms(0, 60_000), "",
        "Delay of every push, as in Nacos. If unset, the first change is pushed immediately.";
    PUSH_TIMEOUT = "nacos.naming.push.pushTaskTimeout", [], ms(100, 600_000),
        shard().push_timeout_ms,
        "Timeout for a client to acknowledge a naming push.";
    PUSH_RETRY = "nacos.naming.push.pushTaskRetryDelay", [], ms(1, 600_000), shard().push_retry_ms,
        "Delay before a failed naming push is retried.";
    EMPTY_INTERVAL = "nacos.naming.clean.empty-service.interval", [], ms(100, DAY_MS),
        naming().empty_scan_ms,
        "Interval of the cleanup of services without instances.";
    EMPTY_EXPIRED = "nacos.naming.clean.empty-service.expired-time", [], ms(0, DAY_MS),
        naming().empty_expired_ms,
        "Time that a service without instances stays listed.";
    METADATA_INTERVAL = "nacos.naming.clean.expired-metadata.interval", [], ms(1, DAY_MS),
        naming().metadata_scan_ms,
        "Interval of the cleanup of metadata of unregistered instances.";
    METADATA_EXPIRED = "nacos.naming.clean.expired-metadata.expired-time", [], ms(0, DAY_MS),
        naming().expired_metadata_ms,
        "Time that unused service settings and instance overrides are kept.";
    EXPIRE_INSTANCE = "nacos.naming.expireInstance", [], ValueType::Flag, naming().expire_instance,
        "Remove an instance when its heartbeats have stopped for its delete timeout.";
    CLIENT_EXPIRED = "nacos.naming.client.expired.time", [], ms(1_000, DAY_MS),
        naming().client_expired_ms,
        "Time without heartbeats after which a client is removed, regardless of its metadata.";
    SUDDEN_LOSS = "nacre.naming.sudden-loss", [], ValueType::Ratio, naming().sudden_loss,
        "If losing a member would remove a larger share of a service's instances, they stay \
         listed for another 15 s.";
    REDIRECT_GRACE = "nacre.naming.redirect-grace-ms", [], ms(0, DAY_MS),
        naming().redirect_grace_ms,
        "How long the instances of a redirected client stay listed unless it registers again, \
         at most 15 min.";
    UNREACHABLE_RETENTION = "nacre.naming.unreachable-retention-ms", [], ms(0, DAY_MS),
        UNREACHABLE_RETENTION_MS,
        "How long the instances of an unreachable member stay listed, at most 15 min; without a \
         quorum, forever.";
    PROBE_TARGETS = "nacre.health.allow-targets", [],
        ValueType::Text("networks like 127.0.0.0/8, separated by commas"), "",
        "Loopback networks that health checks may probe. All if the server listens on loopback.";
    OPEN_CLIENT = "nacos.core.api.compatibility.client.enabled", [], ValueType::Flag, "true",
        "Serve the client HTTP API of Nacos 1.x and 2.x. If false, it returns 410 Gone.";
    OPEN_ADMIN = "nacos.core.api.compatibility.admin.enabled", [], ValueType::Flag, "true",
        "Serve the admin HTTP API of Nacos 1.x and 2.x. Nacos 3.x disables it by default.";
    OPEN_CONSOLE = "nacos.core.api.compatibility.console.enabled", [], ValueType::Flag, "true",
        "Serve the console HTTP API of Nacos 1.x and 2.x. Nacos 3.x disables it by default.";
    DISCOVERY = "nacos.prometheus.metrics.enabled", [], ValueType::Flag, "true",
        "Serve Prometheus HTTP service discovery at /prometheus.";
    TRUSTED_PROXIES = "nacre.http.trusted-proxies", [],
        ValueType::Text("IP addresses or CIDR ranges, separated by commas"), "",
        "HTTP proxies whose X-Forwarded-For header is trusted. None by default.";
    PROXY_PROTOCOL_TRUSTED = "nacre.proxy-protocol.trusted-proxies", [],
        ValueType::Text("IP addresses or CIDR ranges, separated by commas"), "",
        "TCP proxies whose connections begin with a PROXY protocol header. None by default.";
    PROXY_PROTOCOL_GRPC = "nacre.proxy-protocol.grpc.trusted-proxies", [],
        ValueType::Text("IP addresses or CIDR ranges, separated by commas"), "",
        "Further proxies that send the header only to the gRPC and xDS ports.";
    PROXY_PROTOCOL_HTTP = "nacre.proxy-protocol.http.trusted-proxies", [],
        ValueType::Text("IP addresses or CIDR ranges, separated by commas"), "",
        "Further proxies that send the header only to the HTTP and console ports.";
    PROXY_PROTOCOL_OPTIONAL = "nacre.proxy-protocol.optional", [], ValueType::Flag, "false",
        "Also accept connections without a header from these proxies, while you enable it.";
    HTTP_HOSTS = "nacre.http.hosts", [], ValueType::Text("host names, separated by commas"), "",
        "Host names, besides localhost, that browsers may use for a loopback node without \
         authentication.";
    HTTP_CONNECTIONS = "nacre.http.connection.max", [], count(16, 1_048_576),
        http1::limits::CONNECTIONS_MAX,
        "Maximum number of HTTP connections per core. Further connections are closed.";
    CONSUL = "nacre.consul.enabled", [], ValueType::Flag, "false",
        "Serve Consul's catalog, and the calls of Dapr's name resolver, on the HTTP port.";
    CONSUL_REMOVE_AFTER = "nacre.consul.remove-after-seconds", [],
        ValueType::Integer { min: 1, max: 31_536_000, unit: "seconds" }, "86400",
        "How long a Dapr sidecar may be unreachable before its instance is removed.";
    DNS_PORT = "nacre.dns.port", [], count(1, 65_535), "",
        "Enables DNS on this port (UDP and TCP), by default on the HTTP port's addresses.";
    DNS_ZONE = "nacre.dns.zone", ["nacos.naming.dns.domain-suffix"], ValueType::Text("a domain"), "nacos",
        "DNS zone of services, as in service.group.namespace.nacos.";
    DNS_NETWORKS = "nacre.dns.networks", [],
        ValueType::Text("networks like 10.0.0.0/8, separated by commas"), "",
        "Networks that may send DNS queries, in addition to localhost.";
    DNS_NAMESPACES = "nacre.dns.namespaces", [],
        ValueType::Text("namespaces of at most 63 characters, separated by commas"), "",
        "Namespaces served over DNS. All by default; required if authentication is enabled.";
    DNS_UPSTREAM = "nacre.dns.upstream", [],
        ValueType::Text("IP addresses, with a port if it is not 53, separated by commas"), "",
        "Upstream DNS servers for names outside the zone. Such queries are refused if unset.";
    DNS_AS_NACOS = "nacos.naming.dns.enabled", [], ValueType::Flag, "false",
        "Enable DNS as in Nacos: on 127.0.0.1:5353, for one namespace, with a TTL of 60 s.";
    DNS_NACOS_PORT = "nacos.naming.dns.port", [], count(1, 65_535), "5353",
        "DNS port if nacos.naming.dns.enabled is true and nacre.dns.port is unset.";
    DNS_ADDRESS = "nacos.naming.dns.bind-address", [],
        ValueType::Text("local IP addresses or host names, separated by commas"), "",
        "Addresses of the DNS port.";
    DNS_NAMESPACE = "nacos.naming.dns.namespace", [], ValueType::Text("a namespace ID"), "public",
        "Namespace of DNS names that specify none.";
    DNS_GROUP = "nacos.naming.dns.default-group", [], ValueType::Text("a group"), "DEFAULT_GROUP",
        "Group of DNS names that specify none.";
    DNS_TTL = "nacos.naming.dns.ttl", [],
        ValueType::Integer { min: 0, max: i32::MAX as u64, unit: "seconds" }, "",
        "Fixed TTL of service records. Default: 60 with nacos.naming.dns.enabled, else adaptive.";
    DNS_FORWARD = "nacos.naming.dns.forward-enabled", [], ValueType::Flag, "false",
        "Forward queries outside the zone to nacos.naming.dns.forward-servers.";
    DNS_FORWARD_SERVERS = "nacos.naming.dns.forward-servers", [],
        ValueType::Text("hosts, with a port if it is not 53, separated by commas"), "",
        "Upstream DNS servers, in addition to nacre.dns.upstream; at most 3 in total.";
    DNS_FORWARD_TIMEOUT = "nacos.naming.dns.forward-timeout-ms", [], ms(100, 60_000), "",
        "Timeout of each upstream DNS server. Default: 3000 with forward-enabled, else 2000.";
    KUBERNETES = "nacre.kubernetes.enabled", [], ValueType::Flag, "false",
        "Import the services of a Kubernetes cluster.";
    KUBERNETES_AS_NACOS = "nacos.k8s.sync.enabled", [], ValueType::Flag, "false",
        "Import Kubernetes services into DEFAULT_GROUP, as Nacos does.";
    KUBERNETES_FILE = "nacre.kubernetes.config", ["nacos.k8s.sync.kubeConfig"],
        ValueType::Text("a kubeconfig file"), "",
        "Path of a kubeconfig file. If unset, the pod's service account is used.";
    KUBERNETES_NAMESPACES = "nacre.kubernetes.namespaces", [],
        ValueType::Text("comma-separated KUBERNETES_NAMESPACE[=NACRE_NAMESPACE]; * matches all others"),
        "*",
        "Kubernetes namespaces to import, and the nacre namespaces that they map to.";
    KUBERNETES_SELECTOR = "nacre.kubernetes.selector", [], ValueType::Text("labels, as for kubectl -l"), "",
        "Label selector of the Kubernetes services to import. All by default.";
    KUBERNETES_GROUP = "nacre.kubernetes.group", [], ValueType::Text("a group"), "KUBERNETES",
        "Group of services imported from Kubernetes.";
    KUBERNETES_PUBLISH = "nacre.kubernetes.publish", [],
        ValueType::Text("comma-separated NACRE_NAMESPACE[=KUBERNETES_NAMESPACE]"), "",
        "Namespaces whose services are exported to Kubernetes. None by default.";
    KUBERNETES_RESOURCES = "nacre.kubernetes.resources", [],
        ValueType::Text("comma-separated KUBERNETES_NAMESPACE[=NACRE_NAMESPACE]"), "",
        "Kubernetes namespaces in which nacos-controller's DynamicConfiguration and \
         ServiceDiscovery resources are reconciled.";
    KUBERNETES_OWNER = "nacre.kubernetes.owner", [],
        ValueType::Text("1 to 63 letters, digits, hyphens"), "nacre",
        "Owner name on exported objects. Clusters that export to one namespace need different \
         names.";
    FUZZY_PATTERNS = "nacos.naming.fuzzy.watch.max.pattern.count", [], count(1, 100_000),
        naming().fuzzy_patterns_max,
        "Maximum number of active fuzzy watch patterns for services.";
    FUZZY_MATCHES = "nacos.naming.fuzzy.watch.max.pattern.match.service.count", [],
        count(1, 1_000_000), naming().fuzzy_matches_max,
        "Maximum number of services that one fuzzy watch pattern matches.";
    CONTENT = "maxContent", [], count(1, 10_485_760), config().content_units_max,
        "Maximum number of characters in a config.";
    CAPACITY_CHECK = "isCapacityLimitCheck", [], ValueType::Flag, config().quotas.is_some(),
        "Enforce config quotas.";
    CLUSTER_QUOTA = "defaultClusterQuota", [], count(0, u32::MAX as u64),
        DefaultQuotas::NACOS.cluster,
        "Quota of configs in the cluster, if quotas are enforced.";
    NAMESPACE_QUOTA = "defaultTenantQuota", [], count(0, u32::MAX as u64),
        DefaultQuotas::NACOS.namespace,
        "Default quota of configs per namespace, if quotas are enforced.";
    CONTENT_QUOTA = "defaultMaxSize", [], count(0, u32::MAX as u64),
        DefaultQuotas::NACOS.content_bytes,
        "Maximum size of a config in bytes, if quotas are enforced.";
    GRAYS = "nacos.config.gray.version.max.count", [], count(0, 1_000), config().grays_max,
        "Maximum number of gray releases (beta and tags) per config.";
    RETENTION = "nacos.config.retention.days", [], count(1, 36_500), config().retention_days,
        "Days after which config history is deleted; in an external database only if set.";
    HISTORY_ENTRIES = "nacre.config.history.max-entries", [], count(1, 1_000_000),
        config().history_entries_max,
        "Maximum number of history entries per config. Repeated contents are deleted first.";
    HISTORY_BYTES = "nacre.config.history.max-bytes", [],
        ValueType::Integer { min: 1_048_576, max: 1 << 40, unit: "bytes" },
        config().history_bytes_max,
        "Maximum size of all config history. The largest namespace loses entries first.";
    CONFIG_PUSH_TRIES = "nacos.config.push.maxRetryTime", [], count(0, 255),
        config().push_tries_max,
        "Retries of an unacknowledged config notification before the connection is closed.";
    CONFIG_PUSH_TIMEOUT = "nacos.config.push.timeout", [], ms(100, 600_000),
        config().push_timeout_ms,
        "Timeout for a client to acknowledge a config notification.";
    CONFIG_BATCH = "nacos.config.push.batchSize", [], count(1, 10_000), config().fuzzy_batch_size,
        "Configs per message in the initial sync of a fuzzy watch.";
    CONFIG_PATTERNS = "nacos.config.fuzzy.watch.max.pattern.count", [], count(1, 100_000),
        config().fuzzy_patterns_max,
        "Maximum number of active fuzzy watch patterns for configs, per core.";
    CONFIG_MATCHES = "nacos.config.fuzzy.watch.max.pattern.match.config.count", [],
        count(1, 1_000_000), config().fuzzy_matches_max,
        "Maximum number of configs that one fuzzy watch pattern matches.";
    MAX_VERSION = "nacre.cluster.max-version", [], count(0, 65_535), "0",
        "Highest cluster version that this node agrees to, at least 11; keeps rollback possible. \
        0: no limit.";
    STATE_CHECK_INTERVAL = "nacre.cluster.state-check-interval-ms", [],
        ValueType::Integer { min: 0, max: 86_400_000, unit: "milliseconds" }, "60000",
        "Interval of comparing the members' replicated state, at least 100. 0: no checks.";
    LINEARIZABLE_READS = "nacre.config.linearizable-reads", [], ValueType::Flag, "false",
        "A config read on this node sees every acknowledged write, and fails without a quorum.";
    MEMORY_LIMIT = "nacre.memory.limit", [],
        ValueType::Text("a whole number with a unit, at least 64MiB, such as 512MiB or 4GiB"), "",
        "Memory limit of the node. Default: the lowest of cgroup, rlimit and physical memory.";
    INSTANCE_QUOTA = "nacre.quota.instances", [],
        ValueType::Text("limits by namespace ID, such as *=10000,dev=500,prod=unlimited"), "",
        "Maximum number of instances in a namespace.";
    STORAGE_QUOTA = "nacre.quota.stored-bytes", [],
        ValueType::Text("sizes by namespace ID, such as *=64MiB,prod=unlimited"), "",
        "Maximum size of the configs, persistent instances and service metadata in a namespace.";
    STORE_RESERVE = "nacre.store.reserve-bytes", [],
        ValueType::Integer { min: 0, max: 1 << 50, unit: "bytes" }, RESERVE_BYTES,
        "Free disk space in the data directory that a node needs to lead writes.";
    DATASOURCE = "spring.sql.init.platform", [],
        ValueType::Text("empty, derby, embedded, mysql or postgresql"), "",
        "Storage of configs, namespaces and users: embedded, or a database with Nacos' schema.";
    DATASOURCE_OLD = "spring.datasource.platform", [],
        ValueType::Text("empty, derby, embedded, mysql or postgresql"), "",
        "Former name of spring.sql.init.platform.";
    DB_NUM = "db.num", [], count(1, 4), "1",
        "Number of database URLs: a primary and its replicas. The writable one is used.";
    DB_URL = "db.url.0", ["db.url"], ValueType::Text("a JDBC URL"), "",
        "URL of the database, such as jdbc:mysql://127.0.0.1:3306/nacos.";
    DB_URL_1 = "db.url.1", [], ValueType::Text("a JDBC URL"), "",
        "URL of the second database.";
    DB_USER = "db.user.0", ["db.user"], ValueType::Text("a name"), "",
        "Database user.";
    DB_USER_1 = "db.user.1", [], ValueType::Text("a name"), "",
        "User of the second database. Defaults to db.user.0.";
    DB_PASSWORD = "db.password.0", ["db.password"], ValueType::Text("a password"), "",
        "Database password.";
    DB_PASSWORD_1 = "db.password.1", [], ValueType::Text("a password"), "",
        "Password for the second database. Defaults to db.password.0.";
    DB_URL_2 = "db.url.2", [], ValueType::Text("a JDBC URL"), "",
        "JDBC URL of the third database.";
    DB_USER_2 = "db.user.2", [], ValueType::Text("a name"), "",
        "User for the third database. Defaults to db.user.0.";
    DB_PASSWORD_2 = "db.password.2", [], ValueType::Text("a password"), "",
        "Password for the third database. Defaults to db.password.0.";
    DB_URL_3 = "db.url.3", [], ValueType::Text("a JDBC URL"), "",
        "JDBC URL of the fourth database.";
    DB_USER_3 = "db.user.3", [], ValueType::Text("a name"), "",
        "User for the fourth database. Defaults to db.user.0.";
    DB_PASSWORD_3 = "db.password.3", [], ValueType::Text("a password"), "",
        "Password for the fourth database. Defaults to db.password.0.";
    DB_STARTUP_TIMEOUT = "nacre.database.patience", [], ms(0, DAY_MS), "60000",
        "Maximum time that startup waits for an unreachable database.";
    DB_BOTH_NAMES = "nacos.config.namespace.compatible.mode", [], ValueType::Flag, "true",
        "Also store configs of the public namespace under the empty tenant that Nacos 2 uses.";
    PROFILE = "spring.config.activate.on-profile", ["spring.profiles"],
        ValueType::Text("names of profiles"), "",
        "Spring profile of a file section. Not supported: a file that contains it is rejected.";
    TLS = "nacos.remote.server.rpc.tls.enableTls", ["nacos.remote.server.rpc.tls.enable"],
        ValueType::Flag, "false",
        "Enable TLS on the gRPC port. `nacre tls` creates certificates.";
    TLS_CHAIN = "nacos.remote.server.rpc.tls.certChainFile", [], ValueType::Text("a PEM file"), "",
        "Certificate chain of the gRPC port. Reloaded when the file changes.";
    TLS_KEY = "nacos.remote.server.rpc.tls.certPrivateKey", [], ValueType::Text("a PEM file"), "",
        "Private key of the gRPC port.";
    TLS_PASSWORD = "nacos.remote.server.rpc.tls.certPrivateKeyPassword", [],
        ValueType::Text("a password"), "",
        "Password of the gRPC port's private key, if it is encrypted.";
    TLS_MUTUAL = "nacos.remote.server.rpc.tls.mutualAuthEnable",
        ["nacos.remote.server.rpc.tls.mutualAuth"], ValueType::Flag, "false",
        "Require client certificates (mTLS) on the gRPC port.";
    TLS_TRUST = "nacos.remote.server.rpc.tls.trustCollectionCertFile",
        ["nacos.remote.server.rpc.tls.trustCollectionChainPath"], ValueType::Text("a PEM file"), "",
        "CA certificates for verifying gRPC clients.";
    TLS_TRUST_ALL = "nacos.remote.server.rpc.tls.trustAll", [], ValueType::Flag, "false",
        "Accept any gRPC client certificate without verifying its issuer.";
    TLS_PLAIN = "nacos.remote.server.rpc.tls.compatibility", [], ValueType::Flag, "false",
        "Also accept plaintext gRPC clients when TLS is enabled. Nacos defaults to true.";
    TLS_VERSIONS = "nacos.remote.server.rpc.tls.protocols", [],
        ValueType::Text("TLSv1.2, TLSv1.3 or both"), "",
        "TLS versions of the gRPC port. Both by default.";
    TLS_CIPHERS = "nacos.remote.server.rpc.tls.ciphers", [],
        ValueType::Text("Java cipher suite names, separated by commas"), "",
        "Cipher suites of the gRPC port. All supported suites by default.";
    HTTPS = "server.ssl.enabled", [], ValueType::Flag, "",
        "Serve only HTTPS on the HTTP and console ports. Defaults to true if a key is set.";
    HTTPS_CHAIN = "server.ssl.certificate", [], ValueType::Text("a PEM file"), "",
        "Certificate chain for HTTPS. Reloaded when the file changes.";
    HTTPS_KEY = "server.ssl.certificate-private-key", [], ValueType::Text("a PEM file"), "",
        "Private key for HTTPS.";
    HTTPS_STORE = "server.ssl.key-store", [], ValueType::Text("a PKCS #12 file"), "",
        "Key store with the HTTPS certificate and key, instead of PEM files.";
    HTTPS_PASSWORD = "server.ssl.key-store-password", [], ValueType::Text("a password"), "",
        "Password of the HTTPS key store.";
    HTTPS_NAME = "server.ssl.key-alias", [], ValueType::Text("a name"), "",
        "Alias of the key in the HTTPS key store. Defaults to the first key.";
    HTTPS_PLAIN = "nacre.http.tls.compatibility", [], ValueType::Flag, "false",
        "Also accept plain HTTP when HTTPS is enabled.";
    HTTPS_CLIENTS = "server.ssl.client-auth", [], ValueType::OneOf(&["none", "want", "need"]), "none",
        "Whether HTTPS client certificates are optional (want) or required (need, mTLS).";
    HTTPS_TRUST = "server.ssl.trust-certificate", [], ValueType::Text("a PEM file"), "",
        "CA certificates for verifying HTTPS clients.";
    HTTPS_TRUST_STORE = "server.ssl.trust-store", [], ValueType::Text("a PKCS #12 file"), "",
        "Trust store for verifying HTTPS clients, instead of a PEM file.";
    HTTPS_TRUST_PASSWORD = "server.ssl.trust-store-password", [], ValueType::Text("a password"), "",
        "Password of the HTTPS trust store.";
    HTTPS_VERSIONS = "server.ssl.enabled-protocols", [],
        ValueType::Text("TLSv1.2, TLSv1.3 or both"), "",
        "TLS versions for HTTPS. Both by default.";
    HTTPS_CIPHERS = "server.ssl.ciphers", [],
        ValueType::Text("Java cipher suite names, separated by commas"), "",
        "Cipher suites for HTTPS. All supported suites by default.";
    STANDALONE = "nacos.standalone", [], ValueType::Flag, "",
        "Run as a standalone node and ignore any member list, as in Nacos.";
    MEMBERS = "nacos.member.list", ["MEMBER_LIST", "NACOS_SERVERS"],
        ValueType::Text("ip:port of each member"), "",
        "Cluster members with their HTTP ports. Use the same list on every node.";
    OWN_ADDRESS = "nacos.inetutils.ip-address", ["nacos.server.ip"],
        ValueType::Text("a host in the list of members"), "",
        "This node's host in the member list, if it cannot be derived from local addresses.";
    CLUSTER_SECRET_FILE = "nacre.cluster.secret.file", [], ValueType::Text("a file"), "",
        "File with the shared cluster secret of at least 16 characters.";
    CLUSTER_SECRET = "nacre.cluster.secret", [], ValueType::Text("at least 16 characters"), "",
        "Shared cluster secret. Prefer the file: other users can read a command line.";
    BALANCE = "nacre.cluster.balance", [], ValueType::Flag, "true",
        "Redirect clients to nodes with less work, until the work is even.";
    BOOTSTRAP = "nacre.cluster.bootstrap", [], ValueType::OneOf(&["majority", "all", "never"]),
        "all",
        "How many of the listed nodes must be empty to bootstrap a new cluster. With majority, \
         missing disks can create a second cluster. With never, an empty node only joins.";
    SINGLE_MEMBER = "nacre.cluster.single-member", [], ValueType::Flag, "false",
        "With a member list of one, run a cluster that others can join, not a standalone node.";
    RAFT_HEARTBEAT = "nacre.raft.heartbeat-ms", [], ms(10, 10_000), raft().heartbeat.as_millis(),
        "Interval of the leader's heartbeats.";
    RAFT_ELECTION = "nacre.raft.election-timeout-ms", [], ms(200, 60_000),
        raft().election.as_millis(),
        "A follower starts an election after 1.6 to 2 times this without a heartbeat. At least 5 \
         heartbeat intervals, and 3 times the round-trip time between nodes.";
    LOOKUP = "nacos.core.member.lookup.type", [], ValueType::OneOf(&["", "file", "address-server"]), "",
        "Source of the member list. file reads nacos.member.list, or else cluster.conf.";
    ADDRESS_SERVER = "address.server.domain", [],
        ValueType::Text("a host name"), "jmenv.tbsite.net",
        "Host of the address server.";
    ADDRESS_SERVER_PORT = "address.server.port", [],
        count(1, 65_535), "8080",
        "Port of the address server.";
    ADDRESS_SERVER_PATH = "address.server.url", [],
        ValueType::Text("a path"), "",
        "Path of the member list on the address server. Defaults to CONTEXT-PATH/serverlist.";
    ADDRESS_SERVER_TRIES = "nacos.core.address-server.retry", [], count(0, 1_000), "5",
        "Attempts at startup, one per second, before the previous member list is used.";
    FUNCTION_MODE = "nacos.functionMode", ["FUNCTION_MODE"],
        ValueType::OneOf(&["", "all", "naming", "config", "microservice", "ai"]), "",
        "Modules to serve. naming or config disables the other one and keeps its data.";
    ENCRYPTION = "nacre.config.encryption", [], ValueType::Flag, plugins().encryption,
        "Encrypt configs named cipher-aes-... that are published over HTTP.";
    FORMAT_CHECK = "nacos.core.config.plugin.fileformatcheck.enabled", [], ValueType::Flag,
        plugins().formats,
        "Reject configs published over HTTP whose content is invalid for their type.";
    WHITELIST = "nacos.core.config.plugin.whitelist.enabled", [], ValueType::Flag, "false",
        "Import only configs of the whitelisted types.";
    WHITELIST_TYPES = "nacos.core.config.plugin.whitelist.suffixs", [],
        ValueType::Text("types of configs, separated by commas"), "xml,text,properties,yaml,html",
        "Config types that an import accepts if the whitelist is enabled.";
    WEBHOOK = "nacos.core.config.plugin.webhook.enabled", [], ValueType::Flag, "false",
        "Send every config change to a webhook.";
    WEBHOOK_URL = "nacos.core.config.plugin.webhook.url",
        ["nacos.core.config.plugin.webhook.webhookUrl"],
        ValueType::Text("an address such as https://host:port/path"), "",
        "Webhook URL. It receives one POST per change, in order, with retries.";
    WEBHOOK_CONTENT = "nacos.core.config.plugin.webhook.contentMaxCapacity", [],
        ValueType::Integer { min: 0, max: 10_485_760, unit: "characters" }, "102400",
        "Maximum length of the config content in a webhook event.";
    WEBHOOK_FORMAT = "nacre.webhook.format", [],
        ValueType::OneOf(&["nacos", "cloudevents", "dingtalk", "feishu", "wecom", "slack"]), "nacos",
        "Webhook payload format: that of Nacos' plugin, CloudEvents 1.0, or a chat message. If it is not set, the URL of a chat robot selects its format.";
    WEBHOOK_SECRET = "nacre.webhook.secret", [],
        ValueType::Text("Base64 of at least 24 bytes, optionally prefixed with whsec_"), "",
        "Key for Standard Webhooks signatures, or the signing secret of a DingTalk or Feishu robot.";
    WEBHOOK_EVENTS = "nacre.webhook.events", [], ValueType::Text("event names or patterns, such as change.*"), "",
        "Events to send. Defaults to config.* and change.*, and to change.* if a chat format is set.";
    WEBHOOK_TEMPLATE_FILE = "nacre.webhook.template-file", [], ValueType::Text("a JSON file"), "",
        "Template of the webhook's body. Its strings may contain fields of the event.";
    WEBHOOK_CONSOLE_URL = "nacre.webhook.console-url", [],
        ValueType::Text("an address such as https://host:port/nacos"), "",
        "The console's URL, for links in webhook events.";
    WEBHOOK_CA_FILE = "nacre.webhook.ca-file", [], ValueType::Text("a PEM file"), "",
        "CA certificates for an https webhook. Defaults to the system trust store.";
    ROLLOUT_PROMETHEUS_URL = "nacre.rollout.prometheus.url", [],
        ValueType::Text("an address such as http://host:9090"), "",
        "Prometheus for the metric conditions of rollouts. Whoever may propose a change can query it.";
    ROLLOUT_PROMETHEUS_AUTHORIZATION = "nacre.rollout.prometheus.authorization", [],
        ValueType::Text("a header value, such as Bearer TOKEN"), "",
        "Authorization header of the queries to Prometheus.";
    ROLLOUT_PROMETHEUS_CA_FILE = "nacre.rollout.prometheus.ca-file", [], ValueType::Text("a PEM file"), "",
        "CA certificates for an https Prometheus. Defaults to the system trust store.";
    CONTROL = "nacos.plugin.control.manager.type", [], ValueType::Text("nacos, or empty"), "",
        "Set to nacos to enforce the rate limits and connection limits in the rule files.";
    CONTROL_DIRECTORY = "nacos.plugin.control.rule.local.basedir", [],
        ValueType::Text("a directory"), "",
        "Base of the rule directories data/tps and data/connection. If unset, tps and connection \
         in the data directory are used.";
    DEPLOYMENT = "nacos.deployment.type", [],
        ValueType::OneOf(&["", "merged", "server", "serverWithMcp", "console"]), "",
        "Listeners to run. server disables the console port; console is not supported.";
    AI = "nacos.extension.ai.enabled", [], ValueType::Flag, "true",
        "Serve the AI registry. It needs both the naming and the config module.";
    AI_ANONYMOUS = "nacos.plugin.auth.nacos.anonymous.ai.enabled",
        ["nacos.core.auth.nacos.anonymous.ai.enabled", "NACOS_AUTH_ALLOW_ANONYMOUS_AI_ENABLED"],
        ValueType::Flag, ai!(anonymous),
        "Allow reading public skills and agent specs without credentials.";
    AI_SKILL_UPLOAD = "nacos.ai.skill.zip.max-upload-size-mb", [], count(1, 128),
        ai!(skill_upload_bytes >> 20),
        "Maximum size of an uploaded skill archive, in MiB.";
    AI_AGENTSPEC_UPLOAD = "nacos.ai.agentspec.zip.max-upload-size-mb", [], count(1, 128),
        ai!(agentspec_upload_bytes >> 20),
        "Maximum size of an uploaded agent spec archive, in MiB.";
    AI_MCP_REGISTRY = "nacos.ai.mcp.registry.enabled", [], ValueType::Flag, ai!(mcp_registry),
        "Serve public MCP servers on the registry port, without authentication.";
    AI_SKILL_REGISTRY = "nacos.ai.skill.registry.enabled", [], ValueType::Flag, ai!(skill_registry),
        "Serve public skills on the registry port, without authentication.";
    AI_REGISTRY_PORT = "nacos.ai.registry.port", ["nacos.ai.mcp.registry.port"], count(1, 65_535),
        ai!(registry_port), "Port of the community registry API.";
    AI_TOOL_IMPORT = "nacos.console.ai.mcp.import.enabled", [], ValueType::Flag, ai!(tool_import),
        "Allow the console to fetch the tools of a running MCP server.";
    AI_TOOL_IMPORT_ALLOWED = "nacos.console.ai.mcp.import.allowed-private-addresses", [],
        ValueType::Text("addresses or networks like 10.0.0.0/8, separated by commas"), "",
        "Private and local addresses from which tools may be fetched.";
    AI_IMPORT_OFFICIAL = "nacos.plugin.ai-resource-import.mcp-official.enabled", [], ValueType::Flag,
        "false", "Offer the official MCP registry as an import source.";
    AI_IMPORT_REGISTRY = "nacos.plugin.ai-resource-import.mcp-registry-protocol.enabled", [],
        ValueType::Flag, "true", "Offer another MCP registry as an import source, if its URL is set.";
    AI_IMPORT_ENDPOINT = "nacos.plugin.ai-resource-import.mcp-registry-protocol.endpoint", [],
        ValueType::Text("an address such as https://host/v0/servers"), "",
        "URL of that MCP registry.";
}

/// The name to report for an ignored key. A library's keys (e.g. Tomcat's) share one: `PREFIX*`.
pub fn ignored_key_display_name(name: &str) -> String {
    let mut libraries = IGNORED_PREFIXES.iter().filter(|library| !library.starts_with("nacos."));
    let prefix = libraries.find(|library| name.starts_with(**library));
    prefix.map_or_else(|| name.to_owned(), |prefix| format!("{prefix}*"))
}

/// Whether an unknown environment variable was probably meant as a setting. The `NACOS_` prefix
/// alone does not show that, because clients and images use it too.
pub fn is_misspelt_variable(name: &str) -> bool {
    let is_indexed = |prefix| name.strip_prefix(prefix).is_some_and(|it| it.parse::<u8>().is_ok());
    let is_plugin = name.starts_with("NACOS_PLUGIN_") && !name.contains("_DB_POOL_");
    is_plugin
        || ["DB_URL_", "DB_USER_", "DB_PASSWORD_"].into_iter().any(is_indexed)
        || name.starts_with("NACOS_") && suggest::intended_key_if_typo(name).is_some()
        || intended_protection(name).is_some()
}

/// Normalizes a name for comparison: lower case, without separators and invisible characters.
fn relaxed_name(name: &str) -> String {
    name.chars()
        .filter(|character| !matches!(character, '.' | '-' | '_' | '[' | ']'))
        .filter(|character| !is_invisible(*character))
        .map(|character| character.to_ascii_lowercase())
        .collect()
}

#[cfg(test)]
mod tests;
