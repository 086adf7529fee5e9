//! The plan and the outcome of an import, as text and as JSON.

use super::Source;
use crate::client::Session;
use crate::error::{Error, format_list};
use crate::output::note_lines;
use crate::plan::Plan;
use crate::transfer::{Action, Comparison, DIFFS_MAX};
use nacre_runtime::escape;
use serde_json::json;

const MISMATCHES: &str = "warning: these contents differ from their checksum in the column md5, so \
                          they were edited in the database; compare them with the old server";

pub struct Report {
    /// Without its namespaces.
    pub source: Source,
    pub rejections: Vec<String>,
    pub policies: Vec<(String, Action)>,
    target: String,
    is_dry_run: bool,
    namespaces: Vec<String>,
    new_namespaces: Vec<String>,
    new: usize,
    equal: usize,
    target_only: usize,
    differing: Vec<String>,
    diffs: Vec<String>,
}

impl Report {
    pub fn new(session: &Session, source: Source, is_dry_run: bool) -> Self {
        Self {
            source,
            rejections: Vec::new(),
            policies: Vec::new(),
            target: session.client.servers()[0].base_url().to_owned(),
            is_dry_run,
            namespaces: Vec::new(),
            new_namespaces: Vec::new(),
            new: 0,
            equal: 0,
            target_only: 0,
            differing: Vec::new(),
            diffs: Vec::new(),
        }
    }

    pub fn add_namespace(&mut self, id: &str, is_new: bool, comparison: &Comparison) {
        self.namespaces.push(id.to_owned());
        self.new_namespaces.extend(is_new.then(|| id.to_owned()));
        self.target_only += comparison.target_only;

        for (key, action) in &comparison.actions {
            match action {
                Action::Create => self.new += 1,
                Action::Unchanged => self.equal += 1,
                Action::Update | Action::Skip => {
                    self.differing.push(format!("{id} {} {}", key.group, key.data_id));
                }
            }
        }
        for (key, diff) in comparison.diffs.iter().take(DIFFS_MAX - self.diffs.len()) {
            let lines = String::from_iter(diff.lines().map(|line| format!("    {line}\n")));
            self.diffs.push(format!("  config {id} {} {}\n{lines}", key.group, key.data_id));
        }
    }

    pub fn has_conflicts(&self) -> bool {
        let differs = |(_, action): &(_, Action)| matches!(action, Action::Update | Action::Skip);
        !self.differing.is_empty() || self.policies.iter().any(differs)
    }

    pub fn has_omissions(&self) -> bool {
        !self.source.failures.is_empty() || !self.rejections.is_empty()
    }

    fn plan_text(&self) -> String {
        let new_namespaces = match self.new_namespaces.join(", ") {
            names if names.is_empty() => "none".to_owned(),
            names => names,
        };
        let mut text = format!(
            "from the file to {}\nnamespaces: {}, new: {new_namespaces}\n\
             configs: {} new, {} equal, {} differ, {} only on the new server\n",
            self.target,
            self.namespaces.len(),
            self.new,
            self.equal,
            self.differing.len(),
            self.target_only,
        );

        let policies = self.policies.iter().map(|(name, it)| format!("{} {name}", it.name()));
        text += &section("policies", &Vec::from_iter(policies));
        text += &section("different on the new server", &self.differing);
        if !self.diffs.is_empty() {
            text += &format!("diffs, from the new server to the file:\n{}", self.diffs.concat());
        }
        text += &section("failed", &self.source.failures);
        text += &whole_section("the new server will reject", &self.rejections);
        text += &section("cannot be imported", &self.source.skipped);
        text + &whole_section(MISMATCHES, &self.source.mismatches)
    }

    pub fn print_plan(&self, session: &Session) -> Result<(), Error> {
        match session.output.json {
            true => Ok(()),
            false => session.output.print(&json!(null), || self.plan_text()),
        }
    }

    fn outcome_text(&self, plan: &Plan<'_>, error: Option<&Error>) -> String {
        let mut text = plan.describe_changes();
        match error {
            Some(Error::Unmet(reason)) => text += &format!("{reason}\n"),
            Some(_) => {}
            None if self.is_dry_run => text += "nothing was written: this was a dry run\n",
            None if plan.changes.is_empty() => {
                text += &format!("copied: {} configs\n", plan.written.len());
            }
            None => {}
        }

        if error.is_none() && !self.is_dry_run {
            if let count @ 1.. = self.rejections.len() {
                text += &format!("rejected by the new server: {count}; see the plan\n");
            }
            if let count @ 1.. = self.source.mismatches.len() {
                text +=
                    &format!("warning: differ from the dump's own md5: {count}; see the plan\n");
            }
        }
        text
    }

    /// The caller reports the errors of the input and of an unavailable server.
    pub fn print_outcome(
        &self,
        session: &Session,
        plan: &Plan<'_>,
        error: Option<&Error>,
        is_complete: bool,
    ) -> Result<(), Error> {
        let (plan_text, text) = (self.plan_text(), self.outcome_text(plan, error));
        let refusal = error.filter(|it| !matches!(it, Error::Unmet(_))).map(ToString::to_string);
        let value = json!({
            "complete": is_complete,
            "dryRun": self.is_dry_run,
            "plan": {
                "namespaces": self.namespaces,
                "newNamespaces": self.new_namespaces,
                "configs": {
                    "new": self.new, "equal": self.equal, "differing": self.differing.len(),
                },
                "services": { "new": 0, "equal": 0, "differing": 0 },
                "newUsers": 0,
                "hasConflicts": self.has_conflicts(),
                "failures": self.source.failures,
                "rejections": Vec::from_iter(self.rejections.iter().chain(&refusal)),
                "unsupported": self.source.skipped,
                "warnings": [],
            },
            "changes": plan.changes,
            "report": Vec::from_iter(plan_text.lines().chain(text.lines())),
        });
        session.output.print(&value, || text.clone())?;

        let is_returned = matches!(error, Some(Error::Input(_) | Error::Unavailable(_)));
        refusal.filter(|_| !is_returned).inspect(|text| note_lines(text));
        Ok(())
    }
}

fn section(title: &str, lines: &[String]) -> String {
    if lines.is_empty() { String::new() } else { format_list(title, lines) + "\n" }
}

/// For configs of which each needs a look.
fn whole_section(title: &str, lines: &[String]) -> String {
    let title = (!lines.is_empty()).then(|| format!("{title}:\n"));
    title
        .into_iter()
        .chain(lines.iter().map(|it| format!("  {}\n", escape::one_line(it))))
        .collect()
}
