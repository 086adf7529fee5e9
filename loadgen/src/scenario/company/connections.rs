//! Passes requests and events between the connections and the processes.
//!
//! Clients are numbered in this order: the naming connections, the config connections, and the
//! administrator who changes configs. Besides keepalives, each has at most one call in flight.

use super::configs::ConfigClients;
use super::layout::Company;
use super::naming::NamingClients;
use super::retries::Retries;
use super::wire::{self, Outcome, Request};
use crate::auth::AccessToken;
use crate::check::ResponseChecker;
use crate::drive::{EventContext, EventLoop, Scenario};
use crate::push;
use crate::report::Report;
use crate::scenario::clients::redo::{Reconnector, RedoClients};
use crate::scenario::{Target, report_wrong_responses};
use crate::sdk::Sdk;
use crate::series::Series;
use crate::session::{Event, Shared};
use nacre_client::envelope::Envelope;
use std::time::Duration;

const TAG_REQUEST: u32 = 1;
pub(super) const TAG_KEEPALIVE: u32 = 2;

/// The stages of the fleet's start. Each also allows the requests of the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Connect,
    Listen,
    Register,
    Subscribe,
}

#[derive(Clone, Copy)]
enum Role {
    Naming(usize),
    Config(usize),
    Publisher,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    /// Not connected, or waiting for the redo task.
    Offline,
    Idle,
    Calling,
}

pub(super) struct Connections<'a> {
    company: &'a Company,
    pub(super) stage: Stage,
    pub(super) naming: NamingClients<'a>,
    pub(super) configs: ConfigClients<'a>,
    /// The token of each process; empty without authentication.
    pub(super) tokens: Vec<AccessToken>,
    admin_token: Option<AccessToken>,
    activities: Vec<Activity>,
    /// Clients that may have a request to send.
    woken: Vec<u32>,
    /// Requests that wait for their connection's flow-control window.
    unsent: Vec<(u32, Vec<u8>)>,
    in_flight: usize,
    /// The SDK as which the clients identify. A server redirects each in its own way.
    sdk: Sdk,
    /// `None` if every rejection is a fault.
    pub(super) retries: Option<Retries>,
    /// `None` only while it runs.
    reconnector: Option<Reconnector>,
    keepalive_checker: ResponseChecker,
    keepalive: Series,
    rejections: u64,
    first_rejection: Option<String>,
}

impl<'a> Connections<'a> {
    pub(super) fn new(company: &'a Company, tokens: Vec<AccessToken>, target: &Target) -> Self {
        let count = 2 * company.processes.len() + 1;
        Self {
            company,
            stage: Stage::Connect,
            naming: NamingClients::new(company),
            configs: ConfigClients::new(company),
            tokens,
            admin_token: target.token.clone(),
            activities: vec![Activity::Offline; count],
            woken: Vec::new(),
            unsent: Vec::new(),
            in_flight: 0,
            sdk: target.sdk.unwrap_or(Sdk::Go),
            retries: None,
            reconnector: Some(Reconnector::for_sdk(count, target.sdk)),
            keepalive_checker: ResponseChecker::accept_any("HealthCheckResponse"),
            keepalive: Series::default(),
            rejections: 0,
            first_rejection: None,
        }
    }

    pub(super) fn count(&self) -> usize {
        self.activities.len()
    }

    /// An upper bound on the clients that have a call in flight or are about to start one.
    pub(super) fn busy_count(&self) -> usize {
        self.in_flight + self.woken.len()
    }

    pub(super) fn offline_count(&self) -> usize {
        self.activities.iter().filter(|activity| **activity == Activity::Offline).count()
    }

    fn role(&self, client: u32) -> Role {
        let processes = self.company.processes.len();
        match client as usize {
            index if index < processes => Role::Naming(index),
            index if index < 2 * processes => Role::Config(index - processes),
            _ => Role::Publisher,
        }
    }

    fn clients_of(&self, process: usize) -> [u32; 2] {
        [process as u32, (self.company.processes.len() + process) as u32]
    }

    fn application_name(&self, role: Role) -> &str {
        match role {
            Role::Naming(process) | Role::Config(process) => {
                &self.company.application_of(process).name
            }
            Role::Publisher => "nacre-loadgen",
        }
    }

