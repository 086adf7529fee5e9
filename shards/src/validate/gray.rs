//! Validates the name and the rule of a named gray release (`config.md` 8).

use crate::config::gray::{Rule, RuleKind};
use crate::durable::command::GrayDraft;
use crate::limits::GRAY_EXPRESSION_BYTES_MAX;
use crate::message::answer::{Reason, Refused};
use crate::message::config::NamedGray;
use crate::naming::check::is_longer;
use crate::validate::config::{is_legal, shortened};
use nacre_proto::code::Code;

/// The size of the column `gray_name` in Nacos, in UTF-16 units.
const NAME_UNITS_MAX: usize = 128;

/// Validates the parameter `grayName`.
///
/// # Errors
/// The name is empty, too long, or has an illegal character.
pub fn name(name: &str) -> Result<&str, Refused> {
    if name.is_empty() || !is_legal(name) || is_longer(name, NAME_UNITS_MAX) {
        return Err(Refused::invalid(format!(
            "invalid grayName '{}': expected up to {NAME_UNITS_MAX} letters, digits and _ - . :",
            shortened(name)
        )));
    }
    Ok(name)
}

/// Validates a release.
///
/// # Errors
/// The name is invalid, the type or version of the rule is unknown, or its expression is invalid.
pub fn draft(gray: &NamedGray) -> Result<GrayDraft<'_>, Refused> {
    let name = name(&gray.name)?;
    let Some(kind) = RuleKind::from_name(&gray.rule_type, &gray.version) else {
        let text = format!(
            "unknown grayType '{}' with grayVersion '{}': expected tagv2 1.0.0, tagv2 1.1.0, beta \
             1.0.0 or tag 1.0.0",
            shortened(&gray.rule_type),
            shortened(&gray.version)
        );
        return Err(Refused::new(Reason::Invalid, Code::GrayRuleVersionInvalid, text));
    };
    let invalid = |reason: String| {
        let text = format!("invalid gray rule '{}': {reason}", shortened(&gray.expression));
        Refused::new(Reason::Invalid, Code::GrayRuleFormatInvalid, text)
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
