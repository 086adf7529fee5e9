//! Decides from the evidence of all nodes whether a namespace can be enforced.

use super::{Evidence, EvidenceQuery, collect_evidence};
use crate::context::Context;
use crate::lookups::load_namespaces;
use crate::query::{NodeQuery, gather};
use nacre_messages::enforcement::{DeniedAccess, EnforcementCheck, NamespaceEnforcement};
use nacre_messages::reason;
use nacre_messages::reasons::{self, Reason};
use nacre_messages::verdict::Verdict;
use nacre_runtime::executor::run_blocking;
use nacre_shards::auth::Identities;
use nacre_shards::auth::enforcement::ALL_NAMESPACES;
use nacre_shards::message::result::CallError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl NodeQuery for EvidenceQuery {
    const NAME: &str = "Enforcement";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = Evidence;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        local_evidence(cx, self.clone()).await
    }
}

async fn local_evidence(cx: &Context, query: EvidenceQuery) -> Result<Evidence, CallError> {
    if !cx.tables.is_ready() {
        return Err(CallError::busy("the node is starting"));
    }

    let policy = cx.authenticator.policy().clone();
    let identities = cx.tables.identities().load_full();
    let epoch = cx.epoch;
    Ok(run_blocking(move || collect_evidence(&policy, &identities, &query, epoch)).await)
}

/// Asks all nodes whether enforcing the namespace of `query` would deny a client.
pub async fn check_cluster(
    cx: &Context,
    query: EvidenceQuery,
) -> Result<EnforcementCheck, CallError> {
    let (nodes, missing) = gather(cx, &query).await?.into_parts();

    let policy = cx.authenticator.policy();
    let cluster = ClusterEvidence {
        query,
        nodes,
        missing,
        created: load_namespaces(cx).await?.into_iter().map(|(id, ..)| id).collect(),
        mode: policy.client_mode(),
        fixed: policy.observations.is_none().then_some(policy.clients),
        identities: cx.tables.identities().load_full(),
        now_ms: cx.now().unix_ms,
    };
    Ok(run_blocking(move || cluster.assess()).await)
}

/// Sorts the accesses, and lists once what a client has sent to several nodes.
fn merge_accesses<'a>(accesses: impl Iterator<Item = &'a DeniedAccess>) -> Vec<DeniedAccess> {
    let mut merged = BTreeMap::new();
    for access in accesses {
        let key = DeniedAccess { connected: false, last_time: 0, ..access.clone() };
        let latest = merged.entry(key).or_insert(access);
        *latest = std::cmp::max(*latest, access);
    }
    merged.into_values().cloned().collect()
}

struct ClusterEvidence {
    query: EvidenceQuery,
    nodes: Vec<(String, Evidence)>,
    missing: Vec<String>,
    created: Vec<Box<str>>,
    mode: &'static str,
    /// Whether this node's settings enforce all namespaces or none; `None` in the observe mode.
    fixed: Option<bool>,
    identities: Arc<Identities>,
    now_ms: u64,
}

impl ClusterEvidence {
    fn assess(&self) -> EnforcementCheck {
        let selected = &*self.query.namespace;
        let all = || self.nodes.iter().map(|(_, evidence)| evidence);
        let stored = self.created.iter().chain(self.identities.enforcement().rules().keys());
        let mut ids: BTreeSet<&str> = stored.map(|id| &**id).collect();
        ids.extend(all().flat_map(|it| it.namespaces.keys().map(String::as_str)));
        ids.retain(|id| *id != ALL_NAMESPACES && [ALL_NAMESPACES, *id].contains(&selected));

        let mut unknown = self.gaps(selected);
        if ids.is_empty() {
            let namespace = selected;
            unknown.push(reason!(
                NamespaceUnused,
                "namespace {namespace} does not exist, and no client has used it",
                namespace
            ));
        }

        let has_denials = |id: &str| all().any(|it| it.namespaces.get(id) == Some(&true));
        let describe = |id: &str| NamespaceEnforcement {
            namespace_id: id.to_owned(),
            enforced: self.fixed.unwrap_or_else(|| self.has_enforcing_rule(id)),
            verdict: Verdict::from_search(
                has_denials(id) || has_denials(ALL_NAMESPACES),
                &reasons::texts(&self.gaps(id)),
            ),
        };
        let denied = merge_accesses(all().flat_map(|it| &it.denied));
        let unlisted: usize = all().map(|it| it.total.saturating_sub(it.denied.len())).sum();
        EnforcementCheck {
            mode: self.mode.to_owned(),
            verdict: Verdict::from_search(!denied.is_empty(), &reasons::texts(&unknown)),
            enforced: describe(selected).enforced,
            unknown: reasons::texts(&unknown),
            coded_unknown: unknown,
            namespaces: ids.into_iter().map(describe).collect(),
            total: denied.len() + unlisted,
            denied,
            earlier: all().map(|it| it.earlier).sum(),
        }
    }

    fn has_enforcing_rule(&self, id: &str) -> bool {
        let enforcement = self.identities.enforcement();
        if id == ALL_NAMESPACES { enforcement.is_complete() } else { enforcement.is_enforced(id) }
    }

    /// The seconds since a namespace was switched back. Nothing may have been recorded before.
    fn unenforced_s(&self, id: &str) -> u64 {
        let enforcement = self.identities.enforcement();
        let rules = enforcement.rules().values().filter(|rule| !rule.is_enforced);
        let since_ms = match id {
            ALL_NAMESPACES => rules.map(|rule| rule.since_ms).max().unwrap_or_default(),
            _ => enforcement.rule(id).since_ms,
        };
        self.now_ms.saturating_sub(since_ms) / 1_000
    }

    /// Describes the evidence that is missing about a namespace.
    fn gaps(&self, id: &str) -> Vec<Reason> {
        let unreadable =
            |node: &String| reason!(NodeUnreadable, "node {node} is unreachable", node);
        let mut gaps: Vec<_> = self.missing.iter().map(unreadable).collect();

        let window = self.query.window_s;
        for (node, evidence) in &self.nodes {
            let subject =
                if node.is_empty() { "the node".to_owned() } else { format!("node {node}") };
            if evidence.is_open {
                gaps.push(reason!(
                    ClientsUnchecked,
                    "{subject} does not check clients; set nacre.auth.observe=true",
                    node
                ));
            }

            let observed_s = evidence.observed_s.map(|it| it.min(self.unenforced_s(id)));
            if let Some(seconds) = observed_s.filter(|it| *it < window)
                && !self.has_enforcing_rule(id)
            {
                let text = format!("{subject} has observed only {seconds} of {window} s");
                gaps.push(match evidence.lost {
                    0 => reason!(ObservationShort, "{text}", node, seconds, window),
                    count => reason!(
                        ObservationLost,
                        "{text}; it had no room for {count} records",
                        node,
                        seconds,
                        window,
                        count
                    ),
                });
            }
        }
        gaps
    }
}
