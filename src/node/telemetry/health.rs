//! Liveness and readiness of this node, in the formats of Nacos' APIs.

use arc_swap::{ArcSwap, ArcSwapOption};
use nacre_runtime::executor::tick;
use nacre_shards::message::reset::{Destination, Target};
use nacre_shards::message::result::CallError;
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

/// Interval at which subscription streams are closed while the instance lists are incomplete.
const SHED_INTERVAL: Duration = Duration::from_secs(1);

/// Whether this node can serve clients, and if not, why. Shared by all cores; rarely written.
#[derive(Debug, Clone, Default)]
pub struct Readiness(Arc<ReadinessFlags>);

#[derive(Debug, Default)]
struct ReadinessFlags {
    state: AtomicU8,
    /// One bit for each [`Impairment`].
    impairments: AtomicU8,
    /// A node with complete instance lists, to which clients are sent while this one is impaired.
    replacement: ArcSwapOption<Target>,
    stop_targets: ArcSwap<StopTargets>,
    is_isolated: AtomicBool,
    is_stop_announced: AtomicBool,
    stream_redirects: AtomicU64,
}

/// The members that would get this node's clients if it stopped now.
#[derive(Debug, Default)]
pub struct StopTargets {
    pub members: Vec<Target>,
    /// Whether some member was left out because it was not ready at its last probe.
    pub are_incomplete: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum ReadinessState {
    Starting = 0,
    Up = 1,
    Stopping = 2,
    Impaired = 3,
}

/// A reason why a running node must not serve clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Impairment {
    /// The node has not applied entries that the cluster committed several seconds ago.
    Behind = 1,
    /// This node's state hash differs from the one that a quorum reports.
    Diverged = 2,
    /// This node's peers now belong to another cluster.
    Foreign = 4,
    /// The leader's log contradicts entries that this node has applied.
    Forked = 8,
    /// This node's instance lists are incomplete, while another node's are complete.
    IncompleteView = 16,
    /// Another node with this node's identity has served clients, so their data may differ.
    Duplicate = 32,
}

impl Readiness {
    pub fn new() -> Readiness {
        Readiness::default()
    }

    pub fn set_state(&self, state: ReadinessState) {
        self.0.state.store(state as u8, Ordering::Release);
    }

    /// Sets or clears an impairment. The node is not ready while any is set.
    pub fn set_impairment(&self, impairment: Impairment, is_set: bool) {
        match is_set {
            true => self.0.impairments.fetch_or(impairment as u8, Ordering::AcqRel),
            false => self.0.impairments.fetch_and(!(impairment as u8), Ordering::AcqRel),
        };
    }

    pub fn has_impairment(&self, impairment: Impairment) -> bool {
        self.0.impairments.load(Ordering::Acquire) & impairment as u8 != 0
    }

    /// Whether the replicated state may be stale: any impairment other than `IncompleteView`.
    pub fn has_stale_store(&self) -> bool {
        self.0.impairments.load(Ordering::Acquire) & !(Impairment::IncompleteView as u8) != 0
    }

    /// Fails if this node is impaired and a replacement node exists; without one, stale instance
    /// lists are better than none. Every client API that reads services or instances calls this.
    pub fn check_can_serve(&self) -> Result<(), CallError> {
        let is_impaired = self.0.impairments.load(Ordering::Acquire) != 0;
        match is_impaired && self.0.replacement.load().is_some() {
            true => {
                Err(CallError::busy("this node's instance lists are incomplete; use another node"))
            }
            false => Ok(()),
        }
    }

    pub fn set_replacement(&self, to: Option<Target>) {
        self.0.replacement.store(to.map(Arc::new));
    }

    pub fn replacement_node(&self) -> Option<Destination> {
        self.0.replacement.load().as_deref().map(|it| Destination::Members(vec![it.clone()]))
    }

    pub fn set_stop_targets(&self, targets: StopTargets) {
        self.0.stop_targets.store(Arc::new(targets));
    }

    pub fn stop_targets(&self) -> Arc<StopTargets> {
        self.0.stop_targets.load_full()
    }

