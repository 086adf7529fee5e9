//! Is it safe to stop Nacos? No member may have a client, and nacre must have all the data.

use super::Evidence;
use super::clients::{Client, Survey};
use super::report::{Finding, Question, Section, Status};
use crate::bridge::is_mirror;
use crate::http::HttpError;
use crate::item::Item;
use crate::services::{Instance, Service};
use crate::users::AccountDiff;
use nacre_runtime::escape;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Clients that the JSON lists; `client_count` includes all.
const JSON_CLIENTS_MAX: usize = 10_000;

pub fn assess(evidence: &Evidence<'_>) -> Result<Section, HttpError> {
    let survey = Survey::new(evidence)?;
    let members = evidence.members.reachable.len();
    let lines = survey.clients.iter().map(|(client, members)| client_line(client, members));

    let mut findings = Vec::new();
    let text = format!("still on the old cluster: {}", survey.clients.len());
    findings.extend(Finding::listing("clients", Status::Blocker, &text, lines.collect()));
    let text = "some could not be counted; every member must be reachable from this host";
    findings.extend(Finding::listing("clients", Status::Missing, text, survey.failures.clone()));
    if findings.is_empty() {
        let text = format!("none found; members asked: {members}");
        findings.push(Finding::new("clients", Status::Ok, text));
    }

    let own = instance_lines(&evidence.services[0], |it| it.ephemeral && !is_mirror(it));
    let text = "clients have registered these on the old cluster";
    findings.extend(Finding::listing("instances", Status::Blocker, text, own));
    let held = instance_lines(&evidence.services[1], |it| it.hold.is_some() && !it.enabled);
    let text = "the bridge holds these offline, and needs the old server to release them";
    findings.extend(Finding::listing("holds", Status::Blocker, text, held));

    findings.push(evidence.data(true));
    findings.extend(evidence.unreadable());
    findings.extend(evidence.plan.accounts.iter().flat_map(|diff| accounts(evidence, diff)));
    let text = "the old server does not list HTTP callers that only poll, or that listen only to \
                missing configs; see its access log";
    findings.push(Finding::new("pollers", Status::Hidden, text));
    Ok(Section { question: Question::Stop, findings, details: details(evidence, &survey) })
}

/// Reports the accounts that would be lost with the old server; the bridge copies none.
fn accounts(evidence: &Evidence<'_>, diff: &AccountDiff) -> Vec<Finding> {
    let mut outdated = diff.absences();
    outdated.extend(evidence.plan.revoked_accounts());
    let status = if evidence.sides[1].requires_login { Status::Blocker } else { Status::Warning };
    let text = "these changes have not reached the new server; run `nacre import`";
    let outdated = Finding::listing("accounts", status, text, outdated);

    // After the switch, a password may have been changed on the new server on purpose.
    let text = "only the new server's versions remain";
    let differing =
        Finding::listing("passwords", Status::Warning, text, diff.password_differences());
    outdated.into_iter().chain(differing).collect()
}

fn instance_lines(services: &[Service], is_listed: impl Fn(&Instance) -> bool) -> Vec<String> {
    let mut lines = Vec::new();
    for service in services {
        let listed = service.instances.iter().filter(|instance| is_listed(instance));
        lines.extend(listed.map(|it| Item::Instance(service.name.clone(), it.key()).to_string()));
    }
    lines
}

fn client_line(client: &Client, members: &BTreeSet<String>) -> String {
    let Client { address, protocol, module, .. } = client;
    let application = client.application.as_deref().unwrap_or("unknown application");

    let mut line = format!("{application} at {address}: {module} over {protocol}");
    line.extend(client.version.iter().map(|version| format!(", {version}")));
    line.extend(members.iter().map(|member| format!(", on {member}")));
    escape::one_line(&line).into_owned()
}

fn details(evidence: &Evidence<'_>, survey: &Survey) -> Value {
    let client_json = |(client, members): (&Client, &BTreeSet<String>)| {
        let mut row = json!(client);
        row["members"] = json!(members);
        row
    };
    let clients: Vec<_> = survey.clients.iter().take(JSON_CLIENTS_MAX).map(client_json).collect();

    let reachable = evidence.members.reachable.iter();
    let reachable = reachable.map(|it| (&it.address, it.connections.as_ref().map(Vec::len)));
    let all = reachable.chain(evidence.members.unreachable.iter().map(|address| (address, None)));
    let members: Vec<_> =
        all.map(|(address, count)| json!({ "address": address, "connections": count })).collect();

    let count = survey.failures.is_empty().then_some(survey.clients.len());
    json!({ "client_count": count, "clients": clients, "members": members })
}
