//! Connects a node with the other members of its cluster, on the Raft core.

use crate::settings::ClusterSettings;
use crate::startup::consistency::HaltSignal;
use crate::startup::roster::Roster;
use crate::startup::secret_file::SecretFile;
use bytes::{Buf, Bytes};
use nacre_node::cluster::bootstrap::list_checksum;
use nacre_node::cluster::core_links::setup::IncomingLinkRequest;
use nacre_node::cluster::hello::LocalNode;
use nacre_node::cluster::links::Service;
use nacre_node::cluster::port::{Handler, InboundPeer, PeerPort, ResponseFuture};
use nacre_node::cluster::probe::{ObservationsByAddress, Prober};
use nacre_node::cluster::survey::ClusterSurvey;
use nacre_node::cluster::transfer::LeaderTransferSlot;
use nacre_node::cluster::{CoreLinks, CurrentSecret, Distro, Links};
use nacre_node::reactor::replica::Replica;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::Metrics;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::tick;
use nacre_runtime::process::stop::Stop;
use nacre_shards::config::table::Tables;
use nacre_shards::distro::QUERY_SLOT;
use nacre_shards::distro::assessment::Assessment;
use nacre_shards::key::CoreMap;
use nacre_storage::raft::files::random;
use nacre_storage::raft::group::JoinError;
use nacre_storage::raft::messages::Request;
use nacre_storage::raft::runtime::spawn;
use nacre_storage::raft::store::redb_file::Identity;
use nacre_storage::raft::{Group, GroupStatus, ProposeError, messages};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

const SECRET_RELOAD_INTERVAL: Duration = Duration::from_secs(2);

pub struct ClusterContext {
    pub epoch: Epoch,
    pub stop: Stop,
    pub halt: HaltSignal,
    pub readiness: Readiness,
    pub members: Members,
    pub transfers: LeaderTransferSlot,
    pub metrics: Arc<Metrics>,
    pub tables: Arc<Tables>,
    pub shard_client: ShardClient,
    pub cores: u16,
    pub core_links: CoreLinks,
    pub stop_delay: Duration,
    pub drain_timeout: Duration,
}

/// This node's connections to its peers, and the state of its membership.
pub struct Node {
    pub settings: ClusterSettings,
    pub shared: ClusterContext,
    pub local_node: Rc<LocalNode>,
    pub links: Rc<Links>,
    pub port: Rc<PeerPort>,
    pub prober: Rc<Prober>,
    pub distro: Rc<Distro>,
    /// True once this node is a voter and has caught up.
    pub is_member: Cell<bool>,
    /// Whether this node still serves instances saved by its previous run until clients reconnect.
    pub awaits_clients: Cell<bool>,
    /// The share of the last second in which the busiest core was running.
    pub busy_percent: Cell<u8>,
    pub join_error: RefCell<Option<JoinError>>,
    /// The latest assessment of the cluster, updated by the monitor.
    pub assessment: RefCell<Rc<Assessment>>,
    pub(super) roster: RefCell<Roster>,
    dispatcher: Rc<PeerDispatcher>,
    listeners: Cell<Vec<TcpListener>>,
}

pub type ConsoleHandler = Rc<dyn Fn(Bytes) -> ResponseFuture>;

pub type ScaleHandler = Rc<dyn Fn(Bytes) -> ResponseFuture>;

struct PeerDispatcher {
    group: OnceCell<Group<Replica>>,
    distro: Rc<Distro>,
    console: ConsoleHandler,
    scale: OnceCell<ScaleHandler>,
    /// The ID under which this node has requested to join, until a leader replicates to it.
    tentative_id: Cell<Option<u64>>,
}

/// Whether `request` carries a leader's log or snapshot for the member `node`.
fn is_replication_to(node: u64, mut request: Bytes) -> bool {
    request.try_get_u64_le() == Ok(node)
        && matches!(
            Request::decode(request),
            Ok(Request::Append(_) | Request::SnapshotBegin { .. })
        )
}

impl Handler for PeerDispatcher {
    fn handle(
        &self,
        from: &Rc<InboundPeer>,
        service: Service,
        mut request: Bytes,
    ) -> ResponseFuture {
        if service == Service::Call && request.starts_with(&QUERY_SLOT.to_le_bytes()) {
            return (self.console)(request.split_off(size_of_val(&QUERY_SLOT)));
        }
        if service == Service::Raft
            && self.tentative_id.get().is_some_and(|id| is_replication_to(id, request.clone()))
        {
            self.tentative_id.set(None);
        }

        if let (Service::Scale, Some(scale)) = (service, self.scale.get()) {
            return scale(request);
        }
        let (group, distro, from) = (self.group.get().cloned(), self.distro.clone(), from.clone());
        Box::pin(async move {
            match (service, group, from.hello.identity) {
                (Service::Distro, ..) => {
                    distro.on_message(&from.hello, from.connection, request).await
                }
                (Service::Call, ..) => distro.handle_forwarded_call(&from.hello, request).await,
                (Service::Raft, Some(group), Some(sender))
                    if request.try_get_u64_le() == Ok(group.identity().node) =>
                {
                    group.handle(sender.node, &from.hello.address, request).await
                }
                _ => messages::Response::Rejected(ProposeError::Starting).encode(),
            }
        })
    }

