//! Formats the status of nodes for a terminal.

use super::{DISK_LIMIT, NEAR_PERCENT, cluster_version};
use crate::commands::display::{self, cell, escape_line, format_bytes, optional_cell, plural};
use crate::commands::display::{alert_line, warning_line};
use crate::commands::labels;
use crate::commands::wire::CommandError;
use nacre_auth::keys::GENERATED_KEY_WARNING;
use nacre_messages::expiry;
use nacre_messages::health::{Check, ClusterHealth, HealthFinding};
use nacre_messages::status::{
    CoreStatus, LimitUsage, MemberState, NodeStatus, STATE_UP, THIS_NODE, UNREACHABLE,
};
use nacre_messages::verdict::Verdict;
use nacre_shards::auth::enforcement::ALL_NAMESPACES;
use nacre_terminal::colour::Tone;
use nacre_terminal::table;
use std::fmt::Write;

/// Whether the node serves clients, with a line that says so, or else with the findings.
pub fn format_readiness(status: &NodeStatus, health: &ClusterHealth) -> (Verdict, String) {
    if status.state == STATE_UP {
        return (Verdict::Yes, "the node is ready\n".to_owned());
    }
    (Verdict::No, finding_lines(health))
}

/// Formats the output of `nacre status` for one node.
pub fn format_node(status: &NodeStatus, health: &ClusterHealth) -> String {
    let mut text = format!(
        "nacre {}: {}, uptime {}, pid {}, memory {}\n",
        cell(&status.version),
        state_cell(status),
        display::format_duration(status.uptime_s),
        status.pid,
        format_bytes(status.memory_bytes)
    );
    text += &table::format_rows(overview_rows(status));
    text.extend(expiry::describe(&status.expiry).iter().map(|line| escape_line(line) + "\n"));
    text += &finding_lines(health);
    text += &warning_lines(status);

    if let Some(line) = status.outages.as_ref().and_then(|it| it.summary()) {
        text += &warning_line(escape_line(&line));
    }
    if status.client_problems > 0 {
        let problems = plural(status.client_problems, "client problem");
        text += &warning_line(format!("{problems} on this node; see nacre problems"));
    }

    let near_limits = near_limit_lines(status);
    // An alert may be about a limit that `limits` does not list, such as the memory budget.
    let is_history_full = health.findings.iter().any(|it| it.is(Check::History));
    if near_limits.is_empty() && health.verdict == Verdict::Yes && !is_history_full {
        let _ = writeln!(text, "all limits are below {NEAR_PERCENT} % utilization");
    }
    text + &near_limits
}

fn state_cell(status: &NodeStatus) -> String {
    Tone::Bad.mark_if(status.state != STATE_UP, cell(&status.state))
}

fn overview_rows(status: &NodeStatus) -> Vec<Vec<String>> {
    let row = |name: &str, value: String| vec![name.to_owned(), value];
    let addresses = format!("http {}, grpc {}", status.http.join(", "), status.grpc.join(", "));
    let mut rows = vec![
        row("data", cell(&status.data)),
        row("listening on", escape_line(&addresses)),
        row("authentication", auth_line(status)),
        row("engine", engine_line(status)),
        row("clients", clients_line(status)),
        row("services", services_line(status)),
        row("configs", configs_line(status)),
        row("pending pushes", status.pushes_waiting.to_string()),
        row("cluster version", cluster_version::describe(status)),
        row("store", store_line(status)),
    ];

    if let Some(reason) = status.store.as_ref().and_then(|store| store.why.as_ref()) {
        rows.push(row("", escape_line(reason)));
    }
    if let Some(database) = &status.database {
        rows.push(row("database", escape_line(database)));
    }
    rows.extend(mirror_lines(status).map(Vec::from));
    rows.extend(member_rows(status));
    for core in &status.cores {
        rows.push(row(&format!("core {}", core.core), core_line(core)));
    }
    rows
}

