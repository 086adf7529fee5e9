//! An index of services by their DNS labels.
//!
//! Host names are case-insensitive and have only letters, digits and hyphens. So a name's label is
//! the name in lower case, with other bytes replaced by hyphens, truncated to [`LABEL_BYTES_MAX`].
//! Several names may share a label; a lookup returns up to [`MATCHES_MAX`] of them.

use crate::containers::index::RecordIndex;
use crate::containers::slab::Slab;
use crate::key::ServiceKey;
use ahash::RandomState;
use std::cell::RefCell;
use std::hash::{Hash, Hasher};

pub const LABEL_BYTES_MAX: usize = 63;

/// Maximum names returned for one label; two suffice to detect that the label is ambiguous.
pub const MATCHES_MAX: usize = 2;

pub const fn to_label_byte(byte: u8) -> u8 {
    if byte.is_ascii_alphanumeric() { byte.to_ascii_lowercase() } else { b'-' }
}

fn label_bytes(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().take(LABEL_BYTES_MAX).map(to_label_byte)
}

pub fn has_same_label(one: &str, other: &str) -> bool {
    label_bytes(one).eq(label_bytes(other))
}

/// Hash key of a namespace, group and service. Names with equal labels hash equally.
struct LabelKey<'a>([&'a str; 3]);

impl Hash for LabelKey<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let [namespace, group, service] = self.0;
        namespace.hash(state);
        for name in [group, service] {
            let (mut bytes, mut count) = ([0; LABEL_BYTES_MAX], 0);
            for byte in label_bytes(name) {
                bytes[count] = byte;
                count += 1;
            }
            bytes[..count].hash(state);
        }
    }
}

fn label_key(key: &ServiceKey) -> LabelKey<'_> {
    LabelKey([key.namespace(), key.group(), key.service()])
}

/// All service names on a directory core, indexed by DNS label. A group is stored as a key with an
/// empty service name; a namespace as a key whose group is empty too.
#[derive(Debug)]
pub struct LabelIndex {
    keys: Slab<ServiceKey>,
    by_label: RecordIndex,
}

impl LabelIndex {
    pub fn new(hasher: RandomState) -> Self {
        Self { keys: Slab::default(), by_label: RecordIndex::new(hasher) }
    }

    /// Adds a service, which must not be in the index yet.
    pub fn insert(&mut self, key: ServiceKey) {
        let at = self.keys.insert(key);
        self.by_label.insert(&label_key(&self.keys[at]), at);
    }

    pub fn remove(&mut self, key: &ServiceKey) {
        let labelled = label_key(key);
        if let Some(at) = self.by_label.find(&labelled, |at| self.keys[at] == *key) {
            self.by_label.remove(&labelled, at);
            self.keys.remove(at);
        }
    }

    /// Returns up to [`MATCHES_MAX`] services in `namespace` that have these DNS labels.
    pub fn lookup(&self, namespace: &str, group: &str, service: &str) -> Vec<ServiceKey> {
        let found = RefCell::new(Vec::new());
        let visit = |at| {
            let key = &self.keys[at];
            let is_match = key.namespace() == namespace
                && has_same_label(key.group(), group)
                && has_same_label(key.service(), service);
            let mut found = found.borrow_mut();
            if is_match {
                found.push(key.clone());
            }
            found.len() == MATCHES_MAX
        };
        self.by_label.find(&LabelKey([namespace, group, service]), visit);
        found.into_inner()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_index(names: &[&str]) -> LabelIndex {
        let mut labels = LabelIndex::new(RandomState::with_seeds(1, 2, 3, 4));
        names
            .iter()
            .for_each(|name| labels.insert(ServiceKey::from_valid("public", "A_GROUP", name)));
        labels
    }

    fn lookup_sorted(labels: &LabelIndex, service: &str) -> Vec<String> {
        let found = labels.lookup("public", "a-group", service);
        let mut found: Vec<_> = found.iter().map(|key| key.service().to_owned()).collect();
        found.sort();
        found
    }

    #[test]
    fn service_names_are_found_by_their_dns_labels() {
        let long = "x".repeat(80);
        let names = ["orders", "OrderService", "com.example.Api:1.0", "é", long.as_str()];
        let mut labels = build_index(&names);
        for (label, name) in [
            ("orders", "orders"),
            ("ORDERS", "orders"),
            ("orderservice", "OrderService"),
            ("com-example-api-1-0", "com.example.Api:1.0"),
            ("--", "é"),
            (&long[..63], long.as_str()),
        ] {
            assert_eq!(lookup_sorted(&labels, label), [name], "{label}");
        }
        for label in ["order", "orders-", "", "-", &long[..62]] {
            assert_eq!(lookup_sorted(&labels, label), [""; 0], "{label}");
        }
        assert!(labels.lookup("other", "a-group", "orders").is_empty());
        assert!(labels.lookup("public", "b-group", "orders").is_empty());
        for name in names {
            labels.remove(&ServiceKey::from_valid("public", "A_GROUP", name));
        }
        assert!(labels.keys.is_empty() && labels.by_label.is_empty());
    }

    #[test]
    fn label_lookup_returns_names_with_the_same_label_up_to_a_limit() {
        let mut labels = build_index(&["a.b", "A.B", "a-b"]);
        assert_eq!(lookup_sorted(&labels, "a-b").len(), MATCHES_MAX);
        labels.remove(&ServiceKey::from_valid("public", "A_GROUP", "a.b"));
        assert_eq!(lookup_sorted(&labels, "a-b"), ["A.B", "a-b"]);
        labels.remove(&ServiceKey::from_valid("public", "A_GROUP", "A.B"));
        assert_eq!(lookup_sorted(&labels, "a-b"), ["a-b"]);
    }
}
