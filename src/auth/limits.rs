//! Size, time and count limits for authentication.

use std::time::Duration;

/// Maximum size of a token. This server's tokens have about 200 bytes, plus the roles from an
/// identity provider; other issuers' tokens, signed with the same key, may be longer.
pub const TOKEN_BYTES_MAX: usize = 16_384;

/// Maximum number of verified tokens (about 300 bytes each) per generation of a core's token cache.
/// Evicted tokens are verified again, at 1 µs each.
pub const TOKENS_PER_GENERATION_MAX: usize = 4_096;

/// Minimum key lengths in bytes for HS256, HS384 and HS512. As in Nacos, the key length selects the
/// algorithm (`auth.md` 4).
pub const KEY_BYTES_MIN: usize = 32;
pub const KEY_BYTES_HS384: usize = 48;
pub const KEY_BYTES_HS512: usize = 64;

pub const GENERATED_KEY_BYTES: usize = KEY_BYTES_HS512;

/// Maximum jobs in the inbox of a password thread, and in its backlog. Further requests get 503.
/// Each core sends one job for each distinct login, and most need no bcrypt when their turn comes.
pub const PASSWORD_JOBS_MAX: usize = 8_192;

/// A job that has waited this long for a password thread gets 503, before the HTTP server would
/// close its connection. One thread verifies 500 to 1,000 passwords in that time.
pub const PASSWORD_WAIT_MS_MAX: u64 = 50_000;

/// A wait for a password thread after which an SDK may time out. Java's config client waits 3 s.
pub const PASSWORD_DELAY_MS: u64 = 2_000;

/// For this long after a rejected or delayed login, the denial of a request without credentials
/// names that as a possible cause.
pub const LOGIN_NOTICE_MS: u64 = 60_000;

/// The bcrypt cost of Nacos' hashes, and the highest cost accepted in a stored hash. Each increment
/// doubles the time, so a costly imported hash could block every login.
pub const BCRYPT_COST: u32 = 10;
pub const BCRYPT_COST_MAX: u32 = 12;

/// How long a password that LDAP has accepted is cached. The directory reports no changes.
pub const LDAP_PASSWORD_CACHE_MS: u64 = 10_000;

/// Maximum cached passwords per node, at 112 bytes each. A further one evicts another.
pub const PASSWORDS_CACHED_MAX: usize = 16_384;

/// Failed logins allowed per user, and per address, before further attempts are rejected.
pub const USER_FAILURES: u64 = 10;
pub const ADDRESS_FAILURES: u64 = 30;

/// Replaces [`USER_FAILURES`] for a client that has no recent failure itself.
pub const USER_FAILURES_OF_OTHERS: u64 = 20;

/// How long a failed login counts toward the failure limit of its user and of its address.
pub const USER_FAILURE_MS: u64 = 3_000;
pub const ADDRESS_FAILURE_MS: u64 = 1_000;

/// How long a client's failure is recent. Filling [`USER_FAILURES_OF_OTHERS`] permanently takes
/// this time divided by [`USER_FAILURE_MS`] addresses.
pub const CLIENT_FAILURE_MS: u64 = 60_000;

/// Recent failures that a client may have and still be exempt from the limits.
pub const KNOWN_CLIENT_FAILURES: u64 = 1;

/// Size of each table of login failures. Colliding keys share a slot.
pub const FAILURE_SLOTS: usize = 16_384;

/// Maximum pairs of user and address that are remembered as having logged in, at 8 bytes each. A
/// further one replaces another, which is then throttled like a new client.
pub const KNOWN_CLIENTS_MAX: usize = 65_536;

/// Maximum user names with a baseline (first known credential): as many as fit one switch entry.
/// For further names, tokens without a credential claim are rejected.
pub const BASELINES_MAX: usize = 1_500;

/// Delay before retrying a failed write of the credential baselines (see `baselines`).
pub const BASELINES_RETRY: Duration = Duration::from_secs(5);

/// Maximum number of administrators checked for well-known passwords; each guess takes 50 ms.
pub const KNOWN_PASSWORD_USERS_MAX: usize = 64;

/// Concurrent LDAP logins of a node, each on its own thread. Further ones get 503.
pub const DIRECTORY_LOGINS_MAX: usize = 32;

/// Rejected pairs of an LDAP user and a password that a node remembers, at about 200 bytes each.
pub const DIRECTORY_REJECTIONS_MAX: usize = 4_096;

/// Maximum messages in the response to an LDAP search: two entries, plus referrals.
pub const DIRECTORY_MESSAGES_MAX: usize = 16;

/// Maximum LDAP referrals that one login follows. This also ends referral loops.
pub const DIRECTORY_REFERRALS_MAX: usize = 4;

/// An LDAP login may last the LDAP timeout multiplied by (this value + the number of servers).
pub const DIRECTORY_DEADLINE_TIMEOUTS: u32 = 2;

/// Maximum size of a name or password sent to LDAP. An e-mail address has at most 254 bytes. Local
/// ones are shorter, so a login with a longer one fails without a check.
pub const DIRECTORY_TEXT_BYTES_MAX: usize = 1_024;

/// How long logins skip an LDAP server after it has failed.
pub const DIRECTORY_BACKOFF_MS: u64 = 1_000;

/// Maximum jobs queued for the identity provider's thread. Further ones get 503.
pub const PROVIDER_JOBS_MAX: usize = 32;

/// Maximum size of an identity provider's token. Tokens with many groups have about 8,000 bytes.
pub const PROVIDER_TOKEN_BYTES_MAX: usize = 16_384;

/// Maximum size of an identity provider's response. A key set with certificates is about 10 kB.
pub const PROVIDER_BODY_BYTES_MAX: u64 = 262_144;

/// Maximum keys read from an identity provider's key set (usually 2 or 3); the rest are ignored.
pub const PROVIDER_KEYS_MAX: usize = 32;

/// Timeout for a request to the identity provider, and for a job waiting in its queue.
pub const PROVIDER_TIMEOUT_MS: u64 = 3_000;

/// Minimum delay after a failed identity provider request, and between key set fetches caused by
/// unknown key IDs. It bounds how long a new key takes to be accepted.
pub const PROVIDER_BACKOFF_MS: u64 = 5_000;

/// Maximum logged length of an identity provider's error code.
pub const PROVIDER_ERROR_BYTES_MAX: usize = 64;

pub const PROVIDER_NAME_BYTES_MAX: usize = 128;

/// Maximum total size of the role names that an identity provider gives a user. They become part of
/// the login token, which every request carries.
pub const PROVIDER_ROLES_BYTES_MAX: usize = 8_192;

/// Maximum policy checks in flight per core (0.2 s at 5,000/s). Further requests get 503.
pub const POLICY_CHECKS_MAX: usize = 1_024;

/// Maximum concurrent policy checks per request. Even a slow policy service must finish them all
/// within one check's timeout. Further checks of the request wait for their turn.
pub const POLICY_BATCH_MAX: usize = 32;

/// Maximum namespaces that the policy service governs. A cross-namespace list checks them all.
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
