//! A simulated node and its clients. Its cores run in random order, linked by slow, tiny queues.

use crate::config::table::Tables;
use crate::durable::answer::CommandReply;
use crate::durable::state::ReplicatedState;
use crate::key::{ConnKey, Core, CoreMap, Home};
use crate::limits::QueueLimits;
use crate::message::Message;
use crate::message::body::Body;
use crate::message::call::Call;
use crate::message::effect::{Effect, Effects};
use crate::message::result::CallResult;
use crate::settings::Settings;
use crate::shard::{DrainLimits, Shard};
use crate::sim::net::{CoreMessage, ShardAddr, SimulatedQueues};
use crate::sim::random::Random;
use crate::sim::server::Input;
use crate::time::Now;
use nacre_proto::request::{Kind, Request};
use serde_json::Value;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub struct SimNode {
    pub random: Random,
    pub now_ms: u64,
    pub shards: Vec<Shard>,
    pub state: ReplicatedState,
    /// The responses and pushes that the simulated clients have not read yet.
    pub received: VecDeque<(ConnKey, Body)>,
    pub results: BTreeMap<u32, CallResult>,
    net: SimulatedQueues,
    /// The Raft group's messages that are waiting for delivery to the core that runs Raft.
    applied: VecDeque<Message<'static>>,
    last_id: u32,
}

fn addr(core: Core) -> ShardAddr {
    ShardAddr { node: 0, core }
}

impl SimNode {
    pub fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let map = CoreMap { cores: random.in_range(1, 4) as u16 };
        let changes_max = random.pick(&[2, 64]);
        let queues = Some(QueueLimits { changes_max, ..QueueLimits::for_cores(4) });
        let (tables, settings) =
            (Arc::new(Tables::default()), Settings { queues, ..Settings::default() });
        let shard =
            |core| Shard::with_tables(Core(core), map, settings.clone(), seed, tables.clone());
        let mut node = Self {
            random,
            now_ms: 1,
            shards: (0..map.cores).map(shard).collect(),
            state: ReplicatedState::new(tables.clone()),
            received: VecDeque::new(),
            results: BTreeMap::new(),
            net: SimulatedQueues::new(map, queues),
            applied: VecDeque::new(),
            last_id: 0,
        };
        node.state.finish_loading();
        tables.set_ready();
        (0..map.cores).for_each(|core| node.handle(Core(core), Message::Started));
        node
    }

    fn now(&self) -> Now {
        Now { tick_ms: self.now_ms, unix_ms: 1_700_000_000_000 + self.now_ms }
    }

    fn random_core(&mut self) -> Core {
        Core(self.random.below(self.shards.len() as u64) as u16)
    }

    pub fn connect(&mut self) -> ConnKey {
        self.last_id += 1;
        let conn = ConnKey { home: Home(self.random_core()), slot: self.last_id, generation: 1 };
        let setup =
            Input::Setup { conn, abilities: false, client_version: "Nacos-Java-Client:v3.1.1" };
        self.handle(conn.home.0, Input::Connected { conn, id_ms: conn.slot.into() }.to_message());
        self.handle(conn.home.0, setup.to_message());
        conn
    }

    pub fn send_request(&mut self, conn: ConnKey, kind: Kind, body: &Value) {
        let body = body.to_string();
        let request = Ok(Request::parse(kind, body.as_bytes()).expect("a valid request"));
        let call = Message::Call { conn, stream: 1, app: None, tag: None, author: None, request };
        self.handle(conn.home.0, call);
    }

    /// Starts a call of the HTTP API, and returns its key in `results`.
    pub fn call(&mut self, call: Call) -> u32 {
        self.last_id += 1;
        let (core, ticket) = (self.random_core(), self.last_id);
        self.handle(core, Message::ApiCall { ticket, call });
        ticket
    }

    pub fn commit(&mut self, command: &[u8]) -> CommandReply {
        let reply = self.state.apply(1, command, &mut Vec::new());
        let (changes, slots) = (self.state.swap_tables(), self.state.take_changed_slots());
        self.applied.push_back(Message::Applied { changes, removals: Vec::new(), slots });
        reply
    }

    pub fn handle(&mut self, core: Core, message: Message<'_>) {
        let (now, mut effects) = (self.now(), Effects::default());
        self.shards[usize::from(core.0)].handle(now, message, &mut effects);
        self.apply_effects(core, effects);
    }

    /// Runs one event-loop iteration on random cores. As in the server, an idle core sleeps.
    pub fn step(&mut self) {
        let is_busy = self.net.in_flight() > 0
            || !self.applied.is_empty()
            || self.shards.iter().any(Shard::has_work);
        self.now_ms += if is_busy { 1 } else { 20 };
        for at in 0..self.shards.len() {
            if self.random.chance(30) {
                continue;
            }
            let (core, now) = (Core(at as u16), self.now());
            while at + 1 == self.shards.len()
                && let Some(message) = self.applied.pop_front()
            {
                self.handle(core, message);
            }
            while let Some((from, message)) =
                self.net.receive_random(addr(core), now.tick_ms, &mut self.random)
            {
                self.handle(core, message.into_message(from.core));
            }
            let capacity = |to| self.net.change_capacity(addr(core), addr(Core(to as u16)));
            let changes: Vec<_> = (0..self.shards.len()).map(capacity).collect();
            let (shard, mut effects) = (&mut self.shards[at], Effects::default());
            if shard.has_work() || shard.next_wake_ms().is_some_and(|due| due <= now.tick_ms) {
                shard.tick(now, &mut effects);
                shard.drain(now, DrainLimits { changes: &changes, pushes: 16 }, &mut effects);
            }
            self.apply_effects(core, effects);
        }
    }

    fn apply_effects(&mut self, core: Core, effects: Effects) {
        for effect in effects.list {
            match effect {
                Effect::CoreRequest { to, core_request } => {
                    self.send(core, to.0, CoreMessage::CoreRequest(core_request))
                }
                Effect::CoreReply { to, core_reply } => {
                    self.send(core, to.0, CoreMessage::CoreReply(core_reply))
                }
                Effect::Reply { conn, body, .. } | Effect::Push { conn, body } => {
                    self.received.push_back((conn, body))
                }
                Effect::ApiReply { ticket, result } => _ = self.results.insert(ticket, result),
                Effect::Propose { from: to, waiter, purpose, command } => {
                    let outcome = Ok(self.commit(&command));
                    self.applied.push_back(Message::ProposalDone { to, waiter, purpose, outcome });
                }
                other => panic!("unexpected effect: {other:?}"),
            }
        }
    }

    fn send(&mut self, from: Core, to: Core, message: CoreMessage) {
        let arrives_ms = self.now_ms + self.random.below(6);
        self.net.send(addr(from), addr(to), message, arrives_ms).expect("queue capacity");
    }
}
