//! Connects a node with the other members of its cluster, on the Raft core.

use crate::boot::keeper::Keeper;
use crate::boot::remembered::REDO;
use crate::boot::secret_file::SecretFile;
use crate::boot::settings::ClusterSettings;
use crate::cluster::hello::Me;
use crate::cluster::links::Service;
use crate::cluster::port::{Handler, Handling, Port, Visit};
use crate::cluster::{CurrentSecret, Distro, Links, found, founding};
use crate::executor::{now, sleep};
use crate::process::stop::{Phase, Stop};
use crate::raft::files::random;
use crate::raft::group::{self, Beginning, JoinError};
use crate::raft::network::Transport;
use crate::raft::runtime::spawn;
use crate::raft::{Fault, Group, ProposeError, messages};
use crate::reactor::replica::{Durable, Replica};
use crate::reactor::shard_client::ShardClient;
use crate::telemetry::members::Members;
use crate::telemetry::metrics::Metrics;
use bytes::{Buf, Bytes};
use futures_lite::future;
use nacre_shards::distro::QUESTION;
use nacre_shards::distro::peers::Instances;
use nacre_shards::key::Map;
use nacre_shards::limits::TAKE_OVER_MS;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How long a start waits until this node has applied what the others have committed. Then it
/// serves what it knows.
const CATCH_UP: Duration = Duration::from_secs(10);

/// Interval of looking whether this node knows the instances that other nodes know.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// What a node is told that its cluster has removed.
pub const REMOVED: &str = "this node was removed from its cluster; start it with an empty data \
                       directory to let it join as a new member";

/// Interval of trying to join the group.
const JOIN_EVERY: Duration = Duration::from_millis(250);

/// After this many failed attempts the reason is logged.
const JOINS_PER_WARNING: u32 = 40;

/// This node's connections to the others.
pub struct Cluster {
    settings: ClusterSettings,
    me: Rc<Me>,
    links: Rc<Links>,
    port: Rc<Port>,
    distro: Rc<Distro>,
    listeners: Cell<Vec<TcpListener>>,
    stop: Stop,
    /// What this node knows about the others, for all cores.
    members: Members,
    metrics: Arc<Metrics>,
    shard_client: ShardClient,
    cores: u16,
    secret: CurrentSecret,
}

/// Answers questions of other members' consoles.
pub type Answering = Rc<dyn Fn(Bytes) -> Handling>;

/// Passes requests of other members to the parts of this node.
struct Parts {
    durable: Rc<Durable>,
    distro: Rc<Distro>,
    console: Answering,
}

impl Handler for Parts {
    fn handle(&self, from: &Rc<Visit>, service: Service, mut request: Bytes) -> Handling {
        if service == Service::Call && request.starts_with(&QUESTION.to_le_bytes()) {
            return (self.console)(request.split_off(size_of_val(&QUESTION)));
        }
        let (group, distro, from) = (self.durable.group(), self.distro.clone(), from.clone());
        Box::pin(async move {
            match (service, group, from.hello.identity) {
                (Service::Distro, ..) => distro.take(&from.hello, from.connection, request).await,
                (Service::Call, ..) => distro.carry(request).await,
                (Service::Raft, Some(group), Some(of))
                    if request.try_get_u64_le() == Ok(group.identity().node) =>
                {
                    group.handle(of.node, request).await
                }
                _ => messages::Response::Refused(ProposeError::Starting).encode(),
            }
        })
    }

    fn left(&self, from: &Visit) {
        self.distro.left(&from.hello, from.connection);
    }
}

impl Cluster {
    /// # Errors
    /// The system has no random numbers.
    pub fn new(
        settings: &ClusterSettings,
        durable: &Rc<Durable>,
        (shard_client, cores): (ShardClient, u16),
        (listeners, console): (Vec<TcpListener>, Answering),
        (stop, members, metrics): (Stop, Members, Arc<Metrics>),
    ) -> io::Result<Self> {
        let me = Rc::new(Me {
            address: settings.address.clone(),
            life: u64::from_le_bytes(random()?),
            list: founding::checksum(&settings.members.join(",")),
            identity: Cell::new(None),
            founders: RefCell::default(),
            clients: Cell::new(0),
            serves: Cell::new(false),
            cluster_version: Cell::new(1),
            settles: now() + REDO,
        });
        let secret = CurrentSecret::new(settings.secret.clone());
        let links = Links::new(me.clone(), secret.clone());
        let distro = Distro::new(shard_client.clone(), Map { cores }, links.clone());
        let parts = Parts { durable: durable.clone(), distro: distro.clone(), console };
        let port = Port::new(me.clone(), secret.clone(), Rc::new(parts));
        Ok(Self {
            settings: settings.clone(),
            links,
            me,
            port,
            distro,
            listeners: Cell::new(listeners),
            stop,
            members,
            metrics,
            shard_client,
            cores,
            secret,
        })
    }

