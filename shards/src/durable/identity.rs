//! Commands that change users, roles and permissions (`auth.md` 6, 7).
//!
//! There is one record per user (with its roles), per role (with its permissions) and for the
//! signing key. All state-dependent checks run here, so concurrent requests on several nodes
//! cannot create two first administrators.

pub mod change;

use crate::auth::identities::{
    FIRST_ADMINISTRATOR, Identities, Permission, PermissionAction, ROLE_ADMIN, SigningKey, User,
};
use crate::auth::resource::ResourcePattern;
use crate::codec::{DecodeError, Reader, Writer};
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::{Record, Table, record};
use bytes::Bytes;
use change::IdentityChange;
use nacre_proto::code::Code;
use std::sync::Arc;

/// Maximum users per cluster; more get a 400. Each change copies the table (2 ms at this size).
/// These limits affect the results of commands, so they must be the same on all nodes.
pub const USERS_MAX: usize = 16_384;

pub const ROLES_PER_USER_MAX: usize = 256;

/// Maximum permissions per role. Each request by a user with the role may compare all of them.
pub const PERMISSIONS_PER_ROLE_MAX: usize = 1_024;

/// Maximum number of roles that have permissions.
pub const ROLES_MAX: usize = 16_384;

/// The Raft core's working copy of users, roles and permissions.
#[derive(Debug, Default)]
pub(super) struct IdentityState {
    pub(super) working: Identities,
    pub(super) is_dirty: bool,
}

/// First byte of a key: the type of the record.
const USER: u8 = 1;
const ROLE: u8 = 2;
const SIGNING_KEY: u8 = 3;

/// Makes a change of users, roles or permissions fail unless `name` is an administrator when it is
/// applied. Returns any other command unchanged.
pub fn require_administrator(command: Bytes, name: &str) -> Bytes {
    let Ok(Command::Identity(change)) = Command::decode(&command) else { return command };
    let mut writer = Writer::default();
    change.write(&mut writer);
    Command::Identity(IdentityChange::IfAdministrator { name, change: &writer.finish() }).encode()
}

fn invalid_reply(text: impl Into<std::borrow::Cow<'static, str>>) -> CommandReply {
    CommandReply::rejected(Code::InvalidParam, text)
}

impl ResourceKind for IdentityState {
    const TABLES: &[Table] = &[Table::Identity];
    const OPCODES: &[u8] = &[opcode::IDENTITY];
    const IN_DATABASE: bool = true;

    /// Nacos' schema has no table for the signing key of tokens.
    fn is_in_database(command: &Command<'_>) -> bool {
        !matches!(command, Command::Identity(IdentityChange::InitKey { .. }))
    }

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        let Command::Identity(change) = command else { return kind::unhandled_reply() };
        if let IdentityChange::IfAdministrator { name, .. } = change
            && !self.working.user(name).is_some_and(|user| user.is_administrator())
        {
            let text = format!("{name} is no longer an administrator");
            return CommandReply::rejected(Code::AccessDenied, text);
        }

