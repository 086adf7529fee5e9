//! Handles admin requests on a running node. Runs on the Raft core and queries the other cores
//! through the mesh, in bounded steps. Cores that time out are listed in the response.

use super::wire::{Answered, MemberChange, Out, Refusal, Request};
use super::{audit, backup, events, lists, staleness, status, trace, users};
use nacre_auth::known_passwords::KnownPasswords;
use nacre_node::cluster::links::peer_address;
use nacre_node::reactor::core_query::CoreQuery;
use nacre_node::reactor::locks::LockService;
use nacre_node::reactor::node::Node;
use nacre_node::reactor::replica::{Durable, Replica};
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::{self, Metrics};
use nacre_shards::key::Core;
use nacre_shards::message::inspection::{Inspection, InspectionReply};
use nacre_storage::raft::Group;
use nacre_storage::raft::group::AdminError;
use nacre_storage::raft::limits::ADDRESS_BYTES_MAX;
use serde_json::json;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

/// Settings that `nacre status` shows.
pub struct Configured {
    pub data: PathBuf,
    pub http: Vec<SocketAddr>,
    pub grpc: Vec<SocketAddr>,
    pub engine: &'static str,
    /// Why it is not io_uring, if the setting is "auto".
    pub engine_why: Option<String>,
    /// Whether clients must authenticate.
    pub has_logins: bool,
    pub known_passwords: Arc<KnownPasswords>,
    /// HTTP connections of all cores.
    pub http_connections_max: u64,
    /// Bytes that stay free on the disk.
    pub reserve_bytes: u64,
}

/// The node components that the admin handler uses.
pub struct Parts {
    pub configured: Configured,
    pub readiness: Readiness,
    /// The nodes of the cluster.
    pub members: Members,
    pub metrics: Arc<Metrics>,
    /// The metrics of the Raft core.
    pub counted: metrics::Core,
    pub node: Arc<Node>,
    pub shard_client: ShardClient,
    pub durable: Rc<Durable>,
    pub locks: Rc<LockService>,
    /// `None` if the Kubernetes sync is disabled.
    pub confirm_deletions: Option<ConfirmDeletions>,
}

/// Resumes the paused deletions of the Kubernetes sync, and returns their number.
pub type ConfirmDeletions = Box<dyn Fn() -> usize>;

/// Handles admin requests on the Raft core; cheap to clone.
#[derive(Clone)]
pub struct AdminHandler {
    pub parts: Rc<Parts>,
    core_query: CoreQuery,
    /// The reference count is the number of event watchers plus one.
    followers: Rc<()>,
}

impl AdminHandler {
    /// Must be called on the Raft core.
    ///
    /// # Errors
    /// The open-files limit.
    pub fn new(parts: Parts) -> std::io::Result<Self> {
        let core_query = CoreQuery::new(parts.shard_client.clone(), parts.node.cores);
        Ok(Self { parts: Rc::new(parts), core_query, followers: Rc::default() })
    }

    /// Handles one request.
    ///
    /// # Errors
    /// The request is rejected, has failed, or cannot be served now.
    pub async fn answer(&self, request: Request, out: &mut impl Out) -> Answered {
        match request {
            Request::Status => Ok(status::of(self).await),
            Request::Store => Ok(status::of_store(&self.group()?.status())),
            Request::Services(listing) => lists::services(self, &listing, out).await,
            Request::Clients(listing) => lists::clients(self, &listing, out).await,
            Request::Configs(listing) => {
                let tables = self.parts.durable.tables.clone();
                self.group()?;
                lists::configs(&tables, Some(self), &listing, out).await
            }
            Request::Users => {
                self.group()?;
                users::list(&self.parts.durable.tables, out).await
            }
            Request::User(change) => {
                self.group()?;
                let durable = &self.parts.durable;
                let put = async |command| durable.put(command).await;
                users::change(&durable.tables, put, &change).await
            }
            Request::Member(change) => {
                audit::describe(&change);
                change_members(&self.group()?, &change).await
            }
            Request::UnblockLocks => unblock_locks(&self.parts).await,
            Request::ConfirmKubernetesDeletions => confirm_deletions(&self.parts),
            Request::Backup => {
                let (group, Parts { readiness, configured, .. }) = (self.group()?, &*self.parts);
                let stale = staleness::of_running(&group, readiness, &configured.data).await;
                backup::write(&group, stale, out).await
            }
            Request::Trace(about) => trace::trace(self, &about, out).await,
            Request::Events(wanted) => events::follow(self, &wanted, out).await,
        }
    }

