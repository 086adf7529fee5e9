//! `nacre policy` and `nacre token`.

use super::args::{PolicyCommand, TokenCommand};
use super::{format_json_time, json_elements};
use crate::client::{Client, Session};
use crate::error::Error;
use crate::http::Method;
use crate::namespace;
use crate::output::{Output, table, to_cell};
use serde_json::{Value, json};

const POLICY_PATH: &str = "/v3/console/cs/policy";
const TOKEN_PATH: &str = "/v3/auth/token";

pub fn run_policy_command(session: &Session, command: &PolicyCommand) -> Result<(), Error> {
    let Session { client, namespace, output } = session;
    let scope = ("namespaceId", &**namespace);
    match command {
        PolicyCommand::List => {
            let all: Value = client.get(&format!("{POLICY_PATH}/list"), &[scope])?;
            let text = |value: &Value| match value {
                Value::Array(list) => list.iter().map(to_cell).collect::<Vec<_>>().join(","),
                value => to_cell(value),
            };
            let header = ["NAME", "GROUP", "DATA ID", "APPROVALS", "APPROVERS", "BYPASS", "EXEMPT"];
            let fields = [
                "name",
                "groupName",
                "dataId",
                "approvals",
                "approverRoles",
                "bypassRoles",
                "exemptUsers",
            ];
            let rows = json_elements(&all).map(|policy| fields.map(|field| text(&policy[field])));
            output.print(&all, || table(header, rows))
        }
        PolicyCommand::Set(options) => {
            let policy = json!({
                "name": options.name,
                "groupName": options.group,
                "dataId": options.data_id,
                "approvals": options.approvals,
                "approverRoles": options.approver_role,
                "bypassRoles": options.bypass_role,
                "exemptUsers": options.exempt_user,
            });
            let body = policy.to_string();
            client.call(|http| http.send_json(Method::Put, POLICY_PATH, &[scope], &body))?;
            namespace::warn_if_unknown(session);
            output.print(&policy, || format!("set policy {} in {namespace}\n", options.name))
        }
        PolicyCommand::Delete { name } => {
            client.call(|http| {
                http.json(Method::Delete, POLICY_PATH, &[scope, ("name", name)], &[])
            })?;
            output.print(&json!({ "name": name }), || {
                format!("delete policy {name} in {namespace}\n")
            })
        }
    }
}

pub fn run_token(client: &Client, output: Output, command: &TokenCommand) -> Result<(), Error> {
    match command {
        TokenCommand::List => {
            let all: Value = client.get(&format!("{TOKEN_PATH}/list"), &[])?;
            let row = |it: &Value| {
                let [name, role, creator] =
                    ["name", "role", "createdBy"].map(|field| to_cell(&it[field]));
                [name, role, creator, format_json_time(&it["expireTime"])]
            };
            let header = ["NAME", "ROLE", "CREATED BY", "EXPIRES"];
            output.print(&all, || table(header, json_elements(&all).map(row)))
        }
        TokenCommand::Create { name, role, ttl } => {
            let pairs = [("name", &**name), ("role", &**role), ("ttlSeconds", &*ttl.to_string())];
            let token = client.call(|http| http.json(Method::Post, TOKEN_PATH, &pairs, &[]))?;
            output.print(&token, || format!("{}\n", to_cell(&token["token"])))
        }
        TokenCommand::Revoke { name } => {
            client.call(|http| http.json(Method::Delete, TOKEN_PATH, &[("name", name)], &[]))?;
            output.print(&json!({ "name": name }), || format!("revoke token {name}\n"))
        }
    }
}
