//! Limits of config changes and policies. They affect how commands apply, so all nodes must agree.

use crate::config::table::Tables;
use crate::retention::RetentionSetting;

pub const ITEMS_MAX: usize = 100;

/// Maximum open changes (drafts and rollouts) per namespace.
pub const OPEN_MAX: usize = 100;

/// Maximum concurrent rollouts per namespace. Each costs one query to every node per second.
pub const ROLLOUTS_MAX: usize = 10;

/// Maximum number and total size of a namespace's closed config changes. The newest closed change
/// and the newest completed change are always kept.
pub const CLOSED_MAX: usize = 100;
pub const CLOSED_BYTES_MAX: u64 = 16 << 20;

/// Returns the size limit for a namespace's closed config changes, which leaves most of its storage
/// for configs. This node includes the limit in the commands that it proposes.
pub fn closed_bytes_max(tables: &Tables, namespace: &str) -> u64 {
    let is_agreed = !tables.retention().is_disputed(RetentionSetting::StorageQuotas);
    let quota = tables.budget().storage_quota(namespace).filter(|_| is_agreed).unwrap_or(u64::MAX);
    CLOSED_BYTES_MAX.min(quota / 10).min(tables.retention_memory_bytes() / 200)
}

/// Maximum events per config change. Beyond it, the oldest event except the creation is removed.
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

/// Maximum clients that a stage selects individually. It selects further ones by a hash.
pub const SELECTED_MAX: usize = 500;

/// Maximum services and configs that one rollout judges. With more, it is paused.
pub const SUBJECTS_MAX: usize = 5_000;

pub const CONDITIONS_MAX: usize = 8;
pub const CONDITION_BYTES_MAX: usize = 2_048;
pub const REPLACE_SECONDS_MAX: u32 = 3_600;

/// The end of a check's output that its event keeps.
pub const CHECK_OUTPUT_BYTES_MAX: usize = 2_048;

/// Maximum instances of one client that a check is told about.
pub const CHECK_INSTANCES_MAX: usize = 64;

/// Maximum client problems that a rollout remembers from before its first stage.
pub const KNOWN_PROBLEMS_MAX: usize = 2_000;
