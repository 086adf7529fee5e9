//! Reads users, roles and permissions, and copies them to the new server.

mod scope;

use super::http::{HttpError, Method};
use super::item::Item;
use super::passwords::{self, PasswordDiff, PasswordHashes};
use super::side::{Paths, Server, array, string};
use nacre_shards::auth::identities::FIRST_ADMINISTRATOR;
use scope::AccountScope;
use std::collections::BTreeSet;

const PAGE_ROWS: usize = 500;

const USERS: Paths<'_> = Paths { v1: "/v1/auth/users", v3: "/v3/auth/user/list" };
const ROLES: Paths<'_> = Paths { v1: "/v1/auth/roles", v3: "/v3/auth/role/list" };
const PERMISSIONS: Paths<'_> = Paths { v1: "/v1/auth/permissions", v3: "/v3/auth/permission/list" };

/// The administrator role, which an import never assigns.
const ADMINISTRATOR: &str = "ROLE_ADMIN";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct User {
    pub name: String,
    /// The password's bcrypt hash, if the server reveals one. Never print it.
    pub hash: Option<String>,
}

/// How the accounts of the new server differ from those of the old one.
#[derive(Default)]
pub struct AccountDiff {
    /// The users, roles and permissions that the new server lacks.
    pub missing: Accounts,
    pub passwords: PasswordDiff,
    /// See [`Accounts::take_orphans`].
    pub orphans: BTreeSet<Item>,
    /// What the new server lacks, but would grant access outside the selected namespaces.
    pub outside: BTreeSet<Item>,
    /// The administrators that are or become ordinary users on the new server.
    pub extra_administrators: Vec<String>,
    /// Those of `extra_administrators` that have no role on the new server.
    pub without_role: Vec<String>,
    /// The [`Accounts::removable_items`] of the old and the new server.
    pub items: [BTreeSet<Item>; 2],
}

impl AccountDiff {
    /// Compares both servers. `hashes` supplies those that the old server does not reveal. Unless
    /// `namespaces` is empty, only the accounts that grant nothing outside of them count.
    pub fn new(
        [source, target]: [&Server; 2],
        hashes: &PasswordHashes,
        namespaces: &[String],
        jobs: usize,
    ) -> Result<Self, HttpError> {
        let mut from = Accounts::load(source)?;
        let existing = Accounts::load(target)?;
        from.users = from.users.into_iter().map(|user| hashes.complete(user)).collect();

        let orphans = from.take_orphans(&existing);
        let (mut existing_items, mut outside) = (existing.removable_items(), BTreeSet::new());
        if !namespaces.is_empty() {
            let scope = AccountScope::new([&from, &existing], namespaces);
            outside = from.missing_from(&existing).removable_items();
            outside.retain(|item| !scope.includes(item));
            existing_items.retain(|item| scope.includes(item));
            scope.restrict(&mut from);
        }

        let has_administrator = existing.users.iter().any(|user| existing.is_administrator(user));
        let is_extra = |user: &&User| {
            (user.name != FIRST_ADMINISTRATOR || has_administrator)
                && from.is_administrator(user)
                && !existing.is_administrator(user)
        };
        let extra = from.users.iter().filter(is_extra).map(|user| user.name.clone());
        let has_role = |name: &String| existing.roles.iter().any(|(_, user)| user == name);
        Ok(Self {
            missing: from.missing_from(&existing),
            passwords: PasswordDiff::new(&from, &existing, target, jobs)?,
            orphans,
            without_role: extra.clone().filter(|name| !has_role(name)).collect(),
            extra_administrators: extra.collect(),
            outside,
            items: [from.removable_items(), existing_items],
        })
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
            let name = string(row, &["username"]);
            let hash = passwords::importable_hash(&name, &string(row, &["password"]));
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

    pub fn is_administrator(&self, user: &User) -> bool {
        self.roles.contains(&(ADMINISTRATOR.to_owned(), user.name.clone()))
    }

    pub fn count(&self) -> usize {
        self.users.len() + self.roles.len() + self.permissions.len()
    }

    /// Creates the users, roles and permissions on a server. Returns a message for each rejection.
    pub fn create_on(&self, side: &Server) -> Result<Vec<String>, HttpError> {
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
            record(format!("user {}", user.name), passwords::import_user(side, user, false))?;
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