    /// Ends the xDS streams that are open now, so that their clients try another node.
    pub fn redirect_streams(&self) {
        self.0.stream_redirects.fetch_add(1, Ordering::AcqRel);
    }

    /// A counter that [`Self::redirect_streams`] increments. Streams end when it changes.
    pub fn stream_redirect_count(&self) -> u64 {
        self.0.stream_redirects.load(Ordering::Acquire)
    }

    pub fn set_isolated(&self, is_isolated: bool) {
        self.0.is_isolated.store(is_isolated, Ordering::Release);
    }

    /// Whether this node is serving without a quorum, so that its instance lists may be stale.
    pub fn is_isolated(&self) -> bool {
        self.0.is_isolated.load(Ordering::Acquire)
    }

    /// Calls `shed` periodically while [`Self::check_can_serve`] fails. Never returns.
    pub async fn shed_streams_while_incomplete(self, shed: impl Fn(CallError)) {
        loop {
            tick(SHED_INTERVAL).await;
            if let Err(error) = self.check_can_serve() {
                shed(error);
            }
        }
    }

    /// Makes health checks fail while the node keeps serving, so that load balancers stop sending
    /// it new connections before it closes its ports.
    pub fn announce_stop(&self) {
        self.0.is_stop_announced.store(true, Ordering::Release);
    }

    pub fn is_stop_announced(&self) -> bool {
        self.0.is_stop_announced.load(Ordering::Acquire)
    }

    /// The state that health checks, operators and other nodes see.
    pub fn reported_state(&self) -> ReadinessState {
        if self.is_stop_announced() { ReadinessState::Stopping } else { self.state() }
    }

