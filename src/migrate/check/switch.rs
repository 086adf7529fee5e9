//! Is it safe to switch clients? nacre must serve them what Nacos serves, and accept their logins.

use super::report::{Finding, Question, Section, Status};
use super::{Evidence, ports};
use crate::bridge::conflicts::{ConflictList, resolve_command_hint};
use crate::bridge::health::BridgeHealth;
use crate::bridge::is_mirror;
use crate::bridge::options::{SIDE_NAMES, SyncMode, share_a_database};
use crate::http::HttpError;
use crate::item::Item;
use crate::side::string;
use crate::users::AccountDiff;
use nacre_messages::health::{ClusterHealth, HealthFinding};
use nacre_messages::requests::GetVerdictDetails;
use nacre_messages::verdict::Verdict;
use nacre_remote::request::Encoded;
use serde_json::json;
use std::collections::HashSet;

pub fn assess(evidence: &Evidence<'_>) -> Result<Section, HttpError> {
    let directory = evidence.directory;
    let is_running = directory.is_locked();
    let list = ConflictList::load(directory).map_err(|it| HttpError::permanent(it.to_string()))?;
    // The list of a stopped bridge may be outdated.
    let list = list.filter(|_| is_running);
    let conflicts: Vec<_> =
        list.iter().flat_map(|it| &it.conflicts).map(|it| it.with_diff()).collect();

    let mut findings = vec![evidence.data(conflicts.is_empty())];
    findings.extend(evidence.unreadable());
    findings.extend(evidence.plan.accounts.iter().flat_map(|diff| accounts(evidence, diff)));
    findings.push(bridge(evidence, is_running, list.map(|list| list.mode))?);
    let text = format!("resolve them with {}", resolve_command_hint(directory));
    findings.extend(Finding::listing("conflicts", Status::Blocker, &text, conflicts));
    findings.push(mirrors(evidence)?);
    findings.push(authentication(evidence));
    findings.extend(health(evidence));
    findings.extend(ports::assess(evidence)?);
    Ok(Section { question: Question::Switch, findings, details: json!({}) })
}

/// The other checks reach one node of nacre, but clients will reach all of them.
fn health(evidence: &Evidence<'_>) -> Option<Finding> {
    let new = Some(evidence.sides[1]).filter(|it| it.is_nacre())?;
    let finding = |status, text| Finding::new("health", status, text);
    let health = match Encoded::new(&GetVerdictDetails {}).send_to(&new.http) {
        Err(error) if error.status == 404 => {
            return Some(finding(Status::Hidden, "this release of nacre does not report it"));
        }
        Err(error) => Err(error.to_string()),
        Ok(value) => serde_json::from_value(value).map_err(|error| error.to_string()),
    };
    let health =
        health.unwrap_or_else(|reason| ClusterHealth::new(vec![HealthFinding::unreadable(reason)]));

    let summary = match health.verdict {
        Verdict::Yes => finding(Status::Ok, "nacre is healthy"),
        Verdict::Unknown => finding(Status::Missing, "some nodes of nacre could not be checked"),
        Verdict::No => finding(Status::Blocker, "nacre needs attention; see `nacre status`"),
    };
    Some(Finding { items: health.findings.iter().map(ToString::to_string).collect(), ..summary })
}

fn accounts(evidence: &Evidence<'_>, diff: &AccountDiff) -> Vec<Finding> {
    let ([old, new], passwords) = (evidence.sides, &diff.passwords);
    let mut problems = diff.absences();
    problems.extend(diff.password_differences());
    problems.extend(evidence.plan.revoked_accounts());
    problems.extend(passwords.unset.iter().map(|name| {
        format!("user {name}: has no password; pass --password-hashes to the import, or set one")
    }));
    problems.extend(diff.without_role.iter().map(|name| {
        format!("user {name}: an administrator on the old server, without a role on the new one")
    }));

    let mut unverified = passwords.unverified.clone();
    for name in &passwords.administrators {
        match old.http.has_same_password(&new.http, name) {
            Some(true) => {}
            Some(false) => problems.push(format!(
                "user {name}: has another password, and Nacos does not report which clients use \
                 it; run `nacre user password {name}`"
            )),
            None => unverified.push(name.clone()),
        }
    }

    // Without authentication on the new server, no client depends on its account.
    let status = if new.requires_login { Status::Blocker } else { Status::Warning };
    let equal = || Finding::new("accounts", Status::Ok, "users, roles and permissions agree");
    let differing =
        Finding::listing("accounts", status, "these differ; see `nacre import`", problems);
    let mut findings = vec![differing.unwrap_or_else(equal)];

    let text = "these users have one on the new server, which cannot be compared";
    findings.extend(Finding::listing("passwords", Status::Hidden, text, unverified));
    let extra = diff.items[1].difference(&diff.items[0]).map(Item::to_string).collect();
    findings.extend(Finding::listing("accounts", Status::Warning, "only on the new server", extra));
    findings
}

