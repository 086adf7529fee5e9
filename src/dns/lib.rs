//! A DNS server for service discovery without an SDK. See README.md in this directory.
//!
//! Each core runs one [`Dns`] on the shared port ([`sockets`]). It maps the names of a
//! [`Zone`] to services, and responds from a per-core cache that watches them. A negative response
//! is sent only when it is certain, because resolvers cache it.

#![cfg_attr(not(test), warn(unused_crate_dependencies))]

mod alias;
mod cache;
mod forward;
pub mod limits;
mod message;
mod records;
mod response_writer;
pub mod sockets;
mod tcp;
mod udp;
mod zone;
mod zone_answers;

use ahash::RandomState;
use cache::NameCache;
use limits::{DATAGRAM_BYTES_MAX, DEFERRED_MAX, NO_EDNS_BYTES_MAX, REFUSED_PER_SECOND_MAX};
use message::{ParseError, RECURSION_DESIRED, Rcode};
use nacre_node::problems::record_rejection;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::health::Readiness;
use nacre_node::telemetry::metrics::CoreMetricsHandle as Metrics;
use nacre_runtime::clock::Epoch;
use nacre_runtime::clock::redo::ReregistrationPeriod;
use nacre_shards::config::table::Tables;
use nacre_shards::health::policy::Network;
use nacre_shards::problems::{Client, Kind, Report};
use response_writer::{CLASS_IN, NOT_AUTHORITATIVE, PROHIBITED, ResponseWriter, TYPE_ANY};
use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use zone::NameKind;
pub use zone::{ServiceLabels, Zone};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsSettings {
    pub listen: Vec<SocketAddr>,
    pub zone: Zone,
    /// The client networks that are served, besides localhost.
    pub networks: Vec<Network>,
    /// The namespaces that are served; `None` serves all.
    pub namespaces: Option<Vec<String>>,
    /// The servers that resolve names outside the zone.
    pub upstreams: Vec<SocketAddr>,
    pub upstream_timeout: Duration,
    /// The TTL of service records. If `None`, it is derived from the time since the last change.
    pub ttl_s: Option<u32>,
    /// This node's IP address, served in the zone's NS record.
    pub own_ip: IpAddr,
}

