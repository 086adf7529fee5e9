//! The state shared by subscriptions, config listeners and fuzzy watches. It does not contain those
//! three components, so they can reach each other only through explicit arguments.

use crate::auth::Resource;
use crate::home::conns::Connections;
use crate::home::env::Env;
use crate::home::latency::PushLatency;
use crate::home::push::trace::Trace;
use crate::problems::Kind;

pub struct Context {
    pub(crate) conns: Connections,
    pub(crate) env: Env,
    pub(crate) latency: PushLatency,
    /// Recent pushes and their outcomes, for inspection queries.
    pub(crate) trace: Trace,
}

impl Context {
    /// Records a problem of the connection in `slot`.
    pub(crate) fn record_problem(
        &self,
        slot: u32,
        kind: Kind,
        resource: Resource<'_>,
        now_ms: u64,
    ) {
        if let Some(report) = self.conns.problem(slot, kind, resource) {
            self.env.tables.local().problems().record(&report, now_ms);
        }
    }
}
