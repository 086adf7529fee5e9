use super::projection::ReconcilePass;
use super::{Repository, ResourceType, yield_periodically};
use crate::Result;
use crate::record::{Record, ServiceRef};
use crate::store::{FixedAddressService, Service};
use nacre_shards::message::result::ErrorKind;

impl<T: ResourceType> Repository<'_, T> {
    pub(super) async fn register_fixed_addresses(
        &self,
        pass: &mut ReconcilePass<'_>,
        version: &str,
        fixed: &FixedAddressService,
    ) -> Result<()> {
        let store = self.cx.store();
        pass.desired_services.push(fixed.into());
        if fixed.instances.iter().all(|it| store.has_address(&fixed.service, &it.ip, it.port)) {
            return Ok(());
        }
        self.check_before_write(pass)?;
        pass.work.stale_services.insert(fixed.into());
        if let Err(error) = store.put_fixed_address(fixed).await {
            pass.failures.push((version.to_owned(), error));
        }
        Ok(())
    }

    /// Removes the addresses that a version no longer has, then their service if it is empty.
    pub(super) async fn remove_stale_addresses(
        &self,
        pass: &mut ReconcilePass<'_>,
        stale: ServiceRef,
    ) -> Result<()> {
        let store = self.cx.store();
        let service = Service::new(self.cx.namespace(), &stale.group, &stale.name);
        let exists = |(host, port): &(String, u16)| store.has_address(&service, host, *port);
        let desired = pass.desired_services.iter();
        let desired = desired.filter(|it| it.group == stale.group && it.name == stale.name);
        let successors: Vec<_> = desired.flat_map(|it| it.addresses.clone()).collect();
        let mut removed = stale.addresses.clone();
        removed.retain(|address| exists(address) && !successors.contains(address));
        if removed.is_empty() && !store.is_marked_and_empty(&service, &stale.marker) {
            return Ok(());
        }
        if !successors.iter().all(exists) {
            // Keep the old address until the new one is registered.
            pass.remaining.stale_services.insert(stale);
            return Ok(());
        }
        if successors.is_empty() {
            if pass.references.is_none() {
                pass.references = Some(self.referenced_services(&pass.snapshot.record).await?);
            }
            if pass.references.as_ref().is_some_and(|all| all.contains(&service)) {
                return Ok(());
            }
        }
        self.check_before_write(pass)?;
        for (host, port) in &removed {
            store.remove_address(&service, host, *port).await?;
        }
        if store.is_marked_and_empty(&service, &stale.marker) {
            store.remove_service(&service).await?;
        }
        Ok(())
    }

    /// The services that any version in the namespace refers to, drafts included.
    async fn referenced_services(&self, current: &Record) -> Result<Vec<Service>> {
        let mut records = self.all_records().await?;
        records.insert(current.name.clone(), current.clone());
        let versions: Vec<_> = records
            .values()
            .flat_map(|record| record.versions.iter().map(move |version| (record, version)))
            .collect();
        let mut services = Vec::new();
        for (index, (record, version)) in versions.into_iter().enumerate() {
            match self.read_content(record, version).await {
                Ok(content) => services.extend(T::referenced_services(record, &content)),
                Err(error) if error.reason == ErrorKind::Busy => return Err(error),
                // A damaged version is not served, so its references can be ignored.
                Err(_) => {}
            }
            yield_periodically(index).await?;
        }
        Ok(services)
    }
}
