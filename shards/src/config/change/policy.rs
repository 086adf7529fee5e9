//! Approval policies, and the actions that they allow on a change.

use super::limits::{LIST_ENTRIES_MAX, NAME_BYTES_MAX, REQUIRED_APPROVALS_MAX};
use super::{Actor, Change, ChangeAction, ChangeState};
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
        Ok(())
    }
}

impl Actor {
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
    #[error("the user has already approved it")]
    AlreadyApproved,
    #[error("the user has no approver role")]
    NotApprover,
    #[error("the user has no bypass role of policy {0}")]
    NoBypassRole(String),
    #[error("missing approvals: {0}")]
    NotApproved(u32),
}

/// A change, with the policies that cover any of its configs. All of them must be satisfied.
#[derive(Debug)]
pub struct Review<'a> {
    pub change: &'a Change,
    pub policies: Vec<&'a Policy>,
}

impl<'a> Review<'a> {
    pub fn new(change: &'a Change, policies: &'a [Policy]) -> Self {
        let applies = |policy: &&Policy| change.configs().any(|name| policy.covers(name));
        Self { change, policies: policies.iter().filter(applies).collect() }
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
        };
        self.check_state_and_actor(is_valid_state, actor)?;
        match action {
            Approve => self.check_approver(actor),
            Publish => match self.approvals_missing() {
                0 => Ok(()),
                missing => Err(ActionError::NotApproved(missing)),
            },
            Bypass => {
                match self.policies.iter().find(|it| !has_any_role(actor, &it.bypass_roles)) {
                    Some(policy) => Err(ActionError::NoBypassRole(policy.name.clone())),
                    None => Ok(()),
                }
            }
            Withdraw | Pause | Resume | Advance | Rollback | Revert | Delete => Ok(()),
        }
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
        let is_eligible = self.policies.iter().any(|policy| policy.accepts_approver(actor));
        if actor.user.is_empty() {
            Err(ActionError::Anonymous)
        } else if editors.iter().any(String::is_empty) {
            Err(ActionError::AnonymousEditor)
        } else if editors.iter().any(|editor| actor.is_user_or_their_token(editor)) {
            Err(ActionError::OwnChange)
        } else if approvals.iter().any(|it| {
            actor.is_user_or_their_token(&it.approver.user)
                || it.approver.is_user_or_their_token(&actor.user)
        }) {
            Err(ActionError::AlreadyApproved)
        } else if !is_eligible && !self.policies.is_empty() {
            Err(ActionError::NotApprover)
        } else {
            Ok(())
        }
    }
}
