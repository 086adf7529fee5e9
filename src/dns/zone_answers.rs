use super::cache::LookupState;
use super::limits::{NEGATIVE_TTL_S, TTL_MAX_S, TTL_MIN_S};
use super::message::{Query, Rcode};
use super::records::{ServiceRecords, SrvRecord, SrvTarget, WeightedItems};
use super::response_writer::{
    AMBIGUOUS, BUSY, ExtendedError, INCOMPLETE, NOT_READY, NOT_SERVED, ResponseWriter, Section,
    TYPE_A, TYPE_AAAA, TYPE_ANY, TYPE_NS, TYPE_SOA, TYPE_SRV, compression_pointer,
};
use super::zone::{NameKind, ServiceLabels, ServiceQuery, write_address_labels};
use super::{Dns, QueryAction, Transport};
use nacre_node::telemetry::counter::Counter;
use nacre_shards::problems::Kind;
use std::net::IpAddr;
use std::ops::ControlFlow::{Break, Continue};

pub(super) const QNAME_OFFSET: usize = 12;

const TARGET_OFFSET: usize = 18;

/// SOA timers in seconds, which only secondary DNS servers use.
const REFRESH_S: u32 = 60;
const RETRY_S: u32 = 10;
const EXPIRE_S: u32 = 3_600;

fn push_all(push: &mut dyn FnMut(u8), bytes: &[u8]) {
    bytes.iter().for_each(|byte| push(*byte));
}

pub(super) fn write_addr(
    response: &mut ResponseWriter<'_>,
    section: Section,
    at: usize,
    ttl_s: u32,
    ip: &[u8],
) -> bool {
    let kind = if ip.len() == 4 { TYPE_A } else { TYPE_AAAA };
    response.add_record(section, at, (kind, ttl_s), |push| push_all(push, ip))
}

impl Dns {
    pub(super) fn complete_response(
        &self,
        response: &mut ResponseWriter<'_>,
        code: Rcode,
    ) -> QueryAction {
        self.metrics.inc(match code {
            Rcode::NoError => Counter::DnsFound,
            Rcode::NxDomain => Counter::DnsNoName,
            Rcode::ServFail => Counter::DnsFailed,
            Rcode::Refused => Counter::DnsRefused,
            Rcode::FormErr | Rcode::BadVersion => Counter::DnsMalformed,
            Rcode::NotImp => Counter::DnsNotImplemented,
        });
        QueryAction::Respond(response.with_rcode(code).finish())
    }

    pub(super) fn reject(
        &self,
        mut response: ResponseWriter<'_>,
        code: Rcode,
        reason: ExtendedError,
    ) -> QueryAction {
        self.complete_response(response.with_extended_error(reason), code)
    }

    pub(super) fn respond_in_zone(
        &self,
        query: &Query<'_>,
        name_kind: NameKind,
        mut response: ResponseWriter<'_>,
        (from, transport, has_waited): (IpAddr, Transport, bool),
    ) -> QueryAction {
        let kind = |kind| [kind, TYPE_ANY].contains(&query.kind);
        match name_kind {
            NameKind::Apex => {
                if kind(TYPE_NS) {
                    self.write_ns(query, &mut response);
                }
                if kind(TYPE_SOA) {
                    self.write_soa(query, &mut response, Section::Answer, TTL_MAX_S);
                }
                self.respond_noerror(query, response, transport, NEGATIVE_TTL_S)
            }
            NameKind::Address(ip) => {
                let mut write = |octets: &[u8]| {
                    write_addr(&mut response, Section::Answer, QNAME_OFFSET, TTL_MAX_S, octets);
                };
                match ip {
                    IpAddr::V4(ip) if kind(TYPE_A) => write(&ip.octets()),
                    IpAddr::V6(ip) if kind(TYPE_AAAA) => write(&ip.octets()),
                    _ => {}
                }
                self.respond_noerror(query, response, transport, TTL_MAX_S)
            }
            NameKind::Service(service) => {
                let Some(label) = self.with_served_namespace(&service.label) else {
                    // QNAME minimization queries a name's parents, so they must exist (RFC 8020).
                    if service.has_addresses_below || self.ends_with_namespace(&service.label) {
                        return self.respond_noerror(query, response, transport, NEGATIVE_TTL_S);
                    }
                    self.record_rejection(from, Kind::DnsRefused, "nacre.dns.namespaces");
                    return self.reject(response, Rcode::Refused, NOT_SERVED);
                };
                if self.readiness.check_can_serve().is_err() {
                    self.record_rejection(from, Kind::Unavailable, "incomplete instance lists");
                    return self.reject(response, Rcode::ServFail, INCOMPLETE);
                }
                let may_be_alias = !service.srv_only && query.kind != TYPE_SRV;
                let flow = self.cache.with_state(&label, |state| match state {
                    LookupState::Pending if !has_waited => Break(QueryAction::Wait(label)),
                    LookupState::Service(records)
                        if may_be_alias && records.has_only_host_names() =>
                    {
                        Continue((self.choose_cname(records), response))
                    }
                    state => {
                        Break(self.respond_for_service(query, service, state, response, transport))
                    }
                });
                match flow {
                    Break(step) => step,
                    Continue((alias, response)) => self.respond_with_cname(
                        query,
                        (label, &alias),
                        response,
                        (transport, has_waited),
                    ),
                }
            }
            NameKind::Invalid | NameKind::OutsideZone => self.respond_nxdomain(query, response),
        }
    }

