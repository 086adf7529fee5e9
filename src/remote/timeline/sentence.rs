//! Renders the sentence of a row for a terminal.

use super::text::{list, names, namespace_prefix};
use crate::output::pluralize;
use nacre_messages::sentences::{Phrase, Sentence, Word};
use nacre_messages::timeline::TimelineEvent;

/// Returns `None` if no user has caused the event. The caller escapes the result.
pub fn describe(row: &TimelineEvent, with_namespace: bool) -> Option<String> {
    let Sentence { phrase, facts } = row.sentence.as_ref()?;

    let mut texts = vec![render_phrase(row, phrase).trim_end().to_owned()];
    texts.extend(facts.iter().map(|fact| render_word(row, fact)));

    let with_namespace = with_namespace && !phrase.words.contains_key("namespace");
    Some(namespace_prefix(row, with_namespace) + &texts.join("; "))
}

fn render_phrase(row: &TimelineEvent, phrase: &Phrase) -> String {
    let mut rendered = String::new();
    for (text, word) in phrase.parts() {
        rendered += text;
        rendered.extend(word.map(|word| render_word(row, word)));
    }
    rendered
}

fn render_word(row: &TimelineEvent, word: &Word) -> String {
    match word {
        Word::Phrase { phrase } => render_phrase(row, phrase),
        Word::Text { text }
        | Word::Code { text }
        | Word::Name { name: text }
        | Word::User { name: text }
        | Word::Namespace { id: text }
        | Word::Resource { pattern: text } => text.clone(),
        Word::Change { id } => format!("change {id}"),
        Word::Subjects => names(row),
        Word::Addresses { addresses, total } => list(addresses.iter().cloned(), *total),
        Word::Instances { count, total } => {
            format!("{count} of {}", pluralize(*total as usize, "instance"))
        }
        Word::Listeners { count } => pluralize(*count as usize, "listener"),
    }
}
