//! Ends a simulation run: stops all faults, makes some last changes and checks the result.

use crate::key::Core;
use crate::sim::client::Op;
use crate::sim::reading::DecodedMessage;
use crate::sim::server::Input;
use crate::sim::workload::WorkloadAction;
use crate::sim::world::{Event, World};
use crate::sim::{oracle, workload};

impl World {
    /// Ends all faults, and adds one more client, the probe, which queries the final state.
    pub(super) fn end_faults(&mut self) {
        self.log(|_| "heals".to_owned());
        self.healed = true;
        self.faults.end_faults();
        for client in 0..self.clients.len() {
            if let Some(online) = &mut self.clients[client] {
                online.is_reading = true;
                online.frozen = false;
                let conn = online.conn;
                self.clock.push(self.clock.now_ms, Event::ResumeClient(client, conn));
                if !online.set_up {
                    self.send_setup(client);
                }
            }
        }
        self.clients.push(None);
        let probe = self.clients.len() - 1;
        self.probe = Some(probe);
        self.connect(probe);
        self.send_setup(probe);
    }

    /// Makes a last change during client churn, so that no later push hides a missed one.
    pub(super) fn make_last_change(&mut self) {
        let service = self.random.pick(&self.services);
        let start_ms = self.clock.now_ms + self.random.below(1_000);
        let mut first = true;
        for client in 0..self.clients.len() {
            let Some(online) = &self.clients[client] else { continue };
            let conn = online.conn;
            let action = match self.random.below(100) {
                _ if self.probe == Some(client) => continue,
                _ if std::mem::replace(&mut first, false) => {
                    let instances = Vec::new();
                    WorkloadAction::Call(Op::Batch(service.clone(), instances))
                }
                0..25 => WorkloadAction::Call(Op::Unsubscribe(service.clone())),
                25..40 => WorkloadAction::Leave { is_graceful: false },
                60..70 => {
                    let content = format!("last of {client}");
                    WorkloadAction::Call(Op::ConfigPublish("c1".to_owned(), content))
                }
                40..60 => WorkloadAction::Call(Op::Subscribe(service.clone(), "")),
                _ => continue,
            };
            let at_ms = start_ms + self.random.below(20);
            self.clock.push(at_ms, Event::ClientAction(client, conn, action));
        }
    }

    /// Stops the node. Its clients are redirected, and their disconnects must not change any list.
    /// One client disconnects before it is notified.
    pub(super) fn stop_node(&mut self) {
        self.stopped = Some(oracle::count_publications(self));
        let now_ms = self.clock.now_ms;
        for core in 0..self.faults.cores {
            self.clock.push(now_ms, Event::MessageArrival(Core(core), Input::Stopping));
        }
        let leaver = self.clients.iter().flatten().next().map(|online| (online.core, online.conn));
        if let Some((core, conn)) = leaver {
            self.clock.push(now_ms + 1, Event::MessageArrival(core, Input::Disconnected { conn }));
        }
    }

    /// Makes the probe client query all services and service lists, one after the other.
    pub(super) fn send_probes(&mut self) {
        let queries = self.services.iter().map(|service| Op::Query(service.clone(), ""));
        let lists = workload::SERVICE_GROUPS.map(|(namespace, group)| Op::List(namespace, group));
        self.probes = queries.chain(lists).collect();
        self.send_next_probe();
    }

    pub(super) fn send_next_probe(&mut self) {
        if let (Some(op), Some(probe)) = (self.probes.front().cloned(), self.probe) {
            self.send_call(probe, op);
            self.probe_stream = self.clients[probe].as_ref().map(|online| online.stream);
        }
    }

    /// Handles the response to a query of the final check. A rejected query is retried.
    pub(super) fn on_probe_response(&mut self, stream: u32, read: &DecodedMessage) {
        if self.probe_stream == Some(stream) {
            if read.is_success()
                && let Some(op) = self.probes.pop_front()
            {
                self.probe_results.push((op, read.clone()));
            }
            self.send_next_probe();
        }
    }
}
