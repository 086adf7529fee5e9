//! Reads and checks the settings of authentication (`auth.md` 1).

use super::{Reader, Settings, ldap, oidc, read_secret_file};
use crate::settings::keys::security::{ACCEPTED_TOKEN_KEY, AUTH_METRICS};
use crate::settings::keys::{self, Key};
use crate::settings::source::{NOT_SHOWN, Origin};
use crate::settings::text;
use crate::settings::text::read_bounded;
use nacre_auth::AuthPolicy;
use nacre_auth::baselines::UnboundTokens;
use nacre_auth::ext_authz;
use nacre_auth::keys::GENERATED_KEY_WARNING;
use nacre_auth::keys::{AcceptedKey, ConfiguredKeys, TokenKeys};
use nacre_auth::ldap::{LdapConfig, LdapDirectory};
use nacre_auth::oidc::{OidcProvider, OidcSettings};
use nacre_auth::password::{self, Password};
use nacre_auth::token::{self, TokenSigner};
use nacre_runtime::clock::Epoch;
use nacre_transport::outbound::TrustRoots;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub struct AuthSettings {
    pub(crate) clients: bool,
    pub(crate) admin: bool,
    pub(crate) console: bool,
    /// Whether clients are denied only in enforced namespaces. Implies the three fields above.
    pub(crate) observes: bool,
    pub(crate) metrics: bool,
    pub(crate) token_ttl_s: u64,
    /// Whether repeated logins of a user return the same token for a while.
    pub(crate) token_cache: bool,
    pub(crate) unbound_tokens: UnboundTokens,
    /// The LDAP directory that authenticates additional users.
    pub(crate) directory: Option<LdapConfig>,
    pub(crate) oidc: Option<OidcSettings>,
    pub(crate) ext_authz: Option<Arc<ext_authz::ExtAuthzSettings>>,
    pub(crate) token_keys: ConfiguredKeys,
    /// The password with which the first administrator is created.
    pub(crate) admin_password: Option<Password>,
}

impl AuthSettings {
    pub fn is_enabled(&self) -> bool {
        self.clients || self.admin || self.console
    }

    pub fn uses_token_keys(&self) -> bool {
        self.is_enabled() || self.ext_authz.is_some()
    }

    /// Builds the authentication policy. `stored_key` is the local copy of the replicated key.
    pub fn build_policy(&self, stored_key: Option<Vec<u8>>, epoch: Epoch) -> AuthPolicy {
        let Self {
            clients,
            admin,
            console,
            observes,
            metrics,
            token_ttl_s,
            token_cache,
            unbound_tokens,
            ref directory,
            ref oidc,
            ref ext_authz,
            ref token_keys,
            admin_password: _,
        } = *self;

        let keys =
            Arc::new(TokenKeys::new(token_keys.clone(), stored_key, epoch.unix_ms() / 1_000));
        let directory = directory.clone().map(|it| Arc::new(LdapDirectory::new(it, epoch)));
        let oidc = oidc.clone().map(|rules| Arc::new(OidcProvider::new(rules)));
        AuthPolicy {
            clients,
            admin,
            console,
            metrics,
            observations: observes.then(Arc::default),
            token_ttl_s,
            token_cache,
            unbound_tokens,
            directory,
            oidc,
            ext_authz: ext_authz.clone(),
            keys,
            known_passwords: Arc::default(),
        }
    }
}

fn external_address(settings: &Settings) -> Option<&SocketAddr> {
    let is_external = |address: &&SocketAddr| !address.ip().to_canonical().is_loopback();
    settings.http.iter().chain(&settings.grpc).find(is_external)
}

impl Settings {
    pub fn is_externally_reachable(&self) -> bool {
        external_address(self).is_some()
    }
}

