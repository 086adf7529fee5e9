//! The state of a bridge as a log line, as JSON and as Prometheus metrics.

use super::conflicts::Conflict;
use super::instances::RoundReport;
use super::options::{SIDE_NAMES, SyncMode};
use super::stored::PersistentDataReport;
use crate::side::Server;
use serde_json::{Value, json};
use std::fmt::Write;

/// Maximum conflicts, failures and skipped changes listed in the JSON; the counts include all.
const LISTED_MAX: usize = 100;

/// A migration bridge's status: the latest sync reports for ephemeral and for stored data.
pub struct BridgeStatus<'a> {
    pub sides: [&'a Server; 2],
    pub mode: SyncMode,
    pub round: &'a RoundReport,
    pub stored: &'a PersistentDataReport,
    pub lag_ms: u64,
    pub resolve_command: &'a str,
}

impl BridgeStatus<'_> {
    pub fn failures(&self) -> impl Iterator<Item = &String> {
        self.stored.failures.iter().chain(&self.round.failures)
    }

    /// Differences that the bridge does not sync, and that an operator must resolve.
    pub fn differences(&self) -> impl Iterator<Item = &String> {
        self.stored.unsynced.iter().chain(&self.round.unsynced)
    }

    pub fn summary_line(&self) -> String {
        let Self { round, stored, lag_ms, .. } = self;
        if round.is_same_server {
            return "both addresses point to the new server; waiting for the remaining clients"
                .to_owned();
        }
        let side = |at: usize| {
            let health = if round.is_up[at] { "" } else { " UNREACHABLE," };
            let clients = round.connections[at].map_or("?".to_owned(), |count| count.to_string());
            format!("{health} {clients} connections, {} instances", round.instances[at])
        };
        let mut line = format!(
            "old:{}; new:{}; {} services, {} differ; {} configs, {} differ; lag {lag_ms} ms",
            side(0),
            side(1),
            round.services,
            round.changes + round.rejected,
            stored.configs,
            stored.differing,
        );
        for (count, what) in [
            (stored.conflicts.len(), "CONFLICTS"),
            (stored.paused_deletions, "DELETIONS PAUSED"),
            (self.failures().count(), "FAILURES"),
            (stored.skipped.len(), "not copied in this mode"),
            (self.differences().count(), "differ and are not synchronized"),
            (round.held.len(), "held offline"),
            (stored.without_baseline, "not compared yet"),
        ] {
            if count > 0 {
                let _ = write!(line, "; {count} {what}");
            }
        }
        if let Some(error) = &stored.stalled_by {
            let _ = write!(line, "; configs wait: {error}");
        }
        line
    }

    pub fn to_json(&self) -> Value {
        let Self { round, stored, .. } = self;
        let side = |at: usize| {
            json!({
                "address": self.sides[at].http.base_url(),
                "version": self.sides[at].version,
                "answers": round.is_up[at],
                "connections": round.connections[at],
                "instances": round.instances[at],
                "configs_copied_here": stored.copied[at],
                "configs_removed_here": stored.removed[at],
            })
        };
        let conflicts = stored.conflicts.iter().take(LISTED_MAX).map(Conflict::without_diff);
        json!({
            "old": side(0),
            "new": side(1),
            "mode": self.mode,
            "one_server": round.is_same_server,
            "services": round.services,
            "configs": stored.configs,
            "lag_ms": self.lag_ms,
            "instances_differ": round.changes + round.rejected,
            "configs_differ": stored.differing,
            "configs_wait_for": stored.stalled_by,
            "without_baseline": stored.without_baseline,
            "paused_deletions": stored.paused_deletions,
            "conflict_count": stored.conflicts.len(),
            "conflicts": conflicts.collect::<Vec<_>>(),
            "resolve_command": self.resolve_command,
            "failure_count": self.failures().count(),
            "failures": self.failures().take(LISTED_MAX).collect::<Vec<_>>(),
            "unsynced_count": self.differences().count(),
            "unsynced": self.differences().take(LISTED_MAX).collect::<Vec<_>>(),
            "held_count": round.held.len(),
            "held": round.held.iter().take(LISTED_MAX).collect::<Vec<_>>(),
            "not_compared": super::NOT_COMPARED,
            "skipped_count": stored.skipped.len(),
            "skipped": stored.skipped.iter().take(LISTED_MAX).collect::<Vec<_>>(),
        })
    }

    /// Renders the status in Prometheus' text format, for node_exporter's textfile collector.
    pub fn to_metrics(&self) -> String {
        let Self { round, stored, .. } = self;
        let mut text = String::new();
        let head = |text: &mut String, name: &str, help: &str| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let _ = writeln!(text, "# HELP nacre_bridge_{name} {help}.");
            let _ = writeln!(text, "# TYPE nacre_bridge_{name} {kind}");
        };
        for (name, help, value) in [
            ("conflicts", "Conflicts awaiting resolution", stored.conflicts.len()),
            ("paused_deletions", "Deletions awaiting confirmation", stored.paused_deletions),
            ("failures", "Items and namespaces that fail to sync", self.failures().count()),
            ("differing", "Configs and persistent instances that differ", stored.differing),
            ("unsynced", "Differences that are not synchronized", self.differences().count()),
            ("held", "Instances that are held offline on the new server", round.held.len()),
            ("stalled", "1 while configs are not compared", stored.stalled_by.is_some().into()),
        ] {
            head(&mut text, name, help);
            let _ = writeln!(text, "nacre_bridge_{name} {value}");
        }
        for (name, help, values) in [
            ("up", "1 if the server is reachable", round.is_up.map(u64::from)),
            (
                "instances",
                "Ephemeral instances, excluding mirrored ones",
                round.instances.map(|it| it as u64),
            ),
            ("copies_total", "Configs and persistent instances written", stored.copied),
            ("deletions_total", "Configs and persistent instances deleted", stored.removed),
        ] {
            head(&mut text, name, help);
            for (server, value) in SIDE_NAMES.iter().zip(values) {
                let _ = writeln!(text, "nacre_bridge_{name}{{server=\"{server}\"}} {value}");
            }
        }
        text
    }
}
