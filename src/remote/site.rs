//! `nacre site`: manages other sites, and the mirrors of their exports.

use crate::args::site::{MirrorArgs, MirroredInstance, SiteArgs, SiteCommand};
use crate::client::Client;
use crate::error::{Error, SUCCESS};
use crate::output::{Output, format_time, pluralize, table, time_cell};
use crate::request::Encoded;
use crate::risk::OnRisk;
use nacre_messages::requests::{
    CheckFailover, ConfirmMirror, DeleteMirror, DeleteSite, ListSites, PendingChanges, PutMirror,
    PutSite, ReleaseMirror, ReleaseMirrorConfig, SetMirrorInstance,
};
use nacre_messages::sites::{
    FailoverCheck, Mirror, MirrorRequest, PendingConfig, SiteRequest, Sites,
};
use nacre_messages::to_json;
use nacre_messages::verdict::Verdict;
use nacre_runtime::escape;
use nacre_terminal::colour::Tone;
use nacre_transport::outbound::authority;
use serde_json::json;
use std::path::Path;

/// Reads a text file in any encoding that editors save. The error names the file.
pub type ReadText = fn(&Path) -> Result<String, String>;

pub fn run(
    client: &Client,
    output: Output,
    command: &SiteCommand,
    read_text: ReadText,
    on_risk: OnRisk,
) -> Result<u8, Error> {
    let (noun, name, result) = match command {
        SiteCommand::List => return print_list(client, output),
        SiteCommand::Status { mirror } => return print_status(client, output, mirror.as_deref()),
        SiteCommand::Check { namespace } => return print_check(client, output, namespace),
        SiteCommand::Disable(args) => ("instance", put_instance(client, args, false)?, "disabled"),
        SiteCommand::Enable(args) => ("instance", put_instance(client, args, true)?, "enabled"),
        SiteCommand::Add(args) => {
            put_site(client, &args.name, &site_request(args, read_text)?)?;
            ("site", args.name.clone(), "saved")
        }
        SiteCommand::Remove { name } => {
            client.send(&DeleteSite { name: name.clone() })?;
            ("site", name.clone(), "deleted")
        }
        SiteCommand::Mirror(args) => {
            let site = &args.source.site;
            let source = &args.source.namespace;
            let local = args.local.clone().unwrap_or_else(|| format!("{site}-{source}"));
            put_mirror(client, &local, args, on_risk)?;
            ("mirror", local, "saved")
        }
        SiteCommand::Unmirror { mirror, force } => {
            client.send(&DeleteMirror { namespace_id: mirror.clone(), force: *force })?;
            ("mirror", mirror.clone(), "deleted")
        }
        SiteCommand::Confirm { mirror } => {
            client.send(&ConfirmMirror { pending: pending_in(mirror) })?;
            ("mirror", mirror.clone(), "resumed")
        }
        SiteCommand::Release { mirror, data_id: Some(data_id), group } => {
            client.send(&ReleaseMirrorConfig {
                pending: pending_in(mirror),
                group_name: Some(group.clone()),
                data_id: data_id.clone(),
            })?;
            ("config", format!("{group}/{data_id}"), "released")
        }
        SiteCommand::Release { mirror, .. } => {
            client.send(&ReleaseMirror { pending: pending_in(mirror) })?;
            ("the delayed configs of mirror", mirror.clone(), "released")
        }
    };

    let json = json!({ "name": name, "result": result });
    output.print(&json, || format!("{result} {noun} {name}\n")).map(|()| SUCCESS)
}

fn put_site(client: &Client, name: &str, request: &SiteRequest) -> Result<(), Error> {
    let result = client.send_with_body(&PutSite { name: name.to_owned() }, request);
    result.map(drop).map_err(|error| error.context(format_args!("failed to save site {name}")))
}

fn put_mirror(client: &Client, id: &str, args: &MirrorArgs, on_risk: OnRisk) -> Result<(), Error> {
    let body = mirror_request(args)?;
    let result = on_risk.send_edit(client, args.force, &|force| {
        Encoded::with_body(&PutMirror { namespace_id: id.to_owned(), force }, &body)
    });
    result.map_err(|error| error.context(format_args!("failed to save mirror {id}")))
}

fn pending_in(mirror: &str) -> PendingChanges {
    PendingChanges { namespace_id: mirror.to_owned(), listing: None }
}

/// Returns the instance's address.
fn put_instance(client: &Client, args: &MirroredInstance, enabled: bool) -> Result<String, Error> {
    let (ip, port) = &args.address;
    client.send(&SetMirrorInstance {
        namespace_id: args.mirror.clone(),
        group_name: Some(args.name.group.clone()),
        service_name: args.name.service.clone(),
        ip: ip.clone(),
        port: *port,
        enabled,
    })?;
    Ok(authority(ip, Some(*port)))
}

