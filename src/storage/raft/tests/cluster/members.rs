//! The members of a simulated group, and fault injection.

use super::network::{SimNetwork, SimTransport};
use super::registers::{RegisterMachine, RegisterState};
use super::{FsyncMode, RunSummary};
use crate::raft::files::sim::{SeededRng, SimFiles};
use crate::raft::group::{InitMode, JoinStatus};
use crate::raft::runtime::spawn;
use crate::raft::store::log_file;
use crate::raft::store::redb_file::Identity;
use crate::raft::{Group, Settings, StorageThreads, StoreFiles};
use nacre_runtime::executor::{now, simulated, sleep};
use rand::RngExt;
use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// A member loses power for this long.
    Kill {
        down_ms: u64,
    },
    KillAll,
    Stop,
    /// A member loses its disk, and a new member replaces it.
    Replace {
        down_ms: u64,
    },
    /// All messages to and from a member are delayed for this long, then delivered.
    Stall {
        ms: u64,
    },
    /// A member cannot send to the others, cannot receive from them, or both.
    Partition {
        sends: bool,
        receives: bool,
        ms: u64,
    },
}

struct Member {
    /// The node ID, which changes when the member is replaced.
    id: u64,
    disk: SimFiles,
    incarnation: u64,
    group: Option<Group<RegisterMachine>>,
}

/// Difference between the node IDs of a member and its replacement.
const ID_STRIDE: u64 = 10;

const JOIN_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone)]
pub struct SimCluster(Rc<ClusterState>);

struct ClusterState {
    members: RefCell<Vec<Member>>,
    network: SimNetwork,
    disks: FsyncMode,
    summary: RefCell<RunSummary>,
    /// The first startup error of any member.
    failure: RefCell<Option<String>>,
    /// Directory for files that members keep outside their simulated disks. Unique per run.
    dir: PathBuf,
}

impl Drop for ClusterState {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

impl SimCluster {
    pub async fn start(disks: FsyncMode) -> Result<Self, String> {
        let count = [3, 3, 5][simulated::random().random_range(0..3)];
        let member =
            |at| Member { id: at + 1, disk: SimFiles::default(), incarnation: 0, group: None };
        static RUNS: AtomicU64 = AtomicU64::new(0);
        let run = RUNS.fetch_add(1, Ordering::Relaxed);
        let dir = format!("nacre-sim-{}-{run}", std::process::id());
        let members = Self(Rc::new(ClusterState {
            members: RefCell::new((0..count as u64).map(member).collect()),
            network: SimNetwork::new(),
            disks,
            summary: RefCell::default(),
            failure: RefCell::default(),
            dir: std::env::temp_dir().join(dir),
        }));
        for at in 0..count {
            members.start_member(at).await?;
        }
        Ok(members)
    }

    pub fn node_id(&self, at: usize) -> u64 {
        self.0.members.borrow()[at].id
    }

    pub fn index_of_node(id: u64) -> usize {
        ((id - 1) % ID_STRIDE) as usize
    }

    pub fn network(&self) -> &SimNetwork {
        &self.0.network
    }

    pub fn member_count(&self) -> usize {
        self.0.members.borrow().len()
    }

    pub fn group(&self, at: usize) -> Option<(Group<RegisterMachine>, u64)> {
        let members = self.0.members.borrow();
        members[at].group.clone().map(|group| (group, members[at].incarnation))
    }

    /// Like `group`, but looks up by node ID. Returns `None` if that member was replaced.
    pub fn group_by_id(&self, id: u64) -> Option<(Group<RegisterMachine>, u64)> {
        let at = Self::index_of_node(id);
        self.group(at).filter(|_| self.node_id(at) == id)
    }

    pub fn incarnation(&self, at: usize) -> Option<u64> {
        Some(self.0.members.borrow()[at].incarnation)
    }

    pub fn summary(&self) -> RunSummary {
        let network = self.network();
        let (lost, late) = (network.lost.get(), network.late.get());
        RunSummary { lost_messages: lost, late_messages: late, ..self.0.summary.borrow().clone() }
    }