/// Reads the authentication settings. An invalid signing key aborts startup, unless nothing uses
/// it or it is a default key of Nacos ([`ignored_key_warning`]).
pub(super) fn read(reader: &mut Reader<'_>, settings: &Settings) -> AuthSettings {
    let observes = read_observe_mode(reader);
    let clients = observes
        || read_optional_flag(reader, &keys::AUTH).unwrap_or(external_address(settings).is_some());
    let kind = read_provider_kind(reader);
    let admin = read_optional_flag(reader, &keys::AUTH_ADMIN).unwrap_or(clients);
    let console = read_optional_flag(reader, &keys::AUTH_CONSOLE).unwrap_or(clients);
    let mut auth = AuthSettings {
        clients,
        admin,
        console,
        observes,
        metrics: reader.flag(&AUTH_METRICS),
        token_ttl_s: reader.integer(&keys::TOKEN_TTL),
        token_cache: reader.flag(&keys::TOKEN_CACHE),
        unbound_tokens: match reader.text(&keys::UNBOUND_TOKENS).0.to_ascii_lowercase().as_str() {
            "accept" => UnboundTokens::Accept,
            "reject" => UnboundTokens::Reject,
            _ => UnboundTokens::UntilReset,
        },
        directory: (kind == ProviderKind::Ldap).then(|| ldap::read(reader)),
        oidc: if kind == ProviderKind::Oidc { oidc::read(reader) } else { None },
        ext_authz: super::ext_authz::read_settings(reader).map(Arc::new),
        ..AuthSettings::default()
    };

    if auth.metrics && !auth.is_enabled() {
        let (value, origin) = reader.text(&AUTH_METRICS);
        let reason =
            format!("nobody can log in while authentication is off; set {}=true", keys::AUTH.name);
        reader.reject(&AUTH_METRICS, &value, origin, reason);
    }

    if !auth.uses_token_keys()
        && let Some(warning) = invalid_unused_key_warning(reader)
    {
        reader.warnings.push(warning);
    } else {
        auth.token_keys = read_token_keys(reader);
    }

    if auth.oidc.as_ref().is_none_or(|oidc| oidc.local_users) {
        auth.admin_password = read_admin_password(reader);
    }
    auth
}

fn invalid_unused_key_warning(reader: &Reader<'_>) -> Option<String> {
    let (reason, origin) = match reader.layers.peek(&keys::TOKEN_KEY) {
        Ok(configured) => {
            let (value, origin) =
                configured.filter(|(it, origin)| !is_nacos_default(it, origin))?;
            (token::decode_key(&value).err()?.to_string(), origin)
        }
        Err(error) => (error.reason, error.origin),
    };
    Some(format!(
        "{} is ignored ({origin}): {reason}; replace or remove it before you enable authentication",
        keys::TOKEN_KEY.name
    ))
}

fn read_admin_password(reader: &mut Reader<'_>) -> Option<Password> {
    let (key, value, origin, text) = match reader.valid_value(&keys::ADMIN_PASSWORD_FILE) {
        Some((path, origin)) => {
            let first_line = |text: String| text.lines().next().unwrap_or_default().to_owned();
            let text = read_secret_file(Path::new(&path)).map(first_line);
            (&keys::ADMIN_PASSWORD_FILE, path, origin, text)
        }
        None => {
            let (text, origin) = reader.valid_value(&keys::ADMIN_PASSWORD)?;
            (&keys::ADMIN_PASSWORD, NOT_SHOWN.to_owned(), origin, Ok(text))
        }
    };

    let checked = text.and_then(|text| {
        password::validate(&text).map_err(|error| error.to_string())?;
        Ok(Password(text))
    });
    checked.map_err(|reason| reader.reject(key, &value, origin, reason)).ok()
}

/// Rejects the switches that contradict the observe mode, so that neither overrides the other.
fn read_observe_mode(reader: &mut Reader<'_>) -> bool {
    if !reader.flag(&keys::AUTH_OBSERVE) {
        return false;
    }

    for (key, conflicting, effect) in [
        (&keys::AUTH, true, "serves clients without a login"),
        (&keys::AUTH_ADMIN, false, "always protects the admin API"),
        (&keys::AUTH_CONSOLE, false, "always protects the console"),
    ] {
        if read_optional_flag(reader, key) == Some(conflicting) {
            let (value, origin) = reader.text(key);
            let reason = format!("nacre.auth.observe=true {effect}; remove one of the two keys");
            reader.reject(key, &value, origin, reason);
        }
    }
    true
}

fn read_optional_flag(reader: &mut Reader<'_>, key: &Key) -> Option<bool> {
    reader.valid_value(key).and_then(|(value, _)| keys::parse_bool(&value))
}

#[derive(PartialEq, Eq)]
enum ProviderKind {
    Local,
    Ldap,
    Oidc,
}

fn read_provider_kind(reader: &mut Reader<'_>) -> ProviderKind {
    let (name, origin) = reader.text(&keys::AUTH_TYPE);
    match name.to_ascii_lowercase().as_str() {
        "" | "nacos" => ProviderKind::Local,
        "ldap" => ProviderKind::Ldap,
        "oidc" => ProviderKind::Oidc,
        _ => {
            let reason = "unsupported authentication provider; allowed: nacos, ldap or oidc";
            reader.reject(&keys::AUTH_TYPE, &name, origin, reason.to_owned());
            ProviderKind::Local
        }
    }
}

