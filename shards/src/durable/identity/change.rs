//! Encoding and validation of the commands that change users, roles and permissions.

use crate::auth::identities::{PermissionAction, Secret};
use crate::codec::{DecodeError, Reader, Writer};
use crate::naming::check::{is_blank, is_longer_than};

/// Maximum length of a user or role name in UTF-16 units: the size of Nacos' column.
pub const NAME_UNITS_MAX: usize = 50;

/// Maximum length of a permission's resource in UTF-16 units: the larger of Nacos' column sizes.
pub const RESOURCE_UNITS_MAX: usize = 512;

/// Maximum password length. Longer ones are rejected, because bcrypt would ignore the rest.
pub const PASSWORD_BYTES_MAX: usize = 72;

const CONDITION_TAG: u8 = 12;

/// A change of users, roles or permissions. Call [`Self::validate`] before proposing it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IdentityChange<'a> {
    /// Creates the first administrator, unless one already exists.
    CreateFirstAdmin {
        hash: Secret<'a>,
    },
    CreateUser {
        name: &'a str,
        hash: Secret<'a>,
    },
    SetPassword {
        name: &'a str,
        hash: Secret<'a>,
    },
    DeleteUser {
        name: &'a str,
    },
    AddRole {
        role: &'a str,
        user: &'a str,
    },
    /// Removes a role from `user`, or from all users if `user` is empty.
    RemoveRole {
        role: &'a str,
        user: &'a str,
    },
    AddPermission {
        role: &'a str,
        resource: &'a str,
        action: PermissionAction,
    },
    RemovePermission {
        role: &'a str,
        resource: &'a str,
        action: PermissionAction,
    },
    /// Sets the key that signs tokens, unless one is stored already.
    InitKey {
        key: &'a [u8],
    },
    /// Gives a user `ROLE_ADMIN`, or takes it away unless no other user has it.
    SetAdministrator {
        name: &'a str,
        is_administrator: bool,
    },
    /// Applies the encoded `change` only if the user is still an administrator. The node that has
    /// authorized the request may not have known of a removal yet.
    IfAdministrator {
        name: &'a str,
        change: &'a [u8],
    },
}

/// Why a name or resource is invalid. The client receives it with status 400.
pub type ValidationError = std::borrow::Cow<'static, str>;

fn check_field(text: &str, field: &'static str, units_max: usize) -> Result<(), ValidationError> {
    if is_blank(text) {
        return Err(format!("{field} is blank").into());
    }
    if is_longer_than(text, units_max) || text.chars().any(char::is_control) {
        return Err(format!("{field} is illegal, at most {units_max} characters").into());
    }
    Ok(())
}

impl<'a> IdentityChange<'a> {
    const fn type_tag(&self) -> u8 {
        match self {
            IdentityChange::CreateFirstAdmin { .. } => 1,
            IdentityChange::CreateUser { .. } => 2,
            IdentityChange::SetPassword { .. } => 3,
            IdentityChange::DeleteUser { .. } => 4,
            IdentityChange::AddRole { .. } => 5,
            IdentityChange::RemoveRole { .. } => 6,
            IdentityChange::AddPermission { .. } => 7,
            IdentityChange::RemovePermission { .. } => 8,
            IdentityChange::InitKey { .. } => 9,
            IdentityChange::SetAdministrator { is_administrator: true, .. } => 10,
            IdentityChange::SetAdministrator { is_administrator: false, .. } => 11,
            IdentityChange::IfAdministrator { .. } => CONDITION_TAG,
        }
    }

