//! Simulated RPC calls between nodes.

use crate::distro::control::Control;
use crate::distro::item::{self, ReplicatedChange};
use crate::distro::message;
use crate::distro::peers::{MessageSource, PeerIdentity};
use crate::naming::host::Host;
use crate::sim::cluster::events::{AwaitedResponse, Event, NodeRun, PeerRequest, Reply};
use crate::sim::cluster::host::SimMachine as SimHost;
use crate::sim::cluster::links::{PEER_TIMEOUT_MS, SendOutcome};
use crate::sim::cluster::world::{PendingCall, World};
use bytes::Bytes;

/// Timeouts of calls between nodes: in general, and for forwarded calls of HTTP clients.
const TIMEOUT_MS: u64 = 5_000;
const FORWARD_TIMEOUT_MS: u64 = 2_000;

/// How long after starting a node is assumed to know the instances of all its clients.
const SETTLED_MS: u64 = 15_000;

impl World {
    pub(super) fn send_to_peer(
        &mut self,
        host: usize,
        to: &str,
        request: PeerRequest,
        awaited_response: AwaitedResponse,
    ) {
        let now_ms = self.clock.now_ms;
        let Some(run) = self.node(host).map(|node| node.run) else { return };
        let to = (0..self.hosts.len()).find(|other| SimHost::nth_address(*other) == to);
        let Some(to) = to else { return };
        let from = NodeRun { host, incarnation: run.incarnation };
        self.last_call += 1;
        let call = self.last_call;
        self.calls.insert(call, PendingCall { from, to, awaited_response });
        self.summary.messages += 1;
        let Some(incarnation) = self.node(to).map(|node| node.run.incarnation) else {
            let is_cut = self.control_links[host][to].is_cut(now_ms)
                || self.control_links[to][host].is_cut(now_ms);
            return self.fail_call(call, now_ms + if is_cut { PEER_TIMEOUT_MS } else { 1 });
        };
        let is_call = matches!(awaited_response, AwaitedResponse::Call { .. });
        self.fail_call(call, now_ms + if is_call { FORWARD_TIMEOUT_MS } else { TIMEOUT_MS });
        let delay_ms = self.random.in_range(0, self.faults.link_ms_max);
        let is_lost = self.random.below(10_000) < self.faults.losses_per_10k;
        let link = &mut self.control_links[host][to];
        let connection = link.connect(incarnation, &mut self.connections);
        let (at, address) = (NodeRun { host: to, incarnation }, SimHost::nth_address(host));
        let from = MessageSource { run, address, connection };
        match link.send(now_ms, delay_ms, is_lost, &mut self.random) {
            SendOutcome::Arrives { at_ms } => {
                self.clock.push(at_ms, Event::MessageArrival { at, from, call, request });
            }
            SendOutcome::Lost { detected_ms, late_ms } => {
                self.summary.lost += 1;
                self.fail_call(call, detected_ms);
                if let Some(late_ms) = late_ms {
                    self.summary.late += 1;
                    self.clock.push(late_ms, Event::MessageArrival { at, from, call, request });
                }
                let left_ms = late_ms.unwrap_or(now_ms).max(detected_ms) + 1;
                self.clock.push(left_ms, Event::PeerDisconnected { at, run, connection });
            }
        }
    }

    /// Schedules the failure of a call that gets no response by `at_ms`.
    pub(super) fn fail_call(&mut self, call: u64, at_ms: u64) {
        if let Some(pending) = self.calls.get(&call) {
            self.clock.push(at_ms, Event::CallFailed { at: pending.from, call });
        }
    }

    pub(super) fn on_peer_request(
        &mut self,
        at: NodeRun,
        from: &MessageSource,
        call: u64,
        request: PeerRequest,
    ) {
        let now_ms = self.clock.now_ms;
        if let PeerRequest::Changes(message) = &request {
            let line = |_: &Self| {
                format!(
                    "node {} hears {}, life {}, on {}: {}",
                    at.host,
                    from.address,
                    from.run.incarnation,
                    from.connection,
                    describe_message(message)
                )
            };
            self.log(line);
        }
        let Some(node) = self.node(at.host) else { return };
        let tick_ms = node.tick_ms(now_ms);
        match request {
            PeerRequest::Hello => self.respond(at.host, call, Bytes::new()),
            PeerRequest::Changes(message) => node.peers.on_message(tick_ms, from, call, message),
            PeerRequest::Call(message) => node.peers.on_call(from.run.node, call, message),
        }
        self.run_peer_actions(at.host);
    }