    pub fn transport(&self) -> Rc<dyn Transport> {
        self.links.clone()
    }

    /// Finds or founds the group of a node without data. Answers the questions of others meanwhile.
    /// `None` if the node was stopped before that.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub async fn found(&self) -> io::Result<Option<Beginning>> {
        self.listen();
        let found = found(&self.me, &self.links, &self.settings.members);
        let found = future::or(async { Some(found.await) }, self.stopped()).await;
        self.links.renew();
        found.transpose()
    }

    async fn stopped<T>(&self) -> Option<T> {
        while self.stop.phase() == Phase::Running {
            sleep(JOIN_EVERY).await;
        }
        None
    }

    /// Takes part in the group that was opened, and catches up with it. `None` if the node was
    /// stopped before that.
    ///
    /// # Errors
    /// The other members have removed this one.
    pub async fn take_part(&self, group: &Group<Replica>) -> Result<Option<Instances>, Fault> {
        let taken = async { Some(self.catch_up(group).await) };
        future::or(taken, self.stopped()).await.transpose()
    }

    async fn catch_up(&self, group: &Group<Replica>) -> Result<Instances, Fault> {
        self.me.identity.set(Some(group.identity()));
        self.listen();
        let mut tries = 0;
        loop {
            let is_member = group.standing() == group::Standing::Member;
            match group.join(&self.ids_of_others(group).await).await {
                Ok(()) if is_member => break,
                Ok(()) => {}
                Err(JoinError::Removed) => return Err(Fault::Refused(REMOVED.to_owned())),
                // The others may start later; the keeper asks again.
                Err(JoinError::NotYet(_)) if is_member => break,
                Err(JoinError::NotYet(why)) => {
                    tries += 1;
                    if tries % JOINS_PER_WARNING == 0 {
                        tracing::warn!("not a member yet: {why}");
                    }
                }
            }
            sleep(JOIN_EVERY).await;
        }
        group.note_joined();
        if !group.catch_up(CATCH_UP).await {
            tracing::warn!("no majority of the members answers: writes are refused until it does");
        }
        self.distro.start(group.identity().node, self.stop.clone());
        let others = self.others(group);
        self.warn_of_strangers(&others);
        self.distro.send_to(&others);
        let keeper = Keeper {
            me: self.me.clone(),
            links: self.links.clone(),
            distro: self.distro.clone(),
            port: self.port.clone(),
            group: group.clone(),
            members: self.members.clone(),
            metrics: self.metrics.clone(),
            shard_client: self.shard_client.clone(),
            cores: self.cores,
            balances: self.settings.balances,
            secret: SecretFile::new(self.settings.secret_file.clone(), self.secret.clone()),
            stop: self.stop.clone(),
            silent: BTreeSet::new(),
        };
        spawn(keeper.keep());
        Ok(self.take_over().await)
    }

    /// Who adds a line to a list of members expects that it does something.
    fn warn_of_strangers(&self, others: &[String]) {
        let is_stranger = |of: &&String| **of != self.me.address && !others.contains(of);
        for address in self.settings.members.iter().filter(is_stranger) {
            tracing::warn!(
                "{address} is listed but no member; lists only count at a node's first start: run \
                 `nacre cluster add {address}`"
            );
        }
    }

    /// Waits until this node knows the instances that the others know. Clients that connect before
    /// would be told too few.
    async fn take_over(&self) -> Instances {
        let began = now();
        let instances = loop {
            if let Some(instances) = self.distro.taken_over(now() - began) {
                break instances;
            }
            sleep(LOOK_EVERY).await;
        };
        if now() >= began + Duration::from_millis(TAKE_OVER_MS) {
            tracing::warn!("not all members have sent the instances of their clients in time");
        }
        self.distro.serve();
        self.me.serves.set(true);
        instances
    }

    /// Starts to accept connections of other nodes.
    fn listen(&self) {
        for listener in self.listeners.take() {
            let port = self.port.clone();
            spawn(async move {
                if let Err(error) = port.serve(listener).await {
                    tracing::error!("other nodes cannot connect: {error}");
                }
            });
        }
    }

    /// The addresses of the group's other members.
    fn others(&self, group: &Group<Replica>) -> Vec<String> {
        let members = group.status().members.into_iter().map(|(_, address, _)| address);
        members.filter(|address| *address != self.me.address).collect()
    }

    /// The ids and addresses of the other members that answer. Listed ones too: this node may not
    /// know the group's members yet, or no longer.
    async fn ids_of_others(&self, group: &Group<Replica>) -> Vec<(u64, String)> {
        let mut addresses = self.others(group);
        addresses.extend(self.settings.members.iter().cloned());
        addresses.sort_unstable();
        addresses.dedup();
        let mut found = Vec::new();
        for address in addresses.iter().filter(|of| **of != self.me.address) {
            let hello = self.links.ask_hello(address).await;
            found.extend(hello.and_then(|of| Some((of.identity?.node, of.address))));
        }
        found
    }
}
