//! Reads users, roles and permissions, and copies them to the new server.
//!
//! The old server returns password hashes to its administrators. No HTTP endpoint accepts a hash,
//! so they are sent to the new node through the socket in its data directory.

use super::http::{HttpError, Method};
use super::item::Item;
use super::side::{Paths, Server, array, string};
use nacre_api::local_admin::client;
use nacre_api::local_admin::wire::{Hash, Request, UserChange};
use nacre_auth::password;
use nacre_shards::auth::identities::FIRST_ADMINISTRATOR;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const PAGE_ROWS: usize = 500;

const USERS: Paths<'_> = Paths { v1: "/v1/auth/users", v3: "/v3/auth/user/list" };
const ROLES: Paths<'_> = Paths { v1: "/v1/auth/roles", v3: "/v3/auth/role/list" };
const PERMISSIONS: Paths<'_> = Paths { v1: "/v1/auth/permissions", v3: "/v3/auth/permission/list" };

/// The administrator role, which cannot be granted over the HTTP API.
const ADMINISTRATOR: &str = "ROLE_ADMIN";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct User {
    pub name: String,
    hash: String,
}

impl User {
    fn has_hash(&self) -> bool {
        self.hash.starts_with("$2")
    }
}

#[derive(Clone, Default)]
pub struct Accounts {
    pub users: BTreeSet<User>,
    /// Role assignments as (role, user).
    pub roles: BTreeSet<(String, String)>,
    /// Permissions as (role, resource, action).
    pub permissions: BTreeSet<(String, String, String)>,
}

impl Accounts {
    pub fn load(side: &Server) -> Result<Self, HttpError> {
        let mut accounts = Self::default();
        for_each_row(side, USERS, |row| {
            let (name, hash) = (string(row, &["username"]), string(row, &["password"]));
            accounts.users.insert(User { name, hash });
        })?;
        for_each_row(side, ROLES, |row| {
            accounts.roles.insert((string(row, &["role"]), string(row, &["username"])));
        })?;
        for_each_row(side, PERMISSIONS, |row| {
            let action = string(row, &["action"]);
            accounts.permissions.insert((
                string(row, &["role"]),
                string(row, &["resource"]),
                action,
            ));
        })?;
        Ok(accounts)
    }

    /// Removes and returns the orphaned rows that `target` lacks: roles of deleted users, and
    /// permissions of roles without members. Nacos keeps such rows; nacre would reject them, or
    /// apply them to an unrelated user or role of the same name.
    pub fn take_orphans(&mut self, target: &Accounts) -> BTreeSet<Item> {
        let users: BTreeSet<_> = self.users.iter().map(|user| &user.name).collect();
        let (bound, unbound): (Vec<_>, Vec<_>) =
            self.roles.iter().partition(|(_, user)| users.contains(user));
        let roles: BTreeSet<_> = bound.into_iter().map(|(role, _)| role).collect();
        let unused = self.permissions.iter().filter(|(role, ..)| !roles.contains(role));
        let orphans = Accounts {
            roles: unbound.into_iter().cloned().collect(),
            permissions: unused.cloned().collect(),
            ..Accounts::default()
        };
        let orphans = orphans.missing_from(target).removable_items();
        self.remove(&orphans);
        orphans
    }

    /// The users, roles and permissions that `target` lacks. May include the administrator account.
    pub fn missing_from(&self, target: &Accounts) -> Accounts {
        let is_new = |user: &&User| !target.users.iter().any(|other| other.name == user.name);
        let is_grantable = |(role, _): &&(String, String)| role != ADMINISTRATOR;
        Accounts {
            users: self.users.iter().filter(is_new).cloned().collect(),
            roles: self.roles.difference(&target.roles).filter(is_grantable).cloned().collect(),
            permissions: self.permissions.difference(&target.permissions).cloned().collect(),
        }
    }

    /// All users, roles and permissions except the administrator's, which an import never removes.
    pub fn removable_items(&self) -> BTreeSet<Item> {
        let users = self.users.iter().filter(|user| user.name != FIRST_ADMINISTRATOR);
        let mut items: BTreeSet<_> = users.map(|user| Item::User(user.name.clone())).collect();
        let roles = self.roles.iter().filter(|(role, _)| role != ADMINISTRATOR).cloned();
        items.extend(roles.map(|(role, user)| Item::Role(role, user)));
        let permissions = self.permissions.iter().cloned();
        items.extend(
            permissions.map(|(role, resource, action)| Item::Permission(role, resource, action)),
        );
        items
    }