    /// The state that determines how requests are served.
    pub fn state(&self) -> ReadinessState {
        match self.0.state.load(Ordering::Acquire) {
            0 => ReadinessState::Starting,
            2 => ReadinessState::Stopping,
            _ if self.0.impairments.load(Ordering::Acquire) != 0 => ReadinessState::Impaired,
            _ => ReadinessState::Up,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthProbe {
    /// Succeeds whenever the process responds.
    Liveness,
    Readiness,
}

/// The health response format, which differs by API version (`http-api.md` 4.3, 5, 7.1, 8).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseFormat {
    /// The v1 console format: the plain text `OK`, or HTTP 500 on failure.
    Text,
    /// The v2 console and v3 admin format: a JSON envelope; failure is code 30000, with HTTP 503
    /// during startup and HTTP 200 afterwards.
    Envelope,
    /// The v3 console format: a JSON envelope, with HTTP 500 on failure.
    StrictEnvelope,
    /// Spring Boot Actuator: `UP`, or `DOWN` with HTTP 503.
    Actuator,
}

/// The message that Nacos returns when it is not ready.
const NOT_READY: &str = "naming not in readiness";

pub fn health_response(probe: HealthProbe, shape: ResponseFormat, state: ReadinessState) -> Reply {
    let is_healthy = probe == HealthProbe::Liveness || state == ReadinessState::Up;
    match (shape, is_healthy) {
        (ResponseFormat::Text, true) => reply::text(StatusCode::OK, "OK"),
        (ResponseFormat::Text, false) => reply::text(StatusCode::INTERNAL_SERVER_ERROR, NOT_READY),
        (ResponseFormat::Actuator, true) => reply::json(StatusCode::OK, r#"{"status":"UP"}"#),
        (ResponseFormat::Actuator, false) => {
            reply::json(StatusCode::SERVICE_UNAVAILABLE, r#"{"status":"DOWN"}"#)
        }
        (_, true) => reply::json(StatusCode::OK, r#"{"code":0,"message":"success","data":"ok"}"#),
        (shape, false) => {
            let status = match shape {
                ResponseFormat::StrictEnvelope => StatusCode::INTERNAL_SERVER_ERROR,
                // The gRPC port is still closed, and many probes read only the status.
                _ if state == ReadinessState::Starting => StatusCode::SERVICE_UNAVAILABLE,
                _ => StatusCode::OK,
            };
            let body = format!(r#"{{"code":30000,"message":"{NOT_READY}","data":null}}"#);
            reply::json(status, body)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_response_depends_on_probe_format_and_state() {
        let ok = r#"{"code":0,"message":"success","data":"ok"}"#;
        let no = r#"{"code":30000,"message":"naming not in readiness","data":null}"#;
        for (format, state, status, body) in [
            (ResponseFormat::Text, ReadinessState::Up, 200, "OK"),
            (ResponseFormat::Text, ReadinessState::Starting, 500, NOT_READY),
            (ResponseFormat::Text, ReadinessState::Stopping, 500, NOT_READY),
            (ResponseFormat::Envelope, ReadinessState::Up, 200, ok),
            (ResponseFormat::Envelope, ReadinessState::Starting, 503, no),
            (ResponseFormat::Envelope, ReadinessState::Impaired, 200, no),
            (ResponseFormat::StrictEnvelope, ReadinessState::Up, 200, ok),
            (ResponseFormat::StrictEnvelope, ReadinessState::Stopping, 500, no),
        ] {
            let reply = health_response(HealthProbe::Readiness, format, state);
            assert_eq!(reply.status(), status, "{format:?} {state:?}");
            assert_eq!(reply.body().bytes(), body.as_bytes(), "{format:?} {state:?}");
            let alive = health_response(HealthProbe::Liveness, format, state);
            assert_eq!(alive.status(), 200, "{format:?} {state:?}");
            assert!(
                alive.body().bytes().to_ascii_lowercase().ends_with(b"ok\"}")
                    || alive.body().bytes() == b"OK"
            );
        }
    }

    #[test]
    fn the_actuator_is_down_unless_the_node_is_ready() {
        for state in [ReadinessState::Starting, ReadinessState::Stopping, ReadinessState::Impaired]
        {
            let reply = health_response(HealthProbe::Readiness, ResponseFormat::Actuator, state);
            assert_eq!(reply.status(), 503);
            assert_eq!(reply.body().bytes(), br#"{"status":"DOWN"}"#);
            assert_eq!(
                health_response(HealthProbe::Liveness, ResponseFormat::Actuator, state).status(),
                200
            );
        }
    }

    #[test]
    fn clones_share_the_readiness_state() {
        let readiness = Readiness::new();
        assert_eq!(readiness.state(), ReadinessState::Starting);
        for state in [ReadinessState::Up, ReadinessState::Stopping] {
            readiness.clone().set_state(state);
            assert_eq!(readiness.state(), state);
        }
    }

    #[test]
    fn instance_list_reads_fail_only_if_node_is_impaired_and_another_can_serve() {
        use Impairment::{Behind, Diverged, Foreign, Forked, IncompleteView};
        for impairment in [Behind, Diverged, Foreign, Forked, IncompleteView] {
            let readiness = Readiness::new();
            readiness.set_impairment(impairment, true);
            assert!(readiness.check_can_serve().is_ok(), "no replacement node: {impairment:?}");
            let address = nacre_shards::message::reset::ServerAddr::from_member("127.0.0.1:8848");
            readiness.set_replacement(address.map(Target::from));
            assert!(readiness.check_can_serve().is_err(), "{impairment:?}");
            readiness.set_impairment(impairment, false);
            assert!(readiness.check_can_serve().is_ok(), "{impairment:?}");
        }
    }

    #[test]
    fn a_node_is_ready_only_without_any_impairment() {
        let readiness = Readiness::new();
        readiness.set_impairment(Impairment::Behind, true);
        assert_eq!(readiness.state(), ReadinessState::Starting);
        readiness.set_state(ReadinessState::Up);
        readiness.set_impairment(Impairment::Diverged, true);
        readiness.set_impairment(Impairment::Behind, false);
        assert_eq!(readiness.state(), ReadinessState::Impaired);
        readiness.set_impairment(Impairment::Diverged, false);
        assert_eq!(readiness.state(), ReadinessState::Up);
    }
}
