//! External authorization of reads and writes in the configured namespaces, by a policy service
//! that speaks Envoy's `ext_authz` protocol, such as Open Policy Agent. The service is queried only
//! after the user's own permissions have allowed a request, so it can only restrict access.

pub mod address;
mod cache;
pub mod check;
mod client;
mod sources;

pub use address::PolicyAddress;
pub use check::{AuthzCheck, Principal, Protocol};

use super::limits::{POLICY_BATCH_MAX, POLICY_CHECKS_MAX};
use cache::DecisionCache;
use client::PolicyClient;
use nacre_proto::services::Message;
use nacre_runtime::executor::{now, spawn};
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::config::table::Tables;
use nacre_shards::key::PUBLIC;
use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExtAuthzSettings {
    pub address: PolicyAddress,
    pub namespaces: Vec<String>,
    pub timeout: Duration,
    /// Whether requests are allowed when the policy service does not respond.
    pub fail_open: bool,
    /// How long a decision is cached. Zero disables the cache.
    pub cache_ttl: Duration,
}

impl ExtAuthzSettings {
    /// The index of a namespace in `namespaces`. The name is trimmed, as in the request handlers.
    fn namespace_index(&self, namespace: &str) -> Option<usize> {
        let namespace = match namespace.trim() {
            "" => PUBLIC,
            namespace => namespace,
        };
        self.namespaces.iter().position(|configured| configured == namespace)
    }

    pub fn applies_to(&self, resource: &Resource<'_>) -> bool {
        match resource {
            Resource::Item { namespace, .. } => self.namespace_index(namespace).is_some(),
            Resource::Named(_) => false,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ExtAuthzCounters {
    pub allowed: u64,
    pub denied: u64,
    pub cached: u64,
    /// Authorization checks for which the policy service timed out or was unreachable.
    pub unavailable: u64,
    /// Authorization checks that were not sent because too many were in flight.
    pub busy: u64,
}

/// One core's client of the policy service. Cheap to clone.
#[derive(Clone)]
pub struct ExtAuthz(Rc<ExtAuthzInner>);

struct ExtAuthzInner {
    settings: Arc<ExtAuthzSettings>,
    tables: Arc<Tables>,
    client: PolicyClient,
    cache: RefCell<DecisionCache>,
    in_flight: Cell<usize>,
    counts: Cell<ExtAuthzCounters>,
}

/// Reserves in-flight capacity for a number of checks; released on drop.
struct Permit<'a>(&'a Cell<usize>, usize);

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - self.1);
    }
}

impl ExtAuthz {
    pub fn new(settings: Arc<ExtAuthzSettings>, tables: Arc<Tables>) -> Self {
        Self(Rc::new(ExtAuthzInner {
            client: PolicyClient::new(settings.address.clone()),
            settings,
            tables,
            cache: RefCell::default(),
            in_flight: Cell::default(),
            counts: Cell::default(),
        }))
    }

    /// Whether the policy service controls a resource, or a shared resource that it links to.
    pub fn applies_to(&self, action: Action, resource: &Resource<'_>) -> bool {
        let sharing = self.0.tables.sharing().load();
        let sources = sources::linked_resources(&sharing.rules, action, resource);
        sources.iter().chain([resource]).any(|resource| self.0.settings.applies_to(resource))
    }

    /// Builds the check of a resource and its linked sources; `None` if none needs one.
    pub fn build_check(
        &self,
        caller: &Rc<Principal>,
        action: Action,
        resource: &Resource<'_>,
    ) -> Option<AuthzCheck> {
        let sharing = self.0.tables.sharing().load();
        let sources = sources::linked_resources(&sharing.rules, action, resource);
        let controlled =
            [resource].into_iter().chain(&sources).filter(|it| self.0.settings.applies_to(it));
        let mut checks = controlled.filter_map(|it| AuthzCheck::new(caller, action, it));
        let mut first = checks.next()?;
        first.additional_checks = checks.collect();
        Some(first)
    }

