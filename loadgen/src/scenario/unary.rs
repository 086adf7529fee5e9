//! `unary`: one kind of request in a closed or open loop; every response is checked.
//!
//! Closed loop: a fixed number of calls is always in progress. Open loop: calls start on a
//! schedule, independent of the server, and latency counts from the scheduled time, which avoids
//! coordinated omission.

mod etcd;
mod h2;
mod load;

use super::config::wire;
use super::feed::{self, RequestSource, WriteGenerator};
use super::{CostSnapshot, Driver, Target};
use crate::check::ResponseChecker;
use crate::drive::{EventLoop, Traffic};
use crate::report::Report;
use load::{OpenLoopPacer, UnaryWorkload};
use nacre_proto::client::request::{
    BatchInstanceRequest, HealthCheckRequest, ServerCheckRequest, ServiceListRequest,
    ServiceQueryRequest, SubscribeServiceRequest,
};
use nacre_proto::client::response::{
    ConfigQueryResponse, QueryServiceResponse, ServiceListResponse, SubscribeServiceResponse,
};
use std::io;
use std::time::Duration;

const QUERY_INSTANCES: usize = 10;

const CONTENT_BYTES: usize = 1_024;

const PAGE_SIZE: usize = 10;

/// Number of distinct service list pages that the requests cycle through.
const PAGES: usize = 64;

/// The request to measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Request {
    HealthCheck,
    ServerCheck,
    ServiceQuery,
    Register,
    ServiceList,
    Subscribe,
    ConfigPublish,
    ConfigQuery,
    /// etcd's Put of 1 KiB; needs --driver h2, and etcd's client port at the target's port + 1000
    EtcdPut,
    /// etcd's serializable Range of one such key
    EtcdRange,
}

#[derive(Debug, Clone)]
pub struct Plan {
    pub request: Request,
    pub connections: usize,
    /// The number of concurrent calls in a closed-loop run, over all connections.
    pub in_flight: usize,
    /// Calls per second in an open-loop run; `None` in a closed-loop run.
    pub rate: Option<u64>,
    pub warmup: Duration,
    pub duration: Duration,
    pub services: usize,
    /// Prefix of this run's service names.
    pub run: String,
}

pub fn run(plan: &Plan, target: &Target) -> io::Result<Report> {
    if matches!(plan.request, Request::EtcdPut | Request::EtcdRange) && target.driver != Driver::H2
    {
        return Err(io::Error::other("etcd requests need --driver h2"));
    }
    target.check_enough_for_threads(plan.connections, "connections")?;
    match plan.rate {
        Some(rate) => target.check_enough_for_threads(rate as usize, "calls per second")?,
        None => target.check_enough_for_threads(plan.in_flight, "calls in flight")?,
    }
    target.run_on_threads(request_name(plan.request), describe_workload(plan), |target, report| {
        let team = &target.team;
        let plan = Plan {
            connections: team.thread_share(plan.connections),
            in_flight: team.thread_share(plan.in_flight),
            rate: plan.rate.map(|rate| team.thread_share(rate as usize) as u64),
            services: team.thread_share(plan.services).max(1),
            run: team.name_prefix(&plan.run),
            ..*plan
        };
        match target.driver {
            Driver::Native => run_on_native_driver(&plan, target, report),
            Driver::H2 => h2::run(&plan, target, report),
        }
    })
}

fn run_on_native_driver(plan: &Plan, target: &Target, report: &mut Report) -> io::Result<()> {
    let mut drive = target.new_event_loop("naming", plan.connections)?;
    connect_and_seed_data(plan, &mut drive)?;
    let (feed, checker) = requests_and_response_checker(plan);
    let mut load = UnaryWorkload::new(feed, checker, plan.rate.is_none());
    drive.wait_at_barrier(&mut load)?;
    let begin_ns = drive.now_ns() + plan.warmup.as_nanos() as u64;
    load.window = (begin_ns, begin_ns + plan.duration.as_nanos() as u64);
    load.latency.restart(begin_ns, plan.duration);
    let mut pacer = OpenLoopPacer::new(plan, drive.now_ns());
    pacer.run_until(begin_ns, &mut drive, &mut load)?;
    end_warmup(&mut load.checker, report);
    let server = target.server.as_ref();
    let before = CostSnapshot::capture(server, &drive)?;
    let first = drive.traffic_bytes();
    load.succeeded = 0;
    pacer.run_until(load.window.1, &mut drive, &mut load)?;
    let (done, last) = (load.succeeded, drive.traffic_bytes());
    let after = CostSnapshot::capture(server, &drive)?;
    let late = pacer.backlog_len();
    load.drain_in_flight(&mut drive)?;
    after.report_requests(&before, done, &load.latency, report);
    report_wire_sizes(first, last, done, report);
    load.report_failures(&drive, late, report);
    Ok(())
}

