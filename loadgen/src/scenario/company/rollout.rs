//! Rolling deployments: replaces the processes of one application after another.

use super::connections::Connections;
use super::layout::Company;
use super::plan::{LoginMode, Plan};
use crate::auth::AccessToken;
use crate::drive::EventLoop;
use crate::report::Report;
use crate::scenario::Target;
use crate::scenario::schedule::Schedule;
use std::io;
use std::net::SocketAddr;
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Maximum concurrent logins of new processes. Each has a thread.
const LOGINS_MAX: usize = 64;

type Login = JoinHandle<io::Result<AccessToken>>;

pub(super) struct Rollout<'a> {
    company: &'a Company,
    /// All processes, in the order of their replacement.
    order: Vec<usize>,
    schedule: Schedule,
    /// `None` if a new process does not log in.
    password: Option<&'a str>,
    nodes: Vec<SocketAddr>,
    allows_disconnects: bool,
    logins: Vec<(usize, Login)>,
    replaced: u64,
    skipped: u64,
}

impl<'a> Rollout<'a> {
    pub(super) fn new(plan: &'a Plan, company: &'a Company, target: &Target) -> Self {
        // Interleave the Dubbo and the Spring applications evenly.
        let dubbo = plan.shape.dubbo_applications;
        let spring = plan.shape.spring_applications;
        let mut order: Vec<_> = (0..company.processes.len()).collect();
        order.sort_by_key(|&process| match company.processes[process].application {
            index if index < dubbo => (index + 1) * spring,
            index => (index - dubbo + 1) * dubbo,
        });

        Self {
            company,
            order,
            schedule: Schedule::new(Duration::ZERO, 0, 0),
            password: plan.password_for(target).filter(|_| plan.logins != LoginMode::PerUser),
            nodes: target.http_addresses(),
            allows_disconnects: plan.allows_disconnects,
            logins: Vec::new(),
            replaced: 0,
            skipped: 0,
        }
    }

    pub(super) fn start(&mut self, rate: usize, now_ns: u64) {
        self.schedule = Schedule::new(Duration::from_secs(1), rate, now_ns);
    }

    pub(super) fn stop(&mut self) {
        self.schedule = Schedule::new(Duration::ZERO, 0, 0);
        self.logins.clear();
    }

    /// Starts the next process if it is due. It replaces the old one once it has logged in.
    pub(super) fn advance(&mut self, connections: &mut Connections<'_>, drive: &mut EventLoop) {
        if let Some((number, _)) = self.schedule.pop_due(drive.now_ns()) {
            let process = self.order[number as usize % self.order.len()];
            match self.password {
                None => self.count(connections.replace_process(process, drive)),
                Some(_) if self.logins.len() == LOGINS_MAX || drive.ready_count() == 0 => {
                    self.count(false)
                }
                Some(password) => self.start_login(process, password.to_owned()),
            }
        }

        while let Some(at) = self.logins.iter().position(|(_, login)| login.is_finished()) {
            let (process, login) = self.logins.remove(at);
            match login.join().expect("a login does not panic") {
                Ok(token) => connections.tokens[process] = token,
                // A load balancer may have chosen the node that is restarting.
                Err(_) if self.allows_disconnects => {
                    self.count(false);
                    continue;
                }
                Err(error) => connections.record_rejection(error.to_string()),
            }
            self.count(connections.replace_process(process, drive));
        }
    }

    /// Like an SDK, tries each node until a login succeeds.
    #[allow(clippy::disallowed_methods, reason = "the load generator is not part of a node")]
    fn start_login(&mut self, process: usize, password: String) {
        let user = self.company.application_of(process).name.clone();
        let mut nodes = self.nodes.clone();
        nodes.rotate_left(process % self.nodes.len());

        let login = thread::spawn(move || {
            let log_in = |node| AccessToken::log_in(node, &user, &password);
            nodes[1..]
                .iter()
                .fold(log_in(nodes[0]), |result, &node| result.or_else(|_| log_in(node)))
        });
        self.logins.push((process, login));
    }

    fn count(&mut self, is_replaced: bool) {
        self.replaced += u64::from(is_replaced);
        self.skipped += u64::from(!is_replaced);
    }

    pub(super) fn reset_counts(&mut self) {
        self.replaced = 0;
        self.skipped = 0;
    }

    pub(super) fn report_results(&self, report: &mut Report) {
        report.add_count("restarts", self.replaced, "processes replaced");
        if self.skipped > 0 {
            let skipped = self.skipped;
            report.add_note(format!(
                "{skipped} deployments skipped: no connection, no login, or too few replicas"
            ));
        }
    }
}