    async fn start_member(&self, at: usize) -> Result<(), String> {
        let (disk, incarnation) = {
            let members = &mut self.0.members.borrow_mut();
            members[at].incarnation += 1;
            (members[at].disk.clone(), members[at].incarnation)
        };
        let is_restart = disk.exists(log_file::NAME).map_err(|error| error.to_string())?;
        disk.with_faults(|faults| faults.skips_fsync = self.0.disks == FsyncMode::Skipped);
        let identity = Identity { node: self.node_id(at), cluster: 7 };
        let init_mode = match identity.node {
            _ if is_restart => InitMode::Existing,
            1 => InitMode::Forming(identity),
            _ => InitMode::Joining(identity),
        };
        let dir = self.0.dir.join(identity.node.to_string());
        std::fs::create_dir_all(&dir).map_err(|error| error.to_string())?;
        let settings = Settings {
            address: format!("member-{at}"),
            reserve_bytes: 0,
            dir,
            transport: Rc::new(SimTransport { members: self.clone(), from: at, incarnation }),
            init_mode,
            admitted: (0..self.member_count()).map(|at| format!("member-{at}")).collect(),
            initial_voters: self.member_count(),
            ..Settings::default()
        };
        let disk = StorageThreads::start(Arc::new(disk) as Arc<dyn StoreFiles>)
            .map_err(|e| e.to_string())?;
        let opened = Group::open(disk, settings, RegisterMachine::default()).await;
        let group = match opened {
            Ok(group) => group,
            // The member lost power while starting.
            Err(_) if self.incarnation(at) != Some(incarnation) => return Ok(()),
            Err(open_error) => return Err(format!("member {at} does not start: {open_error}")),
        };
        let member = &mut self.0.members.borrow_mut()[at];
        if member.incarnation == incarnation {
            spawn(self.clone().join_group(at, group.clone(), incarnation));
            member.group = Some(group);
        } else {
            spawn(async move { group.stop().await });
        }
        Ok(())
    }

    /// Joins the group in the same way as the server's startup code.
    async fn join_group(self, at: usize, group: Group<RegisterMachine>, incarnation: u64) {
        while self.incarnation(at) == Some(incarnation) {
            let others = (0..self.member_count()).filter(|other| *other != at);
            let others: Vec<_> =
                others.map(|other| (self.node_id(other), format!("member-{other}"))).collect();
            let is_member = group.join_status() == JoinStatus::Member;
            if group.request_join(&others).await.is_ok() && is_member {
                return group.mark_joined().expect("remove the markers");
            }
            sleep(JOIN_INTERVAL).await;
        }
    }

    fn are_all_voters(&self) -> bool {
        let members = self.0.members.borrow();
        let votes = |item: &Group<RegisterMachine>| item.join_status() == JoinStatus::Member;
        members.iter().all(|item| item.group.as_ref().is_some_and(votes))
    }

    /// Cuts a member's power. Unsynced writes may be lost.
    fn kill(&self, at: usize) {
        let member = &mut self.0.members.borrow_mut()[at];
        let mut seed = SeededRng(simulated::random().random());
        let rest = member.disk.after_power_cut(&mut seed);
        member.disk.with_faults(|faults| faults.calls_left = Some(0));
        member.disk = rest;
        member.incarnation += 1;
        if let Some(group) = member.group.take() {
            // The killed member's tasks are harmless: they reach neither its disk nor its peers.
            spawn(async move { group.stop().await });
        }
    }

    fn start_later(&self, at: usize, after_ms: u64) {
        let members = self.clone();
        spawn(async move {
            let incarnation = members.incarnation(at);
            sleep(Duration::from_millis(after_ms)).await;
            if members.incarnation(at) == incarnation
                && let Err(error) = members.start_member(at).await
            {
                members.0.failure.borrow_mut().get_or_insert(error);
            }
        });
    }

