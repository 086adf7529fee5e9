//! Polls each node for its [`Hello`] independently, so that an unreachable one delays no other.

use super::hello::{Hello, LocalNode};
use super::limits::{PROBE_INTERVAL, PROBE_RETRY};
use super::links::Links;
use nacre_runtime::executor::{now, sleep};
use nacre_storage::raft::runtime::spawn;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::rc::{Rc, Weak};
use std::time::Instant;

#[derive(Debug, Clone)]
pub struct ProbeObservation {
    pub outcome: PeerProbeOutcome,
    pub probed_at: Instant,
    /// When the peer first responded after its latest start, or when the current failure began.
    pub since: Instant,
}

#[derive(Debug, Clone)]
pub enum PeerProbeOutcome {
    Pending,
    /// The node responded. It may belong to another cluster.
    Responded(Box<Hello>),
    /// The connection was refused, or closed immediately: no node is running there, or a firewall
    /// rejects it.
    Down,
    /// The host name does not resolve, for example because its pod was deleted.
    Unresolved,
    /// A timeout, or a routing or TLS error: a node may be running there.
    Unreachable,
}

impl ProbeObservation {
    pub fn hello(&self) -> Option<&Hello> {
        match &self.outcome {
            PeerProbeOutcome::Responded(hello) => Some(hello),
            _ => None,
        }
    }

    /// Whether the peer has neither responded, nor failed a probe that began after `reopened_at`.
    /// An earlier probe may have failed only because this node has reopened its links.
    pub fn is_inconclusive(&self, reopened_at: Instant) -> bool {
        match self.outcome {
            PeerProbeOutcome::Responded(_) => false,
            PeerProbeOutcome::Pending => true,
            _ => self.probed_at <= reopened_at,
        }
    }
}

pub type ObservationsByAddress = BTreeMap<String, ProbeObservation>;

pub struct Prober {
    local: Rc<LocalNode>,
    links: Rc<Links>,
    targets: RefCell<BTreeMap<String, Rc<RefCell<ProbeObservation>>>>,
}

impl Prober {
    pub fn new(local: Rc<LocalNode>, links: Rc<Links>) -> Rc<Self> {
        Rc::new(Self { local, links, targets: RefCell::default() })
    }

    /// Sets the addresses to probe. This node's own address is skipped.
    pub fn set_targets(&self, addresses: impl IntoIterator<Item = String>) {
        let addresses: BTreeSet<String> =
            addresses.into_iter().filter(|address| *address != self.local.address).collect();
        let mut targets = self.targets.borrow_mut();
        targets.retain(|address, _| addresses.contains(address));
        for address in addresses {
            targets.entry(address.clone()).or_insert_with(|| {
                let pending = ProbeObservation {
                    outcome: PeerProbeOutcome::Pending,
                    probed_at: now(),
                    since: now(),
                };
                let target = Rc::new(RefCell::new(pending));
                spawn(run_probe_loop(
                    self.local.clone(),
                    self.links.clone(),
                    address,
                    Rc::downgrade(&target),
                ));
                target
            });
        }
    }

    pub fn observations(&self) -> ObservationsByAddress {
        let targets = self.targets.borrow();
        targets.iter().map(|(address, last)| (address.clone(), last.borrow().clone())).collect()
    }
}

async fn run_probe_loop(
    local: Rc<LocalNode>,
    links: Rc<Links>,
    address: String,
    target: Weak<RefCell<ProbeObservation>>,
) {
    while target.strong_count() > 0 {
        let probed = now();
        let outcome = match (links.fetch_hello(&address).await, links.connect_error(&address)) {
            (Some(hello), _) => PeerProbeOutcome::Responded(Box::new(hello)),
            (
                None,
                Some(
                    ErrorKind::ConnectionRefused
                    | ErrorKind::ConnectionReset
                    | ErrorKind::BrokenPipe
                    | ErrorKind::UnexpectedEof,
                ),
            ) => PeerProbeOutcome::Down,
            (None, Some(ErrorKind::NotFound)) => PeerProbeOutcome::Unresolved,
            (None, _) => PeerProbeOutcome::Unreachable,
        };
        let is_steady = local.is_serving()
            && matches!(&outcome, PeerProbeOutcome::Responded(hello) if hello.is_serving);
        if let Some(target) = target.upgrade() {
            let mut last = target.borrow_mut();
            let since = if is_same_outcome(&last.outcome, &outcome) { last.since } else { now() };
            *last = ProbeObservation { outcome, probed_at: probed, since };
        }
        sleep(if is_steady { PROBE_INTERVAL } else { PROBE_RETRY }).await;
    }
    links.forget_report(&address);
}

fn is_same_outcome(last: &PeerProbeOutcome, next: &PeerProbeOutcome) -> bool {
    match (last, next) {
        (PeerProbeOutcome::Responded(last), PeerProbeOutcome::Responded(next)) => {
            last.incarnation == next.incarnation
        }
        _ => std::mem::discriminant(last) == std::mem::discriminant(next),
    }
}
