//! Config changes, approval policies, and the rollback to a time.

use super::NamespaceParam;
use crate::applications::RestartReport;
use crate::changes::{
    Change, ChangeClients, CheckRequest, CheckResponse, DraftRequest, ItemContents, WaitingChanges,
};
use crate::policies::{Policy, PolicyRequest, SavedPolicy};
use crate::rollback::{RollbackPlan, RollbackRequest, RollbackResult};
use serde_json::Value;

parameters! {
    ChangeParams {
        namespace: NamespaceParam,
        id: u64,
    }

    RollbackParams {
        namespace: NamespaceParam,
        since: u64,
        /// The only user whose edits are undone.
        user: Option<String>,
    }
}

requests! {
    CreateChange(DraftRequest) -> Change: Post "/v3/admin/cs/change", Post "/v3/console/cs/change" {
        namespace: NamespaceParam,
        source: Option<String>,
    }

    EditChange(DraftRequest) -> Change: Put "/v3/admin/cs/change", Put "/v3/console/cs/change" {
        change: ChangeParams,
        digest: String,
        source: Option<String>,
    }

    /// Validates a draft without saving it.
    CheckDraft(DraftRequest) -> Change:
        Post "/v3/admin/cs/change/check", Post "/v3/console/cs/change/check"
    {
        namespace: NamespaceParam,
        source: Option<String>,
    }

    ListWaitingChanges() -> WaitingChanges:
        Get "/v3/admin/cs/change/attention", Get "/v3/console/cs/change/attention" {}

    GetChange() -> Change: Get "/v3/admin/cs/change", Get "/v3/console/cs/change" {
        change: ChangeParams,
    }

    ListChanges() -> Vec<Change>: Get "/v3/admin/cs/change/list", Get "/v3/console/cs/change/list" {
        namespace: NamespaceParam,
        open: bool,
    }

    GetChangeItem() -> ItemContents:
        Get "/v3/admin/cs/change/item", Get "/v3/console/cs/change/item"
    {
        change: ChangeParams,
        group_name: String,
        data_id: String,
    }

    ListChangeClients() -> ChangeClients:
        Get "/v3/admin/cs/change/clients", Get "/v3/console/cs/change/clients"
    {
        change: ChangeParams,
        problems: bool,
    }

    ApplyChangeAction() -> Option<Change>:
        Post "/v3/admin/cs/change/action", Post "/v3/console/cs/change/action"
    {
        change: ChangeParams,
        action: String,
        digest: Option<String>,
        stage: Option<u32>,
        comment: Option<String>,
    }

    ReportCheck(CheckRequest) -> CheckResponse:
        Post "/v3/admin/cs/change/runner", Post "/v3/console/cs/change/runner"
    {
        change: ChangeParams,
    }

    GetChangeRestarts() -> RestartReport: Get "/v3/console/cs/change/restarts" {
        change: ChangeParams,
        ignore_unused: bool,
        ignore_reconnected: bool,
    }

    PreviewRollback() -> RollbackPlan:
        Get "/v3/admin/cs/change/rollback", Get "/v3/console/cs/change/rollback"
    {
        rollback: RollbackParams,
        group_name: Option<String>,
        from: Option<String>,
    }

    SubmitRollback(RollbackRequest) -> RollbackResult:
        Post "/v3/admin/cs/change/rollback", Post "/v3/console/cs/change/rollback"
    {
        rollback: RollbackParams,
    }

    ListPolicies() -> Vec<Policy>:
        Get "/v3/admin/cs/policy/list", Get "/v3/console/cs/policy/list"
    {
        namespace: NamespaceParam,
    }

    SetPolicy(PolicyRequest) -> SavedPolicy:
        Put "/v3/admin/cs/policy", Put "/v3/console/cs/policy"
    {
        namespace: NamespaceParam,
    }

    DeletePolicy() -> Value: Delete "/v3/admin/cs/policy", Delete "/v3/console/cs/policy" {
        namespace: NamespaceParam,
        name: String,
    }
}
