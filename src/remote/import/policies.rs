//! Restores the approval policies of a namespace.

use crate::args::OnConflict;
use crate::change::admin::list_policies;
use crate::client::{STATE_PATH, Session};
use crate::error::Error;
use crate::request::Encoded;
use crate::transfer::Action;
use nacre_messages::policies::{Policy, PolicyRequest};
use nacre_messages::requests::{GetSession, SetPolicy};
use serde_json::Value;

pub fn compare(
    session: &Session,
    policies: Vec<Policy>,
    on_conflict: OnConflict,
) -> Result<Vec<(Policy, Action)>, Error> {
    if policies.is_empty() {
        return Ok(Vec::new());
    }
    let state: Value = session.client.get(STATE_PATH, &[])?;
    if state["auth_enabled"] != "true" || state["external_database"] == "true" {
        return Err(Error::Input(format!(
            "namespace {} has approval policies, which need a cluster with authentication and \
             without an external database",
            session.namespace
        )));
    }

    let existing = list_policies(session)?;
    let decide = |policy: Policy| {
        let action = match existing.iter().find(|it| it.name == policy.name) {
            None => Action::Create,
            Some(current) if *current == policy => Action::Unchanged,
            Some(_) if on_conflict == OnConflict::Overwrite => Action::Update,
            Some(_) => Action::Skip,
        };
        (policy, action)
    };
    Ok(policies.into_iter().map(decide).collect())
}

/// Setting a policy has no dry run.
pub fn require_administrator(session: &Session) -> Result<(), Error> {
    let user: Value = session.client.send_encoded(&Encoded::new(&GetSession { username: None }))?;
    match user["administrator"] == true {
        true => Ok(()),
        false => Err(Error::Denied(format!(
            "only an administrator can restore the policies of namespace {}",
            session.namespace
        ))),
    }
}

/// Follows the configs, whose direct writes a policy would deny.
pub fn set_all(session: &mut Session, namespace: &str, policies: &[Policy]) -> Result<(), Error> {
    namespace.clone_into(&mut session.namespace);
    for policy in policies {
        let request = SetPolicy { namespace: session.namespace_param() };
        session.client.send_with_body(&request, &to_request(policy.clone())).map_err(|error| {
            error
                .context(format_args!("failed to set policy {}", policy.name))
                .with_hint("The configs are written. Repeat the import.")
        })?;
    }
    Ok(())
}

fn to_request(policy: Policy) -> PolicyRequest {
    PolicyRequest {
        name: policy.name,
        group_name: Some(policy.group_name),
        data_id: Some(policy.data_id),
        approvals: Some(policy.approvals),
        approver_roles: Some(policy.approver_roles),
        bypass_roles: Some(policy.bypass_roles),
        exempt_users: Some(policy.exempt_users),
        minimum_stages: Some(policy.minimum_stages).filter(|it| !it.is_empty()),
    }
}
