//! The result of applying a command.

use crate::auth::Denial;
use crate::budget::BudgetRejection;
use crate::durable::locks::change::LockOutcome;
use nacre_proto::code::Code;
use std::borrow::Cow;

/// The reply to one command. The proposer receives it once the command is on disk and applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandReply {
    /// The command was applied. `revision` is the replicated state's revision afterwards.
    Done {
        revision: u64,
    },
    /// The command was rejected because of the replicated state. Nothing changed.
    Rejected(CommandRejection),
    Lock(LockOutcome),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandRejection {
    /// The code in HTTP responses. gRPC uses 500, except for capacity errors (`config.md` 3.2).
    pub code: Code,
    pub text: Cow<'static, str>,
}

impl CommandReply {
    pub(crate) fn rejected(code: Code, text: impl Into<Cow<'static, str>>) -> Self {
        CommandReply::Rejected(CommandRejection { code, text: text.into() })
    }
}

/// Why a proposal was not committed. Except for `Unknown`, the state did not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitError {
    /// The node is replaying its log, or waiting for its cluster.
    Starting,
    Full,
    Rejected(BudgetRejection),
    TooLarge,
    ReadOnly,
    /// A disk write failed. The error persists until the node restarts.
    Latched,
    /// A file of the store was removed or replaced.
    FilesLost,
    NoLeader,
    /// Another listed node is a copy of this one, or runs a cluster of its own.
    SplitCluster,
    Database,
    DatabaseReadOnly,
    ClusterVersion {
        required: u16,
    },
    Stopping,
    /// The command was accepted, but the store stopped before the result was known.
    Unknown,
}

impl CommitError {
    pub const fn message(self) -> &'static str {
        match self {
            CommitError::Starting => Denial::Starting.text(),
            CommitError::Full => "The server is busy writing, please try again later.",
            CommitError::Rejected(rejection) => rejection.message(),
            CommitError::TooLarge => "The data to write is too large.",
            CommitError::Stopping => "The server is stopping, please try another server.",
            CommitError::ReadOnly => "The server's disk is full, nothing can be written.",
            CommitError::Latched => "The server's disk failed, nothing can be written.",
            CommitError::FilesLost => {
                "The server's data files were removed or replaced, nothing can be written. Save \
                 its data with nacre backup before a restart; see nacre status."
            }
            CommitError::NoLeader => "The cluster has no leader, please try again later.",
            CommitError::SplitCluster => {
                "The listed servers do not form one cluster, nothing can be written; see \
                 nacre status."
            }
            CommitError::Database => "The database is unavailable, nothing can be written.",
            CommitError::DatabaseReadOnly => "The database is read-only, nothing can be written.",
            CommitError::ClusterVersion { required } => too_low_message(required),
            CommitError::Unknown => "The write was interrupted, its outcome is unknown.",
        }
    }
}

macro_rules! remedy {
    () => {
        "upgrade all nodes, and remove nacre.cluster.max-version; nacre status says what holds \
         the version"
    };
}

/// What to do when a feature needs a higher cluster version. Every such message ends with it.
pub const UPGRADE_REMEDY: &str = remedy!();

const fn too_low_message(required: u16) -> &'static str {
    macro_rules! for_versions {
        ($($version:literal)*) => {
            match required {
                $($version => {
                    concat!("This operation needs cluster version ", $version, ": ", remedy!(), ".")
                })*
                _ => concat!("This operation needs a higher cluster version: ", remedy!(), "."),
            }
        };
    }
    for_versions!(11 12)
}
