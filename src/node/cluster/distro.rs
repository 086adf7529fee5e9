//! Replicates ephemeral instances to and from the other nodes. [`Peers`] decides what to send and
//! how to handle departed nodes; this module performs the I/O.

use super::compression;
use super::core_links::metrics::Direction;
use super::core_links::setup::{self, IncomingLinkRequest};
use super::core_links::{self, CoreLinks, LinkError, Role};
use super::hello::Hello;
use super::limits::{CALL_TIMEOUT, DISTRO_TIMEOUT, LINK_SETUP_TIMEOUT, MEMBER_CHECK_INTERVAL};
use super::links::{Links, Service};
use super::stream::DetachedStream;
use crate::reactor::shard_client::ShardClient;
use bytes::Bytes;
use nacre_runtime::executor::{now, tick, with_timeout};
use nacre_runtime::process::stop::Stop;
use nacre_shards::distro::assessment::{Assessment, Inbound};
use nacre_shards::distro::item::RunId;
use nacre_shards::distro::link::{LinkRequest, SlotRange};
use nacre_shards::distro::peers::{MessageSource, PeerAction, PeerIdentity, Peers, SyncStatus};
use nacre_shards::distro::{ForwardedCall, Request};
use nacre_shards::key::{Core, CoreMap};
use nacre_storage::raft::network::PeerChannel;
use nacre_storage::raft::runtime::{
    LocalOneshotReceiver, LocalOneshotSender, oneshot_channel, spawn,
};
use std::cell::{Cell, RefCell};
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

pub struct Distro {
    shard_client: ShardClient,
    links: Rc<Links>,
    core_links: CoreLinks,
    peers: RefCell<Peers>,
    /// Incoming core link requests that [`Peers`] has not admitted yet, by connection ID.
    upgrades: RefCell<HashMap<u64, IncomingLinkRequest>>,
    /// Reply channels for in-flight messages and calls from other nodes, by request number.
    pending_replies: RefCell<HashMap<u64, LocalOneshotSender<Bytes>>>,
    last_request: Cell<u64>,
    /// The addresses of the peers whose last response announced that they accept compression.
    accepts_compression: RefCell<HashSet<String>>,
    started_at: Instant,
    core: usize,
    sudden_losses: Cell<u64>,
    deferred_losses: Cell<u64>,
}

impl Distro {
    /// An unreachable member's instances are retained for `retention_ms`.
    pub fn new(
        shard_client: ShardClient,
        map: CoreMap,
        links: Rc<Links>,
        core_links: CoreLinks,
        retention_ms: u64,
    ) -> Rc<Self> {
        Rc::new(Self {
            shard_client,
            links,
            core_links,
            upgrades: RefCell::default(),
            peers: RefCell::new(Peers::new(map, 0, retention_ms)),
            pending_replies: RefCell::default(),
            last_request: Cell::new(0),
            accepts_compression: RefCell::default(),
            started_at: now(),
            core: usize::from(map.raft_core().0.0),
            sudden_losses: Cell::new(0),
            deferred_losses: Cell::new(0),
        })
    }

    pub fn start(self: &Rc<Self>, node_id: u64, stop: Stop) {
        self.peers.borrow_mut().start(node_id);
        self.peers.borrow_mut().enable_core_links();
        self.peers.borrow_mut().enable_link_calls();
        self.run_actions();
        let distro = self.clone();
        spawn(async move {
            // An error means that the executor is shutting down, so stop in that case too.
            let _ = stop.wait_for_request(distro.core).await;
            distro.peers.borrow_mut().begin_shutdown();
            distro.run_actions();
        });
        let distro = self.clone();
        spawn(async move {
            loop {
                distro.peers.borrow_mut().tick(distro.now_ms());
                distro.run_actions();
                tick(MEMBER_CHECK_INTERVAL).await;
            }
        });
    }

    pub fn set_peers(self: &Rc<Self>, addresses: &[String]) {
        self.accepts_compression.borrow_mut().retain(|address| addresses.contains(address));
        self.peers.borrow_mut().set_addresses(self.now_ms(), addresses);
        self.run_actions();
    }

    /// The state of replication from a member. `incarnation` comes from its last probe response.
    pub fn inbound_state(&self, node: u64, incarnation: Option<u64>) -> Inbound {
        self.peers.borrow().inbound_replication_state(node, incarnation)
    }

    pub fn set_cluster_assessment(self: &Rc<Self>, assessment: &Assessment) {
        self.peers.borrow_mut().set_assessment(assessment);
        self.run_actions();
    }

    /// See [`Peers::expect_quorum`].
    pub fn expect_quorum(&self) {
        self.peers.borrow_mut().expect_quorum();
    }

    /// How complete the initial sync is after `waited`, or `None` if startup must keep waiting.
    pub fn initial_sync_result(&self, waited: Duration) -> Option<SyncStatus> {
        self.peers.borrow().initial_sync_status(waited.as_millis() as u64)
    }

