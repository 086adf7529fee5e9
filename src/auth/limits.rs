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

/// Passwords that wait for the password thread: three seconds of its time. Further ones are refused
/// with 503.
pub const PASSWORD_JOBS_MAX: usize = 64;

/// The work factor of Nacos' hashes, and the highest accepted in a stored one. Each step doubles
/// the time, and imported hashes must not block every login.
pub const BCRYPT_COST: u32 = 10;
pub const BCRYPT_COST_MAX: u32 = 12;

/// How long a correct password is cached, milliseconds.
pub const PASSWORD_REMEMBERED_MS: u64 = 10_000;

/// Identical password checks of different cores share a comparison if they begin within this time,
/// milliseconds: about the longest wait for the password thread.
pub const SAME_BURST_MS: u64 = 3_000;

/// Correct passwords cached by one core. When it is full, expired ones are removed, or else all.
pub const PASSWORDS_REMEMBERED_MAX: usize = 1_024;

/// Failed logins of one user, and from one address, before further attempts are delayed.
pub const USER_FAILURES: u64 = 10;
pub const ADDRESS_FAILURES: u64 = 30;

/// How long one failed login counts against a user and an address, milliseconds.
pub const USER_FAILURE_MS: u64 = 3_000;
pub const ADDRESS_FAILURE_MS: u64 = 1_000;

/// Entries in the table of failures, for users and for addresses each; keys with the same hash
/// share an entry.
pub const FAILURE_PLACES: usize = 16_384;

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
pub const DIRECTORY_ANSWERS_MAX: usize = 16;

/// Referrals that one login follows. This also ends referral loops.
pub const DIRECTORY_REFERRALS_MAX: usize = 4;

/// The deadline of a login, in LDAP timeouts, plus one for each configured server.
pub const DIRECTORY_DEADLINE_TIMEOUTS: u32 = 2;

/// Bytes of a name or a password that is sent to an LDAP directory. The longest e-mail address has
/// 254.
pub const DIRECTORY_TEXT_BYTES_MAX: usize = 1_024;

/// How long logins skip an LDAP server after it has failed, milliseconds.
pub const DIRECTORY_REST_MS: u64 = 1_000;

/// Jobs that wait for the identity provider's thread. Further ones get 503.
pub const PROVIDER_JOBS_MAX: usize = 32;

/// Bytes of a token of an identity provider. Those with many groups have some 8,000.
pub const PROVIDER_TOKEN_BYTES_MAX: usize = 16_384;

/// Bytes of one answer of a provider: a few keys with their certificates have some 10,000.
pub const PROVIDER_ANSWER_BYTES_MAX: u64 = 262_144;

/// Keys of a provider that are used; further ones are ignored. Providers have two or three.
pub const PROVIDER_KEYS_MAX: usize = 32;

/// Timeout of one request to the provider, and of a job's wait in its queue, milliseconds.
pub const PROVIDER_TIMEOUT_MS: u64 = 3_000;

/// Pause after a failed question to a provider, and between two questions for unknown keys,
/// milliseconds. A new key counts after this time at the latest.
pub const PROVIDER_REST_MS: u64 = 5_000;

/// Bytes of a provider's word for an error that are logged.
pub const PROVIDER_WORD_BYTES_MAX: usize = 64;

/// Bytes of a name that a provider gives a user.
pub const PROVIDER_NAME_BYTES_MAX: usize = 128;

/// Bytes of the names of all roles of such a user. They are part of the token that a login returns,
/// which each request carries.
pub const PROVIDER_ROLES_BYTES_MAX: usize = 8_192;

/// Questions to the policy service under way on one core. At 5,000 answers a second that is a fifth
/// of a second of work. Further requests are answered 503.
pub const POLICY_QUESTIONS_MAX: usize = 1_024;

/// Of those, how many one request may have: a slow service must answer them within the deadline of
/// one. A client that listens to more configs waits a little longer.
pub const POLICY_QUESTIONS_AT_ONCE: usize = 32;

/// Namespaces that the policy service decides on. Lists that show several of them ask for each.
pub const POLICY_NAMESPACES_MAX: usize = 64;

/// Bytes of one answer of the policy service. Only its status is used.
pub const POLICY_ANSWER_BYTES_MAX: usize = 32_768;

/// Answers in one generation of a core's cache, some 48 bytes each.
pub const POLICY_ANSWERS_MAX: usize = 8_192;

/// How long the policy service is not asked after it could not be reached, milliseconds. Requests
/// get the configured answer at once meanwhile.
pub const POLICY_REST_MS: u64 = 1_000;

/// How long a connection to it stays open without a question, milliseconds.
pub const POLICY_IDLE_MS: u64 = 60_000;

const _: () = assert!(PROVIDER_ROLES_BYTES_MAX * 4 / 3 < PROVIDER_TOKEN_BYTES_MAX);
const _: () = assert!(KEY_BYTES_MIN < KEY_BYTES_HS384 && KEY_BYTES_HS384 < KEY_BYTES_HS512);
const _: () = assert!(BCRYPT_COST <= BCRYPT_COST_MAX);
