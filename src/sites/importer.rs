//! Runs a node's mirrors: one task and one connection for each.

use crate::client::{Connection, OpenSocket, Server};
use crate::error::MirrorError;
use crate::follower::{Follower, WriteOutcome};
use crate::limits::{
    HELD_CONNECTIONS_MAX, MESSAGE_BYTES, PAUSE_FACTOR, POLL_INTERVAL, RECONNECT_DELAY_MAX,
    RELIST_DELAY, SEND_TIMEOUT,
};
use crate::saved::SavedMirrors;
use crate::state::SiteState;
use crate::{checks, peers, wire};
use bytes::Bytes;
use futures_lite::future;
use nacre_control::context::Context;
use nacre_control::mirrors::fetch_mirror_page;
use nacre_messages::reason;
use nacre_messages::reasons::Reason;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::members::Check;
use nacre_node::telemetry::members::{Member, MemberStatus, Members};
use nacre_proto::code::Code;
use nacre_proto::standard::Message;
use nacre_proto::typed::site::{
    ExportedService, ReadConfigsRequest, ReadConfigsResponse, WatchExportsRequest,
    WatchExportsResponse,
};
use nacre_runtime::channels::CoreWaker;
use nacre_runtime::clock::Epoch;
use nacre_runtime::executor::{
    self, Task, run_blocking, sleep, tick, with_timeout, yield_if_slice_ended,
};
use nacre_shards::config::rules::Limits;
use nacre_shards::config::sharing::sites::{Mirror, Site};
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::{CommandReply, CommitError};
use nacre_shards::message::call::Call;
use nacre_shards::message::result::CallResult;
use nacre_shards::time::Now;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The first pause between two connections. It doubles after each round over all servers.
const RECONNECT_DELAY_MIN: Duration = Duration::from_millis(100);

/// Keeps this node's mirrors current. Run it on one core.
pub struct Importer {
    pub state: Arc<SiteState>,
    pub tables: Arc<Tables>,
    pub saved: SavedMirrors,
    pub shard_client: ShardClient,
    pub members: Members,
    /// Reaches the other nodes of this cluster.
    pub control: Context,
    pub is_standalone: bool,
    pub core_wakers: Arc<[Arc<CoreWaker>]>,
    /// The limits of this node's config writes.
    pub limits: Limits,
    pub epoch: Epoch,
}

struct RunningMirror {
    follower: Rc<RefCell<Follower>>,
    site: Arc<Site>,
    /// Cancelled on drop.
    _task: Task<()>,
}

impl Importer {
    /// Starts and stops mirrors as their records change, and reports their states. Never returns.
    pub async fn run(self) {
        let this = Rc::new(self);
        let (tables, state) = (Arc::clone(&this.tables), Arc::clone(&this.state));
        executor::spawn(checks::check_continuously(this.control.clone(), tables, state)).detach();

        let mut running = BTreeMap::new();
        let mut saved_names = None;
        loop {
            tick(POLL_INTERVAL).await;
            let is_ready = this.tables.is_ready();
            let had_mirrors = !running.is_empty();
            this.follow_records(&mut running);
            if had_mirrors || !running.is_empty() {
                this.report(&running);
            }

            let names = Vec::from_iter(running.keys().cloned());
            if is_ready && saved_names.as_ref() != Some(&names) {
                saved_names = Some(names.clone());
                let saved = this.saved.clone();
                executor::spawn(run_blocking(move || saved.retain(&names))).detach();
            }
        }
    }

    fn now(&self) -> Now {
        Now { tick_ms: self.epoch.elapsed_ms(), unix_ms: self.epoch.unix_ms() }
    }

    fn follow_records(self: &Rc<Self>, running: &mut BTreeMap<String, RunningMirror>) {
        let all = Arc::clone(&self.tables.sharing().load().rules.sites);
        let mut earlier = std::mem::take(running);

        for (namespace, mirror) in &all.mirrors {
            let Some(site) = all.sites.get(&mirror.site) else { continue };
            let entry = match earlier.remove(namespace) {
                Some(entry) => self.update(entry, site, mirror),
                None => self.start(self.new_follower(mirror), site),
            };
            running.insert(namespace.clone(), entry);
        }

        for entry in earlier.into_values() {
            self.change(&entry.follower, |follower, _| follower.clear());
        }
    }

