//! `nacre status --server`: the readiness of each address, and the members of the cluster.

use crate::client::{Client, JOBS, STATE_PATH};
use crate::error::Error;
use crate::http::{HttpClient, Method};
use crate::output::{Output, note, pluralize, table, to_cell};
use crate::{diagnosis, outage, parallel};
use nacre_messages::expiry::{self, Expiry};
use nacre_messages::health::{Check, ClusterHealth, HealthFinding};
use nacre_messages::requests::{GetVerdict, GetVerdictDetails, ListClientProblems};
use nacre_messages::verdict::Verdict;
use nacre_runtime::escape;
use nacre_terminal::colour::Tone;
use serde_json::{Value, json};

/// The status of every node, which needs the on-call permission.
pub struct NodeStatuses {
    pub expiry: Vec<Expiry>,
    pub json: Value,
    pub text: String,
}

/// Fetches the server's verdict. Details need a login.
pub fn fetch_health(client: &Client, with_details: bool) -> Result<ClusterHealth, Error> {
    if with_details {
        match client.send(&GetVerdictDetails {}) {
            // Behind a load balancer, a node with another signing key rejects the login's token.
            Err(Error::Denied(reason)) => note(&format!(
                "a node rejects the token; for details, query one node directly: {reason}"
            )),
            result => return result,
        }
    }

    client.send(&GetVerdict {})
}

/// Adds to the server's verdict what only the caller can see: whether it reaches each address.
fn assess(reported: ClusterHealth, servers: &[Value], members: Option<&[Value]>) -> ClusterHealth {
    let mut findings = reported.findings;

    if let Some(members) = members
        && findings.iter().all(|it| it.verdict != Verdict::No)
    {
        if members.iter().any(|member| member["state"] != "UP") {
            findings.push(HealthFinding::new(Check::Members, "a member is down"));
        }
        if members.iter().all(|member| member["leader"] != true) {
            findings.push(HealthFinding::new(Check::Quorum, "no member is the leader"));
        }
    }
    for server in servers.iter().filter(|server| server["ready"] != true) {
        findings.push(HealthFinding::new(
            Check::Server,
            format!("{} is not ready", to_cell(&server["url"])),
        ));
    }
    ClusterHealth::new(findings)
}

pub fn run(
    client: &Client,
    output: Output,
    nodes: impl FnOnce() -> Option<NodeStatuses>,
) -> Result<ClusterHealth, Error> {
    let cluster_id = client.fetch_cluster_id()?;
    let servers = parallel::map(&client.servers(), JOBS, |http| server_status(http, &cluster_id));
    let members = match client.get::<Vec<Value>>("/v3/console/core/cluster/nodes", &[]) {
        Ok(members) => Some(members.iter().map(member_status).collect::<Vec<_>>()),
        Err(Error::Denied(reason)) => {
            note(&format!("the members and the details are not listed: {reason}"));
            None
        }
        Err(error) => return Err(error),
    };
    let nodes = members.is_some().then(nodes).flatten();
    // Problems of clients do not make the cluster unhealthy.
    let problems = members
        .as_ref()
        .and_then(|_| diagnosis::fetch_problems(client, &ListClientProblems::default()).ok());
    let problems = problems.map(|problems| problems.total);
    let outages = outage::fetch(client, "");
    let outage_line = match &outages {
        Ok(outages) => outages.summary(),
        Err(error) => Some(format!("outages unknown: {error}")),
    };

    let reported = fetch_health(client, members.is_some())?;
    let health = assess(reported, &servers, members.as_deref());
    let expiry = list_expiry(client, nodes.as_ref());
    let status = json!({
        "healthy": health.verdict == Verdict::Yes, "verdict": health.verdict,
        "findings": health.findings, "expiry": expiry,
        "clusterId": cluster_id, "servers": servers, "members": members,
        "nodes": nodes.as_ref().map(|nodes| &nodes.json), "clientProblems": problems,
        "outages": outages.ok(),
    });
    output.print(&status, || {
        let verdict = match health.verdict {
            Verdict::Yes => "healthy",
            Verdict::Unknown => "unknown",
            Verdict::No => "needs attention",
        };
        let verdict = Tone::Bad.mark_if(health.verdict != Verdict::Yes, verdict);
        let mut text = format!("Cluster {}: {verdict}\n\n", escape::one_line(&cluster_id));
        if let Some(members) = &members
            && members.iter().all(|member| member["leader"] != true)
        {
            let up = members.iter().filter(|member| member["state"] == "UP").count();
            let all = members.len();
            text += &format!("No leader: {up} of {all} members are up; writes are rejected\n\n");
        }
        text += &format_servers(&servers);
        text.extend(members.as_ref().map(|members| format!("\n{}", format_members(members))));
        text.extend(nodes.map(|nodes| format!("\n{}", nodes.text)));
        let findings = health.findings.iter().map(mark_finding);
        for line in expiry::describe(&expiry).into_iter().chain(findings) {
            text += &format!("{}\n", escape::one_line(&line));
        }
        if let Some(line) = outage_line {
            text += &format!("\n{}\n", Tone::Warning.mark(escape::one_line(&line)));
        }
        if let Some(count @ 1..) = problems {
            let problems = Tone::Warning.mark(pluralize(count, "client problem"));
            text += &format!("\n{problems}; see nacre problems\n");
        }
        text
    })?;
    Ok(health)
}

fn format_servers(servers: &[Value]) -> String {
    let row = |server: &Value| {
        let cell = |key| Tone::Bad.mark_if(server["ready"] != true, to_cell(&server[key]));
        ["url", "version", "ready", "error"].map(cell)
    };
    table(["SERVER", "VERSION", "READY", "ERROR"], servers.iter().map(row))
}

fn format_members(members: &[Value]) -> String {
    let row = |member: &Value| {
        let cell = |key| Tone::Bad.mark_if(member["state"] != "UP", to_cell(&member[key]));
        ["address", "state", "leader"].map(cell)
    };
    table(["MEMBER", "STATE", "LEADER"], members.iter().map(row))
}

fn mark_finding(finding: &HealthFinding) -> String {
    match finding.verdict {
        Verdict::Yes => Tone::Warning.mark_if(finding.is_warning(), finding.to_string()),
        _ => Tone::Bad.mark(finding.to_string()),
    }
}

fn list_expiry(client: &Client, nodes: Option<&NodeStatuses>) -> Vec<Expiry> {
    let of_nodes = nodes.into_iter().flat_map(|nodes| &nodes.expiry);
    let mut all: Vec<_> = of_nodes.chain(client.ca_expiry()).cloned().collect();
    expiry::sort(&mut all);
    all
}

fn server_status(http: &HttpClient, cluster_id: &str) -> Value {
    let state = http.get_server_state(STATE_PATH);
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
