//! Limits of authentication, with their units and reasons.

use std::time::Duration;

/// Maximum size of a token. This server's tokens have about 200 bytes, plus the roles from an
/// identity provider; other issuers' tokens, signed with the same key, may be longer.
pub const TOKEN_BYTES_MAX: usize = 16_384;

/// Maximum verified tokens in one generation of a core's cache, at about 300 bytes each. If a core
/// sees more distinct tokens, it verifies some again, at 1 µs each.
pub const TOKENS_PER_GENERATION_MAX: usize = 4_096;

/// Minimum key lengths in bytes for HS256, HS384 and HS512. As in Nacos, the key length selects the
/// algorithm (`auth.md` 4).
pub const KEY_BYTES_MIN: usize = 32;
pub const KEY_BYTES_HS384: usize = 48;
pub const KEY_BYTES_HS512: usize = 64;

pub const GENERATED_KEY_BYTES: usize = KEY_BYTES_HS512;

/// Maximum jobs queued for the password thread: three seconds of work. Further ones get 503.
pub const PASSWORD_JOBS_MAX: usize = 64;

/// The bcrypt cost of Nacos' hashes, and the highest cost accepted in a stored hash. Each increment
/// doubles the time, so a costly imported hash could block every login.
pub const BCRYPT_COST: u32 = 10;
pub const BCRYPT_COST_MAX: u32 = 12;

pub const PASSWORD_CACHE_MS: u64 = 10_000;

/// Identical password checks from different cores share one bcrypt comparison if they start within
/// this window: about the longest wait for the password thread.
pub const PASSWORD_DEDUP_MS: u64 = 3_000;

/// Maximum cached passwords per core. A full cache drops expired entries, or else all entries.
pub const PASSWORDS_CACHED_MAX: usize = 1_024;

/// Failed logins of one user, and from one address, before further attempts are delayed.
pub const USER_FAILURES: u64 = 10;
pub const ADDRESS_FAILURES: u64 = 30;

/// How long one failed login counts against a user and an address.
pub const USER_FAILURE_MS: u64 = 3_000;
pub const ADDRESS_FAILURE_MS: u64 = 1_000;

/// Size of each login failure table (users, addresses). Colliding keys share a slot.
pub const FAILURE_SLOTS: usize = 16_384;

/// Maximum user names with a credential baseline: as many as fit one switch entry. Tokens without a
/// credential claim are rejected for further names.
pub const BASELINES_MAX: usize = 1_500;

/// Interval after which baselines that could not be stored are proposed again.
pub const BASELINES_RETRY: Duration = Duration::from_secs(5);

/// Maximum administrators checked for well-known passwords, at 50 ms per guess.
pub const KNOWN_PASSWORD_USERS_MAX: usize = 64;

/// Concurrent LDAP logins of a node, each on its own thread. Further ones get 503.
pub const DIRECTORY_LOGINS_MAX: usize = 32;

/// Maximum messages in the response to one search: two entries, plus references to other servers.
pub const DIRECTORY_MESSAGES_MAX: usize = 16;

/// Maximum referrals that one login follows. This also ends referral loops.
pub const DIRECTORY_REFERRALS_MAX: usize = 4;

/// A login's deadline is this many LDAP timeouts, plus one per configured server.
pub const DIRECTORY_DEADLINE_TIMEOUTS: u32 = 2;

/// Maximum size of a name or password sent to LDAP. An e-mail address has at most 254 bytes.
pub const DIRECTORY_TEXT_BYTES_MAX: usize = 1_024;

/// How long logins skip an LDAP server after it has failed.
pub const DIRECTORY_BACKOFF_MS: u64 = 1_000;

/// Maximum jobs queued for the identity provider's thread. Further ones get 503.
pub const PROVIDER_JOBS_MAX: usize = 32;

/// Maximum size of an identity provider's token. Tokens with many groups have about 8,000 bytes.
pub const PROVIDER_TOKEN_BYTES_MAX: usize = 16_384;

/// Maximum size of a provider response. A few keys with their certificates have about 10,000 bytes.
pub const PROVIDER_BODY_BYTES_MAX: u64 = 262_144;

/// Maximum keys read from a provider's key set; the rest are ignored. Providers have two or three.
pub const PROVIDER_KEYS_MAX: usize = 32;

/// Timeout of one request to the provider, and of a job's wait in its queue.
pub const PROVIDER_TIMEOUT_MS: u64 = 3_000;

/// Minimum interval after a failed provider request, and between fetches for unknown keys. Bounds
/// the delay until a new key is accepted.
pub const PROVIDER_BACKOFF_MS: u64 = 5_000;

/// Maximum logged length of a provider's error code.
pub const PROVIDER_ERROR_BYTES_MAX: usize = 64;

pub const PROVIDER_NAME_BYTES_MAX: usize = 128;

/// Maximum total bytes of the role names of a provider's user. They are part of the login token,
/// which each request carries.
pub const PROVIDER_ROLES_BYTES_MAX: usize = 8_192;

/// Maximum policy checks in flight per core: a fifth of a second of work at 5,000 checks a second.
/// Further requests get 503.
pub const POLICY_CHECKS_MAX: usize = 1_024;

/// Maximum concurrent policy checks of one request. A slow service must complete them within a
/// single check's timeout. A client that listens to more configs waits a little longer.
pub const POLICY_BATCH_MAX: usize = 32;

/// Maximum namespaces under the policy service's control. Cross-namespace lists check each one.
pub const POLICY_NAMESPACES_MAX: usize = 64;

/// Maximum size of a policy service response. Only its status is used.
pub const POLICY_REPLY_BYTES_MAX: usize = 32_768;

/// Maximum policy decisions in one generation of a core's cache, at about 48 bytes each.
pub const POLICY_CACHE_MAX: usize = 8_192;

/// How long checks fail immediately after a connection to the policy service has failed.
pub const POLICY_BACKOFF_MS: u64 = 1_000;

pub const POLICY_IDLE_MS: u64 = 60_000;

const _: () = assert!(PROVIDER_ROLES_BYTES_MAX * 4 / 3 < PROVIDER_TOKEN_BYTES_MAX);
const _: () = assert!(KEY_BYTES_MIN < KEY_BYTES_HS384 && KEY_BYTES_HS384 < KEY_BYTES_HS512);
const _: () = assert!(BCRYPT_COST <= BCRYPT_COST_MAX);
