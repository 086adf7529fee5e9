//! Adds the fields of both A2A 0.3 and 1.0 to security schemes and requirements.
//!
//! A 0.3 scheme is a flat object with a `type`; a 1.0 scheme has a single field named after the
//! type. Clients ignore the fields of the other version, except for older Java SDKs, which expect
//! the 0.3 form in the 1.0 field `securityRequirements`.

use crate::document::{self, items, items_mut, set_if_empty};
use serde_json::{Map, Value, json};

/// For each security scheme: its `type` in A2A 0.3 and its field name in A2A 1.0.
const SCHEMES: [(&str, &str); 5] = [
    ("apiKey", "apiKeySecurityScheme"),
    ("http", "httpAuthSecurityScheme"),
    ("oauth2", "oauth2SecurityScheme"),
    ("openIdConnect", "openIdConnectSecurityScheme"),
    ("mutualTLS", "mtlsSecurityScheme"),
];

/// The OAuth flows, safest first. An A2A 1.0 scheme has only one flow.
const FLOWS: [&str; 5] =
    ["authorizationCode", "clientCredentials", "deviceCode", "implicit", "password"];

pub fn add_security_fields_of_both_versions(card: &mut Value) {
    let schemes = card.get_mut("securitySchemes").and_then(Value::as_object_mut);
    schemes.into_iter().flat_map(Map::values_mut).for_each(add_scheme_fields_of_both_versions);
    add_requirements_of_both_versions(card);
    items_mut(card, "skills").iter_mut().for_each(add_requirements_of_both_versions);
}

fn rename_member(object: &mut Value, from: &str, to: &str) {
    let value = document::take_field(object, from);
    set_if_empty(object, to, value);
}

fn add_scheme_fields_of_both_versions(scheme: &mut Value) {
    if let Some((kind, member)) = SCHEMES.into_iter().find(|(_, it)| scheme[it].is_object()) {
        let mut old = scheme[member].clone();
        rename_member(&mut old, "location", "in");
        old["type"] = kind.into();
        if let Value::Object(members) = old {
            members.into_iter().for_each(|(name, value)| set_if_empty(scheme, &name, value));
        }
    } else if let Some((_, member)) = SCHEMES.into_iter().find(|(it, _)| scheme["type"] == *it) {
        let mut new = scheme.clone();
        document::take_field(&mut new, "type");
        rename_member(&mut new, "in", "location");
        if let Some(flow) = FLOWS.into_iter().find(|flow| new["flows"][flow].is_object()) {
            new["flows"] = document::pick_fields(&new["flows"], &[flow]);
        }
        scheme[member] = new;
    }
    // A2A 0.3 requires `scopes`, which A2A 1.0 omits when empty.
    let flows = scheme.get_mut("flows").and_then(Value::as_object_mut);
    flows
        .into_iter()
        .flat_map(Map::values_mut)
        .for_each(|flow| set_if_empty(flow, "scopes", json!({})));
}

/// The scopes of each scheme in a security requirement, in A2A 0.3 or 1.0 format.
fn required_scopes(requirement: &Value) -> impl Iterator<Item = (&String, &[Value])> {
    let schemes = requirement["schemes"].as_object().or(requirement.as_object());
    schemes.into_iter().flatten().map(|(name, it)| (name, items(it.get("list").unwrap_or(it))))
}

/// A security requirement in the form of A2A 0.3: `{"token": ["read"]}`.
fn to_flat(requirement: &Value) -> Value {
    required_scopes(requirement).collect()
}

/// A security requirement in the form of A2A 1.0: `{"schemes": {"token": {"list": ["read"]}}}`.
fn to_wrapped(requirement: &Value) -> Value {
    let schemes = required_scopes(requirement).map(|(name, list)| (name, json!({"list": list})));
    json!({"schemes": schemes.collect::<Value>()})
}

fn add_requirements_of_both_versions(owner: &mut Value) {
    // A2A 1.0 drafts put the 1.0 format in `security`, which clients cannot parse. Convert it.
    let declared = owner["security"].as_array().or(owner["securityRequirements"].as_array());
    let Some(declared) = declared else { return };
    let flat = declared.iter().map(to_flat).collect();
    let wrapped = declared.iter().map(to_wrapped).collect();
    owner["security"] = flat;
    set_if_empty(owner, "securityRequirements", wrapped);

    // The Java SDK publishes the 0.3 form in this field, which A2A 1.0 libraries cannot parse.
    for requirement in items_mut(owner, "securityRequirements") {
        if !requirement["schemes"].is_object() {
            *requirement = to_wrapped(requirement);
        }
    }
}

/// Converts the `securityRequirements` of a card or summary, and of its skills, to the 0.3 form.
pub fn flatten_requirements(card: &mut Value) {
    let flatten = |owner: &mut Value| {
        for requirement in items_mut(owner, "securityRequirements") {
            *requirement = to_flat(requirement);
        }
    };
    flatten(card);
    items_mut(card, "skills").iter_mut().for_each(flatten);
}
