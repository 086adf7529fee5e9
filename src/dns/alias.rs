//! CNAME responses, for services whose instances have only host names.
//!
//! The addresses of a target in this zone follow the CNAME (RFC 1034 4.3.2). A second alias is left
//! to the resolver, so a loop costs nothing here.

use super::answer_writer::{Answer, KIND_A, KIND_AAAA, KIND_CNAME, Part};
use super::known::State;
use super::limits::{ALIAS_TARGETS_MAX, PATIENCE, TTL_MAX_S};
use super::message::{Code, Name, Query};
use super::records::{Records, Target};
use super::zone::{Label, Meaning};
use super::zone_answers::{ASKED_AT, write_ip};
use super::{Dns, Over, Step};
use nacre_node::telemetry::counter::Counter;
use nacre_runtime::executor::within;
use std::net::IpAddr;

/// Bytes of a CNAME record before its target.
const TARGET_AT: usize = 12;

pub(super) struct Alias {
    target: Target,
    ttl_s: u32,
}

impl Dns {
    /// Chooses an instance by weight. The service must have one.
    pub(super) fn alias(&self, records: &Records) -> Alias {
        let server = records.servers.shuffled(self.random()).next().expect("an instance");
        Alias { target: server.target.clone(), ttl_s: self.ttl_s(records) }
    }

    /// Responds with the alias of the service `label`.
    pub(super) fn of_alias(
        &self,
        query: &Query<'_>,
        (label, alias): (Label, &Alias),
        mut answer: Answer<'_>,
        (over, is_last): (Over, bool),
    ) -> Step {
        let at = answer.len() + TARGET_AT;
        let mut fits = answer.record(Part::Answer, ASKED_AT, (KIND_CNAME, alias.ttl_s), |push| {
            alias.target.write(&self.settings.zone, push);
        });
        if fits && matches!(query.kind, KIND_A | KIND_AAAA) {
            let (is_v4, mut is_pending) = (query.kind == KIND_A, false);
            let mut write = |ip: &[u8], ttl_s| write_ip(&mut answer, Part::Answer, at, ttl_s, ip);
            fits = match self.resolve(&alias.target) {
                Meaning::Address(IpAddr::V4(ip)) if is_v4 => write(&ip.octets(), TTL_MAX_S),
                Meaning::Address(IpAddr::V6(ip)) if !is_v4 => write(&ip.octets(), TTL_MAX_S),
                Meaning::Service(service) => self.known.look(&service.label, |state| {
                    is_pending = matches!(state, State::Asked);
                    let State::Service(records) = state else { return true };
                    let (random, ttl_s) = (self.random(), self.ttl_s(records));
                    match is_v4 {
                        true => records.v4.shuffled(random).all(|ip| write(ip, ttl_s)),
                        false => records.v6.shuffled(random).all(|ip| write(ip, ttl_s)),
                    }
                }),
                _ => true,
            };
            if is_pending && !is_last {
                return Step::Wait(label);
            }
        }
        if !fits && over == Over::Udp {
            self.metrics.inc(Counter::DnsTruncated);
            answer.truncated();
        }
        self.end(&mut answer, Code::NoError)
    }

    /// Resolves a target within this zone. A service that is not served resolves to nothing.
    fn resolve(&self, target: &Target) -> Meaning {
        let Target::Host(wire) = target else { return Meaning::Nothing };
        let Some(name) = Name::from_wire(wire) else { return Meaning::Nothing };
        match self.settings.zone.meaning(&name) {
            Meaning::Service(mut service) => match self.served(&service.label) {
                Some(label) if !service.srv_only => {
                    service.label = label;
                    Meaning::Service(service)
                }
                _ => Meaning::Nothing,
            },
            other => other,
        }
    }

    /// Waits until a service and the services that it is an alias for are cached, or for
    /// [`LOOKUP_TIMEOUT`].
    pub(super) async fn wait_until_cached(&self, label: &Label) {
        let wait = async {
            self.known.found_out(label).await;
            for target in self.known.look(label, |state| self.target_services(state)) {
                self.known.look(&target, |_| ());
                self.known.found_out(&target).await;
            }
        };
        within(PATIENCE, wait).await;
    }

    fn target_services(&self, state: &State) -> Vec<Label> {
        let State::Service(records) = state else { return Vec::new() };
        let count = if records.has_only_host_names() { ALIAS_TARGETS_MAX } else { 0 };
        let servers = records.servers.shuffled(0).take(count);
        let labels = servers.filter_map(|server| match self.resolve(&server.target) {
            Meaning::Service(service) => Some(service.label),
            _ => None,
        });
        labels.collect()
    }
}
