//! Calls from node to node.

use crate::distro::control::Control;
use crate::distro::item::{self, Change};
use crate::distro::message;
use crate::distro::peers::{Caller, PeerIdentity};
use crate::naming::host::Host;
use crate::sim::cluster::events::{Event, Letter, Life, Reply, Wanted};
use crate::sim::cluster::host::Host as SimHost;
use crate::sim::cluster::links::{Fate, SILENCE_MS};
use crate::sim::cluster::world::{Pending, World};
use bytes::Bytes;

/// How long a node may take to respond, ms; less for calls of HTTP clients.
const PATIENCE_MS: u64 = 5_000;
const CALL_PATIENCE_MS: u64 = 2_000;

/// Time after a start from which a node knows the instances of all its clients, ms.
const SETTLED_MS: u64 = 15_000;

impl World {
    /// Sends a request to the node at this address.
    pub(super) fn post(&mut self, host: usize, to: &str, letter: Letter, wanted: Wanted) {
        let now_ms = self.clock.now_ms;
        let Some(run) = self.node(host).map(|node| node.run) else { return };
        let to = (0..self.hosts.len()).find(|other| SimHost::address(*other) == to);
        let Some(to) = to else { return };
        let from = Life { host, incarnation: run.incarnation };
        self.last_call += 1;
        let call = self.last_call;
        self.calls.insert(call, Pending { from, to, wanted });
        self.summary.messages += 1;
        let Some(incarnation) = self.node(to).map(|node| node.run.incarnation) else {
            let is_cut = self.links[host][to].is_cut(now_ms) || self.links[to][host].is_cut(now_ms);
            return self.give_up(call, now_ms + if is_cut { SILENCE_MS } else { 1 });
        };
        let is_call = matches!(wanted, Wanted::Call { .. });
        self.give_up(call, now_ms + if is_call { CALL_PATIENCE_MS } else { PATIENCE_MS });
        let delay_ms = self.random.between(0, self.faults.link_ms_max);
        let is_lost = self.random.below(10_000) < self.faults.loss_per_myriad;
        let link = &mut self.links[host][to];
        let connection = link.connect(incarnation, &mut self.connections);
        let (at, address) = (Life { host: to, incarnation }, SimHost::address(host));
        let from = Caller { run, address, connection };
        match link.send(now_ms, delay_ms, is_lost, &mut self.random) {
            Fate::Arrives { at_ms } => {
                self.clock.at(at_ms, Event::Arrive { at, from, call, letter });
            }
            Fate::Lost { told_ms, late_ms } => {
                self.summary.lost += 1;
                self.give_up(call, told_ms);
                if let Some(late_ms) = late_ms {
                    self.summary.late += 1;
                    self.clock.at(late_ms, Event::Arrive { at, from, call, letter });
                }
                let left_ms = late_ms.unwrap_or(now_ms).max(told_ms) + 1;
                self.clock.at(left_ms, Event::Left { at, run, connection });
            }
        }
    }

    /// Fails a call at this time: it will get no response.
    pub(super) fn give_up(&mut self, call: u64, at_ms: u64) {
        if let Some(pending) = self.calls.get(&call) {
            self.clock.at(at_ms, Event::GivenUp { at: pending.from, call });
        }
    }

    /// A request of another node arrives.
    pub(super) fn arrive(&mut self, at: Life, from: &Caller, call: u64, letter: Letter) {
        let now_ms = self.clock.now_ms;
        if let Letter::Changes(message) = &letter {
            let shown = |_: &Self| {
                format!(
                    "node {} hears {}, life {}, on {}: {}",
                    at.host,
                    from.address,
                    from.run.incarnation,
                    from.connection,
                    shown(message)
                )
            };
            self.note(shown);
        }
        let Some(node) = self.node(at.host) else { return };
        let tick_ms = node.tick_ms(now_ms);
        match letter {
            Letter::Greet => self.answer(at.host, call, Bytes::new()),
            Letter::Changes(message) => node.peers.delivered(tick_ms, from, call, message),
            Letter::Call(message) => node.peers.carry(from.run.node, call, message),
        }
        self.carry_on(at.host);
    }

    /// A node responds to a call.
    pub(super) fn answer(&mut self, host: usize, call: u64, answer: Bytes) {
        let now_ms = self.clock.now_ms;
        let Some(Pending { from, wanted, .. }) = self.calls.get(&call).copied() else { return };
        if self.links[host][from.host].is_cut(now_ms) {
            self.links[from.host][host].connection = 0;
            return self.give_up(call, now_ms + SILENCE_MS);
        }
        let Some(node) = self.node(host) else { return };
        let is_settled = node.tick_ms(now_ms) >= SETTLED_MS;
        let met = PeerIdentity { run: node.run, is_settled, serves: node.serves() };
        let answer = match wanted {
            Wanted::Greet { .. } => Reply::PeerIdentity(met),
            Wanted::Changes { .. } => Reply::Changes(answer, met.run.incarnation),
            Wanted::Call { .. } => Reply::Call(answer),
        };
        let at_ms = now_ms + self.random.between(0, self.faults.link_ms_max);
        self.clock.at(at_ms, Event::Answered { at: from, call, answer });
    }

    /// A node receives the response to its call; `None` if the call failed.
    pub(super) fn answered(&mut self, at: Life, call: u64, answer: Option<Reply>) {
        let now_ms = self.clock.now_ms;
        let Some(pending) = self.calls.remove(&call) else { return };
        let Some(node) = self.node(at.host) else { return };
        let tick_ms = node.tick_ms(now_ms);
        match (pending.wanted, answer) {
            (Wanted::Greet { feed }, Some(Reply::PeerIdentity(met))) => {
                node.peers.greeted(tick_ms, feed, Some(met));
            }
            (Wanted::Greet { feed }, _) => node.peers.greeted(tick_ms, feed, None),
            (Wanted::Changes { feed }, Some(Reply::Changes(answer, incarnation))) => {
                node.peers.sent(tick_ms, feed, Some((answer, incarnation)));
            }
            (Wanted::Changes { feed }, _) => node.peers.sent(tick_ms, feed, None),
            (Wanted::Call { core, call }, Some(Reply::Call(answer))) => {
                node.peers.called(core, call, Some(answer));
            }
            (Wanted::Call { core, call }, _) => node.peers.called(core, call, None),
        }
        self.carry_on(at.host);
    }
}

/// The changes of a message, for the trace of a replay.
pub(super) fn shown(message: &Bytes) -> String {
    let Some((items, digests)) = message::decode(message.clone()) else {
        return "what it cannot read".to_owned();
    };
    let item = |(_, bytes): &(u16, Bytes)| match Control::decode(bytes) {
        Some(Control::Held { run, item, .. }) => format!("of {}: {}", run.node, change(&item)),
        Some(control) => format!("{control:?}"),
        None => change(bytes),
    };
    let mut shown: Vec<String> = items.iter().map(item).collect();
    shown.extend(digests.map(|of| format!("{} digests", of.digests.len())));
    shown.join("; ")
}

fn change(item: &[u8]) -> String {
    match item::read(item) {
        Ok(Change::Put { service, publication, .. }) => {
            let address = |host: &Host| format!("{}:{}:{}", host.ip(), host.port(), host.cluster());
            let hosts: Vec<String> = publication.hosts().iter().map(address).collect();
            format!("{service:?} has {}", hosts.join(" "))
        }
        Ok(Change::Gone { service, client }) => format!("{service:?} has lost {client:?}"),
        Ok(change) => format!("{change:?}"),
        Err(why) => why.to_owned(),
    }
}
