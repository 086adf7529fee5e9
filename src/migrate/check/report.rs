//! The findings of a check, the answers that follow from them, and their text and JSON.

use crate::diff::indent;
use crate::side::Server;
use nacre_messages::verdict::Verdict;
use serde_json::{Map, Value, json};

/// Items of a finding that the text and the JSON list; the rest are only counted.
const TEXT_ITEMS_MAX: usize = 20;
const JSON_ITEMS_MAX: usize = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    Move,
    Switch,
    Stop,
}

impl Question {
    pub const ALL: [Self; 3] = [Self::Move, Self::Switch, Self::Stop];

    fn key_and_title(self) -> (&'static str, &'static str) {
        match self {
            Self::Move => ("move", "Can this installation move?"),
            Self::Switch => ("switch", "Is it safe to switch clients?"),
            Self::Stop => ("stop", "Is it safe to stop Nacos?"),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Ok,
    Warning,
    /// Unknown, and no further run can find it out: the server has no API for it.
    Hidden,
    /// Unknown, because a request failed. The answer cannot be yes.
    Missing,
    Blocker,
}

impl Status {
    fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warning => "warning",
            Self::Hidden | Self::Missing => "unknown",
            Self::Blocker => "blocker",
        }
    }

    fn answer(self) -> Verdict {
        match self {
            Self::Ok | Self::Warning | Self::Hidden => Verdict::Yes,
            Self::Missing => Verdict::Unknown,
            Self::Blocker => Verdict::No,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Finding {
    /// What was checked. Scripts rely on these names.
    pub topic: &'static str,
    pub status: Status,
    pub text: String,
    pub items: Vec<String>,
}

impl Finding {
    pub fn new(topic: &'static str, status: Status, text: impl Into<String>) -> Self {
        Self { topic, status, text: text.into(), items: Vec::new() }
    }

    /// A finding about `items`; `None` if there are none.
    pub fn listing(
        topic: &'static str,
        status: Status,
        text: &str,
        items: Vec<String>,
    ) -> Option<Self> {
        (!items.is_empty()).then(|| Self { items, ..Self::new(topic, status, text) })
    }

    fn to_text(&self) -> String {
        const ITEM_INDENT: usize = 13;
        let mut text = format!("  {:<8} {}: {}\n", self.status.name(), self.topic, self.text);
        text.extend(self.items.iter().take(TEXT_ITEMS_MAX).map(|item| indent(item, ITEM_INDENT)));
        if self.items.len() > TEXT_ITEMS_MAX {
            text +=
                &indent(&format!("and {} more", self.items.len() - TEXT_ITEMS_MAX), ITEM_INDENT);
        }
        text
    }

    fn to_json(&self) -> Value {
        json!({
            "topic": self.topic,
            "status": self.status.name(),
            "decisive": self.status.answer() != Verdict::Yes,
            "text": self.text,
            "items": self.items.iter().take(JSON_ITEMS_MAX).collect::<Vec<_>>(),
            "item_count": self.items.len(),
        })
    }
}

/// The findings for one question.
pub(super) struct Section {
    pub question: Question,
    pub findings: Vec<Finding>,
    /// A JSON object with further fields of this question.
    pub details: Value,
}

impl Section {
    fn answer(&self) -> Verdict {
        self.findings.iter().map(|it| it.status.answer()).max().unwrap_or(Verdict::Unknown)
    }
}

/// The result of a check.
pub struct Report {
    /// The address, product and version of the old and the new server.
    servers: [[String; 3]; 2],
    sections: Vec<Section>,
}

impl Report {
    pub(super) fn new(sides: [&Server; 2], sections: Vec<Section>) -> Self {
        let describe =
            |it: &Server| [it.http.base_url(), it.product, &it.version].map(str::to_owned);
        Self { servers: sides.map(describe), sections }
    }

    /// No if any answer is no, otherwise unknown if any is unknown.
    pub fn answer(&self) -> Verdict {
        self.sections.iter().map(Section::answer).max().unwrap_or(Verdict::Unknown)
    }

    /// The report for a terminal. It has text from the servers, so the caller must escape it.
    pub fn to_text(&self) -> String {
        let describe =
            |[address, product, version]: &[String; 3]| format!("{address} ({product} {version})");
        let [old, new] = self.servers.each_ref().map(describe);
        let mut text = format!("from {old} to {new}\n");

        for section in &self.sections {
            let (_, title) = section.question.key_and_title();
            // For a rollback, the servers are swapped.
            let title = title.replace("Nacos", &self.servers[0][1]);
            text += &format!("\n{title} {}\n", section.answer().name().to_uppercase());
            text.extend(section.findings.iter().map(Finding::to_text));
        }
        text
    }

    /// The report in the format that `docs/migration-reference.md` describes.
    pub fn to_json(&self) -> Value {
        let mut questions = Map::new();
        for section in &self.sections {
            let mut fields = section.details.clone();
            fields["answer"] = section.answer().name().into();
            fields["findings"] = section.findings.iter().map(Finding::to_json).collect();
            questions.insert(section.question.key_and_title().0.to_owned(), fields);
        }

        let [old, new] = self.servers.each_ref().map(|[address, product, version]| {
            json!({ "address": address, "product": product, "version": version })
        });
        json!({ "answer": self.answer().name(), "old": old, "new": new, "questions": questions })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_evidence_prevents_a_yes_but_not_a_no() {
        for (statuses, expected) in [
            (&[Status::Ok, Status::Warning, Status::Hidden][..], Verdict::Yes),
            (&[Status::Ok, Status::Missing], Verdict::Unknown),
            (&[Status::Blocker, Status::Missing], Verdict::No),
        ] {
            let findings = statuses.iter().map(|status| Finding::new("t", *status, "")).collect();
            let section = Section { question: Question::Stop, findings, details: json!({}) };
            assert_eq!(section.answer(), expected);
        }
    }

    #[test]
    fn long_lists_are_cut_and_counted() {
        let finding =
            Finding::listing("t", Status::Blocker, "", vec!["x".to_owned(); 1_001]).unwrap();
        assert!(finding.to_text().ends_with("and 981 more\n"));

        let json = finding.to_json();
        assert_eq!(json["items"].as_array().unwrap().len(), JSON_ITEMS_MAX);
        assert_eq!(json["item_count"], 1_001);
    }
}
