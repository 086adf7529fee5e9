//! The state that subscriptions, config listeners and fuzzy watches share. It does not contain
//! these components, so one can access another only through an explicit argument.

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
