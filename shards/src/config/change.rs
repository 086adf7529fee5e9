//! Config changes: drafts of several writes, with their approvals and their rollout.
//!
//! [`policy`] decides who must approve, and [`plan`] describes the stages. The gate, in
//! `nacre_control`, turns an [`observation`] into a [`step`], which `durable::changes` applies.

pub mod check;
pub mod condition;
pub mod evidence;
pub mod finding;
pub mod limits;
pub mod metrics;
pub mod observation;
pub mod plan;
pub mod policy;
pub mod publication;
pub mod record;
pub mod selection;
pub mod step;
pub mod table;

use crate::codec::fields::{Encodable, encoded, named};
use crate::codec::{DecodeError, Reader, Writer};
use crate::config::md5::Md5;
use crate::key::ConfigName;
use check::CheckState;
use evidence::Evidence;
use finding::Finding;
use plan::{AddressBaseline, Plan, ServiceName, Stage};
use record::{Baseline, GateRecord};
use selection::{ClientId, Selection, rollout_position};

/// The SHA-256 of a config change's writes, the contents that they replace, and its rollout plan.
pub type Digest = [u8; 32];

named! {
    /// The stored state of a change. "Approved" is derived from a draft's approvals instead,
    /// because it depends on the current policies.
    #[derive(Default)]
    pub enum ChangeState {
        #[default]
        Draft = (1, "draft"),
        RollingOut = (2, "rolling-out"),
        Paused = (3, "paused"),
        Completed = (4, "completed"),
        Withdrawn = (5, "withdrawn"),
        RolledBack = (6, "rolled-back"),
        Rejected = (7, "rejected"),
    }
}

impl ChangeState {
    pub fn in_rollout(self) -> bool {
        matches!(self, Self::RollingOut | Self::Paused)
    }

    pub fn is_open(self) -> bool {
        self == Self::Draft || self.in_rollout()
    }
}

named! {
    pub enum ChangeAction {
        Approve = (1, "approve"),
        Publish = (2, "publish"),
        Bypass = (3, "bypass"),
        Withdraw = (4, "withdraw"),
        Pause = (5, "pause"),
        Resume = (6, "resume"),
        Advance = (7, "advance"),
        Rollback = (8, "rollback"),
        Revert = (9, "revert"),
        Delete = (10, "delete"),
        Reject = (11, "reject"),
        Comment = (12, "comment"),
        /// Turns a rolled-back change into a draft again, with its approvals.
        Retry = (13, "retry"),
    }
}

named! {
    pub enum EventKind {
        Created = (1, "created"),
        Edited = (2, "edited"),
        Approved = (3, "approved"),
        ApprovalsVoided = (4, "approvals-voided"),
        Started = (5, "started"),
        StageStarted = (6, "stage-started"),
        Paused = (7, "paused"),
        Resumed = (8, "resumed"),
        AdvanceRequested = (9, "advance-requested"),
        Completed = (10, "completed"),
        Withdrawn = (11, "withdrawn"),
        RolledBack = (12, "rolled-back"),
        Rejected = (13, "rejected"),
        Commented = (14, "commented"),
        Retried = (15, "retried"),
        CheckStarted = (16, "check-started"),
        CheckPassed = (17, "check-passed"),
        CheckFailed = (18, "check-failed"),
    }
}

named! {
    pub enum Reason {
        User = (1, "user"),
        Bypass = (2, "bypass"),
        BaseChanged = (3, "base-changed"),
        GatesPassed = (4, "gates-passed"),
        NoListeners = (5, "no-listeners"),
        NodeUnreachable = (6, "node-unreachable"),
        NotDelivered = (7, "not-delivered"),
        InstancesLost = (8, "instances-lost"),
        WriteRejected = (9, "write-rejected"),
        ApproverRemoved = (10, "approver-removed"),
        NoEvidence = (11, "no-evidence"),
        SharedAddress = (12, "shared-address"),
        ConditionViolated = (13, "condition-violated"),
        NoMetrics = (14, "no-metrics"),
        Restored = (15, "restored"),
        NoCheck = (16, "no-check"),
        CheckFailed = (17, "check-failed"),
    }
}

