//! `--check`: runs the team's test in each stage of a rollout, and reports its result.
//!
//! The first run is early, so that a bad change fails soon. A slow application may then still use
//! its old values, so only a run that has started after the bake time can pass the stage.

mod instances;
mod process;
mod text;

use super::args::CheckArgs;
use super::get_change;
use crate::client::Session;
use crate::error::Error;
use crate::output::note;
use nacre_messages::changes::{Change, CheckRequest, CheckResponse};
use nacre_messages::requests::ReportCheck;
use nacre_runtime::clock::Epoch;
use nacre_shards::config::change::check::CheckAction;
use process::{CheckProcess, Outcome};
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

/// The progress of the check in one stage.
enum Phase {
    /// The applications do not have the content yet.
    Waiting,
    /// They have had it since this time, and may still be applying it.
    Delayed(Epoch),
    Running(CheckProcess),
    /// The server does not have the result yet.
    Finished(Outcome),
    /// An early run has passed, and the bake time is not over.
    Baking,
    Reported,
}

pub struct Runner<'a> {
    session: &'a Session,
    args: &'a CheckArgs,
    command: &'a str,
    id: u64,
    change_id: u64,
    digest: String,
    is_attached: bool,
    stage: u32,
    phase: Phase,
    /// Whether the current run has started after the bake time.
    is_final: bool,
    /// The addresses that earlier stages have tested.
    earlier: HashSet<String>,
}

fn new_runner_id() -> u64 {
    RandomState::new().hash_one(std::process::id()) | 1
}

impl<'a> Runner<'a> {
    /// `None` without `--check`.
    pub fn new(session: &'a Session, change: &Change, args: &'a CheckArgs) -> Option<Self> {
        Some(Self {
            session,
            args,
            command: args.check.as_deref()?,
            id: new_runner_id(),
            change_id: change.id,
            digest: change.digest.clone(),
            is_attached: false,
            stage: 0,
            phase: Phase::Waiting,
            is_final: false,
            earlier: HashSet::new(),
        })
    }

    /// Makes the check mandatory, so that no stage of the rollout can end without it.
    pub fn require(&self) -> Result<(), Error> {
        self.send(CheckAction::Require).map(drop)
    }

    /// Whether the rollout is waiting for this process.
    pub fn is_busy(&self) -> bool {
        matches!(self.phase, Phase::Delayed(_) | Phase::Running(_))
    }

    /// Whether the next [`Self::advance`] reports a result.
    pub fn has_result(&mut self) -> bool {
        if let Phase::Running(process) = &mut self.phase
            && let Some(outcome) = process.try_finish()
        {
            self.phase = Phase::Finished(outcome);
        }
        matches!(self.phase, Phase::Finished(_))
    }

    /// Sends a heartbeat, takes the next step, and returns the change. Fails with a conflict if
    /// another command has taken over. It can be called again after [`Error::Unavailable`].
    pub fn advance(&mut self) -> Result<Change, Error> {
        let action = if self.is_attached { CheckAction::Heartbeat } else { CheckAction::Attach };
        let change = match self.send(action) {
            Err(conflict @ Error::Conflict(_)) => return self.explain_conflict(conflict),
            result => result?.change,
        };
        self.is_attached = true;

        if change.stage != self.stage {
            if matches!(self.phase, Phase::Running(_)) {
                note(&format!("stopping the check, because stage {} has ended", self.stage));
            }
            self.stage = change.stage;
            self.phase = Phase::Waiting;
        }

        match self.take_step(&change) {
            // The next heartbeat tells what has changed.
            Ok(None) | Err(Error::Conflict(_)) => Ok(change),
            Ok(Some(change)) => Ok(change),
            Err(error) => Err(error),
        }
    }

    /// Returns the change if its rollout has ended.
    fn explain_conflict(&self, conflict: Error) -> Result<Change, Error> {
        let change = get_change(self.session, self.change_id)?;
        if change.has_rollout() || change.is_draft() { Err(conflict) } else { Ok(change) }
    }

    fn take_step(&mut self, change: &Change) -> Result<Option<Change>, Error> {
        let is_idle = matches!(self.phase, Phase::Waiting | Phase::Delayed(_) | Phase::Baking);
        let due = if is_idle { self.remaining_seconds_if_due(change)? } else { None };

        match &self.phase {
            Phase::Waiting | Phase::Delayed(_) if due.is_none() => self.phase = Phase::Waiting,
            Phase::Waiting => self.phase = Phase::Delayed(Epoch::now()),
            Phase::Delayed(since) if since.elapsed_ms() / 1_000 >= self.args.check_delay.into() => {
                return self.start(due == Some(0)).map(Some);
            }
            Phase::Baking if due == Some(0) => return self.start(true).map(Some),
            Phase::Finished(Outcome { failure: None, .. }) if !self.is_final => {
                note("the check has passed, and runs again at the end of the bake time");

                // Attaching as another runner ends the run without a result.
                (self.id, self.is_attached) = (new_runner_id(), false);
                self.phase = Phase::Baking;
            }
            Phase::Finished(Outcome { failure, .. }) => {
                let action = if failure.is_some() { CheckAction::Fail } else { CheckAction::Pass };
                let response = self.send(action)?;
                self.phase = Phase::Reported;
                return Ok(Some(response.change));
            }
            Phase::Delayed(_) | Phase::Running(_) | Phase::Baking | Phase::Reported => {}
        }
        Ok(None)
    }

    /// The rest of the bake time; `None` unless the selected applications have the content.
    fn remaining_seconds_if_due(&self, change: &Change) -> Result<Option<u64>, Error> {
        let clients = super::report::get_clients(self.session, change, false)?;
        Ok(clients.gate.filter(|gate| gate.check_due).map(|gate| gate.remaining_seconds))
    }

    fn start(&mut self, is_final: bool) -> Result<Change, Error> {
        self.is_final = is_final;
        let CheckResponse { change, mut targets } = self.send(CheckAction::Start)?;

        // A script that tests only the first application should get another one in each stage.
        targets.sort_by_key(|target| self.earlier.contains(&target.ip));
        if is_final {
            self.earlier.extend(targets.iter().map(|target| target.ip.clone()));
        }

        let started = text::variables(&change, &targets)
            .ok_or_else(|| std::io::Error::other("no selected application has a valid address"))
            .and_then(|all| instances::require(self.command, &targets).map(|()| all))
            .and_then(|all| CheckProcess::start(self.command, all, self.args.check_timeout));
        self.phase = match started {
            Ok(process) => Phase::Running(process),
            Err(error) => Phase::Finished(Outcome::from_failure(format!("not started: {error}"))),
        };
        Ok(change)
    }

    fn send(&self, action: CheckAction) -> Result<CheckResponse, Error> {
        let mut request = CheckRequest {
            action: action.name().to_owned(),
            digest: self.digest.clone(),
            runner: self.id,
            stage: self.stage,
            name: text::name(self.command).to_owned(),
            ..CheckRequest::default()
        };
        if let (CheckAction::Pass | CheckAction::Fail, Phase::Finished(it)) = (action, &self.phase)
        {
            request.failure = it.failure.clone().unwrap_or_default();
            request.output = text::output_tail(&it.output);
        }

        let change = self.session.change_params(self.change_id);
        self.session.client.send_with_body(&ReportCheck { change }, &request)
    }
}
