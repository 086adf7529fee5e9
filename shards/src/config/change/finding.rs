//! What the gate of a rollout reports, in a form that the console can translate.

use super::Reason;
use crate::codec::fields::{encoded, named};
use std::fmt;

/// The most names that one argument of a finding lists.
const NAMES_MAX: usize = 5;

const JOB_ADVICE: &str = "; to leave out clients that exit by design, such as scheduled jobs, let \
    them read the config without listening, or serve them a gray release";

named! {
    pub enum FindingCode {
        Selected = (1, "selected"),
        NoResponse = (2, "no-response"),
        ListsIncomplete = (3, "lists-incomplete"),
        InstancesLost = (4, "instances-lost"),
        ListenersLost = (5, "listeners-lost"),
        NoListeners = (6, "no-listeners"),
        NotDelivered = (7, "not-delivered"),
        ServiceUnmatched = (8, "service-unmatched"),
        NotSelected = (9, "not-selected"),
        ConfigUnused = (10, "config-unused"),
        SharedAddress = (11, "shared-address"),
        WithoutInstances = (12, "without-instances"),
        ConditionViolated = (13, "condition-violated"),
        NoMetrics = (14, "no-metrics"),
        TooManyServices = (15, "too-many-services"),
        Restored = (16, "restored"),
        UpgradePending = (17, "upgrade-pending"),
        Restarting = (18, "restarting"),
        Failures = (19, "failures"),
        NotCovered = (20, "not-covered"),
        RangeTooLong = (21, "range-too-long"),
        AlreadyViolated = (22, "already-violated"),
        MostStopped = (23, "most-stopped"),
        NoRunner = (24, "no-runner"),
        CheckRequired = (25, "check-required"),
        CheckPending = (26, "check-pending"),
        CheckStarted = (27, "check-started"),
        CheckPassed = (28, "check-passed"),
        CheckFailed = (29, "check-failed"),
        Received = (30, "received"),
        Started = (31, "started"),
        NoneStarted = (32, "none-started"),
        ConditionHeld = (33, "condition-held"),
        ConditionUnconfirmed = (34, "condition-unconfirmed"),
        WatchedOnlyCrashes = (35, "watched-only-crashes"),
        WatchesOnlyCrashes = (36, "watches-only-crashes"),
    }
}

