//! Serves the requests of `nacre scale`, which arrive on the peer port. Their sender has the
//! cluster secret, and so the authority of a member.

use crate::startup::cluster::Node;
use crate::startup::redirect::redirect_clients;
use bytes::Bytes;
use nacre_node::reactor::replica::Replica;
use nacre_runtime::executor::{now, sleep};
use nacre_runtime::process::stop::StopPhase;
use nacre_shards::message::reset::{Destination, RedirectScope};
use nacre_storage::raft::Group;
use nacre_storage::raft::runtime::spawn;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::rc::Rc;
use std::time::Duration;

/// How long a leaving node repeats its removal, which fails while another change is in progress.
/// It then stops as a member, so that a restart makes it ready again.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(20);

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A request in JSON. Each may be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScaleRequest {
    /// Changes nothing.
    Members,
    Invite(String),
    /// Removes a member immediately, or cancels an invitation.
    Remove(String),
    TransferLeader(String),
    /// The receiver begins to move its clients away, and then removes itself and stops.
    Leave,
}

/// The addresses that a node knows after it has handled a request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub voters: Vec<String>,
    pub learners: Vec<String>,
    pub invited: Vec<String>,
}

pub type ScaleResponse = Result<Membership, String>;

pub(super) fn serve(node: &Rc<Node>, group: &Group<Replica>) {
    // The node owns the handler.
    let context = (Rc::downgrade(node), group.clone());

    node.serve_scaling(Rc::new(move |request| {
        let (node, group) = context.clone();
        Box::pin(async move {
            let response = match node.upgrade() {
                Some(node) => handle(node, group, &request).await,
                None => Err("the node is stopping".to_owned()),
            };
            Bytes::from(json!(response).to_string())
        })
    }));
}

async fn handle(node: Rc<Node>, group: Group<Replica>, request: &[u8]) -> ScaleResponse {
    let request =
        serde_json::from_slice(request).map_err(|error| format!("invalid request: {error}"))?;

    let result = match request {
        ScaleRequest::Members => Ok(()),
        ScaleRequest::Invite(address) => group.invite(&address, None).await,
        ScaleRequest::Remove(address) => group.remove_member(&address).await,
        ScaleRequest::TransferLeader(address) => group.transfer_leadership(&address).await,
        ScaleRequest::Leave if node.shared.readiness.is_stop_announced() => Ok(()),
        ScaleRequest::Leave => {
            node.shared.readiness.announce_stop();
            spawn(leave(node, group.clone()));
            Ok(())
        }
    };
    result.map_err(|error| error.to_string())?;

    let status = group.status();
    let addresses = |are_voters: bool| {
        let members = status.members.iter().filter(|(.., is_voter)| *is_voter == are_voters);
        members.map(|(_, address, _)| address.clone()).collect()
    };
    Ok(Membership {
        voters: addresses(true),
        learners: addresses(false),
        invited: status.invitations.keys().cloned().collect(),
    })
}

/// The clients move first, because a removed node cannot complete their writes.
async fn leave(node: Rc<Node>, group: Group<Replica>) {
    tracing::info!(target: "nacre::start", "leaving the cluster, which is being scaled down");
    sleep(node.shared.stop_delay).await;

    let clients = || node.local_node.clients.get() as usize;
    let deadline = now() + node.shared.drain_timeout;
    while clients() > 0 && now() < deadline {
        let to = Destination::Members(node.shared.readiness.stop_targets().members.clone());
        redirect_clients(&node, |_| RedirectScope::Any(clients()), to).await;
        sleep(RETRY_INTERVAL).await;
    }

    let deadline = now() + REMOVAL_TIMEOUT;
    while let Err(error) = group.remove_member(&node.local_node.address).await {
        if now() >= deadline {
            tracing::error!(target: "nacre::start", %error, "failed to leave the cluster");
            break;
        }
        sleep(RETRY_INTERVAL).await;
    }

    node.shared.stop.request_phase(StopPhase::Drain);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documented_scaling_messages_are_decoded() {
        let request: ScaleRequest = serde_json::from_str(r#"{"invite":"b:8848"}"#).unwrap();
        assert_eq!(request, ScaleRequest::Invite("b:8848".to_owned()));

        let text = r#"{"Ok":{"voters":["a:8848"],"learners":[],"invited":["b:8848"]}}"#;
        let response: ScaleResponse = serde_json::from_str(text).unwrap();
        assert_eq!(response.unwrap().invited, ["b:8848"]);
    }
}
