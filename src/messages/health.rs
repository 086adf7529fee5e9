//! Whether the cluster is healthy: `/v3/console/nacre/verdict`.

use crate::expiry::Expiry;
use crate::reasons::Reason;
use crate::verdict::Verdict;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The check that fails while a node stays late.
pub const OVERLOADED_CHECK: &str = "overloaded";

/// The checks that fail if members differ in a setting: for long, or since a recent change.
pub const SETTINGS_CHECK: &str = "settings";
pub const ROLLING_CHANGE_CHECK: &str = "rolling-change";

/// The warning that config history was deleted before its age limit. Its verdict is `yes`.
pub const HISTORY_CHECK: &str = "history";

/// The warnings that a login service is unavailable. Their verdict is `yes`: a restart is safe.
pub const LDAP_CHECK: &str = "ldap";
pub const PROVIDER_CHECK: &str = "identity-provider";

/// The checks that fail if a login service rejects the node's own credentials.
pub const LDAP_PASSWORD_CHECK: &str = "ldap-password";
pub const PROVIDER_SECRET_CHECK: &str = "identity-provider-secret";

/// The remark on the last use of the accepted token key.
pub const ACCEPTED_KEY_CHECK: &str = "accepted-token-key";

/// The checks of the webhooks. Their findings have the verdict `yes`, because a receiver's fault
/// must not stop a rolling restart.
pub const WEBHOOK_CHECKS: [&str; 3] =
    [WEBHOOK_DELIVERY_CHECK, WEBHOOK_FILTER_CHECK, WEBHOOK_SETTINGS_CHECK];
pub const WEBHOOK_DELIVERY_CHECK: &str = "webhook-delivery";
pub const WEBHOOK_FILTER_CHECK: &str = "webhook-filter";
pub const WEBHOOK_SETTINGS_CHECK: &str = "webhook-settings";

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
    /// What was checked, such as `quorum`.
    pub check: String,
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
        let mut findings: Vec<_> =
            failed.map(|it| HealthFinding::new(it.verdict, &it.check, "")).collect();
        findings.sort();
        findings.dedup();
        Self::new(findings)
    }
}

impl HealthFinding {
    pub fn new(verdict: Verdict, check: &str, message: impl Into<String>) -> Self {
        Self {
            check: check.to_owned(),
            verdict,
            node: String::new(),
            message: message.into(),
            coded_message: None,
        }
    }

    pub fn from_reason(verdict: Verdict, check: &str, reason: Reason) -> Self {
        let finding = Self::new(verdict, check, &reason.text);
        Self { coded_message: Some(reason), ..finding }
    }

    /// Evidence that could not be read.
    pub fn unreadable(message: impl Into<String>) -> Self {
        Self::new(Verdict::Unknown, "unreadable", message)
    }

    pub fn is_about_settings(&self) -> bool {
        [SETTINGS_CHECK, ROLLING_CHANGE_CHECK, WEBHOOK_SETTINGS_CHECK].contains(&&*self.check)
    }

    /// Whether it needs attention, although it does not affect the verdict.
    pub fn is_warning(&self) -> bool {
        WEBHOOK_CHECKS.contains(&&*self.check)
            || [HISTORY_CHECK, LDAP_CHECK, PROVIDER_CHECK].contains(&&*self.check)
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