encoded! {
    /// The authenticated caller. `user` is empty for the server itself or with authentication off.
    #[derive(Default)]
    pub struct Actor {
        pub user: String,
        pub roles: Vec<String>,
        pub ip: String,
        /// The user who created the caller's API token, if the caller uses one.
        pub token_creator: Option<String>,
    }
    added {
        /// The stable ID of the person, or of the token's creator, at an identity provider. Empty
        /// for local users, whose names identify them.
        pub provider_id: String,
    }
}

encoded! {
    /// An editor who comes from an identity provider, where one person can have several names.
    pub struct ProviderUser {
        pub user: String,
        pub provider_id: String,
    }
}

encoded! {
    pub struct ChangeEvent {
        /// The revision returned by the command that caused this event.
        pub revision: u64,
        pub at_ms: u64,
        pub user: String,
        pub kind: EventKind,
        pub stage: u32,
        pub reason: Reason,
        pub text: String,
    }
    added {
        /// The structured form of `text`, if the gate wrote it.
        pub finding: Option<Finding>,
    }
}

impl ChangeEvent {
    /// The text without the output of a check, which only the change's readers may see.
    pub fn public_text(&self) -> String {
        match self.kind {
            EventKind::CheckStarted | EventKind::CheckPassed | EventKind::CheckFailed => {
                self.finding.as_ref().map(Finding::to_string).unwrap_or_default()
            }
            _ => self.text.clone(),
        }
    }
}

encoded! {
    pub struct Approval {
        pub approver: Actor,
        pub at_ms: u64,
    }
}

encoded! {
    /// One write of a change, from MD5 `base` to `md5`. `None` means the config does not exist.
    pub struct ChangeItem {
        pub group: String,
        pub data_id: String,
        pub base: Option<Md5>,
        pub md5: Option<Md5>,
    }
}

impl ChangeItem {
    /// Whether the item gives an existing config another content.
    pub fn is_update(&self) -> bool {
        self.base.is_some() && self.md5.is_some() && self.base != self.md5
    }

    pub fn label(&self) -> String {
        format!("{}/{}", self.group, self.data_id)
    }
}

encoded! {
    #[derive(Default)]
    pub struct RolloutProgress {
        /// The current rollout stage, counted from 1; 0 before the first stage starts.
        pub stage: u32,
        /// The selection of cluster version 5: reported addresses whose position is below it.
        pub address_threshold: u64,
        pub address_baseline: AddressBaseline,
        pub pause_reason: Option<Reason>,
        /// A user has requested the next stage, regardless of the health gates and the bake time.
        pub is_advance_requested: bool,
    }
    added {
        /// The clients that get the new content. While it is `None`, `address_threshold` applies.
        pub selection: Option<Selection>,
        /// Sorted by subject.
        pub baselines: Vec<Baseline>,
        /// The cluster in which a person started or continued the rollout; 0 if it is unknown. A
        /// restore or a recovery creates a cluster with another ID.
        pub cluster: u64,
    }
}

impl RolloutProgress {
    /// Whether the rollout stays paused even if the gates pass.
    pub fn needs_manual_resume(&self) -> bool {
        matches!(self.pause_reason, Some(Reason::User | Reason::WriteRejected | Reason::Restored))
    }
}

/// The fields that cluster versions 8 and 10 add to a change and to its commands. Their defaults
/// are encoded as nothing, so they must be the last field of a whole value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extras {
    /// The indexes of the items that create a config whose clients receive a linked one.
    pub overrides: Vec<u32>,
    pub gate: Option<GateRecord>,
    /// Set if each stage needs a check. This field and the following ones need version 10.
    pub check: Option<CheckState>,
    /// The ended stages of the latest rollout. A step has the one that it ends.
    pub evidence: Vec<Evidence>,
    /// Sorted hashes of the clients' ongoing problems before the first stage, if they are known.
    pub known_problems: Option<Vec<u64>>,
}

impl Extras {
    fn has_check_fields(&self) -> bool {
        self.check.is_some() || !self.evidence.is_empty() || self.known_problems.is_some()
    }
}