        let records = &mut cx.records;
        let result = match change.unconditional() {
            IdentityChange::IfAdministrator { .. } => return kind::unhandled_reply(),
            IdentityChange::CreateFirstAdmin { hash } => self.create_first_admin(hash.0, records),
            IdentityChange::CreateUser { name, hash } => self.create_user(name, hash.0, records),
            IdentityChange::SetPassword { name, hash } => self.set_password(name, hash.0, records),
            IdentityChange::DeleteUser { name } => self.delete_user(name, records),
            IdentityChange::AddRole { role, user } => self.add_role(role, user, records),
            IdentityChange::RemoveRole { role, user } => self.remove_role(role, user, records),
            IdentityChange::AddPermission { role, resource, action } => {
                self.add_permission(role, resource, action, records)
            }
            IdentityChange::RemovePermission { role, resource, action } => {
                self.remove_permission(role, resource, action, records);
                Ok(())
            }
            IdentityChange::SetAdministrator { name, is_administrator } => {
                self.set_administrator(name, is_administrator, records)
            }
            IdentityChange::InitKey { key } => {
                self.store_key_if_absent(key, records);
                Ok(())
            }
        };
        match result {
            Ok(()) if cx.records.is_empty() => cx.done_reply(),
            Ok(()) => {
                cx.revision += 1;
                cx.done_reply()
            }
            Err(rejection) => rejection,
        }
    }

    fn load(
        &mut self,
        _: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        let mut key = Reader::new(key);
        let mut value = record::open_value(value)?;
        let kind = key.u8()?;
        self.is_dirty = true;
        match kind {
            USER => {
                let name: Arc<str> = key.text()?.into();
                let hash = value.text()?.into();
                let roles = (0..value.u32()?).map(|_| value.text().map(Into::into));
                let roles = roles.collect::<Result<_, _>>()?;
                self.working.users.insert(name, Arc::new(User { hash, roles }));
            }
            ROLE => {
                let role: Arc<str> = key.text()?.into();
                let rows = (0..value.u32()?).map(|_| read_permission(&mut value));
                let rows = rows.collect::<Result<_, _>>()?;
                self.working.permissions.insert(role, Arc::new(rows));
            }
            SIGNING_KEY => self.working.signing_key = Some(SigningKey(value.bytes()?.into())),
            _ => return Err("unknown identity record type"),
        }
        key.finish()?;
        value.finish()
    }

    fn clear(&mut self) {
        *self = Self { is_dirty: true, ..Self::default() };
    }

    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        if std::mem::take(&mut self.is_dirty) {
            cx.tables.identities().store(&self.working);
        }
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        let hash = crate::auth::identities::Secret("hash");
        let changes = [
            IdentityChange::CreateFirstAdmin { hash },
            IdentityChange::CreateUser { name: "bob", hash },
            IdentityChange::AddRole { role: "reader", user: "bob" },
            IdentityChange::AddPermission {
                role: "reader",
                resource: "dev:*:*",
                action: PermissionAction::Read,
            },
            IdentityChange::InitKey { key: &[7; 32] },
        ];
        changes.map(|change| Command::Identity(change).encode()).into()
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &crate::config::table::Tables) -> String {
        let all = tables.identities().load_full();
        format!("{:?}", (&all.users, &all.permissions, all.signing_key.as_ref().map(|key| &key.0)))
    }
}

impl IdentityState {
    /// Decodes a record key into a name and a flag that is true for a user and false for a role.
    pub(super) fn decode_record_key(key: &[u8]) -> Result<(bool, &str), DecodeError> {
        let mut key = Reader::new(key);
        match key.u8()? {
            USER => Ok((true, key.text()?)),
            ROLE => Ok((false, key.text()?)),
            _ => Err("unexpected identity record type"),
        }
    }

    fn put_user(&mut self, name: &str, user: User, records: &mut Vec<Record>) {
        let mut value = record::value_writer(user.hash.len() + 32 * user.roles.len() + 16);
        value.text(&user.hash);
        value.u64(user.roles.len() as u64);
        for role in &user.roles {
            value.text(role);
        }
        records.push(record::put(Table::Identity, encode_record_key(USER, name), value));
        self.working.users.insert(name.into(), Arc::new(user));
        self.is_dirty = true;
    }

    fn put_permissions(&mut self, role: &str, rows: Vec<Permission>, records: &mut Vec<Record>) {
        self.is_dirty = true;
        if rows.is_empty() {
            self.working.permissions.remove(role);
            records.push(record::delete_record(Table::Identity, encode_record_key(ROLE, role)));
            return;
        }
        let mut value = record::value_writer(64 * rows.len());
        value.u64(rows.len() as u64);
        for row in &rows {
            value.text(row.pattern.stored_text());
            value.u8(row.action as u8);
        }
        records.push(record::put(Table::Identity, encode_record_key(ROLE, role), value));
        self.working.permissions.insert(role.into(), Arc::new(rows));
    }

    fn cloned_user(&self, name: &str) -> Option<User> {
        self.working.users.get(name).map(|user| (**user).clone())
    }
}