    fn reconnector(&mut self) -> &mut Reconnector {
        self.reconnector.as_mut().expect("the reconnector does not call itself")
    }

    pub(super) fn wake_process(&mut self, process: usize) {
        self.woken.extend(self.clients_of(process));
    }

    pub(super) fn wake_publisher(&mut self) {
        self.woken.push(self.count() as u32 - 1);
    }

    fn set_activity(&mut self, client: u32, activity: Activity) {
        let previous = std::mem::replace(&mut self.activities[client as usize], activity);
        self.in_flight -= usize::from(previous == Activity::Calling);
        self.in_flight += usize::from(activity == Activity::Calling);

        if activity == Activity::Idle {
            self.woken.push(client);
        }
    }

    /// Reconnects the clients that are due, and returns when the next one is due.
    pub(super) fn reconnect(&mut self, drive: &mut EventLoop) -> u64 {
        let mut reconnector = self.reconnector.take().expect("it is put back below");
        let due_ns = reconnector.redo_due(self, drive);
        self.reconnector = Some(reconnector);
        due_ns
    }

    pub(super) fn send_requests(&mut self, drive: &mut EventLoop) {
        let now_ns = drive.now_ns();
        while let Some(client) = self.woken.pop() {
            if self.activities[client as usize] != Activity::Idle {
                continue;
            }

            let role = self.role(client);
            let Some(request) = self.next_request(role, now_ns) else {
                self.reconnector().on_client_restored(client, now_ns);
                continue;
            };

            let token = match role {
                Role::Naming(process) | Role::Config(process) => self.tokens.get(process),
                Role::Publisher => self.admin_token.as_ref(),
            };
            let message = request.encode(self.application_name(role), token);
            if let Some(retries) = &mut self.retries {
                retries.on_request(client, &message);
            }
            self.unsent.push((client, message));
            self.set_activity(client, Activity::Calling);
        }

        if let Some(retries) = &mut self.retries {
            self.unsent.extend(std::iter::from_fn(|| retries.pop_due(now_ns)));
        }
        self.unsent.retain(|(client, message)| !drive.call(*client, message, TAG_REQUEST, now_ns));
    }

    fn next_request(&mut self, role: Role, now_ns: u64) -> Option<Request> {
        match (role, self.stage) {
            (_, Stage::Connect) | (Role::Naming(_), Stage::Listen) => None,
            (Role::Naming(process), Stage::Register) => {
                self.naming.next_registration(process, now_ns)
            }
            (Role::Naming(process), Stage::Subscribe) => {
                let registration = self.naming.next_registration(process, now_ns);
                registration.or_else(|| self.naming.next_subscription(process, now_ns))
            }
            (Role::Config(process), _) => self.configs.next_request(process),
            (Role::Publisher, _) => self.configs.next_publish(),
        }
    }

    /// Stops a process and starts its next release. Returns false if it is offline, or if its
    /// application needs it: after a stall, many replacements are due at the same time.
    pub(super) fn replace_process(&mut self, process: usize, drive: &mut EventLoop) -> bool {
        let clients = self.clients_of(process);
        let is_offline = |&client: &u32| self.activities[client as usize] == Activity::Offline;
        if clients.iter().any(is_offline) || self.naming.is_deployment_blocked(process) {
            return false;
        }

        for client in clients {
            drive.disconnect(client);
            self.reset_client(client);
            drive.reopen(client, None);
        }
        self.naming.replace_process(process);
        self.configs.replace_process(process);
        true
    }

    fn on_response(
        &mut self,
        client: u32,
        outcome: Outcome<'_>,
        now_ns: u64,
    ) -> Result<(), String> {
        if self.retries.as_mut().is_some_and(|it| it.on_response(client, &outcome, now_ns)) {
            return Ok(());
        }

        self.set_activity(client, Activity::Idle);
        match self.role(client) {
            Role::Naming(process) => self.naming.on_response(process, outcome, now_ns),
            Role::Config(process) => self.configs.on_response(process, outcome, now_ns),
            Role::Publisher => self.configs.on_published(outcome, now_ns),
        }
    }

