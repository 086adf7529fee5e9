//! A DNS server for service discovery without an SDK. See README.md in this directory.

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

/// The DNS settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The listen addresses, for UDP and TCP.
    pub listen: Vec<SocketAddr>,
    pub zone: Zone,
    /// The client networks that are served, besides localhost.
    pub networks: Vec<Network>,
    /// The namespaces that are served; `None` is all.
    pub namespaces: Option<Vec<String>>,
    /// The servers that resolve names outside the zone.
    pub upstreams: Vec<SocketAddr>,
    /// The timeout of each upstream server.
    pub upstream_timeout: Duration,
    /// The TTL of service records; `None`: it depends on how recently the service changed.
    pub ttl_s: Option<u32>,
    /// This node's address, for the zone's NS record.
    pub own_ip: IpAddr,
}

impl Settings {
    /// The namespace that a label maps to, if it is served.
    fn namespace<'a>(&'a self, label: &'a str) -> Option<&'a str> {
        match &self.namespaces {
            None => Some(label),
            Some(served) => {
                served.iter().map(String::as_str).find(|name| name.eq_ignore_ascii_case(label))
            }
        }
    }
}

/// The transport of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Over {
    Udp,
    Tcp,
}

/// What to do with a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The response is written and has this length.
    Answered(usize),
    Silence,
    /// The name is not cached yet: wait for it, then retry.
    Wait(Label),
    /// Forward the query upstream. The value is the offset of its EDNS payload size.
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
    /// The random number generator: a secret key and a counter.
    secret: RandomState,
    drawn: Cell<u64>,
    /// The number of deferred queries.
    waiting: Cell<usize>,
    /// The current second, and the REFUSED responses to disallowed clients in it.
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

    /// An unpredictable random number.
    fn random(&self) -> u64 {
        self.drawn.set(self.drawn.get().wrapping_add(1));
        self.secret.hash_one(self.drawn.get())
    }

    /// Whether the node has just started, so that providers may not have re-registered yet.
    fn is_new(&self) -> bool {
        !self.redo.is_over()
    }

    /// Whether this client is served: it is local, or in a listed network.
    fn serves(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        ip.is_loopback()
            || ip == self.settings.own_ip
            || self.settings.listen.iter().any(|own| own.ip() == ip)
            || self.settings.networks.iter().any(|network| network.contains(ip))
    }

    /// Rate-limits REFUSED responses, because source addresses can be spoofed.
    fn may_refuse(&self) -> bool {
        let now_s = self.epoch.elapsed_us() / 1_000_000;
        let (second, count) = self.refused.get();
        let count = if second == now_s { count + 1 } else { 1 };
        self.refused.set((now_s, count));
        count <= REFUSED_A_SECOND_MAX
    }

    /// Responds to a query from the cache. `has_waited`: it is the retry after [`Step::Wait`].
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
            // Over UDP the response is never longer than the query, whose source may be spoofed.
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

    /// A permit for a deferred query. `None` if there are too many.
    fn wait(self: &Rc<Self>) -> Option<Waiting> {
        if self.waiting.get() >= WAITING_MAX {
            self.metrics.inc(Counter::LimitDnsWaiting);
            return None;
        }
        self.waiting.set(self.waiting.get() + 1);
        Some(Waiting(Rc::clone(self)))
    }
}

/// The permit of a deferred query; released on drop.
struct Waiting(Rc<Dns>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.waiting.set(self.0.waiting.get() - 1);
    }
}

#[cfg(test)]
mod tests;
