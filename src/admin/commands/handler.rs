//! Handles admin requests on a running node. Runs on the Raft core and queries the other cores
//! through the mesh, in bounded steps. Cores that time out are listed in the response.

use super::display::plural;
use super::wire::{CommandError, CommandResult, MemberChange, Request, ResponseWriter, UserChange};
use super::{audit, backup, events, lists, staleness, status, trace, users, webhooks};
use nacre_api::http_api::identity::on_behalf_of;
use nacre_auth::AuthPolicy;
use nacre_auth::known_passwords::KnownPasswords;
use nacre_control::context::Context;
use nacre_control::health::HealthState;
use nacre_control::node_checks::NodeChecks;
use nacre_control::site_replication::SiteReplication;
use nacre_control::timeline::queries::fetch_page;
use nacre_control::timeline::reader::Reader;
use nacre_messages::admin::Confirmation;
use nacre_messages::health::Check;
use nacre_messages::timeline::TimelineRequest;
use nacre_messages::to_json;
use nacre_node::audit::action::{Action, Object, ServerAction};
use nacre_node::cluster::links::peer_address;
use nacre_node::reactor::core_query::{CoreQuery, MissingCoreError};
use nacre_node::reactor::locks::LockService;
use nacre_node::reactor::node::NodeState;
use nacre_node::reactor::replica::{Replica, ReplicaHandle};
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::expiry::Expiries;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::members::Members;
use nacre_node::telemetry::metrics::{self, Metrics};
use nacre_shards::key::Core;
use nacre_storage::raft::Group;
use nacre_storage::raft::group::AdminError;
use nacre_storage::raft::limits::ADDRESS_BYTES_MAX;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

pub struct StatusSettings {
    pub data: PathBuf,
    pub http: Vec<SocketAddr>,
    pub grpc: Vec<SocketAddr>,
    pub engine: &'static str,
    /// Why io_uring is not used, if the engine setting is "auto".
    pub engine_reason: Option<String>,
    pub max_cluster_version: u16,
    pub auth: Arc<AuthPolicy>,
    pub expiries: Arc<Expiries>,
    pub known_passwords: Arc<KnownPasswords>,
    pub http_connections_max: u64,
    pub reserve_bytes: u64,
}

pub struct AdminContext {
    pub settings: StatusSettings,
    pub checks: NodeChecks,
    pub control: Context,
    pub health: Arc<HealthState>,
    pub readiness: Readiness,
    pub members: Members,
    pub metrics: Arc<Metrics>,
    pub core_metrics: metrics::CoreMetricsHandle,
    pub node: Arc<NodeState>,
    pub shard_client: ShardClient,
    pub replica: Rc<ReplicaHandle>,
    pub locks: Rc<LockService>,
    /// `None` if the Kubernetes sync is disabled.
    pub confirm_deletions: Option<ConfirmDeletionsFn>,
    /// `None` in a build without the feature `sites`.
    pub sites: Option<Arc<dyn SiteReplication>>,
}

/// Resumes the paused deletions of the Kubernetes sync, and returns their number.
pub type ConfirmDeletionsFn = Box<dyn Fn() -> usize>;

/// Counts as an event watcher until it is dropped.
#[derive(Default)]
pub struct WatcherPermit(Rc<()>);

/// Handles admin requests on the Raft core; cheap to clone.
#[derive(Clone)]
pub struct AdminHandler {
    pub context: Rc<AdminContext>,
    pub core_query: CoreQuery,
    /// Counts event watchers: each holds a clone, so the reference count is their number plus one.
    /// The outer `Rc` keeps the clones of the handler out of that count.
    watchers: Rc<WatcherPermit>,
}

impl AdminHandler {
    /// Creates the handler. Must be called on the Raft core.
    ///
    /// # Errors
    /// The open-files limit is reached.
    pub fn new(context: AdminContext) -> std::io::Result<Self> {
        let core_query = CoreQuery::new(context.shard_client.clone(), context.node.cores);
        Ok(Self { context: Rc::new(context), core_query, watchers: Rc::default() })
    }

