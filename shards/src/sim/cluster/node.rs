//! One incarnation of a simulated node: its cores, their queues, and its side of the links.

use crate::distro::assessment::Assessment;
use crate::distro::item::{Items, RunId};
use crate::distro::peers::Peers;
use crate::distro::sweep::{Sweep, SweepReport};
use crate::distro::{Reply, Request};
use crate::key::{Core, CoreMap, PeerId};
use crate::limits::UNREACHABLE_RETENTION_MS;
use crate::message::call::Call;
use crate::message::effect::{Effect, Effects};
use crate::message::reset::{Destination, Redirect, RedirectScope};
use crate::settings::{PlantedBug, Settings};
use crate::shard::{DrainLimits, Shard};
use crate::sim::cluster::core_links::Connection;
use crate::sim::net::{CoreMessage, ShardAddr, SimulatedQueues};
use crate::sim::random::Random;
use crate::sim::server::{Input, SimulatedCore};
use crate::sim::world::EPOCH_MS;
use crate::time::{Lag, Lateness, Now};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

const TURN_INPUTS: usize = 16;

const TURN_PUSHES: usize = 64;

const QUEUE_MS_MAX: u64 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodePhase {
    Loading,
    Syncing {
        since_ms: u64,
    },
    /// The node drops the instances of its last run.
    Clearing,
    Serving,
    Stopping,
}

#[derive(Debug)]
pub enum RequestSender {
    /// A job started by [`Peers`], which manages the node's Distro peers.
    Job {
        job: u32,
        core: Core,
        request: Request,
    },
    Link {
        connection: Connection,
        core: Core,
        request: Request,
    },
    /// A task that loads, saves or purges the node's `instances` file.
    FileTask {
        core: Core,
        request: Request,
    },
    /// An HTTP client's index, and the sequence number of its call.
    HttpClient(usize, u64),
    /// The task that redirects a core's clients to other nodes.
    Redirect,
}

/// The core requests that load, save or purge the contents of the `instances` file.
#[derive(Debug, Default)]
pub struct InstancesFileTask {
    pub steps: VecDeque<(Core, Request)>,
    /// The pages of publications that were read from the cores for the `instances` file.
    pub pages: Vec<Items>,
    pub writes: bool,
    /// The request that continues with each page, and the sum of the replies to a sweep.
    request: Option<Request>,
    report: SweepReport,
}

pub struct Node {
    pub run: RunId,
    started_ms: u64,
    pub ahead_ms: u64,
    pub map: CoreMap,
    pub servers: Vec<SimulatedCore>,
    net: SimulatedQueues,
    pub peers: Peers,
    pub assessment: Assessment,
    pub uses_core_links: bool,
    /// How long the input of this node currently waits in the queue of its host.
    pub backlog_ms: u64,
    pub phase: NodePhase,
    /// While instances of the node's last run may be listed, their number at the last sweep.
    pub last_run: Option<u32>,
    pub serving_since_ms: u64,
    pub requesters: BTreeMap<u32, RequestSender>,
    last_ticket: u32,
    pub file_task: Option<InstancesFileTask>,
    pub wakeups: Vec<(Core, u64)>,
}

impl Node {
    /// Creates a node whose last run may have served service revisions up to `revision`.
    pub fn new(
        run: RunId,
        cores: u16,
        began_ms: u64,
        ahead_ms: u64,
        revision: u64,
        planted: Option<PlantedBug>,
    ) -> Self {
        let map = CoreMap { cores };
        let settings = Settings { has_peers: true, planted, ..Settings::default() };
        let mut peers = Peers::new(map, 0, UNREACHABLE_RETENTION_MS);
        peers.planted_bug = planted;
        let tables = Arc::default();
        let server = |core| {
            let (settings, tables) = (settings.clone(), Arc::clone(&tables));
            let shard = Shard::with_tables(Core(core), map, settings, run.incarnation, tables);
            SimulatedCore::new(Core(core), shard.with_revisions_above(revision))
        };
        Self {
            run,
            started_ms: began_ms,
            ahead_ms,
            map,
            servers: (0..cores).map(server).collect(),
            net: SimulatedQueues::new(map, None),
            peers,
            assessment: Assessment::default(),
            uses_core_links: false,
            backlog_ms: 0,
            phase: NodePhase::Loading,
            last_run: None,
            serving_since_ms: 0,
            requesters: BTreeMap::new(),
            last_ticket: 0,
            file_task: None,
            wakeups: Vec::new(),
        }
    }

