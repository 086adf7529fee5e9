//! Serves `nacre.site.v1` on one core: authenticates readers, and runs their streams.

use crate::limits::{
    BATCH_CONFIGS_MAX, CHECKPOINT_INTERVAL_MS, POLL_INTERVAL, REQUEST_BYTES_MAX, SEND_TIMEOUT,
    UNREADY_MS_MAX,
};
use crate::publisher::{ConfigListing, Grant, OriginNode, Publisher, has_changes};
use crate::state::SiteState;
use crate::wire;
use futures_lite::future;
use nacre_api::typed_api::{RpcError, decode_request};
use nacre_auth::Authenticator;
use nacre_auth::credentials::Credentials;
use nacre_auth::ext_authz::Protocol;
use nacre_auth::token::Claims;
use nacre_messages::sites::ExportReader;
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::task_calls::{CallOutput, ClientHandle, TaskCall, TaskCallHandler};
use nacre_node::telemetry::health::{Readiness, ReadinessState};
use nacre_node::telemetry::members::Members;
use nacre_proto::standard::Message;
use nacre_proto::typed::site::{
    GetOriginRequest, GetOriginResponse, ReadConfigsRequest, ReadConfigsResponse,
    WatchExportsRequest,
};
use nacre_reconcile::ClusterId;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_runtime::executor::{run_tenant_job, sleep, tick, with_timeout, yield_now};
use nacre_shards::auth::api_token::USER_PREFIX;
use nacre_shards::auth::{Action, Denial};
use nacre_shards::config::table::Tables;
use nacre_shards::message::result::CallError;
use nacre_transport::grpc::{CallKind, Method, Status};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The id of the first method. It follows those of the typed API and of xDS.
pub const FIRST_METHOD_ID: u8 = nacre_api::typed_api::FIRST_METHOD_ID + 64;

const METHODS: [(&str, CallKind); 3] = [
    (wire::GET_ORIGIN, CallKind::Unary),
    (wire::WATCH_EXPORTS, CallKind::Bidi),
    (wire::READ_CONFIGS, CallKind::Unary),
];

/// After work that took at least this long, a stream pauses for as long. It then uses at most half
/// of its core, however often a large service changes.
const PACED_WORK: Duration = Duration::from_millis(2);

type RpcResult<T> = Result<T, RpcError>;

/// The origin's side of `nacre.site.v1`. Add one to the task calls of each core.
pub struct OriginService {
    pub state: Arc<SiteState>,
    pub tables: Arc<Tables>,
    pub authenticator: Authenticator,
    pub readiness: Readiness,
    pub members: Members,
    /// `None` on a standalone node.
    pub read_barrier: Option<ReadBarrier>,
    pub reregistration: ReregistrationPeriod,
    pub cluster_id: Arc<OnceLock<ClusterId>>,
    pub epoch: Epoch,
}

impl TaskCallHandler for OriginService {
    fn method(&self, path: &[u8]) -> Option<Method> {
        let at = METHODS.iter().position(|(other, _)| other.as_bytes() == path)?;
        Some(Method { id: FIRST_METHOD_ID + at as u8, kind: METHODS[at].1 })
    }

    fn handle(self: Rc<Self>, call: TaskCall) -> Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(async move {
            let result = match METHODS[usize::from(call.method.id - FIRST_METHOD_ID)].0 {
                _ if call.message.len() > REQUEST_BYTES_MAX => {
                    let text = format!("the request exceeds {REQUEST_BYTES_MAX} bytes");
                    Err(RpcError::new(Status::ResourceExhausted, text))
                }
                wire::GET_ORIGIN => self.get_origin(&call),
                wire::WATCH_EXPORTS => self.watch_exports(&call).await,
                _ => self.read_configs(&call).await,
            };

            call.client.end(match result {
                Ok(message) => CallOutput::Reply(message.into()),
                Err(RpcError { status, text, details }) => {
                    self.state.count_rejected_call(status);
                    CallOutput::Fail { status, text, details }
                }
            });
        })
    }
}

fn too_large(text: String) -> RpcError {
    RpcError::new(Status::ResourceExhausted, text)
}

impl OriginService {
    fn cluster_id(&self) -> RpcResult<String> {
        let id = self.cluster_id.get().filter(|_| self.tables.is_ready());
        id.map(ClusterId::to_string).ok_or_else(|| Denial::Starting.into())
    }