    pub(super) fn respond(&mut self, host: usize, call: u64, response: Bytes) {
        let now_ms = self.clock.now_ms;
        let Some(PendingCall { from, awaited_response, .. }) = self.calls.get(&call).copied()
        else {
            return;
        };
        if self.control_links[host][from.host].is_cut(now_ms) {
            self.control_links[from.host][host].connection = 0;
            return self.fail_call(call, now_ms + PEER_TIMEOUT_MS);
        }
        let Some(node) = self.node(host) else { return };
        let is_settled = node.tick_ms(now_ms) >= SETTLED_MS;
        let identity = PeerIdentity { run: node.run, is_settled, serves: node.is_serving() };
        let response = match awaited_response {
            AwaitedResponse::Hello { .. } => Reply::PeerIdentity(identity),
            AwaitedResponse::Changes { .. } => Reply::Changes(response, identity.run.incarnation),
            AwaitedResponse::Call { .. } => Reply::Call(response),
        };
        let at_ms = now_ms + self.random.in_range(0, self.faults.link_ms_max);
        self.clock.push(at_ms, Event::Response { at: from, call, response });
    }

    /// Handles the response to a node's call; `response` is `None` if the call failed.
    pub(super) fn on_response(&mut self, at: NodeRun, call: u64, response: Option<Reply>) {
        let now_ms = self.clock.now_ms;
        let Some(pending) = self.calls.remove(&call) else { return };
        let Some(node) = self.node(at.host) else { return };
        let tick_ms = node.tick_ms(now_ms);
        match (pending.awaited_response, response) {
            (AwaitedResponse::Hello { feed }, Some(Reply::PeerIdentity(identity))) => {
                node.peers.on_hello(tick_ms, feed, Some(identity));
            }
            (AwaitedResponse::Hello { feed }, _) => node.peers.on_hello(tick_ms, feed, None),
            (AwaitedResponse::Changes { feed }, Some(Reply::Changes(response, incarnation))) => {
                node.peers.on_sent(tick_ms, feed, Some((response, incarnation)));
            }
            (AwaitedResponse::Changes { feed }, _) => node.peers.on_sent(tick_ms, feed, None),
            (AwaitedResponse::Call { core, call }, Some(Reply::Call(response))) => {
                node.peers.on_call_response(core, call, Some(response));
            }
            (AwaitedResponse::Call { core, call }, _) => {
                node.peers.on_call_response(core, call, None)
            }
        }
        self.run_peer_actions(at.host);
    }
}

pub(super) fn describe_message(message: &Bytes) -> String {
    let Some((items, digests)) = message::decode(message.clone()) else {
        return "what it cannot read".to_owned();
    };
    let item = |(_, bytes): &(u16, Bytes)| match Control::decode(bytes) {
        Some(Control::Retained { run, item, .. }) => {
            format!("of {}: {}", run.node, describe_replicated_change(&item))
        }
        Some(control) => format!("{control:?}"),
        None => describe_replicated_change(bytes),
    };
    let mut parts: Vec<String> = items.iter().map(item).collect();
    parts.extend(digests.map(|range| format!("{} digests", range.digests.len())));
    parts.join("; ")
}

fn describe_replicated_change(item: &[u8]) -> String {
    match item::decode(item) {
        Ok(ReplicatedChange::Put { service, publication, .. }) => {
            let address = |host: &Host| format!("{}:{}:{}", host.ip(), host.port(), host.cluster());
            let hosts: Vec<String> = publication.hosts().iter().map(address).collect();
            format!("{service:?} has {}", hosts.join(" "))
        }
        Ok(ReplicatedChange::Removed { service, client }) => {
            format!("{service:?} has lost {client:?}")
        }
        Ok(change) => format!("{change:?}"),
        Err(reason) => reason.to_owned(),
    }
}
