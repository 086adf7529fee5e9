//! Reads and checks the settings of an OpenID provider (`auth.md` 17).

use super::auth::read_trust_roots;
use super::{Reader, Settings};
use crate::settings::keys::{self, Key};
use nacre_auth::oidc::{Algorithm, OidcSettings};
use nacre_auth::password::Password;
use nacre_proto::list;
use nacre_transport::outbound::Endpoint;

/// The path suffix of the OIDC redirect URI.
const CALLBACK: &str = "/v1/auth/oidc/callback";

/// The allowed signature algorithms. Symmetric ones are excluded: any verifier could forge tokens.
const ALGORITHMS: [(&str, Algorithm); 9] = [
    ("RS256", Algorithm::RS256),
    ("RS384", Algorithm::RS384),
    ("RS512", Algorithm::RS512),
    ("PS256", Algorithm::PS256),
    ("PS384", Algorithm::PS384),
    ("PS512", Algorithm::PS512),
    ("ES256", Algorithm::ES256),
    ("ES384", Algorithm::ES384),
    ("EdDSA", Algorithm::EdDSA),
];

pub(super) fn read(reader: &mut Reader<'_>) -> Option<OidcSettings> {
    let issuer = read_url(reader, &keys::OIDC_ISSUER, |_| true)?;
    let client_id = reader.text(&keys::OIDC_CLIENT).0;
    if client_id.is_empty() {
        let origin = reader.text(&keys::OIDC_CLIENT).1;
        let reason =
            "missing value: OIDC requires the client ID registered at the provider".to_owned();
        reader.reject(&keys::OIDC_CLIENT, "", origin, reason);
    }
    let redirect_uri = match reader.text(&keys::OIDC_REDIRECT).0.as_str() {
        "" => String::new(),
        _ => read_url(reader, &keys::OIDC_REDIRECT, |uri| uri.ends_with(CALLBACK))?,
    };
    let audience = reader.text(&keys::OIDC_AUDIENCE).0;
    let audiences =
        if audience.is_empty() { vec![client_id.clone()] } else { split_list(&audience) };
    let trust = match issuer.starts_with("https:") {
        true => Some(read_trust_roots(reader, &keys::OIDC_CA_FILE)?),
        false => None,
    };
    Some(OidcSettings {
        issuer: issuer.trim_end_matches('/').to_owned(),
        client_id,
        client_secret: Password(reader.text(&keys::OIDC_SECRET).0),
        scope: reader.text(&keys::OIDC_SCOPE).0,
        redirect_uri,
        audiences,
        algorithms: read_algorithms(reader),
        name_claim: reader.text(&keys::OIDC_NAME).0,
        roles_claim: reader.text(&keys::OIDC_ROLES).0,
        admin_role: reader.text(&keys::OIDC_ADMIN).0,
        skew_s: reader.integer(&keys::OIDC_SKEW),
        keys_ttl_s: reader.integer(&keys::OIDC_KEYS_TTL),
        local_users: reader.flag(&keys::OIDC_LOCAL),
        trust,
    })
}

fn split_list(text: &str) -> Vec<String> {
    list::entries(text).map(str::to_owned).collect()
}

fn read_url(
    reader: &mut Reader<'_>,
    key: &Key,
    is_valid: impl FnOnce(&str) -> bool,
) -> Option<String> {
    let (text, origin) = reader.text(key);
    let is_http = Endpoint::parse(&text).is_ok_and(|endpoint| endpoint.is_http());
    if is_http && !text.contains(['?', '#', '@']) && is_valid(&text) {
        return Some(text);
    }
    reader.reject(key, &text, origin, key.value_type.error_message());
    None
}

fn read_algorithms(reader: &mut Reader<'_>) -> Vec<Algorithm> {
    let (text, origin) = reader.text(&keys::OIDC_ALGORITHMS);
    let lookup = |name: &String| {
        let parsed = ALGORITHMS.iter().find(|(lookup, _)| lookup.eq_ignore_ascii_case(name));
        parsed.map(|(_, algorithm)| *algorithm)
    };
    let parsed: Option<Vec<Algorithm>> = split_list(&text).iter().map(lookup).collect();
    match parsed.filter(|parsed| !parsed.is_empty()) {
        Some(parsed) => parsed,
        None => {
            let reason = keys::OIDC_ALGORITHMS.value_type.error_message();
            reader.reject(&keys::OIDC_ALGORITHMS, &text, origin, reason);
            Vec::new()
        }
    }
}

pub(super) fn collect_warnings(settings: &Settings) -> Vec<String> {
    let Some(oidc) = &settings.auth.oidc else { return Vec::new() };
    let mut warnings = Vec::new();
    if let Ok(issuer) = Endpoint::parse(&oidc.issuer)
        && issuer.scheme == "http"
        && !issuer.is_loopback()
    {
        let host = issuer.host;
        let key = keys::OIDC_ISSUER.name;
        warnings.push(format!(
            "{key} does not use HTTPS: an attacker on the network path to {host} can forge logins"
        ));
    }
    if oidc.redirect_uri.is_empty() {
        let key = keys::OIDC_REDIRECT.name;
        warnings.push(format!("{key} is not set: console login through OIDC is disabled"));
    }
    warnings
}
