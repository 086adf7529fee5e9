//! Names with a special meaning in permissions.

/// The name of the rule for all namespaces without a rule of their own.
pub const ALL_NAMESPACES: &str = "*";

/// The resource of the on-call permission. No wildcard covers it, so it must be granted by name.
pub const ON_CALL: &str = "console/on-call";