fn encode_record_key(kind: u8, name: &str) -> Bytes {
    let mut writer = Writer::with_capacity(name.len() + 4);
    writer.u8(kind);
    writer.text(name);
    writer.finish().into()
}

fn read_permission(value: &mut Reader<'_>) -> Result<Permission, DecodeError> {
    let pattern = ResourcePattern::new(value.text()?);
    let action = PermissionAction::from_u8(value.u8()?)?;
    Ok(Permission { pattern, action })
}

impl PermissionAction {
    pub(crate) fn from_u8(number: u8) -> Result<Self, DecodeError> {
        match number {
            1 => Ok(PermissionAction::Read),
            2 => Ok(PermissionAction::Write),
            3 => Ok(PermissionAction::ReadWrite),
            _ => Err("invalid permission action: expected r, w or rw"),
        }
    }
}

impl IdentityState {
    fn create_first_admin(
        &mut self,
        hash: &str,
        records: &mut Vec<Record>,
    ) -> Result<(), CommandReply> {
        if self.working.has_administrator() {
            return Err(CommandReply::rejected(Code::Conflict, "have admin user cannot use it."));
        }
        // If a user named `FIRST_ADMINISTRATOR` already exists, keep its other roles.
        let roles = self.cloned_user(FIRST_ADMINISTRATOR).map(|user| user.roles);
        let mut user = User { hash: hash.into(), roles: roles.unwrap_or_default() };
        add_sorted(&mut user.roles, ROLE_ADMIN);
        self.put_user(FIRST_ADMINISTRATOR, user, records);
        Ok(())
    }

    fn set_administrator(
        &mut self,
        name: &str,
        is_administrator: bool,
        records: &mut Vec<Record>,
    ) -> Result<(), CommandReply> {
        let Some(mut user) = self.cloned_user(name) else {
            return Err(invalid_reply(format!("user {name} does not exist")));
        };
        if user.is_administrator() == is_administrator {
            return Ok(());
        }

        if is_administrator {
            add_sorted(&mut user.roles, ROLE_ADMIN);
        } else if self.working.users().any(|(other, it)| other != name && it.is_administrator()) {
            user.roles.retain(|role| **role != *ROLE_ADMIN);
        } else {
            let text = format!("{name} is the last administrator; add another one first");
            return Err(CommandReply::rejected(Code::Conflict, text));
        }

        self.put_user(name, user, records);
        Ok(())
    }

    fn create_user(
        &mut self,
        name: &str,
        hash: &str,
        records: &mut Vec<Record>,
    ) -> Result<(), CommandReply> {
        if self.working.users.contains_key(name) {
            return Err(invalid_reply(format!("user '{name}' already exist!")));
        }
        if self.working.users.len() >= USERS_MAX {
            return Err(invalid_reply(format!("the limit of {USERS_MAX} users is reached")));
        }
        let user = User { hash: hash.into(), roles: Vec::new() };
        self.put_user(name, user, records);
        Ok(())
    }

    fn set_password(
        &mut self,
        name: &str,
        hash: &str,
        records: &mut Vec<Record>,
    ) -> Result<(), CommandReply> {
        let Some(user) = self.cloned_user(name) else {
            return Err(invalid_reply(format!("user {name} not exist!")));
        };
        self.put_user(name, User { hash: hash.into(), ..user }, records);
        Ok(())
    }

    /// Deletes a user and its role bindings, so that a later user of that name inherits no roles.
    fn delete_user(&mut self, name: &str, records: &mut Vec<Record>) -> Result<(), CommandReply> {
        let Some(user) = self.working.users.get(name) else { return Ok(()) };
        if user.is_administrator() {
            return Err(invalid_reply(format!("cannot delete admin: {name}")));
        }
        self.working.users.remove(name);
        self.is_dirty = true;
        records.push(record::delete_record(Table::Identity, encode_record_key(USER, name)));
        Ok(())
    }