    fn new_follower(&self, mirror: &Arc<Mirror>) -> Rc<RefCell<Follower>> {
        let follower = Follower::new(Arc::clone(&self.tables), Arc::clone(mirror), self.now());
        Rc::new(RefCell::new(follower))
    }

    fn update(
        self: &Rc<Self>,
        entry: RunningMirror,
        site: &Arc<Site>,
        new: &Arc<Mirror>,
    ) -> RunningMirror {
        let old = Arc::clone(entry.follower.borrow().mirror());
        if old.description() != new.description() {
            // The mirror was deleted, and its name reused.
            self.change(&entry.follower, |follower, _| follower.clear());
            return self.start(self.new_follower(new), site);
        }

        self.change(&entry.follower, |follower, now| follower.set_mirror(Arc::clone(new), now));
        let is_same = entry.site == *site
            && (&old.cluster_names, old.quota_bytes) == (&new.cluster_names, new.quota_bytes);
        if is_same { entry } else { self.start(Rc::clone(&entry.follower), site) }
    }

    fn start(self: &Rc<Self>, follower: Rc<RefCell<Follower>>, site: &Arc<Site>) -> RunningMirror {
        follower.borrow_mut().end_stream();

        let (this, shared, own_site) = (Rc::clone(self), Rc::clone(&follower), Arc::clone(site));
        let _task = executor::spawn(async move {
            let local = future::zip(this.copy_from_peers(&shared), this.maintain_file(&shared));
            future::zip(local, this.stay_connected(&shared, &own_site)).await;
        });
        RunningMirror { follower, site: Arc::clone(site), _task }
    }

    /// Calls `change`, and wakes the cores if it has replaced copies of services.
    fn change<T>(
        &self,
        follower: &RefCell<Follower>,
        change: impl FnOnce(&mut Follower, Now) -> T,
    ) -> T {
        let mut follower = follower.borrow_mut();
        let result = change(&mut follower, self.now());
        if follower.take_services_changed() {
            self.core_wakers.iter().for_each(|core| core.wake());
        }
        result
    }

    fn report(&self, running: &BTreeMap<String, RunningMirror>) {
        let mut statuses: Vec<_> =
            running.values().map(|it| it.follower.borrow().status(self.now())).collect();
        checks::report_broken_links(&self.tables.sharing().load(), &mut statuses);

        let problems = statuses.iter().filter(|it| it.state != "current");
        let problems =
            problems.map(|it| format!("{} is {}: {}", it.namespace_id, it.state, it.reason));
        let alert = Vec::from_iter(problems).join(". ");
        self.members.set_alert(Check::Mirrors, (!alert.is_empty()).then_some(alert));

        self.state.set_statuses(statuses);
    }

    /// Until the origin has been read, takes the copies of each other node once. While no node has
    /// a complete copy, asks them again.
    async fn copy_from_peers(&self, follower: &RefCell<Follower>) {
        let mut copied = BTreeSet::new();
        let mut positions = BTreeMap::new();
        while !self.is_standalone && follower.borrow().needs_peer_copies() {
            for member in self.members.snapshot().iter() {
                let position = positions.entry(member.node).or_default();
                if member.status == MemberStatus::Up
                    && !copied.contains(&member.node)
                    && self.copy_from_peer(follower, member, position).await.is_some()
                {
                    copied.extend(follower.borrow().is_loaded().then_some(member.node));
                    if !self.tables.is_ready() {
                        let follower = follower.borrow();
                        self.state.record_peer_copy(&follower.mirror().namespace, member.node);
                    }
                }
            }
            tick(POLL_INTERVAL).await;
        }
    }

    /// Returns `None` if the peer must be asked again, from `position`.
    async fn copy_from_peer(
        &self,
        follower: &RefCell<Follower>,
        member: &Member,
        position: &mut [String; 2],
    ) -> Option<()> {
        let namespace = follower.borrow().mirror().namespace.clone();

        while follower.borrow().needs_peer_copies() {
            let after = position.clone();
            let bytes =
                fetch_mirror_page(&self.control, member.clone(), namespace.clone(), after).await?;
            let page = WatchExportsResponse::decode(&*bytes).ok()?;
            let Some(next) = peers::next_position(&page) else {
                if page != peers::unloaded_page() {
                    follower.borrow().finish_loading();
                }
                break;
            };
            *position = next;
            self.state.count_peer_page();

            if let Err(error) = self.change(follower, |it, _| it.add_peer_copies(&page.services)) {
                self.record_error(follower, error.to_reason(&member.address), true);
                break;
            }
        }
        Some(())
    }