impl Encodable for Extras {
    fn write(&self, writer: &mut Writer) {
        if *self != Self::default() {
            self.overrides.write(writer);
            self.gate.write(writer);
        }
        if self.has_check_fields() {
            self.check.write(writer);
            self.evidence.write(writer);
            self.known_problems.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.rest().iter().all(|byte| *byte == 0) {
            return Ok(Self::default());
        }

        let overrides = Encodable::read(reader)?;
        let mut extras = Self { overrides, gate: Encodable::read(reader)?, ..Self::default() };
        if reader.rest().iter().any(|byte| *byte != 0) {
            extras.check = Encodable::read(reader)?;
            extras.evidence = Encodable::read(reader)?;
            extras.known_problems = Encodable::read(reader)?;
        }
        Ok(extras)
    }
}

encoded! {
    /// The metadata of a config change. The config contents are stored separately.
    #[derive(Default)]
    pub struct Change {
        pub id: u64,
        pub namespace: String,
        pub state: ChangeState,
        pub author: String,
        pub author_ip: String,
        /// All users who have saved the draft, including the author.
        pub editors: Vec<String>,
        pub comment: String,
        /// The directory from which `nacre config apply` submitted the change, or empty.
        pub source: String,
        pub digest: Digest,
        pub items: Vec<ChangeItem>,
        pub plan: Option<Plan>,
        pub approvals: Vec<Approval>,
        pub progress: RolloutProgress,
        pub reverts: Option<u64>,
        /// The creation event, followed by the most recent transitions.
        pub events: Vec<ChangeEvent>,
    }
    added {
        pub provider_editors: Vec<ProviderUser>,
        /// Whether a retry keeps the approvals. It is set when a rollout starts in cluster version
        /// 6, from which on a removed approver also loses approvals of changes that are no drafts.
        pub has_current_approvals: bool,
        pub extras: Extras,
    }
}

impl Change {
    pub fn config_name<'a>(&'a self, item: &'a ChangeItem) -> ConfigName<'a> {
        ConfigName { data_id: &item.data_id, group: &item.group, namespace: &self.namespace }
    }

    pub fn configs(&self) -> impl Iterator<Item = ConfigName<'_>> {
        self.items.iter().map(|item| self.config_name(item))
    }

    /// The items that are rolled out in stages, with their indexes: updates and overrides. Other
    /// creations, and deletions, apply at completion.
    pub fn staged_items(&self) -> impl Iterator<Item = (usize, &ChangeItem)> {
        let all = self.items.iter().enumerate();
        all.filter(|(index, it)| it.is_update() || self.extras.overrides.contains(&(*index as u32)))
    }

    pub fn revision(&self) -> u64 {
        self.events.last().map_or(0, |event| event.revision)
    }

    pub fn stages(&self) -> &[Stage] {
        self.plan.as_ref().map_or(&[], |plan| &plan.stages)
    }

    /// `None` before the first stage starts.
    pub fn current_stage(&self) -> Option<&Stage> {
        self.stages().get(self.progress.stage.checked_sub(1)? as usize)
    }

    pub fn bake_ms(&self) -> u64 {
        self.current_stage().map_or(0, |stage| u64::from(stage.bake_seconds) * 1_000)
    }

    /// The services that the plan names. If it names none, all are watched.
    pub fn watched_services(&self) -> &[ServiceName] {
        self.plan.as_ref().map_or(&[], |plan| &plan.services)
    }

    pub fn conditions(&self) -> &[String] {
        self.plan.as_ref().map_or(&[], |plan| &plan.conditions)
    }

    /// Whether the current stage serves the new content to `client`.
    pub fn selects(&self, client: &ClientId) -> bool {
        self.selects_at(self.position_of(client), client)
    }

    /// The client's place in the order of this change's rollout.
    pub fn position_of(&self, client: &ClientId) -> u64 {
        rollout_position(self.id, &client.address, client.source)
    }

    /// Like [`Self::selects`], for a client whose position is known.
    fn selects_at(&self, position: u64, client: &ClientId) -> bool {
        match (&self.progress.selection, self.progress.address_threshold) {
            (Some(selection), _) => selection.contains(position),
            (None, 0) => false,
            (None, threshold) => rollout_position(self.id, &client.address, None) < threshold,
        }
    }

    /// The expression of the gray rule that serves the new content to the selected clients.
    pub fn rule_expression(&self) -> String {
        match &self.progress.selection {
            Some(selection) => selection.rule_expression(self.id),
            None => format!("{}:{}", self.id, self.progress.address_threshold),
        }
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        let names: std::collections::BTreeSet<_> = self.configs().collect();
        other.configs().any(|name| names.contains(&name))
    }
}
