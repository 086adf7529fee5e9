//! CNAME responses, for services whose instances have only host names.
//!
//! If the target is in this zone, its address records follow the CNAME (RFC 1034 4.3.2). Longer
//! CNAME chains are left to the resolver, so loops are harmless.

use super::cache::LookupState;
use super::limits::{ALIAS_TARGETS_MAX, LOOKUP_TIMEOUT, TTL_MAX_S};
use super::message::{DomainName, Query, Rcode};
use super::records::{ServiceRecords, SrvTarget};
use super::response_writer::{ResponseWriter, Section, TYPE_A, TYPE_AAAA, TYPE_CNAME};
use super::zone::{NameKind, ServiceLabels};
use super::zone_answers::{QNAME_OFFSET, write_addr};
use super::{Dns, QueryAction, Transport};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::with_timeout;
use std::net::IpAddr;

/// The offset of the target name within a CNAME record.
const TARGET_OFFSET: usize = 12;

pub(super) struct CnameRecord {
    target: SrvTarget,
    ttl_s: u32,
}

impl Dns {
    /// Picks the CNAME target by instance weight. `records` must not be empty.
    pub(super) fn choose_cname(&self, records: &ServiceRecords) -> CnameRecord {
        let server =
            records.servers.weighted_rotation(self.secure_random()).next().expect("an instance");
        CnameRecord { target: server.target.clone(), ttl_s: self.ttl_s(records) }
    }

    pub(super) fn respond_with_cname(
        &self,
        query: &Query<'_>,
        (label, alias): (ServiceLabels, &CnameRecord),
        mut response: ResponseWriter<'_>,
        (transport, has_waited): (Transport, bool),
    ) -> QueryAction {
        let at = response.len() + TARGET_OFFSET;
        let mut fits =
            response.add_record(Section::Answer, QNAME_OFFSET, (TYPE_CNAME, alias.ttl_s), |push| {
                alias.target.write_name(&self.settings.zone, push);
            });
        if fits && matches!(query.kind, TYPE_A | TYPE_AAAA) {
            let (is_v4, mut is_pending) = (query.kind == TYPE_A, false);
            let mut write =
                |ip: &[u8], ttl_s| write_addr(&mut response, Section::Answer, at, ttl_s, ip);
            fits = match self.classify_target(&alias.target) {
                NameKind::Address(IpAddr::V4(ip)) if is_v4 => write(&ip.octets(), TTL_MAX_S),
                NameKind::Address(IpAddr::V6(ip)) if !is_v4 => write(&ip.octets(), TTL_MAX_S),
                NameKind::Service(service) => self.cache.with_state(&service.label, |state| {
                    is_pending = matches!(state, LookupState::Pending);
                    let LookupState::Service(records) = state else { return true };
                    let (random, ttl_s) = (self.secure_random(), self.ttl_s(records));
                    match is_v4 {
                        true => records.v4.weighted_rotation(random).all(|ip| write(ip, ttl_s)),
                        false => records.v6.weighted_rotation(random).all(|ip| write(ip, ttl_s)),
                    }
                }),
                _ => true,
            };
            if is_pending && !has_waited {
                return QueryAction::Wait(label);
            }
        }
        if !fits && transport == Transport::Udp {
            self.metrics.inc(Counter::DnsTruncated);
            response.set_truncated();
        }
        self.complete_response(&mut response, Rcode::NoError)
    }

    /// Classifies a CNAME target. A service in a namespace that is not served is `Invalid`.
    fn classify_target(&self, target: &SrvTarget) -> NameKind {
        let SrvTarget::Host(wire) = target else { return NameKind::Invalid };
        let Some(name) = DomainName::from_wire(wire) else { return NameKind::Invalid };
        match self.settings.zone.classify(&name) {
            NameKind::Service(mut service) => match self.with_served_namespace(&service.label) {
                Some(label) if !service.srv_only => {
                    service.label = label;
                    NameKind::Service(service)
                }
                _ => NameKind::Invalid,
            },
            other => other,
        }
    }

    /// Waits up to [`LOOKUP_TIMEOUT`] until a service and its CNAME targets are cached.
    pub(super) async fn wait_until_cached(&self, label: &ServiceLabels) {
        let wait = async {
            self.cache.wait_resolved(label).await;
            for target in self.cache.with_state(label, |state| self.cname_target_services(state)) {
                self.cache.with_state(&target, |_| ());
                self.cache.wait_resolved(&target).await;
            }
        };
        with_timeout(LOOKUP_TIMEOUT, wait).await;
    }

    fn cname_target_services(&self, state: &LookupState) -> Vec<ServiceLabels> {
        let LookupState::Service(records) = state else { return Vec::new() };
        let count = if records.has_only_host_names() { ALIAS_TARGETS_MAX } else { 0 };
        let servers = records.servers.weighted_rotation(0).take(count);
        let labels = servers.filter_map(|server| match self.classify_target(&server.target) {
            NameKind::Service(service) => Some(service.label),
            _ => None,
        });
        labels.collect()
    }
}
