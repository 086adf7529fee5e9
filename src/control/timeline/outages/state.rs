//! This node's copy of the table of outages, and its own evidence.

use crate::context::Context;
use crate::timeline::state::Timeline;
use arc_swap::ArcSwap;
use nacre_messages::timeline::{OpenOutages, OutageUncertainty};
use nacre_node::telemetry::health::ReadinessState;
use nacre_runtime::executor::run_blocking;
use nacre_timeline::outages::evidence::{Evidence, Receipt};
use nacre_timeline::outages::notifier::Shortfalls;
use nacre_timeline::outages::{OUTAGES_MAX, Outages};
use std::sync::Arc;

pub use nacre_timeline::outages::State;

#[derive(Debug, Default)]
pub struct OutageState {
    table: ArcSwap<Outages>,
    evidence: ArcSwap<Evidence>,
    pub(crate) shortfalls: ArcSwap<Shortfalls>,
}

impl OutageState {
    /// The latest table that the leader has sent. Every view of an outage reads this.
    pub fn table(&self) -> Arc<Outages> {
        self.table.load_full()
    }

    pub(crate) fn keep_newer(&self, other: Arc<Outages>) {
        self.table.rcu(|own| Arc::clone(if other.version > own.version { &other } else { own }));
    }

    pub(crate) fn evidence(&self) -> Arc<Evidence> {
        self.evidence.load_full()
    }

    /// Copies the evidence, so do not call it on a core. `edit` may run more than once.
    pub(crate) fn edit_evidence(&self, mut edit: impl FnMut(&mut Evidence)) {
        self.evidence.rcu(|own| {
            let mut copy = Evidence::clone(own);
            edit(&mut copy);
            copy
        });
    }

    /// Forgets the evidence on which the leader has decided.
    pub(crate) async fn confirm(self: Arc<Self>, receipts: Vec<Receipt>) {
        if !receipts.is_empty() && !self.evidence().is_empty() {
            let confirm = move || self.edit_evidence(|it| it.confirm(&receipts));
            run_blocking(confirm).await;
        }
    }
}

/// Returns a function that lists the open outages of the selected services, on any thread. With
/// `merges`, those of one process are one row.
pub fn prepare_list<F: Fn([&str; 3]) -> bool + Send>(
    cx: &Context,
    merges: bool,
    is_selected: F,
) -> impl FnOnce() -> OpenOutages + Send + use<F> {
    let timeline = cx.state::<Timeline>();
    let table = cx.state::<OutageState>().table();
    let unknown = if !timeline.tracks_outages() {
        Some(OutageUncertainty::NotTracked)
    } else if !has_quorum(cx) {
        Some(OutageUncertainty::NoQuorum)
    } else if !has_complete_lists(cx) {
        Some(OutageUncertainty::IncompleteLists)
    } else if table.services.len() >= OUTAGES_MAX {
        Some(OutageUncertainty::LimitReached)
    } else {
        None
    };

    let enabled = timeline.is_enabled();
    let now = cx.epoch.unix_ms();
    move || OpenOutages { enabled, now, rows: table.to_rows(&is_selected, merges), unknown }
}

/// Without a quorum, no outage begins or ends, so the table may be outdated.
pub fn has_quorum(cx: &Context) -> bool {
    cx.members.health().is_none_or(|it| it.has_quorum)
}

pub(crate) fn has_complete_lists(cx: &Context) -> bool {
    matches!(cx.readiness.state(), ReadinessState::Up | ReadinessState::Impaired)
        && cx.members.health().is_none_or(|it| it.has_complete_lists)
}
