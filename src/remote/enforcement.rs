//! `nacre auth`: checks and switches the namespaces of the observe mode.

use crate::args::auth::AuthCommand;
use crate::client::Client;
use crate::error::{Error, SUCCESS};
use crate::output::{Output, note, pluralize, table, time_cell};
use nacre_messages::enforcement::{DeniedAccess, EnforcementCheck, NamespaceEnforcement};
use nacre_messages::requests::{CheckEnforcement, SetEnforcement};
use nacre_messages::to_json;
use nacre_messages::verdict::Verdict;
use nacre_runtime::escape::one_line;
use nacre_shards::auth::enforcement::ALL_NAMESPACES;
use serde_json::json;

pub fn run(client: &Client, output: Output, command: &AuthCommand) -> Result<u8, Error> {
    let (namespace, window_s) = match command {
        AuthCommand::Check { namespace, window } => (namespace, window.since),
        AuthCommand::Enforce { target, window, .. } => (&target.namespace, window.since),
        AuthCommand::Observe(target) => (&target.namespace, 1),
    };
    let namespace = namespace.as_deref().unwrap_or(ALL_NAMESPACES);

    let request = CheckEnforcement {
        namespace_id: Some(namespace.to_owned()),
        window_seconds: Some(i32::try_from(window_s).unwrap_or(i32::MAX)),
    };
    let check = client.send(&request)?;
    let report = || {
        let printed = output.print(&to_json(&check), || format_check(namespace, &check));
        printed.map(|()| check.verdict.exit_code())
    };

    let is_enforced = match command {
        AuthCommand::Check { .. } => return report(),
        AuthCommand::Enforce { force: false, .. } if check.verdict != Verdict::Yes => {
            return report().inspect(|_| note("nothing was changed; --force overrides the check"));
        }
        AuthCommand::Enforce { .. } => true,
        AuthCommand::Observe(_) => false,
    };
    if check.namespaces.is_empty() {
        return Err(Error::Input(format!("namespace {namespace} does not exist")));
    }

    client.send(&SetEnforcement { namespace_id: namespace.to_owned(), enforced: is_enforced })?;

    let result = json!({ "namespaceId": namespace, "enforced": is_enforced });
    output.print(&result, || format!("{}: {}\n", describe(namespace), state(is_enforced)))?;
    Ok(SUCCESS)
}

fn describe(namespace: &str) -> String {
    match namespace {
        ALL_NAMESPACES => "all namespaces".to_owned(),
        id => format!("namespace {id}"),
    }
}

fn state(is_enforced: bool) -> &'static str {
    if is_enforced { "enforced" } else { "not enforced" }
}

fn format_check(namespace: &str, check: &EnforcementCheck) -> String {
    let verdict = check.verdict.name().to_uppercase();
    let remark = if check.enforced { " (already enforced)" } else { "" };
    let mut text = format!("Can {} be enforced? {verdict}{remark}\n", describe(namespace));
    for gap in &check.unknown {
        text += &format!("  unknown: {}\n", one_line(gap));
    }
    if check.earlier > 0 {
        let denials = pluralize(check.earlier, "older denial");
        text += &format!("  not counted: {denials}; a longer --since lists them\n");
    }

    if namespace == ALL_NAMESPACES {
        let row = |it: &NamespaceEnforcement| {
            [&*it.namespace_id, state(it.enforced), it.verdict.name()].map(str::to_owned)
        };
        text.push('\n');
        text += &table(["NAMESPACE", "STATE", "READY"], check.namespaces.iter().map(row));
    }
    if !check.denied.is_empty() {
        let header = ["APPLICATION", "ADDRESS", "USER", "CAUSE", "NEEDS", "SEEN (UTC)?"];
        text.push('\n');
        text += &table(header, check.denied.iter().map(format_access));
    }
    if let more @ 1.. = check.total.saturating_sub(check.denied.len()) {
        text += &format!("and {more} more\n");
    }
    text
}

fn format_access(access: &DeniedAccess) -> [String; 6] {
    let address = match &*access.reported_address {
        "" => access.address.clone(),
        own => format!("{} ({own})", access.address),
    };
    let needs = match &*access.resource {
        "" => "a login".to_owned(),
        resource => format!("{} {resource}", access.action),
    };
    let seen = if access.connected { "connected".to_owned() } else { time_cell(access.last_time) };
    [access.app_name.clone(), address, access.user.clone(), access.cause.clone(), needs, seen]
}
