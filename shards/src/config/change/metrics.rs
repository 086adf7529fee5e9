//! The results of a rollout's metric conditions.

#[derive(Debug, Clone, PartialEq)]
pub enum Reading {
    Holds,
    Violated(f64),
    /// The query matches no series of the service, or only idle ones.
    Empty,
    /// The query has failed, for this reason.
    Unknown(String),
}

/// The result of one condition for one service.
#[derive(Debug, Clone)]
pub struct ServiceReading {
    pub condition: u32,
    pub subject: u64,
    pub name: String,
    /// False for the listeners of a config that have no instance.
    pub is_service: bool,
    pub reading: Reading,
}

/// The readings for the selected clients of a stage. Those of stage 0 are for all clients.
#[derive(Debug, Clone)]
pub struct MetricResult {
    pub stage: u32,
    /// When the clients were read for the queries, on the gate's clock.
    pub asked_ms: u64,
    pub readings: Vec<ServiceReading>,
}