/// Formats one row for each node, and then their warnings.
pub fn format_nodes(nodes: &[(String, Result<NodeStatus, CommandError>)]) -> String {
    let header =
        ["NODE", "STATE", "UPTIME?", "MEMORY?", "CLIENTS", "INSTANCES?", "CONFIGS?", "STORE"];
    let mut rows = Vec::new();
    let mut warnings = String::new();

    for (address, result) in nodes {
        let address = cell(address);
        let status = match result {
            Ok(status) => status,
            Err(error) => {
                warnings += &alert_line(format!("{address}: UNREACHABLE: {}", cell(&error.text)));
                continue;
            }
        };
        rows.push(vec![
            address.clone(),
            state_cell(status),
            display::format_duration(status.uptime_s),
            format_bytes(status.memory_bytes),
            status.clients.to_string(),
            status.instances.to_string(),
            status.configs.to_string(),
            optional_cell(status.store.as_ref().map(|store| &store.state)),
        ]);

        let mirrors = mirror_lines(status).map(|[name, state]| format!("{name}: {state}\n"));
        let lines =
            mirrors.collect::<String>() + &warning_lines(status) + &near_limit_lines(status);
        warnings.extend(lines.lines().map(|line| format!("{address}: {line}\n")));
        if status.unenforced_namespaces.is_some() {
            let _ = writeln!(warnings, "{address}: authentication: {}", auth_line(status));
        }
    }
    table::format_table(&header, rows) + &warnings + &cluster_version::holds_of_nodes(nodes)
}

/// The name and the state of each mirror. An alert has the reason of a problem.
fn mirror_lines(status: &NodeStatus) -> impl Iterator<Item = [String; 2]> {
    status.mirrors.iter().cloned().map(|mut mirror| {
        if mirror.reason == mirror.last_error {
            mirror.last_error.clear();
        }
        mirror.reason.clear();
        [format!("mirror {}", mirror.namespace_id), escape_line(&mirror.to_string())]
    })
}

fn warning_lines(status: &NodeStatus) -> String {
    let mut text = voter_warning(status);
    for user in &status.known_passwords {
        let advice = "change it with `nacre user password`";
        let user = cell(user);
        text += &warning_line(format!("WARNING user {user} has a well-known password; {advice}"));
    }
    if status.generated_signing_key && status.database.is_some() {
        text += &warning_line(format!("WARNING {GENERATED_KEY_WARNING}"));
    }
    text
}

fn near_limit_lines(status: &NodeStatus) -> String {
    let near = status.limits.iter().filter(|limit| limit.near);
    near.map(|limit| warning_line(near_limit_line(limit))).collect()
}

fn near_limit_line(limit: &LimitUsage) -> String {
    if limit.name == DISK_LIMIT {
        let free = format_bytes(limit.max);
        let reserve = format_bytes(limit.used);
        return format!("LOW DISK SPACE: {free} free; nacre.store.reserve-bytes is {reserve}");
    }

    let label = cell(labels::limit_label(&limit.name));
    format!("NEAR ITS LIMIT {label}: {} of {}", limit.used, limit.max)
}

fn voter_warning(status: &NodeStatus) -> String {
    let text = "WARNING the cluster has two voters, so writes stop if either fails; add a third";
    match status.members.iter().filter(|member| member.voter == Some(true)).count() {
        2 => warning_line(text.to_owned()),
        _ => String::new(),
    }
}

fn auth_line(status: &NodeStatus) -> String {
    let mode = cell(&status.auth);
    let name = |id: &String| cell(if id == ALL_NAMESPACES { "any new namespace" } else { id });
    match status.unenforced_namespaces.as_deref() {
        None => mode,
        Some([]) => format!("{mode}; all namespaces are enforced"),
        Some(ids) => {
            let names: Vec<_> = ids.iter().map(name).collect();
            format!("{mode}; NOT ENFORCED: {}", names.join(", "))
        }
    }
}

fn finding_lines(health: &ClusterHealth) -> String {
    let line = |finding: &HealthFinding| {
        let text = escape_line(&finding.to_string());
        match finding.verdict {
            Verdict::Yes => Tone::Warning.mark_if(finding.is_warning(), text) + "\n",
            _ => alert_line(text),
        }
    };
    health.findings.iter().map(line).collect()
}