    /// The Raft group; an error until the log was replayed.
    pub fn group(&self) -> Result<Group<Replica>, Refusal> {
        let starting = || Refusal::unseen("the node is still replaying its log; retry shortly");
        self.parts.durable.group().ok_or_else(starting)
    }

    /// A permit for one event watcher; `None` if there are [`events::WATCHERS_MAX`] already.
    pub fn follower(&self) -> Option<Rc<()>> {
        let is_free = Rc::strong_count(&self.followers) <= events::FOLLOWERS_MAX;
        is_free.then(|| self.followers.clone())
    }

    /// All cores of the node.
    pub fn cores(&self) -> impl Iterator<Item = Core> + use<> {
        self.core_query.cores()
    }

    /// Queries one core; `None` on a timeout.
    pub async fn look(&self, core: Core, look: Inspection) -> Option<InspectionReply> {
        self.core_query.look(core, look).await
    }

    /// Adds up the counters of all cores, in the order of the query. Cores that do not respond are
    /// left out.
    pub async fn sum(&self, len: usize, look: impl Fn() -> Inspection) -> Vec<u64> {
        self.core_query.sum(len, look).await
    }
}

async fn unblock_locks(parts: &Parts) -> Answered {
    nacre_node::audit::describe("locks.unblock", "lock/*".to_owned(), String::new());
    let unblocked = parts.locks.unblock().await;
    let was_blocked =
        unblocked.map_err(|error| Refusal::no(format!("failed to unblock locks: {error}")))?;
    parts.locks.report_blocked(&parts.members);
    let done = if was_blocked { "locks are available again" } else { "locks are not blocked" };
    Ok(json!({ "done": done }))
}

fn confirm_deletions(parts: &Parts) -> Answered {
    let confirm =
        parts.confirm_deletions.as_ref().ok_or(Refusal::no("the Kubernetes sync is disabled"))?;
    match confirm() {
        0 => Err(Refusal::no("no service deletion is paused on this node; run this on the leader")),
        count => {
            let services = super::display::count(count, "service");
            Ok(json!({ "done": format!("confirmed the deletion of {services}") }))
        }
    }
}

/// Adds or removes a member, or transfers leadership.
async fn change_members(group: &Group<Replica>, change: &MemberChange) -> Answered {
    let failed = |error: AdminError| Refusal::no(error.to_string());
    let done = match change {
        MemberChange::Add { address, replaces } if group.has_voter_at(address) => {
            if let Some(other) = replaces.as_ref().filter(|other| *other != address) {
                return Err(Refusal::no(format!(
                    "{address} is already a member; to remove {other}, use `nacre cluster remove`"
                )));
            }
            format!("{address} is already a member")
        }
        MemberChange::Add { address, replaces } => {
            if peer_address(address).is_err() || address.len() > ADDRESS_BYTES_MAX {
                return Err(Refusal::no(format!(
                    "invalid address {address:?}: expected HOST:PORT"
                )));
            }
            group.invite(address, replaces.as_deref()).await.map_err(failed)?;
            let then = replaces
                .as_ref()
                .map(|other| format!("; {other} is removed when the new node has caught up"));
            format!(
                "{address} may join: start it with an empty data directory, \
                 nacre.cluster.bootstrap=never and a member list that contains itself and the \
                 members{}",
                then.unwrap_or_default()
            )
        }
        MemberChange::Remove { address } => {
            group.remove(address).await.map_err(failed)?;
            format!("{address} was removed; it exits if it is running")
        }
        MemberChange::TransferLeader { address } => {
            group.transfer_leadership(address).await.map_err(failed)?;
            format!("{address} is the leader")
        }
    };
    Ok(json!({ "done": done }))
}
