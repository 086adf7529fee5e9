//! DNS: services as names, for whoever has no SDK. See README.md in its folder.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod alias;
mod answer_writer;
mod forward;
mod known;
pub mod limits;
mod message;
mod records;
pub mod sockets;
mod tcp;
mod udp;
mod zone;
mod zone_answers;

use ahash::RandomState;
use answer_writer::{Answer, CLASS_IN, KIND_ANY, NOT_OURS, PROHIBITED};
use known::Known;
use limits::{DATAGRAM_BYTES_MAX, PLAIN_BYTES_MAX, REFUSED_A_SECOND_MAX, WAITING_MAX};
use message::{Code, Unreadable, WANTS_RECURSION};
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::metrics::Core as Metrics;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::Redo;
use nacre_shards::health::policy::Network;
use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use zone::Meaning;
pub use zone::{Label, Zone};

/// The settings of DNS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Addresses of the port, over UDP and TCP.
    pub listen: Vec<SocketAddr>,
    pub zone: Zone,
    /// Who is answered, beside this machine.
    pub networks: Vec<Network>,
    /// The namespaces that are served; `None` is all.
    pub namespaces: Option<Vec<String>>,
    /// Who is asked for names outside the zone.
    pub upstreams: Vec<SocketAddr>,
    /// How long each upstream server may take.
    pub upstream_timeout: Duration,
    /// The TTL of service records; `None`: it depends on how recently the service changed.
    pub ttl_s: Option<u32>,
    /// This node's address, for the zone's NS record.
    pub own_ip: IpAddr,
}

impl Settings {
    /// The namespace that a label stands for, if it is served.
    fn namespace<'a>(&'a self, label: &'a str) -> Option<&'a str> {
        match &self.namespaces {
            None => Some(label),
            Some(served) => {
                served.iter().map(String::as_str).find(|name| name.eq_ignore_ascii_case(label))
            }
        }
    }
}

/// How a query came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Over {
    Udp,
    Tcp,
}

/// What to do with a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The answer has this length.
    Answered(usize),
    Silence,
    /// It is not known yet: wait for the name, then ask again.
    Wait(Label),
    /// Another server has to be asked. The query has its number of bytes for EDNS there.
    Forward(Option<usize>),
}

/// The DNS server of one core.
pub struct Dns {
    settings: Arc<Settings>,
    known: Rc<Known>,
    epoch: Epoch,
    redo: Redo,
    readiness: Readiness,
    metrics: Metrics,
    /// What random numbers are made of: a secret, and how many there were.
    secret: RandomState,
    drawn: Cell<u64>,
    /// Queries that wait.
    waiting: Cell<usize>,
    /// The current second, and the strangers refused in it.
    refused: Cell<(u64, u32)>,
}

impl Dns {
    pub fn new(
        settings: Settings,
        shard_client: ShardClient,
        (epoch, redo): (Epoch, Redo),
        metrics: Metrics,
    ) -> Self {
        let settings = Arc::new(settings);
        Self {
            known: Rc::new(Known::new(Arc::clone(&settings), shard_client, epoch, metrics.clone())),
            settings,
            epoch,
            redo,
            readiness: Readiness::default(),
            metrics,
            secret: RandomState::new(),
            drawn: Cell::default(),
            waiting: Cell::default(),
            refused: Cell::default(),
        }
    }

    /// Responds with SERVFAIL while this node's instance lists are incomplete.
    #[must_use]
    pub fn with_readiness(self, readiness: Readiness) -> Self {
        Self { readiness, ..self }
    }

    /// A number that others cannot guess from those before.
    fn random(&self) -> u64 {
        self.drawn.set(self.drawn.get().wrapping_add(1));
        self.secret.hash_one(self.drawn.get())
    }

    /// Whether clients that provide services may not have registered again since the start.
    fn is_new(&self) -> bool {
        !self.redo.is_over()
    }

    /// Whether this client is answered: it is on this machine, or in a listed network.
    fn serves(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        ip.is_loopback()
            || ip == self.settings.own_ip
            || self.settings.listen.iter().any(|own| own.ip() == ip)
            || self.settings.networks.iter().any(|network| network.contains(ip))
    }

    /// Whether one more stranger may be told so in this second. His address may be forged, and
    /// belong to somebody who has not asked.
    fn may_refuse(&self) -> bool {
        let now_s = self.epoch.elapsed_us() / 1_000_000;
        let (second, count) = self.refused.get();
        let count = if second == now_s { count + 1 } else { 1 };
        self.refused.set((now_s, count));
        count <= REFUSED_A_SECOND_MAX
    }

    /// Answers a query, if what it needs is known. `is_last`: it has waited already.
    pub fn answer(
        &self,
        (packet, from): (&[u8], IpAddr),
        over: Over,
        is_last: bool,
        out: &mut [u8],
    ) -> Step {
        if !is_last {
            self.metrics.inc(match over {
                Over::Udp => Counter::DnsDatagrams,
                Over::Tcp => Counter::DnsStreamed,
            });
        }
        let is_served = self.serves(from);
        if !is_served && over == Over::Udp && !self.may_refuse() {
            return Step::Silence;
        }
        let query = match message::read(packet) {
            Ok(query) => query,
            Err(Unreadable::Silence) => return Step::Silence,
            Err(Unreadable::Answer(head, code, edns)) => {
                return self.end(Answer::bare(head, edns, out).code(code), code);
            }
        };
        let offered = query.edns.map_or(PLAIN_BYTES_MAX, |edns| usize::from(edns.bytes_max));
        let bytes_max = match over {
            Over::Udp => offered.clamp(PLAIN_BYTES_MAX, DATAGRAM_BYTES_MAX),
            Over::Tcp => out.len(),
        };
        let mut answer = Answer::to(&query, out, bytes_max);
        let has_upstreams = !self.settings.upstreams.is_empty();
        answer.offers_recursion(has_upstreams);
        if !is_served {
            // Over UDP never longer than the query, whose sender may be forged.
            return match over {
                Over::Udp => self.end(&mut answer, Code::Refused),
                Over::Tcp => self.refuse(answer, Code::Refused, PROHIBITED),
            };
        }
        if query.edns.is_some_and(|edns| edns.version > 0) {
            return self.end(answer.code(Code::BadVersion), Code::BadVersion);
        }
        let meaning = self.settings.zone.meaning(&query.name);
        if meaning == Meaning::Foreign {
            if has_upstreams && query.head.flags & WANTS_RECURSION != 0 {
                return Step::Forward(query.edns.map(|edns| edns.bytes_max_at));
            }
            return self.refuse(answer, Code::Refused, NOT_OURS);
        }
        if ![CLASS_IN, KIND_ANY].contains(&query.class) {
            return self.refuse(answer, Code::Refused, NOT_OURS);
        }
        answer.authoritative();
        self.of_zone(&query, meaning, answer, (over, is_last))
    }

    /// Takes a place for a query that waits. `None` if there are too many.
    fn wait(self: &Rc<Self>) -> Option<Waiting> {
        if self.waiting.get() >= WAITING_MAX {
            self.metrics.inc(Counter::LimitDnsWaiting);
            return None;
        }
        self.waiting.set(self.waiting.get() + 1);
        Some(Waiting(Rc::clone(self)))
    }
}

/// The place of a query that waits; given back when dropped.
struct Waiting(Rc<Dns>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.waiting.set(self.0.waiting.get() - 1);
    }
}

#[cfg(test)]
mod tests;