    /// Whether a service or config that this node lacks does not exist.
    fn is_authoritative(&self) -> bool {
        let health = self.members.health();
        let is_connected = health.is_some_and(|it| it.has_quorum && it.has_complete_lists);
        self.readiness.state() == ReadinessState::Up
            && (is_connected || self.read_barrier.is_none())
    }

    fn not_ready() -> RpcError {
        RpcError::new(Status::Unavailable, "the node is not ready, or has no quorum")
    }

    /// Returns the claims and the role of the call's API token, if it is valid now.
    fn authenticate(&self, call: &TaskCall) -> RpcResult<(Claims, String)> {
        let mut credentials = Credentials::default();
        call.metadata.iter().for_each(|(name, value)| credentials.add(name, value));

        let identities = self.tables.identities().load();
        let now_s = self.epoch.unix_ms() / 1_000;
        let claims = Claims::from_api_token(credentials.token().unwrap_or(""), &identities, now_s);
        let claims = claims.map_err(|denial| {
            let text = match denial {
                Denial::Expired => "it has expired",
                _ => "it was revoked, is mistyped, or is not an API token of this cluster",
            };
            RpcError::new(Status::Unauthenticated, text)
        })?;

        let token = identities.api_token(&claims.user.name).ok_or(Denial::InvalidToken)?;
        Ok((claims, token.role.clone()))
    }

    /// Authorizes a call on a namespace, and waits until this node has every committed write.
    async fn open_namespace(&self, call: &TaskCall, namespace: String) -> RpcResult<Grant> {
        if !self.is_authoritative() {
            return Err(Self::not_ready());
        }

        let (claims, role) = self.authenticate(call)?;
        let from = (call.peer, Protocol::Grpc);
        let access = self.authenticator.namespace_access(Some(&claims), from, &[Action::Read]);
        if !access.await?.may_read_in(&namespace) {
            return Err(Denial::PolicyDenied.into());
        }

        if let Some(barrier) = &self.read_barrier {
            barrier.wait().await.map_err(CallError::from)?;
        }
        Ok(Grant { namespace, role })
    }

    fn get_origin(&self, call: &TaskCall) -> RpcResult<Vec<u8>> {
        let request: GetOriginRequest = decode_request(&call.message)?;
        let cluster_id = self.cluster_id()?;
        if request.cluster_id == cluster_id {
            let text = "the address belongs to this cluster: expected another site";
            return Err(RpcError::new(Status::FailedPrecondition, text));
        }

        let (_, role) = self.authenticate(call)?;
        let rules = self.tables.sharing().rules();
        let exports = rules.exports().filter(|it| it.roles().any(|other| other == role));
        let namespaces: BTreeSet<_> = exports.map(|it| it.header.namespace.clone()).collect();

        let namespaces = namespaces.into_iter().collect();
        Ok(GetOriginResponse { cluster_id, role, namespaces }.encode_to_vec())
    }

    async fn read_configs(&self, call: &TaskCall) -> RpcResult<Vec<u8>> {
        self.authenticate(call)?;
        let ReadConfigsRequest { namespace, names } = decode_request(&call.message)?;
        if names.len() > BATCH_CONFIGS_MAX {
            return Err(too_large(format!("the limit is {BATCH_CONFIGS_MAX} names")));
        }

        let grant = self.open_namespace(call, namespace).await?;
        call.client.wait_for_capacity().await;
        Ok(ReadConfigsResponse { configs: grant.read_configs(&self.tables, &names) }
            .encode_to_vec())
    }

    /// Runs a stream until it fails, or the reader ends it.
    async fn watch_exports(&self, call: &TaskCall) -> RpcResult<Vec<u8>> {
        let request: WatchExportsRequest = decode_request(&call.message)?;
        let grant = self.open_namespace(call, request.namespace).await?;

        let (claims, _) = self.authenticate(call)?;
        let reader = ExportReader {
            namespace_id: grant.namespace.chars().take(128).collect(),
            role: grant.role.clone(),
            token: claims.user.name.trim_start_matches(USER_PREFIX).to_owned(),
            address: call.peer.to_canonical().to_string(),
            node: String::new(),
            since_time: self.epoch.unix_ms(),
        };
        let _registration = self.state.add_reader(reader).map_err(too_large)?;

        let listed = self.config_state(&grant);
        let listing = self.list_configs(&grant).await?;
        let publisher = Publisher::new(grant.clone(), Arc::default(), listing);
        let publisher = publisher.with_patches(request.accepts_patches);
        let stream = Stream { service: self, call, next_listing: RefCell::new(None) };
        future::or(stream.send_changes(publisher), stream.follow_configs(&grant, listed)).await
    }

