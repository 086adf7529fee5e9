//! The state shared by subscriptions, config listeners and fuzzy watches. It does not contain those
//! three components, so they can reach each other only through explicit arguments.

use crate::home::conns::Connections;
use crate::home::env::Env;
use crate::home::latency::PushLatency;
use crate::home::push::trace::Trace;

pub struct Context {
    pub(crate) conns: Connections,
    pub(crate) env: Env,
    pub(crate) latency: PushLatency,
    /// Recent pushes and their outcomes, for inspection queries.
    pub(crate) trace: Trace,
}