/// Ends the warm-up. Nacos serves a new config only some time after acknowledging the publish, so
/// if the first warm-up error is "config data not exist", the errors are only noted.
fn end_warmup(checker: &mut ResponseChecker, report: &mut Report) {
    if checker.errors().1.is_some_and(|first| first.contains("config data not exist")) {
        let count = checker.take_wrong_count();
        report.add_note(format!("{count} warm-up queries failed, first: config data not exist"));
    }
}

/// Reports the bytes sent and received per call, for comparison with the `echo` scenario.
fn report_wire_sizes(first: Traffic, last: Traffic, done: u64, report: &mut Report) {
    let per_call = |last: u64, first: u64| (last - first) as f64 / done.max(1) as f64;
    let sent = per_call(last.sent_bytes, first.sent_bytes);
    let received = per_call(last.received_bytes, first.received_bytes);
    let text = format!("{sent:.1} B sent, {received:.1} B received");
    report.add_figure("request_wire_bytes", sent, "wire/request", text);
    report.add_hidden_figure("answer_wire_bytes", received);
}

pub fn request_name(request: Request) -> &'static str {
    match request {
        Request::HealthCheck => "health-check",
        Request::ServerCheck => "server-check",
        Request::ServiceQuery => "service-query",
        Request::Register => "register",
        Request::ServiceList => "service-list",
        Request::Subscribe => "subscribe",
        Request::ConfigPublish => "config-publish",
        Request::ConfigQuery => "config-query",
        Request::EtcdPut => "etcd-put",
        Request::EtcdRange => "etcd-range",
    }
}

fn describe_workload(plan: &Plan) -> String {
    let load = match plan.rate {
        Some(rate) => format!("open loop {rate}/s"),
        None => format!("closed loop, {} in flight", plan.in_flight),
    };
    let (connections, services) = (plan.connections, plan.services);
    let seconds = plan.duration.as_secs_f64();
    format!("{connections} connections, {services} services, {load}, {seconds} s")
}

fn connect_and_seed_data(plan: &Plan, drive: &mut EventLoop) -> io::Result<()> {
    let empty = RequestSource::Cycle(Vec::new());
    let mut setup =
        UnaryWorkload::new(empty, ResponseChecker::accept_any("InstanceResponse"), true);
    drive.open_clients(plan.connections, &mut setup)?;
    if drive.ready_count() == 0 {
        let (_, reasons) = drive.lost_connections();
        return Err(io::Error::other(format!("no client could set up: {reasons:?}")));
    }
    let Some(requests) = setup_requests(plan) else { return Ok(()) };
    (setup.feed, setup.checker) = requests;
    if plan.request == Request::ServiceQuery {
        // Register each instance batch only once: a repeat by another client would add instances.
        setup.limit = plan.services as u64;
    }
    setup.window = (0, u64::MAX);
    setup.start_closed_loop(drive, plan.connections, plan.in_flight.max(plan.connections));
    while !setup.stop_if_all_sent() || setup.completed() < setup.limit {
        drive.run_once(Duration::from_millis(100), &mut setup)?;
        setup.retry_blocked_calls(drive);
        setup.check_preparation(drive)?;
        if drive.is_interrupted() {
            return Err(io::Error::new(io::ErrorKind::Interrupted, "interrupted while preparing"));
        }
    }
    match setup.checker.errors() {
        (0, _) => Ok(()),
        (count, reason) => {
            let reason = reason.unwrap_or_default();
            Err(io::Error::other(format!("{count} wrong answers while preparing, first: {reason}")))
        }
    }
}

fn setup_requests(plan: &Plan) -> Option<(RequestSource, ResponseChecker)> {
    match plan.request {
        Request::HealthCheck | Request::ServerCheck => None,
        Request::ServiceQuery => {
            let feed =
                RequestSource::cycle((0..plan.services).map(|at| batch_request(&plan.run, at)));
            Some((feed, ResponseChecker::accept_any("BatchInstanceResponse")))
        }
        Request::Register | Request::ServiceList | Request::Subscribe => {
            Some((register_requests(plan), ResponseChecker::accept_any("InstanceResponse")))
        }
        Request::ConfigPublish | Request::ConfigQuery => {
            Some((publish_requests(plan), ResponseChecker::accept_any("ConfigPublishResponse")))
        }
        Request::EtcdPut | Request::EtcdRange => Some(etcd::put_requests(plan)),
    }
}

fn register_requests(plan: &Plan) -> RequestSource {
    RequestSource::Register(WriteGenerator::for_services(
        &plan.run,
        plan.services,
        plan.connections,
    ))
}

fn publish_requests(plan: &Plan) -> RequestSource {
    let (configs, clients) = (plan.services, plan.connections);
    RequestSource::Register(WriteGenerator::for_configs(&plan.run, configs, clients, CONTENT_BYTES))
}

