//! The team's own test of a rollout. A *runner*, such as the command line, runs it once in each
//! stage and reports the result. The server never knows the command.

use super::Change;
use crate::codec::fields::{encoded, named};

named! {
    pub enum CheckAction {
        /// Makes the check mandatory before the rollout starts.
        Require = (1, "require"),
        /// Makes the caller the runner, in place of any other.
        Attach = (2, "attach"),
        Heartbeat = (3, "heartbeat"),
        Start = (4, "start"),
        Pass = (5, "pass"),
        Fail = (6, "fail"),
    }
}

encoded! {
    pub struct CheckReport {
        pub action: CheckAction,
        /// A random number by which the runner identifies itself. Never 0.
        pub runner: u64,
        /// The stage of a start or a result.
        pub stage: u32,
    }
}

encoded! {
    /// The replicated state of a change that needs a check.
    #[derive(Default)]
    pub struct CheckState {
        /// 0 if no runner has attached since the rollout started.
        pub runner: u64,
        /// Counts the reports, so that the leader needs no other node's clock.
        pub reports: u64,
        /// Counts the starts.
        pub runs: u64,
        /// The last stage in which `runner` has started the check, or 0.
        pub started_stage: u32,
        /// The last stage in which the check has passed, or 0.
        pub passed_stage: u32,
    }
}

impl Change {
    /// Whether the current stage needs a check that has not passed yet.
    pub fn awaits_check(&self) -> bool {
        self.extras.check.as_ref().is_some_and(|it| it.passed_stage != self.progress.stage)
    }
}