    pub fn now(&self, now_ms: u64) -> Now {
        Now { tick_ms: now_ms - self.started_ms, unix_ms: EPOCH_MS + now_ms + self.ahead_ms }
    }

    pub fn tick_ms(&self, now_ms: u64) -> u64 {
        now_ms - self.started_ms
    }

    pub fn is_serving(&self) -> bool {
        self.phase == NodePhase::Serving
    }

    pub fn is_late(&self) -> bool {
        self.lateness().is_late()
    }

    pub fn lateness(&self) -> Lateness {
        self.servers[usize::from(self.map.raft_core().0.0)].shard.lateness()
    }

    pub fn enqueue(&mut self, core: Core, input: Input, now_ms: u64) {
        self.servers[usize::from(core.0)].inbox.push_back(input);
        self.wakeups.push((core, now_ms));
    }

    /// Sends a call as the server does: via the requesting link's core, or else the Raft core.
    pub fn send_call(&mut self, requester: RequestSender, call: Call, now_ms: u64) {
        self.last_ticket += 1;
        let ticket = self.last_ticket;
        let core = if let RequestSender::Link { core, .. } = requester {
            core
        } else {
            self.map.raft_core().0
        };
        self.requesters.insert(ticket, requester);
        self.enqueue(core, Input::ApiCall { ticket, call }, now_ms);
    }

    /// Starts loading the instances of the last run. Returns false if there are none.
    pub fn load_last_run(&mut self, pages: Vec<Items>, now_ms: u64) -> bool {
        let mut task = InstancesFileTask::default();
        let peer = PeerId::PREVIOUS_RUN;
        if pages.iter().any(|items| !items.is_empty()) {
            self.last_run = Some(0);
            for core in (0..self.map.cores).map(Core) {
                task.steps.push_back((core, Request::Departed { peer, is_departed: true }));
            }
            for items in pages {
                for (core, items, _) in crate::distro::message::split_by_core(self.map, items, None)
                {
                    task.steps.push_back((core, Request::Apply { peer, items, digests: None }));
                }
            }
        }
        let has_steps = !task.steps.is_empty();
        self.file_task = has_steps.then_some(task);
        self.advance_file_task(now_ms);
        has_steps
    }

    pub fn redirect_clients(&mut self, core: Core, now_ms: u64) {
        let reset = Box::new(Redirect {
            clients: RedirectScope::Any(usize::MAX),
            to: Destination::NEXT_SERVER,
        });
        self.send_call(RequestSender::Redirect, Call::Reset { core, reset }, now_ms);
    }

    pub fn expire_last_run(&mut self, now_ms: u64) {
        let Some(outstanding) = self.last_run else { return };
        let absent_ms = now_ms - self.serving_since_ms;
        let sweep = Sweep { peer: PeerId::PREVIOUS_RUN, absent_ms, outstanding };
        self.send_to_all_cores(Request::Sweep(sweep), now_ms);
    }

    pub fn purge_last_run(&mut self, now_ms: u64) {
        self.last_run = None;
        self.send_to_all_cores(Request::purge_previous_run(0), now_ms);
    }

    fn send_to_all_cores(&mut self, request: Request, now_ms: u64) {
        let steps = (0..self.map.cores).map(|core| (Core(core), request.clone())).collect();
        self.file_task =
            Some(InstancesFileTask { steps, request: Some(request), ..Default::default() });
        self.advance_file_task(now_ms);
    }

    pub fn save_instances(&mut self, now_ms: u64) {
        let read = |core| (Core(core), Request::Published { from: 0 });
        let steps = (0..self.map.cores).map(read).collect();
        self.file_task =
            Some(InstancesFileTask { steps, writes: true, ..InstancesFileTask::default() });
        self.advance_file_task(now_ms);
    }

    fn advance_file_task(&mut self, now_ms: u64) {
        let step = self.file_task.as_mut().and_then(|task| task.steps.pop_front());
        if let Some((core, request)) = step {
            let call = Call::Distro { core, request: Box::new(request.clone()) };
            self.send_call(RequestSender::FileTask { core, request }, call, now_ms);
        }
    }

