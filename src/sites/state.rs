//! The state that the origin's streams and the importer share with the HTTP API and the metrics.

use crate::checks::{self, CheckSummary};
use crate::client::{Connection, Server};
use crate::error::MirrorError;
use crate::limits::{PEER_COPY_TIMEOUT, POLL_INTERVAL, STREAMS_MAX, STREAMS_PER_TOKEN_MAX};
use crate::{peers, wire};
use arc_swap::ArcSwap;
use event_listener::{Event, EventListener};
use futures_lite::future::BoxedLocal;
use nacre_control::site_replication::{Origin, SiteReplication};
use nacre_messages::sites::{ExportReader, MirrorStatus};
use nacre_node::telemetry::members::Check;
use nacre_node::telemetry::members::{MemberStatus, Members};
use nacre_node::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};
use nacre_proto::standard::Message;
use nacre_proto::typed::site::{GetOriginRequest, GetOriginResponse};
use nacre_runtime::executor::{now, sleep};
use nacre_shards::config::sharing::sites::Site;
use nacre_shards::config::table::Tables;
use nacre_transport::grpc::Status;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// One per node.
#[derive(Debug)]
pub struct SiteState {
    statuses: ArcSwap<Vec<MirrorStatus>>,
    pub(crate) checks: ArcSwap<Vec<CheckSummary>>,
    readers: ArcSwap<Vec<Arc<ExportReader>>>,
    /// The mirrors and the nodes whose copies of them this node has taken while it was starting.
    peer_copies: ArcSwap<BTreeSet<(String, u64)>>,
    /// The number of pages that other nodes have sent.
    peer_pages: AtomicU64,
    /// Wakes the origin's streams on all cores.
    changed: Arc<Event>,
    /// By reason: unavailable, denied, limit, protocol, write.
    mirror_errors: [SharedCounter; 5],
    /// By reason: unavailable, denied, limit, slow.
    rejected_calls: [SharedCounter; 4],
}

/// Lists a reader until it is dropped.
pub(crate) struct ReaderRegistration<'a>(&'a SiteState, Arc<ExportReader>);

impl Drop for ReaderRegistration<'_> {
    fn drop(&mut self) {
        self.0.readers.rcu(|all| {
            Vec::from_iter(all.iter().filter(|other| !Arc::ptr_eq(other, &self.1)).cloned())
        });
    }
}

impl SiteState {
    /// Call it once for `tables`, whose changes then wake the origin's streams.
    pub fn new(tables: &Tables) -> Arc<Self> {
        let changed = Arc::new(Event::new());
        let observed = Arc::clone(&changed);
        tables.sharing().set_observer(move || _ = observed.notify(usize::MAX));

        let mirror_errors = ["unavailable", "denied", "limit", "protocol", "write"].map(|reason| {
            let help = "Failed streams and config writes of mirrors, by reason";
            SharedCounter::new("nacre_mirror_errors", help, [("reason", reason)])
        });
        let rejected_calls = ["unavailable", "denied", "limit", "slow"].map(|reason| {
            let help = "Calls of other sites that were rejected or ended, by reason";
            SharedCounter::new("nacre_export_errors", help, [("reason", reason)])
        });

        let (statuses, checks, readers, peer_copies, peer_pages) = Default::default();
        Arc::new(Self {
            statuses,
            checks,
            readers,
            peer_copies,
            peer_pages,
            changed,
            mirror_errors,
            rejected_calls,
        })
    }

    /// Waits until each mirror has the instances of its origin, or those of every reachable member.
    /// Call it after the node has joined its cluster, and before it serves clients.
    pub async fn wait_for_mirrors(&self, tables: &Tables, members: &Members) {
        let mut progress = (0, now());
        while let Some(mirror) = self.first_incomplete_mirror(tables, members) {
            let pages = self.peer_pages.load(Ordering::Relaxed);
            if pages != progress.0 {
                progress = (pages, now());
            } else if now() >= progress.1 + PEER_COPY_TIMEOUT {
                let [unavailable, ..] = &self.mirror_errors;
                unavailable.inc();
                tracing::warn!(target: "nacre::sites", "timed out waiting for the mirrored instances of other members");
                break;
            }

            let reason = format!("waiting for the instances of the mirror {mirror}");
            members.set_alert(Check::Startup, Some(reason));
            sleep(POLL_INTERVAL).await;
        }
        members.set_alert(Check::Startup, None);
    }