    /// Saves the instances, and loads those of the previous run if no other copy arrives.
    async fn maintain_file(&self, follower: &RefCell<Follower>) {
        let mut has_read = false;
        loop {
            tick(POLL_INTERVAL).await;
            let mirror = Arc::clone(follower.borrow().mirror());

            if !has_read && follower.borrow().needs_saved_copies(self.now()) {
                has_read = true;
                if let Err(error) = self.load_file(follower).await {
                    let mirror = &mirror.namespace;
                    self.tables.sharing().set_mirror_unsaved(mirror);
                    tracing::warn!(
                        target: "nacre::sites",
                        %mirror,
                        %error,
                        "failed to load the saved instances of a mirror"
                    );
                }
            }

            let copies = follower.borrow_mut().take_unsaved_copies(self.now());
            let Some(copies) = copies else { continue };
            let saved = self.saved.clone();
            let started_at = executor::now();
            if let Err(error) = run_blocking(move || saved.write(&mirror, &copies)).await {
                follower.borrow_mut().retry_save();
                self.state.count_failed_write();
                let reason =
                    reason!(InstancesNotSaved, "cannot save the instances: {error}", error);
                self.record_error(follower, reason, true);
            }
            sleep((executor::now() - started_at) * PAUSE_FACTOR).await;
        }
    }

    async fn load_file(&self, follower: &RefCell<Follower>) -> io::Result<()> {
        let saved = self.saved.clone();
        let mirror = Arc::clone(follower.borrow().mirror());
        let mut bytes = run_blocking(move || saved.read(&mirror)).await?;

        while !bytes.is_empty() && !follower.borrow().is_loaded() {
            let rest = bytes.len().saturating_sub(MESSAGE_BYTES);
            let mut services = Vec::new();
            while bytes.len() > rest {
                let service = ExportedService::decode_length_delimited(&mut bytes);
                services.push(service.map_err(|error| io::Error::other(error.to_string()))?);
            }

            self.change(follower, |it, _| it.add_peer_copies(&services))
                .map_err(io::Error::other)?;
            yield_if_slice_ended().await;
        }
        follower.borrow().finish_loading();
        Ok(())
    }

    /// Reads from one server after the other. It starts at a random one, to spread the nodes.
    async fn stay_connected(&self, follower: &RefCell<Follower>, site: &Site) {
        let servers = site.servers.iter().cycle().skip(rand::random_range(0..=site.servers.len()));
        let mut failures = 0;
        // A load balancer that picks the node with the fewest connections would pick an unready one
        // again and again. So those connections stay open until another node serves.
        let mut held = Vec::new();

        for address in servers {
            let started_ms = self.epoch.elapsed_ms();
            let (name, error) = match Server::parse(address) {
                Ok(server) => {
                    (server.authority(), self.read_server(follower, site, &server, &mut held).await)
                }
                Err(text) => (site.name.clone(), MirrorError::Unavailable(text)),
            };
            follower.borrow_mut().end_stream();
            self.state.count_mirror_error(&error);
            self.record_error(follower, error.to_reason(&name), failures < site.servers.len());

            let lasted = Duration::from_millis(self.epoch.elapsed_ms() - started_ms);
            failures = if lasted > RELIST_DELAY { 0 } else { failures + 1 };
            let rounds = (failures / site.servers.len()).min(8) as u32;
            if held.len() >= HELD_CONNECTIONS_MAX {
                held.clear();
            }
            sleep(match error {
                MirrorError::NotReady(_) if !held.is_empty() => RECONNECT_DELAY_MIN,
                MirrorError::TooLarge(_) | MirrorError::Protocol(_) if failures > 1 => RELIST_DELAY,
                _ => (RECONNECT_DELAY_MIN * 2_u32.pow(rounds)).min(RECONNECT_DELAY_MAX),
            })
            .await;
        }
    }

    fn record_error(&self, follower: &RefCell<Follower>, error: Reason, may_log: bool) {
        let mut follower = follower.borrow_mut();
        if follower.record_error(error.clone(), self.now()) && may_log {
            let mirror = &follower.mirror().namespace;
            tracing::warn!(target: "nacre::sites", %mirror, %error, "failed to update a mirror");
        }
    }