    pub fn finish_startup(&self, instances: SyncStatus) {
        self.peers.borrow_mut().finish_startup(instances);
    }

    /// Number of services that suddenly lost many instances after a node departed.
    pub fn sudden_loss_count(&self) -> u64 {
        self.sudden_losses.get()
    }

    pub fn deferred_loss_count(&self) -> u64 {
        self.deferred_losses.get()
    }

    /// Per peer, the number of slots that differed at the last comparison; `None` if unreachable.
    pub fn mismatched_slots(&self) -> Vec<(String, Option<usize>)> {
        self.peers.borrow().mismatch_counts()
    }

    /// Whether many clients of a departed node have not reconnected yet.
    pub fn awaits_reconnects(&self) -> bool {
        self.peers.borrow().awaits_reconnecting_clients()
    }

    pub fn peers_with_links_down(&self) -> Vec<String> {
        self.peers.borrow().down_peers()
    }

    /// Handles a peer's message and returns the encoded reply, which lists the slots whose digests
    /// differ. A newer connection always has a higher `connection` ID.
    pub async fn on_message(
        self: &Rc<Self>,
        from: &Hello,
        connection: u64,
        message: Bytes,
    ) -> Bytes {
        let Some(run) = from.run_id() else { return Bytes::new() };
        self.core_links.metrics.count_control_bytes(Direction::Received, message.len());
        let Some(message) = compression::decode_message(message) else { return Bytes::new() };

        let caller = MessageSource { run, address: from.address.clone(), connection };
        let (number, reply) = self.register_request();
        self.peers.borrow_mut().on_message(self.now_ms(), &caller, number, message);
        self.run_actions();
        compression::announce(reply.await.unwrap_or_default())
    }

    /// Handles a peer's core link request.
    pub fn handle_link_request(
        self: &Rc<Self>,
        from: &Hello,
        connection: u64,
        upgrade: IncomingLinkRequest,
    ) {
        let Some((run, slots)) = from.run_id().zip(upgrade.slots()) else {
            let error = LinkError::Protocol("invalid request for a core link");
            return self.core_links.metrics.count_link_failure(&error);
        };
        self.upgrades.borrow_mut().insert(connection, upgrade);
        self.peers.borrow_mut().on_link_request(self.now_ms(), run, connection, slots);
        self.run_actions();
    }

    pub async fn handle_forwarded_call(self: &Rc<Self>, from: &Hello, message: Bytes) -> Bytes {
        let from = from.identity.map_or(0, |identity| identity.node);
        let (number, reply) = self.register_request();
        self.peers.borrow_mut().on_call(from, number, message);
        self.run_actions();
        reply.await.unwrap_or_default()
    }

    pub fn on_disconnect(self: &Rc<Self>, from: &Hello, connection: u64) {
        let Some(run) = from.run_id() else { return };
        self.peers.borrow_mut().on_disconnect(run, connection);
        self.run_actions();
    }

    fn now_ms(&self) -> u64 {
        (now() - self.started_at).as_millis() as u64
    }

    fn register_request(&self) -> (u64, LocalOneshotReceiver<Bytes>) {
        let number = self.last_request.get() + 1;
        self.last_request.set(number);
        let (done, reply) = oneshot_channel();
        self.pending_replies.borrow_mut().insert(number, done);
        (number, reply)
    }

    fn run_actions(self: &Rc<Self>) {
        loop {
            let action = self.peers.borrow_mut().next_action();
            let Some(action) = action else { return };
            let distro = self.clone();
            match action {
                PeerAction::Request { job, core, request } => {
                    spawn(async move { distro.call_core(job, core, request).await });
                }
                PeerAction::Hello { feed, to } => {
                    spawn(async move { distro.send_hello(feed, &to).await });
                }
                PeerAction::Send { feed, to, message } => {
                    spawn(async move { distro.send_message(feed, &to, message).await });
                }
                PeerAction::Call { to, core, call } => {
                    spawn(async move { distro.forward_call(&to, core, &call).await });
                }
                PeerAction::Connect { link, to, run, core, slots } => {
                    spawn(async move { distro.connect_link(link, (&to, run), core, slots).await });
                }
                PeerAction::Admit { connection, core } => {
                    spawn(async move { distro.admit_link(connection, core).await });
                }
                PeerAction::Overflowed { to } => self.report_link_overflow(&to),
                PeerAction::Respond { number, response } => {
                    let sender = self.pending_replies.borrow_mut().remove(&number);
                    // The peer's connection may have closed, so a failed send is ignored.
                    let _ = sender.map(|sender| sender.try_send(response));
                }
                PeerAction::Returning { node, outstanding } => {
                    tracing::info!(
                        target: "nacre::cluster::distro",
                        member = format_args!("{node:016x}"),
                        outstanding,
                        "retaining a departed node's instances while its clients return"
                    );
                }
                PeerAction::Deferred { node, services } => {
                    self.deferred_losses.set(self.deferred_losses.get() + u64::from(services));
                    tracing::warn!(
                        target: "nacre::cluster::distro",
                        member = format_args!("{node:016x}"),
                        services,
                        "retaining a departed node's instances for another 15 s in services that \
                         would exceed nacre.naming.sudden-loss"
                    );
                }
                PeerAction::Dropped { node, services } => self.report_expiry(node, services),
            }
        }
    }

