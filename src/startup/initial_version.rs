//! A new cluster chooses its cluster version before it has voters. Every node therefore has all
//! features when it becomes ready, also while a listed node is absent.

use crate::startup::cluster::Node;
use nacre_node::cluster::bootstrap::initial_voters;
use nacre_node::consistency::upgrade::try_set_initial_version;
use nacre_node::reactor::replica::Replica;
use nacre_runtime::executor::{now, sleep};
use nacre_shards::durable::version::OLDEST;
use nacre_storage::raft::Group;
use nacre_storage::raft::runtime::spawn;
use std::rc::Rc;
use std::time::Duration;

/// How long the formation waits for a running node to report its version. After that, the cluster
/// forms, and raises its version as in an upgrade.
const TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Prepares this node's part in the choice. Call it before the node serves Raft requests.
/// `max_version` is the highest version that this node allows.
pub fn start(node: &Rc<Node>, group: &Group<Replica>, max_version: u16) {
    // A member reports its version only once it is ready, so that an upgraded node that fails to
    // start can still be downgraded.
    if group.is_joining() || group.is_forming() {
        group.set_max_supported_version(max_version);
    }

    if group.is_forming() && node.local_node.cluster_version.get() < OLDEST {
        group.set_formation_paused(true);
        spawn(choose_version(node.clone(), group.clone()));
    }
}

async fn choose_version(node: Rc<Node>, group: Group<Replica>) {
    let required = initial_voters(node.settings.members.len());
    while group.member_list().peers.len() + 1 < required {
        sleep(POLL_INTERVAL).await;
    }

    let deadline = now() + TIMEOUT;
    while now() < deadline {
        if have_running_nodes_joined(&node, &group) && try_set_initial_version(&group).await {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }

    group.set_formation_paused(false);
}

/// Whether every listed node that responds is a learner, unless it belongs to another cluster.
fn have_running_nodes_joined(node: &Node, group: &Group<Replica>) -> bool {
    let learners = group.member_list().peers;
    let observations = node.prober.observations();

    observations
        .values()
        .filter_map(|observation| observation.hello())
        .filter(|hello| hello.address != node.local_node.address)
        .filter(|hello| !node.local_node.is_other_cluster(hello))
        .all(|hello| learners.values().any(|address| *address == hello.address))
}
