//! Describes what a rollout watches, how far its stage is, and what it has observed.

use crate::client::Session;
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes::{Change, ChangeClients, ChangeEvent, Finding, RolloutSubject};
use nacre_messages::requests::ListChangeClients;
use nacre_runtime::escape;
use nacre_shards::config::change::finding::abbreviate;

/// The most services or configs that one line names, and the most problems that are listed.
const NAMES_MAX: usize = 10;

pub(super) fn get_clients(
    session: &Session,
    change: &Change,
    with_problems: bool,
) -> Result<ChangeClients, Error> {
    let change = session.change_params(change.id);
    session.client.send(&ListChangeClients { change, problems: with_problems })
}

/// Fetches the clients of a change. A failure is only a warning: the change is not affected.
pub fn fetch_clients(session: &Session, change: &Change) -> ChangeClients {
    get_clients(session, change, true).unwrap_or_else(|error| {
        let text = format!("failed to list the clients: {error}");
        let warnings = vec![Finding { text, ..Finding::default() }];
        ChangeClients { warnings, ..ChangeClients::default() }
    })
}

fn describe_subjects(label: &str, all: &[RolloutSubject], count: usize) -> String {
    let describe =
        |it: &RolloutSubject| format!("{} ({} of {} selected)", it.name, it.selected, it.total);
    let mut names: Vec<_> = all.iter().take(NAMES_MAX).map(describe).collect();

    match count.saturating_sub(names.len()) {
        0 if names.is_empty() => names.push("none".to_owned()),
        0 => {}
        others => names.push(format!("and {others} more")),
    }
    format!("{label}: {}", names.join(", "))
}

/// What the gate watches, and what it cannot see.
pub fn watched_lines(clients: &ChangeClients) -> Vec<String> {
    let ChangeClients { configs, services, service_count, warnings, .. } = clients;
    let configs = configs.iter().map(|all| describe_subjects("watched listeners", all, all.len()));
    let services =
        services.iter().map(|all| describe_subjects("watched instances", all, *service_count));
    let conditions = (1..).zip(&clients.conditions).map(|(number, it)| match &*it.services {
        [] => format!("condition {number} covers no service"),
        names => format!("condition {number} covers: {}", abbreviate(names)),
    });
    let scope = clients.scope.iter().map(|scope| scope.text.clone());
    let warnings = warnings.iter().map(|warning| format!("warning: {}", warning.text));

    let lines = configs.chain(services).chain(conditions).chain(scope).chain(warnings);
    lines.map(|line| escape::one_line(&line).into_owned()).collect()
}

pub fn note_watched(clients: &ChangeClients) {
    watched_lines(clients).iter().for_each(|line| note(line));
}

/// The remaining bake time, and why it is not running. `None` unless the leader has reported it.
pub fn stage_line(clients: &ChangeClients) -> Option<String> {
    let gate = clients.gate.as_ref()?;
    let seconds = gate.remaining_seconds;
    let line = format!("stage: {} min {} s remaining", seconds / 60, seconds % 60);
    Some(match gate.blocker.as_ref().map(|blocker| escape::one_line(&blocker.text)) {
        Some(blocker) if seconds == 0 => format!("waiting: {blocker}"),
        Some(blocker) => format!("{line}; waiting: {blocker}"),
        None => line,
    })
}

fn join_facts(facts: &[Finding]) -> String {
    facts.iter().map(|fact| &*fact.text).collect::<Vec<_>>().join("; ")
}

/// The facts of the stage that an event has ended, or its check with the output. Not escaped.
pub(super) fn evidence_lines(event: &ChangeEvent) -> Vec<String> {
    if let Some(evidence) = &event.evidence {
        return vec![format!("stage {}: {}", evidence.stage, join_facts(&evidence.facts))];
    }

    let mut lines = event.text.lines().filter(|_| event.is_of_check());
    let result = lines.next().map(|line| format!("stage {}: {line}", event.stage));
    result
        .into_iter()
        .chain(lines.map(|line| format!("  | {}", line.replace('\t', "    "))))
        .collect()
}

/// The new problems of the selected clients. Not escaped.
pub(super) fn problem_lines(clients: &ChangeClients) -> Vec<String> {
    let Some(problems) = &clients.problems else { return Vec::new() };

    let mut lines = Vec::new();
    for it in problems.rows.iter().take(NAMES_MAX) {
        let address =
            if it.reported_address.is_empty() { &it.address } else { &it.reported_address };
        let hint = it.matches.first().map(|found| format!(" ({found})")).unwrap_or_default();
        lines.push(format!("new client problem at {address}: {}: {}{hint}", it.kind, it.message));
    }
    if problems.total > lines.len() {
        lines.push("there are more new client problems: see `nacre problems`".to_owned());
    }
    lines
}

/// Everything that the latest rollout of a change has observed, as escaped lines.
pub(super) fn observations(change: &Change) -> String {
    let events = change.events.as_deref().unwrap_or_default();
    let start = events.iter().rposition(|event| event.r#type == "started").unwrap_or(0);
    let results = events[start..].iter().filter(|event| event.r#type != "check-started");
    let mut lines: Vec<_> = results.flat_map(evidence_lines).collect();

    if let Some(clients) = &change.clients {
        let selected = clients.rows.iter().filter(|it| it.selected && !it.names.is_empty());
        let selected =
            Vec::from_iter(selected.map(|it| format!("{} at {}", it.names.join(" and "), it.ip)));
        lines
            .extend((!selected.is_empty()).then(|| format!("selected: {}", abbreviate(&selected))));

        let gate = clients.gate.iter().filter(|gate| !gate.facts.is_empty());
        lines.extend(gate.map(|it| format!("so far: {}", join_facts(&it.facts))));
        lines.extend(problem_lines(clients));
    }
    lines.iter().map(|line| format!("{}\n", escape::one_line(line))).collect()
}