/// The CAs for a TLS server: those in the file that `key` names, or the system trust store. Startup
/// fails if there are none.
pub(super) fn read_trust_roots(reader: &mut Reader<'_>, key: &Key) -> Option<TrustRoots> {
    let (file, origin) = reader.text(key);
    let trust = match file.as_str() {
        "" => TrustRoots::system().map_err(|error| error.to_string()),
        path => match read_bounded(Path::new(path)) {
            Ok(bytes) => TrustRoots::from_file_content(&text::pem_to_utf8(bytes))
                .map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        },
    };
    match trust {
        Ok(trust) => {
            reader.ca_deadlines.extend(trust.deadline().map(|deadline| (key.name, deadline)));
            Some(trust)
        }
        Err(reason) => {
            let reason = format!("{reason}; allowed: a PEM file with CA certificates");
            reader.reject(key, &file, origin, reason);
            None
        }
    }
}

pub(super) fn read_token_keys(reader: &mut Reader<'_>) -> ConfiguredKeys {
    let signing = reader
        .valid_value(&keys::TOKEN_KEY)
        .filter(|(value, origin)| !is_nacos_default(value, origin))
        .and_then(|it| {
            parse_signer(reader, &keys::TOKEN_KEY, it, "an empty value to use a generated key")
        });

    let accepted = reader.valid_value(&ACCEPTED_TOKEN_KEY).and_then(|it| {
        if it.0.eq_ignore_ascii_case("generated") {
            return Some(AcceptedKey::Generated);
        }
        parse_signer(reader, &ACCEPTED_TOKEN_KEY, it, "`generated`").map(AcceptedKey::Configured)
    });
    ConfiguredKeys { signing, accepted }
}

/// `alternative` is what the key allows besides Base64.
fn parse_signer(
    reader: &mut Reader<'_>,
    key: &Key,
    (value, origin): (String, Origin),
    alternative: &str,
) -> Option<Arc<TokenSigner>> {
    match token::decode_key(&value) {
        Ok(bytes) => TokenSigner::new(&bytes).map(Arc::new),
        Err(reason) => {
            let reason = format!(
                "{reason}; allowed: Base64 of at least 32 random bytes (openssl rand -base64 48), or \
                 {alternative}"
            );
            // Never show the value, which may be a secret.
            reader.reject(key, NOT_SHOWN, origin, reason);
            None
        }
    }
}

/// Whether a signing key comes from the example files or images of Nacos; a generated key then
/// replaces it. False for a command-line flag, where such a key is deliberate and is rejected.
fn is_nacos_default(value: &str, origin: &Origin) -> bool {
    !matches!(origin, Origin::Flag { .. }) && token::is_well_known_key(value)
}

pub(super) fn ignored_key_warning(reader: &mut Reader<'_>) -> Option<String> {
    let (value, origin) = reader.layers.peek(&keys::TOKEN_KEY).ok()??;
    is_nacos_default(&value, &origin).then(|| {
        format!(
            "{} is ignored: the key in {origin} was published, so anyone could forge tokens with \
             it; using a generated key, which all nodes share and keep in their data directories. \
             To choose one, set a secret key (openssl rand -base64 48) on every node",
            keys::TOKEN_KEY.name
        )
    })
}

pub(super) fn generated_key_warning(settings: &Settings) -> Option<String> {
    let is_generated = settings.auth.is_enabled() && settings.auth.token_keys.signing.is_none();
    (is_generated && settings.database.is_some()).then(|| GENERATED_KEY_WARNING.to_owned())
}

pub(super) fn auth_disabled_warning(settings: &Settings) -> Option<String> {
    if settings.auth.observes {
        let warning = "nacre.auth.observe=true: any client can read and modify the namespaces \
                       that are not enforced yet; see nacre auth check";
        return Some(warning.to_owned());
    }

    let address = external_address(settings).filter(|_| !settings.auth.clients)?;
    let advice = if settings.auth.admin && settings.auth.console {
        ""
    } else {
        "; to keep Nacos 3's logins for the admin API and the console, set \
         NACOS_AUTH_ADMIN_ENABLE=true and NACOS_AUTH_CONSOLE_ENABLE=true"
    };
    Some(format!(
        "nacos.core.auth.enabled=false: authentication is disabled; any client that can \
         connect to {} can read and modify all data{advice}",
        address.ip()
    ))
}
