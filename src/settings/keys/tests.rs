use super::reference::{TOLERATED, UNSUPPORTED};
use super::*;
use std::collections::HashSet;

#[test]
fn setting_keys_stay_distinct_after_relaxed_name_normalization() {
    let mut seen = HashSet::new();
    let used = all()
        .filter(|key| key.name != LDAP_TEMPLATE.name)
        .flat_map(|key| std::iter::once(&key.name).chain(key.aliases));
    let others = TOLERATED.iter().chain(UNSUPPORTED).map(|(name, _)| name);
    for name in used.chain(NACOS_3_3_NAMES.iter().map(|(name, _)| name)).chain(others) {
        assert!(seen.insert(relaxed_name(name)), "{name} is a duplicate");
    }
}

#[test]
fn every_setting_key_has_a_valid_default_and_help_text() {
    for key in all() {
        let unset = key.default.is_empty();
        assert!(unset || key.value_type.accepts(&key.default.to_string()), "{}", key.name);
        assert!(key.help.ends_with('.'), "{}", key.name);
    }
}

#[test]
fn relaxed_spellings_of_a_setting_resolve_to_its_key() {
    for name in [
        "nacos.server.main.port",
        "NACOS_SERVER_MAIN_PORT",
        "nacos.server.main-port",
        "server.port",
        "SERVER_PORT",
        "NACOS_APPLICATION_PORT",
    ] {
        assert!(
            matches!(lookup(name), KeyLookup::Used { key, .. } if key.name == PORT.name),
            "{name}"
        );
    }
    for name in ["NACOS_REMOTE_SERVER_RPC_TLS_ENABLETLS", "nacos.remote.server.rpc.tls.enable-tls"]
    {
        assert!(
            matches!(lookup(name), KeyLookup::Used { key, .. } if key.name == TLS.name),
            "{name}"
        );
    }
    assert!(matches!(lookup("notifyConnectTimeout"), KeyLookup::Tolerated(Some(_))));
    assert!(
        matches!(lookup(LDAP_TEMPLATE.name), KeyLookup::Used { key, .. } if *key == LDAP_TEMPLATE)
    );
    assert!(matches!(lookup("nacos.core.auth.ldap.userDn"), KeyLookup::Used { .. }));
    assert!(matches!(lookup("nacos.istio.debounce.max"), KeyLookup::Tolerated(None)));
    for name in ["nacos.server.main.prot", "nacre.port", "PATH", ""] {
        assert_eq!(lookup(name), KeyLookup::Unknown, "{name}");
    }
}

/// Covers the files shipped by every Nacos version, and its authentication documentation.
#[test]
fn all_setting_keys_shipped_by_nacos_are_recognized() {
    let is_known = |name: &&str| lookup(name) != KeyLookup::Unknown;
    let unknown: Vec<_> =
        NACOS_SHIPPED_KEYS.split_whitespace().filter(|name| !is_known(name)).collect();
    assert_eq!(unknown, [""; 0]);
}

