//! The caller's read permissions, for lists that cover several namespaces. Usable from any thread.

use crate::http_api::Api;
use crate::http_api::input::Input;
use nacre_auth::ext_authz::NamespaceAccess;
use nacre_shards::auth::{Action, Granted, Kind, Resource};
use nacre_shards::key::ConfigKey;

pub struct ReadAccess {
    /// `None` if authentication is disabled: everything is readable.
    granted: Option<Granted>,
    reach: NamespaceAccess,
}

impl ReadAccess {
    pub fn new(api: &Api, input: &Input<'_>) -> Self {
        let all = api.tables.identities().load();
        let granted = input.claims.as_ref().map(|claims| all.granted(&claims.user));
        Self { granted, reach: input.reach.clone() }
    }

    /// Whether the caller may read anything in a namespace.
    pub fn reads_in(&self, namespace: &str) -> bool {
        self.reach.reads_in(namespace)
            && self.granted.as_ref().is_none_or(|granted| granted.may_read_in(namespace))
    }

    pub fn may_read_config(&self, key: &ConfigKey) -> bool {
        let name = key.name();
        self.may_read(Kind::Config, [name.namespace, name.group, name.data_id])
    }

    /// `name`: namespace, group, and the name in it.
    pub fn may_read(&self, kind: Kind, [namespace, group, name]: [&str; 3]) -> bool {
        let resource = Resource::Item { namespace, group, kind, name };
        let may = |granted: &Granted| granted.decide(Action::Read, &resource).is_ok();
        self.reach.reads_in(namespace) && self.granted.as_ref().is_none_or(may)
    }
}
