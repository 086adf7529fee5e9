//! The mirrored services of one mirror, which it publishes as copies in the sharing table.

use crate::error::MirrorError;
use crate::{patches, wire};
use nacre_messages::sites::MirrorStatus;
use nacre_proto::typed::site::{Checkpoint, ExportedService, Name};
use nacre_shards::budget::usage::{Amount, Ledger};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::config::sharing::rules::is_ai_registry_name;
use nacre_shards::config::sharing::sites::{DisabledInstance, Mirror};
use nacre_shards::config::table::Tables;
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::host::{Edit, Host};
use nacre_shards::naming::sources::{Provenance, SourceCopy};
use nacre_shards::naming::view::ServiceMetadata;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The memory of a service's records, besides its name and its instances.
const SERVICE_BYTES: usize = 512;

#[derive(Debug)]
struct Held {
    copy: Arc<SourceCopy>,
    /// `None` if the copy must be rebuilt even though the origin's service is unchanged.
    fingerprint: Option<u64>,
    /// The origin's fingerprints of the copy's instances, in the same order.
    instance_fingerprints: Box<[u64]>,
}

#[derive(Debug)]
pub struct ServiceCopies {
    tables: Arc<Tables>,
    held: BTreeMap<ServiceKey, Held>,
    /// The services of earlier streams that the current one has not listed.
    unlisted: BTreeSet<ServiceKey>,
    /// The sum of the fingerprints of the listed services.
    digest: u64,
    /// Why the current stream's first skipped service did not fit.
    overflow: Option<String>,
    total: Amount,
    ledger: Ledger,
    provenance: Provenance,
    /// The copies that are not yet in the table.
    changes: Vec<(ServiceKey, Option<Arc<SourceCopy>>)>,
    is_changed: bool,
    /// Applies to the copies in the table; `held` has the origin's state.
    disabled: Vec<DisabledInstance>,
    pub unsaved: Unsaved,
}

/// What has changed since the copies were last saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unsaved {
    Nothing,
    Instances,
    /// A service was added or removed.
    Names,
}

fn is_of_service(instance: &DisabledInstance, key: &ServiceKey) -> bool {
    instance.service == key.service() && instance.group == key.group()
}

fn apply_disabled(disabled: &[DisabledInstance], copy: &mut Arc<SourceCopy>) {
    let disabled = Vec::from_iter(disabled.iter().filter(|it| is_of_service(it, &copy.key)));
    if disabled.is_empty() {
        return;
    }

    let edit = Edit { enabled: Some(false), ..Edit::default() };
    let apply = |host: &Host| match disabled.iter().any(|it| host.has_addr(&it.ip, it.port as i32))
    {
        true => host.with_edit(&edit),
        false => host.clone(),
    };
    let hosts = copy.hosts.iter().map(apply).collect();

    let copy = Arc::make_mut(copy);
    copy.origin_hosts = Some(std::mem::replace(&mut copy.hosts, hosts));
}

fn footprint(copy: &SourceCopy) -> Amount {
    let instance_bytes = (SERVICE_BYTES + copy.key.text().len()) as i64;
    let hosts = copy.hosts.iter().map(|host| host.footprint(&copy.key));
    Amount { instance_bytes, ..Amount::default() } + hosts.sum()
}

fn service_key(mirror: &Mirror, name: Option<&Name>) -> Result<ServiceKey, MirrorError> {
    let key = name.and_then(|it| ServiceKey::new(&mirror.namespace, &it.group, &it.name).ok());
    key.ok_or_else(|| MirrorError::Protocol("a service has an invalid name".to_owned()))
}

impl ServiceCopies {
    pub fn new(tables: Arc<Tables>) -> Self {
        Self {
            ledger: Ledger::new(Arc::clone(tables.budget().usage())),
            tables,
            held: BTreeMap::new(),
            unlisted: BTreeSet::new(),
            digest: 0,
            overflow: None,
            total: Amount::default(),
            provenance: Provenance::StaleMirror,
            changes: Vec::new(),
            is_changed: false,
            disabled: Vec::new(),
            unsaved: Unsaved::Names,
        }
    }

    pub fn begin_listing(&mut self) {
        self.unlisted = self.held.keys().cloned().collect();
        self.digest = 0;
        self.overflow = None;
    }

    pub fn forget_fingerprints(&mut self) {
        self.held.values_mut().for_each(|held| held.fingerprint = None);
    }

