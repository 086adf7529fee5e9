//! HTTP providers with the rules of the Java SDK 1.4. Each call goes to a random node, and after a
//! failure or a read timeout to the next one. The heartbeat interval starts when a call has ended.

use crate::key::ServiceKey;
use crate::message::call::Call;
use crate::message::result::CallResult;
use crate::naming::host::{HEART_BEAT_INTERVAL, HEART_BEAT_TIMEOUT, IP_DELETE_TIMEOUT};
use crate::sim::cluster::events::{Event, NodeRun};
use crate::sim::cluster::http_clients::{HttpClient, READ_TIMEOUT_MS};
use crate::sim::cluster::presence::providers::CONNECT_MS;
use crate::sim::cluster::world::World;
use nacre_proto::text::Pairs;

/// How soon a client that waits for a response notices that its node has exited.
const RESET_MS: u64 = 250;

/// The pause before an application repeats a registration that no node has accepted.
const REGISTER_RETRY_MS: u64 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    pub interval_ms: u64,
    pub unhealthy_ms: u64,
    pub removal_ms: u64,
}

impl Timeouts {
    pub const DEFAULT: Self = Self { interval_ms: 5_000, unhealthy_ms: 15_000, removal_ms: 30_000 };
    pub const LONG: Self = Self { interval_ms: 45_000, unhealthy_ms: 135_000, removal_ms: 180_000 };

    fn to_metadata(self) -> Pairs<'static> {
        let entries = [
            (HEART_BEAT_INTERVAL, self.interval_ms),
            (HEART_BEAT_TIMEOUT, self.unhealthy_ms),
            (IP_DELETE_TIMEOUT, self.removal_ms),
        ];
        Pairs(entries.map(|(key, ms)| (key.into(), ms.to_string().into())).into())
    }
}

#[derive(Debug, Clone, Copy)]
enum Phase {
    Idle {
        until_ms: u64,
    },
    /// A node has the call. `untried` other nodes remain if it fails.
    Waiting {
        at: NodeRun,
        timeout_ms: u64,
        untried: usize,
    },
    Dead,
}

#[derive(Debug)]
pub struct JavaHttp {
    pub timeouts: Timeouts,
    phase: Phase,
    /// The time of the only timer that counts. Earlier ones cannot be cancelled.
    timer_ms: u64,
    /// The sequence number of the latest request.
    request: u64,
    /// When a node last accepted a heartbeat or a registration.
    pub heartbeat_ms: u64,
    /// When the client was first told that its instance is unknown.
    unknown_ms: Option<u64>,
}

impl World {
    pub(super) fn add_http_provider(&mut self, service: ServiceKey, timeouts: Timeouts) -> usize {
        let client = self.http_clients.len();
        let until_ms = CONNECT_MS + self.random.below(timeouts.interval_ms.min(25_000));
        let mut state = HttpClient::new(service, client as u64);
        state.java = Some(JavaHttp {
            timeouts,
            phase: Phase::Idle { until_ms },
            timer_ms: until_ms,
            request: 0,
            heartbeat_ms: 0,
            unknown_ms: None,
        });

        self.http_clients.push(state);
        self.clock.push(until_ms, Event::HttpCall(client));
        client
    }

    pub(super) fn java(&mut self, client: usize) -> &mut JavaHttp {
        self.http_clients[client].java.as_mut().expect("the client follows Java's rules")
    }

    /// Ends a provider's process. Its instance must go by `deadline_ms`.
    pub(super) fn kill_http_provider(&mut self, client: usize, deadline_ms: u64) {
        self.log(|_| format!("beater {client} dies"));
        self.java(client).phase = Phase::Dead;

        let id = self.http_clients[client].instance.id();
        self.oracle.expectations.record_death(&id, self.clock.now_ms, deadline_ms);
    }

    /// This is checked at the end of a run, so that the effects on the lists are reported first.
    pub(super) fn verify_no_instance_was_unknown(&self) -> Result<(), String> {
        for client in &self.http_clients {
            if let Some(at_ms) = client.java.as_ref().and_then(|java| java.unknown_ms) {
                let id = client.instance.id();
                return Err(format!("at {at_ms} ms, the live {id} is told that it is unknown"));
            }
        }
        Ok(())
    }

