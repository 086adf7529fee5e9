//! Writes the status of `ServiceDiscovery` resources, after their services were brought in line.

use super::access::Access;
use super::api::{Api, Fault};
use super::discoveries::FINALIZER;
use super::importer::Importer;
use super::limits::pause_ms;
use super::objects::{Discovery, DiscoveryStatus, Kind, Metadata, Object, ServiceStatus};
use super::publication;
use crate::http1::date::iso_date;
use serde_json::{Value, json};

/// The key of failed status updates in `Known::refused`.
pub const STATUS: &str = "the status of a ServiceDiscovery";

impl Importer {
    /// Writes what is new, unless there is nothing or it is too early.
    pub fn report_if_due(&mut self) {
        let now_ms = self.epoch.elapsed_ms();
        let Some(discovered) = &mut self.discovered else { return };
        if discovered.report_ms.take_if(|at_ms| *at_ms <= now_ms).is_none() {
            return;
        }
        let access = discovered.access.clone();
        match self.report(&access) {
            Ok(()) => _ = self.known.refused.remove(STATUS),
            Err(fault) => {
                let (times, is_new) = self.known.refuse(STATUS, &fault.to_string());
                if is_new && fault.status != 409 {
                    tracing::warn!("{STATUS} is not written: {fault}");
                }
                let at_ms = now_ms + pause_ms(times);
                self.discovered.as_mut().expect("it is there").report_ms = Some(at_ms);
            }
        }
    }

    /// Writes what is new.
    ///
    /// # Errors
    /// Kubernetes does not take it: try again.
    fn report(&self, access: &Access) -> Result<(), Fault> {
        let now = iso_date(self.epoch.unix_ms());
        let (mut api, mut result) = (None, Ok(()));
        for discovery in self.known.world.discoveries() {
            let status = self.status(discovery, &now);
            let waits = discovery.metadata.finalizers.iter().any(|name| name == FINALIZER);
            let is_done = discovery.metadata.is_going() && waits;
            if status == discovery.status && !is_done {
                continue;
            }
            let api = match &mut api {
                Some(api) => api,
                None => api.insert(Api::new(access)?),
            };
            let metadata = &discovery.metadata;
            let written = match is_done {
                true => finish(api, Kind::Discovery, metadata, FINALIZER),
                false => put_status(api, Kind::Discovery, metadata, json!(status)),
            };
            // One rejected resource must not block the others.
            result = result.and(written);
        }
        result
    }

    fn status(&self, discovery: &Discovery, now: &str) -> DiscoveryStatus {
        let namespace = &discovery.metadata.namespace;
        let own = self.rules.namespaces.of(namespace);
        let mut services = Vec::new();
        for object in self.known.world.within(Kind::Service, Some(namespace)) {
            let Object::Service(service) = object else { continue };
            let key = service.metadata.key();
            if !discovery.has(&service.metadata.name, own) {
                continue;
            }
            let slices = self.known.world.slices(&key);
            let Some(published) = publication::of(service, slices, &self.rules) else { continue };
            let refused = self.known.refused.get(&key).map(|(_, why)| why.clone());
            services.push(ServiceStatus {
                service_name: published.service,
                group_name: published.group,
                last_sync_time: None,
                ready: refused.is_none(),
                message: refused.unwrap_or_default(),
            });
        }
        discovery.renewed(services, discovery.refusal(own).unwrap_or_default(), now)
    }
}

/// Replaces the status of a custom resource if it still has this UID and resource version.
///
/// # Errors
/// The request failed; 409 if the resource has changed.
pub fn put_status(api: &Api, kind: Kind, metadata: &Metadata, status: Value) -> Result<(), Fault> {
    let Metadata { name, namespace, uid, resource_version, .. } = metadata;
    let resource = json!({
        "apiVersion": "nacos.io/v1",
        "kind": kind.name(),
        "metadata": {"name": name, "uid": uid, "resourceVersion": resource_version},
        "status": status,
    });
    api.put(&format!("{}/{name}/status", kind.path(Some(namespace))), false, &resource).map(drop)
}

/// Removes a finalizer if this object is terminating and has it.
///
/// # Errors
/// As [`put_status`].
pub fn finish(api: &Api, kind: Kind, metadata: &Metadata, finalizer: &str) -> Result<(), Fault> {
    if !metadata.is_going() || !metadata.finalizers.iter().any(|name| name == finalizer) {
        return Ok(());
    }
    let path = format!("{}/{}", kind.path(Some(&metadata.namespace)), metadata.name);
    let removed = api.get_json(&path).and_then(|mut object| {
        object["metadata"]["uid"] = json!(metadata.uid);
        if let Some(all) = object["metadata"]["finalizers"].as_array_mut() {
            all.retain(|name| name != finalizer);
        }
        api.put(&path, false, &object)
    });
    match removed {
        Err(fault) if fault.status != 404 => Err(fault),
        _ => Ok(()),
    }
}
