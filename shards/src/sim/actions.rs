//! The clients' side of a run: their actions, and the delivery of messages to them.

use crate::key::{ConnKey, Core};
use crate::sim::client::{Op, Reaction, ServerMessage, Session};
use crate::sim::server::Input;
use crate::sim::workload::{self, Action};
use crate::sim::world::{EPOCH_MS, Event, World};

impl World {
    pub(super) fn session_mut(&mut self, client: usize, conn: ConnKey) -> Option<&mut Session> {
        self.clients[client].as_mut().filter(|online| online.conn == conn)
    }

    pub(super) fn step_client(&mut self, client: usize) {
        if self.healed {
            return;
        }
        let pause_ms = self.random.between(1, self.faults.pause_ms_max);
        self.clock.at(self.clock.now_ms + pause_ms, Event::ClientStep(client));
        match &self.clients[client] {
            None => self.connect(client),
            Some(online) if online.frozen => {}
            Some(online) if !online.set_up => {
                if self.random.percent(80) {
                    self.set_up(client);
                }
            }
            Some(online) => {
                let (number, ports) = (client as u64, &mut self.ports);
                let (services, configs) = (&self.services, self.faults.config_percent);
                let random = &mut self.random;
                match workload::next_action(online, number, ports, services, configs, random) {
                    Action::Call(op) => self.call(client, op),
                    act => self.perform(client, act),
                }
            }
        }
    }

    pub(super) fn perform(&mut self, client: usize, action: Action) {
        self.log(|_| format!("client {client}: {action:?}"));
        let Some(online) = &mut self.clients[client] else { return };
        let (conn, core) = (online.conn, online.core);
        match action {
            Action::Call(_) => {}
            Action::SetReading(reads) => {
                online.is_reading = reads;
                if reads {
                    self.clock.at(self.clock.now_ms, Event::ResumeClient(client, conn));
                }
            }
            Action::Freeze(ms) => {
                online.frozen = true;
                self.clock.at(self.clock.now_ms + ms, Event::ResumeClient(client, conn));
            }
            Action::Leave { is_graceful: politely } => {
                let input = Input::Disconnected { conn };
                if politely {
                    self.send_to_server(client, input);
                } else {
                    self.clock.at(self.clock.now_ms, Event::MessageArrival(core, input));
                }
                self.clients[client] = None;
            }
        }
    }

    pub(super) fn connect(&mut self, client: usize) {
        let core = Core(self.random.below(u64::from(self.faults.cores)) as u16);
        self.connected += 1;
        let id_ms = EPOCH_MS + self.connected;
        let conn = self.servers[usize::from(core.0)].accept(client);
        self.log(|_| format!("client {client} connects as {conn:?}"));
        self.clients[client] = Some(Session::new(conn, core, self.clock.now_ms));
        self.clock
            .at(self.clock.now_ms, Event::MessageArrival(core, Input::Connected { conn, id_ms }));
    }

    pub(super) fn set_up(&mut self, client: usize) {
        let abilities = self.random.percent(50);
        let Some(online) = &mut self.clients[client] else { return };
        online.set_up = true;
        let conn = online.conn;
        self.send_to_server(
            client,
            Input::Setup { conn, abilities, client_version: "Simulated:v1" },
        );
        self.clock.at(self.clock.now_ms + self.health_interval_ms(), Event::Health(client, conn));
    }

    /// Interval of a client's health checks: short enough to prevent an idle timeout despite the
    /// largest delays and stalls.
    pub(super) fn health_interval_ms(&self) -> u64 {
        u64::from(self.faults.settings.idle_ms) / 4
    }

    pub(super) fn send_health_check(&mut self, client: usize, conn: ConnKey) {
        if self.health_checks_off || self.session_mut(client, conn).is_none() {
            return;
        }
        self.clock.at(self.clock.now_ms + self.health_interval_ms(), Event::Health(client, conn));
        if self.session_mut(client, conn).is_some_and(|online| !online.frozen) {
            self.call(client, Op::Health);
        }
    }

    pub(super) fn call(&mut self, client: usize, op: Op) {
        self.log(|_| format!("client {client}: {op:?}"));
        let mut op = op;
        if let Op::ConfigQuery(data_id, floor) = &mut op {
            *floor = self.log.confirmed_version(data_id);
        }
        let Some(online) = &mut self.clients[client] else { return };
        online.stream += 1;
        let (conn, stream) = (online.conn, online.stream);
        online.calls.insert(stream, op.clone());
        self.calls += 1;
        self.send_to_server(client, Input::Call { conn, stream, op });
    }

