//! The clients' side of a simulation: their actions, and the delivery of messages to them.

use crate::key::{ConnKey, Core};
use crate::sim::client::{Op, Reaction, ServerMessage, Session};
use crate::sim::server::Input;
use crate::sim::workload::{self, WorkloadAction};
use crate::sim::world::{EPOCH_MS, Event, World};

impl World {
    pub(super) fn session_mut(&mut self, client: usize, conn: ConnKey) -> Option<&mut Session> {
        self.clients[client].as_mut().filter(|session| session.conn == conn)
    }

    pub(super) fn step_client(&mut self, client: usize) {
        if self.healed {
            return;
        }
        let pause_ms = self.random.in_range(1, self.faults.pause_ms_max);
        self.clock.push(self.clock.now_ms + pause_ms, Event::ClientStep(client));
        match &self.clients[client] {
            None => self.connect(client),
            Some(session) if session.frozen => {}
            Some(session) if !session.set_up => {
                if self.random.chance(80) {
                    self.send_setup(client);
                }
            }
            Some(session) => {
                let (number, ports) = (client as u64, &mut self.ports);
                let (services, configs) = (&self.services, self.faults.config_percent);
                let random = &mut self.random;
                match workload::next_client_action(
                    session, number, ports, services, configs, random,
                ) {
                    WorkloadAction::Call(op) => self.send_call(client, op),
                    act => self.perform_action(client, act),
                }
            }
        }
    }

