//! Follows a rollout to its end: reports its events and evidence, and runs its check.

use super::args::CheckArgs;
use super::check::Runner;
use super::{get_change, report, status_text};
use crate::client::Session;
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes::{Change, ChangeEvent};
use nacre_runtime::clock::Epoch;
use nacre_runtime::escape;
use std::collections::HashSet;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A runner polls less often, because each heartbeat is a write.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The time between two requests for the client problems.
const PROBLEMS_INTERVAL_MS: u64 = 10_000;

/// With `wait_seconds` or a check, waits until a published change completes, and fails if it ends
/// in another way. The timeout is in addition to the bake times and the checks.
pub fn follow(
    session: &Session,
    change: &mut Change,
    wait_seconds: Option<u64>,
    check: &CheckArgs,
) -> Result<(), Error> {
    let id = change.id;
    let runner = Runner::new(session, change, check);
    let resume = session.command(&format!("change resume {id} --check COMMAND"));
    match (&change.plan, &runner) {
        (None, Some(_)) => note(&format!("warning: change {id} has no stages, so no check ran")),
        (Some(plan), None) if plan.check && change.has_rollout() => {
            note(&format!(
                "change {id} needs a check; unless a command is running it, use `{resume}`"
            ));
        }
        (Some(_), Some(_)) => {
            note(&format!("keep this command running; if it is interrupted, use `{resume}`"));
        }
        _ => {}
    }

    if wait_seconds.is_none() && runner.is_none() {
        return Ok(());
    }
    wait_for_end(session, change, wait_seconds, runner)
}

fn wait_for_end(
    session: &Session,
    change: &mut Change,
    wait_seconds: Option<u64>,
    mut runner: Option<Runner<'_>>,
) -> Result<(), Error> {
    let bake_seconds: u64 = change.stages().iter().map(|it| u64::from(it.bake_seconds)).sum();
    let mut waited_ms = 0;
    let mut reporter = Reporter::new(session, change);
    let mut progress = describe(change);

    // A lagging node may still report the change as a draft.
    while change.state != "completed" {
        if matches!(&*change.state, "rolled-back" | "rejected" | "withdrawn") {
            reporter.losses.iter().for_each(|text| note(&format!("before the rollback, {text}")));
            return Err(Error::RolledBack(progress));
        }
        if wait_seconds.is_some_and(|seconds| waited_ms / 1_000 >= bake_seconds + seconds) {
            let future =
                if runner.is_some() { "will pause without its check" } else { "continues" };
            return Err(Error::Undelivered(format!("timed out; the rollout {future}: {progress}")));
        }

        let clock = Epoch::now();
        reporter.note_progress(&progress);
        std::thread::sleep(if runner.is_some() { HEARTBEAT_INTERVAL } else { POLL_INTERVAL });

        // After a rollback, nobody is selected any more.
        reporter.note_clients(change, runner.as_mut().is_some_and(Runner::has_result));
        progress =
            match runner.as_mut().map_or_else(|| get_change(session, change.id), Runner::advance) {
                Err(Error::Unavailable(reason)) => reason,
                result => {
                    *change = result?;
                    reporter.note_events(change);
                    describe(change)
                }
            };

        if !runner.as_ref().is_some_and(Runner::is_busy) {
            waited_ms += clock.elapsed_ms();
        }
    }
    Ok(())
}

fn describe(change: &Change) -> String {
    let event = change.events.iter().flatten().rfind(|event| !event.is_of_check());
    let details = event.map_or("", |event| &event.text);

    let text = format!("change {}: {}: {details}", change.id, status_text(change));
    escape::one_line(text.trim_end_matches([':', ' '])).into_owned()
}

/// Prints each piece of news once.
struct Reporter<'a> {
    session: &'a Session,
    progress: String,
    stage: u32,
    /// The times and types of the known events.
    events: HashSet<(u64, String)>,
    problems: HashSet<String>,
    clients_fetched: Epoch,
    /// Names the selected applications that were down at that time.
    losses: Option<String>,
}

fn event_key(event: &ChangeEvent) -> (u64, String) {
    (event.time, event.r#type.clone())
}

impl<'a> Reporter<'a> {
    fn new(session: &'a Session, change: &Change) -> Self {
        Self {
            session,
            progress: String::new(),
            stage: 0,
            events: change.events.iter().flatten().map(event_key).collect(),
            problems: HashSet::new(),
            clients_fetched: Epoch::now(),
            losses: None,
        }
    }

    fn note_progress(&mut self, progress: &str) {
        if progress != self.progress {
            note(progress);
            progress.clone_into(&mut self.progress);
        }
    }

    fn note_events(&mut self, change: &Change) {
        for event in change.events.iter().flatten() {
            if self.events.insert(event_key(event)) {
                report::evidence_lines(event).iter().for_each(|line| note(line));
            }
        }
    }

    fn note_clients(&mut self, change: &Change, is_forced: bool) {
        let is_new_stage = std::mem::replace(&mut self.stage, change.stage) != change.stage;
        let shortest = change.stages().iter().map(|it| u64::from(it.bake_seconds)).min();
        let interval_ms = PROBLEMS_INTERVAL_MS.min(shortest.unwrap_or(0) * 1_000 / 2);
        if !is_new_stage && !is_forced && self.clients_fetched.elapsed_ms() < interval_ms {
            return;
        }

        let clients = report::fetch_clients(self.session, change);
        self.clients_fetched = Epoch::now();

        let blocker = clients.gate.as_ref().and_then(|gate| gate.blocker.as_ref());
        let loss = blocker.filter(|it| matches!(&*it.code, "instances-lost" | "listeners-lost"));
        self.losses = loss.map(|it| it.text.clone());

        let unreached =
            clients.warnings.iter().find(|it| is_new_stage && it.code == "not-selected");
        unreached.inspect(|it| note(&format!("stage {}: {}", change.stage, it.text)));
        for line in report::problem_lines(&clients) {
            if self.problems.insert(line.clone()) {
                note(&line);
            }
        }
    }
}
