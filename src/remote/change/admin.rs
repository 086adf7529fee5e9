//! `nacre policy` and `nacre token`.

use super::args::{PolicyCommand, PolicyOptions, TokenCommand};
use super::proposal::stages;
use crate::client::{Client, Session};
use crate::error::Error;
use crate::listing::{Listing, Part};
use crate::namespace;
use crate::output::{Output, note, pluralize, table, time_cell};
use nacre_messages::changes::RolloutStage;
use nacre_messages::policies::{Policy, PolicyRequest};
use nacre_messages::requests::{
    CreateToken, DeletePolicy, ListPolicies, ListTokens, RevokeToken, SetPolicy,
};
use nacre_messages::to_json;
use nacre_messages::tokens::ApiToken;
use serde_json::json;

pub fn run_policy_command(session: &mut Session, command: &PolicyCommand) -> Result<(), Error> {
    match command {
        PolicyCommand::List(scope) => {
            let header = &[
                "NAME",
                "GROUP",
                "DATA ID",
                "APPROVALS",
                "APPROVERS",
                "BYPASS?",
                "EXEMPT?",
                "MINIMUM PLAN",
            ];
            Listing { noun: "policies", header, fetch: &policy_rows }.print(session, *scope)
        }
        PolicyCommand::Set(options) => set_policy(session, options),
        PolicyCommand::Delete { name } => {
            let Session { client, namespace, output } = &*session;
            client
                .send(&DeletePolicy { namespace: session.namespace_param(), name: name.clone() })?;
            output.print(&json!({ "name": name }), || {
                format!("delete policy {name} in {namespace}\n")
            })
        }
    }
}

pub fn list_policies(session: &Session) -> Result<Vec<Policy>, Error> {
    session.client.send(&ListPolicies { namespace: session.namespace_param() })
}

fn policy_rows(session: &Session) -> Result<Part, Error> {
    let all = list_policies(session)?;
    namespace::warn_if_unknown(session);

    let row = |policy: Policy| {
        [
            policy.name,
            policy.group_name,
            policy.data_id,
            policy.approvals.to_string(),
            policy.approver_roles.join(","),
            policy.bypass_roles.join(","),
            policy.exempt_users.join(","),
            policy.minimum_stages.iter().map(format_stage).collect::<Vec<_>>().join(","),
        ]
    };
    Ok(Part::new(to_json(&all), all.into_iter().map(row)))
}

fn set_policy(session: &Session, options: &PolicyOptions) -> Result<(), Error> {
    let Session { client, namespace, output } = session;
    let policy = PolicyRequest {
        name: options.name.clone(),
        group_name: Some(options.group.clone()),
        data_id: Some(options.data_id.clone()),
        approvals: Some(options.approvals),
        approver_roles: Some(options.approver_role.clone()),
        bypass_roles: Some(options.bypass_role.clone()),
        exempt_users: Some(options.exempt_user.clone()),
        minimum_stages: options.minimum_plan.as_ref().map(|plan| stages(&plan.stages)),
    };

    let saved =
        client.send_with_body(&SetPolicy { namespace: session.namespace_param() }, &policy)?;
    namespace::warn_if_unknown(session);
    saved.warnings.iter().for_each(|text| note(&format!("warning: {text}")));

    output.print(&to_json(&saved), || {
        let line = format!("set policy {} in {namespace}\n", options.name);
        let Some((configs, users)) = saved.covered_configs.zip(saved.possible_approvers) else {
            return line;
        };
        let (configs, users) = (pluralize(configs, "config"), pluralize(users, "user"));
        format!("{line}it covers {configs}, and {users} can approve\n")
    })
}

/// Writes a stage as on the command line.
pub(crate) fn format_stage(stage: &RolloutStage) -> String {
    match stage.clients {
        Some(clients) => format!("{clients}:{}s", stage.bake_seconds),
        None => format!("{}%:{}s", stage.percent.unwrap_or(0), stage.bake_seconds),
    }
}

pub fn run_token(client: &Client, output: Output, command: &TokenCommand) -> Result<(), Error> {
    match command {
        TokenCommand::List => {
            let all = client.send(&ListTokens {})?;
            let row = |it: ApiToken| [it.name, it.role, it.created_by, time_cell(it.expire_time)];
            let header = ["NAME", "ROLE", "CREATED BY", "EXPIRES (UTC)"];
            let absence = all.is_empty().then(|| "no API tokens".to_owned());
            output.print_list(&to_json(&all), absence, || table(header, all.into_iter().map(row)))
        }
        TokenCommand::Create { name, role, ttl } => {
            let ttl_seconds = i32::try_from(*ttl).unwrap_or(i32::MAX);
            let token = client.send(&CreateToken {
                name: name.clone(),
                role: role.clone(),
                ttl_seconds,
            })?;
            output.print(&to_json(&token), || format!("{}\n", token.token))
        }
        TokenCommand::Revoke { name } => {
            client.send(&RevokeToken { name: name.clone() })?;
            output.print(&json!({ "name": name }), || format!("revoke token {name}\n"))
        }
    }
}
