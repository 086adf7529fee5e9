//! Validates the names of users, roles and resources for the HTTP API and the admin socket.

use nacre_shards::durable::identity::change::{Change, InvalidText};

/// [`Change::check`], with a separate message for control characters.
pub fn check(change: &Change<'_>) -> Result<(), InvalidText> {
    let names = match *change {
        Change::CreateUser { name, .. }
        | Change::SetPassword { name, .. }
        | Change::DeleteUser { name } => [("username", name), ("", "")],
        Change::AddRole { role, user } | Change::RemoveRole { role, user } => {
            [("role", role), ("username", user)]
        }
        Change::AddPermission { role, resource, .. }
        | Change::RemovePermission { role, resource, .. } => {
            [("role", role), ("resource", resource)]
        }
        Change::FirstAdministrator { .. } | Change::OfferKey { .. } => return change.check(),
    };
    change.check().map_err(|error| {
        match names.iter().find(|(_, name)| name.contains(char::is_control)) {
            Some((field, _)) => {
                format!("{field} is illegal, it contains a control character").into()
            }
            None => error,
        }
    })
}
