//! Serves a leader of release 0.5.0, which decides on service alerts by itself.

use super::observe::observe_services;
use crate::context::Context;
use crate::query::NodeQuery;
use arc_swap::ArcSwapOption;
use nacre_shards::message::result::CallError;
use nacre_timeline::outages::{Outages, Status};
use nacre_types::{Now, ResourceName};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The alerts of the current leader, if that runs release 0.5.0.
pub(crate) type LegacyAlerts = ArcSwapOption<Alerts>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Alerts {
    version: (u64, u64),
    open: Vec<(ResourceName, Alert)>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Alert {
    expected: u32,
    since_ms: u64,
    reported: Status,
}

impl Alerts {
    /// Keeps the next leader from repeating an alert, or omitting its recovery.
    pub(super) fn copy_to(&self, table: &mut Outages, now: Now) {
        let sent = self.open.iter().filter(|(_, it)| it.reported != Status::Up);
        let sent = sent.map(|(service, it)| (service.clone(), it.expected, it.reported));
        table.import_notifications(sent, now);
    }
}

/// Copies the leader's alerts, and counts the subscribers of services that have lost instances.
#[derive(Debug, Serialize, Deserialize)]
pub struct OutageQuery {
    known: Alerts,
    services: Vec<ResourceName>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct OutageReply {
    newer: Option<Alerts>,
    subscribers: Vec<u64>,
}

impl NodeQuery for OutageQuery {
    const NAME: &str = "Outages";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = OutageReply;

    async fn run_locally(&self, cx: &Context) -> Result<OutageReply, CallError> {
        let stored = cx.state::<LegacyAlerts>();
        let newer = stored.load_full().filter(|own| own.version > self.known.version);
        if newer.is_none() {
            stored.store(Some(Arc::new(self.known.clone())));
        }

        let subjects = Vec::from_iter(self.services.iter().map(|it| (it.clone(), false)));
        let observations = observe_services(cx, &subjects).await?;
        let subscribers = observations.iter().map(|it| it.clients.connected.count).collect();
        Ok(OutageReply { newer: newer.as_deref().cloned(), subscribers })
    }
}