    /// Follows one server's stream until it fails. Adds the connection to `held` if the node is not
    /// ready, and clears `held` if it is.
    async fn read_server(
        &self,
        follower: &RefCell<Follower>,
        site: &Site,
        server: &Server,
        held: &mut Vec<OpenSocket>,
    ) -> MirrorError {
        let namespace = follower.borrow().mirror().source_namespace.clone();
        let mut socket = None;
        let follow = async |connection: &Connection| {
            socket = Some(Rc::clone(&connection.socket));
            let request =
                WatchExportsRequest { namespace: namespace.clone(), accepts_patches: true };
            let mut stream = connection.open(wire::WATCH_EXPORTS, &request).await?;
            follower.borrow_mut().begin_stream(&server.authority());

            let receive = async {
                loop {
                    let message = connection.next(&mut stream).await?;
                    held.clear();
                    self.change(follower, |follower, now| follower.receive(message, now))?;
                    yield_if_slice_ended().await;
                }
            };
            future::or(receive, self.write_configs(follower, connection, &namespace)).await
        };

        let Err(error) = server.with_connection(site, follow).await;
        held.extend(socket.filter(|_| matches!(error, MirrorError::NotReady(_))));
        error
    }

    fn is_leader(&self) -> bool {
        let members = self.members.snapshot();
        let leads = members.iter().any(|it| it.status == MemberStatus::Local && it.is_leader);
        self.tables.is_ready() && (self.is_standalone || leads)
    }

    /// While this node is the leader, copies the configs that are due.
    async fn write_configs(
        &self,
        follower: &RefCell<Follower>,
        connection: &Connection,
        namespace: &str,
    ) -> Result<Infallible, MirrorError> {
        loop {
            let record = follower.borrow().due_record().filter(|_| self.is_leader());
            if let Some(record) = record {
                // The follower sees the changed record at the next poll.
                self.commit(follower, record).await;
                sleep(2 * POLL_INTERVAL).await;
                continue;
            }

            let mut writes = match self.is_leader() {
                true => follower.borrow().due_writes(self.now()),
                false => Vec::new(),
            };
            if writes.is_empty() {
                tick(POLL_INTERVAL).await;
                continue;
            }

            let names =
                writes.iter().map(|it| wire::name(it.key.name().group, it.key.name().data_id));
            let request =
                ReadConfigsRequest { namespace: namespace.to_owned(), names: names.collect() };
            let response: ReadConfigsResponse =
                connection.call(wire::READ_CONFIGS, &request).await?;
            if response.configs.is_empty() {
                return Err(MirrorError::Protocol("no configs were returned".to_owned()));
            }

            let batch = self.change(follower, |follower, now| {
                let limits = self.limits.with_peers(self.tables.retention());
                follower.build_batch(&mut writes, &response.configs, limits, now)
            });
            if let Some(batch) = batch {
                let outcome = self.commit(follower, batch).await;
                self.change(follower, |follower, now| {
                    follower.finish_batch(&writes, &outcome, now)
                });
            }
        }
    }

    async fn commit(&self, follower: &RefCell<Follower>, batch: Bytes) -> WriteOutcome {
        let result = with_timeout(SEND_TIMEOUT, self.shard_client.call(Call::Propose(batch))).await;
        let (text, is_final) = match result {
            Some(CallResult::Proposed(Ok(CommandReply::Rejected(it)))) => {
                (it.text.into_owned(), it.code != Code::ResourceConflict)
            }
            Some(CallResult::Proposed(Ok(_))) => return WriteOutcome::Done,
            Some(CallResult::Proposed(Err(error))) => {
                let is_temporary = matches!(
                    error,
                    CommitError::Starting
                        | CommitError::Full
                        | CommitError::NoLeader
                        | CommitError::SplitCluster
                        | CommitError::Stopping
                        | CommitError::Unknown
                );
                (error.message().to_owned(), !is_temporary)
            }
            _ => ("the node is busy".to_owned(), false),
        };

        self.state.count_failed_write();
        let reason = reason!(ConfigsNotStored, "cannot store configs: {text}");
        self.record_error(follower, reason.with_argument("error", &text), true);
        if is_final { WriteOutcome::Rejected(text) } else { WriteOutcome::Failed }
    }
}