    fn report_link_overflow(&self, member: &str) {
        self.core_links.metrics.count_link_overflow();
        tracing::warn!(
            target: "nacre::cluster::distro",
            member,
            "the queue of a core link is full; reconnecting and repairing its slots"
        );
    }

    fn report_expiry(&self, node: u64, services: u32) {
        self.sudden_losses.set(self.sudden_losses.get() + u64::from(services));
        let member = format!("{node:016x}");
        if services == 0 {
            tracing::info!(
                target: "nacre::cluster::distro",
                member,
                "the instances of a departed node have expired"
            );
        } else {
            tracing::warn!(
                target: "nacre::cluster::distro",
                member,
                services,
                "the instances of a departed node have expired; some services exceeded \
                 nacre.naming.sudden-loss"
            );
        }
    }

    async fn call_core(self: &Rc<Self>, job: u32, core: Core, request: Request) {
        let reply = core_links::call_core(&self.shard_client, core, request).await;
        self.peers.borrow_mut().on_reply(self.now_ms(), job, core, reply);
        self.run_actions();
    }

    async fn connect_link(
        self: &Rc<Self>,
        link: u32,
        (to, run): (&str, RunId),
        core: Core,
        slots: SlotRange,
    ) {
        let stream =
            with_timeout(LINK_SETUP_TIMEOUT, setup::connect(&self.links, to, run, slots)).await;
        let stream = stream.unwrap_or(Err(LinkError::Timeout));
        let is_open = self.hand_link_to_core(core, stream, Role::Sender { link });
        self.peers.borrow_mut().on_link_connected(self.now_ms(), link, is_open);
        self.run_actions();
    }

    async fn admit_link(&self, connection: u64, core: Option<Core>) {
        let upgrade = self.upgrades.borrow_mut().remove(&connection);
        let Some((upgrade, core)) = upgrade.zip(core) else { return };
        if !self.hand_link_to_core(core, upgrade.accept().await, Role::Receiver { connection }) {
            let end = Request::Link(LinkRequest::End { connection });
            core_links::call_core(&self.shard_client, core, end).await;
        }
    }

    /// Hands a peer link's socket to the core that serves it. Returns whether that succeeded.
    fn hand_link_to_core(
        &self,
        core: Core,
        stream: Result<DetachedStream, LinkError>,
        role: Role,
    ) -> bool {
        let passed =
            stream.and_then(|stream| self.core_links.pass_link_to_core(core, stream, role));
        passed.inspect_err(|error| self.core_links.metrics.count_link_failure(error)).is_ok()
    }

    async fn send_hello(self: &Rc<Self>, feed: u32, to: &str) {
        let (channel, service) = (PeerChannel::Changes, Service::Hello);
        let response = self.links.request(to, channel, service, &[], DISTRO_TIMEOUT).await;
        let hello = response.ok().and_then(|bytes| Hello::decode(bytes).ok());
        let identity = hello.and_then(|(hello, _)| {
            Some(PeerIdentity {
                run: hello.run_id()?,
                is_settled: hello.is_settled,
                serves: hello.is_serving,
            })
        });
        self.peers.borrow_mut().on_hello(self.now_ms(), feed, identity);
        self.run_actions();
    }

    async fn send_message(self: &Rc<Self>, feed: u32, to: &str, message: Bytes) {
        let accepts_compression = self.accepts_compression.borrow_mut().remove(to);
        let message = compression::encode_message(message, accepts_compression);

        let (channel, service) = (PeerChannel::Changes, Service::Distro);
        self.core_links.metrics.count_control_bytes(Direction::Sent, message.len());
        let response = self.links.request(to, channel, service, &message, DISTRO_TIMEOUT).await;
        if response.as_deref().is_ok_and(compression::is_announced) {
            self.accepts_compression.borrow_mut().insert(to.to_owned());
        }

        let hello = self.links.last_hello(to, channel);
        let response = response.ok().zip(hello.map(|hello| hello.incarnation));
        self.peers.borrow_mut().on_sent(self.now_ms(), feed, response);
        self.run_actions();
    }

    async fn forward_call(self: &Rc<Self>, to: &str, core: Core, call: &ForwardedCall) {
        let (channel, service) = (PeerChannel::Control, Service::Call);
        let response = self.links.request(to, channel, service, &call.encode(), CALL_TIMEOUT).await;
        self.peers.borrow_mut().on_call_response(core, call.call, response.ok());
        self.run_actions();
    }
}
