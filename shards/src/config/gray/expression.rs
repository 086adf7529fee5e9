//! Label expressions of `tagv2` rules, such as `zone=a,b && tier=web || canary=true`.
//!
//! A condition holds if the client's label has one of the listed values. `&&` binds tighter than
//! `||`, and there are no parentheses. Evaluation works on the text and does not allocate.

use std::collections::BTreeSet;

const OR: &str = "||";
const AND: &str = "&&";

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ExpressionError {
    #[error("expected key=value[,value], with letters, digits and _ - . : in keys and values")]
    Syntax,
    #[error("a key appears twice in conditions that are joined by &&")]
    DuplicateKey,
    #[error("&& and || require grayVersion 1.1.0")]
    Operator,
}

/// Validates an expression of version 1.0.0: a single condition.
pub(super) fn validate_single_condition(expression: &str) -> Result<(), ExpressionError> {
    if expression.contains(OR) || expression.contains(AND) {
        return Err(ExpressionError::Operator);
    }
    validate(expression)
}

/// Validates the label expression of a gray release rule, in the syntax of version 1.1.0.
pub(super) fn validate(expression: &str) -> Result<(), ExpressionError> {
    for conjunction in expression.split(OR) {
        let mut keys = BTreeSet::new();
        for condition in conjunction.split(AND) {
            let (key, mut values) = parse_condition(condition).ok_or(ExpressionError::Syntax)?;
            if !is_token(key) || !values.all(is_token) {
                return Err(ExpressionError::Syntax);
            }
            if !keys.insert(key) {
                return Err(ExpressionError::DuplicateKey);
            }
        }
    }
    Ok(())
}

/// Evaluates an expression; `label` returns the client's value for a key.
pub(super) fn evaluate<'a>(expression: &str, label: impl Fn(&str) -> Option<&'a str>) -> bool {
    let holds = |condition| {
        parse_condition(condition).is_some_and(|(key, mut values)| {
            label(key).is_some_and(|label| values.any(|value| value == label))
        })
    };
    expression.split(OR).any(|conjunction| conjunction.split(AND).all(holds))
}

fn parse_condition(condition: &str) -> Option<(&str, impl Iterator<Item = &str>)> {
    let (key, values) = condition.split_once('=')?;
    Some((key.trim_ascii(), values.split(',').map(str::trim_ascii)))
}

fn is_token(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.:".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_expression_grammar_matches_nacos() {
        for valid in ["a=b", " a.b:c = x-1 , y_2 ", "a=1&&b=2", "a=1 || a=2 && b=3"] {
            assert_eq!(validate(valid), Ok(()), "{valid}");
        }
        let invalid = [
            "", "a", "a=", "=b", "a=b,", "a==b", "a!=b", "a=b c", "a=1&&", "a=1|b=2", "(a=1)",
            "a=é",
        ];
        for invalid in invalid {
            assert_eq!(validate(invalid), Err(ExpressionError::Syntax), "{invalid}");
        }
        assert_eq!(validate("a=1 && a=2"), Err(ExpressionError::DuplicateKey));
        assert_eq!(validate_single_condition("a=1,2"), Ok(()));
        assert_eq!(validate_single_condition("a=1||b=2"), Err(ExpressionError::Operator));
    }

    #[test]
    fn and_binds_tighter_than_or() {
        let label = |key: &str| match key {
            "zone" => Some("north"),
            "tier" => Some("web"),
            _ => None,
        };
        for (expression, expected) in [
            ("zone=north", true),
            (" zone = south , north ", true),
            ("zone=nor", false),
            ("Zone=north", false),
            ("absent=north", false),
            ("zone=north&&tier=db", false),
            ("zone=north&&tier=web", true),
            ("zone=north||zone=south&&tier=db", true),
            ("zone=south&&tier=web||tier=db", false),
        ] {
            assert_eq!(evaluate(expression, label), expected, "{expression}");
        }
    }
}