impl FindingCode {
    /// The English text. Each `{}` takes the next argument.
    fn template(self) -> &'static str {
        match self {
            Self::Selected => "{} of {} clients are selected",
            Self::NoResponse => "no response from {}",
            Self::ListsIncomplete => "the leader's instance lists are incomplete",
            Self::InstancesLost => "selected instances of {} are unhealthy or gone: {}",
            Self::ListenersLost => "selected clients have stopped listening to {}: {}",
            Self::NoListeners => "no selected client listens to the configs",
            Self::NotDelivered => "{} of {} selected clients of {} have the new content",
            Self::ServiceUnmatched => "no client that listens has a healthy instance of {}",
            Self::NotSelected => "no selected client uses {}",
            Self::ConfigUnused => "no client listens to {}, so no stage tests it",
            Self::SharedAddress => {
                "{} clients cannot be told apart, because they share the address {}"
            }
            Self::WithoutInstances => {
                "{} of {} clients have no watched instance, so only their connections are watched"
            }
            Self::ConditionViolated => "the condition {} is violated: the value is {}",
            Self::NoMetrics => "no data for the condition {}: {}",
            Self::TooManyServices => {
                "the clients have more than {} services: name those to watch in the plan"
            }
            Self::Restored => "the cluster was restored or recovered: resume or roll back",
            Self::UpgradePending => "rollouts need cluster version {}: finish the upgrade",
            Self::Restarting => "there was no undisturbed bake time for {}",
            Self::Failures => "selected applications of {} have failed {} times: {}",
            Self::NotCovered => "the condition {} has no data for {}",
            Self::RangeTooLong => "the condition {} has a range of {} s, but a stage lasts {} s",
            Self::AlreadyViolated => "the condition {} is already violated for {}",
            Self::MostStopped => {
                "{} of {} applications of {} have stopped: advance if that was a scale-down, or \
                 else roll back"
            }
            Self::NoRunner => {
                "no command is running the check: use `nacre change resume {} --check COMMAND`"
            }
            Self::CheckRequired => "a check must pass in each stage",
            Self::CheckPending => "the check has no result",
            Self::CheckStarted => "the check {} started; clients to test: {}",
            Self::CheckPassed => "the check {} passed",
            Self::CheckFailed => "the check {} failed: {}",
            Self::Received => {
                "{} of {} applications received the content, and {} stayed registered"
            }
            Self::Started => "{} started with it",
            Self::NoneStarted => "none was seen to start with it",
            Self::ConditionHeld => "condition {} held for {}",
            Self::ConditionUnconfirmed => "condition {} was not seen to hold",
            Self::WatchedOnlyCrashes => "only crashes were watched",
            Self::WatchesOnlyCrashes => {
                "only crashes are watched: to detect errors, add a check (--check) or a condition"
            }
        }
    }

    /// The reason of the event, if this finding pauses a rollout.
    pub fn pause_reason(self) -> Reason {
        match self {
            Self::NoResponse | Self::ListsIncomplete | Self::UpgradePending => {
                Reason::NodeUnreachable
            }
            Self::InstancesLost | Self::ListenersLost | Self::Failures | Self::MostStopped => {
                Reason::InstancesLost
            }
            Self::NoListeners | Self::ConfigUnused => Reason::NoListeners,
            Self::NotDelivered => Reason::NotDelivered,
            Self::Selected
            | Self::ServiceUnmatched
            | Self::NotSelected
            | Self::WithoutInstances
            | Self::Restarting
            | Self::Received
            | Self::Started
            | Self::NoneStarted
            | Self::ConditionHeld
            | Self::ConditionUnconfirmed
            | Self::WatchedOnlyCrashes
            | Self::WatchesOnlyCrashes
            | Self::TooManyServices => Reason::NoEvidence,
            Self::SharedAddress => Reason::SharedAddress,
            Self::ConditionViolated | Self::AlreadyViolated => Reason::ConditionViolated,
            Self::NoMetrics | Self::NotCovered | Self::RangeTooLong => Reason::NoMetrics,
            Self::Restored => Reason::Restored,
            Self::NoRunner
            | Self::CheckRequired
            | Self::CheckPending
            | Self::CheckStarted
            | Self::CheckPassed
            | Self::CheckFailed => Reason::NoCheck,
        }
    }
}

encoded! {
    pub struct Finding {
        pub code: FindingCode,
        pub arguments: Vec<String>,
    }
}

impl Finding {
    pub fn new(code: FindingCode, arguments: &[&dyn fmt::Display]) -> Self {
        debug_assert_eq!(code.template().matches("{}").count(), arguments.len());
        Self { code, arguments: arguments.iter().map(ToString::to_string).collect() }
    }

    /// Appends a remark to the text. It is stored as one more argument, which every release prints.
    pub fn with_remark(mut self, remark: &str) -> Self {
        self.arguments.push(remark.to_owned());
        self
    }

    /// Says how to leave out clients without an instance, whose exits look like crashes.
    pub fn with_job_advice(self) -> Self {
        self.with_remark(JOB_ADVICE)
    }

    /// A finding whose only argument is a list of names, or `None` if there are no names.
    pub fn for_names<T: AsRef<str>>(
        code: FindingCode,
        names: impl IntoIterator<Item = T>,
    ) -> Option<Self> {
        let list = abbreviate(names);
        (!list.is_empty()).then(|| Self::new(code, &[&list]))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut arguments = self.arguments.iter();
        for part in self.code.template().split("{}") {
            formatter.write_str(part)?;
            formatter.write_str(arguments.next().map_or("", String::as_str))?;
        }
        Ok(())
    }
}

/// Joins the first names, and appends the number of the others, as in `a, b, +7`.
pub fn abbreviate<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    let mut names = names.into_iter();
    let first = names.by_ref().take(NAMES_MAX);
    let mut parts: Vec<_> = first.map(|name| name.as_ref().to_owned()).collect();

    if let others @ 1.. = names.count() {
        parts.push(format!("+{others}"));
    }
    parts.join(", ")
}
