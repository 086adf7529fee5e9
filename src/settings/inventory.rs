//! Accounts for every setting: its effective value and source, or the reason why it is ignored.

use super::keys::{self, Key, KeyLookup};
use super::source::{Assignment, NOT_SHOWN, Origin, SettingLayers};
use std::fmt;

/// Maps key name fragments to the prerequisite for those keys to take effect. The first match wins.
const PREREQUISITES: &[(&str, &str)] = &[
    ("tls.trust", "nacos.remote.server.rpc.tls.enableTls=true and .mutualAuthEnable=true"),
    ("rpc.tls.", "nacos.remote.server.rpc.tls.enableTls=true"),
    ("server.ssl.trust", "HTTPS with server.ssl.client-auth=want or need"),
    ("server.ssl.key-", "HTTPS with a key store instead of server.ssl.certificate"),
    ("server.ssl.", "HTTPS"),
    (".ca-file", "a TLS connection to that service"),
    (".token.secret.key", "authentication"),
    (".admin-password", "local users; the password file takes precedence"),
    (".ldap.", "nacos.core.auth.system.type=ldap"),
    (".oidc.", "nacos.core.auth.system.type=oidc"),
    (".ext-authz.", "nacre.auth.ext-authz.address"),
    ("istio.", "nacos.extension.naming.istio.enabled and nacos.istio.mcp.server.enabled"),
    ("dns.forward-", "DNS with nacos.naming.dns.forward-enabled=true"),
    ("nacos.naming.dns.port", "nacos.naming.dns.enabled=true, without nacre.dns.port"),
    ("nacos.ai.registry.", "nacos.ai.mcp.registry.enabled or nacos.ai.skill.registry.enabled"),
    (".ai", "nacos.extension.ai.enabled=true, and both the naming and the config module"),
    (".dns.", "nacre.dns.port or nacos.naming.dns.enabled=true, and the naming module"),
    ("nacre.kubernetes.", "the Kubernetes import or export"),
    ("plugin.webhook.", "nacos.core.config.plugin.webhook.enabled=true, and the config module"),
    ("webhook.proxy", "a webhook without its own proxy"),
    ("webhook.console-url", "a webhook"),
    (
        "webhook.",
        "nacre.webhook.N.url with the same N in this key, or without a number nacos.core.config.plugin.webhook.enabled=true",
    ),
    ("naming.alerts.", "a webhook with service events, and the naming module"),
    (".whitelist.", "nacos.core.config.plugin.whitelist.enabled=true"),
    ("nacos.plugin.control.", "nacos.plugin.control.manager.type=nacos"),
    ("nacre.backup.", "nacre.backup.directory"),
    ("db.", "spring.sql.init.platform=mysql or postgresql, and an index below db.num"),
    ("nacre.database.", "an external database"),
    (".compatible.mode", "an external database"),
    ("address.server.", "nacos.core.member.lookup.type=address-server"),
    (".address-server.", "nacos.core.member.lookup.type=address-server"),
    ("nacos.member.list", "nacos.standalone=false, and no address server"),
    ("nacre.cluster.secret", "a cluster, in which the secret file takes precedence"),
    ("nacre.cluster.", "a cluster"),
    ("nacre.raft.", "a cluster"),
    ("nacos.inetutils.", "a cluster"),
    (".unreachable-retention", "a cluster"),
    ("default", "isCapacityLimitCheck=true"),
];

/// The effective and the ignored settings. Contains no secret.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettingsInventory {
    /// The effective settings, including defaults, in the order of the key table.
    pub effective: Vec<EffectiveSetting>,
    /// The ignored settings, in the order of the sources.
    pub ignored: Vec<IgnoredSetting>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveSetting {
    pub key: &'static str,
    pub value: String,
    pub origin: Origin,
}

