//! One item as it was read from both servers, and the write that is planned for it.

use super::ProblemCause;
use super::plan::WriteReason;
use crate::ai_storage::ScopeMismatch;
use crate::bridge::access::{self, ItemState};
use crate::bridge::conflicts::{self, Conflict};
use crate::bridge::journal::{self, Digest};
use crate::bridge::lineage;
use crate::bridge::options::{SIDE_NAMES, index};
use crate::diff;
use crate::http::HttpError;
use crate::item::Item;
use crate::side::Server;
use nacre_reconcile::{Baseline, ClusterId, Observation, Replica};

pub struct ObservedItem {
    pub item: Item,
    pub id: String,
    pub states: [ItemState; 2],
    pub observation: Observation<Digest>,
    pub lineage_conflict: Option<nacre_reconcile::Conflict>,
    /// The state at the last sync, if still valid, completed by [`journal::backfill_attributes`].
    pub baseline: Option<Baseline<Digest>>,
    /// True for an instance on both servers whose service or cluster settings differ between them.
    pub settings_differ: bool,
    /// Set for an endpoint of an MCP server that must not be copied.
    pub scope_mismatch: Option<ScopeMismatch>,
}

pub struct PlannedWrite {
    pub observed: ObservedItem,
    pub target: Replica,
    pub write_reason: WriteReason,
}

impl PlannedWrite {
    pub fn is_deletion(&self) -> bool {
        self.observed.observation.version(self.target.other()).digest.is_none()
    }

    pub fn action_name(&self) -> &'static str {
        match self.observed.observation.version(self.target).digest {
            _ if self.is_deletion() => "delete",
            Some(_) => "update",
            None => "create",
        }
    }

    pub fn describe(&self) -> String {
        format!("{} on the {} server", self.action_name(), SIDE_NAMES[index(self.target)])
    }
}

impl ObservedItem {
    /// Reads an item from both servers. `baseline` is its state at the last sync, if still valid.
    pub fn read(
        sides: [&Server; 2],
        item: &Item,
        cluster: ClusterId,
        baseline: Option<&Baseline<Digest>>,
    ) -> Result<Self, HttpError> {
        let states = [access::read_item(sides, 0, item)?, access::read_item(sides, 1, item)?];
        let [remote, local] = states.each_ref().map(|it| it.version.clone());
        let seen = Observation { cluster, local, remote };
        let baseline = baseline.map(|it| journal::backfill_attributes(it, &seen));
        let has_other_settings = match item {
            Item::Instance(name, (.., cluster)) if states.iter().all(|it| it.content.is_some()) => {
                !access::has_equal_settings(sides, name, cluster)?
            }
            _ => false,
        };
        let lineage_conflict = match (item, &baseline) {
            (Item::Config(name), Some(baseline)) => {
                lineage::find_history_conflict(sides, name, baseline, &seen)?
            }
            _ => None,
        };
        let mut scope_mismatch = None;
        for at in (0..2).filter(|at| states[*at].content.is_some()) {
            if let Item::Instance(name, _) = item
                && scope_mismatch.is_none()
            {
                scope_mismatch = sides[at].scope_mismatch(sides[1 - at], name)?;
            }
        }
        let id = conflicts::conflict_id(item, &seen);
        Ok(Self {
            item: item.clone(),
            id,
            states,
            observation: seen,
            lineage_conflict,
            baseline,
            settings_differ: has_other_settings,
            scope_mismatch,
        })
    }

    pub(super) fn to_conflict(&self, reason: String) -> ProblemCause {
        let [old, new] = self.states.each_ref().map(|it| Some(it.version.digest?.content.into()));
        ProblemCause::Conflict(Conflict {
            id: self.id.clone(),
            item: self.item.to_string(),
            reason,
            old,
            new,
            diff: self.diff(),
        })
    }

    fn diff(&self) -> String {
        let states = self.states.each_ref();
        match &self.item {
            Item::Config(name) => diff::describe_configs(name, states.map(ItemState::config)),
            _ => diff::describe_instances(states.map(|state| match &state.content {
                Some(access::Content::Instance(instance)) => Some(instance),
                _ => None,
            })),
        }
    }
}
