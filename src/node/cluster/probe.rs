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

/// The result of the last probe of one address.
#[derive(Debug, Clone)]
pub struct Observation {
    pub outcome: Outcome,
    pub probed_at: Instant,
    /// When the peer's current incarnation first responded, or the current kind of failure began.
    pub since: Instant,
}

#[derive(Debug, Clone)]
pub enum Outcome {
    /// The first probe has not finished.
    Pending,
    /// The node responded. It may belong to another cluster.
    Responded(Box<Hello>),
    /// The connection was refused or closed: no node is running there, or a firewall rejects it.
    Down,
    /// The host name does not resolve, for example because its pod was deleted.
    Unresolved,
    /// A timeout, or a routing or TLS error: a node may be running there.
    Unreachable,
}

impl Observation {
    pub fn hello(&self) -> Option<&Hello> {
        match &self.outcome {
            Outcome::Responded(hello) => Some(hello),
            _ => None,
        }
    }
}

pub type Observations = BTreeMap<String, Observation>;

pub struct Prober {
    local: Rc<LocalNode>,
    links: Rc<Links>,
    targets: RefCell<BTreeMap<String, Rc<RefCell<Observation>>>>,
}

impl Prober {
    pub fn new(local: Rc<LocalNode>, links: Rc<Links>) -> Rc<Self> {
        Rc::new(Self { local, links, targets: RefCell::default() })
    }

    /// Sets the addresses to probe. This node's own is skipped.
    pub fn watch(&self, addresses: impl IntoIterator<Item = String>) {
        let addresses: BTreeSet<String> =
            addresses.into_iter().filter(|address| *address != self.local.address).collect();
        let mut targets = self.targets.borrow_mut();
        targets.retain(|address, _| addresses.contains(address));
        for address in addresses {
            targets.entry(address.clone()).or_insert_with(|| {
                let pending =
                    Observation { outcome: Outcome::Pending, probed_at: now(), since: now() };
                let target = Rc::new(RefCell::new(pending));
                spawn(poll(
                    self.local.clone(),
                    self.links.clone(),
                    address,
                    Rc::downgrade(&target),
                ));
                target
            });
        }
    }

    pub fn observations(&self) -> Observations {
        let targets = self.targets.borrow();
        targets.iter().map(|(address, last)| (address.clone(), last.borrow().clone())).collect()
    }
}

async fn poll(
    local: Rc<LocalNode>,
    links: Rc<Links>,
    address: String,
    target: Weak<RefCell<Observation>>,
) {
    while target.strong_count() > 0 {
        let probed = now();
        let outcome = match (links.fetch_hello(&address).await, links.connect_error(&address)) {
            (Some(hello), _) => Outcome::Responded(Box::new(hello)),
            (
                None,
                Some(
                    ErrorKind::ConnectionRefused
                    | ErrorKind::ConnectionReset
                    | ErrorKind::BrokenPipe
                    | ErrorKind::UnexpectedEof,
                ),
            ) => Outcome::Down,
            (None, Some(ErrorKind::NotFound)) => Outcome::Unresolved,
            (None, _) => Outcome::Unreachable,
        };
        let is_steady = local.is_serving.get()
            && matches!(&outcome, Outcome::Responded(hello) if hello.is_serving);
        if let Some(target) = target.upgrade() {
            let mut last = target.borrow_mut();
            let since = if is_same_outcome(&last.outcome, &outcome) { last.since } else { now() };
            *last = Observation { outcome, probed_at: probed, since };
        }
        sleep(if is_steady { PROBE_INTERVAL } else { PROBE_RETRY }).await;
    }
}

fn is_same_outcome(last: &Outcome, next: &Outcome) -> bool {
    match (last, next) {
        (Outcome::Responded(last), Outcome::Responded(next)) => {
            last.incarnation == next.incarnation
        }
        _ => std::mem::discriminant(last) == std::mem::discriminant(next),
    }
}
