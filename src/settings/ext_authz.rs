use super::Reader;
use crate::settings::keys;
use nacre_auth::ext_authz::{ExtAuthzSettings, PolicyAddress};
use nacre_auth::limits::POLICY_NAMESPACES_MAX;
use nacre_proto::list;
use std::time::Duration;

pub(super) fn read_settings(reader: &mut Reader<'_>) -> Option<ExtAuthzSettings> {
    let (address, origin) = reader.text(&keys::EXT_AUTHZ);
    let namespaces = read_namespaces(reader, address.is_empty());
    if address.is_empty() {
        return None;
    }
    let trust = || super::auth::read_trust_roots(reader, &keys::EXT_AUTHZ_CA_FILE);
    let address = match PolicyAddress::parse(address.trim(), trust) {
        Ok(address) => address,
        Err(reason) => {
            reader.reject(&keys::EXT_AUTHZ, &address, origin, reason.to_string());
            return None;
        }
    };
    Some(ExtAuthzSettings {
        address,
        namespaces,
        timeout: Duration::from_millis(reader.integer(&keys::EXT_AUTHZ_TIMEOUT)),
        fail_open: reader.text(&keys::EXT_AUTHZ_FAILURE).0.eq_ignore_ascii_case("allow"),
        cache_ttl: Duration::from_millis(reader.integer(&keys::EXT_AUTHZ_CACHE)),
    })
}

/// Reads the namespaces subject to external authorization. Setting only the address or only the
/// namespaces is an error, because the operator would rely on checks that never run.
fn read_namespaces(reader: &mut Reader<'_>, lacks_address: bool) -> Vec<String> {
    let key = &keys::EXT_AUTHZ_NAMESPACES;
    let (text, origin) = reader.text(key);
    let names = list::words(&text);
    let names: Vec<String> = names.map(str::to_owned).collect();
    let reason = match (lacks_address, names.len()) {
        (true, 0) => return names,
        (true, _) => format!("missing authorization service: set {}", keys::EXT_AUTHZ.name),
        (false, 0) => {
            "missing value: list the namespaces that require external authorization".to_owned()
        }
        (false, count) if count > POLICY_NAMESPACES_MAX => {
            format!("too many namespaces ({count}); allowed: at most {POLICY_NAMESPACES_MAX}")
        }
        (false, _) if names.iter().any(|name| name.contains('*')) => {
            "wildcards are not supported; allowed: namespace IDs".to_owned()
        }
        (false, _) => return names,
    };
    reader.reject(key, &text, origin, reason);
    names
}
