use super::open_session;
use crate::http_api::input::Input;
use crate::http_api::{Api, CallError};
use nacre_auth::Scope;
use nacre_shards::auth::Action;
use nacre_shards::auth::identities::ROLE_ADMIN;
use nacre_shards::config::change::limits::NAME_BYTES_MAX;
use nacre_shards::config::change::policy::Policy;
use nacre_shards::durable::changes::request::ChangeOperation;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ApprovalPolicyBody {
    name: String,
    group_name: Option<String>,
    data_id: Option<String>,
    approvals: Option<u32>,
    approver_roles: Option<Vec<String>>,
    bypass_roles: Option<Vec<String>>,
    exempt_users: Option<Vec<String>>,
}

fn to_json(policy: &Policy) -> Value {
    json!({
        "name": policy.name,
        "groupName": policy.group,
        "dataId": policy.data_id,
        "approvals": policy.approvals,
        "approverRoles": policy.approver_roles,
        "bypassRoles": policy.bypass_roles,
        "exemptUsers": policy.exempt_users,
    })
}

pub async fn list_policies(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    let session = open_session(api, input, Action::Read).await?;
    Ok(api.tables.changes().policies(session.namespace).iter().map(to_json).collect())
}

pub async fn set_policy(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    let session = open_session(api, input, Action::Write).await?;
    let body = input.json_body::<ApprovalPolicyBody>()?;
    let policy = Policy {
        name: body.name,
        group: body.group_name.unwrap_or_else(|| "*".to_owned()),
        data_id: body.data_id.unwrap_or_else(|| "*".to_owned()),
        approvals: body.approvals.unwrap_or(1),
        approver_roles: body.approver_roles.unwrap_or_default(),
        bypass_roles: body.bypass_roles.unwrap_or_else(|| vec![ROLE_ADMIN.to_owned()]),
        exempt_users: body.exempt_users.unwrap_or_default(),
    };
    policy.validate().map_err(CallError::invalid)?;
    let scopes = [Scope::Clients, Scope::Admin, Scope::Console];
    let is_authenticated = scopes.into_iter().all(|scope| api.authenticator.is_enabled_for(scope));
    // With an external database, let the store reject the policy: its error is more useful.
    if !is_authenticated && api.info.database.is_none() {
        return Err(CallError::invalid(
            "a policy requires authentication: enable nacos.core.auth.enabled, \
             nacos.core.auth.admin.enabled and nacos.core.auth.console.enabled",
        ));
    }
    let json = to_json(&policy);
    session.submit(ChangeOperation::SetPolicy { policy }, "", &[]).await.map(|_| json)
}

pub async fn delete_policy(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    let session = open_session(api, input, Action::Write).await?;
    let name = input.required("name")?.to_owned();
    if name.len() > NAME_BYTES_MAX {
        return Err(CallError::invalid(format!("the name exceeds {NAME_BYTES_MAX} bytes")));
    }
    session.submit(ChangeOperation::DeletePolicy { name }, "", &[]).await.map(|_| true.into())
}