    pub(in crate::sim::cluster) fn on_java_timer(&mut self, client: usize) {
        let now_ms = self.clock.now_ms;
        if self.java(client).timer_ms != now_ms {
            return;
        }

        match self.java(client).phase {
            Phase::Idle { .. } => self.begin_java_call(client),
            Phase::Waiting { at, timeout_ms, untried } => {
                let node = self.hosts[at.host].node.as_ref();
                let is_running = node.is_some_and(|node| node.run.incarnation == at.incarnation);
                if is_running && now_ms < timeout_ms {
                    self.enter_java_phase(client, Phase::Waiting { at, timeout_ms, untried });
                } else {
                    self.send_java_request(client, at.host + 1, untried);
                }
            }
            Phase::Dead => {}
        }
    }

    pub(in crate::sim::cluster) fn on_java_result(
        &mut self,
        client: usize,
        request: u64,
        result: &CallResult,
    ) {
        let now_ms = self.clock.now_ms;
        let java = self.java(client);
        let Phase::Waiting { at, untried, .. } = java.phase else { return };
        if java.request != request {
            return;
        }

        let interval_ms = match result {
            CallResult::Done => java.timeouts.interval_ms,
            CallResult::Heartbeat { interval_ms } => u64::from(*interval_ms),
            CallResult::UnknownInstance => {
                java.unknown_ms.get_or_insert(now_ms);
                // The SDK builds the instance from its heartbeat, which lacks `enabled`.
                let state = &mut self.http_clients[client];
                (state.is_registered, state.instance.enabled) = (false, true);
                return self.begin_java_call(client);
            }
            _ => return self.send_java_request(client, at.host + 1, untried),
        };
        java.heartbeat_ms = now_ms;
        self.http_clients[client].is_registered = true;
        self.enter_java_phase(client, Phase::Idle { until_ms: now_ms + interval_ms });
    }

    fn enter_java_phase(&mut self, client: usize, phase: Phase) {
        let timer_ms = match phase {
            Phase::Idle { until_ms } => until_ms,
            Phase::Waiting { .. } | Phase::Dead => self.clock.now_ms + RESET_MS,
        };
        let java = self.java(client);
        (java.phase, java.timer_ms) = (phase, timer_ms);
        self.clock.push(timer_ms, Event::HttpCall(client));
    }

    fn begin_java_call(&mut self, client: usize) {
        let first = self.random.below(self.hosts.len() as u64) as usize;
        self.send_java_request(client, first, self.hosts.len());
    }

    /// Sends the call to the first node that accepts it, of `untried` nodes from `first` on.
    fn send_java_request(&mut self, client: usize, first: usize, untried: usize) {
        let (now_ms, timeouts) = (self.clock.now_ms, self.java(client).timeouts);
        let target = (0..untried).find_map(|skipped| {
            let host = (first + skipped) % self.hosts.len();
            let node = self.hosts[host].node.as_ref().filter(|node| node.is_serving())?;
            Some((NodeRun { host, incarnation: node.run.incarnation }, untried - skipped - 1))
        });
        let state = &self.http_clients[client];
        let Some(((at, untried), mut call)) = target.zip(state.next_call()) else {
            let ms = if state.is_registered { timeouts.interval_ms } else { REGISTER_RETRY_MS };
            return self.enter_java_phase(client, Phase::Idle { until_ms: now_ms + ms });
        };

        if let Call::Register { instance, .. } = &mut call
            && timeouts != Timeouts::DEFAULT
        {
            instance.metadata = timeouts.to_metadata();
        }
        self.log(|_| format!("beater {client} asks node {}: {call:?}", at.host));
        self.summary.heartbeats += 1;

        let java = self.java(client);
        java.request += 1;
        let number = java.request;
        self.clock.push(now_ms + 1, Event::Call { at, client, number, call });

        let timeout_ms = now_ms + READ_TIMEOUT_MS;
        self.enter_java_phase(client, Phase::Waiting { at, timeout_ms, untried });
    }
}
