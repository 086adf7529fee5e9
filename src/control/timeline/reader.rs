//! Who reads the timeline. Each node filters its own records, before it limits or counts them.

use nacre_shards::auth::identities::ROLE_ADMIN;
use nacre_shards::auth::{Action, Identities, Resource, ResourceKind, Subject, UserPermissions};
use nacre_timeline::record::Scope;
use nacre_timeline::snapshot::Access;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reader {
    /// Empty without a login.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub user: String,
    /// All roles of the user, including those from an identity provider.
    pub roles: Vec<String>,
    /// The namespaces that the policy service closes to the user.
    pub denied_namespaces: Vec<String>,
}

impl Reader {
    pub fn administrator() -> Self {
        Self {
            user: String::new(),
            roles: vec![ROLE_ADMIN.to_owned()],
            denied_namespaces: Vec::new(),
        }
    }

    pub(super) fn with_access<T>(
        &self,
        identities: &Identities,
        read: impl FnOnce(Access<'_>) -> T,
    ) -> T {
        let roles = self.roles.iter().map(|role| role.as_str().into()).collect();
        let granted = identities.permissions_of(&Subject { roles, ..Subject::from("") });

        if granted.is_administrator() && self.denied_namespaces.is_empty() {
            return read(None);
        }
        read(Some(&|scope, name| self.may_read(&granted, scope, name)))
    }

    fn may_read(
        &self,
        granted: &UserPermissions,
        scope: Scope,
        [namespace, group, name]: [&str; 3],
    ) -> bool {
        if self.denied_namespaces.iter().any(|it| it == namespace) {
            return false;
        }

        let namespace = if namespace.is_empty() { "*" } else { namespace };
        let allows = |kind| {
            granted
                .authorize(Action::Read, &Resource::Item { namespace, group, kind, name })
                .is_ok()
        };
        match scope {
            Scope::Service => allows(ResourceKind::Naming),
            // These records have neither a content nor a comment.
            Scope::Config => allows(ResourceKind::Config) || granted.is_on_call(),
            Scope::Namespace if namespace == "*" && granted.is_on_call() => true,
            Scope::Namespace => allows(ResourceKind::Naming) && allows(ResourceKind::Config),
            Scope::Everyone => true,
            Scope::OnCall => granted.is_on_call(),
            Scope::Administrator => granted.is_administrator(),
        }
    }
}