    pub async fn inject_faults(&self, time: Duration) -> Result<(), String> {
        let mut random = simulated::random();
        let until = now() + time;
        while now() < until {
            sleep(Duration::from_millis(random.random_range(100..4_000))).await;
            let at = random.random_range(0..self.member_count());
            let fault = match random.random_range(0..10) {
                0..3 => Fault::Kill { down_ms: random.random_range(0..5_000) },
                3 => Fault::KillAll,
                4 => Fault::Stop,
                5 => Fault::Replace { down_ms: random.random_range(0..2_000) },
                6 => Fault::Stall { ms: random.random_range(500..8_000) },
                _ => Fault::Partition {
                    sends: random.random_bool(0.7),
                    receives: random.random_bool(0.7),
                    ms: random.random_range(100..8_000),
                },
            };
            self.inject_fault(at, fault).await;
        }
        self.0.failure.take().map_or(Ok(()), Err)
    }

    async fn inject_fault(&self, at: usize, fault: Fault) {
        let mut random = simulated::random();
        match fault {
            Fault::Kill { down_ms } => {
                self.0.summary.borrow_mut().kills += 1;
                self.kill(at);
                self.start_later(at, down_ms);
            }
            // Replace a disk only while all members vote: losing two at once could lose the quorum.
            Fault::Replace { .. } if !self.are_all_voters() => {}
            Fault::Replace { down_ms } => {
                self.0.summary.borrow_mut().replaced += 1;
                self.kill(at);
                let member = &mut self.0.members.borrow_mut()[at];
                (member.id, member.disk) = (member.id + ID_STRIDE, SimFiles::default());
                self.start_later(at, down_ms);
            }
            Fault::Stall { ms } => {
                self.0.summary.borrow_mut().stalls += 1;
                self.network().stall(at, Duration::from_millis(ms));
            }
            Fault::KillAll => {
                for at in 0..self.member_count() {
                    self.0.summary.borrow_mut().kills += 1;
                    self.kill(at);
                    self.start_later(at, random.random_range(0..1_000));
                }
            }
            Fault::Stop => {
                let group = self.0.members.borrow_mut()[at].group.take();
                let Some(group) = group else { return };
                self.0.summary.borrow_mut().stops += 1;
                group.stop().await;
                self.0.members.borrow_mut()[at].incarnation += 1;
                self.start_later(at, random.random_range(0..2_000));
            }
            Fault::Partition { sends, receives, ms } => {
                self.0.summary.borrow_mut().partitions += 1;
                let time = Duration::from_millis(ms);
                for other in (0..self.member_count()).filter(|other| *other != at) {
                    if sends {
                        self.network().partition(at, other, time);
                    }
                    if receives {
                        self.network().partition(other, at, time);
                    }
                }
            }
        }
    }

    /// Heals the network and waits for crashed members to restart. Fails if one cannot start.
    pub async fn heal(&self) -> Result<(), String> {
        self.network().heal();
        sleep(Duration::from_secs(6)).await;
        match self.0.failure.take() {
            Some(reason) => Err(reason),
            None => Ok(()),
        }
    }

    pub async fn wait_for_convergence(&self, time: Duration) -> Result<RegisterState, String> {
        let until = now() + time;
        loop {
            let states: Vec<Option<RegisterState>> = (0..self.member_count())
                .map(|at| {
                    self.group(at)
                        .map(|(group, _)| group.with_machine(|registers| registers.state.clone()))
                })
                .collect();
            // There are no more writes, so equal states are final.
            let commits: Vec<_> = (0..self.member_count())
                .filter_map(|at| self.group(at).map(|(group, _)| group.status().applied))
                .collect();
            let is_same = states.windows(2).all(|pair| pair[0] == pair[1])
                && commits.windows(2).all(|pair| pair[0] == pair[1]);
            if let (true, Some(state)) = (is_same, states[0].clone()) {
                return Ok(state);
            }
            if now() > until {
                return Err(format!("the members differ: {commits:?} {states:?}"));
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    pub async fn stop_all(&self) {
        for at in 0..self.member_count() {
            let group = self.0.members.borrow_mut()[at].group.take();
            if let Some(group) = group {
                group.stop().await;
            }
        }
    }
}
