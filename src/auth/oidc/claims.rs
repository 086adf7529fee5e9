//! Maps the payload of a token to a user with roles.

use super::published::Payload;
use super::{PREFIX, Rules};
use crate::limits::{PROVIDER_NAME_BYTES_MAX, PROVIDER_ROLES_BYTES_MAX};
use crate::token::Claims;
use nacre_shards::auth::identities::ROLE_ADMIN;
use nacre_shards::auth::{Denial, Subject};
use serde_json::Value;

/// Fallback claims for the user name. Only `sub` is always present.
const NAMES: [&str; 3] = ["preferred_username", "email", "sub"];

/// The user of a verified token.
///
/// # Errors
/// The name is invalid, or there are too many roles.
pub fn of(payload: &Payload, rules: &Rules) -> Result<Claims, Denial> {
    let refused = |reason: &str| {
        tracing::warn!(target: "nacre::auth", reason, "rejected an OIDC user");
        Denial::Invalid
    };
    let named = |claim: &str| payload.get(claim)?.as_str().filter(|name| !name.trim().is_empty());
    let name = named(&rules.name_claim).or_else(|| NAMES.into_iter().find_map(named));
    let name = name.ok_or_else(|| refused("no claim contains a user name"))?;
    if name.len() > PROVIDER_NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(refused("the user name is too long or contains control characters"));
    }
    let roles = roles(payload, rules);
    if roles.iter().map(|role| role.len()).sum::<usize>() > PROVIDER_ROLES_BYTES_MAX {
        return Err(refused("too many roles; set roles-claim, or filter them at the provider"));
    }
    let expires_s = payload.get("exp").and_then(Value::as_f64).unwrap_or_default() as u64;
    let user = Subject { name: format!("{PREFIX}{name}").into(), roles, credential: None };
    Ok(Claims { user, expires_s: expires_s.saturating_add(rules.skew_s) })
}

/// Whether a payload has any role claim.
pub fn has_roles(payload: &Payload, rules: &Rules) -> bool {
    !lists(payload, rules).is_empty()
}

/// Adds the claims of another source about the same user. Arrays and objects are merged, so that
/// the roles and groups of both apply; other claims keep their first value.
pub fn merge(payload: &mut Payload, more: Payload) {
    if more.get("sub").is_some_and(|sub| payload.get("sub") == Some(sub)) {
        unite(payload, more);
    }
}

fn unite(claims: &mut Payload, more: Payload) {
    for (name, value) in more {
        match (claims.entry(name).or_insert(Value::Null), value) {
            (Value::Object(known), Value::Object(more)) => unite(known, more),
            (Value::Array(known), Value::Array(more)) => known.extend(more),
            (known @ Value::Null, value) => *known = value,
            _ => {}
        }
    }
}

/// The claims that hold roles.
fn lists<'a>(payload: &'a Payload, rules: &Rules) -> Vec<&'a Value> {
    let named = &rules.roles_claim;
    // `roles` is the default of Nacos, which then also reads the other claims.
    if named.is_empty() || named == "roles" {
        let of_keycloak = || payload.get("realm_access")?.get("roles");
        let of_client = || payload.get("resource_access")?.get(&rules.client_id)?.get("roles");
        let usual = [payload.get("roles"), payload.get("groups"), of_keycloak(), of_client()];
        return usual.into_iter().flatten().collect();
    }
    // Claim names that are URLs contain dots themselves; others are paths, such as
    // `realm_access.roles`.
    let nested = || {
        let mut parts = named.strip_prefix("$.").unwrap_or(named).split('.');
        let first = payload.get(parts.next()?)?;
        parts.try_fold(first, |value, part| value.get(part))
    };
    payload.get(named).or_else(nested).into_iter().collect()
}

/// Sorted, without duplicates.
fn roles(payload: &Payload, rules: &Rules) -> Box<[Box<str>]> {
    let mut roles: Vec<Box<str>> = Vec::new();
    for list in lists(payload, rules) {
        match list {
            Value::Array(all) => {
                roles.extend(all.iter().filter_map(Value::as_str).map(Into::into));
            }
            Value::String(one) => roles.push(one.as_str().into()),
            _ => {}
        }
    }
    let is_admin = roles.iter().any(|role| **role == *rules.admin_role && !role.is_empty());
    // Only the configured role grants administrator status, whatever the other roles are called.
    roles.retain(|role| **role != *ROLE_ADMIN && !role.is_empty());
    if is_admin {
        roles.push(ROLE_ADMIN.into());
    }
    roles.sort_unstable();
    roles.dedup();
    roles.into()
}
