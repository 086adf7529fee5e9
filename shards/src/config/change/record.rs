//! The part of a gate's memory that is replicated, so that a new leader continues with it.

use crate::codec::fields::encoded;

encoded! {
    /// The size of a group of applications, which reveals the losses during an election.
    pub struct Baseline {
        /// The group's [`Subject::id`](super::observation::Subject::id).
        pub subject: u64,
        /// The number of selected applications, including the lost ones.
        pub selected: u32,
        /// The number of applications when the rollout began.
        pub total: u32,
        /// The healthy instances in the leader's list when no selected one was missing.
        pub listed: u32,
    }
}

encoded! {
    /// The failures in a group of applications since the rollout began.
    #[derive(Default)]
    pub struct Failures {
        pub subject: u64,
        pub selected: u32,
        /// The failures of the unselected applications, scaled to the number of selected ones.
        pub control_thousandths: u64,
    }
}

encoded! {
    /// A service for which a metric condition has had data.
    pub struct Coverage {
        /// The index in the plan's conditions.
        pub condition: u32,
        pub subject: u64,
        /// Whether the condition was violated before any client had the new content.
        pub was_violated: bool,
    }
}

encoded! {
    #[derive(Default)]
    pub struct GateRecord {
        /// The selected applications that have failed. Only this field outlasts the rollout.
        pub failed_applications: u32,
        pub failures: Vec<Failures>,
        pub coverage: Vec<Coverage>,
    }
}