    pub fn counts(&self) -> ExtAuthzCounters {
        self.0.counts.get()
    }

    fn update_counters(&self, change: impl FnOnce(&mut ExtAuthzCounters)) {
        let mut counts = self.0.counts.get();
        change(&mut counts);
        self.0.counts.set(counts);
    }

    pub async fn check(
        &self,
        authz: &AuthzCheck,
        from: IpAddr,
        protocol: Protocol,
    ) -> Result<(), Denial> {
        let _permit = self.acquire_permit(1)?;
        self.check_resource_and_linked_sources(authz, from, protocol).await
    }

    /// Runs a request's checks concurrently and returns each decision. `None` entries are allowed.
    ///
    /// # Errors
    /// All checks are denied, or one got no response. Completed decisions are cached for a retry.
    pub async fn check_all(
        &self,
        checks: &[Option<AuthzCheck>],
        from: IpAddr,
        protocol: Protocol,
    ) -> Result<Box<[bool]>, Denial> {
        let mut allowed = Vec::with_capacity(checks.len());
        for batch in checks.chunks(POLICY_BATCH_MAX) {
            let _permit = self.acquire_permit(batch.len())?;
            let start = |authz: Option<AuthzCheck>| {
                let service = self.clone();
                spawn(async move {
                    match authz {
                        Some(authz) => {
                            service.check_resource_and_linked_sources(&authz, from, protocol).await
                        }
                        None => Ok(()),
                    }
                })
            };
            let tasks: Vec<_> = batch.iter().cloned().map(start).collect();
            for task in tasks {
                allowed.push(match task.await {
                    Ok(()) => true,
                    Err(Denial::PolicyDenied) => false,
                    Err(denial) => return Err(denial),
                });
            }
        }
        if allowed.contains(&true) { Ok(allowed.into()) } else { Err(Denial::PolicyDenied) }
    }

    fn acquire_permit(&self, checks: usize) -> Result<Permit<'_>, Denial> {
        let in_flight = &self.0.in_flight;
        if in_flight.get() + checks > POLICY_CHECKS_MAX {
            self.update_counters(|counts| counts.busy += 1);
            return Err(Denial::PolicyBusy);
        }
        in_flight.set(in_flight.get() + checks);
        Ok(Permit(in_flight, checks))
    }

    async fn check_resource_and_linked_sources(
        &self,
        authz: &AuthzCheck,
        from: IpAddr,
        protocol: Protocol,
    ) -> Result<(), Denial> {
        for check in [authz].into_iter().chain(&authz.additional_checks) {
            self.check_one(check, from, protocol).await?;
        }
        Ok(())
    }

    async fn check_one(
        &self,
        authz: &AuthzCheck,
        from: IpAddr,
        protocol: Protocol,
    ) -> Result<(), Denial> {
        let ExtAuthzInner { settings: rules, client, cache, .. } = &*self.0;
        let message = authz.to_request(from, protocol).encode_to_vec();
        let cached = cache.borrow().get(&message, now());
        let allows = match cached {
            Some(allows) => {
                self.update_counters(|counts| counts.cached += 1);
                allows
            }
            None => {
                let Some(allows) = client.check(message.clone(), rules.timeout).await else {
                    self.update_counters(|counts| counts.unavailable += 1);
                    let fail_open = rules.fail_open;
                    return if fail_open { Ok(()) } else { Err(Denial::PolicyUnavailable) };
                };
                self.update_counters(|counts| match allows {
                    true => counts.allowed += 1,
                    false => counts.denied += 1,
                });
                if let Some(until) = now().checked_add(rules.cache_ttl) {
                    cache.borrow_mut().insert_decision(&message, allows, until);
                }
                allows
            }
        };
        if allows { Ok(()) } else { Err(Denial::PolicyDenied) }
    }
}

