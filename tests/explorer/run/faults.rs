//! Injects and ends faults.

use super::{ExplorerRun, Outcome};
use crate::explorer::action::{Fault, Stop, Target};
use nacre_testkit::testbed::disk::DiskFault;
use nacre_testkit::testbed::network::Link;
use rustix::process::Signal;

impl ExplorerRun {
    pub(super) fn inject(&mut self, fault: Fault) -> Outcome {
        let all: Vec<usize> = (0..self.bed.nodes.len()).collect();
        let network = self.bed.network.clone();
        self.faults.push(fault);
        self.clients.registry().has_fault = true;
        match fault {
            Fault::SlowNetwork => network.set_links(&all, &all, Link::SLOW),
            Fault::SlowLinks(node) => network.set_links(&[node], &all, Link::SLOW),
            Fault::Isolated(node) => network.set_links(&[node], &all, Link::CUT),
            Fault::CutLink(node, peer) => network.set_links(&[node], &[peer], Link::CUT),
            Fault::CutDirection(from, to) => network.set_one_way_link(from, to, Link::CUT),
            Fault::Blocked(rule) => network.add_rule(rule),
            Fault::BlockedBothWays(rule) => {
                network.add_rule(rule);
                network.add_rule(rule.reversed());
            }
            Fault::Firewalled(node) => network.block_inbound(node),
            Fault::Disk(node, fault) => self.bed[node].disk.set_fault(Some(fault)),
            Fault::Down(node) => {
                self.stop_nodes(&[node], Stop::Kill)?;
                self.stopped_by_fault.insert(node);
            }
            Fault::Paused(node) => self.bed[node].signal(Signal::STOP),
        }
        Ok(())
    }

    pub(super) fn heal(&mut self) -> Outcome {
        self.bed.network.heal();
        for fault in self.faults.clone() {
            match fault {
                Fault::Disk(node, fault) => {
                    // Restart the node after a failed sync, because its store rejects writes until
                    // then. Also restart a node that was starting, because it may be about to exit.
                    let is_error = matches!(fault, DiskFault::SyncError | DiskFault::NoSpace);
                    let is_starting = || !self.bed[node].endpoint().is_ready();
                    let restarts = fault == DiskFault::SyncError || is_error && is_starting();
                    if restarts && self.bed[node].is_started() {
                        self.stop_nodes(&[node], Stop::Kill)?;
                        self.stopped_by_fault.insert(node);
                    }
                    self.bed[node].disk.set_fault(None);
                }
                Fault::Paused(node) if self.bed[node].is_started() => {
                    self.bed[node].signal(Signal::CONT);
                }
                _ => {}
            }
        }
        self.faults.clear();
        self.clients.registry().has_fault = false;
        for node in std::mem::take(&mut self.stopped_by_fault) {
            self.start_node(node);
        }
        Ok(())
    }

    pub(super) fn restart_nodes(&mut self, victim: Target, mode: Stop) -> Outcome {
        let mut nodes: Vec<usize> = (0..self.bed.nodes.len()).collect();
        nodes.retain(|&node| self.bed[node].is_started());
        nodes.retain(|&node| match victim {
            Target::Node(victim) => node == victim,
            Target::Leader => {
                !self.faults.contains(&Fault::Paused(node)) && self.bed[node].endpoint().is_leader()
            }
            Target::All => true,
        });
        self.record_journal(&format!("  restarts {nodes:?}"));
        self.stop_nodes(&nodes, mode)?;
        for node in nodes {
            self.stopped_by_fault.remove(&node);
            self.start_node(node);
        }
        Ok(())
    }
}
