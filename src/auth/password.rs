//! Passwords, hashed as in Nacos (`auth.md` 8). They are never logged or stored.
//!
//! bcrypt is slow on purpose, so only the password threads hash and verify.

use super::limits::{BCRYPT_COST, BCRYPT_COST_MAX};
use nacre_shards::durable::identity::change::PASSWORD_BYTES_MAX;
use rand::seq::{IndexedRandom, SliceRandom};
use std::fmt;

/// A plain-text password; `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

/// A hash that no password matches, because bcrypt cannot produce its last bits. Logins of unknown
/// users are checked against it, so that they take as long as other logins.
const DUMMY_HASH: &str = "$2a$10$abcdefghijklmnopqrstuu5Lo0g67CiD3M4RpN1BmBb4Crp5w7dby";

/// The start of the stored hash of a user that an import has created without a password.
pub const IMPORT_PLACEHOLDER_PREFIX: &str = "!import:";

/// Character classes of a generated password, which has at least one of each, as in Nacos.
const CHAR_CLASSES: [&[u8]; 4] =
    [b"abcdefghijklmnopqrstuvwxyz", b"ABCDEFGHIJKLMNOPQRSTUVWXYZ", b"0123456789", b"!@#$%&"];
const RANDOM_LENGTH: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PasswordError {
    /// The error message is the same as in Nacos.
    #[error("password is blank")]
    Blank,
    #[error("password is longer than {PASSWORD_BYTES_MAX} bytes")]
    TooLong,
    #[error("password contains a NUL character")]
    Nul,
}

pub fn validate(password: &str) -> Result<(), PasswordError> {
    if password.trim().is_empty() {
        return Err(PasswordError::Blank);
    }
    if password.len() > PASSWORD_BYTES_MAX {
        return Err(PasswordError::TooLong);
    }
    if password.contains('\0') {
        return Err(PasswordError::Nul);
    }
    Ok(())
}

/// Hashes a password in the format `$2a$10$…`. Returns `None` if [`validate`] rejects it.
pub fn hash(password: &str) -> Option<String> {
    validate(password).ok()?;
    let parts = bcrypt::hash_with_result(password, BCRYPT_COST).ok()?;
    Some(parts.format_for_version(bcrypt::Version::TwoA))
}

/// Checks a password against a hash. `None` (an unknown user) never matches, but takes as long.
pub fn matches(password: &str, hash: Option<&str>) -> bool {
    let usable_hash =
        hash.filter(|hash| bcrypt_cost(hash).is_some_and(|cost| cost <= BCRYPT_COST_MAX));
    let is_allowed = validate(password).is_ok();
    let is_match = bcrypt::verify(password, usable_hash.unwrap_or(DUMMY_HASH)).unwrap_or(false);
    is_match && is_allowed && usable_hash.is_some()
}

/// Whether `hash` is a well-formed bcrypt hash whose cost this server accepts for a login.
pub fn is_usable_hash(hash: &str) -> bool {
    const HASH_BYTES: usize = 60;
    const COST_MIN: u32 = 4;
    let has_cost = bcrypt_cost(hash).is_some_and(|it| (COST_MIN..=BCRYPT_COST_MAX).contains(&it));
    let is_encoded = hash.bytes().all(|it| it.is_ascii_alphanumeric() || b"$./".contains(&it));
    has_cost && is_encoded && hash.len() == HASH_BYTES && hash.parse::<bcrypt::HashParts>().is_ok()
}

/// The work factor of a hash that begins with `$2a$`, `$2b$` or `$2y$`.
fn bcrypt_cost(hash: &str) -> Option<u32> {
    let mut parts = hash.strip_prefix('$')?.split('$');
    let version = parts.next()?;
    matches!(version, "2a" | "2b" | "2y").then(|| parts.next()?.parse().ok())?
}

/// Generates a password for the first administrator, if none was given.
pub fn generate() -> Password {
    let mut rng = rand::rng();
    let pick = |kind: &&[u8], rng: &mut _| *kind.choose(rng).expect("no kind is empty");
    let mut bytes: Vec<u8> = CHAR_CLASSES.iter().map(|kind| pick(kind, &mut rng)).collect();
    while bytes.len() < RANDOM_LENGTH {
        let kind = CHAR_CLASSES.choose(&mut rng).expect("there are kinds");
        bytes.push(pick(kind, &mut rng));
    }
    bytes.shuffle(&mut rng);
    Password(String::from_utf8(bytes).expect("ASCII"))
}

/// Generates a password of letters and digits, which needs no quotes in a shell or in YAML.
pub fn generate_plain() -> Password {
    const LENGTH: usize = 24;

    let (mut rng, characters) = (rand::rng(), CHAR_CLASSES[..3].concat());
    let pick = |_| char::from(*characters.choose(&mut rng).expect("there are characters"));
    Password((0..LENGTH).map(pick).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_have_the_nacos_format_and_verify() {
        let hash = hash("öäü-secret").unwrap();
        assert!(hash.starts_with("$2a$10$") && hash.len() == 60, "{hash}");
        assert!(matches("öäü-secret", Some(&hash)));
        for wrong in ["", "öäü-secre", "öäü-secret ", "x"] {
            assert!(!matches(wrong, Some(&hash)), "{wrong}");
        }
    }

    /// Covers the hash in Nacos' schema (password `nacos`) and other libraries' prefixes.
    #[test]
    fn hashes_of_other_bcrypt_libraries_verify() {
        let java = "$2a$10$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu";
        assert!(matches("nacos", Some(java)));
        for version in ["$2b$", "$2y$"] {
            assert!(matches("nacos", Some(&java.replace("$2a$", version))));
        }
    }

    #[test]
    fn invalid_hashes_match_nothing() {
        for row in [
            "",
            "nacos",
            "$2a$10$",
            "$2a$31$EuWPZHzz32dJN7jexM34MOeYirDdFAZm2kuWj7VEOJhhZkDrxfvUu",
            "$2a$10$ééééééééééééééééééééééééééééééééééééééééééééééééééééé",
            "{noop}nacos",
            DUMMY_HASH,
        ] {
            assert!(!matches("nacos", Some(row)), "{row}");
            assert!(row == DUMMY_HASH || !is_usable_hash(row), "{row}");
        }
        assert!(!matches("nacos", None));
    }

    #[test]
    fn long_passwords_are_rejected_not_truncated() {
        let long = "x".repeat(73);
        assert!(hash(&long).is_none() && validate(&long) == Err(PasswordError::TooLong));
        let cut = hash(&long[..72]).unwrap();
        assert!(!matches(&long, Some(&cut)), "a 72-byte prefix must not match");
        assert!(hash(" ").is_none() && validate("a\0b") == Err(PasswordError::Nul));
    }

    #[test]
    fn generated_passwords_have_every_character_class() {
        for _ in 0..100 {
            let Password(made) = generate();
            assert_eq!(made.len(), RANDOM_LENGTH);
            for kind in CHAR_CLASSES {
                assert!(made.bytes().any(|byte| kind.contains(&byte)), "{made}");
            }
            assert!(!format!("{:?}", Password(made.clone())).contains(&made));
        }
    }
}
