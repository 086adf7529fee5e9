use std::time::Duration;

/// Maximum number of queued commands and queries. Further ones are rejected as busy.
pub const JOBS_MAX: usize = 4_096;

pub const JOB_BYTES_MAX: usize = 64 << 20;

/// Maximum reports from the database thread that may wait for the core. Then the thread blocks.
pub const REPORTS_MAX: usize = 256;

/// Maximum attempts of a transaction that conflicts with others.
pub const ATTEMPTS_MAX: u32 = 5;

/// A job queued this long is rejected, so that no write is applied long after its client gave up.
pub const QUEUE_TIMEOUT: Duration = Duration::from_secs(15);

pub const POLL_PAUSE_MIN: Duration = Duration::from_millis(200);

/// The pause between polls, as a multiple of a poll's duration, to leave time for writes.
pub const POLL_PAUSE_FACTOR: u32 = 4;

pub const POLL_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Maximum time that one poll spends reading changed configs before queued jobs run again.
pub const READ_TIME_PER_POLL: Duration = Duration::from_millis(250);

/// Maximum number of changed configs that one statement reads.
pub const CONFIGS_PER_BATCH: usize = 25;

/// The interval between checks of the database server's clock and schema.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// A larger skew between the database's clock and this node's is reported as a problem.
pub const CLOCK_SKEW_MAX_S: u64 = 10;

/// A restore is suspected if at least this many rows, and most of a page, vanish without history.
pub const MASS_DELETION_ROWS: usize = 10;

/// How long vanished rows are still served while a database restore is suspected.
pub const RESTORE_GRACE: Duration = Duration::from_secs(30);

/// Maximum number of problems that are logged and listed individually. All are counted.
pub const PROBLEMS_LISTED_MAX: usize = 20;

pub const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between searches for a writable database server while there is none.
pub const FIND_WRITABLE_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of row fingerprints that one statement reads. Contents are not fetched.
pub const FINGERPRINTS_PER_PAGE: u64 = 1_000;

/// Maximum content bytes that one statement makes the database hash, going by known row sizes.
pub const HASHED_BYTES_PER_PAGE: u64 = 4 << 20;

/// The number of configs, with their contents, that one statement reads at startup.
pub const CONFIGS_PER_PAGE: u64 = 100;

/// Recent history rows that each poll re-reads, because transactions may commit out of id order.
pub const HISTORY_OVERLAP: u64 = 100;

/// If more history rows than this arrive between two polls, a full table scan runs instead.
pub const HISTORY_BACKLOG_MAX: u64 = 10_000;

/// Maximum history rows searched at startup, in pages of `REMOVALS_PER_PAGE`, to find configs that
/// were deleted under only one of the default namespace's names, `''` and `public`.
pub const DELETION_SEARCH_ROWS: u64 = 1_000_000;
pub const REMOVALS_PER_PAGE: usize = 10_000;

/// Maximum number of history rows that are searched for the latest changes of a namespace.
pub const HISTORY_SEARCHED_MAX: u64 = 50_000;

/// History rows deleted per transaction. One sweep runs up to `SWEEPS_MAX` transactions.
pub const SWEPT_ROWS: u64 = 1_000;
pub const SWEEPS_MAX: u32 = 100;
