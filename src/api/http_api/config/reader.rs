//! The caller's read permissions, for lists that cover several namespaces. Usable from any thread.

use super::HandlerError;
use crate::http_api::Api;
use crate::http_api::input::Input;
use nacre_auth::ext_authz::NamespaceAccess;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::for_all;
use nacre_shards::auth::{Action, Resource, ResourceKind, UserPermissions};
use nacre_shards::config::names::NameIndex;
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

    /// Fails, and names the permission, unless some configs of the namespace may be readable.
    pub fn require_configs(&self, input: &Input<'_>, namespace: &str) -> Result<(), HandlerError> {
        let kind = ResourceKind::Config;
        if self.granted.as_ref().is_none_or(|granted| granted.may_read_some(kind, namespace)) {
            return self.require_namespace(input, namespace);
        }
        Err(HandlerError::forbidden(input, Action::Read, &for_all(kind, namespace)))
    }

    /// Whether the caller's roles cover all resources of this kind in the namespace.
    pub fn is_granted_all(&self, kind: ResourceKind, namespace: &str) -> bool {
        let all = for_all(kind, namespace);
        self.granted.as_ref().is_none_or(|granted| granted.authorize(Action::Read, &all).is_ok())
    }

    /// Counts the readable configs of a namespace.
    pub async fn count_configs(&self, names: &NameIndex, namespace: &str) -> usize {
        let mut count = 0;
        if self.may_read_namespace(namespace) {
            let keys = names.keys(names.namespace_range(namespace));
            for_each(keys, |key| count += usize::from(self.may_read_config(&key))).await;
        }
        count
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
