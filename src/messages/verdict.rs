//! The result of a check.

use serde::{Deserialize, Serialize};

/// `yes` needs complete evidence. The greatest of several verdicts is their combined verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Yes,
    Unknown,
    No,
}

impl Verdict {
    pub const ALL: [Self; 3] = [Self::Yes, Self::Unknown, Self::No];

    /// The verdict of a search for faults. `missing` names what could not be searched.
    pub fn from_search(has_fault: bool, missing: &[String]) -> Self {
        match (has_fault, missing) {
            (true, _) => Self::No,
            (false, []) => Self::Yes,
            (false, _) => Self::Unknown,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Yes => "yes",
            Self::Unknown => "unknown",
            Self::No => "no",
        }
    }

    pub fn exit_code(self) -> u8 {
        match self {
            Self::Yes => 0,
            Self::No => 1,
            Self::Unknown => 2,
        }
    }
}
