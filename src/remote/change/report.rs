//! Describes what a rollout watches, and how far its stage is.

use super::PATH;
use crate::client::Session;
use crate::output::note;
use nacre_messages::changes::{Change, ChangeClients, Finding, RolloutSubject};
use nacre_runtime::escape;
use nacre_shards::config::change::finding::abbreviate;

/// The most services or configs that one line names.
const NAMES_MAX: usize = 10;

/// Fetches the clients of a change. A failure is only a warning: the change is not affected.
pub fn fetch_clients(session: &Session, change: &Change) -> ChangeClients {
    let pairs = [("namespaceId", &*session.namespace), ("id", &change.id.to_string())];
    session.client.get(&format!("{PATH}/clients"), &pairs).unwrap_or_else(|error| {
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
    let warnings = warnings.iter().map(|warning| format!("warning: {}", warning.text));

    let lines = configs.chain(services).chain(conditions).chain(warnings);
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