    pub fn apply(
        &mut self,
        mirror: &Mirror,
        services: &[ExportedService],
        removed: &[Name],
    ) -> Result<(), MirrorError> {
        let mut apply_all = || {
            for name in removed {
                self.remove(&service_key(mirror, Some(name))?);
            }
            services.iter().try_for_each(|service| self.put(mirror, service))
        };

        let result = apply_all();
        self.publish();
        result
    }

    /// Takes a service's fingerprint out of the digest, before it is replaced or removed.
    fn unlist(&mut self, key: &ServiceKey) {
        if !self.unlisted.remove(key) {
            let listed = self.held.get(key).and_then(|held| held.fingerprint);
            self.digest = self.digest.wrapping_sub(listed.unwrap_or(0));
        }
    }

    fn put(&mut self, mirror: &Mirror, service: &ExportedService) -> Result<(), MirrorError> {
        let key = service_key(mirror, service.name.as_ref())?;
        self.unlist(&key);
        self.digest = self.digest.wrapping_add(service.fingerprint);

        // A copy from nacre 0.3 lacks the fingerprints of its instances, which patches refer to.
        let instances_digest = wire::digest(service.instances.iter().map(|it| &it.fingerprint));
        let is_unchanged = |old: &Held| {
            old.fingerprint == Some(service.fingerprint)
                && wire::digest(&old.instance_fingerprints) == instances_digest
        };
        // After an overflow, a patch may lack its base.
        let is_skipped = service.patch.is_some() && self.overflow.is_some();
        if is_skipped || self.held.get(&key).is_some_and(is_unchanged) {
            return Ok(());
        }

        // Skip what does not fit, and fail only at the checkpoint: its removals may make room.
        let new = self.build_copy(mirror, key, service)?;
        if let Err(text) = self.store(mirror, new) {
            self.overflow.get_or_insert(text);
        }
        Ok(())
    }

    /// Adds a peer's copies of the services that this node lacks, as if from an earlier stream.
    pub fn adopt(
        &mut self,
        mirror: &Mirror,
        services: &[ExportedService],
    ) -> Result<(), MirrorError> {
        // The peer has already renamed the clusters.
        let mirror = &Mirror { cluster_names: Vec::new(), ..mirror.clone() };
        let result = services.iter().try_for_each(|service| {
            let key = service_key(mirror, service.name.as_ref())?;
            if !self.held.contains_key(&key) {
                let new = self.build_copy(mirror, key.clone(), service)?;
                self.store(mirror, Held { fingerprint: None, ..new })
                    .map_err(MirrorError::TooLarge)?;
                self.unlisted.insert(key);
            }
            Ok(())
        });

        self.publish();
        result
    }

    fn build_copy(
        &self,
        mirror: &Mirror,
        key: ServiceKey,
        service: &ExportedService,
    ) -> Result<Held, MirrorError> {
        let base = self.held.get(&key).filter(|it| it.fingerprint.is_some());
        let kept = service.patch.as_ref().zip(base).map(|(patch, base)| {
            patches::kept_instances(patch, &base.copy.hosts, &base.instance_fingerprints)
        });
        let (mut hosts, mut fingerprints) = kept.unwrap_or_default();
        for instance in &service.instances {
            hosts.push(wire::import_instance(mirror, &key, instance)?);
            fingerprints.push(instance.fingerprint);
        }

        let digest = wire::digest(&fingerprints);
        if service.patch.as_ref().is_some_and(|patch| patch.instances_digest != digest) {
            let text = format!("the digest of service {} differs", key.grouped());
            return Err(MirrorError::Protocol(text));
        }
        if hosts.is_empty() || is_ai_registry_name(Kind::Service, key.group(), key.service()) {
            let text = format!("service {} is empty or reserved", key.grouped());
            return Err(MirrorError::Protocol(text));
        }

        let copy = Arc::new(SourceCopy {
            hosts: hosts.into(),
            metadata: service.protect_threshold.map(|it| ServiceMetadata { protect_threshold: it }),
            origin_hosts: None,
            paced_until_ms: 0,
            provenance: self.provenance,
            key,
        });
        Ok(Held {
            copy,
            fingerprint: Some(service.fingerprint),
            instance_fingerprints: fingerprints.into(),
        })
    }