    pub fn remove(&mut self, items: &BTreeSet<Item>) {
        self.users.retain(|user| !items.contains(&Item::User(user.name.clone())));
        self.roles.retain(|(role, user)| !items.contains(&Item::Role(role.clone(), user.clone())));
        self.permissions.retain(|(role, resource, action)| {
            !items.contains(&Item::Permission(role.clone(), resource.clone(), action.clone()))
        });
    }

    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.roles.is_empty() && self.permissions.is_empty()
    }

    /// The users that need a new password, because their hash is unknown or cannot be transferred.
    pub fn users_without_password(&self, node: Option<&TargetNode>) -> Vec<&str> {
        let lacks = |user: &&User| node.is_none() || !user.has_hash();
        self.users.iter().filter(lacks).map(|user| &*user.name).collect()
    }

    /// All administrators except `nacos`. They become ordinary users on the new server.
    pub fn extra_administrators(&self) -> impl Iterator<Item = &str> {
        let is_other =
            |(role, user): &&(String, String)| role == ADMINISTRATOR && user != FIRST_ADMINISTRATOR;
        self.roles.iter().filter(is_other).map(|(_, user)| &**user)
    }

    /// Creates the users, roles and permissions on a server. Returns a message for each rejection.
    pub fn create_on(
        &self,
        side: &Server,
        node: Option<&TargetNode>,
    ) -> Result<Vec<String>, HttpError> {
        let mut rejected = Vec::new();
        let mut record = |label: String, result: Result<(), HttpError>| match result {
            Err(error) if error.is_retryable() => Err(error),
            Err(error) => {
                rejected.push(format!("{label}: {error}"));
                Ok(())
            }
            Ok(()) => Ok(()),
        };
        for user in &self.users {
            record(format!("user {}", user.name), user.create_on(side, node))?;
        }
        for (role, user) in &self.roles {
            let pairs = [("role", role.as_str()), ("username", user)];
            let result = side.http.call_raw(Method::Post, "/v3/auth/role", &pairs, &[]);
            record(format!("role {role} of {user}"), result.map(drop))?;
        }
        for (role, resource, action) in &self.permissions {
            let pairs = [("role", role.as_str()), ("resource", resource), ("action", action)];
            let result = side.http.call_raw(Method::Post, "/v3/auth/permission", &pairs, &[]);
            record(format!("permission of {role} for {resource}"), result.map(drop))?;
        }
        Ok(rejected)
    }
}

impl User {
    fn create_on(&self, side: &Server, node: Option<&TargetNode>) -> Result<(), HttpError> {
        let name = self.name.clone();
        if let (Some(node), true) = (node, self.has_hash()) {
            let hash = Hash(self.hash.clone());
            return node.change_user(match name.as_str() {
                FIRST_ADMINISTRATOR => UserChange::Admin { hash },
                _ => UserChange::Add { name, hash },
            });
        }
        // The hash cannot be imported, so a random password blocks logins until a new one is set.
        let password = password::generate();
        let pairs = [("username", name.as_str()), ("password", &password.0)];
        side.http.call_raw(Method::Post, "/v3/auth/user", &pairs, &[]).map(drop)
    }
}

fn for_each_row(
    side: &Server,
    paths: Paths<'_>,
    mut visit: impl FnMut(&serde_json::Value),
) -> Result<(), HttpError> {
    let (size, mut count) = (PAGE_ROWS.to_string(), 0);
    for number in 1.. {
        let number = number.to_string();
        let pairs = [("search", "accurate"), ("pageNo", &*number), ("pageSize", &*size)];
        let page = side.get(paths, &pairs)?;
        let found = array(&page, &["pageItems"]);
        found.iter().for_each(&mut visit);
        count += found.len() as u64;
        if found.is_empty() || count >= page["totalCount"].as_u64().unwrap_or(0) {
            break;
        }
    }
    Ok(())
}

/// The data directory of the migration's target node, which runs on this machine.
pub struct TargetNode(PathBuf);

impl TargetNode {
    /// Returns the node that runs on the data directory `data`, if it listens at `address`.
    pub fn find_by_data_directory(data: &Path, address: &str) -> Option<Self> {
        let stream = client::connect(data).ok()??;
        let status = client::call(stream, &Request::Status, &mut Vec::new()).ok()?;
        let port = |address: &str| address.rsplit(':').next().map(str::to_owned);
        let host = address.split("://").nth(1)?.split('/').next()?;
        let is_loopback =
            ["127.0.0.1:", "localhost:", "[::1]:"].iter().any(|at| host.starts_with(at));
        let listens = status["http"].as_array()?.iter().filter_map(|one| one.as_str());
        let is_match =
            listens.into_iter().any(|one| one == host || is_loopback && port(one) == port(host));
        is_match.then(|| Self(data.to_owned()))
    }

    fn change_user(&self, change: UserChange) -> Result<(), HttpError> {
        let lost =
            || HttpError::no_response(format!("the node on {} has stopped", self.0.display()));
        let stream = client::connect(&self.0).ok().flatten().ok_or_else(lost)?;
        client::call(stream, &Request::User(change), &mut Vec::new())
            .map(drop)
            .map_err(|rejection| HttpError::new(400, rejection.text))
    }
}
