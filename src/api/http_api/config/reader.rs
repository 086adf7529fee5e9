//! The caller's read permissions, for lists that cover several namespaces. Usable from any thread.

use super::HandlerError;
use crate::http_api::Api;
use crate::http_api::input::Input;
use nacre_auth::ext_authz::NamespaceAccess;
use nacre_shards::auth::resource::for_all;
use nacre_shards::auth::{Action, Resource, ResourceKind, UserPermissions};
use nacre_shards::key::ConfigKey;

#[derive(Debug, Clone)]
pub struct ReadAccess {
    /// `None` if authentication is disabled: everything is readable.
    granted: Option<UserPermissions>,
    namespaces: NamespaceAccess,
    is_on_call: bool,
}

impl ReadAccess {
    pub fn new(api: &Api, input: &Input<'_>) -> Self {
        let all = api.tables.identities().load();
        let granted = input.claims.as_ref().map(|claims| all.permissions_of(&claims.user));
        let is_on_call = granted.as_ref().is_none_or(UserPermissions::is_on_call);
        Self { granted, namespaces: input.namespace_access.clone(), is_on_call }
    }

    pub fn is_administrator(&self) -> bool {
        self.granted.as_ref().is_none_or(UserPermissions::is_administrator)
    }

    /// Whether the caller may read the cluster's state, and all clients. Administrators may.
    pub fn is_on_call(&self) -> bool {
        self.is_on_call
    }

    pub fn may_read_namespace(&self, namespace: &str) -> bool {
        self.namespaces.may_read_in(namespace)
            && self.granted.as_ref().is_none_or(|granted| granted.may_read_namespace(namespace))
    }

    pub fn require_namespace(
        &self,
        input: &Input<'_>,
        namespace: &str,
    ) -> Result<(), HandlerError> {
        if self.may_read_namespace(namespace) {
            return Ok(());
        }
        Err(HandlerError::forbidden(input, Action::Read, &for_all(ResourceKind::Config, namespace)))
    }

    pub fn may_read_config(&self, key: &ConfigKey) -> bool {
        let name = key.name();
        self.may_read(ResourceKind::Config, [name.namespace, name.group, name.data_id])
    }

    pub fn may_read(&self, kind: ResourceKind, [namespace, group, name]: [&str; 3]) -> bool {
        let resource = Resource::Item { namespace, group, kind, name };
        let is_granted =
            |granted: &UserPermissions| granted.authorize(Action::Read, &resource).is_ok();
        self.namespaces.may_read_in(namespace) && self.granted.as_ref().is_none_or(is_granted)
    }
}
