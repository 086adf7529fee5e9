//! Executes the actions of a plan on a testbed.

mod checks;
mod faults;
mod partial;

use crate::explorer::action::{Action, Fault, MembershipChange, Stop};
use crate::explorer::history::Writers;
use crate::explorer::locks::LockContenders;
use crate::explorer::observer;
use crate::explorer::plan::Plan;
use crate::explorer::registry::NamingClients;
use crate::explorer::violation::{Invariant, Violation};
use nacre_testkit::server::binary;
use nacre_testkit::testbed::Testbed;
use nacre_testkit::testbed::disk::{DiskFault, copy_directory, remove_directory};
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

/// A node with a faulty disk gets SIGKILL this long after SIGTERM, as from a service manager.
const FAULTY_STOP_TIMEOUT: Duration = Duration::from_secs(2);
/// Size of a config that takes about half a second to send on a slow link.
const LARGE_CONFIG_BYTES: usize = 600 << 10;

type Outcome<T = ()> = Result<T, Violation>;

pub struct ExplorerRun {
    /// A log of the actions executed so far, with UTC times to match the nodes' logs.
    pub journal: String,
    writers: Writers,
    clients: NamingClients,
    contenders: LockContenders,
    pub bed: Testbed,
    /// The ID of the current cluster; `None` until it has converged for the first time.
    cluster_id: Option<String>,
    earlier_cluster_ids: Vec<String>,
    /// The cluster's members when it last converged.
    members: Vec<usize>,
    /// The highest cluster version that the old binary supports.
    old_version: f64,
    may_exit: BTreeSet<usize>,
    faults: Vec<Fault>,
    stopped_by_fault: BTreeSet<usize>,
    /// The write history that the last backup or recovery is known to contain.
    saved_history: String,
    /// The running `nacre cluster` command that changes the membership, if any.
    request: Option<Child>,
    has_partial_faults: bool,
    observations: usize,
    /// Each node's service revision (`lastRefTime`) when the cluster last converged.
    revisions: BTreeMap<usize, u64>,
    was_clock_ahead: bool,
}

impl ExplorerRun {
    pub fn new(plan: &Plan, old_binary: Option<PathBuf>) -> Self {
        let mut settings = vec!["nacre.cluster.bootstrap=all"];
        if plan.has_partial_faults {
            settings.extend(observer::SETTINGS.into_iter().chain([partial::AUTH_SETTING]));
        }
        let mut bed = Testbed::new(plan.size, &settings);
        if let Some(old) = &old_binary {
            bed.nodes.iter_mut().for_each(|node| node.binary.clone_from(old));
        }
        Self {
            journal: String::new(),
            writers: Writers::default(),
            clients: NamingClients::default(),
            contenders: LockContenders::default(),
            bed,
            cluster_id: None,
            earlier_cluster_ids: Vec::new(),
            members: Vec::new(),
            old_version: 1.0,
            may_exit: BTreeSet::new(),
            faults: Vec::new(),
            stopped_by_fault: BTreeSet::new(),
            saved_history: String::new(),
            request: None,
            has_partial_faults: plan.has_partial_faults,
            observations: 0,
            revisions: BTreeMap::new(),
            was_clock_ahead: false,
        }
    }

    /// Executes the actions and returns a summary of the run.
    pub fn execute(&mut self, actions: &[Action]) -> Outcome<String> {
        let mut operations = Vec::new();
        let mut grants = 0;
        for action in actions {
            grants = self.contenders.history().granted;
            self.record_journal(&format!("{action:?}"));
            if let Action::Begin(name) = action {
                operations.push(*name);
            }
            self.apply_action(action)
                .and_then(|()| self.check_violations())
                .inspect_err(|_| self.record_journal("failed"))?;
        }
        let grants = self.await_lock_grant(grants)?;
        let (writes, lists) =
            (self.writers.history().acknowledged, self.clients.registry().checked_lists);
        Ok(format!("{}; {writes} writes, {lists} lists, {grants} grants", operations.join(", ")))
    }

