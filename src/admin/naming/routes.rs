//! The table of the operators' naming routes.

use super::{catalog, provenance, switches};
use crate::{delivery, naming_clients};
use nacre_api::http_api::operation::prelude::*;
use nacre_messages::requests::{GetProvenance, GetServiceDelivery, RemoveOverrideValues};

pub static OPERATIONS: &[Operation] = &[
    naming!(naming_clients::list_instance_statuses)
        .exceeds_target()
        .takes(&["key!"])
        .legacy_route(Any, "/v1/ns/instance/statuses", Admin, NO_PERMISSION)
        .legacy_route(Any, "/v2/ns/instance/statuses/{key}", Admin, NO_PERMISSION),
    naming!(GetProvenance => |api, _, request| provenance::get_provenance(api, &request))
        .access(&[READ_ADMIN]),
    naming!(RemoveOverrideValues => provenance::remove_override_values)
        .point(Point::NamingInstanceUpdate)
        .access(&[WRITE_ADMIN]),
    naming!(naming_clients::list_service_names)
        .exceeds_target()
        .takes(&["namespaceId expr"])
        .legacy_route(Any, "/v1/ns/service/names", Admin, READ),
    naming!(naming_clients::list_subscribers)
        .describes_node()
        .exceeds_target()
        .takes(&[SERVICE, PAGES, "aggregation:b"])
        .legacy_route(Get, "/v1/ns/service/subscribers", Admin, READ)
        .route(Get, "/v3/admin/ns/service/subscribers", READ_ADMIN)
        .route(Get, "/v3/console/ns/service/subscribers", READ_CONSOLE),
    naming!(GetServiceDelivery => delivery::get_service_delivery).access(&[READ_CONSOLE]),
    naming!(catalog::get_services)
        .filters_rows()
        .exceeds_target_if(|input| input.is_for_console())
        .target(AuthTarget::ServicesOfNamespace)
        .takes(&[
            "namespaceId serviceNameParam groupNameParam withInstances:b",
            PAGES,
            "ignoreEmptyService:b 1/hasIpCount:b hasUnhealthy:b ignoreCase:b",
            "requireComplete:b withOutages:b",
        ])
        .legacy_route(Get, "/v1/ns/catalog/services", Console, READ)
        .route(Get, "/v3/admin/ns/service/list", READ_ADMIN)
        .route(Get, "/v3/console/ns/service/list", READ_CONSOLE),
    naming!(catalog::get_service).takes(&[SERVICE]).legacy_route(
        Get,
        "/v1/ns/catalog/service",
        Console,
        READ,
    ),
    naming!(catalog::get_instances)
        .target(AuthTarget::GroupedService)
        .takes(&[
            SERVICE,
            "1/clusterName! clusterName",
            REQUIRED_PAGES,
            "healthyOnly:b 2/enabledOnly:b",
        ])
        .legacy_route(Any, "/v1/ns/catalog/instances", Console, READ)
        .legacy_route(Any, "/v2/ns/catalog/instances", Console, READ),
    naming!(catalog::get_instance_page)
        .takes(&[SERVICE, "clusterName healthyOnly:b requireComplete:b", PAGES])
        .route(Any, "/v3/console/ns/instance/list", READ_CONSOLE),
    naming!(|api, input| switches::get_switches(api, input))
        .describes_node()
        .on("naming/switches")
        .legacy_route(Get, "/v1/ns/operator/switches", Admin, NO_PERMISSION)
        .legacy_route(Get, "/v1/ns/ops/switches", Admin, NO_PERMISSION)
        .legacy_route(Get, "/v2/ns/operator/switches", Admin, NO_PERMISSION)
        .legacy_route(Get, "/v2/ns/ops/switches", Admin, NO_PERMISSION)
        .route(Get, "/v3/admin/ns/ops/switches", READ_ADMIN)
        .auth_resource("/v3/admin/ns/ops"),
    naming!(switches::set_switch)
        .on("naming/switches")
        .v1_format(ReplyFormat::Text)
        .takes(&["entry! value! debug:b"])
        .legacy_route(Put, "/v1/ns/operator/switches", Admin, WRITE)
        .legacy_route(Put, "/v1/ns/ops/switches", Admin, WRITE)
        .legacy_route(Put, "/v2/ns/operator/switches", Admin, WRITE)
        .legacy_route(Put, "/v2/ns/ops/switches", Admin, WRITE)
        .route(Put, "/v3/admin/ns/ops/switches", WRITE_ADMIN)
        .auth_resource("/v3/admin/ns/ops"),
];
