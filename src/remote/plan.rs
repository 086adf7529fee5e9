//! The plan: what a command is about to write. Every command that writes configs builds one.
//!
//! A command only says which [writes](Write) it wants. The plan [checks](Plan::check) and
//! [applies](Plan::apply) them, so no command can lack a guard. Each write names the version that
//! it replaces, so no concurrent edit is overwritten.

mod apply;
pub mod batches;
mod check;
mod write;

pub use crate::namespace::NamespaceDetails;
pub use check::{PROPOSAL_HINT, require_namespace, rollout_conflict};
pub use write::{Origin, Write};

use crate::args::WriteModeArgs;
use crate::change::{self, proposal};
use crate::client::{STATE_PATH, Session};
use crate::config::api::Key;
use crate::config::delivery::ExpectedVersion;
use crate::error::Error;
use nacre_messages::changes::{ApplyLogEntry, Change, DraftRequest};
use serde_json::Value;
use std::collections::BTreeSet;

/// How a plan is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// As changes, which can be reverted. Under a policy, they stay drafts.
    Change,
    /// As atomic batches, which a policy denies.
    Batch,
}

/// The writes in one namespace. The deletions are last, so a rename first creates the new config.
struct Part {
    namespace: String,
    comment: Option<String>,
    writes: Vec<Write>,
    creation: Option<NamespaceDetails>,
    /// The versions that `--wait` expects in addition to the written ones.
    unchanged: Vec<ExpectedVersion>,
}

pub struct Plan<'a> {
    mode: &'a WriteModeArgs,
    route: Route,
    parts: Vec<Part>,
    /// The directory whose baselines the writes record; empty for none.
    source: String,
    apply_entry: Option<ApplyLogEntry>,
    /// The namespaces and names of the configs that batches have written, even after a failure.
    pub written: BTreeSet<(String, Key)>,
    /// The changes that were saved, even if they have then failed.
    pub changes: Vec<Change>,
    /// The listeners and nodes that `--wait` has waited for in vain.
    pub pending: Vec<String>,
}

impl<'a> Plan<'a> {
    /// `usual` is the route without `--propose` and `--rollout`.
    pub fn new(session: &Session, mode: &'a WriteModeArgs, usual: Route) -> Result<Self, Error> {
        // An external database has no changes. If one is requested, the server says so.
        let has_changes = || {
            let state: Value = session.client.get(STATE_PATH, &[])?;
            Ok::<_, Error>(state["external_database"] != "true")
        };
        let is_change =
            mode.proposal.is_proposal_requested() || usual == Route::Change && has_changes()?;

        Ok(Self {
            mode,
            route: if is_change { Route::Change } else { Route::Batch },
            parts: Vec::new(),
            source: String::new(),
            apply_entry: None,
            written: BTreeSet::new(),
            changes: Vec::new(),
            pending: Vec::new(),
        })
    }

    pub fn route(&self) -> Route {
        self.route
    }

    pub fn with_source(self, source: &str, apply_entry: Option<ApplyLogEntry>) -> Self {
        Self { source: source.to_owned(), apply_entry, ..self }
    }

    /// Adds all writes of a namespace. `comment` applies without `-m`.
    pub fn add(&mut self, namespace: &str, mut writes: Vec<Write>, comment: Option<&str>) {
        let comment = self.mode.comment.as_deref().or(comment).map(str::to_owned);
        writes.sort_by_cached_key(|write| (write.is_deletion(), write.key()));
        writes.iter_mut().for_each(|write| write.set_comment(comment.clone()));

        let namespace = namespace.to_owned();
        self.parts.push(Part { namespace, comment, writes, creation: None, unchanged: Vec::new() });
    }

    /// Creates the namespace that was added last, before any config is written.
    pub fn create_namespace(&mut self, details: NamespaceDetails) {
        self.parts.last_mut().expect("a namespace was added").creation = Some(details);
    }

    /// Lets `--wait` also expect these versions in the namespace that was added last. An earlier
    /// run may have just published them.
    pub fn await_unchanged(&mut self, versions: Vec<ExpectedVersion>) {
        self.parts.last_mut().expect("a namespace was added").unchanged = versions;
    }

    /// Checks the plan, applies it unless this is a dry run, and waits as the options say. Like
    /// each of these steps, it moves the session to the plan's namespaces.
    pub fn execute(&mut self, session: &mut Session) -> Result<(), Error> {
        self.check(session)?;
        self.apply(session)?;
        self.wait(session)
    }

    /// One line for each change.
    pub fn describe_changes(&self) -> String {
        let line = |change: &Change| {
            let place = match self.request_count() {
                1 => String::new(),
                _ => format!(" in {}", change.namespace_id),
            };
            format!("change {}{place}: {}\n", change.id, change::status_text(change))
        };
        self.changes.iter().map(line).collect()
    }

    /// The one draft of a plan with a source, for a caller that saves it itself.
    pub fn into_draft(self) -> Option<DraftRequest> {
        let part = self.parts.first().filter(|part| !part.writes.is_empty())?;
        Some(self.draft(part, &part.writes))
    }

    fn draft(&self, part: &Part, writes: &[Write]) -> DraftRequest {
        DraftRequest {
            items: writes.iter().map(|write| write.item.clone()).collect(),
            comment: part.comment.clone(),
            plan: proposal::plan(&self.mode.proposal),
            apply: self.apply_entry.clone(),
        }
    }

    /// The writes of each batch or change.
    fn requests<'p>(&self, part: &'p Part) -> Vec<&'p [Write]> {
        match self.route {
            Route::Batch => batches::split(&part.writes, batches::BATCH),
            // The next commit must find one change to continue or to replace.
            Route::Change if !self.source.is_empty() => batches::split(&part.writes, batches::ALL),
            Route::Change => batches::split(&part.writes, batches::CHANGE),
        }
    }

    fn request_count(&self) -> usize {
        self.parts.iter().map(|part| self.requests(part).len()).sum()
    }
}
