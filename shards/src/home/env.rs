//! The settings, timers, queues and counters of a `HomeState`, excluding per-client state.

use crate::config::table::Tables;
use crate::counts::Counters;
use crate::home::queues::CoreQueues;
use crate::home::turn::Phase;
use crate::key::{CoreMap, Home};
use crate::settings::Settings;
use crate::time::Lateness;
use crate::wheel::Wheel;
use std::sync::Arc;

pub struct Env {
    pub(crate) home: Home,
    pub(crate) map: CoreMap,
    pub(crate) settings: Settings,
    pub(crate) phase: Phase,
    pub(crate) lateness: Lateness,
    pub(crate) has_late_peer: bool,
    /// The replicated state that every core reads and the Raft core writes.
    pub(crate) tables: Arc<Tables>,
    pub(crate) wheel: Wheel,
    pub(crate) queues: CoreQueues,
    pub(crate) counters: Counters,
}
