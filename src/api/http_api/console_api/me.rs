//! The caller's identity and permissions in each namespace: `/v3/console/nacre/me`. The console
//! uses them to hide unavailable actions; the server still authorizes each request.

use super::{Api, Refused};
use crate::http_api::input::Input;
use crate::http_api::namespace;
use nacre_auth::Scope;
use nacre_proto::code::Code;
use nacre_shards::auth::{Action, Granted, Kind, Resource};
use nacre_shards::message::answer::Reason;
use serde_json::{Value, json};

/// Administrators may query other users.
pub async fn of(api: &Api, input: &Input<'_>) -> Result<Value, Refused> {
    let own = input.who.as_ref().map(|who| &who.user);
    let own_name = own.map(|own| &*own.name);
    let other = input.get("username").map(str::trim).filter(|other| Some(*other) != own_name);
    let identities = api.authenticator.identities().kept();
    if let Some(other) = other {
        // If authentication is disabled, only loopback clients may, as for the user lists.
        let may = own.map_or(input.is_local(), |own| api.authenticator.is_administrator(own));
        if !may {
            let text = "only administrators may view the permissions of other users";
            return Err(Refused::new(Reason::Forbidden, Code::AccessDenied, text));
        }
        if identities.user(other).is_none() {
            let text = format!("user {} does not exist", super::response::echoed(other));
            return Err(Refused::new(Reason::NotFound, Code::ResourceNotFound, text));
        }
    }
    let user = other.or(own_name);
    // If authentication is disabled, everything is allowed.
    let granted = match other {
        Some(other) => Some(identities.granted(&other.into())),
        None => own.map(|own| identities.granted(own)),
    };
    let all = namespace::all(api).await?;
    let mut namespaces = Vec::new();
    let is_open = |id: &str| other.is_some() || input.reach.reads_in(id);
    for (id, namespace, _) in all.iter().filter(|(id, ..)| is_open(id)) {
        if let Some(mut right) = right(granted.as_ref(), id) {
            right["namespace"] = (&**id).into();
            right["name"] = (&*namespace.name).into();
            namespaces.push(right);
        }
    }
    let known_passwords = match own.is_some_and(|own| identities.is_administrator(own)) {
        true => api.authenticator.policy().known_passwords.users(&identities),
        false => Vec::new(),
    };
    Ok(json!({
        "username": user,
        "knownPasswords": known_passwords,
        "administrator": granted.as_ref().is_none_or(Granted::is_administrator),
        "loginsOn": api.authenticator.guards(Scope::Console),
        "functionMode": api.function_mode().name(),
        "aiEnabled": api.has_ai(),
        "namespaces": namespaces,
    }))
}

/// `None`: nothing in this namespace may be read or written.
fn right(granted: Option<&Granted>, namespace: &str) -> Option<Value> {
    let Some(granted) = granted else {
        return Some(json!({ "services": "rw", "configs": "rw", "ai": "rw", "some": [] }));
    };
    let may = |kind, action| {
        let whole = Resource::Item { namespace, group: "", kind, name: "" };
        granted.decide(action, &whole).is_ok()
    };
    let of = |kind| match (may(kind, Action::Read), may(kind, Action::Write)) {
        (true, true) => "rw",
        (true, false) => "r",
        (false, true) => "w",
        (false, false) => "",
    };
    let [services, configs, ai] = [Kind::Naming, Kind::Config, Kind::Ai].map(of);
    let some: Vec<Value> = match services.is_empty() || configs.is_empty() {
        true => {
            let rows = granted.within(namespace);
            rows.map(|(of, right)| json!({ "resource": of, "action": right.text() })).collect()
        }
        false => Vec::new(),
    };
    let is_nothing = services.is_empty() && configs.is_empty() && some.is_empty();
    (!is_nothing)
        .then(|| json!({ "services": services, "configs": configs, "ai": ai, "some": some }))
}
