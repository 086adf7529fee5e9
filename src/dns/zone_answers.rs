//! Responses for the names in the zone.

use super::answer_writer::{
    Answer, BUSY, INCOMPLETE, KIND_A, KIND_AAAA, KIND_ANY, KIND_NS, KIND_SOA, KIND_SRV, NOT_READY,
    NOT_SERVED, Part, Reason, SEVERAL, pointer,
};
use super::known::State;
use super::limits::{NEGATIVE_TTL_S, TTL_MAX_S, TTL_MIN_S};
use super::message::{Code, Query};
use super::records::{Records, Server, Target, Weighted};
use super::zone::{Label, Meaning, Service, write_address};
use super::{Dns, Over, Step};
use nacre_node::telemetry::counter::Counter;
use std::net::IpAddr;
use std::ops::ControlFlow::{Break, Continue};

/// The offset of the question's name in every response.
pub(super) const ASKED_AT: usize = 12;

/// Bytes of an SRV record before its target.
const TARGET_AT: usize = 18;

/// SOA timers that only secondary servers use, seconds.
const REFRESH_S: u32 = 60;
const RETRY_S: u32 = 10;
const EXPIRE_S: u32 = 3_600;

fn push_all(push: &mut dyn FnMut(u8), bytes: &[u8]) {
    bytes.iter().for_each(|byte| push(*byte));
}

pub(super) fn write_ip(
    answer: &mut Answer<'_>,
    part: Part,
    at: usize,
    ttl_s: u32,
    ip: &[u8],
) -> bool {
    let kind = if ip.len() == 4 { KIND_A } else { KIND_AAAA };
    answer.record(part, at, (kind, ttl_s), |push| push_all(push, ip))
}

impl Dns {
    /// Completes a response and counts it.
    pub(super) fn end(&self, answer: &mut Answer<'_>, code: Code) -> Step {
        self.metrics.inc(match code {
            Code::NoError => Counter::DnsFound,
            Code::NoName => Counter::DnsNoName,
            Code::Failed => Counter::DnsFailed,
            Code::Refused => Counter::DnsRefused,
            Code::Malformed | Code::BadVersion => Counter::DnsMalformed,
            Code::NotBuilt => Counter::DnsNotBuilt,
        });
        Step::Answered(answer.code(code).end())
    }

    /// A response with only an error code and an extended error.
    pub(super) fn refuse(&self, mut answer: Answer<'_>, code: Code, reason: Reason) -> Step {
        self.end(answer.reason(reason), code)
    }

    /// Responds to a query for a name in the zone.
    pub(super) fn of_zone(
        &self,
        query: &Query<'_>,
        meaning: Meaning,
        mut answer: Answer<'_>,
        (over, is_last): (Over, bool),
    ) -> Step {
        let kind = |kind| [kind, KIND_ANY].contains(&query.kind);
        match meaning {
            Meaning::Apex => {
                if kind(KIND_NS) {
                    self.write_ns(query, &mut answer);
                }
                if kind(KIND_SOA) {
                    self.write_soa(query, &mut answer, Part::Answer, TTL_MAX_S);
                }
                self.finish(query, answer, over, NEGATIVE_TTL_S)
            }
            Meaning::Address(ip) => {
                match ip {
                    IpAddr::V4(ip) if kind(KIND_A) => {
                        write_ip(&mut answer, Part::Answer, ASKED_AT, TTL_MAX_S, &ip.octets());
                    }
                    IpAddr::V6(ip) if kind(KIND_AAAA) => {
                        write_ip(&mut answer, Part::Answer, ASKED_AT, TTL_MAX_S, &ip.octets());
                    }
                    _ => {}
                }
                self.finish(query, answer, over, TTL_MAX_S)
            }
            Meaning::Service(service) => {
                let Some(label) = self.served(&service.label) else {
                    // Resolvers that minimise queries look up the parents of a name (RFC 8020).
                    if service.has_addresses_below || self.ends_with_namespace(&service.label) {
                        return self.finish(query, answer, over, NEGATIVE_TTL_S);
                    }
                    return self.refuse(answer, Code::Refused, NOT_SERVED);
                };
                if self.readiness.check_lists().is_err() {
                    return self.refuse(answer, Code::Failed, INCOMPLETE);
                }
                let may_be_alias = !service.srv_only && query.kind != KIND_SRV;
                let flow = self.known.look(&label, |state| match state {
                    State::Asked if !is_last => Break(Step::Wait(label)),
                    State::Service(records) if may_be_alias && records.has_only_host_names() => {
                        Continue((self.alias(records), answer))
                    }
                    state => Break(self.of_service(query, service, state, answer, over)),
                });
                match flow {
                    Break(step) => step,
                    Continue((alias, answer)) => {
                        self.of_alias(query, (label, &alias), answer, (over, is_last))
                    }
                }
            }
            Meaning::Nothing | Meaning::Foreign => self.no_name(query, answer),
        }
    }

