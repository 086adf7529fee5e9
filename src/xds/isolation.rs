//! Handling of xDS streams while this node is isolated from the quorum.
//!
//! Streams are ended with backoff, so that clients try the other nodes. A reconnecting client may
//! have newer resources than this node, so each is withheld until its service changes here.

use super::XdsServer;
use super::limits::ISOLATION_CHECK_INTERVAL;
use super::session::Session;
use super::watch::{Kind, Watch, WatchEntry};
use nacre_api::typed_api::RpcError;
use nacre_runtime::executor::tick;
use nacre_shards::limits::RECONNECT_GAP_MS;
use nacre_transport::grpc::Status;
use std::rc::Rc;

impl XdsServer {
    /// Runs forever, waking this core's streams when they must be redirected, and when this node
    /// stops being isolated so that withheld resources can be sent.
    pub async fn wake_on_isolation_change(self: Rc<Self>) {
        let mut seen = self.readiness.stream_redirect_count();
        loop {
            tick(ISOLATION_CHECK_INTERVAL).await;
            let redirects = self.readiness.stream_redirect_count();
            let has_ended = !self.is_isolated() && self.was_isolated.take();
            if std::mem::replace(&mut seen, redirects) != redirects || has_ended {
                self.wake_streams();
            }
        }
    }

    /// Whether this node is isolated. Records the fact, so even a brief isolation wakes streams.
    pub(crate) fn is_isolated(&self) -> bool {
        let is_isolated = self.readiness.is_isolated();
        self.was_isolated.update(|was_isolated| was_isolated || is_isolated);
        is_isolated
    }
}

impl Session {
    /// Returns an error if this node cannot serve the stream, so that the client tries another.
    pub fn check_node_available(&self) -> Result<(), RpcError> {
        self.xds.readiness.check_can_serve()?;
        match self.xds.readiness.stream_redirect_count() == self.redirects_at_start {
            true => Ok(()),
            false => {
                Err(RpcError::new(Status::Unavailable, "this node has no quorum; use another node"))
            }
        }
    }

    /// Whether to withhold a resource, as the client's copy from an earlier stream may be newer.
    pub fn should_withhold_resource(&self, watch: &Watch, entry: &WatchEntry) -> bool {
        entry.is_resumed
            && entry.sent.is_none()
            && matches!(watch.kind, Kind::Endpoints | Kind::Routes)
            && self.xds.is_isolated()
            && !self.has_changed_since_reconnect(entry)
    }

    /// Whether an isolated node must withhold a wildcard response, as the client's set may be
    /// newer. ServiceEntries contain endpoints, so they are sent as soon as any service changes.
    pub fn should_withhold_resource_set(&self, watch: &Watch) -> bool {
        watch.is_wildcard
            && self.xds.is_isolated()
            && (watch.kind == Kind::Cluster
                || !watch.entries.values().any(|entry| self.has_changed_since_reconnect(entry)))
    }

    /// Whether the entry's service has changed here since the earliest time at which the client's
    /// previous stream may have ended.
    fn has_changed_since_reconnect(&self, entry: &WatchEntry) -> bool {
        let Some(service) = &entry.service else { return false };
        service.state().is_some_and(|state| {
            // An unknown service gets the current time as its revision when it is first watched.
            // That is not a change.
            let is_unknown = state.is_empty && state.revision() == service.first_seen_ms();
            !is_unknown && state.revision() + RECONNECT_GAP_MS > self.started_unix_ms
        })
    }
}