    /// Sends an input to the server. Messages on a connection keep their order.
    pub(super) fn send_to_server(&mut self, client: usize, input: Input) {
        let arrives_ms = self.clock.now_ms + self.random.between(0, self.faults.wire_ms_max);
        let Some(online) = &mut self.clients[client] else { return };
        online.to_server_ms = online.to_server_ms.max(arrives_ms);
        self.clock.at(online.to_server_ms, Event::MessageArrival(online.core, input));
    }

    pub(super) fn send_to_client(&mut self, conn: ConnKey, wire: ServerMessage) {
        let server = &self.servers[usize::from(conn.home.0.0)];
        let Some(client) = server.client_of(conn) else { return };
        let arrives_ms = self.clock.now_ms + self.random.between(0, self.faults.wire_ms_max);
        let Some(online) = self.session_mut(client, conn) else { return };
        online.to_client_ms = online.to_client_ms.max(arrives_ms);
        let at_ms = online.to_client_ms;
        self.clock.at(at_ms, Event::Deliver(client, conn, wire));
    }

    pub(super) fn deliver(
        &mut self,
        client: usize,
        conn: ConnKey,
        wire: ServerMessage,
    ) -> Result<(), String> {
        let unread_max = self.faults.unread_max;
        let Some(online) = self.session_mut(client, conn) else { return Ok(()) };
        if matches!(wire, ServerMessage::Lost) {
            self.clients[client] = None;
            return Ok(());
        }
        if online.is_reading && !online.frozen && online.unread.is_empty() {
            return self.handle_message(client, &wire);
        }
        online.unread.push_back(wire);
        if online.unread.len() > unread_max && !online.congested {
            online.congested = true;
            self.report_congestion(client, true);
        }
        Ok(())
    }

    pub(super) fn report_congestion(&mut self, client: usize, congested: bool) {
        let Some(online) = &self.clients[client] else { return };
        let (conn, core) = (online.conn, online.core);
        let input = Input::Congested { conn, congested };
        self.clock.at(self.clock.now_ms, Event::MessageArrival(core, input));
    }

    pub(super) fn read_backlog(&mut self, client: usize) -> Result<(), String> {
        while let Some(online) = &mut self.clients[client]
            && online.is_reading
            && !online.frozen
        {
            let Some(wire) = online.unread.pop_front() else {
                if std::mem::replace(&mut online.congested, false) {
                    self.report_congestion(client, false);
                }
                return Ok(());
            };
            self.handle_message(client, &wire)?;
        }
        Ok(())
    }

    pub(super) fn handle_message(
        &mut self,
        client: usize,
        wire: &ServerMessage,
    ) -> Result<(), String> {
        self.log(|_| match wire {
            ServerMessage::Reply(stream, read) => {
                format!("client {client} reads on {stream}: {}", read.json)
            }
            ServerMessage::Push(read) => {
                format!("client {client} reads {}: {}", read.kind, read.json)
            }
            ServerMessage::Lost => format!("client {client} is disconnected"),
        });
        let Some(online) = &mut self.clients[client] else { return Ok(()) };
        let conn = online.conn;
        if let ServerMessage::Reply(stream, read) = wire
            && let Some(op) = online.calls.get(stream)
        {
            self.log.verify(conn, *stream, op, read)?;
        }
        let reaction = online.read(wire, &self.services);
        match reaction.map_err(|text| format!("client {client} ({conn:?}): {text}"))? {
            Reaction::Nothing => {}
            Reaction::SendLater(more) => self.send_later(client, conn, more),
            Reaction::AckAndSend(request_id, more) => {
                self.acknowledge(client, conn, request_id);
                self.send_later(client, conn, more);
            }
            Reaction::Responded(stream) => {
                if let ServerMessage::Reply(_, read) = wire
                    && self.probe == Some(client)
                {
                    self.on_probe_response(stream, read);
                }
            }
            Reaction::AlwaysAck(request_id) => {
                self.send_to_server(client, Input::Ack { conn, request_id, accepted: true });
            }
            Reaction::Ack(request_id) => self.acknowledge(client, conn, request_id),
        }
        Ok(())
    }

    fn send_later(&mut self, client: usize, conn: ConnKey, more: Vec<Op>) {
        for op in more {
            let at_ms = self.clock.now_ms + self.random.between(1, 20);
            self.clock.at(at_ms, Event::ClientAction(client, conn, Action::Call(op)));
        }
    }

    pub(super) fn acknowledge(&mut self, client: usize, conn: ConnKey, request_id: u64) {
        if self.random.percent(self.faults.no_ack_percent) {
            return;
        }
        let accepted = !self.random.percent(self.faults.nack_percent);
        let delay_ms = self.random.between(0, self.faults.ack_ms_max);
        let Some(online) = &self.clients[client] else { return };
        let at_ms = self.clock.now_ms + delay_ms;
        let input = Input::Ack { conn, request_id, accepted };
        self.clock.at(at_ms, Event::MessageArrival(online.core, input));
    }
}
