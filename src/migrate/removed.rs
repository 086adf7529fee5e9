//! Deletes from the target the items that an earlier import saw on the source and that have since
//! been removed there, such as revoked permissions, stopped betas and deregistered instances. Items
//! that only ever existed on the target are never touched.

use super::copy_configs::log_previous;
use super::http::{HttpError, Method};
use super::item::Item;
use super::parallel;
use super::side::Server;
use super::state::StateDirectory;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Checks whether each item exists on the source and on the target. Items are read one by one,
/// because a paged list can skip a row. `accounts` has both servers' users, roles and permissions.
pub fn check_presence(
    sides: [&Server; 2],
    accounts: Option<&[BTreeSet<Item>; 2]>,
    items: &[Item],
    jobs: usize,
) -> Vec<Result<[bool; 2], HttpError>> {
    parallel::map(items, jobs, |item| match (item.namespace(), accounts) {
        (None, Some(accounts)) => Ok(accounts.each_ref().map(|all| all.contains(item))),
        _ => Ok([!read_item(sides[0], item)?.is_null(), !read_item(sides[1], item)?.is_null()]),
    })
}

/// Reads an item as JSON. Returns null if it is absent or has no value besides its name.
fn read_item(side: &Server, item: &Item) -> Result<Value, HttpError> {
    Ok(match item {
        Item::Config(name) => json!(side.config(name)?),
        Item::Beta(name) => json!(side.get_beta(name)?),
        Item::Instance(name, key) => json!(side.get_persistent_instance(name, key)?),
        _ => Value::Null,
    })
}

/// Deletes items on the target after logging their values. Returns a message per rejected item.
pub fn delete(
    target: &Server,
    items: &[Item],
    state: Option<&StateDirectory>,
) -> Result<Vec<String>, HttpError> {
    let mut rejected = Vec::new();
    for item in items {
        let logged =
            read_item(target, item).and_then(|value| log_previous(state, "delete", item, &value));
        match logged.and_then(|()| delete_item(target, item)) {
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) => rejected.push(format!("{item}: {error}")),
            Ok(()) => {}
        }
    }
    Ok(rejected)
}

fn delete_item(target: &Server, item: &Item) -> Result<(), HttpError> {
    let request = |path, pairs: &[(&str, &str)]| {
        target.http.call_raw(Method::Delete, path, pairs, &[]).map(drop)
    };
    match item {
        Item::Config(name) => target.remove_config(name),
        Item::Beta(name) => target.stop_beta(name),
        Item::Instance(name, key) => target.deregister(name, key),
        Item::Permission(role, resource, action) => request(
            "/v3/auth/permission",
            &[("role", role), ("resource", resource), ("action", action)],
        ),
        Item::Role(role, user) => request("/v3/auth/role", &[("role", role), ("username", user)]),
        Item::User(name) => request("/v3/auth/user", &[("username", name)]),
        Item::Namespace(_) => Err(HttpError::permanent("an import does not delete namespaces")),
    }
}
