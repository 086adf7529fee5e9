//! Extra calls of a client group: queries, service list pages and short-lived registrations.
//!
//! Calls start on a fixed schedule, round-robin over the clients; latency counts from the scheduled
//! time. Of ten calls, seven query a subscribed service, one lists a page of services, and two
//! register an instance of another service and then deregister it.

use super::{ClientGroup, EventContext, EventLoop, STARTS_PER_ITERATION, TAG_MIX};
use crate::check::ResponseChecker;
use crate::report::Report;
use crate::scenario::feed;
use crate::scenario::schedule::Schedule;
use crate::scenario::{report_errors, report_wrong_responses};
use crate::series::Series;
use crate::session::Shared;
use nacre_proto::client::request::{InstanceRequest, ServiceListRequest, ServiceQueryRequest};
use std::time::Duration;

const PAGE_SIZE: usize = 10;

/// Number of services for short-lived registrations. Few, so that load creates and removes them.
const TRANSIENT_SERVICES: usize = 1_000;

/// Call kinds, stored in the second byte of a call's tag.
const QUERY: u32 = 0;
const LIST: u32 = 1;
const REGISTER: u32 = 2;
const DEREGISTER: u32 = 3;

/// The order of the call kinds, repeated for the whole run.
const CALL_SEQUENCE: [u32; 10] =
    [QUERY, QUERY, REGISTER, QUERY, QUERY, LIST, QUERY, REGISTER, QUERY, QUERY];

/// Series name, report label and response type of each call kind.
const CALL_KINDS: [(&str, &str, &str); 4] = [
    ("query", "query", "QueryServiceResponse"),
    ("list", "page of the list", "ServiceListResponse"),
    ("register", "register", "InstanceResponse"),
    ("deregister", "deregister", "InstanceResponse"),
];

pub(in crate::scenario) struct MixedCalls {
    schedule: Schedule,
    rate: usize,
    run: String,
    series: [Series; 4],
    checkers: [ResponseChecker; 4],
    /// Number of query responses with an outdated instance list and no change in flight.
    stale: u64,
    wrong: u64,
    skipped: u64,
}

impl MixedCalls {
    /// Creates a mix of `rate` calls per second, which begins at [`MixedCalls::start_measurement`].
    pub(in crate::scenario) fn new(rate: usize, run: &str) -> Self {
        Self {
            schedule: Schedule::new(Duration::ZERO, 0, 0),
            rate,
            run: format!("{run}-visit"),
            series: Default::default(),
            checkers: CALL_KINDS.map(|(_, _, response)| ResponseChecker::accept_any(response)),
            stale: 0,
            wrong: 0,
            skipped: 0,
        }
    }

    pub(in crate::scenario) fn start_measurement(&mut self, time: Duration, now_ns: u64) {
        self.schedule = Schedule::new(Duration::from_secs(1), self.rate, now_ns);
        self.series.iter_mut().for_each(|series| series.restart(now_ns, time));
    }

    pub(super) fn stop(&mut self) {
        self.schedule = Schedule::new(Duration::ZERO, 0, 0);
    }

    pub(super) fn start_due_calls(&mut self, group: &ClientGroup, drive: &mut EventLoop) -> u64 {
        for _ in 0..STARTS_PER_ITERATION {
            let Some((number, intended_ns)) = self.schedule.pop_due(drive.now_ns()) else { break };
            let client = (number % group.topology.clients as u64) as u32;
            let kind = CALL_SEQUENCE[number as usize % CALL_SEQUENCE.len()];
            let at = number as usize % group.topology.per_client;
            let message = match kind {
                QUERY => query_request(group, client, at),
                LIST => service_list_request(group, number),
                _ => self.instance_request(client, "registerInstance"),
            };
            let tag = TAG_MIX | kind << 8 | (at as u32) << 16;
            self.skipped += u64::from(!drive.call(client, &message, tag, intended_ns));
        }
        self.schedule.due_ns()
    }

    fn instance_request(&self, client: u32, operation: &str) -> Vec<u8> {
        let instance = feed::instance(client as usize, 0, 0);
        let service = client as usize % TRANSIENT_SERVICES;
        Shared::encode(&InstanceRequest {
            operation: operation.into(),
            ..feed::register_request(&self.run, service, instance)
        })
    }

    pub(super) fn on_response(
        &mut self,
        group: &mut ClientGroup,
        cx: &mut EventContext<'_>,
        tag: u32,
        intended_ns: u64,
        message: &[u8],
    ) {
        let kind = (tag >> 8 & 0xff) as usize;
        let Some(checker) = self.checkers.get_mut(kind) else { return };
        let is_valid = checker.check(message);
        self.series[kind].record(cx.now_ns, cx.now_ns - intended_ns);
        if is_valid && kind as u32 == QUERY {
            self.check_list(group, cx.client, (tag >> 16) as usize, message);
        }
        if kind as u32 == REGISTER {
            let message = self.instance_request(cx.client, "deregisterInstance");
            let now_ns = cx.now_ns;
            self.skipped += u64::from(!cx.call(&message, TAG_MIX | DEREGISTER << 8, now_ns));
        }
    }

    fn check_list(&mut self, group: &mut ClientGroup, client: u32, at: usize, message: &[u8]) {
        let body = nacre_client::envelope::decode(message).map(|payload| payload.body);
        let list = body.ok().and_then(|body| group.lists.get_or_decode(body));
        let service = group.topology.subscribed_service(client as usize, at);
        match list.filter(|list| list.is_complete(service, group.topology.instance_count(service)))
        {
            None => self.wrong += 1,
            Some(list) => self.stale += u64::from(!group.oracle.is_expected(&list)),
        }
    }

    pub(super) fn report_results(&self, report: &mut Report) {
        for ((name, label, _), series) in CALL_KINDS.iter().zip(&self.series) {
            report.add_series(name, label, series);
        }
        // Stale responses are not failures: a push can overtake a response on another connection.
        report.add_count("answers_behind", self.stale, "answers a push had overtaken");
        let counts = [
            (self.wrong, "queries answered with another or a partial list"),
            (self.skipped, "calls left out: no room on their connection"),
        ];
        report_errors(&counts, report);
        self.checkers.iter().for_each(|checker| report_wrong_responses(checker, None, report));
    }
}

fn query_request(group: &ClientGroup, client: u32, at: usize) -> Vec<u8> {
    let service = group.topology.subscribed_service(client as usize, at);
    Shared::encode(&ServiceQueryRequest {
        namespace: Some("public".into()),
        service_name: Some(feed::service_name(&group.settings.run, service)),
        group_name: Some("DEFAULT_GROUP".into()),
        cluster: Some(String::new()),
        ..ServiceQueryRequest::default()
    })
}

fn service_list_request(group: &ClientGroup, number: u64) -> Vec<u8> {
    let pages = group.topology.service_count().div_ceil(PAGE_SIZE) as u64;
    Shared::encode(&ServiceListRequest {
        namespace: Some("public".into()),
        service_name: Some(String::new()),
        group_name: Some("DEFAULT_GROUP".into()),
        page_no: (number % pages + 1) as i64,
        page_size: PAGE_SIZE as i64,
        ..ServiceListRequest::default()
    })
}