fn print_check(client: &Client, output: Output, namespace: &str) -> Result<u8, Error> {
    let found = client.send_if_found(&CheckFailover { namespace_id: namespace.to_owned() })?;
    let check: FailoverCheck = found.ok_or_else(missing_sites_error)?;

    output.print(&to_json(&check), || format_check(&check))?;
    Ok(check.verdict.exit_code())
}

fn format_check(check: &FailoverCheck) -> String {
    let subject = format!("the services that clients use in {}", check.namespace_id);
    let mut text = match check.verdict {
        Verdict::Yes => format!("Other sites could take over {subject}.\n"),
        Verdict::No => format!("Other sites could not take over all {subject}.\n"),
        Verdict::Unknown => {
            format!("It is unknown whether other sites could take over {subject}.\n")
        }
    };
    text.extend(check.problems.iter().map(|it| format!("  {}\n", escape::one_line(it))));

    let rows = check.services.iter().cloned().map(|it| {
        let [local, remote] = [it.local_count, it.remote_count].map(|count| count.to_string());
        let verdict = Tone::Bad.mark_if(it.verdict != Verdict::Yes, it.verdict.name());
        [it.group_name, it.name, local, remote, verdict, it.message]
    });
    if !check.services.is_empty() {
        text += &table(["GROUP", "SERVICE", "LOCAL", "REMOTE", "FAILOVER", "DETAIL"], rows);
    }

    if check.unused_count > 0 {
        let services = pluralize(check.unused_count, "service");
        text += &format!("Not checked: {services} without a known client.\n");
    }
    text + "Not checked: whether your network lets clients reach the remote instances.\n"
}

fn site_request(args: &SiteArgs, read_text: ReadText) -> Result<SiteRequest, Error> {
    let read = |path: &Path| match read_text(path)?.trim() {
        "" => Err(format!("{}: the file is empty", path.display())),
        text => Ok(text.to_owned()),
    };
    let read_ca = |path: &Path| read(path).map_err(|error| format!("expected a PEM file: {error}"));

    Ok(SiteRequest {
        servers: args.origin.clone(),
        ca: args.origin_ca_file.as_deref().map(read_ca).transpose().map_err(Error::Input)?,
        token: args.origin_token_file.as_deref().map(read).transpose().map_err(Error::Input)?,
    })
}

fn mirror_request(args: &MirrorArgs) -> Result<MirrorRequest, Error> {
    let parse_pair = |text: &String| {
        let invalid =
            || Error::Input(format!("invalid cluster names '{text}': expected REMOTE=LOCAL"));
        let (remote, local) = text.split_once('=').ok_or_else(invalid)?;
        Ok((remote.trim().to_owned(), local.trim().to_owned()))
    };
    let parse_all = |all: &Vec<String>| {
        all.iter().filter(|it| !it.is_empty()).map(parse_pair).collect::<Result<_, Error>>()
    };

    Ok(MirrorRequest {
        site: args.source.site.clone(),
        source_namespace_id: args.source.namespace.clone(),
        consumers: args.to.clone(),
        delay_seconds: args.delay,
        cluster_names: args.rename_cluster.as_ref().map(parse_all).transpose()?,
        quota_bytes: args.quota_mib.map(|mib| u64::from(mib) << 20),
    })
}

fn fetch(client: &Client) -> Result<Sites, Error> {
    let found = client.send_if_found(&ListSites {})?;
    found.ok_or_else(missing_sites_error)
}

fn missing_sites_error() -> Error {
    Error::Request("the server was built without sites".to_owned())
}

fn silent_lines(all: &Sites) -> String {
    all.silent
        .iter()
        .map(|node| Tone::Bad.mark(format!("node {node} IS UNREACHABLE")) + "\n")
        .collect()
}

