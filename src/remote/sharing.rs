//! `nacre sharing`: manages the exports and links that share resources between namespaces.

use crate::args::sharing::{Link, ResourceSelector, SharingCommand, SharingRecordArgs};
use crate::client::Session;
use crate::error::Error;
use crate::http::Method;
use crate::output::{cell, table};
use serde_json::{Value, json};

const PATH: &str = "/v3/console/core/sharing";

pub fn run(session: &Session, command: &SharingCommand) -> Result<(), Error> {
    match command {
        SharingCommand::List => list(session),
        SharingCommand::Export { record, to, force } => {
            let mut body = record_json(record);
            body["consumers"] = json!(to);
            if !force {
                check_dependents(session, &record.name, &body)?;
            }
            save_or_delete(session, "export", &record.name, Some(body))
        }
        SharingCommand::Unexport { name, force } => {
            if !force {
                check_dependents(session, name, &Value::Null)?;
            }
            save_or_delete(session, "export", name, None)
        }
        SharingCommand::Link(link) => {
            save_or_delete(session, "link", &link.record.name, Some(link_json(link)))
        }
        SharingCommand::Unlink { name } => save_or_delete(session, "link", name, None),
        SharingCommand::Sources(selector) => print_sources(session, selector),
    }
}

fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn record_json(SharingRecordArgs { selector, comment, .. }: &SharingRecordArgs) -> Value {
    json!({
        "kind": if selector.service.is_some() { "service" } else { "config" },
        "groupName": selector.group,
        "pattern": selector.service.as_ref().or(selector.config.as_ref()),
        "comment": comment.as_deref().unwrap_or_default(),
    })
}

fn link_json(link: &Link) -> Value {
    let source_list = link.from.iter().map(|source| {
        let (namespace, group) = source.split_once('/').unwrap_or((source, ""));
        json!({ "namespaceId": namespace, "groupName": group })
    });
    let mut body = record_json(&link.record);
    body["sources"] = source_list.collect();
    body["mode"] = link.merge.then_some("merge").into();
    body["minAvailable"] = link.min_available.into();
    body["stableSeconds"] = link.stable_seconds.into();
    body["bypassApproval"] = link.bypass_approval.into();
    body
}

fn fetch_records(session: &Session) -> Result<Value, Error> {
    session.client.get(PATH, &[("namespaceId", &session.namespace)])
}

fn qualified_name(record: &Value) -> String {
    format!("{}/{}", cell(&record["namespaceId"]), cell(&record["name"]))
}

/// Fails if replacing the export `name` with `new` could break the links that use it.
fn check_dependents(session: &Session, name: &str, new: &Value) -> Result<(), Error> {
    let all = fetch_records(session)?;
    let Some(old) = elements(&all["exports"]).find(|it| it["name"] == name) else {
        return Ok(());
    };
    let covers =
        ["kind", "groupName", "pattern"].iter().all(|it| new[it] == old[it] || new[it] == "*");
    let is_kept =
        |link: &Value| covers && elements(&new["consumers"]).any(|it| *it == link["namespaceId"]);
    let affected: Vec<_> =
        elements(&old["dependents"]).filter(|it| !is_kept(it)).map(qualified_name).collect();
    if affected.is_empty() {
        return Ok(());
    }
    let links = affected.join(", ");
    Err(Error::Input(format!(
        "these links use export {name} and may lose their source: {links}; use --force"
    )))
}

/// Saves an export or link, or deletes it if `body` is `None`.
fn save_or_delete(
    session: &Session,
    side: &str,
    name: &str,
    body: Option<Value>,
) -> Result<(), Error> {
    let (path, pairs) =
        (format!("{PATH}/{side}"), [("namespaceId", &*session.namespace), ("name", name)]);
    let verb = if body.is_some() { "save" } else { "delete" };
    let result = session.client.call(|http| match &body {
        Some(body) => http.send_json(Method::Put, &path, &pairs, &body.to_string()),
        None => http.json(Method::Delete, &path, &pairs, &[]),
    });
    result.map_err(|error| error.context(format_args!("failed to {verb} {side} {name}")))?;
    let json = json!({ "type": side, "name": name, "result": format!("{verb}d") });
    session.output.print(&json, || format!("{verb}d {side} {name}\n"))
}

fn source_text(source: &Value) -> String {
    let name = format!("{}/{}", cell(&source["namespaceId"]), cell(&source["groupName"]));
    let warning = if source["exported"] == false { " (not exported)" } else { "" };
    format!("{}{warning}", name.trim_end_matches('/'))
}

fn list(session: &Session) -> Result<(), Error> {
    let all = fetch_records(session)?;
    let join =
        |list, text: fn(&Value) -> String| elements(list).map(text).collect::<Vec<_>>().join(",");
    let mut rows = Vec::new();
    for side in ["export", "link", "offer"] {
        for record in elements(&all[format!("{side}s")]) {
            let namespaces = match side {
                "export" => format!("to {}", join(&record["consumers"], cell)),
                "link" => format!("from {}", join(&record["sources"], source_text)),
                _ => format!("from {}", cell(&record["namespaceId"])),
            };
            let [name, kind, group, pattern, mode] =
                ["name", "kind", "groupName", "pattern", "mode"].map(|it| cell(&record[it]));
            let dependents = join(&record["dependents"], qualified_name);
            rows.push([side.to_owned(), name, kind, group, pattern, mode, namespaces, dependents]);
        }
    }
    let header = ["TYPE", "NAME", "KIND", "GROUP", "PATTERN", "MODE", "NAMESPACES", "USED BY"];
    session.output.print(&all, || table(header, rows.into_iter()))
}

fn print_sources(session: &Session, selector: &ResourceSelector) -> Result<(), Error> {
    let (path, name, [title, field]) = match (&selector.service, &selector.config) {
        (Some(name), _) => {
            ("ns/service", ("serviceName", &**name), ["AVAILABLE", "availableCount"])
        }
        (None, name) => {
            ("cs/config", ("dataId", name.as_deref().unwrap_or_default()), ["MD5", "md5"])
        }
    };
    let pairs = [("namespaceId", &*session.namespace), ("groupName", &selector.group), name];
    let found: Value = session.client.get(&format!("/v3/console/{path}/sources"), &pairs)?;
    session.output.print(&found, || {
        let row = |it: &Value| {
            [source_text(it), cell(&found["link"]), cell(&it["active"]), cell(&it[field])]
        };
        table(["SOURCE", "LINK", "ACTIVE", title], elements(&found["sources"]).map(row))
    })
}