    pub async fn handle(&self, request: Request, out: &mut impl ResponseWriter) -> CommandResult {
        match request {
            Request::Status => Ok(to_json(&status::collect_status(self).await)),
            Request::Store => Ok(to_json(&status::store_status(&self.raft_group()?.status()))),
            Request::Services(listing) => lists::list_services(self, &listing, out).await,
            Request::Clients(listing) => lists::list_clients(self, &listing, out).await,
            Request::Configs(listing) => {
                let tables = self.context.replica.tables.clone();
                self.raft_group()?;
                lists::list_configs(&tables, Some(self), &listing, out).await
            }
            Request::SubscriberCounts(names) => lists::count_subscribers(self, &names).await,
            Request::ListenerCounts(names) => lists::count_listeners(self, &names).await,
            Request::Users => {
                self.raft_group()?;
                users::list_users(&self.context.replica.tables, out).await
            }
            Request::User(change) => self.change_user(&change, None).await,
            Request::Member(change) => {
                audit::audit_member_change(&change);
                change_members(&self.raft_group()?, &change).await
            }
            Request::UnblockLocks => unblock_locks(&self.context).await,
            Request::ConfirmKubernetesDeletions => confirm_deletions(&self.context),
            Request::Backup => {
                let (group, AdminContext { readiness, settings, .. }) =
                    (self.raft_group()?, &*self.context);
                let stale =
                    staleness::running_node_stale_reason(&group, readiness, &settings.data).await;
                backup::send_backup(&group, stale, out).await
            }
            Request::Trace(target) => trace::trace_subscribers(self, &target, out).await,
            Request::TestWebhooks { number } => {
                let NodeChecks { webhooks, members, expiries, .. } = &self.context.checks;
                webhooks::test(webhooks, members, number, expiries.epoch.unix_ms()).await
            }
            Request::Timeline(request) => read_timeline(&self.context.control, &request).await,
            Request::Events(filter) => events::stream_events(self, &filter, out).await,
        }
    }

    /// Changes a user. A remote request has an `administrator`, who must still be one by then.
    pub async fn change_user(
        &self,
        change: &UserChange,
        administrator: Option<&str>,
    ) -> CommandResult {
        self.raft_group()?;
        let replica = &self.context.replica;
        let put = async |command| replica.execute(on_behalf_of(administrator, command)).await;
        users::apply_change(&replica.tables, put, change).await
    }

    /// Returns the Raft group. Fails until the store is open.
    pub fn raft_group(&self) -> Result<Group<Replica>, CommandError> {
        let starting = || match self.context.members.alerts().get(&Check::Startup) {
            Some(reason) => CommandError::cannot_run(format!("the node is not ready: {reason}")),
            None => CommandError::cannot_run("the node is still replaying its log; retry shortly"),
        };
        self.context.replica.raft_group().ok_or_else(starting)
    }

    /// Returns a permit for one event watcher; `None` if [`events::WATCHERS_MAX`] are in use.
    pub fn acquire_watcher_permit(&self) -> Option<WatcherPermit> {
        let is_free = Rc::strong_count(&self.watchers.0) <= events::WATCHERS_MAX;
        is_free.then(|| WatcherPermit(Rc::clone(&self.watchers.0)))
    }

    pub fn cores(&self) -> impl Iterator<Item = Core> + use<> {
        self.core_query.cores()
    }
}

impl From<MissingCoreError> for CommandError {
    fn from(MissingCoreError(Core(core)): MissingCoreError) -> Self {
        Self::cannot_run(format!("core {core} does not respond"))
    }
}

fn confirmation(done: String) -> CommandResult {
    Ok(to_json(&Confirmation { done, user: None }))
}

async fn read_timeline(cx: &Context, request: &TimelineRequest) -> CommandResult {
    let page = fetch_page(cx, &Reader::administrator(), request).await;
    page.map(|page| to_json(&page)).map_err(|error| CommandError::rejected(error.text))
}

async fn unblock_locks(context: &AdminContext) -> CommandResult {
    nacre_node::audit::describe_change(Action::Server(ServerAction::UnblockLocks), Object::Locks);
    let unblocked = context.locks.unblock().await;
    let was_blocked = unblocked
        .map_err(|error| CommandError::rejected(format!("failed to unblock locks: {error}")))?;
    context.locks.report_blocked_locks(&context.members);
    let done = if was_blocked { "locks are available again" } else { "locks are not blocked" };
    confirmation(done.to_owned())
}

fn confirm_deletions(context: &AdminContext) -> CommandResult {
    let confirm = context
        .confirm_deletions
        .as_ref()
        .ok_or(CommandError::rejected("the Kubernetes sync is disabled"))?;
    match confirm() {
        0 => Err(CommandError::rejected(
            "no service deletion is paused on this node; run this on the leader",
        )),
        count => {
            let services = plural(count, "service");
            confirmation(format!("confirmed the deletion of {services}"))
        }
    }
}

async fn change_members(group: &Group<Replica>, change: &MemberChange) -> CommandResult {
    let failed = |error: AdminError| CommandError::rejected(error.to_string());
    let done = match change {
        MemberChange::Add { address, replaces } if group.has_voter_at(address) => {
            if let Some(other) = replaces.as_ref().filter(|other| *other != address) {
                return Err(CommandError::rejected(format!(
                    "{address} is already a member; to remove {other}, use `nacre cluster remove`"
                )));
            }
            format!("{address} is already a member")
        }
        MemberChange::Add { address, replaces } => {
            if peer_address(address).is_err() || address.len() > ADDRESS_BYTES_MAX {
                return Err(CommandError::rejected(format!(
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
            group.remove_member(address).await.map_err(failed)?;
            format!("{address} was removed; it exits if it is running")
        }
        MemberChange::TransferLeader { address } => {
            group.transfer_leadership(address).await.map_err(failed)?;
            format!("{address} is the leader")
        }
    };
    confirmation(done)
}
