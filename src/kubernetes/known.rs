//! What a thread knows of Kubernetes in one term as the active node, and what it has to do.

use super::news::News;
use super::objects::Kind;
use super::turn::Turn;
use super::world::World;
use std::collections::{BTreeMap, BTreeSet};

/// What a watch follows: a kind, in one namespace or in all.
pub type Scope = (Kind, Option<String>);

#[derive(Debug, Default)]
pub struct Known {
    term: u64,
    pub world: World,
    /// Numbers of the watches that have listed everything once. What was not listed yet is not
    /// gone, so nothing is done before all have.
    listed: BTreeSet<usize>,
    /// Why watches have no answer.
    silent: BTreeMap<usize, String>,
    /// Services that are to be compared, by their keys in Kubernetes, and when, ms.
    pub due: BTreeMap<String, u64>,
    /// Those that could not be brought in line: how often, and why.
    pub refused: BTreeMap<String, (u32, String)>,
}

/// What a piece of news has begun.
#[derive(Debug, PartialEq, Eq)]
pub enum Begun {
    Nothing,
    /// A new term: what was known before does not count.
    Term,
    /// Everything was listed once.
    Work,
}

impl Known {
    pub fn term(&self) -> u64 {
        self.term
    }

    pub fn is_active(&self, turn: &Turn, scopes: &[Scope]) -> bool {
        self.term > 0 && turn.now() == self.term && self.has_all(scopes)
    }

    fn has_all(&self, scopes: &[Scope]) -> bool {
        self.listed.len() == scopes.len()
    }

    /// Takes a piece of news. What it concerns is due at once.
    pub fn take(&mut self, news: News, turn: &Turn, scopes: &[Scope]) -> Begun {
        let (term, mut begun) = (news.term(), Begun::Nothing);
        // A leader can lose its quorum and regain it in the same term, unnoticed by its watches.
        // Their events are not sent again, so they count while it is inactive.
        if term < turn.now().max(self.term) {
            return begun;
        }
        if term != self.term {
            *self = Self { term, ..Self::default() };
            begun = Begun::Term;
        }
        let mut touched = BTreeSet::new();
        match news {
            News::Listed { number, objects, .. } => {
                let (kind, scope) = &scopes[number];
                self.world.replace((*kind, scope.as_deref()), objects, &mut touched);
                if self.listed.insert(number) && self.has_all(scopes) {
                    begun = Begun::Work;
                }
            }
            News::Changed { object, .. } => self.world.put(object, &mut touched),
            News::Gone { object, .. } => {
                self.world.remove(object.kind(), &object.metadata().key(), &mut touched);
            }
            News::Silent { number, why, .. } => self.note_silence(number, why),
            News::Answers { number, .. } => self.note_answer(number),
        }
        self.due.extend(touched.into_iter().map(|object| (object, 0)));
        begun
    }

    fn note_silence(&mut self, number: usize, why: String) {
        if !self.silent.values().any(|known| *known == why) {
            tracing::warn!(error = %why, "Kubernetes watch failed; keeping the last state and retrying");
        }
        self.silent.insert(number, why);
    }

    fn note_answer(&mut self, number: usize) {
        if self.silent.remove(&number).is_some() && self.silent.is_empty() {
            tracing::warn!("Kubernetes watches have recovered");
        }
    }

    /// When the next service is due.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.due.values().min().copied()
    }

    /// Takes up to so many services that are due.
    pub fn take_due(&mut self, now_ms: u64, count: usize) -> Vec<String> {
        let is_due = |(_, at_ms): &(&String, &u64)| **at_ms <= now_ms;
        let due = self.due.iter().filter(is_due).take(count);
        let due: Vec<String> = due.map(|(object, _)| object.clone()).collect();
        for object in &due {
            self.due.remove(object);
        }
        due
    }

    /// Notes that a service could not be brought in line. Returns how often in a row, and whether
    /// the reason is a new one.
    pub fn refuse(&mut self, object: &str, why: &str) -> (u32, bool) {
        let (times, before) = self.refused.entry(object.to_owned()).or_default();
        *times += 1;
        let is_new = before != why;
        if is_new {
            *before = why.to_owned();
        }
        (*times, is_new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(term: u64, number: usize) -> News {
        News::Listed { term, number, objects: Vec::new() }
    }

    #[test]
    fn nothing_is_done_before_everything_was_listed_in_this_term() {
        let (mut known, turn) = (Known::default(), Turn::default());
        let scopes = [(Kind::Service, None), (Kind::Slice, None)];
        assert_eq!(known.take(listed(1, 0), &turn, &scopes), Begun::Term);
        assert!(!known.is_active(&turn, &scopes));
        turn.set(Some(2));
        assert_eq!(known.take(listed(1, 0), &turn, &scopes), Begun::Nothing, "an old term");
        assert_eq!(known.take(listed(2, 0), &turn, &scopes), Begun::Term);
        assert!(!known.is_active(&turn, &scopes));
        assert_eq!(known.take(listed(2, 1), &turn, &scopes), Begun::Work);
        assert_eq!(known.take(listed(2, 1), &turn, &scopes), Begun::Nothing, "only once");
        assert!(known.is_active(&turn, &scopes));
        turn.set(Some(3));
        assert!(!known.is_active(&turn, &scopes));
        assert_eq!(known.take(listed(3, 1), &turn, &scopes), Begun::Term);
        assert!(!known.is_active(&turn, &scopes));
    }

    #[test]
    fn what_is_due_is_taken_once() {
        let due = [("a", 0), ("b", 5), ("c", 0)].map(|(of, at)| (of.to_owned(), at)).into();
        let mut known = Known { due, ..Known::default() };
        assert_eq!(known.take_due(4, 1), ["a"]);
        assert_eq!(known.take_due(4, 9), ["c"]);
        assert_eq!(known.next_due_ms(), Some(5));
        assert_eq!([known.refuse("a", "x"), known.refuse("a", "x")], [(1, true), (2, false)]);
    }
}
