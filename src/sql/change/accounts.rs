use super::{TransactionResult, evaluate};
use crate::rows::TenantMapping;
use crate::session::{Session, SqlError};
use crate::statements as sql;
use nacre_shards::auth::identities::{Permission, ROLE_ADMIN, User};
use nacre_shards::durable::command::Command;
use nacre_shards::durable::identity::change::IdentityChange;
use nacre_shards::durable::stored::{QuotaUsage, ScratchState, StoredRow, parse_permission};
use nacre_shards::key::PUBLIC;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The contents of the `users`, `roles` and `permissions` tables.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Accounts {
    pub users: BTreeMap<Box<str>, User>,
    /// The sorted permissions of each role.
    pub permissions: BTreeMap<Box<str>, Vec<Permission>>,
    /// One message for each database row that was ignored because it is invalid.
    pub problems: Vec<String>,
}

/// Reads the three account tables. Skips roles of unknown users and invalid actions.
pub fn read(session: &mut dyn Session) -> Result<Accounts, SqlError> {
    let mut accounts = Accounts::default();
    for mut row in session.read(sql::USERS, &[])? {
        let (name, hash) = (row.next_text(), row.next_text());
        accounts.users.insert(name.into(), User { hash: hash.into(), roles: Vec::new() });
    }
    for mut row in session.read(sql::ROLES, &[])? {
        let (name, role) = (row.next_text(), row.next_text());
        if let Some(user) = accounts.users.get_mut(&*name) {
            user.roles.push(Arc::from(role));
        }
    }
    for user in accounts.users.values_mut() {
        user.roles.sort();
        user.roles.dedup();
    }
    for mut row in session.read(sql::PERMISSIONS, &[])? {
        let (role, resource, action) = (row.next_text(), row.next_text(), row.next_text());
        match parse_permission(&resource, &action) {
            Some(valid) => accounts.permissions.entry(role.into()).or_default().push(valid),
            None => accounts.problems.push(format!(
                "permissions: the row of role {role:?} for {resource:?} is ignored: action is \
                 {action:?}, expected r, w or rw"
            )),
        }
    }
    for rows in accounts.permissions.values_mut() {
        rows.sort_by(|a, b| permission_columns(a).cmp(&permission_columns(b)));
        rows.dedup();
    }
    Ok(accounts)
}

impl Accounts {
    pub fn to_rows(&self) -> Vec<StoredRow> {
        let mut rows = Vec::with_capacity(self.users.len() + self.permissions.len());
        for (name, user) in &self.users {
            rows.push(StoredRow::User { name: name.clone(), user: Some(user.clone()) });
        }
        for (name, permissions) in &self.permissions {
            rows.push(StoredRow::Role { name: name.clone(), permissions: permissions.clone() });
        }
        rows
    }
}

fn permission_columns(permission: &Permission) -> (&str, &'static str) {
    (permission.pattern.stored_text(), permission.action.text())
}

/// Converts a resource of the default namespace to Nacos 2's spelling, `:group:name`; `None` for
/// other namespaces. Nacos 2 honours only this spelling; Nacos 3 also honours `public:group:name`.
fn to_nacos2_resource(resource: &str) -> Option<&str> {
    Some(resource.strip_prefix(PUBLIC).unwrap_or(resource)).filter(|rest| rest.starts_with(':'))
}