const NACOS_SHIPPED_KEYS: &str = "
    address.server.domain address.server.port address.server.url db.num db.password
    db.password.0 db.pool.config.connectionTimeout db.pool.config.maximumPoolSize
    db.pool.config.minimumIdle db.pool.config.validationTimeout db.url.0 db.url.1 db.user
    db.user.0 isHealthCheck maxHealthCheckFailCount notifyConnectTimeout notifySocketTimeout
    useAddressServer management.elastic.metrics.export.enabled
    management.elastic.metrics.export.host management.endpoints.web.exposure.include
    management.influx.metrics.export.db management.metrics.export.elastic.enabled
    management.metrics.export.elastic.host management.metrics.export.influx.auto-create-db
    management.metrics.export.influx.compressed management.metrics.export.influx.consistency
    management.metrics.export.influx.db management.metrics.export.influx.enabled
    management.metrics.export.influx.uri management.security management.security.enabled
    nacos.ai.mcp.registry.enabled nacos.ai.mcp.registry.port nacos.cmdb.dumpTaskInterval
    nacos.cmdb.eventTaskInterval nacos.cmdb.labelTaskInterval nacos.cmdb.loadDataAtStart
    nacos.config.push.maxRetryTime nacos.console.contextPath nacos.console.port
    nacos.console.remote.server.context-path nacos.console.ui.enabled
    nacos.core.address-server.retry nacos.core.api.compatibility.admin.enabled
    nacos.core.api.compatibility.client.enabled nacos.core.api.compatibility.console.enabled
    nacos.core.auth.admin.enabled nacos.core.auth.caching.enabled
    nacos.core.auth.console.enabled nacos.core.auth.default.token.expire.seconds
    nacos.core.auth.default.token.secret.key nacos.core.auth.enable.userAgentAuthWhite
    nacos.core.auth.enabled nacos.core.auth.ldap.basedc nacos.core.auth.ldap.case.sensitive
    nacos.core.auth.ldap.filter.prefix nacos.core.auth.ldap.ignore.partial.result.exception
    nacos.core.auth.ldap.password nacos.core.auth.ldap.timeout nacos.core.auth.ldap.url
    nacos.core.auth.ldap.userDn nacos.core.auth.ldap.userdn
    nacos.core.auth.nacos.anonymous.ai.enabled nacos.core.auth.plugin.authorization-timeout-ms
    nacos.core.auth.plugin.nacos.token.cache.enable
    nacos.core.auth.plugin.nacos.token.expire.seconds
    nacos.core.auth.plugin.nacos.token.secret.key nacos.core.auth.plugin.oidc.client-id
    nacos.core.auth.plugin.oidc.issuer-uri nacos.core.auth.server.identity.key
    nacos.core.auth.server.identity.value nacos.core.auth.system.type NACOS_AUTH_ADMIN_ENABLE
    NACOS_AUTH_ALLOW_ANONYMOUS_AI_ENABLED NACOS_AUTH_CACHE_ENABLE NACOS_AUTH_CONSOLE_ENABLE
    NACOS_AUTH_ENABLE NACOS_AUTH_IDENTITY_KEY NACOS_AUTH_IDENTITY_VALUE NACOS_AUTH_SYSTEM_TYPE
    NACOS_AUTH_TOKEN NACOS_AUTH_TOKEN_EXPIRE_SECONDS NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE
    nacos.core.config.plugin.fileformatcheck.enabled
    nacos.core.config.plugin.webhook.contentMaxCapacity nacos.core.config.plugin.webhook.enabled
    nacos.core.config.plugin.webhook.url nacos.core.config.plugin.whitelist.enabled
    nacos.core.config.plugin.whitelist.suffixs nacos.core.member.lookup.type
    nacos.core.member.meta.adweight nacos.core.member.meta.site nacos.core.member.meta.weight
    nacos.core.param.check.checker nacos.core.param.check.enabled
    nacos.core.protocol.distro.data.load.retryDelayMs
    nacos.core.protocol.distro.data.sync.delayMs
    nacos.core.protocol.distro.data.sync.retryDelayMs
    nacos.core.protocol.distro.data.sync.timeoutMs
    nacos.core.protocol.distro.data.verify.intervalMs
    nacos.core.protocol.distro.data.verify.timeoutMs
    nacos.core.protocol.raft.data.cli_service_thread_num
    nacos.core.protocol.raft.data.core_thread_num
    nacos.core.protocol.raft.data.election_timeout_ms
    nacos.core.protocol.raft.data.read_index_type
    nacos.core.protocol.raft.data.request_failoverRetries
    nacos.core.protocol.raft.data.rpc_request_timeout_ms
    nacos.core.protocol.raft.data.snapshot_interval_secs nacos.core.snowflake.worker-id
    nacos.deployment.type nacos.extension.ai.enabled nacos.inetutils.ip-address
    nacos.inetutils.prefer-hostname-over-ip nacos.istio.mcp.server.enabled
    nacos.k8s.sync.enabled nacos.k8s.sync.kubeConfig nacos.k8s.sync.outsideCluster
    nacos.lock.default_expire_time nacos.lock.max_expire_time nacos.member.discovery
    nacos.member.list nacos.naming.clean.empty-service.expired-time
    nacos.naming.clean.empty-service.interval nacos.naming.clean.expired-metadata.expired-time
    nacos.naming.clean.expired-metadata.interval nacos.naming.client.expired.time
    nacos.naming.data.warmup nacos.naming.distro.batchSyncKeyCount
    nacos.naming.distro.initDataRatio nacos.naming.distro.syncRetryDelay
    nacos.naming.distro.taskDispatchPeriod nacos.naming.distro.taskDispatchThreadCount
    nacos.naming.empty-service.auto-clean nacos.naming.empty-service.clean.initial-delay-ms
    nacos.naming.empty-service.clean.period-time-ms nacos.naming.expireInstance
    nacos.naming.push.pushTaskDelay nacos.naming.push.pushTaskRetryDelay
    nacos.naming.push.pushTaskTimeout nacos.plugin.ai-pipeline.enabled
    nacos.plugin.ai-pipeline.type nacos.plugin.auth.type nacos.plugin.control.manager.type
    nacos.plugin.control.rule.external.storage nacos.plugin.control.rule.local.basedir
    nacos.plugin.datasource.log.enabled nacos.prometheus.metrics.enabled
    nacos.remote.server.grpc.cluster.keep-alive-time
    nacos.remote.server.grpc.cluster.keep-alive-timeout
    nacos.remote.server.grpc.cluster.max-inbound-message-size
    nacos.remote.server.grpc.cluster.permit-keep-alive-time
    nacos.remote.server.grpc.sdk.keep-alive-time nacos.remote.server.grpc.sdk.keep-alive-timeout
    nacos.remote.server.grpc.sdk.max-inbound-message-size
    nacos.remote.server.grpc.sdk.permit-keep-alive-time
    nacos.remote.server.rpc.tls.certChainFile nacos.remote.server.rpc.tls.certPrivateKey
    nacos.remote.server.rpc.tls.enableTls nacos.security.ignore.urls nacos.server.contextPath
    nacos.server.main.port security.basic.enabled server.contextPath
    server.error.include-message server.port server.servlet.context-path
    server.servlet.contextPath server.tomcat.accesslog.enabled
    server.tomcat.accesslog.file-date-format server.tomcat.accesslog.max-days
    server.tomcat.accesslog.pattern server.tomcat.accesslog.rotate server.tomcat.basedir
    server.tomcat.mbeanregistry.enabled spring.autoconfigure.exclude spring.datasource.platform
    spring.mvc.view.prefix spring.mvc.view.suffix spring.security.enabled
    spring.sql.init.platform