    fn first_incomplete_mirror(&self, tables: &Tables, members: &Members) -> Option<String> {
        let (statuses, copies) = (self.statuses.load(), self.peer_copies.load());
        let has_quorum = members.health().is_some_and(|it| it.has_quorum);
        let members = members.snapshot();

        // A running peer counts as down until this node's link to it is open. A quorum proves
        // that there is one.
        let has_peer = has_quorum && members.iter().filter(|it| it.is_voter).count() > 1;
        let is_complete = |mirror: &str| {
            let mut peers = members.iter().filter(|it| it.status == MemberStatus::Up);
            statuses.iter().any(|it| it.namespace_id == mirror && it.age_ms.is_some())
                || peers.all(|peer| copies.contains(&(mirror.to_owned(), peer.node)))
                    && (!has_peer || copies.iter().any(|(copied, _)| copied == mirror))
        };

        tables.sharing().rules().sites.mirrors.keys().find(|it| !is_complete(it)).cloned()
    }

    pub(crate) fn count_peer_page(&self) {
        self.peer_pages.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn record_peer_copy(&self, mirror: &str, node: u64) {
        let added = BTreeSet::from([(mirror.to_owned(), node)]);
        self.peer_copies.rcu(|all| &**all | &added);
    }

    pub(crate) fn listen_for_changes(&self) -> EventListener {
        self.changed.listen()
    }

    pub(crate) fn notify_streams(&self) {
        self.changed.notify(usize::MAX);
    }

    /// Fails if the node, or the reader's token, has too many streams.
    pub(crate) fn add_reader(
        &self,
        reader: ExportReader,
    ) -> Result<ReaderRegistration<'_>, String> {
        let registration = ReaderRegistration(self, Arc::new(reader));
        let added = &registration.1;
        let others = self.readers.rcu(|all| [&all[..], std::slice::from_ref(added)].concat());

        let of_token = others.iter().filter(|other| other.token == added.token).count();
        if of_token >= STREAMS_PER_TOKEN_MAX || others.len() >= STREAMS_MAX {
            return Err(format!(
                "the limit is {STREAMS_PER_TOKEN_MAX} streams per token and {STREAMS_MAX} per node"
            ));
        }
        Ok(registration)
    }

    pub(crate) fn set_statuses(&self, statuses: Vec<MirrorStatus>) {
        let earlier = self.statuses.load();
        for MirrorStatus { namespace_id: mirror, state, reason, .. } in &statuses {
            if earlier.iter().any(|it| it.namespace_id == *mirror && it.state != *state) {
                tracing::info!(target: "nacre::sites", %mirror, %state, %reason, "a mirror's state changed");
            }
        }

        self.statuses.store(Arc::new(statuses));
    }

    pub(crate) fn count_mirror_error(&self, error: &MirrorError) {
        let [unavailable, denied, limit, protocol, _] = &self.mirror_errors;
        match error {
            MirrorError::Unavailable(_) | MirrorError::NotReady(_) => unavailable.inc(),
            MirrorError::Denied(_) => denied.inc(),
            MirrorError::TooLarge(_) => limit.inc(),
            MirrorError::Protocol(_) => protocol.inc(),
        }
    }

    pub(crate) fn count_failed_write(&self) {
        let [.., write] = &self.mirror_errors;
        write.inc();
    }

    pub(crate) fn count_rejected_call(&self, status: Status) {
        let [unavailable, denied, limit, slow] = &self.rejected_calls;
        match status {
            Status::Unavailable => unavailable.inc(),
            Status::ResourceExhausted => limit.inc(),
            Status::DeadlineExceeded => slow.inc(),
            _ => denied.inc(),
        }
    }
}

impl SiteReplication for SiteState {
    fn statuses(&self) -> Arc<Vec<MirrorStatus>> {
        self.statuses.load_full()
    }

    fn readers(&self) -> Vec<ExportReader> {
        self.readers.load().iter().map(|reader| ExportReader::clone(reader)).collect()
    }

