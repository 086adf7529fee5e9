//! Immutable copies of the exported services, from which any core builds linked services.
//!
//! A copy contains only its service's own instances, so links are not transitive.

use crate::key::ServiceKey;
use crate::naming::host::Host;
use crate::naming::view::ServiceMetadata;
use std::sync::Arc;

/// Number of hash buckets. A change copies only the bucket list and one bucket.
const BUCKETS: usize = 128;

/// Where the instances of a copy are registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provenance {
    Local,
    /// At another site.
    Mirror,
    /// At another site, which has not confirmed them recently.
    StaleMirror,
}

/// The instances of an exported or mirrored service, with administrators' overrides. Never empty.
#[derive(Debug, Clone, PartialEq)]
pub struct SourceCopy {
    pub key: ServiceKey,
    pub hosts: Arc<[Host]>,
    /// A mirror's instances as its origin has them, if an operator has disabled some in `hosts`.
    pub origin_hosts: Option<Arc<[Host]>>,
    pub metadata: Option<ServiceMetadata>,
    /// The monotonic time before which this copy is not rebuilt; this paces large services.
    pub paced_until_ms: u64,
    pub provenance: Provenance,
}

type Bucket = Vec<Arc<SourceCopy>>;

#[derive(Debug, Clone)]
pub struct SourceCopies(Vec<Arc<Bucket>>);

impl Default for SourceCopies {
    fn default() -> Self {
        Self(std::iter::repeat_n(Arc::default(), BUCKETS).collect())
    }
}

fn search_bucket(bucket: &Bucket, key: &ServiceKey) -> Result<usize, usize> {
    bucket.binary_search_by(|copy| copy.key.cmp(key))
}

impl SourceCopies {
    pub fn get(&self, key: &ServiceKey) -> Option<&Arc<SourceCopy>> {
        let bucket = &self.0[key.slot() as usize % BUCKETS];
        search_bucket(bucket, key).ok().map(|at| &bucket[at])
    }

    pub fn set(&mut self, key: &ServiceKey, copy: Option<Arc<SourceCopy>>) {
        let bucket = Arc::make_mut(&mut self.0[key.slot() as usize % BUCKETS]);
        match (search_bucket(bucket, key), copy) {
            (Ok(at), Some(copy)) => bucket[at] = copy,
            (Ok(at), None) => _ = bucket.remove(at),
            (Err(at), Some(copy)) => bucket.insert(at, copy),
            (Err(_), None) => {}
        }
    }

    /// The exported services of a namespace, in no particular order.
    pub fn keys_in_namespace(&self, namespace: &str) -> Vec<&ServiceKey> {
        let (prefix, mut keys) = (format!("{namespace}@@"), Vec::new());
        for bucket in &self.0 {
            let start = bucket.partition_point(|copy| *copy.key.text() < *prefix);
            let rest = bucket[start..].iter().map(|copy| &copy.key);
            keys.extend(rest.take_while(|key| key.text().starts_with(&prefix)));
        }
        keys
    }

    /// Returns the services whose copies differ between two tables. The flag is true if the service
    /// is in only one of them.
    pub fn differing_services<'a>(&'a self, other: &'a Self) -> Vec<(&'a ServiceKey, bool)> {
        let mut found = Vec::new();
        for (left, right) in self.0.iter().zip(&other.0).filter(|(a, b)| !Arc::ptr_eq(a, b)) {
            let (mut left, mut right) = (&left[..], &right[..]);
            while let (Some(a), Some(b)) = (left.first(), right.first()) {
                let mut order = std::cmp::Ordering::Equal;
                if !Arc::ptr_eq(a, b) {
                    order = a.key.cmp(&b.key);
                    found.push((if order.is_le() { &a.key } else { &b.key }, order.is_ne()));
                }
                left = &left[usize::from(order.is_le())..];
                right = &right[usize::from(order.is_ge())..];
            }
            found.extend(left.iter().chain(right).map(|copy| (&copy.key, true)));
        }
        found
    }
}
