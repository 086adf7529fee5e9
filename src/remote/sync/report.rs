//! Prints the results of `config pull` and `config apply`.

use super::plan::{Action, Owner, UNMANAGED};
use super::workspace::Item;
use crate::error::{Error, format_list};
use crate::output::{Output, note, pluralize};
use serde_json::{Value, json};

pub struct SyncReport {
    output: Output,
    dry_run: bool,
    changes: Vec<Value>,
    unchanged: usize,
    /// The first error from printing. It is reported at the end, so that the sync continues.
    error: Option<Error>,
}

pub fn change_json(item: &Item) -> Value {
    json!({
        "group": item.key.group,
        "dataId": item.key.data_id,
        "action": item.action.name(),
        "reason": item.action.reason(),
    })
}

pub fn describe_conflict(item: &Item) -> String {
    let reason = item.action.reason().unwrap_or_default();
    match &item.versions.owner {
        _ if let Some(repeat) = item.repeat => {
            format!("{}: {reason} (change {})", item.key, repeat.change)
        }
        Owner::Other(source) => format!("{}: {reason} (last applied by source {source})", item.key),
        _ => format!("{}: {reason}", item.key),
    }
}

impl SyncReport {
    /// Starts a report. Fails with a list of all conflicts, if there are any.
    pub fn start(
        output: Output,
        items: &[Item],
        dry_run: bool,
        remedy: &str,
    ) -> Result<Self, Error> {
        let files = items.iter().filter(|item| item.content.is_some());
        let unchanged = files.filter(|item| item.action == Action::Unchanged).count();
        let mut report = Self { output, dry_run, changes: Vec::new(), unchanged, error: None };
        let conflicts = items.iter().filter(|item| item.action.is_conflict());
        let lines: Vec<_> = conflicts.clone().map(describe_conflict).collect();
        if lines.is_empty() {
            let kept = items.iter().filter(|item| matches!(item.action, Action::Keep(_)));
            // A shared namespace may have thousands of unmanaged configs, so only JSON lists them.
            let (unmanaged, kept): (Vec<_>, Vec<_>) =
                kept.partition(|item| item.action == Action::Keep(UNMANAGED) && !output.json);
            if !unmanaged.is_empty() {
                note(&format!("keeping {} {UNMANAGED}", pluralize(unmanaged.len(), "config")));
            }
            kept.into_iter().for_each(|item| report.add(item));
            return Ok(report);
        }
        report.changes = conflicts.map(change_json).collect();
        let text = format!("{}\n{remedy}", format_list("conflicts; nothing was changed", &lines));
        report.summarize(Err(Error::Conflict(text)), &[]).map(|()| report)
    }

    /// Records an item. Text is printed immediately, so that an interrupted run shows its progress.
    pub fn add(&mut self, item: &Item) {
        self.changes.push(change_json(item));
        if !self.output.json && self.error.is_none() {
            let reason = item.action.reason().map(|it| format!(" ({it})")).unwrap_or_default();
            let line = || format!("{} {}{reason}\n", item.action.name(), item.key);
            self.error = self.output.print(&Value::Null, line).err();
        }
    }

    pub fn add_writes(&mut self, items: &[Item]) {
        items.iter().filter(|item| item.action.is_write()).for_each(|item| self.add(item));
    }

    pub fn summarize(
        &mut self,
        result: Result<(), Error>,
        pending: &[String],
    ) -> Result<(), Error> {
        let Self { changes, unchanged, dry_run, .. } = &*self;
        let json = json!({
            "changes": changes,
            "unchanged": unchanged,
            "dryRun": dry_run,
            "pending": pending,
            "error": result.as_ref().err().map(ToString::to_string),
        });
        let printed = self.output.print(&json, || {
            let [created, updated, deleted] = ["create", "update", "delete"]
                .map(|action| changes.iter().filter(|change| change["action"] == action).count());
            let suffix = if *dry_run { " (dry run)" } else { "" };
            format!("{created} created, {updated} updated, {deleted} deleted, {unchanged} unchanged{suffix}\n")
        });
        result.and(self.error.take().map_or(printed, Err))
    }
}