    /// The label with the configured spelling of its namespace; `None` if that is not served.
    pub(super) fn served(&self, label: &Label) -> Option<Label> {
        if self.settings.namespaces.is_none() {
            return Some(*label);
        }
        let [.., namespace] = label.parts()?;
        self.settings.namespace(namespace).map(|namespace| label.within(namespace))
    }

    /// Whether this is `namespace` or `group.namespace`, with a namespace that is served.
    fn ends_with_namespace(&self, label: &Label) -> bool {
        let last = label.parts().map(|parts| parts[usize::from(label.given) - 1]);
        last.is_some_and(|last| self.settings.namespace(last).is_some())
    }

    fn of_service(
        &self,
        query: &Query<'_>,
        service: Service,
        state: &State,
        mut answer: Answer<'_>,
        over: Over,
    ) -> Step {
        match state {
            State::Asked | State::Failed if self.is_new() => {
                self.refuse(answer, Code::Failed, NOT_READY)
            }
            State::Asked | State::Failed => self.refuse(answer, Code::Failed, BUSY),
            State::Several => self.refuse(answer, Code::Failed, SEVERAL),
            State::Absent { .. } if self.is_new() => self.refuse(answer, Code::Failed, NOT_READY),
            State::Absent { is_above } if *is_above || service.has_addresses_below => {
                self.finish(query, answer, over, NEGATIVE_TTL_S)
            }
            State::Absent { .. } => self.no_name(query, answer),
            State::Service(records) if records.is_empty() && self.is_new() => {
                self.refuse(answer, Code::Failed, NOT_READY)
            }
            State::Service(records) => {
                let ttl_s = self.ttl_s(records);
                let kind = if service.srv_only && query.kind != KIND_SRV { 0 } else { query.kind };
                let all = match kind {
                    KIND_A => self.write_ips(&mut answer, &records.v4, ttl_s),
                    KIND_AAAA => self.write_ips(&mut answer, &records.v6, ttl_s),
                    KIND_SRV => self.write_servers(&mut answer, &records.servers, ttl_s),
                    // One type is enough (RFC 8482).
                    KIND_ANY if records.v4.is_empty() => {
                        self.write_ips(&mut answer, &records.v6, ttl_s)
                    }
                    KIND_ANY => self.write_ips(&mut answer, &records.v4, ttl_s),
                    _ => true,
                };
                if !all && over == Over::Udp {
                    self.metrics.inc(Counter::DnsTruncated);
                    answer.truncated();
                }
                self.finish(query, answer, over, ttl_s.min(NEGATIVE_TTL_S))
            }
        }
    }

    /// A tenth of the time since the service changed, so that volatile services are cached briefly.
    pub(super) fn ttl_s(&self, records: &Records) -> u32 {
        if let Some(ttl_s) = self.settings.ttl_s {
            return ttl_s;
        }
        let age_ms = self.epoch.unix_ms().saturating_sub(records.changed_ms);
        u32::try_from(age_ms / 10_000).unwrap_or(TTL_MAX_S).clamp(TTL_MIN_S, TTL_MAX_S)
    }