fn batch_request(run: &str, service: usize) -> BatchInstanceRequest {
    BatchInstanceRequest {
        namespace: Some("public".into()),
        service_name: Some(feed::service_name(run, service)),
        group_name: Some("DEFAULT_GROUP".into()),
        operation: "batchRegisterInstance".into(),
        instances: (0..QUERY_INSTANCES).map(|at| feed::instance(at, 0, 0)).collect(),
        ..BatchInstanceRequest::default()
    }
}

fn requests_and_response_checker(plan: &Plan) -> (RequestSource, ResponseChecker) {
    let service = |at| Some(feed::service_name(&plan.run, at));
    let (public, group) = (Some("public".to_owned()), Some("DEFAULT_GROUP".to_owned()));
    match plan.request {
        Request::HealthCheck => (
            RequestSource::cycle([HealthCheckRequest::default()]),
            ResponseChecker::accept_any("HealthCheckResponse"),
        ),
        Request::ServerCheck => (
            RequestSource::cycle([ServerCheckRequest::default()]),
            ResponseChecker::accept_any("ServerCheckResponse"),
        ),
        Request::Register => {
            (register_requests(plan), ResponseChecker::accept_any("InstanceResponse"))
        }
        Request::ConfigPublish => {
            (publish_requests(plan), ResponseChecker::accept_any("ConfigPublishResponse"))
        }
        Request::EtcdPut => etcd::put_requests(plan),
        Request::EtcdRange => etcd::range_requests(plan),
        Request::ConfigQuery => {
            let query = |at| wire::encode_query(&plan.run, at, false);
            let feed = RequestSource::Cycle((0..plan.services).map(query).collect());
            (feed, ResponseChecker::new("ConfigQueryResponse", Box::new(check_content_length)))
        }
        Request::ServiceQuery => {
            let requests = (0..plan.services).map(|at| ServiceQueryRequest {
                namespace: public.clone(),
                service_name: service(at),
                group_name: group.clone(),
                cluster: Some(String::new()),
                ..ServiceQueryRequest::default()
            });
            (
                RequestSource::cycle(requests),
                ResponseChecker::new("QueryServiceResponse", Box::new(check_instance_count)),
            )
        }
        Request::ServiceList => {
            let pages = plan.services.div_ceil(PAGE_SIZE).clamp(1, PAGES);
            let step = (plan.services / PAGE_SIZE / pages).max(1);
            let requests = (0..pages).map(|page| ServiceListRequest {
                namespace: public.clone(),
                service_name: Some(String::new()),
                group_name: group.clone(),
                page_no: (page * step + 1) as i64,
                page_size: PAGE_SIZE as i64,
                ..ServiceListRequest::default()
            });
            let min_count = plan.services;
            let test = move |body: &[u8]| check_service_list_page(body, min_count);
            let checker = ResponseChecker::new("ServiceListResponse", Box::new(test));
            (RequestSource::cycle(requests), checker)
        }
        Request::Subscribe => {
            let requests = (0..plan.services * 2).map(|at| SubscribeServiceRequest {
                namespace: public.clone(),
                service_name: service(at % plan.services),
                group_name: group.clone(),
                subscribe: at < plan.services,
                clusters: Some(String::new()),
                ..SubscribeServiceRequest::default()
            });
            (
                RequestSource::cycle(requests),
                ResponseChecker::new("SubscribeServiceResponse", Box::new(check_service_info)),
            )
        }
    }
}

fn check_instance_count(body: &[u8]) -> Result<(), String> {
    let response: QueryServiceResponse = serde_json::from_slice(body).map_err(|e| e.to_string())?;
    match response.service_info.map_or(0, |info| info.hosts.len()) {
        QUERY_INSTANCES => Ok(()),
        other => Err(format!("{other} instances instead of {QUERY_INSTANCES}")),
    }
}

fn check_content_length(body: &[u8]) -> Result<(), String> {
    let response: ConfigQueryResponse = serde_json::from_slice(body).map_err(|e| e.to_string())?;
    match response.content.map_or(0, |content| content.len()) {
        CONTENT_BYTES => Ok(()),
        other => Err(format!("{other} bytes instead of {CONTENT_BYTES}")),
    }
}

fn check_service_list_page(body: &[u8], services: usize) -> Result<(), String> {
    let response: ServiceListResponse = serde_json::from_slice(body).map_err(|e| e.to_string())?;
    let names = response.service_names.map_or(0, |names| names.len());
    if response.count < services as i64 || names != PAGE_SIZE.min(services) {
        return Err(format!("{names} names of {}", response.count));
    }
    Ok(())
}

fn check_service_info(body: &[u8]) -> Result<(), String> {
    let response: SubscribeServiceResponse =
        serde_json::from_slice(body).map_err(|e| e.to_string())?;
    response.service_info.map(drop).ok_or_else(|| "no serviceInfo".to_owned())
}
