//! Whether the cluster is healthy: `/v3/console/nacre/verdict`.

#[cfg(test)]
mod manual;

use crate::expiry::Expiry;
use crate::reasons::Reason;
use crate::verdict::Verdict;
pub use nacre_types::check::{Check, Severity};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterHealth {
    pub verdict: Verdict,
    pub findings: Vec<HealthFinding>,
    /// Soonest first. Only users on call get it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expiry: Vec<Expiry>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct HealthFinding {
    /// What was checked. A later release may add checks.
    check: String,
    /// `yes` for a remark that does not affect the health.
    pub verdict: Verdict,
    /// The member that reports it. Empty for a standalone node, or if it concerns several members.
    pub node: String,
    /// In English. Only administrators get `node` and `message`.
    pub message: String,
    /// Absent if `check` is the only code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coded_message: Option<Reason>,
}

impl ClusterHealth {
    pub fn new(findings: Vec<HealthFinding>) -> Self {
        let verdict = findings.iter().map(|it| it.verdict).max().unwrap_or(Verdict::Yes);
        Self { verdict, findings, expiry: Vec::new() }
    }

    /// The exit code of `nacre status`.
    pub fn exit_code(&self, ignore_settings: bool) -> u8 {
        let counted =
            self.findings.iter().filter(|it| !(ignore_settings && it.is_about_settings()));
        counted.map(|it| it.verdict).max().unwrap_or(Verdict::Yes).exit_code()
    }

    /// Keeps only the names of the checks that did not pass.
    pub fn without_details(&self) -> Self {
        let failed =
            self.findings.iter().filter(|it| it.verdict != Verdict::Yes || it.is_warning());
        let mut findings: Vec<_> = failed.map(HealthFinding::without_details).collect();
        findings.sort();
        findings.dedup();
        Self::new(findings)
    }
}

impl HealthFinding {
    pub fn new(check: Check, message: impl Into<String>) -> Self {
        let verdict = match check.severity() {
            Severity::Fault => Verdict::No,
            Severity::Unknown => Verdict::Unknown,
            Severity::Warning | Severity::Note => Verdict::Yes,
        };
        Self {
            check: check.name().to_owned(),
            verdict,
            node: String::new(),
            message: message.into(),
            coded_message: None,
        }
    }

    pub fn from_reason(check: Check, reason: Reason) -> Self {
        let finding = Self::new(check, &reason.text);
        Self { coded_message: Some(reason), ..finding }
    }

    /// Evidence that could not be read.
    pub fn unreadable(message: impl Into<String>) -> Self {
        Self::new(Check::Unreadable, message)
    }

    /// The name of the check. A member of a later release may report one that is no [`Check`].
    pub fn name(&self) -> &str {
        &self.check
    }

    pub fn is(&self, check: Check) -> bool {
        self.check == check.name()
    }

    pub fn is_about_settings(&self) -> bool {
        self.is(Check::Settings) || self.is(Check::RollingChange) || self.is(Check::WebhookSettings)
    }

    /// Whether it needs attention, although it does not affect the verdict.
    pub fn is_warning(&self) -> bool {
        Check::ALL.iter().any(|check| check.severity() == Severity::Warning && self.is(*check))
    }

    fn without_details(&self) -> Self {
        Self { node: String::new(), message: String::new(), coded_message: None, ..self.clone() }
    }

    pub fn on_node(self, node: &str) -> Self {
        Self { node: node.to_owned(), ..self }
    }
}

impl fmt::Display for HealthFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = match self.verdict {
            Verdict::Yes if self.is_warning() => "WARNING",
            Verdict::Yes => "NOTE",
            Verdict::Unknown => "UNKNOWN",
            Verdict::No => "ALERT",
        };
        let check = format!("{label} {}", self.check);
        let message = match &*self.message {
            "" if self.verdict == Verdict::Unknown => "a member has not reported its health",
            message => message,
        };
        let parts = [&*self.node, &check, message].into_iter().filter(|it| !it.is_empty());
        f.write_str(&parts.collect::<Vec<_>>().join(": "))
    }
}
