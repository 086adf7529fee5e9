//! Maps the payload of a token to a user with roles.

use super::metadata::TokenPayload;
use super::{OidcSettings, PREFIX};
use crate::limits::{PROVIDER_NAME_BYTES_MAX, PROVIDER_ROLES_BYTES_MAX};
use crate::token::Claims;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use nacre_shards::auth::identities::ROLE_ADMIN;
use nacre_shards::auth::{Denial, Subject};
use serde_json::Value;
use sha2::{Digest, Sha256};

/// Fallback claims for the user name. Only `sub` is always present.
const NAME_CLAIMS: [&str; 3] = ["preferred_username", "email", "sub"];

/// Extracts the user from a verified token. Fails on an invalid name or too many roles.
pub fn extract_user(payload: &TokenPayload, settings: &OidcSettings) -> Result<Claims, Denial> {
    let reject = |reason: &str| {
        tracing::warn!(target: "nacre::auth", reason, "rejected an OIDC user");
        Denial::InvalidToken
    };
    let named = |claim: &str| payload.get(claim)?.as_str().filter(|name| !name.trim().is_empty());
    let name = named(&settings.name_claim).or_else(|| NAME_CLAIMS.into_iter().find_map(named));
    let name = name.ok_or_else(|| reject("no claim contains a user name"))?;
    if name.len() > PROVIDER_NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(reject("the user name is too long or contains control characters"));
    }
    let roles = user_roles(payload, settings);
    if roles.iter().map(|role| role.len()).sum::<usize>() > PROVIDER_ROLES_BYTES_MAX {
        return Err(reject("too many roles; set roles-claim, or filter them at the provider"));
    }
    let expires_s = payload.get("exp").and_then(Value::as_f64).unwrap_or_default() as u64;
    let provider_id = named("iss").zip(named("sub")).map(|(issuer, sub)| provider_id(issuer, sub));
    let user = Subject {
        name: format!("{PREFIX}{name}").into(),
        roles,
        credential: None,
        provider_id,
        observer: None,
    };
    Ok(Claims { user, expires_s: expires_s.saturating_add(settings.skew_s) })
}

/// Only the issuer and the subject together identify a person (OpenID Connect Core 5.7).
fn provider_id(issuer: &str, subject: &str) -> Box<str> {
    let digest = Sha256::digest(format!("{}\0{subject}", issuer.trim_end_matches('/')));
    URL_SAFE_NO_PAD.encode(&digest[..18]).into()
}

pub fn has_roles(payload: &TokenPayload, settings: &OidcSettings) -> bool {
    !role_claims(payload, settings).is_empty()
}

/// Adds the claims of another source about the same user. Arrays and objects are merged, so that
/// the roles and groups of both apply; other claims keep their first value.
pub fn merge(payload: &mut TokenPayload, more: TokenPayload) {
    if more.get("sub").is_some_and(|sub| payload.get("sub") == Some(sub)) {
        merge_recursively(payload, more);
    }
}

fn merge_recursively(claims: &mut TokenPayload, more: TokenPayload) {
    for (name, value) in more {
        match (claims.entry(name).or_insert(Value::Null), value) {
            (Value::Object(existing), Value::Object(more)) => merge_recursively(existing, more),
            (Value::Array(existing), Value::Array(more)) => existing.extend(more),
            (existing @ Value::Null, value) => *existing = value,
            _ => {}
        }
    }
}

fn role_claims<'a>(payload: &'a TokenPayload, settings: &OidcSettings) -> Vec<&'a Value> {
    let claim = &settings.roles_claim;
    // As in Nacos, the default claim name `roles` also enables the other common role claims.
    if claim.is_empty() || claim == "roles" {
        let realm_roles = || payload.get("realm_access")?.get("roles");
        let client_roles =
            || payload.get("resource_access")?.get(&settings.client_id)?.get("roles");
        let usual = [payload.get("roles"), payload.get("groups"), realm_roles(), client_roles()];
        return usual.into_iter().flatten().collect();
    }
    // Try the claim name literally, as URLs contain dots, then as a path (`realm_access.roles`).
    let nested = || {
        let mut parts = claim.strip_prefix("$.").unwrap_or(claim).split('.');
        let first = payload.get(parts.next()?)?;
        parts.try_fold(first, |value, part| value.get(part))
    };
    payload.get(claim).or_else(nested).into_iter().collect()
}

/// Returns the user's roles, sorted and without duplicates.
fn user_roles(payload: &TokenPayload, settings: &OidcSettings) -> Box<[Box<str>]> {
    let mut roles: Vec<Box<str>> = Vec::new();
    for list in role_claims(payload, settings) {
        match list {
            Value::Array(all) => {
                roles.extend(all.iter().filter_map(Value::as_str).map(Into::into));
            }
            Value::String(one) => roles.push(one.as_str().into()),
            _ => {}
        }
    }
    let is_admin = roles.iter().any(|role| **role == *settings.admin_role && !role.is_empty());
    // Drop a claimed `ROLE_ADMIN`: only the configured admin role grants administrator status.
    roles.retain(|role| **role != *ROLE_ADMIN && !role.is_empty());
    if is_admin {
        roles.push(ROLE_ADMIN.into());
    }
    roles.sort_unstable();
    roles.dedup();
    roles.into()
}