/// Formats the socket engine, with the reason if automatic selection did not choose io_uring.
fn engine_line(status: &NodeStatus) -> String {
    let engine = cell(&status.engine);
    match &status.engine_why {
        Some(reason) => format!("{engine}: {}", escape_line(reason)),
        None => engine,
    }
}

fn clients_line(status: &NodeStatus) -> String {
    let http = plural(status.http_connections, "HTTP connection");
    format!("{}, {http}", plural(status.clients, "gRPC client"))
}

fn services_line(status: &NodeStatus) -> String {
    let retained = match status.retained {
        0 => String::new(),
        count => format!(", {count} retained"),
    };
    format!(
        "{}, {} ({} persistent, {} with heartbeats{retained}), {}, {}",
        plural(status.services, "service"),
        plural(status.instances, "instance"),
        status.persistent,
        status.beating,
        plural(status.subscriptions, "subscription"),
        plural(status.pollers, "UDP subscriber")
    )
}

fn configs_line(status: &NodeStatus) -> String {
    let parts = [
        plural(status.configs, "config"),
        plural(status.listeners, "listener"),
        plural(status.long_polls, "long poll"),
    ];
    parts.join(", ")
}

fn store_line(status: &NodeStatus) -> String {
    let Some(store) = &status.store else {
        if status.alerts.contains_key("startup") {
            return "not open yet: waiting for other members".to_owned();
        }
        return "not open yet: replaying the log, or waiting for other members".to_owned();
    };

    let role = match store.role.as_str() {
        "none" => "not replicating since".to_owned(),
        role => format!("{} of", escape_line(role)),
    };
    format!(
        "{}, {role} term {}, applied index {}, apply lag {}, checkpoint lag {}, {} free on disk",
        cell(&store.state),
        store.term,
        optional_cell(store.applied),
        store.lag,
        store.checkpoint_lag,
        format_bytes(store.free_bytes)
    )
}

/// Formats the output of `nacre cluster status`.
pub fn format_members(status: &NodeStatus, health: &ClusterHealth) -> String {
    let rows = member_rows(status);
    let alerts = finding_lines(health);
    let hold = cluster_version::hold_line(status).unwrap_or_default();

    if rows.is_empty() && alerts.is_empty() {
        return format!("this node is standalone\n{hold}");
    }
    table::format_rows(rows) + &hold + &alerts + &voter_warning(status)
}

fn member_rows(status: &NodeStatus) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for member in &status.members {
        rows.push(vec![format!("member {}", cell(&member.address)), member_line(member)]);
    }

    for invitation in status.store.iter().flat_map(|store| &store.invitations) {
        let state = match &invitation.replaces {
            Some(old) => format!("not a voter yet, replaces {}", escape_line(old)),
            None => "not a voter yet".to_owned(),
        };
        rows.push(vec![format!("invited {}", cell(&invitation.address)), state]);
    }
    rows
}

fn member_line(member: &MemberState) -> String {
    let state = if member.state == UNREACHABLE { "UNREACHABLE" } else { "up" };
    let role = match (member.leads, member.voter) {
        (true, _) => "leader",
        (_, Some(false)) => "learner",
        _ => "voter",
    };

    let mut line = format!("{state}, {role}");
    if member.state == THIS_NODE {
        line += " (this node)";
    }
    if let Some(entries @ 1..) = member.lag {
        let _ = write!(line, ", replication lag {}", plural(entries, "entry"));
    }
    if let Some(slots @ 1..) = member.slots_differ {
        let _ = write!(line, ", instances not synchronized in {}", plural(slots, "slot"));
    }
    Tone::Bad.mark_if(member.state == UNREACHABLE, line)
}

fn core_line(core: &CoreStatus) -> String {
    let Some(counts) = &core.counts else { return Tone::Bad.mark("NOT RESPONDING") };
    let parts = [
        plural(counts.clients, "client"),
        plural(counts.services, "service"),
        plural(counts.instances, "instance"),
        plural(counts.subscriptions, "subscription"),
        plural(counts.listeners, "listener"),
    ];
    parts.join(", ")
}
