//! A reconciler's cache of Kubernetes objects in one leader term, and its work queue.

use super::leader_term::LeaderTerm;
use super::object_cache::ObjectCache;
use super::objects::Kind;
use super::watch_event::{ObjectChange, WatchEvent};
use std::collections::{BTreeMap, BTreeSet};

/// The resource kind and the namespace, or all namespaces, that a watch covers.
pub type WatchScope = (Kind, Option<String>);

#[derive(Debug, Default)]
pub struct InformerCache {
    term: u64,
    pub objects: ObjectCache,
    /// The namespace of each scope that has not been fully listed yet, by scope index. Objects in
    /// these namespaces are not reconciled, because they would appear deleted.
    unlisted: BTreeMap<usize, Option<String>>,
    /// The work queue: the due time in milliseconds of each object, by `namespace/name`.
    pub due: BTreeMap<String, u64>,
    /// Objects whose reconciliation is deferred until their namespace has been fully listed.
    deferred: BTreeSet<String>,
    /// Objects that failed to reconcile: the number of consecutive failures, and the last error.
    pub failures: BTreeMap<String, (u32, String)>,
}

impl InformerCache {
    pub fn term(&self) -> u64 {
        self.term
    }

    pub fn is_current(&self, leader: &LeaderTerm) -> bool {
        self.term > 0 && leader.current_term() == self.term
    }

    /// Whether the cache has all objects of this namespace.
    pub fn has_synced(&self, namespace: &str) -> bool {
        self.unlisted.values().all(|scope| scope.as_ref().is_some_and(|name| name != namespace))
    }

    /// Applies a watch event and queues the affected objects. True if it starts a new leader term.
    pub fn apply(&mut self, event: WatchEvent, leader: &LeaderTerm, scopes: &[WatchScope]) -> bool {
        // Apply events even while inactive: a leader can lose and regain its quorum in one term
        // without restarting its watches, which do not resend events.
        if event.term < leader.current_term().max(self.term) {
            return false;
        }
        let is_new_term = event.term != self.term;
        if is_new_term {
            let unlisted = scopes.iter().map(|(_, namespace)| namespace.clone()).enumerate();
            *self = Self { term: event.term, unlisted: unlisted.collect(), ..Self::default() };
        }
        let mut touched = BTreeSet::new();
        match event.change {
            ObjectChange::Listed { scope, objects } => {
                let (kind, namespace) = &scopes[scope];
                self.objects.replace_scope((*kind, namespace.as_deref()), objects, &mut touched);
                self.unlisted.remove(&scope);
                touched.append(&mut self.deferred);
            }
            ObjectChange::Applied(object) => self.objects.put(object, &mut touched),
            ObjectChange::Deleted(object) => {
                self.objects.remove(object.kind(), &object.metadata().key(), &mut touched);
            }
        }
        self.due.extend(touched.into_iter().map(|object| (object, 0)));
        is_new_term
    }

    pub fn next_due_ms(&self) -> Option<u64> {
        self.due.values().min().copied()
    }

    pub fn dequeue_due_objects(&mut self, now_ms: u64, count: usize) -> Vec<String> {
        let due = self.due.extract_if(.., |_, at_ms| *at_ms <= now_ms).take(count);
        let due: Vec<String> = due.map(|(object, _)| object).collect();
        let is_listed = |key: &String| self.has_synced(key.split('/').next().unwrap_or_default());
        let (ready, deferred): (Vec<_>, Vec<_>) = due.into_iter().partition(is_listed);
        self.deferred.extend(deferred);
        ready
    }

    /// Records a failure. Returns the consecutive failure count, and whether the error has changed.
    pub fn record_failure(&mut self, object: &str, error: &str) -> (u32, bool) {
        let (count, last_error) = self.failures.entry(object.to_owned()).or_default();
        *count += 1;
        let is_new = last_error != error;
        if is_new {
            *last_error = error.to_owned();
        }
        (*count, is_new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_event(term: u64, scope: usize) -> WatchEvent {
        WatchEvent { term, change: ObjectChange::Listed { scope, objects: Vec::new() } }
    }

    #[test]
    fn namespace_is_reconciled_only_after_it_is_listed_in_this_term() {
        let (mut cache, leader) = (InformerCache::default(), LeaderTerm::default());
        let scopes = ["a", "b"].map(|name| (Kind::Service, Some(name.to_owned())));
        leader.set_term(Some(2));
        assert!(!cache.apply(list_event(1, 1), &leader, &scopes), "an old term");
        assert!(cache.apply(list_event(2, 0), &leader, &scopes) && cache.is_current(&leader));
        cache.due.extend([("a/x".to_owned(), 0), ("b/x".to_owned(), 0)]);
        assert_eq!(cache.dequeue_due_objects(0, 9), ["a/x"]);
        assert_eq!(cache.next_due_ms(), None);
        assert!(!cache.apply(list_event(2, 1), &leader, &scopes));
        assert_eq!(cache.dequeue_due_objects(0, 9), ["b/x"]);
        leader.set_term(Some(3));
        assert!(!cache.is_current(&leader));
        assert!(cache.apply(list_event(3, 1), &leader, &scopes) && !cache.has_synced("a"));
    }

    #[test]
    fn due_objects_are_dequeued_once() {
        let due = [("a", 0), ("b", 5), ("c", 0)].map(|(key, at)| (key.to_owned(), at)).into();
        let mut cache = InformerCache { due, ..InformerCache::default() };
        assert_eq!(cache.dequeue_due_objects(4, 1), ["a"]);
        assert_eq!(cache.dequeue_due_objects(4, 9), ["c"]);
        assert_eq!(cache.next_due_ms(), Some(5));
        assert_eq!(
            [cache.record_failure("a", "x"), cache.record_failure("a", "x")],
            [(1, true), (2, false)]
        );
    }
}