    /// Fails, and keeps the old copy, if the new one exceeds a quota.
    fn store(&mut self, mirror: &Mirror, new: Held) -> Result<(), String> {
        let key = new.copy.key.clone();
        let old = self.held.get(&key).map(|old| footprint(&old.copy));
        let growth = footprint(&new.copy) - old.unwrap_or_default();
        self.check_growth(mirror, growth)?;

        self.account(&key, growth);
        self.changes.push((key.clone(), Some(Arc::clone(&new.copy))));
        self.held.insert(key, new);
        self.unsaved = self.unsaved.max(old.map_or(Unsaved::Names, |_| Unsaved::Instances));
        Ok(())
    }

    fn check_growth(&self, mirror: &Mirror, growth: Amount) -> Result<(), String> {
        let (bytes, quota) = ((self.total + growth).instance_bytes, mirror.quota_bytes);
        if growth.instance_bytes > 0 && bytes.unsigned_abs() > quota {
            return Err(format!("the instances exceed the mirror's quota of {quota} bytes"));
        }

        let budget = self.tables.budget();
        let checked = budget.check_growth(&mirror.namespace, growth, Default::default());
        checked.map_err(|rejection| budget.count_rejection(rejection).message().to_owned())
    }

    fn account(&mut self, key: &ServiceKey, growth: Amount) {
        self.total = self.total + growth;
        self.ledger.add(key.namespace(), growth);
    }

    fn remove(&mut self, key: &ServiceKey) {
        self.unlist(key);
        if let Some(old) = self.held.remove(key) {
            self.account(key, -footprint(&old.copy));
            self.changes.push((key.clone(), None));
            self.unsaved = Unsaved::Names;
        }
    }

    /// Compares the digest, and removes what a complete listing no longer has.
    pub fn end_listing(
        &mut self,
        checkpoint: &Checkpoint,
        patterns: &[Name],
    ) -> Result<(), MirrorError> {
        if self.overflow.is_none() && self.digest != checkpoint.services_digest {
            return Err(MirrorError::Protocol("the digest of the services differs".to_owned()));
        }

        let may_return = |key: &ServiceKey| {
            checkpoint.is_settling
                && wire::is_covered(patterns, Kind::Service, key.group(), key.service())
        };
        let gone: Vec<_> = self.unlisted.iter().filter(|key| !may_return(key)).cloned().collect();
        gone.iter().for_each(|key| self.remove(key));
        self.publish();

        self.overflow.take().map_or(Ok(()), |text| Err(MirrorError::TooLarge(text)))
    }

    pub fn set_stale(&mut self, is_stale: bool) {
        let provenance = if is_stale { Provenance::StaleMirror } else { Provenance::Mirror };
        if std::mem::replace(&mut self.provenance, provenance) == provenance {
            return;
        }

        for (key, held) in &mut self.held {
            held.copy = Arc::new(SourceCopy { provenance, ..SourceCopy::clone(&held.copy) });
            self.changes.push((key.clone(), Some(Arc::clone(&held.copy))));
        }
        self.publish();
    }

    pub fn set_disabled(&mut self, new: &[DisabledInstance]) {
        if self.disabled == new {
            return;
        }

        let old = std::mem::replace(&mut self.disabled, new.to_vec());
        for (key, held) in &self.held {
            if old.iter().chain(new).any(|it| is_of_service(it, key)) {
                self.changes.push((key.clone(), Some(Arc::clone(&held.copy))));
            }
        }
        self.publish();
    }

    pub fn copies(&self) -> Vec<Arc<SourceCopy>> {
        self.held.values().map(|held| Arc::clone(&held.copy)).collect()
    }

    fn publish(&mut self) {
        for copy in self.changes.iter_mut().filter_map(|(_, copy)| copy.as_mut()) {
            apply_disabled(&self.disabled, copy);
        }
        if !self.changes.is_empty() {
            self.tables.sharing().set_copies(&std::mem::take(&mut self.changes));
            self.ledger.flush();
            self.is_changed = true;
        }
    }

    pub fn clear(&mut self) {
        let all: Vec<_> = self.held.keys().cloned().collect();
        all.iter().for_each(|key| self.remove(key));
        self.publish();
    }

    pub fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }

    pub fn describe(&self, status: &mut MirrorStatus) {
        status.service_count = self.held.len();
        status.instance_count = self.total.instances.unsigned_abs() as usize;
        status.instance_bytes = self.total.instance_bytes.unsigned_abs();
    }
}
