//! The client problems that the selected applications did not have before their rollout.

use crate::caller::Caller;
use crate::context::Context;
use crate::problems::{ProblemsQuery, Selection, collect};
use crate::query::gather;
use nacre_messages::problems::{ClientProblem, ClientProblems};
use nacre_runtime::executor::for_each;
use nacre_shards::config::change::Change;
use nacre_shards::config::change::limits::KNOWN_PROBLEMS_MAX;
use nacre_shards::config::change::observation::Observation;
use nacre_shards::config::change::selection::ClientId;
use nacre_shards::config::md5::Md5;
use nacre_shards::message::result::CallError;
use std::collections::BTreeSet;

fn client_of(problem: &ClientProblem) -> ClientId {
    match &*problem.reported_address {
        "" => ClientId { address: problem.address.clone(), source: None },
        reported => ClientId { address: reported.to_owned(), source: problem.address.parse().ok() },
    }
}

/// Identifies a problem across connections and nodes. It is stored, so it must not change.
fn fingerprint(problem: &ClientProblem) -> u64 {
    let client = client_of(problem).address;
    let it = problem.resource.clone().unwrap_or_default();
    let text = [&*problem.kind, &client, &it.namespace_id, &it.group_name, &it.name].join("\0");
    (u128::from_be_bytes(Md5::digest(&text).0) >> 96) as u64
}

/// The sorted fingerprints of the listening clients' ongoing problems, which have no time of their
/// own. `None` if a node does not respond, or if there are too many.
pub(super) async fn snapshot(
    cx: &Context,
    change: &Change,
    observed: &Observation,
) -> Option<Vec<u64>> {
    let (replies, silent) = gather(cx, &ProblemsQuery).await.ok()?.into_parts();

    let mut known = BTreeSet::new();
    for_each(replies.iter().flat_map(|(_, rows)| rows), |problem| {
        let position = change.position_of(&client_of(problem));
        if problem.ongoing && observed.clients.contains_key(&position) {
            known.insert(fingerprint(problem));
        }
    })
    .await;

    (silent.is_empty() && known.len() <= KNOWN_PROBLEMS_MAX).then(|| Vec::from_iter(known))
}

/// Lists the new problems of the selected clients, as far as the caller may see them.
pub async fn list_new(
    cx: &Context,
    caller: &dyn Caller,
    change: &Change,
    observed: &Observation,
) -> Result<ClientProblems, CallError> {
    let started_ms = change.started_ms();
    let is_new = |problem: &ClientProblem| match &change.extras.known_problems {
        Some(known) if problem.ongoing => known.binary_search(&fingerprint(problem)).is_err(),
        _ => problem.first_time >= started_ms,
    };

    // A threshold also matches clients that have nothing to do with the change.
    let listed = change.progress.selection.as_ref().map_or(&[][..], |it| &it.positions);
    let is_selected = |client: ClientId| {
        let position = change.position_of(&client);
        listed.binary_search(&position).is_ok()
            || (observed.clients.contains_key(&position) && change.selects(&client))
    };

    let is_candidate = |problem: &ClientProblem| is_new(problem) && is_selected(client_of(problem));
    let selection = Selection {
        namespace: None,
        is_candidate: &is_candidate,
        is_wanted: &|_| true,
        names: None,
    };
    collect(cx, caller, selection).await
}