    /// Runs the checks that need no state: blank strings, lengths and control characters.
    pub fn validate(&self) -> Result<(), ValidationError> {
        let check_user = |name: &str| check_field(name, "username", NAME_UNITS_MAX);
        let check_role = |role: &str| check_field(role, "role", NAME_UNITS_MAX);
        match *self {
            IdentityChange::CreateFirstAdmin { .. } | IdentityChange::InitKey { .. } => Ok(()),
            IdentityChange::CreateUser { name, .. }
            | IdentityChange::SetPassword { name, .. }
            | IdentityChange::SetAdministrator { name, .. }
            | IdentityChange::DeleteUser { name } => check_user(name),
            IdentityChange::AddRole { role, user: name } => {
                check_role(role).and_then(|()| check_user(name))
            }
            IdentityChange::IfAdministrator { change, .. } => Self::read_nested(change)?.validate(),
            IdentityChange::RemoveRole { role, user: "" } => check_role(role),
            IdentityChange::RemoveRole { role, user: name } => {
                check_role(role).and_then(|()| check_user(name))
            }
            IdentityChange::AddPermission { role, resource, .. }
            | IdentityChange::RemovePermission { role, resource, .. } => check_role(role)
                .and_then(|()| check_field(resource, "resource", RESOURCE_UNITS_MAX)),
        }
    }

    /// The change inside [`Self::IfAdministrator`], or else this one.
    pub fn unconditional(self) -> Self {
        match self {
            Self::IfAdministrator { change, .. } => Self::read_nested(change).unwrap_or(self),
            other => other,
        }
    }

    fn read_nested(change: &'a [u8]) -> Result<Self, DecodeError> {
        if change.first() == Some(&CONDITION_TAG) {
            return Err("a condition inside a condition");
        }

        let mut reader = Reader::new(change);
        let change = Self::read(&mut reader)?;
        reader.finish().map(|()| change)
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u8(self.type_tag());
        match *self {
            IdentityChange::CreateFirstAdmin { hash } => writer.text(hash.0),
            IdentityChange::CreateUser { name, hash }
            | IdentityChange::SetPassword { name, hash } => {
                writer.text(name);
                writer.text(hash.0);
            }
            IdentityChange::DeleteUser { name } | IdentityChange::SetAdministrator { name, .. } => {
                writer.text(name)
            }
            IdentityChange::AddRole { role, user } | IdentityChange::RemoveRole { role, user } => {
                writer.text(role);
                writer.text(user);
            }
            IdentityChange::AddPermission { role, resource, action }
            | IdentityChange::RemovePermission { role, resource, action } => {
                writer.text(role);
                writer.text(resource);
                writer.u8(action as u8);
            }
            IdentityChange::InitKey { key } => writer.bytes(key),
            IdentityChange::IfAdministrator { name, change } => {
                writer.text(name);
                writer.bytes(change);
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let kind = reader.u8()?;
        Ok(match kind {
            1 => IdentityChange::CreateFirstAdmin { hash: Secret(reader.text()?) },
            2 => IdentityChange::CreateUser { name: reader.text()?, hash: Secret(reader.text()?) },
            3 => IdentityChange::SetPassword { name: reader.text()?, hash: Secret(reader.text()?) },
            4 => IdentityChange::DeleteUser { name: reader.text()? },
            5 => IdentityChange::AddRole { role: reader.text()?, user: reader.text()? },
            6 => IdentityChange::RemoveRole { role: reader.text()?, user: reader.text()? },
            7 | 8 => {
                let (role, resource) = (reader.text()?, reader.text()?);
                let action = PermissionAction::from_u8(reader.u8()?)?;
                match kind {
                    7 => IdentityChange::AddPermission { role, resource, action },
                    _ => IdentityChange::RemovePermission { role, resource, action },
                }
            }
            9 => IdentityChange::InitKey { key: reader.bytes()? },
            10 | 11 => IdentityChange::SetAdministrator {
                name: reader.text()?,
                is_administrator: kind == 10,
            },
            CONDITION_TAG => {
                let (name, change) = (reader.text()?, reader.bytes()?);
                Self::read_nested(change)?;
                IdentityChange::IfAdministrator { name, change }
            }
            _ => return Err("unknown identity change type"),
        })
    }
}
