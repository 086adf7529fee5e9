//! Approval policies, and the actions that they allow on a change.

use super::check::CheckAction;
use super::limits::{LIST_ENTRIES_MAX, NAME_BYTES_MAX, REQUIRED_APPROVALS_MAX};
use super::plan::{Plan, Stage, format_stages, meets_minimum};
use super::{Actor, Approval, Change, ChangeAction, ChangeState};
use crate::auth::resource::matches_wildcards;
use crate::codec::fields::encoded;
use crate::key::ConfigName;

encoded! {
    /// Requires approval for the configs of a namespace that match both patterns.
    pub struct Policy {
        pub name: String,
        pub group: String,
        pub data_id: String,
        pub approvals: u32,
        /// If empty, any user with write permission may approve.
        pub approver_roles: Vec<String>,
        pub bypass_roles: Vec<String>,
        /// Users who may write the configs directly, without approval.
        pub exempt_users: Vec<String>,
    }
    added {
        /// The stages that a change of an existing config needs at least; may be empty.
        pub minimum_stages: Vec<Stage>,
    }
}

impl Policy {
    pub fn covers(&self, name: ConfigName<'_>) -> bool {
        matches_wildcards(&self.group, name.group) && matches_wildcards(&self.data_id, name.data_id)
    }

    pub fn exempts(&self, user: &str) -> bool {
        self.exempt_users.iter().any(|exempt| exempt == user)
    }

    fn accepts_approver(&self, actor: &Actor) -> bool {
        self.approver_roles.is_empty() || has_any_role(actor, &self.approver_roles)
    }

    pub fn validate(&self) -> Result<(), String> {
        for (field, text, symbols) in [
            ("name", &self.name, "_-.:"),
            ("groupName", &self.group, "_-.:*"),
            ("dataId", &self.data_id, "_-.:*"),
        ] {
            let is_legal = text.chars().all(|it| it.is_alphanumeric() || symbols.contains(it));
            if !is_legal || !(1..=NAME_BYTES_MAX).contains(&text.len()) {
                return Err(format!(
                    "invalid {field}: expected 1 to {NAME_BYTES_MAX} letters, digits and {symbols}"
                ));
            }
        }
        if !(1..=REQUIRED_APPROVALS_MAX).contains(&self.approvals) {
            return Err(format!("invalid approvals: expected 1 to {REQUIRED_APPROVALS_MAX}"));
        }
        for (field, list) in [
            ("approverRoles", &self.approver_roles),
            ("bypassRoles", &self.bypass_roles),
            ("exemptUsers", &self.exempt_users),
        ] {
            let is_valid = |it: &String| !it.trim().is_empty() && it.len() <= NAME_BYTES_MAX;
            if list.len() > LIST_ENTRIES_MAX || !list.iter().all(is_valid) {
                return Err(format!(
                    "invalid {field}: expected up to {LIST_ENTRIES_MAX} names of 1 to \
                     {NAME_BYTES_MAX} bytes"
                ));
            }
        }
        if self.minimum_stages.is_empty() {
            return Ok(());
        }
        Plan { stages: self.minimum_stages.clone(), ..Plan::default() }.validate()
    }
}

impl Actor {
    /// The user who answers for the caller's approvals: for an API token, its creator.
    fn accountable_user(&self) -> &str {
        self.token_creator.as_deref().unwrap_or(&self.user)
    }

    fn is_same_person(&self, other: &Self) -> bool {
        if self.provider_id.is_empty() || other.provider_id.is_empty() {
            return self.accountable_user() == other.accountable_user();
        }
        self.provider_id == other.provider_id
    }

    fn has_edited(&self, change: &Change) -> bool {
        let identified = &change.provider_editors;
        let has_id = !self.provider_id.is_empty();
        // A name counts unless the IDs show that another person has it as well.
        let is_namesake = |editor: &str| has_id && identified.iter().any(|it| it.user == editor);

        identified.iter().any(|editor| editor.provider_id == self.provider_id)
            || change.editors.iter().any(|it| self.is_user_or_their_token(it) && !is_namesake(it))
    }

