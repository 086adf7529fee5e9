use super::{json, open_session};
use nacre_api::http_api::Api;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_api::names::{self, NameList};
use nacre_auth::Scope;
use nacre_messages::policies::{self, PolicyRequest, SavedPolicy};
use nacre_messages::requests::{DeletePolicy, ListPolicies, SetPolicy};
use nacre_node::jobs;
use nacre_shards::auth::Action;
use nacre_shards::auth::identities::ROLE_ADMIN;
use nacre_shards::config::change::limits::{LIST_ENTRIES_MAX, NAME_BYTES_MAX};
use nacre_shards::config::change::policy::Policy;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::changes::request::ChangeOperation;
use nacre_shards::message::result::CallError;
use serde_json::Value;

pub fn to_message(policy: &Policy) -> policies::Policy {
    policies::Policy {
        name: policy.name.clone(),
        group_name: policy.group.clone(),
        data_id: policy.data_id.clone(),
        approvals: policy.approvals,
        approver_roles: policy.approver_roles.clone(),
        bypass_roles: policy.bypass_roles.clone(),
        exempt_users: policy.exempt_users.clone(),
        minimum_stages: policy.minimum_stages.iter().map(json::stage).collect(),
    }
}

pub async fn list_policies(
    api: &Api,
    input: &Input<'_>,
    request: ListPolicies,
) -> Result<Json<Vec<policies::Policy>>, CallError> {
    let session = open_session(api, input, &request.namespace, Action::Read).await?;
    let changes = api.tables.changes();
    Ok(Json::new(&changes.policies(session.namespace).iter().map(to_message).collect()))
}

pub async fn set_policy(
    api: &Api,
    input: &Input<'_>,
    request: SetPolicy,
) -> Result<Json<SavedPolicy>, CallError> {
    let session = open_session(api, input, &request.namespace, Action::Write).await?;
    let body = input.json_body::<PolicyRequest>()?;
    let stages = body.minimum_stages.iter().flatten().map(json::parse_stage);
    let mut policy = Policy {
        minimum_stages: stages.collect::<Result<_, _>>().map_err(CallError::invalid)?,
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

    let tables = api.tables.clone();
    let namespace = session.namespace.to_owned();
    let has_provider = api.authenticator.policy().oidc.is_some();
    let inspect = move || {
        let warnings = resolve_names(&tables, &mut policy, has_provider)?;
        policy.validate()?;
        Ok((effect_json(&tables, &namespace, &policy, warnings), policy))
    };
    let inspected: Result<_, String> = jobs::run("review", inspect).await?;
    let (json, policy) = inspected.map_err(CallError::invalid)?;

    session.submit(ChangeOperation::SetPolicy { policy }, "", &[]).await.map(|_| json)
}

/// Parses the policy's lists, and returns a warning for each unknown name. Fails if no role of a
/// list exists, unless it may be an identity provider's role, which nacre cannot list.
fn resolve_names(
    tables: &Tables,
    policy: &mut Policy,
    has_provider: bool,
) -> Result<Vec<String>, String> {
    let identities = &tables.identities().load_full();
    let mut warnings = Vec::new();

    for (field, roles) in
        [("approverRoles", &mut policy.approver_roles), ("bypassRoles", &mut policy.bypass_roles)]
    {
        let list = NameList::parse(roles, |role| names::role_exists(identities, role));
        let unknown = list.unknown.iter().take(LIST_ENTRIES_MAX);
        let mut unknown = unknown.map(|role| names::describe_unknown_role(identities, role));
        if !roles.is_empty()
            && list.unknown.len() == list.names.len()
            && (!has_provider || list.names.is_empty())
        {
            let cause = unknown.next().unwrap_or_else(|| "it has no name".to_owned());
            return Err(format!("invalid {field}: {cause}"));
        }
        warnings.extend(unknown);
        *roles = list.names;
    }

    let users = NameList::parse(&policy.exempt_users, |user| names::user_exists(identities, user));
    let known = || identities.users().map(|(name, _)| name);
    let unknown = users.unknown.iter().take(LIST_ENTRIES_MAX);
    warnings.extend(unknown.map(|user| names::describe_unknown("user", user, known())));
    policy.exempt_users = users.names;
    Ok(warnings)
}

/// The policy, with the number of configs that it covers and of stored users who can approve.
fn effect_json(
    tables: &Tables,
    namespace: &str,
    policy: &Policy,
    mut warnings: Vec<String>,
) -> Json<SavedPolicy> {
    let names = tables.config_names();
    let range = names.namespace_range(namespace);
    let mut scan = names.scan(range.start);
    let keys = range.map_while(|_| Some(scan.next_name()?.key()));
    let configs = keys.filter(|key| policy.covers(key.name())).count();

    let identities = tables.identities().load_full();
    let permission = if policy.approver_roles.is_empty() { Action::Write } else { Action::Read };
    let approvers = identities.users().filter(|(name, user)| {
        let has_role = policy.approver_roles.iter().any(|role| user.has_role(role));
        (has_role || policy.approver_roles.is_empty())
            && identities
                .permissions_of(&(*name).into())
                .may_access_namespace(permission, namespace)
    });
    let approvers = approvers.count();

    if configs == 0 {
        warnings.push(format!("the policy covers no existing config in namespace {namespace}"));
    }
    if approvers < policy.approvals as usize {
        let required = policy.approvals;
        warnings.push(format!(
            "{approvers} stored users can approve, and the policy requires {required}"
        ));
    }

    Json::new(&SavedPolicy {
        policy: to_message(policy),
        covered_configs: Some(configs),
        possible_approvers: Some(approvers),
        warnings,
    })
}

pub async fn delete_policy(
    api: &Api,
    input: &Input<'_>,
    request: DeletePolicy,
) -> Result<Value, CallError> {
    let session = open_session(api, input, &request.namespace, Action::Write).await?;
    let name = request.name;
    if name.len() > NAME_BYTES_MAX {
        return Err(CallError::invalid(format!("the name exceeds {NAME_BYTES_MAX} bytes")));
    }
    session.submit(ChangeOperation::DeletePolicy { name }, "", &[]).await.map(|_| true.into())
}
