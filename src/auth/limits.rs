//! Limits of authentication, with their units and reasons.

use std::time::Duration;

/// Bytes of a token. Our own have some 200, and more with the roles of an identity provider; other
/// issuers' tokens, signed with the same key, may be longer.
pub const TOKEN_BYTES_MAX: usize = 16_384;

/// Verified tokens in one generation of a core's cache: about 300 bytes each. If a core sees more
/// distinct tokens, it verifies some again, at 1 µs each.
pub const TOKENS_PER_GENERATION_MAX: usize = 4_096;

/// Minimum key length in bytes for HS256, and those from which HS384 and HS512 are used, as in
/// Nacos (`auth.md` 4).
pub const KEY_BYTES_MIN: usize = 32;
pub const KEY_BYTES_HS384: usize = 48;
pub const KEY_BYTES_HS512: usize = 64;

/// Bytes of the key that is generated at the first start.
pub const GENERATED_KEY_BYTES: usize = KEY_BYTES_HS512;

/// Passwords queued for the password thread: three seconds of its time. Further ones are rejected
/// with 503.
pub const PASSWORD_JOBS_MAX: usize = 64;

/// The work factor of Nacos' hashes, and the highest accepted in a stored one. Each step doubles
/// the time, and imported hashes must not block every login.
pub const BCRYPT_COST: u32 = 10;
pub const BCRYPT_COST_MAX: u32 = 12;

/// How long a correct password is cached, milliseconds.
pub const PASSWORD_CACHE_MS: u64 = 10_000;

/// Identical password checks of different cores share a comparison if they begin within this time,
/// milliseconds: about the longest wait for the password thread.
pub const SAME_BURST_MS: u64 = 3_000;

/// Correct passwords cached by one core. When it is full, expired ones are removed, or else all.
pub const PASSWORDS_CACHED_MAX: usize = 1_024;

/// Failed logins of one user, and from one address, before further attempts are delayed.
pub const USER_FAILURES: u64 = 10;
pub const ADDRESS_FAILURES: u64 = 30;

/// How long one failed login counts against a user and an address, milliseconds.
pub const USER_FAILURE_MS: u64 = 3_000;
pub const ADDRESS_FAILURE_MS: u64 = 1_000;

/// Entries in the table of failures, for users and for addresses each; keys with the same hash
/// share an entry.
pub const FAILURE_SLOTS: usize = 16_384;

/// User names with a credential baseline: as many as fit one switch entry. Tokens without a
/// credential claim are rejected for further names.
pub const BASELINES_MAX: usize = 1_500;

/// Interval after which baselines that could not be stored are proposed again.
pub const BASELINES_RETRY: Duration = Duration::from_secs(5);

/// Administrators who are checked for well-known passwords, at 50 ms for each guess.
pub const KNOWN_PASSWORD_USERS_MAX: usize = 64;

/// Concurrent LDAP logins of a node, each on its own thread. Further ones get 503.
pub const DIRECTORY_LOGINS_MAX: usize = 32;

/// Messages in the response to one search: two entries, and references to other servers.
pub const DIRECTORY_MESSAGES_MAX: usize = 16;

/// Referrals that one login follows. This also ends referral loops.
pub const DIRECTORY_REFERRALS_MAX: usize = 4;

/// The deadline of a login, in LDAP timeouts, plus one for each configured server.
pub const DIRECTORY_DEADLINE_TIMEOUTS: u32 = 2;

/// Bytes of a name or a password that is sent to an LDAP directory. The longest e-mail address has
/// 254.
pub const DIRECTORY_TEXT_BYTES_MAX: usize = 1_024;

/// How long logins skip an LDAP server after it has failed, milliseconds.
pub const DIRECTORY_BACKOFF_MS: u64 = 1_000;

/// Jobs that wait for the identity provider's thread. Further ones get 503.
pub const PROVIDER_JOBS_MAX: usize = 32;

/// Bytes of a token of an identity provider. Those with many groups have some 8,000.
pub const PROVIDER_TOKEN_BYTES_MAX: usize = 16_384;

/// Bytes of one provider response: a few keys with their certificates have about 10,000.
pub const PROVIDER_BODY_BYTES_MAX: u64 = 262_144;

/// Keys of a provider that are used; further ones are ignored. Providers have two or three.
pub const PROVIDER_KEYS_MAX: usize = 32;

/// Timeout of one request to the provider, and of a job's wait in its queue, milliseconds.
pub const PROVIDER_TIMEOUT_MS: u64 = 3_000;

/// Pause after a failed request to a provider, and between two fetches for unknown keys,
/// milliseconds. A new key is accepted after this time at the latest.
pub const PROVIDER_BACKOFF_MS: u64 = 5_000;

/// Bytes of a provider's error code that are logged.
pub const PROVIDER_ERROR_BYTES_MAX: usize = 64;

/// Bytes of a user name from a provider.
pub const PROVIDER_NAME_BYTES_MAX: usize = 128;

/// Bytes of all role names of a provider's user. They are part of the token that a login returns,
/// which each request carries.
pub const PROVIDER_ROLES_BYTES_MAX: usize = 8_192;

/// Policy checks in flight on one core: a fifth of a second of work at 5,000 checks a second.
/// Further requests get 503.
pub const POLICY_CHECKS_MAX: usize = 1_024;

/// Concurrent policy checks of one request: a slow service must complete them within a single
/// check's timeout. A client that listens to more configs waits a little longer.
pub const POLICY_BATCH_MAX: usize = 32;

/// Namespaces that the policy service controls. A list that spans namespaces needs a check for
/// each.
pub const POLICY_NAMESPACES_MAX: usize = 64;

/// Bytes of one response of the policy service. Only its status is used.
pub const POLICY_REPLY_BYTES_MAX: usize = 32_768;

/// Decisions in one generation of a core's cache, about 48 bytes each.
pub const POLICY_CACHE_MAX: usize = 8_192;

/// Backoff after the policy service was unreachable, milliseconds. Meanwhile requests immediately
/// get the configured fallback decision.
pub const POLICY_BACKOFF_MS: u64 = 1_000;

/// Idle timeout of the connection to the policy service, milliseconds.
pub const POLICY_IDLE_MS: u64 = 60_000;

const _: () = assert!(PROVIDER_ROLES_BYTES_MAX * 4 / 3 < PROVIDER_TOKEN_BYTES_MAX);
const _: () = assert!(KEY_BYTES_MIN < KEY_BYTES_HS384 && KEY_BYTES_HS384 < KEY_BYTES_HS512);
const _: () = assert!(BCRYPT_COST <= BCRYPT_COST_MAX);
