//! Staged rollouts: the leader surveys the clients on all nodes, and proposes the step that the
//! [`gate`] selects.

pub mod conditions;
pub mod controller;
pub mod gate;
pub mod local_survey;
pub mod messages;
pub mod problems;
pub mod survey;