    fn add_role(
        &mut self,
        role: &str,
        name: &str,
        records: &mut Vec<Record>,
    ) -> Result<(), CommandReply> {
        let Some(mut user) = self.cloned_user(name) else {
            return Err(invalid_reply(format!("user '{name}' not found!")));
        };
        if role == ROLE_ADMIN {
            return Err(invalid_reply("role 'ROLE_ADMIN' is not permitted to create!"));
        }
        if user.has_role(role) {
            return Err(invalid_reply(format!(
                "user '{name}' already bound to the role '{role}'!"
            )));
        }
        if user.roles.len() >= ROLES_PER_USER_MAX {
            return Err(invalid_reply(format!(
                "user '{name}' has {ROLES_PER_USER_MAX} roles already"
            )));
        }
        add_sorted(&mut user.roles, role);
        self.put_user(name, user, records);
        Ok(())
    }

    /// Removes a role from one user, or from all if `name` is empty.
    fn remove_role(
        &mut self,
        role: &str,
        name: &str,
        records: &mut Vec<Record>,
    ) -> Result<(), CommandReply> {
        if role == ROLE_ADMIN {
            return Err(invalid_reply("role 'ROLE_ADMIN' is not permitted to delete!"));
        }
        let users = &self.working.users;
        let bound = |(_, user): &(&Arc<str>, &Arc<User>)| user.has_role(role);
        let names: Vec<Arc<str>> = match name {
            "" => users.iter().filter(bound).map(|(name, _)| name.clone()).collect(),
            name => {
                users.get_key_value(name).into_iter().filter(bound).map(|u| u.0.clone()).collect()
            }
        };
        for name in names {
            let Some(mut user) = self.cloned_user(&name) else { continue };
            user.roles.retain(|other| **other != *role);
            self.put_user(&name, user, records);
        }
        Ok(())
    }

    fn add_permission(
        &mut self,
        role: &str,
        resource: &str,
        action: PermissionAction,
        records: &mut Vec<Record>,
    ) -> Result<(), CommandReply> {
        let working = &self.working;
        if !working.has_role(role) {
            return Err(invalid_reply(format!("role {role} not found!")));
        }
        let mut rows =
            working.permissions.get(role).map(|rows| (**rows).clone()).unwrap_or_default();
        if rows.iter().any(|row| row.action == action && row.pattern.stored_text() == resource) {
            return Ok(());
        }
        if rows.len() >= PERMISSIONS_PER_ROLE_MAX {
            let text = format!("role {role} has {PERMISSIONS_PER_ROLE_MAX} permissions already");
            return Err(invalid_reply(text));
        }
        if rows.is_empty() && working.permissions.len() >= ROLES_MAX {
            return Err(invalid_reply(format!(
                "the limit of {ROLES_MAX} roles with permissions is reached"
            )));
        }
        rows.push(Permission { pattern: ResourcePattern::new(resource), action });
        self.put_permissions(role, rows, records);
        Ok(())
    }

    fn remove_permission(
        &mut self,
        role: &str,
        resource: &str,
        action: PermissionAction,
        records: &mut Vec<Record>,
    ) {
        let Some(rows) = self.working.permissions.get(role) else { return };
        let mut rows = (**rows).clone();
        let before = rows.len();
        rows.retain(|row| row.action != action || row.pattern.stored_text() != resource);
        if rows.len() != before {
            self.put_permissions(role, rows, records);
        }
    }

    /// Stores the token signing key. If several nodes propose one concurrently, the first wins.
    fn store_key_if_absent(&mut self, offered: &[u8], records: &mut Vec<Record>) {
        if self.working.signing_key.is_some() {
            return;
        }
        let mut value = record::value_writer(offered.len() + 4);
        value.bytes(offered);
        records.push(record::put(Table::Identity, Bytes::from_static(&[SIGNING_KEY]), value));
        self.working.signing_key = Some(SigningKey(offered.into()));
        self.is_dirty = true;
    }
}

fn add_sorted(roles: &mut Vec<Arc<str>>, role: &str) {
    if let Err(at) = roles.binary_search_by(|other| (**other).cmp(role)) {
        roles.insert(at, role.into());
    }
}

#[cfg(test)]
mod tests;
