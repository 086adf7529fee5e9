//! Reads and checks the settings of the LDAP directory (`auth.md` 9).

use super::keys::{self, Key};
use super::{Reader, Settings, auth};
use nacre_auth::ldap::{LdapConfig, LdapServer};
use nacre_auth::password::Password;
use nacre_proto::list;
use std::time::Duration;

/// The placeholder for the user name in a DN template.
const NAME: &str = "{0}";

pub(super) fn read(reader: &mut Reader<'_>) -> LdapConfig {
    let servers = read_servers(reader, &keys::LDAP_URL);
    let referral_servers = self::read_servers(reader, &keys::LDAP_REFERRALS);
    let start_tls = reader.flag(&keys::LDAP_START_TLS);
    let uses_tls =
        start_tls || !referral_servers.is_empty() || servers.iter().any(|server| server.is_ldaps);
    LdapConfig {
        servers,
        referral_servers,
        start_tls,
        trust: if uses_tls { auth::read_trust_roots(reader, &keys::LDAP_CA_FILE) } else { None },
        template: read_dn_template(reader),
        base: reader.text(&keys::LDAP_BASE).0,
        bind_dn: reader.text(&keys::LDAP_BIND_DN).0,
        bind_password: Password(reader.text(&keys::LDAP_PASSWORD).0),
        attribute: read_login_attribute(reader),
        case_sensitive: reader.flag(&keys::LDAP_CASE),
        timeout: Duration::from_millis(reader.integer(&keys::LDAP_TIMEOUT)),
    }
}

/// Parses LDAP URLs separated by spaces, as in Java, or by commas.
pub(super) fn read_servers(reader: &mut Reader<'_>, key: &Key) -> Vec<LdapServer> {
    let (urls, origin) = reader.text(key);
    let listed = list::words(&urls);
    let servers: Option<Vec<_>> = listed.map(LdapServer::parse).collect();
    servers.filter(|servers| servers.is_empty() == urls.is_empty()).unwrap_or_else(|| {
        let reason = "invalid URL; allowed: URLs such as ldap://localhost:389 or \
                   ldaps://localhost:636, separated by spaces or commas";
        reader.reject(key, &urls, origin, reason.to_owned());
        Vec::new()
    })
}

/// Reads the login attribute. Its characters are restricted, as it goes into a search filter.
fn read_login_attribute(reader: &mut Reader<'_>) -> String {
    let (name, origin) = reader.text(&keys::LDAP_ATTRIBUTE);
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.;".contains(&byte)) {
        let reason = "invalid value; allowed: an attribute name, such as uid or sAMAccountName";
        reader.reject(&keys::LDAP_ATTRIBUTE, &name, origin, reason.to_owned());
    }
    name
}

/// Reads Nacos 2.0's DN template. Later versions search for the user but still ship the key, so the
/// template applies only if no search is configured.
fn read_dn_template(reader: &mut Reader<'_>) -> Option<String> {
    let account = reader.valid_value(&keys::LDAP_BIND_DN);
    // Environment variables cannot distinguish `userdn` from `userDn`, so this may be the template.
    if let Some((dn, _)) = account.as_ref().filter(|(dn, _)| dn.contains(NAME)) {
        return Some(dn.clone());
    }
    let (template, _) = reader.valid_value(&keys::LDAP_TEMPLATE)?;
    let has_search = account.is_some() || reader.valid_value(&keys::LDAP_BASE).is_some();
    (!has_search && template.contains(NAME)).then_some(template)
}

pub(super) fn ignored_template_warning(
    reader: &mut Reader<'_>,
    settings: &Settings,
) -> Option<String> {
    let is_unused = settings.auth.directory.as_ref()?.template.is_none();
    reader.valid_value(&keys::LDAP_TEMPLATE).filter(|_| is_unused).map(|_| {
        format!(
            "{} is ignored: a DN template must contain {NAME}, and applies only if neither {} nor \
             {} is set",
            keys::LDAP_TEMPLATE.name,
            keys::LDAP_BIND_DN.name,
            keys::LDAP_BASE.name
        )
    })
}
