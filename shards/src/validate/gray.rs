//! Validates the name and the rule of a named gray release (`config.md` 8).

use crate::config::gray::{BETA, Rule, RuleKind, TAG_PREFIX};
use crate::durable::command::GrayDraft;
use crate::limits::GRAY_EXPRESSION_BYTES_MAX;
use crate::message::config::RawGrayRelease;
use crate::message::result::{CallError, ErrorKind};
use crate::naming::check::is_longer_than;
use crate::validate::config::{has_only_legal_chars, truncate_text};
use nacre_proto::code::Code;

/// The length limit of Nacos' `gray_name` database column, in UTF-16 code units.
const NAME_UNITS_MAX: usize = 128;

pub fn validate_gray_name(name: &str) -> Result<&str, CallError> {
    if name.is_empty() || !has_only_legal_chars(name) || is_longer_than(name, NAME_UNITS_MAX) {
        return Err(CallError::invalid(format!(
            "invalid grayName '{}': expected up to {NAME_UNITS_MAX} letters, digits and _ - . :",
            truncate_text(name)
        )));
    }
    Ok(name)
}

/// Validates a named gray release's name, priority, expression, and rule type and version.
pub fn validate_gray_release(gray: &RawGrayRelease) -> Result<GrayDraft<'_>, CallError> {
    let name = validate_gray_name(&gray.name)?;
    let Some(kind) = RuleKind::from_name(&gray.rule_type, &gray.version) else {
        let text = format!(
            "unknown grayType '{}' with grayVersion '{}': expected tagv2 1.0.0, tagv2 1.1.0, beta \
             1.0.0 or tag 1.0.0",
            truncate_text(&gray.rule_type),
            truncate_text(&gray.version)
        );
        return Err(CallError::new(ErrorKind::Invalid, Code::GrayRuleVersionInvalid, text));
    };
    check_not_reserved(name, kind, gray.priority)?;
    let invalid = |reason: String| {
        let text = format!("invalid gray rule '{}': {reason}", truncate_text(&gray.expression));
        CallError::new(ErrorKind::Invalid, Code::GrayRuleFormatInvalid, text)
    };
    if gray.expression.len() > GRAY_EXPRESSION_BYTES_MAX {
        return Err(invalid(format!("longer than {GRAY_EXPRESSION_BYTES_MAX} bytes")));
    }
    kind.validate(&gray.expression).map_err(|error| invalid(error.to_string()))?;
    Ok(GrayDraft {
        name,
        rule: Rule { kind, expression: &gray.expression, priority: gray.priority },
    })
}

/// Rejects gray release names and priorities that are reserved for `betaIps` and `tag` publishes.
fn check_not_reserved(name: &str, kind: RuleKind, priority: i32) -> Result<(), CallError> {
    for (owner, rule_type, has_reserved_name) in [
        (RuleKind::Beta, "beta", name == BETA),
        (RuleKind::Tag, "tag", name.starts_with(TAG_PREFIX)),
    ] {
        let reserved = match kind == owner {
            false if has_reserved_name => format!("grayName '{name}'"),
            false if priority == owner.default_priority() => format!("grayPriority {priority}"),
            _ => continue,
        };
        return Err(CallError::invalid(format!("{reserved} is reserved for grayType {rule_type}")));
    }
    Ok(())
}