fn bridge(
    evidence: &Evidence<'_>,
    is_running: bool,
    mode: Option<SyncMode>,
) -> Result<Finding, HttpError> {
    if !is_running {
        let path = evidence.directory.0.display();
        let text = format!(
            "none is running with the state directory {path}. Start it, or run this check on its \
             host, as its user and with its --state"
        );
        return Ok(Finding::new("bridge", Status::Blocker, text));
    }

    let health = BridgeHealth::load_current(evidence.directory);
    let Some(health) = health.map_err(|error| HttpError::permanent(error.to_string()))? else {
        let text = "running, but it has finished no comparison in the last 10 s; see its log";
        return Ok(Finding::new("bridge", Status::Missing, text));
    };
    let text = "running, but it fails to copy; see its log";
    if let Some(failing) = Finding::listing("bridge", Status::Blocker, text, health.problems) {
        return Ok(failing);
    }

    let (status, text) = match mode {
        None => (Status::Missing, "running, but its first comparison has not finished"),
        Some(SyncMode::TwoWay) => (Status::Ok, "running in the mode two-way"),
        Some(SyncMode::ToNew) => {
            (Status::Warning, "running in the mode to-new: publish only on Nacos")
        }
        Some(SyncMode::ToOld) => {
            (Status::Warning, "running in the mode to-old: publish only on nacre")
        }
        Some(SyncMode::InstancesOnly) => {
            match share_a_database(evidence.sides[0], evidence.sides[1])? {
                true => (Status::Ok, "running in the mode instances-only, with a shared database"),
                false => {
                    (Status::Blocker, "copies no configs, although the servers share no database")
                }
            }
        }
    };
    Ok(Finding::new("bridge", status, text))
}

/// Checks that each server lists the ephemeral instances of the other's clients.
fn mirrors(evidence: &Evidence<'_>) -> Result<Finding, HttpError> {
    let (mut missing, mut count) = (Vec::new(), 0);
    for (from, to) in [(0, 1), (1, 0)] {
        let mut listed = HashSet::new();
        for service in &evidence.services[to] {
            listed.extend(service.instances.iter().map(|it| (&service.name, it.key())));
        }

        for service in &evidence.services[from] {
            let name = &service.name;
            // The bridge withholds the endpoints of a private MCP server on purpose.
            if evidence.sides[from].scope_mismatch(evidence.sides[to], name)?.is_some() {
                continue;
            }
            for instance in service.instances.iter().filter(|it| it.ephemeral && !is_mirror(it)) {
                count += 1;
                if !listed.contains(&(name, instance.key())) {
                    let item = Item::Instance(name.clone(), instance.key());
                    missing.push(format!("{item}: missing on the {} server", SIDE_NAMES[to]));
                }
            }
        }
    }

    let text = "not mirrored; the bridge takes up to five seconds for a new instance";
    Ok(Finding::listing("instances", Status::Blocker, text, missing).unwrap_or_else(|| {
        Finding::new(
            "instances",
            Status::Ok,
            format!("both servers list all {count} ephemeral ones"),
        )
    }))
}

fn authentication(evidence: &Evidence<'_>) -> Finding {
    let [old, new] = evidence.states.each_ref().map(|it| string(it, &["auth_system_type"]));
    let is_reported = evidence.states[0]["auth_enabled"].is_string();
    let is_same_provider = old.eq_ignore_ascii_case("nacos") || old.eq_ignore_ascii_case(&new);

    let (status, text) = match evidence.sides.map(|side| side.requires_login) {
        [false, false] => (Status::Ok, "the new server requires none"),
        [true, false] => (Status::Warning, "the new server requires none, unlike the old one"),
        [false, true] if is_reported => (
            Status::Blocker,
            "only the new server requires it, so clients may have no credentials; set \
             nacre.auth.observe=true instead of nacos.core.auth.enabled, and enforce no namespace",
        ),
        [false, true] => (
            Status::Hidden,
            "the new server requires it; this Nacos does not report whether it does",
        ),
        [true, true] if !old.is_empty() && !is_same_provider => {
            (Status::Blocker, "the servers have different values of nacos.core.auth.system.type")
        }
        [true, true] => match evidence.plan.accepts_tokens {
            Some(true) if evidence.plan.rejects_administrator_tokens => (
                Status::Hidden,
                "the new server rejects the old tokens of the administrator, and of each user \
                 whose password hash was not imported. Restart applications that log in as one \
                 of them when they switch",
            ),
            Some(true) => (Status::Ok, "the new server accepts the old server's tokens"),
            Some(false) => (
                Status::Blocker,
                "the new server rejects the old server's tokens, so running clients would get \
                 403; set nacos.core.auth.plugin.nacos.token.secret.key to the old server's key. \
                 If it is equal, the password of --user has changed on the new server, which \
                 revokes its tokens; see docs/migration-reference.md#findings",
            ),
            None => (Status::Missing, "the old server's tokens were not tried; pass --user"),
        },
    };
    Finding::new("authentication", status, text)
}
