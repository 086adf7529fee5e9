//! Services, their instances, and drains.

use super::{PageParams, ServiceParams, form};
use crate::delivery::DeliveryStatus;
use crate::drains::DrainReport;
use crate::overview::TroubledServices;
use crate::services::{InstanceHealthPage, InstancesEdited, ServicePage, ServiceRevision};
use serde_json::Value;

parameters! {
    /// What a drain covers besides its IP address. The numbers of drains are verbatim, because an
    /// empty value, as from an unset variable in a hook, must not widen a drain.
    DrainScope {
        #[serde(deserialize_with = "form::verbatim")]
        port: Option<u16>,
        namespace_id: Option<String>,
    }

    DrainOptions {
        #[serde(deserialize_with = "form::verbatim")]
        wait_seconds: Option<u32>,
        force: bool,
        dry_run: bool,
        stopping: bool,
        /// Only an operator's drain may have it.
        maintenance: bool,
        #[serde(deserialize_with = "form::verbatim")]
        deadline_seconds: Option<u32>,
    }
}

requests! {
    ListServices() -> ServicePage: Get "/v3/console/nacre/services" {
        namespace_id: Option<String>,
        service_name_param: Option<String>,
        group_name_param: Option<String>,
        page: PageParams,
        ignore_empty_service: bool,
        has_unhealthy: bool,
        ignore_case: bool,
        with_instances: bool,
    }

    ListTroubledServices() -> TroubledServices: Get "/v3/console/nacre/troubles" {
        namespace_id: Option<String>,
    }

    WatchService() -> ServiceRevision: Get "/v3/console/nacre/changes" {
        service: ServiceParams,
        since: Option<u64>,
    }

    GetServiceDelivery() -> DeliveryStatus: Get "/v3/console/ns/service/delivery" {
        service: ServiceParams,
    }

    GetInstanceHealth() -> InstanceHealthPage: Get "/v3/console/nacre/health" {
        service: ServiceParams,
        cluster_name: Option<String>,
        page: PageParams,
        /// Enables the following filters.
        with_instances: bool,
        text: Option<String>,
        healthy: Option<bool>,
        enabled: Option<bool>,
    }

    EditInstances() -> InstancesEdited: Put "/v3/console/nacre/instances" {
        service: ServiceParams,
        /// A JSON array of addresses.
        instances: String,
        weight: Option<f64>,
        enabled: Option<bool>,
        metadata: Option<String>,
        /// A JSON array of keys.
        remove_metadata: Option<String>,
        reset: Option<String>,
    }

    GetProvenance() -> Value: Get "/v3/admin/ns/instance/provenance" {
        service: ServiceParams,
        ip: Option<String>,
        /// Required with `ip`.
        port: Option<i32>,
    }

    RemoveOverrideValues() -> Value: Delete "/v3/admin/ns/instance/provenance" {
        service: ServiceParams,
        ip: String,
        port: i32,
        #[serde(deserialize_with = "form::aliased")]
        cluster_name: Option<String>,
        weight: Option<f64>,
        enabled: Option<bool>,
    }

    ListDrains() -> DrainReport: Get "/v3/console/ns/drain" { namespace_id: Option<String> }

    StartDrain() -> DrainReport: Post "/v3/console/ns/drain" {
        ip: String,
        scope: DrainScope,
        options: DrainOptions,
    }

    EndDrain() -> DrainReport: Delete "/v3/console/ns/drain" {
        ip: String,
        scope: DrainScope,
    }

    /// The request of an application's stop hook.
    StartOwnDrain() -> DrainReport: Post "/v3/client/ns/drain" {
        /// By default, the address from which the request comes.
        #[serde(deserialize_with = "form::verbatim")]
        ip: Option<String>,
        scope: DrainScope,
        options: DrainOptions,
    }

    EndOwnDrain() -> DrainReport: Delete "/v3/client/ns/drain" {
        ip: String,
        scope: DrainScope,
    }
}
