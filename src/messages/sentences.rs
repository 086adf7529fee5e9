//! The sentence of a timeline row, which says what a user has done.
//!
//! [`Sentence::new`] selects the sentence and its values. The console and the command line only
//! render the result.

mod select;
mod templates;
#[cfg(test)]
mod tests;

pub use templates::PhraseKey;

use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Sentence {
    pub phrase: Phrase,
    /// Further details, which follow the phrase.
    pub facts: Vec<Word>,
}

/// A text with placeholders.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Phrase {
    pub key: PhraseKey,
    /// In English, with the names of `words` in braces.
    pub template: &'static str,
    pub words: BTreeMap<&'static str, Word>,
}

/// A value in a sentence. Its type tells how to format it, and what it can link to.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum Word {
    Phrase { phrase: Phrase },
    Text { text: String },
    Name { name: String },
    Code { text: String },
    User { name: String },
    Namespace { id: String },
    Change { id: String },
    Resource { pattern: String },
    Subjects,
    Addresses { addresses: Vec<String>, total: usize },
    Instances { count: usize, total: u64 },
    Listeners { count: u64 },
}

impl Phrase {
    /// The template's texts in order. Each has the word that follows it, except the last one.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Option<&Word>)> {
        split(self.template).map(|(text, name)| (text, name.and_then(|it| self.words.get(it))))
    }
}

/// Splits a template into texts, each with the name of the placeholder that follows it.
fn split(template: &'static str) -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
    template.split('}').map(|part| match part.split_once('{') {
        Some((text, name)) => (text, Some(name)),
        None => (part, None),
    })
}