/// A setting or file without effect. Its value is not recorded, because it may be a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IgnoredSetting {
    /// The key as written, or the name of a file.
    pub name: String,
    pub origin: Origin,
    pub reason: IgnoreReason,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IgnoreReason {
    Unknown,
    /// The key enables a feature of Nacos that is not supported.
    Unsupported,
    /// The key tunes a part of Nacos that has no equivalent, such as Tomcat.
    NotApplicable,
    /// The key's feature is disabled. `is_default` is true if the value equals the default anyway.
    Inactive {
        requires: &'static str,
        is_default: bool,
    },
    Empty,
    /// Another assignment of the key takes precedence. `conflicts` is true if that assignment has a
    /// different value and comes from the same kind of source.
    Overridden {
        by: Origin,
        conflicts: bool,
    },
    /// The token signing key is a publicly known value, so it is never used.
    PublishedKey,
    UnreadFile(&'static str),
}

impl fmt::Display for IgnoreReason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => out.write_str("unknown key"),
            Self::Unsupported => out.write_str("unsupported feature"),
            Self::NotApplicable => out.write_str("applies only to Nacos"),
            Self::Inactive { requires, .. } => write!(out, "requires {requires}"),
            Self::Empty => out.write_str("empty value; the default applies"),
            Self::Overridden { by, .. } => write!(out, "overridden by {by}"),
            Self::PublishedKey => out.write_str("publicly known key; a generated key is used"),
            Self::UnreadFile(reason) => out.write_str(reason),
        }
    }
}

impl SettingsInventory {
    /// Call this after all features have read their keys, because unread keys count as inactive.
    pub(super) fn new(layers: &SettingLayers) -> Self {
        let active = keys::all().filter(|key| layers.is_key_in_use(key));
        let effective = active.filter_map(|key| effective_setting(layers, key)).collect();
        let ignored = layers.assignments().into_iter().filter_map(|assignment| {
            let reason = ignore_reason(layers, assignment)?;
            let Assignment { name, value: given, .. } = assignment;
            Some(IgnoredSetting {
                name: given.redacted_name(name),
                origin: given.origin.clone(),
                reason,
            })
        });
        Self { effective, ignored: ignored.collect() }
    }

    /// The configured keys that apply only to Nacos. Spring and Tomcat keys are grouped by prefix.
    pub fn nacos_only_names(&self) -> Vec<String> {
        let ignored = self.ignored.iter().filter(|it| it.reason == IgnoreReason::NotApplicable);
        let mut names: Vec<_> =
            ignored.map(|it| keys::ignored_key_display_name(&it.name)).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

fn effective_setting(layers: &SettingLayers, key: &Key) -> Option<EffectiveSetting> {
    let configured =
        layers.peek(key).ok().flatten().filter(|(value, _)| !is_publicly_known_key(key, value));
    let (value, origin) = match configured {
        Some((value, origin)) if key.is_sensitive(&value) || layers.has_joined_line(&origin) => {
            (NOT_SHOWN.to_owned(), origin)
        }
        Some(configured) => configured,
        None if key.default.is_empty() => return None,
        None => (key.default.to_string(), Origin::Default),
    };
    Some(EffectiveSetting { key: key.name, value, origin })
}

fn is_publicly_known_key(key: &Key, value: &str) -> bool {
    key.name == keys::TOKEN_KEY.name && nacre_auth::token::is_well_known_key(value)
}

fn ignore_reason(layers: &SettingLayers, assignment: &Assignment) -> Option<IgnoreReason> {
    let value = layers.substitute(&assignment.value.raw).unwrap_or_default();
    let key = match assignment.lookup {
        KeyLookup::Used { key, .. } => key,
        KeyLookup::Unknown => return Some(IgnoreReason::Unknown),
        KeyLookup::Unsupported(name, _) if layers.enabled_unsupported_keys().contains(&name) => {
            return Some(IgnoreReason::Unsupported);
        }
        KeyLookup::Unsupported(..) | KeyLookup::Tolerated(_) => {
            return Some(IgnoreReason::NotApplicable);
        }
    };
    if let Some(winner) = layers.overriding_value(key, &assignment.value) {
        let differs =
            !value.is_empty() && layers.substitute(&winner.raw).is_ok_and(|it| it != value);
        let conflicts = differs
            && matches!(
                (&winner.origin, &assignment.value.origin),
                (Origin::File { .. }, Origin::File { .. })
                    | (Origin::Environment { .. }, Origin::Environment { .. })
            );
        return Some(IgnoreReason::Overridden { by: winner.origin.clone(), conflicts });
    }
    if !layers.is_key_in_use(key) {
        let found = PREREQUISITES.iter().find(|(part, _)| key.name.contains(part));
        let requires = found.map_or("a feature that is disabled", |(_, requires)| requires);
        let is_default = value.is_empty() || value.eq_ignore_ascii_case(&key.default.to_string());
        return Some(IgnoreReason::Inactive { requires, is_default });
    }
    if is_publicly_known_key(key, &value) {
        return Some(IgnoreReason::PublishedKey);
    }
    matches!(layers.peek(key), Ok(None)).then_some(IgnoreReason::Empty)
}
