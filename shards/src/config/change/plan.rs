//! Rollout plans, and the selection of clients by address.

use super::limits::{BAKE_SECONDS_MAX, LIST_ENTRIES_MAX, NAME_BYTES_MAX, STAGES_MAX};
use crate::codec::fields::encoded;
use crate::config::md5::Md5Hasher;
use crate::key::DEFAULT_GROUP;

/// The rollout threshold that selects every client address.
pub const ALL_ADDRESSES: u64 = 1 << 48;

encoded! {
    /// How many client addresses, in total, are served the new content in a stage.
    #[derive(Copy, PartialOrd, Ord)]
    pub enum StageSize {
        Clients { count: u32 } = 1,
        Percent { percent: u32 } = 2,
    }
}

encoded! {
    pub struct Stage {
        pub size: StageSize,
        pub bake_seconds: u32,
    }
}

encoded! {
    pub struct ServiceName {
        pub group: String,
        pub name: String,
    }
}

encoded! {
    pub struct Plan {
        pub stages: Vec<Stage>,
        /// The services that the rollout's health gate watches. Empty means all in the namespace.
        pub services: Vec<ServiceName>,
    }
}

encoded! {
    /// The IP address of a config listener, and the number of healthy instances at that address.
    pub struct AddressSample {
        pub ip: String,
        pub healthy: u32,
    }
}

encoded! {
    /// A sample of client addresses at the start of a stage. It is replicated, so that a new leader
    /// also detects clients that were lost before its election.
    #[derive(Default)]
    pub struct StageBaseline {
        pub selected: Vec<AddressSample>,
        pub control: Vec<AddressSample>,
    }
}

impl Stage {
    /// Creates a stage from API fields. Exactly one of `clients` and `percent` must be nonzero.
    pub fn new(clients: u32, percent: u32, bake_seconds: u32) -> Result<Self, String> {
        let size = match (clients, percent) {
            (count @ 1.., 0) => StageSize::Clients { count },
            (0, 1..=100) => StageSize::Percent { percent },
            _ => return Err("a stage needs either a number of clients or 1 to 100 percent".into()),
        };
        match bake_seconds {
            1..=BAKE_SECONDS_MAX => Ok(Self { size, bake_seconds }),
            _ => Err(format!("a stage needs a bake time of 1 to {BAKE_SECONDS_MAX} seconds")),
        }
    }
}

impl ServiceName {
    /// Trims both names. A blank group means `DEFAULT_GROUP`.
    pub fn new(group: &str, name: &str) -> Self {
        let group = if group.trim().is_empty() { DEFAULT_GROUP } else { group.trim() };
        Self { group: group.to_owned(), name: name.trim().to_owned() }
    }
}

impl StageSize {
    pub fn clients_or_percent(self) -> (Option<u32>, Option<u32>) {
        match self {
            Self::Clients { count } => (Some(count), None),
            Self::Percent { percent } => (None, Some(percent)),
        }
    }

    /// The lowest threshold that selects enough of the sorted `positions` for this stage size.
    pub fn threshold(self, positions: &[u64]) -> u64 {
        let count = match self {
            Self::Percent { percent } if percent >= 100 || positions.is_empty() => {
                return ALL_ADDRESSES * u64::from(percent.min(100)) / 100;
            }
            Self::Percent { percent } => (positions.len() * percent as usize).div_ceil(100),
            Self::Clients { count } => positions.len().min(count as usize),
        };
        positions[..count].last().map_or(0, |last| last + 1)
    }
}

impl Plan {
    /// Checks the counts early, so that an oversized plan is rejected before it is parsed.
    pub fn check_stage_and_service_counts(stages: usize, services: usize) -> Result<(), String> {
        if (1..=STAGES_MAX).contains(&stages) && services <= LIST_ENTRIES_MAX {
            return Ok(());
        }
        Err(format!("a plan has 1 to {STAGES_MAX} stages, and up to {LIST_ENTRIES_MAX} services"))
    }

    pub fn validate(&self) -> Result<(), String> {
        Self::check_stage_and_service_counts(self.stages.len(), self.services.len())?;
        if !self.stages.is_sorted_by(|earlier, later| earlier.size < later.size) {
            return Err("stages must grow: numbers of clients first, then percentages".into());
        }
        let mut names = self.services.iter().flat_map(|service| [&service.group, &service.name]);
        if names.any(|name| !(1..=NAME_BYTES_MAX).contains(&name.len())) {
            return Err(format!("the name of a service must have 1 to {NAME_BYTES_MAX} bytes"));
        }
        Ok(())
    }

    pub fn watches_service(&self, group: &str, name: &str) -> bool {
        self.services.is_empty()
            || self.services.iter().any(|service| service.group == group && service.name == name)
    }
}

/// Hashes an address to its position in a change's rollout order. Must be stable across releases.
pub fn rollout_position(change: u64, ip: &str) -> u64 {
    let mut hasher = Md5Hasher::default();
    hasher.update(&change.to_be_bytes());
    hasher.update(ip.as_bytes());
    (u128::from_be_bytes(hasher.finish().0) >> 80) as u64
}

/// Builds the gray rule expression that selects the addresses below a rollout's threshold.
pub fn rule_expression(change: u64, threshold: u64) -> String {
    format!("{change}:{threshold}")
}

pub fn rule_matches(expression: &str, ip: &str) -> bool {
    let Some((change, threshold)) = expression.split_once(':') else { return false };
    let parsed = change.parse().ok().zip(threshold.parse::<u64>().ok());
    parsed.is_some_and(|(change, threshold)| rollout_position(change, ip) < threshold)
}
