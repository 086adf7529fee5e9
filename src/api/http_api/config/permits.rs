//! Limits concurrent searches, exports and imports per core and tenant; the excess is rejected.

use nacre_node::jobs::Tenant;
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::metrics;
use nacre_shards::message::result::CallError;
use std::cell::RefCell;
use std::rc::Rc;

#[derive(Debug, Clone, Copy)]
struct PermitLimit {
    per_tenant: usize,
    per_core: usize,
}

/// Limit on concurrent searches and change reviews. More would only queue for the job thread.
const SEARCHES: PermitLimit = PermitLimit { per_tenant: 4, per_core: 16 };

/// Limit on concurrent exports. An export lasts while its client keeps reading (at least once a
/// minute), and holds its configs plus about 280 bytes each: 27 MiB for 100,000 configs.
const EXPORTS: PermitLimit = PermitLimit { per_tenant: 4, per_core: 8 };

/// The import limit. Each import holds up to 64 MiB until its last config is written.
const IMPORTS: PermitLimit = PermitLimit { per_tenant: 2, per_core: 4 };

const SEARCHES_FULL: &str = "Too many concurrent searches, please try again later.";
const EXPORTS_FULL: &str = "Too many concurrent exports, please try again later.";
const IMPORTS_FULL: &str = "Too many concurrent imports, please try again later.";

/// The permits for one kind of operation on one core; cheap to clone.
#[derive(Debug, Clone)]
pub struct Permits {
    holders: Rc<RefCell<Vec<Tenant>>>,
    limit: PermitLimit,
    rejection: (&'static str, Counter),
    metrics: metrics::CoreMetricsHandle,
}

#[derive(Debug)]
pub struct Permit {
    holders: Rc<RefCell<Vec<Tenant>>>,
    tenant: Tenant,
}

impl Permits {
    pub fn for_searches(metrics: metrics::CoreMetricsHandle) -> Self {
        Self::new(SEARCHES, (SEARCHES_FULL, Counter::LimitSearches), metrics)
    }

    pub fn for_exports(metrics: metrics::CoreMetricsHandle) -> Self {
        Self::new(EXPORTS, (EXPORTS_FULL, Counter::LimitExports), metrics)
    }

    pub fn for_imports(metrics: metrics::CoreMetricsHandle) -> Self {
        Self::new(IMPORTS, (IMPORTS_FULL, Counter::LimitImports), metrics)
    }

    fn new(
        limit: PermitLimit,
        full: (&'static str, Counter),
        metrics: metrics::CoreMetricsHandle,
    ) -> Self {
        Self { holders: Rc::default(), limit, rejection: full, metrics }
    }

    pub fn in_use(&self) -> usize {
        self.holders.borrow().len()
    }

    /// Takes a permit for the current tenant.
    ///
    /// # Errors
    /// 503 if the tenant or the core is at its limit.
    pub fn acquire(&self) -> Result<Permit, CallError> {
        self.acquire_as(Tenant::current())
    }

    fn acquire_as(&self, tenant: Tenant) -> Result<Permit, CallError> {
        let mut holders = self.holders.borrow_mut();
        let in_use = holders.iter().filter(|holder| **holder == tenant).count();
        if in_use >= self.limit.per_tenant || holders.len() >= self.limit.per_core {
            let (message, counter) = self.rejection;
            self.metrics.inc(counter);
            return Err(CallError::busy(message));
        }
        holders.push(tenant);
        Ok(Permit { holders: self.holders.clone(), tenant })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut holders = self.holders.borrow_mut();
        if let Some(index) = holders.iter().position(|holder| *holder == self.tenant) {
            holders.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_node::telemetry::metrics::Metrics;
    use nacre_shards::message::result::ErrorKind;

    #[test]
    fn one_tenant_cannot_hold_all_permits() {
        let imports = Permits::for_imports(Metrics::new(1, &[]).handle(0));
        let enter = |user| imports.acquire_as(Tenant::new(user, ""));
        let permits = ["a", "a", "a", "b", "c", "d"].map(enter);
        assert_eq!(permits.each_ref().map(Result::is_ok), [true, true, false, true, true, false]);
    }

    #[test]
    fn exports_and_searches_have_separate_limits() {
        let metrics = Metrics::new(1, &[]);
        let (searches, exports) =
            (Permits::for_searches(metrics.handle(0)), Permits::for_exports(metrics.handle(0)));
        let mut permits: Vec<Permit> =
            (0..EXPORTS.per_tenant).map(|_| exports.acquire().unwrap()).collect();
        let error = exports.clone().acquire().unwrap_err();
        assert_eq!((error.reason, &*error.text), (ErrorKind::Busy, EXPORTS_FULL));
        let counted = |counter| metrics.counter(counter);
        assert_eq!((counted(Counter::LimitExports), counted(Counter::LimitSearches)), (1, 0));
        permits.extend((0..SEARCHES.per_tenant).map(|_| searches.acquire().unwrap()));
        assert_eq!(searches.acquire().unwrap_err().text, SEARCHES_FULL);
        assert_eq!((counted(Counter::LimitExports), counted(Counter::LimitSearches)), (1, 1));
        permits.clear();
        assert_eq!((exports.in_use(), searches.in_use()), (0, 0));
        assert!(exports.acquire().is_ok() && searches.acquire().is_ok());
    }
}