impl DnsSettings {
    fn served_namespace<'a>(&'a self, label: &'a str) -> Option<&'a str> {
        match &self.namespaces {
            None => Some(label),
            Some(served) => {
                served.iter().map(String::as_str).find(|name| name.eq_ignore_ascii_case(label))
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    Udp,
    Tcp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryAction {
    /// The response has been written to the buffer, and has this length in bytes.
    Respond(usize),
    Ignore,
    /// The name is not cached yet: wait until it is, then retry the query.
    Wait(ServiceLabels),
    /// Forward the query upstream. Holds the offset of the query's EDNS payload size field, if any.
    Forward(Option<usize>),
}

pub struct Dns {
    settings: Arc<DnsSettings>,
    cache: Rc<NameCache>,
    epoch: Epoch,
    reregistration: ReregistrationPeriod,
    readiness: Readiness,
    metrics: Metrics,
    problems: Option<Arc<Tables>>,
    /// The state of the random number generator: a secret hash key and a counter.
    random_key: RandomState,
    random_count: Cell<u64>,
    deferred: Cell<usize>,
    /// The current second, and how many REFUSED responses disallowed clients got during it.
    refused: Cell<(u64, u32)>,
}

impl Dns {
    /// If `tables` is given, private MCP servers are hidden, because DNS clients are anonymous.
    pub fn new(
        settings: DnsSettings,
        shard_client: ShardClient,
        (epoch, redo): (Epoch, ReregistrationPeriod),
        metrics: Metrics,
        tables: Option<Arc<Tables>>,
    ) -> Self {
        let settings = Arc::new(settings);
        Self {
            cache: Rc::new(NameCache::new(
                Arc::clone(&settings),
                shard_client,
                epoch,
                metrics.clone(),
                tables,
            )),
            settings,
            epoch,
            reregistration: redo,
            readiness: Readiness::default(),
            problems: None,
            metrics,
            random_key: RandomState::new(),
            random_count: Cell::default(),
            deferred: Cell::default(),
            refused: Cell::default(),
        }
    }

    /// Makes the server respond with SERVFAIL while this node's instance lists are incomplete.
    #[must_use]
    pub fn with_readiness(self, readiness: Readiness) -> Self {
        Self { readiness, ..self }
    }

    /// Makes the server record rejected queries among the client problems of `tables`.
    #[must_use]
    pub fn with_problems(self, tables: Arc<Tables>) -> Self {
        Self { problems: Some(tables), ..self }
    }

    #[cold]
    fn record_rejection(&self, from: IpAddr, kind: Kind, detail: &str) {
        let Some(tables) = &self.problems else { return };
        let report = Report { kind, client: Client::at(from), resource: None, detail };
        record_rejection(tables.local().problems(), &self.readiness, report, self.epoch.unix_ms());
    }

    fn secure_random(&self) -> u64 {
        self.random_count.set(self.random_count.get().wrapping_add(1));
        self.random_key.hash_one(self.random_count.get())
    }

    /// Whether the node started so recently that providers may not have re-registered yet.
    fn is_warming_up(&self) -> bool {
        !self.reregistration.is_over()
    }

    fn is_client_allowed(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        ip.is_loopback()
            || ip == self.settings.own_ip
            || self.settings.listen.iter().any(|own| own.ip() == ip)
            || self.settings.networks.iter().any(|network| network.contains(ip))
    }

    /// Rate-limits REFUSED responses, because source addresses can be spoofed.
    fn may_send_refused(&self) -> bool {
        let now_s = self.epoch.elapsed_us() / 1_000_000;
        let (second, count) = self.refused.get();
        let count = if second == now_s { count + 1 } else { 1 };
        self.refused.set((now_s, count));
        count <= REFUSED_PER_SECOND_MAX
    }

    /// Responds to a query from the cache. `has_waited` is true after a [`QueryAction::Wait`].
    pub fn respond(
        &self,
        (packet, from): (&[u8], IpAddr),
        transport: Transport,
        has_waited: bool,
        out: &mut [u8],
    ) -> QueryAction {
        if !has_waited {
            self.metrics.inc(match transport {
                Transport::Udp => Counter::DnsDatagrams,
                Transport::Tcp => Counter::DnsStreamed,
            });
        }
        let is_served = self.is_client_allowed(from);
        if !is_served && transport == Transport::Udp && !self.may_send_refused() {
            return QueryAction::Ignore;
        }
        let query = match message::parse(packet) {
            Ok(query) => query,
            Err(ParseError::Ignore) => return QueryAction::Ignore,
            Err(ParseError::Respond(head, code, edns)) => {
                return self.complete_response(
                    ResponseWriter::header_only(head, edns, out).with_rcode(code),
                    code,
                );
            }
        };
        let offered = query.edns.map_or(NO_EDNS_BYTES_MAX, |edns| usize::from(edns.bytes_max));
        let bytes_max = match transport {
            Transport::Udp => offered.clamp(NO_EDNS_BYTES_MAX, DATAGRAM_BYTES_MAX),
            Transport::Tcp => out.len(),
        };
        let mut response = ResponseWriter::new(&query, out, bytes_max);
        let has_upstreams = !self.settings.upstreams.is_empty();
        response.set_recursion_available(has_upstreams);
        if !is_served {
            self.record_rejection(from, Kind::DnsRefused, "nacre.dns.networks");
            // To prevent amplification, a UDP response here is never longer than the query.
            return match transport {
                Transport::Udp => self.complete_response(&mut response, Rcode::Refused),
                Transport::Tcp => self.reject(response, Rcode::Refused, PROHIBITED),
            };
        }
        if query.edns.is_some_and(|edns| edns.version > 0) {
            return self
                .complete_response(response.with_rcode(Rcode::BadVersion), Rcode::BadVersion);
        }
        let target = self.settings.zone.classify(&query.name);
        if target == NameKind::OutsideZone {
            if has_upstreams && query.header.flags & RECURSION_DESIRED != 0 {
                return QueryAction::Forward(query.edns.map(|edns| edns.bytes_max_at));
            }
            return self.reject(response, Rcode::Refused, NOT_AUTHORITATIVE);
        }
        if ![CLASS_IN, TYPE_ANY].contains(&query.class) {
            return self.reject(response, Rcode::Refused, NOT_AUTHORITATIVE);
        }
        response.set_authoritative();
        self.respond_in_zone(&query, target, response, (from, transport, has_waited))
    }

    /// Takes a permit for a query that must wait. Returns `None` if too many are waiting.
    fn try_defer_query(self: &Rc<Self>, from: IpAddr) -> Option<DeferredQueryPermit> {
        if self.deferred.get() >= DEFERRED_MAX {
            self.metrics.inc(Counter::LimitDnsWaiting);
            self.record_rejection(from, Kind::Limit, "too many DNS queries are waiting");
            return None;
        }
        self.deferred.set(self.deferred.get() + 1);
        Some(DeferredQueryPermit(Rc::clone(self)))
    }
}

struct DeferredQueryPermit(Rc<Dns>);

impl Drop for DeferredQueryPermit {
    fn drop(&mut self) {
        self.0.deferred.set(self.0.deferred.get() - 1);
    }
}

#[cfg(test)]
mod tests;
