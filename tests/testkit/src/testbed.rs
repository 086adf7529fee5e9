//! A cluster whose links, disks and clocks a test can degrade.

pub mod clock;
pub mod disk;
pub mod endpoint;
pub mod firewall;
pub mod network;
pub mod node;
mod preload;
mod socket_owner;

use crate::server::Directory;
use network::Network;
use node::Node;
use std::fs;
use std::ops::{Index, IndexMut};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Timeout for all waits. It is generous and only guards against hangs.
pub const DEADLINE: Duration = Duration::from_secs(120);
/// A setting with a longer election timeout, for tests that an election would disturb. A busy
/// machine can stall a node for a second or two.
pub const STABLE_LEADER: &str = "nacre.raft.election-timeout-ms=3000";
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The nodes of one test, indexed in the order of their creation.
pub struct Testbed {
    pub nodes: Vec<Node>,
    pub network: Arc<Network>,
    settings: Vec<String>,
    home: Directory,
}

impl Testbed {
    /// Creates `count` stopped nodes that list each other as members. `settings` are `key=value`.
    pub fn new(count: usize, settings: &[&str]) -> Self {
        let home = Directory::new("testbed");
        let secret = home.path().join("secret");
        fs::write(&secret, "the shared secret of the testbed\n").expect("write the secret");
        let mut settings: Vec<String> = settings.iter().map(|&setting| setting.into()).collect();
        settings.push(format!("nacre.cluster.secret.file={}", secret.display()));
        let mut bed = Self { nodes: Vec::new(), network: Network::new(), settings, home };
        let all: Vec<usize> = (0..count).map(|_| bed.add_node()).collect();
        all.iter().for_each(|&node| bed.set_member_list(node, &all));
        bed
    }

    /// Starts three nodes and waits until all are voters. Also returns their indexes, leader first.
    pub fn start_cluster(settings: &[&str]) -> (Self, [usize; 3]) {
        let mut bed = Self::new(3, settings);
        let nodes = bed.start_three_nodes();
        (bed, nodes)
    }

    /// Starts three nodes whose addresses are those that clients use, without the proxy.
    pub fn start_direct_cluster() -> Self {
        let mut bed = Self::new(3, &[]);
        bed.nodes.iter_mut().for_each(|node| node.is_direct = true);
        (0..3).for_each(|node| bed.set_member_list(node, &[0, 1, 2]));

        bed.start_three_nodes();
        bed
    }

    /// Starts nodes 0 to 2 and waits until all are voters. Returns them, the leader first.
    pub fn start_three_nodes(&mut self) -> [usize; 3] {
        self.nodes.iter_mut().for_each(Node::start);
        self.wait_healthy(&[0, 1, 2]);
        let leader = self.wait_leader(&[0, 1, 2]);
        [leader, (leader + 1) % 3, (leader + 2) % 3]
    }

    /// Creates a stopped node with a new address and no member list.
    pub fn add_node(&mut self) -> usize {
        let index = self.nodes.len();
        let home = self.path_in_home(&format!("node-{index}"));
        self.nodes.push(Node::new(index, home, self.network.clone(), self.settings.clone()));
        index
    }

    /// Sets the member list with which `node` next starts to the current addresses of `members`.
    pub fn set_member_list(&mut self, node: usize, members: &[usize]) {
        self.nodes[node].member_list = self.addresses(members);
    }

    /// The advertised addresses of `nodes`, sorted.
    pub fn addresses(&self, nodes: &[usize]) -> Vec<String> {
        let mut addresses: Vec<String> = nodes.iter().map(|&node| self[node].address()).collect();
        addresses.sort();
        addresses
    }

    pub fn path_in_home(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn wait_leader(&self, nodes: &[usize]) -> usize {
        wait_for("a leader", || {
            nodes.iter().copied().find(|&node| self[node].endpoint().is_leader()).ok_or("none")
        })
    }

    /// Checks that `members` are exactly the voters of one cluster, that each is ready, and that
    /// `nacre status` succeeds on each. Returns the cluster ID, or the first problem.
    pub fn check_health(&self, members: &[usize]) -> Result<String, String> {
        if let Some(node) = members.iter().find(|&&node| !self[node].endpoint().is_ready()) {
            return Err(format!("node {node} is not ready"));
        }
        let mut ids = Vec::new();
        for &node in members {
            let status = self[node].status();
            let (voters, learners) =
                (status.sorted_voters_or_learners(true), status.sorted_voters_or_learners(false));
            if voters != self.addresses(members) || !learners.is_empty() {
                return Err(format!("node {node} has voters {voters:?}, learners {learners:?}"));
            }
            if status.code != Some(0) {
                return Err(format!("`nacre status` fails on node {node}: {}", status.json));
            }
            ids.push(status.cluster_id());
        }
        ids.dedup();
        match &ids[..] {
            [id] => Ok(id.clone()),
            _ => Err(format!("the members have different cluster ids: {ids:?}")),
        }
    }

    /// Waits until [`Testbed::check_health`] succeeds, and returns the cluster ID.
    pub fn wait_healthy(&self, members: &[usize]) -> String {
        wait_for("a healthy cluster", || self.check_health(members))
    }

    /// Publishes a config through `node`. Retries, because writes fail during an election.
    pub fn publish(&self, node: usize, data_id: &str, content: &str) {
        let what = format!("node {node} to acknowledge {data_id}");
        wait_for(&what, || self[node].endpoint().publish(data_id, content));
    }

    pub fn wait_content(&self, nodes: &[usize], data_id: &str, content: &str) {
        for &node in nodes {
            wait_for(&format!("node {node} to serve {data_id}"), || {
                match self[node].endpoint().read_config(data_id)? {
                    Some(served) if served == content => Ok(()),
                    served => Err(format!("it serves {:.60}", format!("{served:?}"))),
                }
            });
        }
    }

    pub fn log_tails(&self, lines: usize) -> String {
        let tail = |(index, node): (usize, &Node)| {
            let log = node.log();
            let skipped = log.lines().count().saturating_sub(lines);
            let tail: Vec<&str> = log.lines().skip(skipped).collect();
            format!("--- node {index} ({}) ---\n{}\n", node.address(), tail.join("\n"))
        };
        self.nodes.iter().enumerate().map(tail).collect()
    }
}

impl Index<usize> for Testbed {
    type Output = Node;

    fn index(&self, node: usize) -> &Node {
        &self.nodes[node]
    }
}

impl IndexMut<usize> for Testbed {
    fn index_mut(&mut self, node: usize) -> &mut Node {
        &mut self.nodes[node]
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.log_tails(40));
        }
    }
}

/// Polls until `attempt` succeeds. Panics with its last error after [`DEADLINE`].
#[track_caller]
pub fn wait_for<T, E: std::fmt::Display>(
    what: &str,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> T {
    let started_at = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) if started_at.elapsed() > DEADLINE => {
                panic!("timed out waiting for {what}: {error}")
            }
            Err(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(what, || condition().then_some(()).ok_or("the condition is false"));
}

/// Runs `assertion` repeatedly for `period`, to check that something does not happen. A slow
/// machine makes this check weaker, but cannot make it fail.
pub fn assert_throughout(period: Duration, mut assertion: impl FnMut()) {
    let started_at = Instant::now();
    while started_at.elapsed() < period {
        std::thread::sleep(POLL_INTERVAL);
        assertion();
    }
}
