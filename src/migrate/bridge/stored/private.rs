//! Skips the persistent instances of an MCP server whose visibility differs between the servers.

use super::observed::ObservedItem;
use super::{PersistentDataReconciler, ProblemCause};
use crate::ai_storage::ScopeMismatch;
use crate::bridge::options::{REPLICAS, SIDE_NAMES};
use crate::item::Item;
use crate::state::{StateError, format_log_line};
use nacre_reconcile::Baseline;
use nacre_reconcile::instance::LastRegistrations;
use serde_json::json;

impl PersistentDataReconciler<'_> {
    /// Reports an instance of an MCP server that must not be copied. If the bridge copied the
    /// instance to Nacos while the MCP server was public, removes that copy.
    pub(super) fn withhold_instance(
        &mut self,
        observed: &ObservedItem,
        mismatch: ScopeMismatch,
        now_ms: u64,
    ) -> Result<(), StateError> {
        let ObservedItem { item, id, states, baseline, .. } = observed;
        let (mode, write) = (self.options.mode, mismatch.reason().to_owned());
        if mismatch == ScopeMismatch::Differs {
            // Keep the instances and their baseline: sync resumes once the MCP server is copied.
            let exists = |at: usize| states[at].content.is_some();
            let is_required = (0..2).any(|at| exists(at) && mode.writes_to(REPLICAS[1 - at]));
            self.schedule_retry(
                item,
                ProblemCause::Skipped { write, is_required },
                Some(id),
                now_ms,
            );
            return Ok(());
        }
        let at = usize::from(self.sides[0].is_nacre());
        let is_required = mode.writes_to(REPLICAS[at]);
        let mut cause = ProblemCause::Skipped { write, is_required };
        let mut digest = states[at].version.digest;
        let is_copy = digest.is_some() && baseline.as_ref().is_some_and(|it| it.digest == digest);
        if let Item::Instance(name, key) = item
            && is_copy
            && is_required
            && !self.options.dry_run
        {
            let replaced = json!(states[at].content);
            self.directory.log_writes(&format_log_line(
                "delete",
                SIDE_NAMES[at],
                item,
                &replaced,
            ))?;
            match self.sides[at].deregister(name, key) {
                Ok(()) => (digest, self.report.removed[at]) = (None, self.report.removed[at] + 1),
                Err(error) => cause = ProblemCause::Failure(error.to_string()),
            }
        }
        // Reset the baseline, so that the missing copy is not synced back as a deletion if the MCP
        // server becomes public again.
        if digest.is_none() && baseline.as_ref().is_some_and(|it| it.digest.is_some()) {
            let baseline = Baseline {
                cluster: self.baseline_cluster_id(),
                digest: None,
                local_revision: None,
                remote_revision: None,
                pending: None,
            };
            self.set_baseline_and_registrations(item, baseline, LastRegistrations::default());
        }
        self.schedule_retry(item, cause, Some(id), now_ms);
        Ok(())
    }
}
