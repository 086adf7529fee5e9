//! One node of a testbed: its process, data directory and address.

use super::clock::Clock;
use super::disk::{Disk, remove_directory};
use super::endpoint::{Endpoint, HTTP_PORT};
use super::network::{Network, advertised_ip};
use super::wait_for;
use crate::guard::local_only;
use crate::server::{STOP_DELAY_VARIABLE, binary};
use crate::tool;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs::{self, File};
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;

/// A testbed node, killed when dropped. Changes to the public fields apply at the next start.
pub struct Node {
    pub binary: PathBuf,
    pub data: PathBuf,
    pub member_list: Vec<String>,
    /// Extra settings, each as `key=value`.
    pub settings: Vec<String>,
    pub disk: Disk,
    pub clock: Clock,
    /// Whether it advertises the address that it listens on, and so bypasses the [`Network`].
    pub is_direct: bool,
    index: usize,
    endpoint: Endpoint,
    log: PathBuf,
    network: Arc<Network>,
    process: Option<Child>,
}

/// The result of `nacre status --json`.
pub struct NodeStatus {
    pub code: Option<i32>,
    pub json: Value,
}

impl NodeStatus {
    pub fn cluster_id(&self) -> String {
        self.json["store"]["cluster"].as_str().unwrap_or_default().to_owned()
    }

    pub fn sorted_voters_or_learners(&self, is_voter: bool) -> Vec<String> {
        let all = self.json["store"]["members"].as_array().into_iter().flatten();
        let selected = all.filter(|member| member["votes"] == is_voter);
        let mut addresses: Vec<String> =
            selected.filter_map(|member| Some(member["address"].as_str()?.to_owned())).collect();
        addresses.sort();
        addresses
    }
}

impl Node {
    pub fn new(index: usize, home: PathBuf, network: Arc<Network>, settings: Vec<String>) -> Self {
        Self {
            binary: binary(),
            data: home.join("data"),
            member_list: Vec::new(),
            settings,
            disk: Disk::new(home.join("disk-faults")),
            clock: Clock::new(home.join("clock-shift")),
            is_direct: false,
            index,
            endpoint: Endpoint::new(network.allocate_ip()),
            log: home.join("log"),
            network,
            process: None,
        }
    }

    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// The address under which this node appears in member lists.
    pub fn address(&self) -> String {
        format!("{}:{HTTP_PORT}", self.advertised_ip())
    }

    fn advertised_ip(&self) -> Ipv4Addr {
        if self.is_direct { self.endpoint.ip() } else { advertised_ip(self.endpoint.ip()) }
    }

    pub fn change_address(&mut self) {
        assert!(self.process.is_none(), "node {} is running", self.index);
        self.endpoint = Endpoint::new(self.network.allocate_ip());
    }

    pub fn wipe(&self) {
        assert!(self.process.is_none(), "node {} is running", self.index);
        remove_directory(&self.data);
    }

    /// Starts the process and does not wait for readiness.
    pub fn start(&mut self) {
        assert!(self.process.is_none(), "node {} is running", self.index);
        let ip = self.endpoint.ip();
        let mut log = File::options().create(true).append(true).open(&self.log).expect("a log");
        writeln!(log, "=== start as {} with {:?}", self.address(), self.member_list)
            .expect("write");
        let defaults = [
            format!("nacos.member.list={}", self.member_list.join(",")),
            format!("nacos.inetutils.ip-address={}", self.advertised_ip()),
            "nacos.deployment.type=server".to_owned(),
            "nacre.log=warn,nacre=info,nacre::audit=off".to_owned(),
        ];
        let mut command = local_only(&self.binary);
        command.args(["--host", &ip.to_string(), "--port", &HTTP_PORT.to_string()]);
        command.arg("--data").arg(&self.data);
        command.args(defaults.iter().chain(&self.settings).flat_map(|setting| ["-D", setting]));
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("share the log")).stderr(log);
        command.env(STOP_DELAY_VARIABLE, "0");
        self.disk.preload_into(&mut command);
        self.clock.preload_into(&mut command);
        let process = command.spawn().expect("start a node");
        self.network.attach_node(self.index, ip, process.id());
        self.process = Some(process);
    }

    /// Whether the node has been started, and its exit has not been collected yet.
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    pub fn signal(&self, signal: Signal) {
        let process = self.process.as_ref().expect("the node is running");
        kill_process(Pid::from_child(process), signal).expect("signal a node");
    }

    /// Collects the exit status if the process has exited. Returns it only once.
    pub fn try_wait(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.try_wait().expect("poll a node")?;
        self.process = None;
        self.network.detach_node(self.index);
        Some(status)
    }

    pub fn wait_exit(&mut self) -> ExitStatus {
        wait_for(&format!("node {} to exit", self.index), || self.try_wait().ok_or("still running"))
    }

    pub fn kill(&mut self) {
        if let Some(process) = &mut self.process {
            process.kill().expect("kill a node");
            process.wait().expect("reap a node");
            self.try_wait();
        }
    }

    pub fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait_exit()
    }

    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(arguments).arg("--data").arg(&self.data).stdin(Stdio::null());
        command
    }

    /// Runs [`Node::command`] and returns its output: as `Ok` on success, as `Err` on failure.
    pub fn run(&self, arguments: &[&str]) -> Result<String, String> {
        tool::run(&mut self.command(arguments)).into_result()
    }

    pub fn status(&self) -> NodeStatus {
        let output = self.command(&["status", "--json"]).output().expect("run nacre status");
        let json = serde_json::from_slice(&output.stdout).unwrap_or_default();
        NodeStatus { code: output.status.code(), json }
    }

    /// The output of all runs of this node.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
