//! Limits of config changes and policies. They affect how commands apply, so all nodes must agree.

use crate::budget::Budget;

pub const ITEMS_MAX: usize = 100;

/// Maximum open changes (drafts and rollouts) per namespace.
pub const OPEN_MAX: usize = 100;

/// Maximum concurrent rollouts per namespace. Each costs one query to every node per second.
pub const ROLLOUTS_MAX: usize = 10;

/// Maximum number and size of a namespace's closed changes. The newest, and the newest completed
/// one, are always kept.
pub const CLOSED_MAX: usize = 100;
pub const CLOSED_BYTES_MAX: u64 = 16 << 20;

/// The size limit for a namespace's closed changes, which this node includes in the commands that
/// it proposes. The limit leaves most of the namespace's storage for configs.
pub fn closed_bytes_max(budget: &Budget, namespace: &str) -> u64 {
    let quota = budget.storage_quota(namespace).unwrap_or(u64::MAX);
    CLOSED_BYTES_MAX.min(quota / 10).min(budget.state_limit() / 100)
}

/// Maximum events of a change. Beyond it, the oldest event other than the creation is removed.
pub const EVENTS_MAX: usize = 100;

/// Maximum editors, and maximum approvals, of a change.
pub const PARTICIPANTS_MAX: usize = 32;

pub const COMMENT_UNITS_MAX: usize = 512;
pub const STAGES_MAX: usize = 10;
pub const BAKE_SECONDS_MAX: u32 = 86_400;

pub const POLICIES_MAX: usize = 32;
pub const REQUIRED_APPROVALS_MAX: u32 = 10;

/// Maximum entries of a list of roles, users or services, and the maximum size of a name.
pub const LIST_ENTRIES_MAX: usize = 64;
pub const NAME_BYTES_MAX: usize = 512;

/// Maximum addresses recorded at the start of a stage, for each of the selected and the control
/// group. Larger groups are sampled.
pub const SAMPLE_MAX: usize = 500;