    fn is_user_or_their_token(&self, user: &str) -> bool {
        self.user == user || self.token_creator.as_deref() == Some(user)
    }
}

fn has_any_role(actor: &Actor, roles: &[String]) -> bool {
    actor.roles.iter().any(|role| roles.contains(role))
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ActionError {
    #[error("its state is {0}")]
    State(&'static str),
    #[error("authentication is required")]
    Anonymous,
    #[error("it was edited without authentication, so its editors are unknown")]
    AnonymousEditor,
    #[error("its editors, and the API tokens that they have created, cannot approve it")]
    OwnChange,
    #[error("the user, or an API token that the same user created, has already approved it")]
    AlreadyApproved,
    #[error("the user has no approver role")]
    NotApprover,
    #[error("the user has no bypass role of policy {0}")]
    NoBypassRole(String),
    #[error("missing approvals: {0}")]
    NotApproved(u32),
    #[error("policy {policy} requires at least the stages {stages}; skipping them is a bypass")]
    BelowMinimumPlan { policy: String, stages: String },
}

/// A change, with the policies that cover any of its configs. All of them must be satisfied.
#[derive(Debug)]
pub struct Review<'a> {
    pub change: &'a Change,
    pub policies: Vec<&'a Policy>,
    /// Apply the rules of cluster version 5, which a command of that version must still get.
    pub has_version_5_rules: bool,
}

impl<'a> Review<'a> {
    pub fn new(change: &'a Change, policies: &'a [Policy]) -> Self {
        let applies = |policy: &&Policy| change.configs().any(|name| policy.covers(name));
        Self {
            change,
            policies: policies.iter().filter(applies).collect(),
            has_version_5_rules: false,
        }
    }

    pub fn approvals_missing(&self) -> u32 {
        let Change { approvals, editors, state, .. } = self.change;
        let missing = |policy: &&Policy| {
            // Exempt users need no approval: they could write the same content directly.
            if *state != ChangeState::Draft || editors.iter().all(|user| policy.exempts(user)) {
                return 0;
            }
            let valid = approvals.iter().filter(|it| policy.accepts_approver(&it.approver));
            policy.approvals.saturating_sub(valid.count() as u32)
        };
        self.policies.iter().map(missing).max().unwrap_or(0)
    }

    pub fn state_name(&self) -> &'static str {
        let is_approved = !self.change.approvals.is_empty() && self.approvals_missing() == 0;
        match self.change.state {
            ChangeState::Draft if is_approved => "approved",
            state => state.name(),
        }
    }

    /// Whether every policy lists approver roles. If so, an approver needs only read permission.
    pub fn has_approver_roles(&self) -> bool {
        !self.policies.is_empty() && self.policies.iter().all(|it| !it.approver_roles.is_empty())
    }

    /// Whether the actor has an approver role, and so needs no write permission to stop a change.
    pub fn names_approver(&self, actor: &Actor) -> bool {
        self.policies.iter().any(|policy| has_any_role(actor, &policy.approver_roles))
    }

    /// The policies whose minimum plan applies: they cover a staged item, and do not exempt all
    /// editors.
    fn staging_policies(&self) -> impl Iterator<Item = &'a Policy> {
        let change = self.change;
        self.policies.iter().copied().filter(move |policy| {
            let mut staged = change.staged_items().map(|(_, item)| item);
            !policy.minimum_stages.is_empty()
                && staged.any(|item| policy.covers(change.config_name(item)))
                && !change.editors.iter().all(|user| policy.exempts(user))
        })
    }

    /// Whether advancing the rollout by hand would skip a required stage, and so be a bypass.
    pub fn requires_stages(&self) -> bool {
        self.staging_policies().next().is_some()
    }

    /// The first policy whose minimum plan the change does not meet.
    pub fn unmet_minimum_plan(&self) -> Option<&'a Policy> {
        self.staging_policies().find(|it| !meets_minimum(self.change.stages(), &it.minimum_stages))
    }

    pub fn check_minimum_plan(&self) -> Result<(), ActionError> {
        let Some(policy) = self.unmet_minimum_plan() else { return Ok(()) };
        let stages = format_stages(&policy.minimum_stages);
        Err(ActionError::BelowMinimumPlan { policy: policy.name.clone(), stages })
    }

    pub fn check_edit(&self, actor: &Actor) -> Result<(), ActionError> {
        self.check_state_and_actor(self.change.state == ChangeState::Draft, actor)
    }

    /// Checks that the change's state and policies allow an action. Permissions are not checked.
    pub fn check_action(&self, action: ChangeAction, actor: &Actor) -> Result<(), ActionError> {
        use ChangeAction::*;
        let Change { state, progress, .. } = self.change;
        let is_valid_state = match action {
            Approve | Publish | Bypass | Withdraw => *state == ChangeState::Draft,
            Pause => state.in_rollout() && !progress.needs_manual_resume(),
            Resume => *state == ChangeState::Paused,
            Advance | Rollback => state.in_rollout(),
            Revert => *state == ChangeState::Completed,
            Delete => !state.is_open(),
            // Not for a completed change: its last event decides whether a revert needs approval.
            Reject | Comment => state.is_open() || *state == ChangeState::RolledBack,
            Retry => *state == ChangeState::RolledBack,
        };
        self.check_state_and_actor(is_valid_state, actor)?;
        match action {
            Approve => self.check_approver(actor),
            Publish => match self.approvals_missing() {
                0 => self.check_minimum_plan(),
                missing => Err(ActionError::NotApproved(missing)),
            },
            Bypass => check_bypass_roles(self.policies.iter().copied(), actor),
            Advance => check_bypass_roles(self.staging_policies(), actor),
            Reject if !self.is_eligible(actor) => Err(ActionError::NotApprover),
            Withdraw | Pause | Resume | Rollback | Revert | Delete | Reject | Comment | Retry => {
                Ok(())
            }
        }
    }

    /// Like [`Self::check_action`], for the report of a check's runner.
    pub fn check_report(&self, action: CheckAction, actor: &Actor) -> Result<(), ActionError> {
        let state = self.change.state;
        let may_start = matches!(state, ChangeState::Draft | ChangeState::RolledBack);
        let is_valid_state = state.in_rollout() || (may_start && action == CheckAction::Require);
        self.check_state_and_actor(is_valid_state, actor)
    }

    fn is_eligible(&self, actor: &Actor) -> bool {
        self.policies.is_empty() || self.policies.iter().any(|it| it.accepts_approver(actor))
    }

    fn check_state_and_actor(
        &self,
        is_valid_state: bool,
        actor: &Actor,
    ) -> Result<(), ActionError> {
        if !is_valid_state {
            Err(ActionError::State(self.state_name()))
        } else if actor.user.is_empty() && !self.policies.is_empty() {
            Err(ActionError::Anonymous)
        } else {
            Ok(())
        }
    }

    fn check_approver(&self, actor: &Actor) -> Result<(), ActionError> {
        let Change { editors, approvals, .. } = self.change;
        let has_approved = |Approval { approver, .. }: &Approval| match self.has_version_5_rules {
            true => {
                actor.is_user_or_their_token(&approver.user)
                    || approver.is_user_or_their_token(&actor.user)
            }
            false => actor.is_same_person(approver),
        };

        if actor.user.is_empty() {
            Err(ActionError::Anonymous)
        } else if editors.iter().any(String::is_empty) {
            Err(ActionError::AnonymousEditor)
        } else if actor.has_edited(self.change) {
            Err(ActionError::OwnChange)
        } else if approvals.iter().any(has_approved) {
            Err(ActionError::AlreadyApproved)
        } else if !self.is_eligible(actor) {
            Err(ActionError::NotApprover)
        } else {
            Ok(())
        }
    }
}

fn check_bypass_roles<'a>(
    mut policies: impl Iterator<Item = &'a Policy>,
    actor: &Actor,
) -> Result<(), ActionError> {
    match policies.find(|policy| !has_any_role(actor, &policy.bypass_roles)) {
        Some(policy) => Err(ActionError::NoBypassRole(policy.name.clone())),
        None => Ok(()),
    }
}