fn print_list(client: &Client, output: Output) -> Result<u8, Error> {
    let all = fetch(client)?;
    let sites = all.sites.iter().map(|it| {
        let trust = if it.has_ca { "own CA" } else { "system" };
        [it.name.clone(), it.servers.join(","), trust.to_owned()]
    });
    let mirrors = all.mirrors.iter().map(|it| {
        let worst = it.nodes.iter().find(|node| node.state != "current").or(it.nodes.first());
        [
            it.namespace_id.clone(),
            format!("{}/{}", it.site, it.source_namespace_id),
            state_cell(worst.map_or("connecting", |node| &node.state)),
            format!("{} s", it.delay_seconds),
            it.consumers.join(","),
            it.links.join(","),
        ]
    });
    let readers = all.readers.iter().cloned().map(|it| {
        [it.namespace_id, it.role, it.token, it.address, it.node, time_cell(it.since_time)]
    });

    let mut parts = Vec::new();
    if !all.sites.is_empty() {
        parts.push(table(["SITE", "SERVERS", "TRUST"], sites));
    }
    if !all.mirrors.is_empty() {
        parts.push(table(["MIRROR", "ORIGIN", "STATE", "DELAY", "CONSUMERS", "USED BY"], mirrors));
    }
    if !all.readers.is_empty() {
        let header = ["EXPORTED", "ROLE", "TOKEN", "READER", "NODE", "SINCE (UTC)?"];
        parts.push(table(header, readers));
    }
    if parts.is_empty() {
        parts.push("There are no other sites, and none reads this cluster's exports.\n".to_owned());
    }
    output.print(&to_json(&all), || parts.join("\n") + &silent_lines(&all))?;
    Ok(Verdict::from_search(false, &all.silent).exit_code())
}

/// Exits with 1 if a mirror is not current, and with 2 if a node is missing.
fn print_status(client: &Client, output: Output, only: Option<&str>) -> Result<u8, Error> {
    let mut all = fetch(client)?;
    all.mirrors.retain(|it| only.is_none_or(|id| id == it.namespace_id));
    if let Some(id) = only.filter(|_| all.mirrors.is_empty()) {
        return Err(Error::NotFound(format!("mirror {id} does not exist; see nacre site list")));
    }

    let json = json!({ "mirrors": all.mirrors, "silent": all.silent });
    output.print(&json, || match &all.mirrors[..] {
        [] => "There are no mirrors.\n".to_owned() + &silent_lines(&all),
        mirrors => {
            Vec::from_iter(mirrors.iter().map(format_mirror)).join("\n") + &silent_lines(&all)
        }
    })?;

    let is_current =
        |it: &Mirror| !it.nodes.is_empty() && it.nodes.iter().all(|it| it.state == "current");
    Ok(Verdict::from_search(!all.mirrors.iter().all(is_current), &all.silent).exit_code())
}

fn state_cell(state: &str) -> String {
    Tone::Warning.mark_if(state != "current", state)
}

fn format_mirror(mirror: &Mirror) -> String {
    let Mirror { namespace_id, site, source_namespace_id, nodes, .. } = mirror;
    let rows = nodes.iter().map(|it| {
        [
            it.node.clone(),
            state_cell(&it.state),
            it.age_ms.map(|age_ms| format!("{} s", age_ms / 1_000)).unwrap_or_default(),
            it.server.clone(),
            it.service_count.to_string(),
            it.instance_count.to_string(),
            it.config_count.to_string(),
            format!("{} KiB", (it.instance_bytes + it.config_bytes).div_ceil(1_024)),
        ]
    });
    let header = ["NODE", "STATE", "AGE", "READS?", "SERVICES", "INSTANCES", "CONFIGS", "SIZE?"];
    let mut text = format!("Mirror {namespace_id} of {site}/{source_namespace_id}\n");
    text += &table(header, rows);

    let mut notes = Vec::new();
    for status in nodes {
        let node =
            if status.node.is_empty() { String::new() } else { format!(" on {}", status.node) };
        if !status.reason.is_empty() && status.reason != status.last_error {
            notes.push(format!("{}: {}", status.state, status.reason));
        }
        if !status.last_error.is_empty() {
            let time = format_time(status.last_error_time);
            notes.push(format!("last error{node}, at {time} UTC: {}", status.last_error));
        }
    }
    for it in &mirror.disabled_instances {
        let address = authority(&it.ip, u16::try_from(it.port).ok());
        notes.push(format!("disabled here: {address} of {}/{}", it.group_name, it.service_name));
    }
    let distinct = notes.iter().enumerate().filter(|(at, note)| !notes[..*at].contains(note));
    text.extend(distinct.map(|(_, note)| format!("{}\n", escape::one_line(note))));

    if let Some(status) = nodes.first().filter(|it| it.pending_count > 0) {
        text += &format!("\n{}\n", pluralize(status.pending_count, "pending config"));
        text += &table(
            ["GROUP", "DATA ID", "ACTION", "WAITS FOR"],
            status.pending.iter().map(pending_row),
        );
    }
    text
}

fn pending_row(pending: &PendingConfig) -> [String; 4] {
    let PendingConfig { group_name, data_id, action, waits_for, remaining_ms } = pending.clone();
    let waits_for = match remaining_ms.div_ceil(1_000) {
        0 => waits_for,
        seconds => format!("{waits_for}, {seconds} s more"),
    };
    [group_name, data_id, action, waits_for]
}
