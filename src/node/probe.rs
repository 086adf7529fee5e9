//! Active health checks of instances: TCP connect, HTTP GET, gRPC or a MySQL command. One prober
//! per core.
//!
//! Each check is a task that finishes within [`limits::CONNECT_MS`] plus [`limits::RESPONSE_MS`]
//! (GET) or [`limits::QUERY_MS`] (MySQL), or within [`limits::GRPC_MS`]. It holds one socket and a
//! small buffer. `shards::health::checks` limits concurrency and decides which addresses may be
//! checked. A host name first takes a lookup, and then one such check for each of its allowed
//! addresses. Redirects are not followed.

mod get;
mod grpc;
pub mod limits;
mod names;
mod peer;
mod query;

use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor;
use nacre_shards::health::check::{ProbeId, ProbeOutcome, ProbeRequest, ProbeTarget};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

/// The header with which an HTTP health check requests an empty response (RFC 7240). A check that
/// sends it passes with 200 or 204; other checks pass only with 200, as in Nacos.
pub const PREFER_MINIMAL: &str = "Prefer: return=minimal";

/// Runs the health checks of one core; cheap to clone.
#[derive(Debug, Clone)]
pub struct Prober(Rc<ProberState>);

#[derive(Debug)]
struct ProberState {
    core_waker: Arc<CoreWaker>,
    names: names::NameCache,
    /// Results for the reactor: at most one for each started check.
    results: RefCell<VecDeque<(ProbeId, ProbeOutcome)>>,
}

impl Prober {
    pub fn new(core_waker: Arc<CoreWaker>, epoch: Epoch) -> Self {
        let names = names::NameCache::new(epoch);
        Self(Rc::new(ProberState { core_waker, names, results: RefCell::default() }))
    }

    /// Starts a check on the core's executor. [`Prober::take_result`] later returns its result.
    pub fn start(&self, check: ProbeRequest) {
        let shared = self.0.clone();
        executor::spawn(async move {
            let outcome = match &check.to {
                ProbeTarget::Address(address) if check.is_opt_in => {
                    peer::run_opt_in_probe(*address, &check.probe).await
                }
                ProbeTarget::Address(address) => peer::run_probe(*address, &check.probe).await,
                // Boxed, so that this future does not enlarge those of other checks.
                ProbeTarget::Name(target) => {
                    Box::pin(names::run_probe(&shared.names, target, &check.probe)).await
                }
            };
            shared.results.borrow_mut().push_back((check.id, outcome));
            shared.core_waker.wake_if_asleep();
        })
        .detach();
    }

    pub fn take_result(&self) -> Option<(ProbeId, ProbeOutcome)> {
        self.0.results.borrow_mut().pop_front()
    }

    pub fn has_no_results(&self) -> bool {
        self.0.results.borrow().is_empty()
    }
}

#[cfg(test)]
mod tests;
