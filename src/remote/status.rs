//! `nacre status --server`: the readiness of each address, and the members of the cluster.

use crate::client::{Client, JOBS, STATE_PATH};
use crate::error::{EXIT_NEGATIVE, Error, SUCCESS};
use crate::http::{HttpClient, Method};
use crate::output::{Output, note, pluralize, table, to_cell};
use crate::{diagnosis, parallel};
use nacre_runtime::escape;
use serde_json::{Value, json};

/// The status of every node, as only administrators can read it.
pub struct NodeStatuses {
    pub are_healthy: bool,
    pub json: Value,
    pub text: String,
}

pub fn run(
    client: &Client,
    output: Output,
    nodes: impl FnOnce() -> Option<NodeStatuses>,
) -> Result<u8, Error> {
    let cluster_id = client.fetch_cluster_id()?;
    let servers = parallel::map(&client.servers(), JOBS, |http| server_status(http, &cluster_id));
    let members = match client.get::<Vec<Value>>("/v3/console/core/cluster/nodes", &[]) {
        Ok(members) => Some(members.iter().map(member_status).collect::<Vec<_>>()),
        Err(Error::Denied(reason)) => {
            note(&format!("the members were not checked: {reason}"));
            None
        }
        Err(error) => return Err(error),
    };
    let nodes = members.is_some().then(nodes).flatten();
    // Problems of clients do not make the cluster unhealthy. Earlier releases do not report them.
    let problems = members.as_ref().and_then(|_| diagnosis::fetch_problems(client, &[]).ok());
    let problems = problems.map(|problems| problems.total);

    let healthy = servers.iter().all(|server| server["ready"] == true)
        && nodes.as_ref().is_none_or(|nodes| nodes.are_healthy)
        && members.as_ref().is_none_or(|members| {
            members.iter().all(|member| member["state"] == "UP")
                && members.iter().any(|member| member["leader"] == true)
        });
    let status = json!({
        "healthy": healthy, "clusterId": cluster_id, "servers": servers, "members": members,
        "nodes": nodes.as_ref().map(|nodes| &nodes.json), "clientProblems": problems,
    });
    output.print(&status, || {
        let verdict = if healthy { "healthy" } else { "needs attention" };
        let mut text = format!("Cluster {}: {verdict}\n\n", escape::one_line(&cluster_id));
        if let Some(members) = &members
            && members.iter().all(|member| member["leader"] != true)
        {
            let up = members.iter().filter(|member| member["state"] == "UP").count();
            let all = members.len();
            text += &format!("No leader: {up} of {all} members are up; writes are rejected\n\n");
        }
        let row = |it: &Value| ["url", "version", "ready", "error"].map(|key| to_cell(&it[key]));
        text += &table(["SERVER", "VERSION", "READY", "ERROR"], servers.iter().map(row));
        if let Some(members) = &members {
            let row = |it: &Value| ["address", "state", "leader"].map(|key| to_cell(&it[key]));
            text.push('\n');
            text += &table(["MEMBER", "STATE", "LEADER"], members.iter().map(row));
        }
        text.extend(nodes.map(|nodes| format!("\n{}", nodes.text)));
        if let Some(count @ 1..) = problems {
            text += &format!("\n{}; see nacre problems\n", pluralize(count, "client problem"));
        }
        text
    })?;
    Ok(if healthy { SUCCESS } else { EXIT_NEGATIVE })
}

fn server_status(http: &HttpClient, cluster_id: &str) -> Value {
    let state = http.json(Method::Get, STATE_PATH, &[], &[]);
    let error = match &state {
        Err(failure) => Some(failure.to_string()),
        Ok(state)
            if state["cluster_id"].as_str().is_some_and(|id| id != cluster_id)
                && state["external_database"] != "true" =>
        {
            Some("belongs to another cluster".to_owned())
        }
        Ok(_) => {
            let readiness = http.json(Method::Get, "/v3/console/health/readiness", &[], &[]);
            readiness.err().map(|failure| failure.to_string())
        }
    };
    let version = state.unwrap_or_default().get("version").cloned();
    json!({ "url": http.base_url(), "version": version, "ready": error.is_none(), "error": error })
}

fn member_status(member: &Value) -> Value {
    // The API names the leader by its host and Raft port.
    let (address, details) = (to_cell(&member["address"]), &member["extendInfo"]);
    let leader = &details["raftMetaData"]["metaDataMap"]["naming_persistent_service_v2"]["leader"];
    let host = address.rsplit_once(':').map_or("", |(host, _)| host);
    let is_leader = *leader == format!("{host}:{}", to_cell(&details["raftPort"]));
    json!({ "address": address, "state": member["state"], "leader": is_leader })
}