    /// Returns whether all fit.
    fn write_ips<const N: usize>(
        &self,
        answer: &mut Answer<'_>,
        ips: &Weighted<[u8; N]>,
        ttl_s: u32,
    ) -> bool {
        let mut ips = ips.shuffled(self.random());
        ips.all(|ip| write_ip(answer, Part::Answer, ASKED_AT, ttl_s, ip))
    }

    /// Writes SRV records, and as many of their targets' addresses as fit.
    fn write_servers(
        &self,
        answer: &mut Answer<'_>,
        servers: &Weighted<Server>,
        ttl_s: u32,
    ) -> bool {
        let (random, start) = (self.random(), answer.len());
        let fits = |Server { target, port, weight }: &Server, answer: &mut Answer<'_>| {
            answer.record(Part::Answer, ASKED_AT, (KIND_SRV, ttl_s), |push| {
                push_all(push, &[0, 0]);
                push_all(push, &weight.to_be_bytes());
                push_all(push, &port.to_be_bytes());
                target.write(&self.settings.zone, push);
            })
        };
        let count = servers.shuffled(random).take_while(|server| fits(server, answer)).count();
        let (mut at, mut last) = (start, None);
        for Server { target, .. } in servers.shuffled(random).take(count) {
            let mut bytes = 0;
            target.write(&self.settings.zone, |_| bytes += 1);
            let target_at = at + TARGET_AT;
            let fits = match target {
                // Compression pointers have 14 bits.
                _ if target_at > 0x3fff => false,
                // Instances on the same host are adjacent.
                _ if last.replace(target) == Some(target) => true,
                Target::Address(IpAddr::V4(ip)) => {
                    write_ip(answer, Part::Additional, target_at, TTL_MAX_S, &ip.octets())
                }
                Target::Address(IpAddr::V6(ip)) => {
                    write_ip(answer, Part::Additional, target_at, TTL_MAX_S, &ip.octets())
                }
                Target::Host(_) => true,
            };
            if !fits {
                break;
            }
            at = target_at + bytes;
        }
        count == servers.len()
    }

    /// Completes a response for an existing name. Without records, it gets an SOA with the negative
    /// TTL.
    fn finish(&self, query: &Query<'_>, mut answer: Answer<'_>, over: Over, ttl_s: u32) -> Step {
        if answer.is_empty() && !(over == Over::Udp && answer.is_truncated()) {
            self.write_soa(query, &mut answer, Part::Authority, ttl_s);
        }
        self.end(&mut answer, Code::NoError)
    }

    fn no_name(&self, query: &Query<'_>, mut answer: Answer<'_>) -> Step {
        self.write_soa(query, &mut answer, Part::Authority, NEGATIVE_TTL_S);
        self.end(&mut answer, Code::NoName)
    }

    /// The offset of the zone's name in the question.
    fn zone_at(&self, query: &Query<'_>) -> usize {
        ASKED_AT + self.settings.zone.prefix(&query.name).unwrap_or_default()
    }

    fn write_ns(&self, query: &Query<'_>, answer: &mut Answer<'_>) {
        let zone_at = self.zone_at(query);
        answer.record(Part::Answer, zone_at, (KIND_NS, TTL_MAX_S), |push| {
            write_address(self.settings.own_ip, &mut *push);
            push_all(push, &pointer(zone_at));
        });
    }

    /// Its MINIMUM field is the negative TTL, and the record itself has the same TTL (RFC 2308 5).
    fn write_soa(&self, query: &Query<'_>, answer: &mut Answer<'_>, part: Part, ttl_s: u32) {
        let zone_at = self.zone_at(query);
        let serial = (self.epoch.unix_ms() / 1_000) as u32;
        answer.record(part, zone_at, (KIND_SOA, ttl_s), |push| {
            write_address(self.settings.own_ip, &mut *push);
            push_all(push, &pointer(zone_at));
            push_all(push, b"\x0ahostmaster");
            push_all(push, &pointer(zone_at));
            for number in [serial, REFRESH_S, RETRY_S, EXPIRE_S, ttl_s.min(NEGATIVE_TTL_S)] {
                push_all(push, &number.to_be_bytes());
            }
        });
    }
}