    fn upgrade(&self, from: &InboundPeer, upgrade: IncomingLinkRequest) {
        self.distro.handle_link_request(&from.hello, from.connection, upgrade);
    }

    fn on_disconnect(&self, from: &InboundPeer) {
        self.distro.on_disconnect(&from.hello, from.connection);
    }
}

impl Node {
    pub fn new(
        settings: &ClusterSettings,
        shared: ClusterContext,
        listeners: Vec<TcpListener>,
        console: ConsoleHandler,
    ) -> io::Result<Rc<Self>> {
        let (incarnation, list) = (u64::from_le_bytes(random()?), list_checksum(&settings.members));
        let local_node = Rc::new(LocalNode::new(settings.address.clone(), incarnation, list));
        let secret = CurrentSecret::new(settings.secret.clone());
        let links = Links::new(local_node.clone(), secret.clone());
        let map = CoreMap { cores: shared.cores };
        let retention_ms = settings.unreachable_retention_ms;
        let (shard_client, core_links) = (shared.shard_client.clone(), shared.core_links.clone());
        let distro = Distro::new(shard_client, map, links.clone(), core_links, retention_ms);
        let dispatcher = Rc::new(PeerDispatcher {
            group: OnceCell::new(),
            distro: distro.clone(),
            console,
            tentative_id: Cell::new(None),
            scale: OnceCell::new(),
        });
        let mut secret_file =
            SecretFile::new(settings.secret_file.clone(), secret.clone(), shared.members.clone());
        spawn(async move {
            loop {
                secret_file.reload().await;
                tick(SECRET_RELOAD_INTERVAL).await;
            }
        });
        Ok(Rc::new(Self {
            settings: settings.clone(),
            shared,
            port: PeerPort::new(local_node.clone(), secret, dispatcher.clone()),
            prober: Prober::new(local_node.clone(), links.clone()),
            local_node,
            links,
            distro,
            is_member: Cell::new(false),
            awaits_clients: Cell::new(false),
            busy_percent: Cell::new(0),
            join_error: RefCell::default(),
            assessment: RefCell::default(),
            roster: RefCell::default(),
            dispatcher,
            listeners: Cell::new(listeners),
        }))
    }

    /// Starts accepting peer connections and probing the listed nodes. If `has_data` is true, empty
    /// nodes do not bootstrap a new cluster while this node loads its store.
    pub fn listen(&self, has_data: bool) {
        self.local_node.view.borrow_mut().is_loading = has_data;
        for listener in self.listeners.take() {
            let port = self.port.clone();
            spawn(async move {
                if let Err(error) = port.serve(listener).await {
                    tracing::error!(target: "nacre::boot::cluster", %error, "failed to accept connections of other nodes");
                }
            });
        }
        self.prober.set_targets(self.settings.members.iter().cloned());
    }

    /// Announces or withdraws the identity of a node that has no store yet.
    pub fn set_tentative_identity(&self, identity: Option<Identity>) {
        self.dispatcher.tentative_id.set(identity.map(|it| it.node));
        self.local_node.identity.set(identity);
        self.links.reconnect_all();
    }

    /// Whether this node has a tentative identity to which no leader has replicated yet.
    pub fn awaits_replication(&self) -> bool {
        self.dispatcher.tentative_id.get().is_some()
    }

    pub fn serve_raft(&self, group: &Group<Replica>) {
        self.dispatcher.group.get_or_init(|| group.clone());
    }

    pub fn serve_scaling(&self, handler: ScaleHandler) {
        self.dispatcher.scale.get_or_init(|| handler);
    }

    pub fn assessment(&self) -> Rc<Assessment> {
        self.assessment.borrow().clone()
    }

    pub fn cluster_survey<'a>(
        &'a self,
        status: &'a GroupStatus,
        observations: &'a ObservationsByAddress,
    ) -> ClusterSurvey<'a> {
        ClusterSurvey { status, observations, listed: &self.settings.members }
    }

    pub fn peer_addresses(&self, status: &GroupStatus) -> Vec<String> {
        let addresses: BTreeSet<&String> = status.members.iter().map(|(_, at, _)| at).collect();
        addresses
            .into_iter()
            .filter(|address| **address != self.local_node.address)
            .cloned()
            .collect()
    }
}
