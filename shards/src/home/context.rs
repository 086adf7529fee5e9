//! State shared by subscriptions, config listeners and fuzzy watches. It contains none of them, so
//! they can reach each other only through an explicit argument.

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