    /// A value that changes when the namespace's exported configs may have.
    fn config_state(&self, grant: &Grant) -> [u64; 2] {
        let rules_epoch = self.tables.sharing().load().rules.epoch();
        [self.tables.local().config_revisions().get(&grant.namespace), rules_epoch]
    }

    async fn list_configs(&self, grant: &Grant) -> RpcResult<ConfigListing> {
        let (grant, tables) = (grant.clone(), Arc::clone(&self.tables));
        run_tenant_job(move || grant.list_configs(&tables)).await.map_err(too_large)
    }
}

struct Stream<'a> {
    service: &'a OriginService,
    call: &'a TaskCall,
    /// The latest listing of configs, until the publisher takes it.
    next_listing: RefCell<Option<ConfigListing>>,
}

impl Stream<'_> {
    async fn follow_configs(&self, grant: &Grant, mut listed: [u64; 2]) -> RpcResult<Vec<u8>> {
        loop {
            tick(POLL_INTERVAL).await;
            let current = self.service.config_state(grant);
            if std::mem::replace(&mut listed, current) != current {
                let listing = self.service.list_configs(grant).await?;
                self.next_listing.replace(Some(listing));
                self.service.state.notify_streams();
            }
        }
    }

    async fn send_changes(&self, mut publisher: Publisher) -> RpcResult<Vec<u8>> {
        let OriginService { state, tables, epoch, .. } = self.service;
        let mut checkpoint_due_ms = 0;
        loop {
            self.wait_until_authoritative().await?;
            let changed = state.listen_for_changes();
            publisher.set_sharing(tables.sharing().load_full());
            if let Some(listing) = self.next_listing.take() {
                publisher.set_configs(listing);
            }

            if self.send_round(&mut publisher, epoch.elapsed_ms() >= checkpoint_due_ms).await? {
                checkpoint_due_ms = epoch.elapsed_ms() + CHECKPOINT_INTERVAL_MS;
            }

            let idle = Duration::from_millis(checkpoint_due_ms.saturating_sub(epoch.elapsed_ms()));
            future::or(changed, sleep(idle)).await;
        }
    }

    /// Sends what is outdated, up to a checkpoint. Returns false if there was nothing to send.
    async fn send_round(&self, publisher: &mut Publisher, mut is_due: bool) -> RpcResult<bool> {
        let OriginService { tables, epoch, reregistration, .. } = self.service;
        let cluster_id = self.service.cluster_id()?;
        loop {
            within_send_timeout(self.call.client.wait_for_capacity()).await?;
            self.wait_until_authoritative().await?;
            self.service.authenticate(self.call)?;
            if publisher.rules_epoch() != tables.sharing().load().rules.epoch() {
                publisher.set_sharing(tables.sharing().load_full());
            }

            let started_us = epoch.elapsed_us();
            let is_settling = !reregistration.is_over();
            let node =
                OriginNode { cluster_id: &cluster_id, is_settling, unix_ms: epoch.unix_ms() };
            let message = publisher.next_message(node).map_err(too_large)?;
            let work = Duration::from_micros(epoch.elapsed_us() - started_us);

            let is_last = message.checkpoint.is_some();
            if has_changes(&message) || is_last && is_due {
                is_due = true;
                send(&self.call.client, &message).await?;
            }

            match work >= PACED_WORK {
                true => sleep(work).await,
                false => yield_now().await,
            }
            if is_last {
                return Ok(is_due);
            }
        }
    }

    async fn wait_until_authoritative(&self) -> RpcResult<()> {
        let OriginService { readiness, epoch, .. } = self.service;
        let deadline_ms = epoch.elapsed_ms() + UNREADY_MS_MAX;
        while !self.service.is_authoritative() {
            if readiness.state() != ReadinessState::Up || epoch.elapsed_ms() >= deadline_ms {
                return Err(OriginService::not_ready());
            }
            tick(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

async fn send(client: &ClientHandle, message: &impl Message) -> RpcResult<()> {
    within_send_timeout(client.push(message.encode_to_vec())).await
}

async fn within_send_timeout(sending: impl Future<Output = ()>) -> RpcResult<()> {
    let timed_out = || RpcError::new(Status::DeadlineExceeded, "the reader is too slow");
    with_timeout(SEND_TIMEOUT, sending).await.ok_or_else(timed_out)
}