/// Executes a change of users, roles or permissions. A permission is stored as a single row, so
/// that revoking it on any server revokes it on all.
pub fn change_accounts(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    tenants: TenantMapping,
    change: IdentityChange<'_>,
) -> Result<TransactionResult, SqlError> {
    match change {
        IdentityChange::AddPermission { role, resource, action } if tenants.both => {
            let resource = to_nacos2_resource(resource).unwrap_or(resource);
            apply(session, scratch, IdentityChange::AddPermission { role, resource, action })
        }
        IdentityChange::RemovePermission { role, resource, action } => {
            let Some(short) = to_nacos2_resource(resource) else {
                return apply(session, scratch, change);
            };
            let mut remove = |resource: &str| {
                apply(session, scratch, IdentityChange::RemovePermission { role, resource, action })
            };
            let (first, second) = (remove(short)?, remove(&format!("{PUBLIC}{short}"))?);
            Ok(if second.rows.is_empty() { first } else { second })
        }
        IdentityChange::IfAdministrator { name, .. } => {
            // The lock delays a removal until this transaction has ended.
            session.read(sql::ROLE_LOCKED, &[ROLE_ADMIN.into()])?;
            match read(session)?.users.get(name).is_some_and(User::is_administrator) {
                true => change_accounts(session, scratch, tenants, change.unconditional()),
                false => apply(session, scratch, change),
            }
        }
        IdentityChange::SetAdministrator { .. } => {
            // Without the lock, two servers could each remove one of the last two administrators.
            session.read(sql::ROLE_LOCKED, &[ROLE_ADMIN.into()])?;
            apply(session, scratch, change)
        }
        _ => apply(session, scratch, change),
    }
}

/// Evaluates and writes one change. Reads all three tables: they are small, and rules such as "the
/// first administrator" depend on all rows.
fn apply(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    change: IdentityChange<'_>,
) -> Result<TransactionResult, SqlError> {
    let existing = read(session)?;
    let evaluation =
        evaluate(scratch, &Command::Identity(change), existing.to_rows(), QuotaUsage::default())?;
    for row in &evaluation.rows {
        match row {
            StoredRow::User { name, user } => {
                write_user(session, name, existing.users.get(name), user.as_ref())?;
            }
            StoredRow::Role { name, permissions } => {
                let old = existing.permissions.get(name).map_or(&[][..], |rows| rows);
                write_permissions(session, name, old, permissions)?;
            }
            _ => {}
        }
    }
    Ok(TransactionResult::new(evaluation.reply, evaluation.rows))
}

fn write_user(
    session: &mut dyn Session,
    name: &str,
    old: Option<&User>,
    new: Option<&User>,
) -> Result<(), SqlError> {
    let hash = |user: &User| (&*user.hash).into();
    match (old, new) {
        (None, Some(new)) => {
            // Nacos deletes a user but not its roles, which the new user must not inherit.
            session.write(sql::DROP_ROLES_OF_USER, &[name.into()])?;
            session.write(sql::ADD_USER, &[name.into(), hash(new)])?;
        }
        (Some(old), Some(new)) if old.hash != new.hash => {
            session.write_if_unchanged(sql::SET_PASSWORD, &[hash(new), name.into(), hash(old)])?;
        }
        (Some(old), None) => {
            session.write_if_unchanged(sql::DROP_USER, &[name.into(), hash(old)])?
        }
        _ => {}
    }
    let roles = |user: Option<&User>| user.map_or_else(Vec::new, |user| user.roles.clone());
    let (old, new) = (roles(old), roles(new));
    for role in old.iter().filter(|role| !new.contains(role)) {
        session.write_if_unchanged(sql::DROP_ROLE, &[name.into(), (&**role).into()])?;
    }
    for role in new.iter().filter(|role| !old.contains(role)) {
        session.write(sql::ADD_ROLE, &[name.into(), (&**role).into()])?;
    }
    Ok(())
}

fn write_permissions(
    session: &mut dyn Session,
    role: &str,
    old: &[Permission],
    new: &[Permission],
) -> Result<(), SqlError> {
    let values = |row: &Permission| {
        let (resource, action) = permission_columns(row);
        [role.into(), resource.into(), action.into()]
    };
    for row in old.iter().filter(|row| !new.contains(row)) {
        session.write_if_unchanged(sql::DROP_PERMISSION, &values(row))?;
    }
    for row in new.iter().filter(|row| !old.contains(row)) {
        session.write(sql::ADD_PERMISSION, &values(row))?;
    }
    Ok(())
}
