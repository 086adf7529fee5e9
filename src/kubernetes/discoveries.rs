//! The `ServiceDiscovery` resource of `nacos-controller`: the services it publishes, its status.

use super::objects::{DiscoveryStatus, ServiceDiscovery, ServiceStatus};
use std::collections::BTreeMap;

/// The finalizer that `nacos-controller` adds. It is removed after the cleanup.
pub const FINALIZER: &str = "nacos.io/sd-finalizer";

impl ServiceDiscovery {
    /// Returns the reason why the resource is invalid, if it is. `namespace` is the nacre namespace
    /// that its Kubernetes namespace maps to.
    pub fn validation_error(&self, namespace: Option<&str>) -> Option<String> {
        if self.parse_error.is_some() {
            return self.parse_error.clone();
        }
        let requested = &self.spec.nacos_server.namespace;
        let namespace = namespace.unwrap_or_default();
        if requested != namespace {
            return Some(format!(
                "nacosServer.namespace is '{requested}', but services of this namespace belong to \
                 '{namespace}' (nacre.kubernetes.resources)"
            ));
        }
        let direction = &self.spec.sync_direct;
        (direction == "nacos2k8s").then(|| {
            format!("syncDirect {direction} is not supported: use nacre.kubernetes.publish")
        })
    }

    pub fn selects(&self, service: &str, namespace: Option<&str>) -> bool {
        let services = &self.spec.services;
        !self.metadata.is_terminating()
            && self.validation_error(namespace).is_none()
            && (services.is_empty() || services.iter().any(|name| name == service))
    }

    /// Builds the resource's status for these services, keeping the timestamps of unchanged
    /// entries.
    pub fn updated_status(
        &self,
        services: Vec<ServiceStatus>,
        message: String,
        now: &str,
    ) -> DiscoveryStatus {
        let previous = &self.status.sync_statuses;
        let mut sync_statuses = BTreeMap::new();
        for mut status in services {
            let key = format!("{}@@{}", status.service_name, status.group_name);
            let before = previous.get(&key);
            status.last_sync_time = before.and_then(|before| before.last_sync_time.clone());
            if before != Some(&status) {
                status.last_sync_time = Some(now.to_owned());
            }
            sync_statuses.insert(key, status);
        }
        DiscoveryStatus { message, sync_statuses }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_publishes_only_into_its_mapped_namespace() {
        let mut discovery = ServiceDiscovery::default();
        discovery.spec.nacos_server.namespace = "prod".to_owned();
        assert!(discovery.selects("a", Some("prod")), "all");
        assert!(!discovery.selects("a", Some("test")));
        assert!(discovery.validation_error(Some("test")).unwrap().contains("belong to 'test'"));
        discovery.spec.services = vec!["b".to_owned()];
        assert!(!discovery.selects("a", Some("prod")) && discovery.selects("b", Some("prod")));
        discovery.metadata.deletion_timestamp = Some("now".to_owned());
        assert!(!discovery.selects("b", Some("prod")), "terminating");
    }

    #[test]
    fn last_sync_time_changes_only_when_the_status_changes() {
        let mut discovery = ServiceDiscovery::default();
        let status = |ready| ServiceStatus {
            service_name: "a".to_owned(),
            group_name: "g".to_owned(),
            ready,
            ..ServiceStatus::default()
        };
        let time = |status: &DiscoveryStatus| status.sync_statuses["a@@g"].last_sync_time.clone();
        discovery.status = discovery.updated_status(vec![status(true)], String::new(), "1");
        assert_eq!(time(&discovery.status).as_deref(), Some("1"));
        let same = discovery.updated_status(vec![status(true)], String::new(), "2");
        assert_eq!(same, discovery.status);
        let other = discovery.updated_status(vec![status(false)], String::new(), "2");
        assert_eq!(time(&other).as_deref(), Some("2"));
    }
}
