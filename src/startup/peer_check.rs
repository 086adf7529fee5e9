//! Refuses to start next to members that cannot follow this release, before any file changes.
//!
//! This node would raise the cluster version to [`OLDEST`], which cannot be undone. Data that has
//! this version already needs no check: an old node then cannot join, and harms nothing.

use crate::settings::ClusterSettings;
use crate::startup::store_check::CheckedStore;
use nacre_node::cluster::hello::HelloError;
use nacre_node::cluster::{CurrentSecret, Links, LocalNode};
use nacre_runtime::executor;
use nacre_runtime::process::failure::{FatalError, exit};
use nacre_shards::durable::version::{OLDEST, PREVIOUS_RELEASE};
use nacre_storage::raft::limits::QUERY_TIMEOUT;
use nacre_storage::raft::messages::{Request, Response};
use nacre_storage::raft::network::{PeerChannel, Transport};
use nacre_storage::raft::store::redb_file::Identity;
use std::rc::Rc;

/// # Errors
/// A listed node runs an old release, or holds the cluster version below [`OLDEST`].
pub fn check_peers(cluster: &ClusterSettings, store: &CheckedStore) -> Result<(), FatalError> {
    let state = store.state.as_ref();
    if state.is_some_and(|state| state.cluster_version >= OLDEST) {
        return Ok(());
    }

    let obstacles = executor::run(find_obstacles(cluster, state.and_then(|state| state.identity)))
        .map_err(|error| FatalError::new(exit::MACHINE, error.to_string()))?;
    if obstacles.is_empty() {
        return Ok(());
    }

    let message = format!(
        "cannot join this cluster: {}. No stored data was modified. Run {PREVIOUS_RELEASE} on \
         every node, remove nacre.cluster.max-version, and wait until `nacre status` shows cluster \
         version {OLDEST}; then upgrade again. Or stop all nodes, and start this release on each",
        obstacles.join("; ")
    );
    Err(FatalError::new(exit::DATA, message))
}

async fn find_obstacles(cluster: &ClusterSettings, identity: Option<Identity>) -> Vec<String> {
    let local = LocalNode::new(cluster.address.clone(), 0, 0);
    local.identity.set(identity);
    let links = Links::new(Rc::new(local), CurrentSecret::new(cluster.secret.clone()));

    let peers = cluster.members.iter().filter(|address| **address != cluster.address);
    let checks: Vec<_> =
        peers.map(|address| executor::spawn(check_peer(links.clone(), address.clone()))).collect();

    let mut obstacles = Vec::new();
    for check in checks {
        obstacles.extend(check.await);
    }
    obstacles
}

/// A node that does not respond is no obstacle, because a quorum must be able to start without it.
async fn check_peer(links: Rc<Links>, address: String) -> Option<String> {
    let hello = match links.handshake(&address).await {
        Ok(hello) => hello,
        Err(error) => {
            let is_old = matches!(error.downcast(), Ok(HelloError::OldRelease(_)));
            return is_old.then(|| format!("{address} runs a release before {PREVIOUS_RELEASE}"));
        }
    };

    // A member reports its limit only once it is ready.
    let node = hello.identity.filter(|_| hello.is_ready())?.node;
    let request = Request::MaxVersion.encode();
    let response = links.call(node, &address, PeerChannel::Control, request, QUERY_TIMEOUT).await;
    match Response::decode(response.ok()?) {
        Ok(Response::MaxVersion(version)) if version < OLDEST => {
            Some(format!("{address} sets nacre.cluster.max-version={version}"))
        }
        _ => None,
    }
}
