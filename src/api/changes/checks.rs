//! Authorizes and proposes the reports of a check's runner.

use super::ChangeSession;
use nacre_node::audit;
use nacre_node::reactor::proposal::propose;
use nacre_node::telemetry::counter::Counter;
use nacre_shards::auth::Action;
use nacre_shards::config::change::check::{CheckAction, CheckReport};
use nacre_shards::config::change::finding::Finding;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRef, ChangeRequest};
use nacre_shards::message::result::CallError;
use std::sync::Arc;

impl ChangeSession<'_> {
    /// Returns the change if it has the digest, and the caller may read and write all its configs.
    pub async fn get_for_check(&self, target: ChangeRef) -> Result<Arc<StoredChange>, CallError> {
        let stored = self.find(target.id, Some(target.digest)).await?;
        self.authorize_stored(Action::Read, &stored.change).await?;
        self.authorize_stored(Action::Write, &stored.change).await?;
        Ok(stored)
    }

    /// Commits a report on a change from [`Self::get_for_check`], and returns the change after it.
    /// `finding` and `output` become the text of its event.
    pub async fn report_check(
        &self,
        StoredChange { change, .. }: &StoredChange,
        report: CheckReport,
        finding: Option<Finding>,
        output: &str,
    ) -> Result<Arc<StoredChange>, CallError> {
        let action = report.action;
        let summary = finding.as_ref().map(Finding::to_string).unwrap_or_default();
        let comment = format!("{summary}\n{output}").trim().to_owned();

        let target = ChangeRef { id: change.id, digest: change.digest };
        let request = self.request(ChangeOperation::Check { target, report }, "")?;
        let request = ChangeRequest { comment, finding, ..request };
        propose(self.shard_client, self.metrics, request.encode(&[])).await?;

        // A heartbeat is housekeeping, and a start or a result is audited as a transition.
        audit::current().inspect(|request| request.omit_record());
        if action == CheckAction::Fail {
            self.metrics.inc(Counter::RolloutsRolledBack);
            tracing::warn!(
                target: "nacre::changes",
                namespace = change.namespace,
                id = change.id,
                outcome = "rolled back",
                reason = ?summary,
                "a rollout failed its gate"
            );
        }
        self.find(change.id, None).await
    }
}
