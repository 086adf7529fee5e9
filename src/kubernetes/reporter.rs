//! Writes the status of `ServiceDiscovery` resources after their services have been reconciled.

use super::api::Api;
use super::api_error::ApiError;
use super::discoveries::FINALIZER;
use super::importer::{Importer, ServiceDiscoveryState};
use super::limits::backoff_ms;
use super::objects::{DiscoveryStatus, Kind, Metadata, Object, ServiceDiscovery, ServiceStatus};
use super::problems::Problem;
use super::publication;
use super::sync_status::truncate;
use nacre_transport::http1::date::iso_date;
use serde_json::{Value, json};
use std::collections::BTreeMap;

impl Importer {
    pub fn update_statuses_if_due(&mut self) {
        let now_ms = self.epoch.elapsed_ms();
        let is_due = |it: &mut ServiceDiscoveryState| {
            it.status_update_ms.take_if(|at_ms| *at_ms <= now_ms).is_some()
        };
        if !self.discovery.as_mut().is_some_and(is_due) {
            return;
        }
        let Some(mut discovered) = self.discovery.take() else { return };
        let (now, mut errors) = (iso_date(self.epoch.unix_ms()), BTreeMap::new());
        discovered.problems.clear();
        for discovery in self.cache.objects.service_discoveries() {
            let (key, namespace) = (discovery.metadata.key(), &discovery.metadata.namespace);
            if !self.cache.has_synced(namespace) {
                continue;
            }
            let written = self.write_status(&discovered.api, discovery, &now);
            // A version conflict (409) does not count as a failure, because the retry resolves it.
            let has_failed = written.as_ref().is_err_and(|error| error.status != 409);
            if has_failed
                || discovery.validation_error(self.rules.namespaces.get(namespace)).is_some()
            {
                discovered.problems.push(Problem::error(Kind::ServiceDiscovery, &key));
            }
            if let Err(error) = written {
                if has_failed && discovered.errors.get(&key) != Some(&error) {
                    tracing::warn!(target: "nacre::kubernetes::reporter", resource = %key, %error, "failed to update the status of a ServiceDiscovery");
                }
                errors.insert(key, error);
            }
        }
        discovered.failures = if errors.is_empty() { 0 } else { discovered.failures + 1 };
        if !errors.is_empty() {
            discovered.status_update_ms =
                Some(self.epoch.elapsed_ms() + backoff_ms(discovered.failures));
        }
        discovered.errors = errors;
        self.discovery = Some(discovered);
    }

    fn write_status(
        &self,
        api: &Api,
        discovery: &ServiceDiscovery,
        now: &str,
    ) -> Result<(), ApiError> {
        let metadata = &discovery.metadata;
        if metadata.is_terminating() {
            return remove_finalizer(api, Kind::ServiceDiscovery, metadata, FINALIZER);
        }
        let status = self.build_status(discovery, now);
        if status == discovery.status {
            return Ok(());
        }
        put_status(api, Kind::ServiceDiscovery, metadata, json!(status))?;
        if let Some(error) =
            discovery.validation_error(self.rules.namespaces.get(&metadata.namespace))
        {
            tracing::warn!(target: "nacre::kubernetes::reporter", resource = %metadata.key(), %error, "invalid ServiceDiscovery");
        }
        Ok(())
    }

    fn build_status(&self, discovery: &ServiceDiscovery, now: &str) -> DiscoveryStatus {
        let namespace = &discovery.metadata.namespace;
        let mapped = self.rules.namespaces.get(namespace);
        let mut services = Vec::new();
        for object in self.cache.objects.list(Kind::Service, Some(namespace)) {
            let Object::Service(service) = object else { continue };
            let key = service.metadata.key();
            if !discovery.selects(&service.metadata.name, mapped) {
                continue;
            }
            let slices = self.cache.objects.slices(&key);
            let Some(published) = publication::build_desired_service(service, slices, &self.rules)
            else {
                continue;
            };
            let failure = self.cache.failures.get(&key).map(|(_, reason)| reason.clone());
            services.push(ServiceStatus {
                service_name: published.service,
                group_name: published.group,
                last_sync_time: None,
                ready: failure.is_none(),
                message: failure.unwrap_or_default(),
            });
        }
        services.sort_by_key(|service| service.ready);
        // Count names three times in the size: the entry's key and `managedFields` repeat them.
        let omitted = truncate(&mut services, |service| {
            3 * (service.service_name.len() + service.group_name.len()) + service.message.len()
        });
        discovery.updated_status(
            services,
            discovery.validation_error(mapped).or(omitted).unwrap_or_default(),
            now,
        )
    }
}

/// Replaces a custom resource's status. Fails with 409 if its UID or resource version has changed.
pub fn put_status(
    api: &Api,
    kind: Kind,
    metadata: &Metadata,
    status: Value,
) -> Result<(), ApiError> {
    let Metadata { name, namespace, uid, resource_version, .. } = metadata;
    let resource = json!({
        "apiVersion": "nacos.io/v1",
        "kind": kind.name(),
        "metadata": {"name": name, "uid": uid, "resourceVersion": resource_version},
        "status": status,
    });
    api.replace_status(kind, namespace, &resource).map(drop)
}

pub fn remove_finalizer(
    api: &Api,
    kind: Kind,
    metadata: &Metadata,
    finalizer: &str,
) -> Result<(), ApiError> {
    if !metadata.is_terminating() || !metadata.finalizers.iter().any(|name| name == finalizer) {
        return Ok(());
    }
    let Some(mut object) = api.get(kind, &metadata.namespace, &metadata.name)? else {
        return Ok(());
    };
    object["metadata"]["uid"] = json!(metadata.uid);
    if let Some(all) = object["metadata"]["finalizers"].as_array_mut() {
        all.retain(|name| name != finalizer);
    }
    match api.replace(kind, &metadata.namespace, &object) {
        Ok(_) => {
            tracing::info!(target: "nacre::kubernetes::reporter", kind = kind.name(), object = %metadata.key(), finalizer, "removed a finalizer")
        }
        Err(error) if error.status == 404 => {}
        Err(error) => return Err(error),
    }
    Ok(())
}