/// The policy service's per-namespace decisions for one caller, for multi-resource requests.
#[derive(Debug, Clone, Default)]
pub struct NamespaceAccess {
    /// The policy service's settings; `None` if none is configured.
    settings: Option<Arc<ExtAuthzSettings>>,
    tables: Option<Arc<Tables>>,
    /// `[read, write]` decisions per configured namespace. Empty if the service was not queried.
    allowed: Box<[[bool; 2]]>,
}

impl NamespaceAccess {
    /// Denies access to every namespace that the policy service controls. Used until it is queried.
    pub fn deny_all(service: Option<&ExtAuthz>) -> Self {
        Self {
            settings: service.map(|service| service.0.settings.clone()),
            tables: service.map(|service| service.0.tables.clone()),
            allowed: Box::default(),
        }
    }

    /// Queries the policy service about these actions in each namespace that it controls.
    ///
    /// # Errors
    /// Too many checks are in flight.
    pub async fn query_policy_service(
        service: &ExtAuthz,
        caller: &Rc<Principal>,
        (from, protocol): (IpAddr, Protocol),
        actions: &[Action],
    ) -> Result<Self, Denial> {
        let rules = service.0.settings.clone();
        let mut allowed = vec![[false; 2]; rules.namespaces.len()];
        for action in actions {
            let check_for =
                |namespace: &String| Some(AuthzCheck::for_namespace(caller, *action, namespace));
            let checks: Vec<_> = rules.namespaces.iter().map(check_for).collect();
            let decisions = match service.check_all(&checks, from, protocol).await {
                Err(Denial::PolicyBusy) => return Err(Denial::PolicyBusy),
                decisions => decisions.unwrap_or_default(),
            };
            for (allowed, decisions) in allowed.iter_mut().zip(decisions) {
                allowed[action_index(*action)] = decisions;
            }
        }
        Ok(Self {
            settings: Some(rules),
            tables: Some(service.0.tables.clone()),
            allowed: allowed.into(),
        })
    }

    /// Whether the policy service allows the action, or does not control the resource. A service's
    /// sharing-link sources must be allowed too, because streams and catalogs expose them.
    pub fn allows(&self, action: Action, resource: &Resource<'_>) -> bool {
        let allows = |resource: &Resource<'_>| match resource {
            Resource::Item { namespace, .. } => self.allows_in(action, namespace),
            Resource::Named(_) => true,
        };
        match (&self.tables, resource) {
            (Some(tables), Resource::Item { kind: ResourceKind::Naming, .. }) => {
                let sharing = tables.sharing().load();
                sources::linked_resources(&sharing.rules, action, resource)
                    .iter()
                    .chain([resource])
                    .all(allows)
            }
            _ => allows(resource),
        }
    }

    pub fn may_read_in(&self, namespace: &str) -> bool {
        self.allows_in(Action::Read, namespace)
    }

    /// The namespaces that the policy service does not allow to be read.
    pub fn unreadable_namespaces(&self) -> Vec<String> {
        let namespaces = self.settings.iter().flat_map(|rules| rules.namespaces.iter());
        namespaces.filter(|namespace| !self.may_read_in(namespace)).cloned().collect()
    }

    /// Whether the policy service allows the action in every namespace that it controls.
    pub fn allows_everywhere(&self, action: Action) -> bool {
        let mut namespaces = self.settings.iter().flat_map(|rules| rules.namespaces.iter());
        namespaces.all(|namespace| self.allows_in(action, namespace))
    }

    fn allows_in(&self, action: Action, namespace: &str) -> bool {
        let position = self.settings.as_ref().and_then(|rules| rules.namespace_index(namespace));
        let allowed = |at: usize| Some(self.allowed.get(at)?[action_index(action)]);
        position.is_none_or(|at| allowed(at).unwrap_or(false))
    }
}

const fn action_index(action: Action) -> usize {
    match action {
        Action::Read => 0,
        Action::Write => 1,
    }
}

#[cfg(test)]
mod tests;
