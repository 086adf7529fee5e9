//! The observe mode: the namespaces in which permissions are enforced, and the exemption of
//! observed clients in the others.

use super::denial::Denial;
use super::resource::{Action, Resource};
use crate::key::PUBLIC;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

pub use nacre_types::permissions::ALL_NAMESPACES;

pub const RULES_MAX: usize = 10_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EnforcementRule {
    pub is_enforced: bool,
    /// When the rule was set, in Unix milliseconds.
    pub since_ms: u64,
}

pub type EnforcementRules = BTreeMap<Box<str>, EnforcementRule>;

/// The replicated rules. They affect only subjects that have an [`Observer`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Enforcement {
    rules: EnforcementRules,
    enforced_count: usize,
}

impl Enforcement {
    pub fn new(rules: EnforcementRules) -> Self {
        Self { enforced_count: rules.values().filter(|rule| rule.is_enforced).count(), rules }
    }

    pub fn rules(&self) -> &EnforcementRules {
        &self.rules
    }

    /// The rule that applies to a namespace ID.
    pub fn rule(&self, id: &str) -> EnforcementRule {
        self.rules.get(id).or_else(|| self.rules.get(ALL_NAMESPACES)).copied().unwrap_or_default()
    }

    /// Whether every namespace is enforced, including those that do not exist yet.
    pub fn is_complete(&self) -> bool {
        self.enforced_count == self.rules.len() && self.rules.contains_key(ALL_NAMESPACES)
    }

    /// Whether a namespace is enforced, however a request spells it.
    pub fn is_enforced(&self, namespace: &str) -> bool {
        namespace_id(namespace).map_or(self.enforced_count > 0, |id| self.rule(id).is_enforced)
    }
}

/// The ID of the namespace that a request names. `None` if the name has wildcards, separators or
/// control characters: it might then reach any namespace.
pub fn namespace_id(name: &str) -> Option<&str> {
    let is_plain = |it: char| it.is_alphanumeric() || "_-. ".contains(it);
    match name.trim() {
        "" => Some(PUBLIC),
        id => id.chars().all(is_plain).then_some(id),
    }
}

/// Receives every authorization decision about one connection, stream or request.
pub trait AccessLog: Debug + Send + Sync {
    fn record(&self, action: Action, resource: &Resource<'_>, is_permitted: bool);

    /// Why the client is not authenticated; `None` if it is.
    fn authentication_error(&self) -> Option<Denial>;
}

/// Marks a subject as an observed client. Observers are equal only to their clones.
#[derive(Debug, Clone)]
pub struct Observer(pub Arc<dyn AccessLog>);

impl Observer {
    /// Records a decision, and overrides a denial unless its namespace is enforced.
    #[cold]
    pub(super) fn review(
        &self,
        enforcement: &Enforcement,
        action: Action,
        resource: &Resource<'_>,
        decision: Result<(), Denial>,
    ) -> Result<(), Denial> {
        if let Resource::Item { namespace, .. } = resource {
            self.0.record(action, resource, decision.is_ok());
            if !enforcement.is_enforced(namespace) {
                return Ok(());
            }
        }
        decision.map_err(|denial| self.0.authentication_error().unwrap_or(denial))
    }
}

impl PartialEq for Observer {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Observer {}

impl Hash for Observer {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Arc::as_ptr(&self.0).cast::<()>().hash(state);
    }
}