    /// Returns `label` with its namespace spelled as configured; `None` for an unserved namespace.
    pub(super) fn with_served_namespace(&self, label: &ServiceLabels) -> Option<ServiceLabels> {
        if self.settings.namespaces.is_none() {
            return Some(*label);
        }
        let [.., namespace] = label.parts()?;
        self.settings.served_namespace(namespace).map(|namespace| label.with_namespace(namespace))
    }

    /// Whether the name has the form `namespace` or `group.namespace` for a served namespace.
    fn ends_with_namespace(&self, label: &ServiceLabels) -> bool {
        let last = label.parts().map(|parts| parts[usize::from(label.label_count) - 1]);
        last.is_some_and(|last| self.settings.served_namespace(last).is_some())
    }

    fn respond_for_service(
        &self,
        query: &Query<'_>,
        service: ServiceQuery,
        state: &LookupState,
        mut response: ResponseWriter<'_>,
        transport: Transport,
    ) -> QueryAction {
        match state {
            LookupState::Pending | LookupState::Failed if self.is_warming_up() => {
                self.reject(response, Rcode::ServFail, NOT_READY)
            }
            LookupState::Pending | LookupState::Failed => {
                self.reject(response, Rcode::ServFail, BUSY)
            }
            LookupState::Ambiguous => self.reject(response, Rcode::ServFail, AMBIGUOUS),
            LookupState::Absent { .. } if self.is_warming_up() => {
                self.reject(response, Rcode::ServFail, NOT_READY)
            }
            LookupState::Absent { has_children }
                if *has_children || service.has_addresses_below =>
            {
                self.respond_noerror(query, response, transport, NEGATIVE_TTL_S)
            }
            LookupState::Absent { .. } => self.respond_nxdomain(query, response),
            LookupState::Service(records) if records.is_empty() && self.is_warming_up() => {
                self.reject(response, Rcode::ServFail, NOT_READY)
            }
            LookupState::Service(records) => {
                let ttl_s = self.ttl_s(records);
                let kind = if service.srv_only && query.kind != TYPE_SRV { 0 } else { query.kind };
                let all_fit = match kind {
                    TYPE_A => self.write_address_records(&mut response, &records.v4, ttl_s),
                    TYPE_AAAA => self.write_address_records(&mut response, &records.v6, ttl_s),
                    TYPE_SRV => self.write_srv_records(&mut response, &records.servers, ttl_s),
                    // An ANY query may be answered with a single record type (RFC 8482).
                    TYPE_ANY if records.v4.is_empty() => {
                        self.write_address_records(&mut response, &records.v6, ttl_s)
                    }
                    TYPE_ANY => self.write_address_records(&mut response, &records.v4, ttl_s),
                    _ => true,
                };
                if !all_fit && transport == Transport::Udp {
                    self.metrics.inc(Counter::DnsTruncated);
                    response.set_truncated();
                }
                self.respond_noerror(query, response, transport, ttl_s.min(NEGATIVE_TTL_S))
            }
        }
    }

    /// Returns the configured TTL, or else a tenth of the time since the service changed, so that
    /// volatile services are cached briefly.
    pub(super) fn ttl_s(&self, records: &ServiceRecords) -> u32 {
        if let Some(ttl_s) = self.settings.ttl_s {
            return ttl_s;
        }
        let age_ms = self.epoch.unix_ms().saturating_sub(records.changed_ms);
        u32::try_from(age_ms / 10_000).unwrap_or(TTL_MAX_S).clamp(TTL_MIN_S, TTL_MAX_S)
    }

