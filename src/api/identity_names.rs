//! Validates the names of users, roles and resources for the HTTP API and the admin socket.

use nacre_shards::auth::api_token::USER_PREFIX;
use nacre_shards::durable::identity::change::{IdentityChange, ValidationError};

/// Runs [`IdentityChange::validate`], with a more specific error for control characters.
pub fn validate_names(change: &IdentityChange<'_>) -> Result<(), ValidationError> {
    let names = match *change {
        IdentityChange::CreateUser { name, .. }
        | IdentityChange::SetAdministrator { name, is_administrator: true }
            if name.starts_with(USER_PREFIX) =>
        {
            return Err(format!("username is illegal, the prefix {USER_PREFIX} is reserved").into());
        }
        IdentityChange::CreateUser { name, .. }
        | IdentityChange::SetPassword { name, .. }
        | IdentityChange::SetAdministrator { name, .. }
        | IdentityChange::DeleteUser { name } => [("username", name), ("", "")],
        IdentityChange::AddRole { role, user } | IdentityChange::RemoveRole { role, user } => {
            [("role", role), ("username", user)]
        }
        IdentityChange::AddPermission { role, resource, .. }
        | IdentityChange::RemovePermission { role, resource, .. } => {
            [("role", role), ("resource", resource)]
        }
        IdentityChange::CreateFirstAdmin { .. }
        | IdentityChange::InitKey { .. }
        | IdentityChange::IfAdministrator { .. } => {
            return change.validate();
        }
    };
    change.validate().map_err(|error| {
        match names.iter().find(|(_, name)| name.contains(char::is_control)) {
            Some((field, _)) => {
                format!("{field} is illegal, it contains a control character").into()
            }
            None => error,
        }
    })
}
