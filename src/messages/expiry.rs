//! What expires, and when. The status of a node and the health of the cluster list it.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The kinds of [`Expiry`].
pub const CERTIFICATE: &str = "certificate";
pub const CLIENT_CA: &str = "client CA";
pub const CA: &str = "CA";
pub const API_TOKEN: &str = "API token";

pub const CA_REMEDY: &str = "renew it (for a CA of nacre: nacre tls DIRECTORY --renew-ca)";

/// A terminal shows only this many API tokens with a warning, and as many without.
const TOKENS_SHOWN_MAX: usize = 10;

/// When a certificate, a CA or an API token expires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Expiry {
    #[cfg_attr(test, schemars(extend("enum" = ["certificate", "client CA", "CA", "API token"])))]
    pub kind: String,
    /// The port, the token, or the setting or site that has the CA.
    pub name: String,
    pub expires_s: u64,
    /// Negative after the expiry.
    pub left_s: i64,
    /// Whether it is time to replace it.
    pub near: bool,
    /// The members that have it. Absent if all do that have responded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

impl Expiry {
    /// `warning_s` is how long before the expiry it is near.
    pub fn new(kind: &str, name: &str, expires_s: u64, warning_s: u64, now_s: u64) -> Self {
        let left_s = expires_s as i64 - now_s as i64;
        Self {
            kind: kind.to_owned(),
            name: name.to_owned(),
            expires_s,
            left_s,
            near: left_s < warning_s as i64,
            nodes: Vec::new(),
        }
    }

    /// Orders entries, soonest first, and identifies them across nodes.
    fn key(&self) -> (u64, &str, &str) {
        (self.expires_s, &self.kind, &self.name)
    }
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, nodes, .. } = self;
        match &**kind {
            API_TOKEN => write!(f, "{kind} {name}")?,
            CA => write!(f, "CA of {name}")?,
            _ => write!(f, "{name} {kind}")?,
        }

        let duration = format_duration(self.left_s.unsigned_abs());
        match self.left_s < 0 {
            true => write!(f, " expired {duration} ago")?,
            false => write!(f, " expires in {duration}")?,
        }
        if nodes.is_empty() { Ok(()) } else { write!(f, " on {}", nodes.join(", ")) }
    }
}

/// Sorts entries, soonest first.
pub fn sort(entries: &mut [Expiry]) {
    entries.sort_by(|one, other| one.key().cmp(&other.key()));
}

/// Combines the lists of the given members, soonest first.
pub fn merge(lists: &[(&str, &[Expiry])]) -> Vec<Expiry> {
    let mut merged = std::collections::BTreeMap::new();
    for (node, entries) in lists {
        for entry in *entries {
            let combined = merged.entry(entry.key()).or_insert_with(|| entry.clone());
            combined.nodes.push((*node).to_owned());
        }
    }

    for entry in merged.values_mut() {
        entry.nodes.sort();
        if entry.nodes.len() == lists.len() || entry.kind == API_TOKEN {
            entry.nodes.clear();
        }
    }
    merged.into_values().collect()
}

/// One unescaped line for each entry, but only a count for the later API tokens.
pub fn describe(entries: &[Expiry]) -> Vec<String> {
    let mut lines = Vec::new();
    // Counted apart, so that short-lived tokens do not hide a warning.
    let mut tokens_by_urgency = [0; 2];
    let mut hidden = 0;
    for entry in entries {
        let tokens = &mut tokens_by_urgency[usize::from(entry.near)];
        *tokens += usize::from(entry.kind == API_TOKEN);
        match (&*entry.kind, entry.near) {
            (API_TOKEN, _) if *tokens > TOKENS_SHOWN_MAX => hidden += 1,
            (CA | CLIENT_CA, true) => lines.push(format!("WARNING {entry}; {CA_REMEDY}")),
            (_, true) => lines.push(format!("WARNING {entry}; replace it")),
            (_, false) => lines.push(entry.to_string()),
        }
    }

    if hidden > 0 {
        lines.push(format!("API tokens that are not shown: {hidden}; see nacre token list"));
    }
    lines
}

/// Formats a duration with its two largest units, such as `3 d 4 h`.
pub fn format_duration(seconds: u64) -> String {
    let (days, hours) = (seconds / 86_400, seconds / 3_600 % 24);
    let (minutes, rest) = (seconds / 60 % 60, seconds % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{rest} s"),
        (0, 0, _) => format!("{minutes} min {rest} s"),
        (0, ..) => format!("{hours} h {minutes} min"),
        _ => format!("{days} d {hours} h"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_list_names_the_nodes_that_differ() {
        let entry = |kind, expires_s| Expiry::new(kind, "http", expires_s, 10, 0);
        let renewed = [entry(CERTIFICATE, 50), entry(CLIENT_CA, 30)];
        let forgotten = [entry(CERTIFICATE, 5), entry(CLIENT_CA, 30)];

        assert_eq!(
            describe(&merge(&[("c", &renewed), ("b", &forgotten), ("a", &renewed)])),
            [
                "WARNING http certificate expires in 5 s on b; replace it",
                "http client CA expires in 30 s",
                "http certificate expires in 50 s on a, c",
            ]
        );
    }

    #[test]
    fn many_tokens_do_not_hide_a_certificate() {
        let mut entries = vec![Expiry::new(API_TOKEN, "t", 5, 0, 0); 30];
        entries.push(Expiry::new(CERTIFICATE, "http", 9, 0, 0));

        assert_eq!(
            describe(&entries)[TOKENS_SHOWN_MAX..],
            [
                "http certificate expires in 9 s",
                "API tokens that are not shown: 20; see nacre token list"
            ]
        );
    }
}