    /// Handles a core's reply to the file task. Returns the task if it is complete.
    pub fn on_file_task_reply(
        &mut self,
        core: Core,
        reply: Reply,
        now_ms: u64,
    ) -> Option<InstancesFileTask> {
        let task = self.file_task.as_mut()?;
        match reply {
            Reply::Slots { items, next } => {
                task.pages.push(items);
                let rest = next.map(|from| (core, Request::Published { from }));
                rest.into_iter().for_each(|step| task.steps.push_front(step));
            }
            Reply::Purged { next: Some(from) } => {
                task.steps.push_front((core, Request::purge_previous_run(from)));
            }
            Reply::Swept(page) => {
                task.report.add(page);
                if let Some(request) = task.request.clone().filter(|_| page.has_more) {
                    task.steps.push_front((core, request));
                }
                if task.steps.is_empty() {
                    self.last_run = Some(task.report.left);
                    if task.report.left == 0 {
                        self.purge_last_run(now_ms);
                        return None;
                    }
                }
            }
            _ => {}
        }
        if task.steps.is_empty() {
            return self.file_task.take();
        }
        self.advance_file_task(now_ms);
        None
    }

    /// Runs one event-loop iteration, in the reactor's order. Returns the effects leaving the node.
    pub fn run_core_iteration(
        &mut self,
        core: Core,
        now_ms: u64,
        random: &mut Random,
    ) -> Result<Vec<Effect>, String> {
        let (at, now) = (usize::from(core.0), self.now(now_ms));
        let (mut effects, mut external) = (Effects::default(), Vec::new());
        let gap_ms = std::mem::take(&mut self.servers[at].gap_ms);
        let lag =
            if gap_ms > 1_000 { Lag::stall(gap_ms) } else { Lag::behind(gap_ms + self.backlog_ms) };
        self.servers[at].shard.on_lag(now, lag);
        for _ in 0..TURN_INPUTS {
            let server = &mut self.servers[at];
            if let Some((from, message)) = self.net.receive_random(server.addr, now_ms, random) {
                server.shard.handle(now, message.into_message(from.core), &mut effects);
            } else if let Some(input) = server.inbox.pop_front() {
                if input.conn_key().is_some_and(|conn| server.client_of(conn).is_none()) {
                    continue;
                }
                server.shard.handle(now, input.to_message(), &mut effects);
                if let Input::Disconnected { conn } = input {
                    server.release_slot(conn);
                }
            } else {
                break;
            }
            self.apply_effects(core, now_ms, &mut effects, &mut external, random)?;
        }
        if self.servers[at].shard.next_wake_ms().is_some_and(|wake_ms| wake_ms <= now.tick_ms) {
            self.servers[at].shard.tick(now, &mut effects);
            self.apply_effects(core, now_ms, &mut effects, &mut external, random)?;
        }
        let from = self.servers[at].addr;
        let changes: Vec<_> = (0..self.map.cores)
            .map(|to| match to == core.0 {
                true => 0,
                false => self.net.change_capacity(from, ShardAddr { node: 0, core: Core(to) }),
            })
            .collect();
        let limits = DrainLimits { changes: &changes, pushes: TURN_PUSHES };
        self.servers[at].shard.drain(now, limits, &mut effects);
        self.apply_effects(core, now_ms, &mut effects, &mut external, random)?;
        self.schedule_wake(core, now_ms);
        Ok(external)
    }

    fn schedule_wake(&mut self, core: Core, now_ms: u64) {
        let server = &self.servers[usize::from(core.0)];
        let busy = !server.inbox.is_empty() || server.shard.has_work();
        let wake_ms = server.shard.next_wake_ms().map(|tick_ms| tick_ms + self.started_ms);
        let next = [busy.then_some(now_ms), wake_ms, self.net.next_arrival_ms(server.addr)];
        if let Some(next_ms) = next.into_iter().flatten().min() {
            self.wakeups.push((core, next_ms.max(now_ms + 1)));
        }
    }

    fn apply_effects(
        &mut self,
        core: Core,
        now_ms: u64,
        effects: &mut Effects,
        external: &mut Vec<Effect>,
        random: &mut Random,
    ) -> Result<(), String> {
        for effect in effects.list.drain(..) {
            let (to, message) = match effect {
                Effect::CoreRequest { to, core_request } => {
                    (to.0, CoreMessage::CoreRequest(core_request))
                }
                Effect::CoreReply { to, core_reply } => (to.0, CoreMessage::CoreReply(core_reply)),
                other => {
                    external.push(other);
                    continue;
                }
            };
            let addr = |core| ShardAddr { node: 0, core };
            let arrives_ms = now_ms + random.in_range(0, QUEUE_MS_MAX);
            let arrives_ms = self.net.send(addr(core), addr(to), message, arrives_ms)?;
            self.wakeups.push((to, arrives_ms));
        }
        Ok(())
    }
}
