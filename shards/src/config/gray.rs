//! Gray (canary) config versions, and the rules that select their clients (`config.md` 8).

pub mod addresses;
mod expression;

use crate::codec::{DecodeError, Reader, Writer};
use crate::config::change::selection;
pub use expression::ExpressionError;
use std::net::IpAddr;

/// The name of a gray release that targets a client tag is this prefix followed by the tag.
pub const TAG_PREFIX: &str = "tag_";

/// The name of the gray release that is published with `betaIps`.
pub const BETA: &str = "beta";

/// The `type` value of gray rules that have a label expression.
pub const LABEL_RULE_TYPE: &str = "tagv2";

const TAG_LABEL: &str = "Vipserver-Tag";

/// SDKs add this prefix to the connection labels that the application sets.
const APP_LABEL_PREFIX: &str = "app_";

/// The kind of a gray rule. The discriminants are persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum RuleKind {
    /// Matches clients whose IP address is in a comma-separated list.
    Beta = 1,
    /// Matches clients whose `Vipserver-Tag` header equals the rule's expression.
    Tag = 2,
    /// Matches clients for which one label has one of the listed values.
    SingleLabel = 3,
    /// Matches clients by several label conditions, joined by `&&` and `||`.
    MultiLabel = 4,
    /// Matches the clients that a rollout's current stage selects. Created only by the server.
    Rollout = 5,
}

impl RuleKind {
    /// The rule kinds that users can publish: all except `Rollout`.
    const RELEASES: [Self; 4] = [Self::Beta, Self::Tag, Self::SingleLabel, Self::MultiLabel];

    pub fn from_name(name: &str, version: &str) -> Option<Self> {
        Self::RELEASES.into_iter().find(|kind| kind.name() == name && kind.version() == version)
    }

    /// The value of the `type` field in the gray rule's JSON.
    pub const fn name(self) -> &'static str {
        match self {
            RuleKind::Beta => "beta",
            RuleKind::Tag => "tag",
            RuleKind::Rollout => "rollout",
            RuleKind::SingleLabel | RuleKind::MultiLabel => LABEL_RULE_TYPE,
        }
    }

    /// The value of the `version` field in the gray rule's JSON.
    pub const fn version(self) -> &'static str {
        match self {
            RuleKind::Beta | RuleKind::Tag | RuleKind::SingleLabel | RuleKind::Rollout => "1.0.0",
            RuleKind::MultiLabel => "1.1.0",
        }
    }

    pub fn validate(self, expression: &str) -> Result<(), ExpressionError> {
        match self {
            RuleKind::Beta | RuleKind::Tag | RuleKind::Rollout => Ok(()),
            RuleKind::SingleLabel => expression::validate_single_condition(expression),
            RuleKind::MultiLabel => expression::validate(expression),
        }
    }

    pub const fn default_priority(self) -> i32 {
        match self {
            RuleKind::Beta => i32::MAX,
            RuleKind::Tag => i32::MAX - 1,
            RuleKind::SingleLabel | RuleKind::MultiLabel => 0,
            RuleKind::Rollout => i32::MIN,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rule<'a> {
    pub kind: RuleKind,
    pub expression: &'a str,
    /// The rule's priority. Rules with a higher priority are tried first.
    pub priority: i32,
}

/// The client properties that gray rules are evaluated against.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Labels<'a> {
    pub client_ip: &'a str,
    /// The address that the client connects from, if it reports another one as `client_ip`.
    pub source_ip: Option<IpAddr>,
    /// The value of the client's `Vipserver-Tag` label; never blank.
    pub tag: Option<&'a str>,
    /// Labels from the gRPC connection setup; `None` for HTTP and the typed API.
    pub connection: Option<ConnectionLabels<'a>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLabels<'a> {
    pub app_name: &'a str,
    pub client_version: &'a str,
    pub labels: &'a [(Box<str>, Box<str>)],
}

impl<'a> Labels<'a> {
    pub fn new(client_ip: &'a str, tag: Option<&'a str>) -> Self {
        Self { client_ip, source_ip: None, tag, connection: None }
    }

    /// The value of a label. Application labels cannot override the built-in ones.
    fn get(&self, key: &str) -> Option<&'a str> {
        match key {
            "ClientIp" => Some(self.client_ip),
            "AppName" => Some(self.connection?.app_name),
            "ClientVersion" => Some(self.connection?.client_version),
            TAG_LABEL if self.tag.is_some() => self.tag,
            _ => {
                let mut labels = self.connection?.labels.iter();
                let found =
                    labels.find(|(name, _)| name.strip_prefix(APP_LABEL_PREFIX) == Some(key));
                found.map(|(_, value)| &**value).filter(|value| !value.trim().is_empty())
            }
        }
    }
}

impl Rule<'_> {
    pub fn matches(&self, labels: Labels<'_>) -> bool {
        match self.kind {
            RuleKind::Beta => addresses::contains_client(self.expression, labels.client_ip),
            RuleKind::Tag => labels.get(TAG_LABEL) == Some(self.expression),
            RuleKind::Rollout => {
                selection::rule_matches(self.expression, labels.client_ip, labels.source_ip)
            }
            RuleKind::SingleLabel | RuleKind::MultiLabel => {
                expression::evaluate(self.expression, |key| labels.get(key))
            }
        }
    }
}

impl<'a> Rule<'a> {
    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u8(self.kind as u8);
        writer.u64(u64::from(self.priority as u32));
        writer.text(self.expression);
    }

    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let number = reader.u8()?;
        let mut kinds = RuleKind::RELEASES.into_iter().chain([RuleKind::Rollout]);
        let kind = kinds.find(|kind| *kind as u8 == number);
        let kind = kind.ok_or("unknown gray rule type")?;
        let priority = reader.u32()? as i32;
        Ok(Self { kind, expression: reader.text()?, priority })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gray_rules_match_a_client_address_or_tag() {
        let beta = |expression| Rule { kind: RuleKind::Beta, expression, priority: 0 };
        let tag = |expression| Rule { kind: RuleKind::Tag, expression, priority: 0 };
        let client = Labels::new("10.0.0.1", Some("t1"));
        let table = [
            (beta("10.0.0.1"), true),
            (beta("10.0.0.2,10.0.0.1"), true),
            (beta("10.0.0.2, 10.0.0.1"), true),
            (beta("10.0.0.11"), false),
            (beta(""), false),
            (tag("t1"), true),
            (tag("t2"), false),
        ];
        for (rule, expected) in table {
            assert_eq!(rule.matches(client), expected, "{rule:?}");
        }
        assert!(!tag("").matches(Labels::new("", None)));
    }

    /// The expected bytes pin the stored format of a rule: kind, priority, expression.
    #[test]
    fn label_rule_encoding_is_stable() {
        for (kind, bytes) in [
            (RuleKind::SingleLabel, b"\x03\x07\x03a=b"),
            (RuleKind::MultiLabel, b"\x04\x07\x03a=b"),
        ] {
            let rule = Rule { kind, expression: "a=b", priority: 7 };
            let mut writer = Writer::with_capacity(8);
            rule.write(&mut writer);
            assert_eq!(writer.finish(), bytes);
            assert_eq!(Rule::read(&mut Reader::new(bytes)), Ok(rule));
        }
    }
}
