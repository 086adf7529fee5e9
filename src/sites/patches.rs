//! Sends a service that a reader already has as the instances that were added and removed.

use crate::wire;
use nacre_proto::typed::site::{ExportedService, ServicePatch};
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::host::Host;
use std::collections::{BTreeMap, BTreeSet};

/// The origin's record of one reader: the sorted fingerprints of each service's instances.
#[derive(Debug, Default)]
pub struct PatchEncoder(BTreeMap<ServiceKey, Box<[u64]>>);

impl PatchEncoder {
    /// Records that `service` is being sent, and turns it into a patch if the reader has a base.
    pub fn encode(&mut self, key: &ServiceKey, service: Option<&mut ExportedService>) {
        let old = self.0.remove(key);
        let Some(service) = service.filter(|it| it.instances.len() > 1) else { return };

        let mut new = Box::from_iter(service.instances.iter().map(|it| it.fingerprint));
        new.sort_unstable();
        // A patch cannot tell identical instances apart.
        if new.windows(2).any(|pair| pair[0] == pair[1]) {
            return;
        }

        if let Some(old) = old {
            service.instances.retain(|it| old.binary_search(&it.fingerprint).is_err());
            let removed = old.into_iter().filter(|it| new.binary_search(it).is_err());
            service.patch = Some(ServicePatch {
                removed_fingerprints: removed.collect(),
                instances_digest: wire::digest(&new),
            });
        }
        self.0.insert(key.clone(), new);
    }
}

/// The instances that `patch` keeps, with their fingerprints.
pub fn kept_instances(
    patch: &ServicePatch,
    hosts: &[Host],
    fingerprints: &[u64],
) -> (Vec<Host>, Vec<u64>) {
    let removed = BTreeSet::from_iter(&patch.removed_fingerprints);
    let kept = hosts.iter().zip(fingerprints).filter(|(_, it)| !removed.contains(it));
    kept.map(|(host, fingerprint)| (host.clone(), *fingerprint)).unzip()
}