    fn record_journal(&mut self, text: &str) {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is set");
        let (seconds, ms) = (now.as_secs(), now.subsec_millis());
        let (h, m, s) = (seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
        let _ = writeln!(self.journal, "{h:02}:{m:02}:{s:02}.{ms:03} {}", text.trim_end());
    }

    fn apply_action(&mut self, action: &Action) -> Outcome {
        match *action {
            Action::Begin(_) => {}
            Action::Provision => drop(self.bed.add_node()),
            Action::Start(node, ref list) => {
                self.bed.set_member_list(node, list);
                self.start_node(node);
            }
            Action::Stop(node, mode) => {
                self.stop_nodes(&[node], mode)?;
                self.stopped_by_fault.remove(&node);
            }
            Action::Wipe(node) => self.wipe_node(node),
            Action::ChangeAddress(node) => {
                self.bed[node].change_address();
                self.update_server_lists();
            }
            Action::TakeSnapshot(node) => {
                copy_directory(&self.bed[node].data, &self.snapshot_path())
            }
            Action::ApplySnapshot(node) => self.restore_disk_snapshot(node),
            Action::Backup(node) => self.backup(node)?,
            Action::Restore(node) => self.run_command(node, &["restore", &self.backup_path()])?,
            Action::Recover(node) => {
                self.saved_history = self.writers.history().content_served_by(node);
                self.run_command(node, &["cluster", "recover"])?;
            }
            Action::Upgrade(node) => {
                self.bed[node].binary = binary();
            }
            Action::SetShards(node, shards) => self.set_shards(node, shards),
            Action::Request(via, change) => self.start_membership_change(via, change),
            Action::Ensure(via, change) => self.ensure_membership_change(via, change)?,
            Action::TransferLeader(node) => self.transfer_leader(node)?,
            Action::Redirect(node) => self.redirect_clients(node)?,
            Action::PublishLarge(node) => self.publish_large_config(node)?,
            Action::Inject(fault) => self.inject(fault)?,
            Action::Heal => self.heal()?,
            Action::Observe(ref faults) => self.observe_under_faults(faults)?,
            Action::Interrupt(victim, mode) => self.restart_nodes(victim, mode)?,
            Action::ShiftClock(node, seconds) => {
                self.was_clock_ahead |= seconds > 0;
                self.bed[node].clock.set_offset(seconds);
            }
            Action::SleepMs(ms) => self.sleep(Duration::from_millis(ms))?,
            Action::Outsider(node) => self.writers.history().set_outside_cluster(node, true),
            Action::MayExit(node) => drop(self.may_exit.insert(node)),
            Action::RequireCurrent(node) => self.writers.history().require_latest_content(node),
            Action::NewCluster => self.reset_for_new_cluster(),
            Action::AwaitWrites(ref nodes) => self.await_writable(nodes)?,
            Action::AwaitReady(node) => self.await_readiness(node, true)?,
            Action::AwaitUnready(node) => self.await_readiness(node, false)?,
            Action::AwaitAlert(node) => self.await_status_alert(node)?,
            Action::AwaitRefusal(node) => self.await_refusal(node)?,
            Action::AwaitExit(node) => self.await_exit(node)?,
            Action::AwaitTokens => self.await_tokens_accepted()?,
            Action::ExpectOldVersion(node) => self.expect_old_cluster_version(node)?,
            Action::AwaitNewVersion(node) => self.await_new_version(node)?,
            Action::Converge(ref members) => self.await_healthy_cluster(members)?,
        }
        Ok(())
    }

    fn reset_for_new_cluster(&mut self) {
        self.earlier_cluster_ids.extend(self.cluster_id.take());
        self.writers.history().truncate_to(self.saved_history.clone());
        self.clients.registry().is_checked = false;
        self.contenders.history().discard_grants();
    }

    fn start_node(&mut self, node: usize) {
        // A node that crashed before it saved the instances can get them only from its peers.
        let is_peer_down =
            self.members.iter().any(|&peer| peer != node && !self.bed[peer].is_started());
        let may_start_alone = is_peer_down || !self.faults.is_empty();
        if may_start_alone && self.bed[node].data.exists() && !self.has_saved_instances(node) {
            self.clients.registry().is_checked = false;
        }
        self.bed[node].clock.enable();
        self.writers.start_writer(node, self.bed[node].endpoint().clone());
        self.bed[node].start();
    }

    /// Stops the running nodes among `nodes` simultaneously.
    fn stop_nodes(&mut self, nodes: &[usize], mode: Stop) -> Outcome {
        self.check_violations()?;
        let mut running = nodes.to_vec();
        running.retain(|&node| self.bed[node].is_started());
        for &node in &running {
            self.bed[node].signal(if mode == Stop::Kill { Signal::KILL } else { Signal::TERM });
            self.bed[node].signal(Signal::CONT);
        }
        let started_at = Instant::now();
        while let Some(&node) = running.last() {
            let is_hung = self.bed[node].disk.fault() == Some(DiskFault::Hung);
            if is_hung && started_at.elapsed() > FAULTY_STOP_TIMEOUT {
                self.bed[node].signal(Signal::KILL);
            }
            if let Some(status) = self.bed[node].try_wait() {
                self.check_no_crash(node, status)?;
                self.writers.stop_writer(node);
                running.pop();
            } else if started_at.elapsed() > nacre_testkit::testbed::DEADLINE {
                return Err(Invariant::Availability.violation(format!("node {node} does not stop")));
            } else {
                std::thread::sleep(Duration::from_millis(10));
            }
        }
        Ok(())
    }

    fn wipe_node(&mut self, node: usize) {
        self.bed[node].wipe();
        self.forget_revision_if_clock_was_ahead(node);
        self.may_exit.remove(&node);
        self.writers.history().set_outside_cluster(node, false);
    }

    fn set_shards(&mut self, node: usize, shards: usize) {
        let settings = &mut self.bed[node].settings;
        settings.retain(|setting| !setting.starts_with("nacre.shards="));
        settings.push(format!("nacre.shards={shards}"));
    }

    fn restore_disk_snapshot(&mut self, node: usize) {
        copy_directory(&self.snapshot_path(), &self.bed[node].data);
        self.forget_revision_if_clock_was_ahead(node);
    }

    fn snapshot_path(&self) -> PathBuf {
        self.bed.path_in_home("snapshot")
    }

    fn backup_path(&self) -> String {
        self.bed.path_in_home("backup").display().to_string()
    }

    fn backup(&mut self, node: usize) -> Outcome {
        remove_directory(self.backup_path().as_ref());
        self.saved_history = self.writers.history().content_served_by(node);
        self.run_command(node, &["backup", &self.backup_path()])
    }

    fn run_command(&mut self, node: usize, arguments: &[&str]) -> Outcome {
        self.bed[node].run(arguments).map(drop).map_err(|output| {
            Invariant::Availability.violation(format!("{arguments:?} on node {node}: {output}"))
        })
    }

    fn membership_command(&self, via: usize, change: MembershipChange) -> Command {
        let (verb, nodes) = match change {
            MembershipChange::Add(new) => ("add", vec![new]),
            MembershipChange::Replace { old, new } => ("replace", vec![old, new]),
            MembershipChange::Remove(old) => ("remove", vec![old]),
        };
        let mut command = self.bed[via].command(&["cluster", verb]);
        command.args(nodes.into_iter().map(|node| self.bed[node].address()));
        command
    }

    fn start_membership_change(&mut self, via: usize, change: MembershipChange) {
        let mut command = self.membership_command(via, change);
        let command = command.stdout(Stdio::null()).stderr(Stdio::null());
        self.request = Some(command.spawn().expect("run nacre cluster"));
    }

    /// Repeats a membership command until it succeeds or has taken effect, as an operator would if
    /// its outcome were unknown. Every command must therefore be idempotent.
    fn ensure_membership_change(&mut self, via: usize, change: MembershipChange) -> Outcome {
        self.retry(Invariant::Availability, |run| {
            if let Some(request) = &mut run.request {
                request.try_wait().expect("poll a command").ok_or("the command hangs")?;
                run.request = None;
            }
            let voters = run.bed[via].status().sorted_voters_or_learners(true);
            let votes = |node: usize| voters.contains(&run.bed[node].address());
            let is_done = match change {
                MembershipChange::Add(new) => votes(new),
                MembershipChange::Replace { old, new } => votes(new) && !votes(old),
                MembershipChange::Remove(old) => votes(via) && !votes(old),
            };
            if is_done {
                return Ok(());
            }
            let output = run.membership_command(via, change).output().expect("run nacre cluster");
            let error = String::from_utf8_lossy(&output.stderr);
            output.status.success().then_some(()).ok_or(format!("{change:?} fails: {error}"))
        })
    }

    fn transfer_leader(&mut self, node: usize) -> Outcome {
        let address = self.bed[node].address();
        self.retry(Invariant::Availability, |run| {
            run.bed[node].run(&["cluster", "transfer-leader", &address])?;
            let leads = run.bed[node].endpoint().is_leader();
            leads.then_some(()).ok_or(format!("node {node} is not the leader"))
        })
    }

    fn redirect_clients(&mut self, node: usize) -> Outcome {
        self.retry(Invariant::Availability, |run| {
            match run.bed[node].endpoint().get("/nacos/v2/core/loader/reloadCurrent?count=0")? {
                (200, _) => Ok(()),
                (status, body) => Err(format!("the loader API responds {status}: {body}")),
            }
        })?;
        // Wait until the providers have registered again.
        self.sleep(Duration::from_millis(3_500))
    }

    fn publish_large_config(&mut self, node: usize) -> Outcome {
        let content = "x".repeat(LARGE_CONFIG_BYTES);
        self.retry(Invariant::Progress, |run| run.bed[node].endpoint().publish("large", &content))
    }

    fn update_server_lists(&mut self) {
        let servers = self.members.iter().map(|&node| self.bed[node].endpoint().clone());
        let servers: Vec<_> = servers.collect();
        self.contenders.history().servers = servers.iter().map(|server| server.grpc()).collect();
        self.clients.registry().servers = servers;
    }
}

impl Drop for ExplorerRun {
    fn drop(&mut self) {
        if let Some(request) = &mut self.request {
            let _ = request.kill();
            let _ = request.wait();
        }
    }
}
