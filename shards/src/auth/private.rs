//! The configs and services of private AI resources, which other users cannot access with any
//! permission.

use super::resource::{Resource, ResourceKind};
use crate::key::{ConfigName, PUBLIC, ServiceKey};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Selects data IDs within a group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum DataIds {
    All,
    One(String),
    Pattern { prefix: String, suffix: String },
}

impl DataIds {
    fn contains(&self, data_id: &str) -> bool {
        match self {
            Self::All => true,
            Self::One(one) => one == data_id,
            Self::Pattern { prefix, suffix } => {
                data_id.starts_with(prefix) && data_id.ends_with(suffix)
            }
        }
    }
}

/// Configs or services of one group that belong to a private resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub kind: ResourceKind,
    pub group: Arc<str>,
    pub data_ids: DataIds,
    /// Empty if the resource has no owner.
    pub owner: Arc<str>,
}

/// The claims of one namespace, by group.
type Claims = BTreeMap<Arc<str>, Vec<Arc<Claim>>>;

/// The claims of all namespaces.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PrivateConfigs(BTreeMap<Box<str>, Arc<Claims>>);

impl PrivateConfigs {
    /// Replaces the claims of a namespace.
    pub fn set<'a>(&mut self, namespace: &str, claims: impl Iterator<Item = &'a Arc<Claim>>) {
        let mut by_group = Claims::new();
        for claim in claims {
            by_group.entry(claim.group.clone()).or_default().push(claim.clone());
        }
        match by_group.is_empty() {
            true => self.0.remove(namespace),
            false => self.0.insert(namespace.into(), Arc::new(by_group)),
        };
    }

    /// Whether the resource is a config or service of another user's private resource.
    pub(super) fn hides(&self, resource: &Resource<'_>, user: &str) -> bool {
        let Resource::Item { namespace, group, kind, name } = *resource else {
            return false;
        };
        if self.0.is_empty() {
            return false;
        }
        let namespace = Some(namespace.trim()).filter(|id| !id.is_empty()).unwrap_or(PUBLIC);
        let item = (kind, group.trim(), name.trim());
        self.0.get(namespace).is_some_and(|claims| hides(claims, item, user))
    }

    pub(super) fn contains_service(&self, service: &ServiceKey) -> bool {
        let claims = self.0.get(service.namespace()).and_then(|it| it.get(service.group()));
        let covers = |it: &Arc<Claim>| {
            it.kind == ResourceKind::Naming && it.data_ids.contains(service.service())
        };
        claims.is_some_and(|claims| claims.iter().any(covers))
    }

    pub(super) fn contains(&self, name: ConfigName<'_>) -> bool {
        let claims = self.0.get(name.namespace).and_then(|claims| claims.get(name.group));
        let covers =
            |it: &Arc<Claim>| it.kind == ResourceKind::Config && it.data_ids.contains(name.data_id);
        claims.is_some_and(|claims| claims.iter().any(covers))
    }

    pub(super) fn hidden_from(&self, namespace: &str, user: &str) -> Option<HiddenConfigs> {
        Some(HiddenConfigs { claims: self.0.get(namespace)?.clone(), user: user.into() })
    }
}

fn hides(claims: &Claims, (kind, group, name): (ResourceKind, &str, &str), user: &str) -> bool {
    // Treat a service listing as covering every claim: names are paged by position and cannot be
    // filtered.
    let is_list = kind == ResourceKind::Naming && (name.is_empty() || name.contains('*'));
    let is_foreign = |claim: &Arc<Claim>| {
        claim.kind == kind && *claim.owner != *user && (is_list || claim.data_ids.contains(name))
    };
    claims.get(group).is_some_and(|claims| claims.iter().any(is_foreign))
}

/// The configs of one namespace that a user's searches must omit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HiddenConfigs {
    claims: Arc<Claims>,
    user: Box<str>,
}

impl HiddenConfigs {
    pub fn contains(&self, group: &str, data_id: &str) -> bool {
        hides(&self.claims, (ResourceKind::Config, group, data_id), &self.user)
    }

    /// Whether any config of the group may be hidden.
    pub fn affects(&self, group: &str) -> bool {
        self.claims.contains_key(group)
    }
}