    pub(super) fn perform_action(&mut self, client: usize, action: WorkloadAction) {
        self.log(|_| format!("client {client}: {action:?}"));
        let Some(session) = &mut self.clients[client] else { return };
        let (conn, core) = (session.conn, session.core);
        match action {
            WorkloadAction::Call(_) => {}
            WorkloadAction::SetReading(reads) => {
                session.is_reading = reads;
                if reads {
                    self.clock.push(self.clock.now_ms, Event::ResumeClient(client, conn));
                }
            }
            WorkloadAction::Freeze(ms) => {
                session.frozen = true;
                self.clock.push(self.clock.now_ms + ms, Event::ResumeClient(client, conn));
            }
            WorkloadAction::Leave { is_graceful: graceful } => {
                let input = Input::Disconnected { conn };
                if graceful {
                    self.send_to_server(client, input);
                } else {
                    self.clock.push(self.clock.now_ms, Event::MessageArrival(core, input));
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
            .push(self.clock.now_ms, Event::MessageArrival(core, Input::Connected { conn, id_ms }));
    }

    pub(super) fn send_setup(&mut self, client: usize) {
        let abilities = self.random.chance(50);
        let Some(session) = &mut self.clients[client] else { return };
        session.set_up = true;
        let conn = session.conn;
        self.send_to_server(
            client,
            Input::Setup { conn, abilities, client_version: "Simulated:v1" },
        );
        self.clock.push(self.clock.now_ms + self.health_interval_ms(), Event::Health(client, conn));
    }

    /// A client's health check interval; avoids the idle timeout even with the worst delays.
    pub(super) fn health_interval_ms(&self) -> u64 {
        u64::from(self.faults.settings.idle_ms) / 4
    }

    pub(super) fn send_health_check(&mut self, client: usize, conn: ConnKey) {
        if self.health_checks_off || self.session_mut(client, conn).is_none() {
            return;
        }
        self.clock.push(self.clock.now_ms + self.health_interval_ms(), Event::Health(client, conn));
        if self.session_mut(client, conn).is_some_and(|session| !session.frozen) {
            self.send_call(client, Op::Health);
        }
    }

    pub(super) fn send_call(&mut self, client: usize, op: Op) {
        self.log(|_| format!("client {client}: {op:?}"));
        let mut op = op;
        if let Op::ConfigQuery(data_id, floor) = &mut op {
            *floor = self.log.confirmed_version(data_id);
        }
        let withdrawn = matches!(op, Op::Subscribe(..)).then(|| {
            let sessions = self.clients.iter().flatten();
            sessions.flat_map(|it| it.expected.withdrawn.iter().cloned()).collect()
        });

        let Some(session) = &mut self.clients[client] else { return };
        session.stream += 1;
        let (conn, stream) = (session.conn, session.stream);
        session.withdrawn_before.extend(withdrawn.map(|instances| (stream, instances)));
        session.calls.insert(stream, op.clone());
        self.calls += 1;
        self.send_to_server(client, Input::Call { conn, stream, op });
    }

    /// Sends an input to the server. Messages on a connection keep their order.
    pub(super) fn send_to_server(&mut self, client: usize, input: Input) {
        let arrives_ms = self.clock.now_ms + self.random.in_range(0, self.faults.wire_ms_max);
        let Some(session) = &mut self.clients[client] else { return };
        session.to_server_ms = session.to_server_ms.max(arrives_ms);
        self.clock.push(session.to_server_ms, Event::MessageArrival(session.core, input));
    }

    pub(super) fn send_to_client(&mut self, conn: ConnKey, wire: ServerMessage) {
        let server = &self.servers[usize::from(conn.home.0.0)];
        let Some(client) = server.client_of(conn) else { return };
        let arrives_ms = self.clock.now_ms + self.random.in_range(0, self.faults.wire_ms_max);
        let Some(session) = self.session_mut(client, conn) else { return };
        session.to_client_ms = session.to_client_ms.max(arrives_ms);
        let at_ms = session.to_client_ms;
        self.clock.push(at_ms, Event::Deliver(client, conn, wire));
    }

    pub(super) fn deliver_to_client(
        &mut self,
        client: usize,
        conn: ConnKey,
        wire: ServerMessage,
    ) -> Result<(), String> {
        let unread_max = self.faults.unread_max;
        let Some(session) = self.session_mut(client, conn) else { return Ok(()) };
        if matches!(wire, ServerMessage::Lost) {
            self.clients[client] = None;
            return Ok(());
        }
        if session.is_reading && !session.frozen && session.unread.is_empty() {
            return self.handle_message(client, &wire);
        }
        session.unread.push_back(wire);
        if session.unread.len() > unread_max && !session.congested {
            session.congested = true;
            self.report_congestion(client, true);
        }
        Ok(())
    }

    pub(super) fn report_congestion(&mut self, client: usize, congested: bool) {
        let Some(session) = &self.clients[client] else { return };
        let (conn, core) = (session.conn, session.core);
        let input = Input::Congested { conn, congested };
        self.clock.push(self.clock.now_ms, Event::MessageArrival(core, input));
    }

    pub(super) fn read_backlog(&mut self, client: usize) -> Result<(), String> {
        while let Some(session) = &mut self.clients[client]
            && session.is_reading
            && !session.frozen
        {
            let Some(wire) = session.unread.pop_front() else {
                if std::mem::replace(&mut session.congested, false) {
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
        let Some(session) = &mut self.clients[client] else { return Ok(()) };
        let conn = session.conn;
        if let ServerMessage::Reply(stream, read) = wire
            && let Some(op) = session.calls.get(stream)
        {
            self.log.verify_response(conn, *stream, op, read)?;
        }
        let reaction = session.handle_message(wire, &self.services);
        match reaction.map_err(|text| format!("client {client} ({conn:?}): {text}"))? {
            Reaction::Nothing => {}
            Reaction::SendLater(more) => self.send_calls_later(client, conn, more),
            Reaction::AckAndSend(request_id, more) => {
                self.acknowledge(client, conn, request_id);
                self.send_calls_later(client, conn, more);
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

    fn send_calls_later(&mut self, client: usize, conn: ConnKey, more: Vec<Op>) {
        for op in more {
            let at_ms = self.clock.now_ms + self.random.in_range(1, 20);
            self.clock.push(at_ms, Event::ClientAction(client, conn, WorkloadAction::Call(op)));
        }
    }

    pub(super) fn acknowledge(&mut self, client: usize, conn: ConnKey, request_id: u64) {
        if self.random.chance(self.faults.no_ack_percent) {
            return;
        }
        let accepted = !self.random.chance(self.faults.nack_percent);
        let delay_ms = self.random.in_range(0, self.faults.ack_ms_max);
        let Some(session) = &self.clients[client] else { return };
        let at_ms = self.clock.now_ms + delay_ms;
        let input = Input::Ack { conn, request_id, accepted };
        self.clock.push(at_ms, Event::MessageArrival(session.core, input));
    }
}
