//! `nacre inspect`: describes the files of a stopped node.

use super::labels;
use super::verify::{EXIT_CORRUPT, EXIT_OK, unreadable_report};
use nacre_node::kms::{Kms, open_store_files};
use nacre_storage::raft::Directory;
use nacre_storage::raft::check::{CheckDepth, CheckReport, LogReport, StateReport, check_files};
use nacre_storage::raft::encoding::table_of;
use nacre_storage::raft::types::{LogId, Membership, term_of};
use serde_json::{Value, json};
use std::path::Path;

/// Describes the files in a directory as text or JSON. Returns the text and an exit code.
pub fn inspect(dir: &Path, kms: Option<&Kms>, as_json: bool) -> (String, u8) {
    let opened = open_store_files(Directory::open_read_only(dir), kms);
    let report = match opened.and_then(|files| check_files(&*files, CheckDepth::Quick)) {
        Ok(report) => report,
        Err(error) => return unreadable_report(dir, &error),
    };
    let code = if report.findings.is_empty() { EXIT_OK } else { EXIT_CORRUPT };
    let description = describe_report(&report);
    if as_json {
        return (format!("{description:#}\n"), code);
    }
    (to_text(&description), code)
}

pub fn to_text(description: &Value) -> String {
    yaml_lines(description).join("\n") + "\n"
}

fn describe_report(report: &CheckReport) -> Value {
    let findings: Vec<_> = report.findings.iter().map(ToString::to_string).collect();
    let identity = report.log.as_ref().and_then(|log| log.identity);
    json!({
        "node": identity.map(|identity| format!("{:016x}", identity.node)),
        "cluster": identity.map(|identity| format!("{:032x}", identity.cluster)),
        "log": report.log.as_ref().map(describe_log),
        "state": report.state.as_ref().map(describe_state),
        "wrong": findings,
    })
}

fn describe_log(log: &LogReport) -> Value {
    json!({
        "file_bytes": log.bytes,
        "vote": log.vote.map(|vote| json!({
            "term": vote.leader_id.term,
            "for": format!("{:016x}", vote.leader_id.voted_for),
            "granted": vote.committed,
        })),
        "purged": describe_log_id(log.purged),
        "first": describe_log_id(log.first),
        "last": describe_log_id(log.last),
        "entries": log.entries,
        "commands": log.commands,
        "entry_bytes": log.entry_bytes,
        "membership": log.membership.as_ref().map(|(id, members)| json!({
            "since": describe_log_id(Some(*id)),
            "members": describe_members(members),
        })),
    })
}

fn describe_state(state: &StateReport) -> Value {
    let tables = state.found.0.iter().map(|(number, total)| {
        let name = table_of(*number).map_or("unknown".to_owned(), |table| format!("{table:?}"));
        let digest = format!("{:016x}", total.digest);
        (name.to_lowercase(), json!({ "records": total.count, "digest": digest }))
    });
    json!({
        "file_bytes": state.bytes,
        "applied": describe_log_id(state.head.applied),
        "membership": {
            "since": describe_log_id(*state.head.membership.log_id()),
            "members": describe_members(state.head.membership.membership()),
        },
        "families": tables.collect::<serde_json::Map<_, _>>(),
    })
}

fn describe_log_id(id: Option<LogId>) -> Option<Value> {
    id.map(|id| json!({ "index": id.index(), "term": term_of(&id) }))
}

fn describe_members(membership: &Membership) -> Value {
    let votes = |id: u64| membership.voter_ids().any(|voter| voter == id);
    membership
        .nodes()
        .map(|(id, node)| {
            let node_id = format!("{id:016x}");
            json!({ "node": node_id, "address": node.addr, "votes": votes(*id) })
        })
        .collect()
}

fn yaml_lines(value: &Value) -> Vec<String> {
    let mut all = Vec::new();
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, value) in fields {
                let name = labels::field_label(name);
                if is_nested(value) {
                    all.push(format!("{name}:"));
                    all.extend(yaml_lines(value).iter().map(|line| format!("  {line}")));
                } else {
                    all.push(format!("{name}: {}", yaml_lines(value).concat()));
                }
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                let prefixes = std::iter::once("- ").chain(std::iter::repeat("  "));
                all.extend(
                    prefixes.zip(yaml_lines(item)).map(|(prefix, it)| format!("{prefix}{it}")),
                );
            }
        }
        Value::Null | Value::Object(_) | Value::Array(_) => all.push("none".to_owned()),
        Value::String(string) => all.push(string.clone()),
        other => all.push(other.to_string()),
    }
    all
}

fn is_nested(value: &Value) -> bool {
    match value {
        Value::Object(fields) => !fields.is_empty(),
        Value::Array(items) => !items.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_output_indents_lists_and_prints_none_for_empty_values() {
        let members = json!({ "members": [{ "address": "a:1", "votes": true }] });
        assert_eq!(to_text(&members), "members:\n  - address: a:1\n    voter: true\n");
        assert_eq!(to_text(&json!({ "why": null, "wrong": [] })), "reason: none\nerrors: none\n");
        assert_eq!(to_text(&json!({ "wrong": ["bad page"] })), "errors:\n  - bad page\n");
    }
}