";

#[test]
fn misspelt_auth_keys_are_detected() {
    for name in [
        "nacos.core.auth.enable",
        "NACOS_CORE_AUTH_ENABLE",
        "nacos.core.auth",
        "nacos.core.auth.plugin.token.secret.key",
        "nacos.core.auth.plugin.nacos.token.secret",
        "nacos.core.auth.ldap.basedn",
        "nacos.core.auth.enabled：true",
        "nacos.auth.enabled",
        "nacos.coer.auth.enabled",
        "NACOS_AUTH_ENABLED",
        "nacos.plugin.auth.tpye",
    ] {
        assert!(
            lookup(name) == KeyLookup::Unknown && intended_protection(name).is_some(),
            "{name}"
        );
    }
    for name in ["nacos.config.retention.day", "nacos.auth.username", ""] {
        assert!(intended_protection(name).is_none(), "{name}");
    }
}

#[test]
fn nacos_3_3_setting_names_take_precedence_over_older_names() {
    let rank = |name| match lookup(name) {
        KeyLookup::Used { key, rank } => (key.name, rank),
        other => panic!("{name}: {other:?}"),
    };
    let key = "nacos.core.auth.system.type";
    assert_eq!(rank("nacos.plugin.auth.type"), (key, -1));
    assert_eq!(rank(key), (key, 0));
    assert_eq!(rank("NACOS_AUTH_SYSTEM_TYPE"), (key, 1));
}

#[test]
fn value_types_accept_only_values_in_range() {
    let integer = ValueType::Integer { min: 1, max: 10, unit: "bytes" };
    for (value_type, value, fits) in [
        (integer, "1", true),
        (integer, "10", true),
        (integer, "0", false),
        (integer, "11", false),
        (integer, "-1", false),
        (integer, "1.5", false),
        (integer, "99999999999999999999", false),
        (integer, "", false),
        (ValueType::Flag, "true", true),
        (ValueType::Flag, "FALSE", true),
        (ValueType::Flag, "maybe", false),
        (ValueType::OneOf(&["text", "json"]), "JSON", true),
        (ValueType::OneOf(&["text", "json"]), "xml", false),
    ] {
        assert_eq!(value_type.accepts(value), fits, "{value_type:?} {value}");
    }
}
