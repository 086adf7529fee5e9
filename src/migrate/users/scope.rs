//! Selects the accounts that an import of some namespaces may copy or delete.

use super::{ADMINISTRATOR, Accounts};
use crate::item::Item;
use crate::side::PUBLIC;
use std::collections::BTreeSet;

pub(super) struct AccountScope<'a> {
    namespaces: &'a [String],
    /// The roles with a permission in the namespaces, and on the target none elsewhere.
    roles: BTreeSet<String>,
    /// The members of those roles on the source that have no other role on the target.
    users: BTreeSet<String>,
}

impl<'a> AccountScope<'a> {
    pub fn new([source, target]: [&Accounts; 2], namespaces: &'a [String]) -> Self {
        let mut scope = Self { namespaces, roles: BTreeSet::new(), users: BTreeSet::new() };
        let outside =
            target.permissions.iter().filter(|(_, resource, _)| !scope.has_resource(resource));
        let outside =
            BTreeSet::from_iter(outside.map(|(role, ..)| role.as_str()).chain([ADMINISTRATOR]));

        let inside = source
            .permissions
            .union(&target.permissions)
            .filter(|(_, it, _)| scope.has_resource(it));
        scope.roles =
            inside.map(|(role, ..)| role.clone()).filter(|it| !outside.contains(&**it)).collect();

        let privileged = target.roles.iter().filter(|(role, _)| outside.contains(&**role));
        let privileged = BTreeSet::from_iter(privileged.map(|(_, user)| user));
        let members = source
            .roles
            .iter()
            .filter(|(role, user)| scope.roles.contains(role) && !privileged.contains(user));
        scope.users = members.map(|(_, user)| user.clone()).collect();
        scope
    }

    /// A pattern for several namespaces is outside.
    fn has_resource(&self, resource: &str) -> bool {
        resource.split_once(':').is_some_and(|(namespace, _)| {
            let namespace = if namespace.is_empty() { PUBLIC } else { namespace };
            self.namespaces.iter().any(|it| it == namespace)
        })
    }

    pub fn includes(&self, item: &Item) -> bool {
        match item {
            Item::User(name) => self.users.contains(name),
            Item::Role(role, _) => self.roles.contains(role),
            Item::Permission(_, resource, _) => self.has_resource(resource),
            _ => false,
        }
    }

    pub fn restrict(&self, accounts: &mut Accounts) {
        accounts.users.retain(|user| self.users.contains(&user.name));
        accounts.roles.retain(|(role, _)| self.roles.contains(role));
        accounts.permissions.retain(|(_, resource, _)| self.has_resource(resource));
    }
}