    /// Returns whether all records fit.
    fn write_address_records<const N: usize>(
        &self,
        response: &mut ResponseWriter<'_>,
        ips: &WeightedItems<[u8; N]>,
        ttl_s: u32,
    ) -> bool {
        let mut ips = ips.weighted_rotation(self.secure_random());
        ips.all(|ip| write_addr(response, Section::Answer, QNAME_OFFSET, ttl_s, ip))
    }

    /// Writes SRV records, and as many of their targets' addresses as fit.
    fn write_srv_records(
        &self,
        response: &mut ResponseWriter<'_>,
        servers: &WeightedItems<SrvRecord>,
        ttl_s: u32,
    ) -> bool {
        let (random, start) = (self.secure_random(), response.len());
        let fits = |SrvRecord { target, port, weight }: &SrvRecord,
                    response: &mut ResponseWriter<'_>| {
            response.add_record(Section::Answer, QNAME_OFFSET, (TYPE_SRV, ttl_s), |push| {
                push_all(push, &[0, 0]);
                push_all(push, &weight.to_be_bytes());
                push_all(push, &port.to_be_bytes());
                target.write_name(&self.settings.zone, push);
            })
        };
        let count =
            servers.weighted_rotation(random).take_while(|server| fits(server, response)).count();
        let (mut at, mut last) = (start, None);
        for SrvRecord { target, .. } in servers.weighted_rotation(random).take(count) {
            let mut bytes = 0;
            target.write_name(&self.settings.zone, |_| bytes += 1);
            let target_at = at + TARGET_OFFSET;
            let fits = match target {
                // The target is out of reach of a 14-bit compression pointer.
                _ if target_at > 0x3fff => false,
                // Skip duplicate addresses; instances on the same host are adjacent.
                _ if last.replace(target) == Some(target) => true,
                SrvTarget::Address(IpAddr::V4(ip)) => {
                    write_addr(response, Section::Additional, target_at, TTL_MAX_S, &ip.octets())
                }
                SrvTarget::Address(IpAddr::V6(ip)) => {
                    write_addr(response, Section::Additional, target_at, TTL_MAX_S, &ip.octets())
                }
                SrvTarget::Host(_) => true,
            };
            if !fits {
                break;
            }
            at = target_at + bytes;
        }
        count == servers.len()
    }

    /// Completes a response for an existing name; an empty one gets an SOA with the negative TTL.
    fn respond_noerror(
        &self,
        query: &Query<'_>,
        mut response: ResponseWriter<'_>,
        transport: Transport,
        ttl_s: u32,
    ) -> QueryAction {
        if response.has_no_answers() && !(transport == Transport::Udp && response.is_truncated()) {
            self.write_soa(query, &mut response, Section::Authority, ttl_s);
        }
        self.complete_response(&mut response, Rcode::NoError)
    }

    fn respond_nxdomain(&self, query: &Query<'_>, mut response: ResponseWriter<'_>) -> QueryAction {
        self.write_soa(query, &mut response, Section::Authority, NEGATIVE_TTL_S);
        self.complete_response(&mut response, Rcode::NxDomain)
    }

    fn zone_offset(&self, query: &Query<'_>) -> usize {
        QNAME_OFFSET + self.settings.zone.prefix_len(&query.name).unwrap_or_default()
    }

    fn write_ns(&self, query: &Query<'_>, response: &mut ResponseWriter<'_>) {
        let zone_at = self.zone_offset(query);
        response.add_record(Section::Answer, zone_at, (TYPE_NS, TTL_MAX_S), |push| {
            write_address_labels(self.settings.own_ip, &mut *push);
            push_all(push, &compression_pointer(zone_at));
        });
    }

    /// Writes the SOA record. For a negative response, its MINIMUM field and its own TTL are both
    /// the negative TTL (RFC 2308 5).
    fn write_soa(
        &self,
        query: &Query<'_>,
        response: &mut ResponseWriter<'_>,
        section: Section,
        ttl_s: u32,
    ) {
        let zone_at = self.zone_offset(query);
        let serial = (self.epoch.unix_ms() / 1_000) as u32;
        response.add_record(section, zone_at, (TYPE_SOA, ttl_s), |push| {
            write_address_labels(self.settings.own_ip, &mut *push);
            push_all(push, &compression_pointer(zone_at));
            push_all(push, b"\x0ahostmaster");
            push_all(push, &compression_pointer(zone_at));
            for number in [serial, REFRESH_S, RETRY_S, EXPIRE_S, ttl_s.min(NEGATIVE_TTL_S)] {
                push_all(push, &number.to_be_bytes());
            }
        });
    }
}
