//! Starts a member whose cluster version is below [`OLDEST`], or refuses to.
//!
//! Raising the version cannot be undone, and ends every member of an old release. So a node with
//! old data starts only beside nodes of its own release, and only a quorum of those raises the
//! version without the other members. Data that has that version already needs no check.

use crate::settings::ClusterSettings;
use crate::startup::cluster::Node;
use crate::startup::progress::StartupProgress;
use crate::startup::store_check::CheckedStore;
use nacre_node::cluster::hello::{Hello, VERSION};
use nacre_node::cluster::{CurrentSecret, Links, LocalNode};
use nacre_node::consistency::upgrade::try_raise_version;
use nacre_node::reactor::replica::Replica;
use nacre_runtime::executor::{self, sleep};
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_runtime::process::stop::StopPhase;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::version::{OLDEST, PREVIOUS_RELEASE};
use nacre_storage::raft::Group;
use std::rc::Rc;
use std::time::Duration;

const SURVEY_INTERVAL: Duration = Duration::from_millis(200);

/// The releases of the listed nodes that respond.
#[derive(Default)]
struct Releases {
    /// The addresses of the nodes that are older than the previous release.
    old: Vec<String>,
    previous: Vec<String>,
    /// The IDs of the nodes that run this release.
    upgraded: Vec<u64>,
}

impl Releases {
    async fn survey(links: &Rc<Links>, cluster: &ClusterSettings) -> Self {
        let fetch = |address: &String| {
            let (links, address) = (links.clone(), address.clone());
            executor::spawn(async move { (links.fetch_hello(&address).await, address) })
        };
        let peers = cluster.members.iter().filter(|address| **address != cluster.address);
        let probes: Vec<_> = peers.map(fetch).collect();

        let mut releases = Self::default();
        for probe in probes {
            match probe.await {
                (Some(Hello { version: VERSION.., identity, .. }), _) => {
                    releases.upgraded.extend(identity.map(|identity| identity.node));
                }
                (Some(_), address) => releases.previous.push(address),
                (None, address) if links.runs_old_release(&address) => releases.old.push(address),
                (None, _) => {}
            }
        }
        releases
    }

    /// Why this node must not run. A node without data may join the previous release, because it
    /// does not know the cluster's version yet.
    fn refusal(&self, has_old_data: bool) -> Option<String> {
        let reason = if !self.old.is_empty() {
            format!("a release before {PREVIOUS_RELEASE} runs on {}", self.old.join(", "))
        } else if has_old_data && !self.previous.is_empty() {
            let nodes = self.previous.join(", ");
            format!("its version is below {OLDEST}, and {PREVIOUS_RELEASE} runs on {nodes}")
        } else {
            return None;
        };

        Some(format!(
            "cannot join this cluster: {reason}. Run {PREVIOUS_RELEASE} on every node, remove \
             nacre.cluster.max-version, and wait until `nacre status` shows cluster version \
             {OLDEST}; then upgrade again. Or stop all nodes, and start this release on each"
        ))
    }
}

/// Asks the running members for their releases, before any file changes.
///
/// # Errors
/// This node must not run beside one of them.
pub fn check_peers(cluster: &ClusterSettings, store: &CheckedStore) -> Result<(), FatalError> {
    if store.cluster_version >= Some(OLDEST) {
        return Ok(());
    }

    let survey = async {
        let local = Rc::new(LocalNode::new(String::new(), 0, 0));
        let links = Links::new(local, CurrentSecret::new(cluster.secret.clone()));
        Releases::survey(&links, cluster).await
    };
    let releases =
        executor::run(survey).map_err(|error| FatalError::new(exit::MACHINE, error.to_string()))?;

    match releases.refusal(store.cluster_version.is_some()) {
        Some(reason) => {
            Err(FatalError::new(exit::DATA, format!("{reason}. No stored data was modified")))
        }
        None => Ok(()),
    }
}

/// Repeats that check for the members that were down or slow, until the version has been raised.
/// Raises it once this node has joined a quorum of its own release.
pub fn start(node: &Rc<Node>, group: &Group<Replica>, version: u16) {
    if version < OLDEST {
        executor::spawn(raise_with_a_quorum(node.clone(), group.clone())).detach();
    }
}

async fn raise_with_a_quorum(node: Rc<Node>, group: Group<Replica>) {
    let has_old_data = !group.is_joining() && !group.is_forming();

    loop {
        let releases = Releases::survey(&node.links, &node.settings).await;
        if node.local_node.cluster_version.get() >= OLDEST {
            return;
        }
        if let Some(reason) = releases.refusal(has_old_data) {
            node.shared.halt.raise(reason);
            return node.shared.stop.request_phase(StopPhase::Drain);
        }

        let upgraded = releases.upgraded.into_iter().chain([group.identity().node]).collect();
        let has_quorum = releases.previous.is_empty() && group.member_list().is_quorum(&upgraded);
        let raise = Command::RaiseVersion { version: OLDEST }.encode();
        if has_quorum
            && node.is_member.get()
            && let Err(error) = group.propose_and_wait(raise).await
        {
            tracing::info!(
                target: "nacre::consistency::upgrade",
                %error,
                "failed to raise the cluster version; retrying"
            );
        }
        sleep(SURVEY_INTERVAL).await;
    }
}

/// Waits until this node can accept writes. Without a leader no node can, so it serves reads.
pub async fn wait_for_version(node: &Node, group: &Group<Replica>) {
    let mut progress = StartupProgress::new(node);
    let version = || node.local_node.cluster_version.get();

    while version() < OLDEST && group.status().leader.is_some() {
        try_raise_version(group, version()).await;
        let reason = format!(
            "the cluster version is below {OLDEST}; remove nacre.cluster.max-version on every \
             node, and start or remove the absent members"
        );
        progress.report_and_sleep(reason).await;
    }
}
