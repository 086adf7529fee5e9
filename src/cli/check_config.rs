//! `nacre check-config`: loads the settings as at startup and reports them. Writes no file.

use crate::cli::command::Command;
use crate::cli::load;
use crate::settings::Settings;
use crate::settings::inventory::{EffectiveSetting, IgnoredSetting};
use crate::settings::source::Origin;
use crate::settings::text::escape_invisible;
use nacre_runtime::process::failure::FatalError;
use serde_json::{Value, json};
use std::net::SocketAddr;

/// Builds the report. With `all`, the text includes default values; JSON always does. Fails if the
/// settings are invalid; with `as_json`, the errors are also printed to standard output.
pub fn run(
    command: &Command,
    environment: Vec<(String, String)>,
    as_json: bool,
    all: bool,
) -> Result<String, FatalError> {
    let settings = load::load_settings_for_node(command, environment).inspect_err(|failure| {
        if as_json {
            let errors: Vec<_> = failure.text.lines().collect();
            println!("{:#}", json!({ "valid": false, "errors": errors }));
        }
    })?;
    Ok(if as_json {
        format!("{:#}\n", json_report(&settings))
    } else {
        text_report(&settings, all)
    })
}

fn node_summary(settings: &Settings) -> [(&'static str, String); 9] {
    let listener = |addresses: &[SocketAddr], has_tls: bool| {
        let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        format!("{} ({})", addresses.join(", "), if has_tls { "TLS" } else { "plaintext" })
    };
    let join_or = |parts: Vec<String>, otherwise: &str| match parts.is_empty() {
        true => otherwise.to_owned(),
        false => parts.join(", "),
    };
    let auth = &settings.auth;
    let clients = if auth.observes { "clients (observe mode)" } else { "clients" };
    let scopes = [(clients, auth.clients), ("admin API", auth.admin), ("console", auth.console)];
    let scopes = scopes.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| (*name).to_owned());
    let databases = settings.database.iter().flat_map(|database| &database.targets);
    let members = settings.cluster.iter().flat_map(|cluster| cluster.members.clone());
    let file = settings.file.iter().map(|path| path.display().to_string());
    [
        ("file", join_or(file.collect(), "none")),
        ("data", settings.data.display().to_string()),
        ("modules", settings.function_mode.name().unwrap_or("naming, config").to_owned()),
        ("http", listener(&settings.http, settings.tls.http.is_some())),
        ("grpc", listener(&settings.grpc, settings.tls.grpc.is_some())),
        (
            "dns",
            join_or(settings.dns_addresses().iter().map(ToString::to_string).collect(), "disabled"),
        ),
        ("authentication", join_or(scopes.collect(), "disabled")),
        ("storage", join_or(databases.map(ToString::to_string).collect(), "embedded")),
        ("cluster", join_or(members.collect(), "standalone")),
    ]
}

fn text_report(settings: &Settings, all: bool) -> String {
    let inventory = &settings.inventory;
    let summary = node_summary(settings).map(|(name, value)| format!("{name:<15} {value}"));
    let effective = inventory.effective.iter().filter(|it| all || it.origin != Origin::Default);
    let effective = effective
        .map(|EffectiveSetting { key, value, origin }| format!("{key} = {value}  [{origin}]"));
    let ignored = inventory.ignored.iter();
    let ignored = ignored
        .map(|IgnoredSetting { name, origin, reason }| format!("{name}: {reason}  [{origin}]"));
    let sections = [
        ("Node", summary.to_vec()),
        ("Effective settings", effective.collect()),
        ("Ignored", ignored.collect()),
        ("Warnings", settings.warnings.clone()),
    ];
    let mut text = String::new();
    for (title, lines) in sections.iter().filter(|(_, lines)| !lines.is_empty()) {
        text += &format!("{title}:\n");
        text.extend(lines.iter().map(|line| format!("  {}\n", escape_invisible(line))));
        text.push('\n');
    }
    text + "The settings are valid.\n"
}

fn json_report(settings: &Settings) -> Value {
    let node =
        node_summary(settings).into_iter().map(|(name, value)| (name.to_owned(), value.into()));
    let effective = settings.inventory.effective.iter();
    let effective = effective.map(|EffectiveSetting { key, value, origin }| {
        json!({ "key": key, "value": value, "source": origin.to_string() })
    });
    let ignored = settings.inventory.ignored.iter().map(|IgnoredSetting { name, origin, reason }| {
        json!({ "name": name, "reason": reason.to_string(), "source": origin.to_string() })
    });
    json!({
        "valid": true,
        "node": Value::Object(node.collect()),
        "settings": effective.collect::<Value>(),
        "ignored": ignored.collect::<Value>(),
        "warnings": settings.warnings,
    })
}
