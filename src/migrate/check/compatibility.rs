//! Can this installation move? Looks for features in use that nacre lacks, and picks a method.

use super::Evidence;
use super::clients::list_configs;
use super::report::{Finding, Question, Section, Status};
use crate::bridge::options::share_a_database;
use crate::http::{HttpError, Method};
use crate::side::{ApiVersion, string};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// The major and minor versions of Nacos whose APIs the import and the bridge know.
const KNOWN_VERSIONS: RangeInclusive<(u32, u32)> = (1, 2)..=(3, 3);

const AUTH_PROVIDERS: [&str; 3] = ["nacos", "ldap", "oidc"];
const HEALTH_CHECKERS: [&str; 5] = ["TCP", "HTTP", "MYSQL", "GRPC", "NONE"];
const DATABASES: [&str; 2] = ["mysql", "postgresql"];

pub fn assess(evidence: &Evidence<'_>) -> Result<Section, HttpError> {
    let plan = &evidence.plan;
    let (method, reason) = match share_a_database(evidence.sides[0], evidence.sides[1])? {
        true => ("share-database", "both servers already use one database".to_owned()),
        false => recommend_method(&evidence.states[0]),
    };

    let mut findings = vec![versions(evidence), authentication(evidence), features(evidence)?];
    findings.push(Finding::new("method", Status::Ok, format!("{method}: {reason}")));
    findings.extend(evidence.unreadable());
    let manual = plan.unsupported.iter().chain(&plan.ai_missing).cloned().collect();
    findings.extend(Finding::listing("import", Status::Warning, "these are not copied", manual));

    findings.push(plugins(evidence)?);
    let text = "the old server does not report which clients sign with one. nacre ignores \
                signatures, so such clients need a user and a password";
    findings.push(Finding::new("access-keys", Status::Hidden, text));
    let text = "an import misses these, if there are any";
    findings.extend(Finding::listing("unlisted", Status::Hidden, text, plan.unlisted.clone()));
    Ok(Section { question: Question::Move, findings, details: json!({ "method": method }) })
}

fn is_known_version(version: &str) -> bool {
    let mut numbers = version.split('.').map(|part| part.parse::<u32>().ok());
    let pair = numbers.next().flatten().zip(numbers.next().flatten());
    pair.is_some_and(|pair| KNOWN_VERSIONS.contains(&pair))
}

fn versions(evidence: &Evidence<'_>) -> Finding {
    let (old, members) = (evidence.sides[0], &evidence.members);
    let servers = members.reachable.iter().map(|member| &member.server).chain([old]);
    let versions: BTreeSet<_> = servers.map(|server| server.version.as_str()).collect();
    let is_known = old.is_nacre() || versions.iter().all(|version| is_known_version(version));

    let text = format!("{} {}", old.product, Vec::from_iter(versions).join(" and "));
    if !is_known {
        let text = format!("{text}; this release knows Nacos 1.2 to 3.3");
        return Finding::new("versions", Status::Missing, text);
    }
    let partial = format!("{text}, but some members were not read");
    Finding::listing("versions", Status::Warning, &partial, members.failures.clone())
        .unwrap_or_else(|| {
            let text = format!("{text}; members: {}", members.reachable.len());
            Finding::new("versions", Status::Ok, text)
        })
}

fn authentication(evidence: &Evidence<'_>) -> Finding {
    let provider = string(&evidence.states[0], &["auth_system_type"]).to_lowercase();
    let (status, text) = match provider.as_str() {
        "" => (Status::Hidden, "this version does not report its provider".to_owned()),
        _ if !evidence.sides[0].requires_login => (Status::Ok, "off for clients".to_owned()),
        name if AUTH_PROVIDERS.contains(&name) => (Status::Ok, format!("provider {name}")),
        name => (Status::Blocker, format!("the plugin {name} does not run in nacre")),
    };
    Finding::new("authentication", status, text)
}

/// Finds selectors, health checkers and encrypted configs that need a plugin.
fn features(evidence: &Evidence<'_>) -> Result<Finding, HttpError> {
    let mut lines = Vec::new();
    for service in &evidence.services[0] {
        let name = &service.name;
        if !service.selector.is_null() {
            lines.push(format!("service {name}: has a selector, but nacre selects every instance"));
        }
        let kinds = service.clusters.iter().map(|cluster| string(&cluster.checker, &["type"]));
        let custom = kinds.filter(|kind| !HEALTH_CHECKERS.contains(&&*kind.to_uppercase()));
        lines.extend(custom.map(|kind| format!("service {name}: has the health checker {kind}")));
    }

    for name in list_configs(evidence)?.iter().filter(|name| name.data_id.starts_with("cipher-")) {
        match evidence.sides[0].config(name) {
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) => lines.push(format!("config {name}: {error}")),
            Ok(_) => {}
        }
    }

    let none = "no selectors, custom health checkers or custom encryption";
    Ok(Finding::listing("features", Status::Blocker, "nacre lacks what these use", lines)
        .unwrap_or_else(|| Finding::new("features", Status::Ok, none)))
}

fn plugins(evidence: &Evidence<'_>) -> Result<Finding, HttpError> {
    let old = evidence.sides[0];
    if old.is_nacre() {
        return Ok(Finding::new("plugins", Status::Ok, "nacre loads none"));
    }

    let list = match old.generation {
        ApiVersion::V1 => Value::Null,
        ApiVersion::V3 => {
            match old.http.json(Method::Get, "/v3/admin/core/plugin/list", &[], &[]) {
                Err(error) if error.is_retryable() => return Err(error),
                list => list.unwrap_or_default(),
            }
        }
    };
    let enabled = list.as_array().into_iter().flatten().filter(|it| it["enabled"] != false);
    let name =
        |it: &Value| format!("{}:{}", string(it, &["pluginType"]), string(it, &["pluginName"]));

    let listed = "nacre loads no Java plugins; check those that are not Nacos' own";
    let hidden = "this version does not list them. nacre loads no Java plugins; look in Nacos' \
                  directory `plugins`";
    Ok(Finding::listing("plugins", Status::Warning, listed, enabled.map(name).collect())
        .unwrap_or_else(|| Finding::new("plugins", Status::Hidden, hidden)))
}

/// Returns the method of migration for a server with this state, and the reason.
fn recommend_method(state: &Value) -> (&'static str, String) {
    let platform = string(state, &["datasource_platform"]).to_lowercase();
    let is_cluster = string(state, &["startup_mode", "standalone_mode"]) == "cluster";

    if !DATABASES.contains(&platform.as_str()) {
        return ("import", "the old server reports no MySQL or PostgreSQL database".to_owned());
    }
    if !is_cluster {
        return ("import", "a standalone Nacos does not notice changes in its database".to_owned());
    }
    let reason = format!(
        "Nacos uses {platform}, so configs and accounts need no copy. Import instead if you need \
         approvals or sharing soon"
    );
    ("share-database", reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cluster_on_a_supported_database_should_share_it() {
        for (platform, mode, expected) in [
            ("mysql", "cluster", "share-database"),
            ("mysql", "standalone", "import"),
            ("oracle", "cluster", "import"),
            ("", "cluster", "import"),
        ] {
            let state = json!({"datasource_platform": platform, "startup_mode": mode});
            assert_eq!(recommend_method(&state).0, expected, "{state}");
        }
    }

    #[test]
    fn versions_outside_the_known_range_are_not_assumed_to_work() {
        assert!(["1.4.8", "2.5.1", "3.3.1-BETA"].into_iter().all(is_known_version));
        assert!(!["1.1.4", "3.4.0", "of unknown version"].into_iter().any(is_known_version));
    }
}