    fn on_push(&mut self, cx: &mut EventContext<'_>, push: &Envelope<'_>) -> Result<(), String> {
        if !push::acknowledge(cx, push) {
            return Err("flow control blocked the acknowledgement of a push".to_owned());
        }

        match (push.kind, self.role(cx.client)) {
            ("NotifySubscriberRequest", Role::Naming(process)) => {
                self.naming.on_list(process, push, cx.now_ns)?
            }
            ("ConfigChangeNotifyRequest", Role::Config(process)) => {
                self.configs.on_notification(process, push.body)?;
                self.woken.push(cx.client);
            }
            ("ConnectResetRequest", _) => self.reconnector().on_connect_reset(cx.client, push.body),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn record_rejection(&mut self, reason: String) {
        self.rejections += 1;
        if self.first_rejection.is_none() {
            eprintln!("first rejection or wrong response: {reason}");
            self.first_rejection = Some(reason);
        }
    }

    pub(super) fn start_measurement(&mut self, now_ns: u64, time: Duration) {
        self.keepalive.restart(now_ns, time);
        self.naming.start_measurement(now_ns, time);
        self.configs.start_measurement(now_ns, time);
    }

    pub(super) fn report_results(&mut self, report: &mut Report) {
        self.naming.report_results(report);
        self.configs.report_results(report);
        report.add_series("keepalive", "keep-alive", &self.keepalive);
        report_wrong_responses(&self.keepalive_checker, None, report);

        let reconnector = self.reconnector();
        report.add_count("disconnects", reconnector.failover.lost, "disconnects");
        report.add_count("asked_to_leave", reconnector.redirected, "clients redirected");
        report.add_count("clients_returned", reconnector.failover.recovered, "clients failed over");
        report.add_series("outage", "disconnect to subscribed again", &reconnector.outage);

        if let Some(retries) = &self.retries {
            report.add_count("retried_requests", retries.count, "requests repeated after 503");
        }
        report.add_count("rejections", self.rejections, "rejections and wrong responses");
        if let Some(reason) = &self.first_rejection {
            report.fail(format!(
                "{} rejections or wrong responses, first: {reason}",
                self.rejections
            ));
        }
    }
}

impl RedoClients for Connections<'_> {
    fn reset_client(&mut self, client: u32) -> bool {
        let was_online = self.activities[client as usize] != Activity::Offline;
        self.set_activity(client, Activity::Offline);
        self.unsent.retain(|(other, _)| *other != client);
        if let Some(retries) = &mut self.retries {
            retries.on_disconnect(client);
        }

        let role = self.role(client);
        match role {
            Role::Naming(process) => self.naming.on_disconnect(process),
            Role::Config(process) => self.configs.on_disconnect(process),
            Role::Publisher => {}
        }

        // Only naming connections wait for the redo task.
        was_online && matches!(role, Role::Naming(_))
    }

    fn redo_client(&mut self, client: u32, _: &mut EventLoop) {
        self.set_activity(client, Activity::Idle);
    }
}

impl Scenario for Connections<'_> {
    fn setup_message(&self, client: u32) -> Option<Vec<u8>> {
        let role = self.role(client);
        let module = if matches!(role, Role::Naming(_)) { "naming" } else { "config" };
        Some(Shared::application_setup_message(self.sdk, module, self.application_name(role)))
    }

    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        let result = match event {
            Event::Ready => {
                if !self.reconnector().schedule_redo(cx.client, cx.now_ns) {
                    self.set_activity(cx.client, Activity::Idle);
                }
                Ok(())
            }
            Event::Response { tag: TAG_KEEPALIVE, intended_ns, message } => {
                self.keepalive_checker.check(message);
                self.keepalive.record(cx.now_ns, cx.now_ns - intended_ns);
                Ok(())
            }
            Event::Response { message, .. } => {
                self.on_response(cx.client, wire::decode(message), cx.now_ns)
            }
            Event::Failed { tag: TAG_KEEPALIVE, error, .. } => Err(error.to_string()),
            Event::Failed { error, .. } => {
                self.on_response(cx.client, Err(error.to_string()), cx.now_ns)
            }
            Event::Push(push) => self.on_push(&mut cx, &push),
        };

        if let Err(reason) = result {
            self.record_rejection(reason);
        }
    }

    fn on_connection_lost(&mut self, client: u32, now_ns: u64) {
        let needs_redo = self.reset_client(client);
        self.reconnector().on_disconnected(client, needs_redo, now_ns);
    }
}