    fn read_mirror_page(&self, tables: &Tables, namespace: &str, after: &[String; 2]) -> Vec<u8> {
        match tables.sharing().load().is_mirror_loaded(namespace) {
            true => peers::read_page(tables, namespace, after).encode_to_vec(),
            false => peers::unloaded_page().encode_to_vec(),
        }
    }

    fn probe(
        &self,
        site: Site,
        server: &str,
        own_id: String,
    ) -> BoxedLocal<Result<Origin, String>> {
        let server = Server::parse(server);
        Box::pin(async move {
            let server = server.map_err(|reason| format!("invalid server address: {reason}"))?;
            let request = GetOriginRequest { cluster_id: own_id };
            let ask = async |it: &Connection| it.call(wire::GET_ORIGIN, &request).await;

            let response = server.with_connection(&site, ask).await;
            let GetOriginResponse { cluster_id, role, namespaces } =
                response.map_err(|error| format!("{} (gRPC): {error}", server.authority()))?;
            Ok(Origin { cluster_id, role, namespaces })
        })
    }
}

/// The name, the help text, and the value of a gauge that has one series per mirror.
type MirrorGauge = (&'static str, &'static str, fn(&MirrorStatus) -> Option<u64>);

const MIRROR_GAUGES: [MirrorGauge; 6] = [
    ("nacre_mirror_age_seconds", "Time since a mirror last matched its origin", |it| {
        it.age_ms.map(|age_ms| age_ms / 1_000)
    }),
    ("nacre_mirror_instances", "Instances of a mirror", |it| Some(it.instance_count as u64)),
    ("nacre_mirror_instance_bytes", "What a mirror's instances count against its quota", |it| {
        Some(it.instance_bytes)
    }),
    ("nacre_mirror_configs", "Configs that the origin exports to a mirror", |it| {
        Some(it.config_count as u64)
    }),
    ("nacre_mirror_config_bytes", "Size of the configs that are exported to a mirror", |it| {
        Some(it.config_bytes)
    }),
    ("nacre_mirror_pending_configs", "Config changes that a mirror does not have yet", |it| {
        Some(it.pending_count as u64)
    }),
];

impl MetricSource for SiteState {
    fn counters(&self) -> Vec<&SharedCounter> {
        self.mirror_errors.iter().chain(&self.rejected_calls).collect()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        let statuses = self.statuses.load();
        let labels = |it: &MirrorStatus| vec![("mirror", it.namespace_id.clone())];
        let mut families = Vec::from(MIRROR_GAUGES.map(|(name, help, value)| {
            let series = statuses.iter().filter_map(|it| Some((labels(it), value(it)?))).collect();
            GaugeFamily { name, help, series }
        }));

        let mut series = Vec::new();
        for status in statuses.iter() {
            for state in ["connecting", "current", "stale", "paused", "failing"] {
                let labels = [labels(status), vec![("state", state.to_owned())]].concat();
                series.push((labels, u64::from(status.state == state)));
            }
        }
        let help = "1 for the state that a mirror is in";
        families.push(GaugeFamily { name: "nacre_mirror_state", help, series });

        let mut counts = BTreeMap::<String, u64>::new();
        for reader in self.readers.load().iter() {
            *counts.entry(reader.role.clone()).or_default() += 1;
        }
        let series =
            counts.into_iter().map(|(role, count)| (vec![("role", role)], count)).collect();
        let help = "Open streams to other sites, by the role of their token";
        families.push(GaugeFamily { name: "nacre_export_streams", help, series });

        families.extend(checks::gauges(&self.checks.load()));
        families
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_token_cannot_take_all_streams() {
        let state = SiteState::new(&Tables::default());
        let add = |token: &str| {
            state.add_reader(ExportReader { token: token.to_owned(), ..Default::default() })
        };
        let mut open: Vec<_> = (0..STREAMS_PER_TOKEN_MAX).map(|_| add("a").unwrap()).collect();

        assert!(add("a").is_err() && add("b").is_ok());
        open.pop();
        assert!(add("a").is_ok());
        assert_eq!(state.readers().len(), open.len());
    }
}
