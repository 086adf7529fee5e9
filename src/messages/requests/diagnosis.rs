//! Applications, clients and their problems, and the timeline.

use super::{NamespaceParam, ServiceParams, form};
use crate::admin::Confirmation;
use crate::applications::{Application, ApplicationList, FoundApplications, ServiceDependencies};
use crate::clients::{ClientEdit, ClientPage, FoundClient};
use crate::explain::{ConfigExplanation, ServiceExplanation};
use crate::operator_edits::OperatorEdits;
use crate::problems::ClientProblems;
use crate::timeline::{
    AvailabilityHistory, OpenOutages, RelatedChanges, TimelineHistogram, TimelinePage,
};

parameters! {
    /// `namespaceId` and `kind` are lists, separated by commas.
    EventFilter {
        namespace_id: Option<String>,
        group_name: Option<String>,
        service_name: Option<String>,
        data_id: Option<String>,
        address: Option<String>,
        user: Option<String>,
        kind: Option<String>,
    }

    PeriodParams {
        since: u64,
        /// Exclusive; by default, the period includes the present.
        until: Option<u64>,
    }
}

requests! {
    ListApplications() -> ApplicationList: Get "/v3/console/nacre/applications" {
        namespace_id: Option<String>,
    }

    GetApplication() -> Application: Get "/v3/console/nacre/application" {
        namespace_id: Option<String>,
        name: String,
    }

    FindApplications() -> FoundApplications: Get "/v3/console/nacre/applications/find" {
        text: String,
    }

    ListOperatorEdits() -> OperatorEdits: Get "/v3/console/nacre/edits" {
        namespace_id: Option<String>,
    }

    GetDependencies() -> ServiceDependencies: Get "/v3/console/nacre/dependencies" {
        service: ServiceParams,
    }

    ListClients() -> ClientPage: Get "/v3/console/nacre/clients" {
        text: Option<String>,
        namespace_id: Option<String>,
        does_not_read: bool,
        from: Option<String>,
        page_size: Option<i32>,
    }

    GetClient() -> FoundClient: Get "/v3/console/nacre/clients/one" { client_id: String }

    SetClientEnabled() -> ClientEdit: Put "/v3/console/nacre/clients/one" {
        client_id: String,
        #[serde(deserialize_with = "form::required")]
        enabled: bool,
    }

    ListClientProblems() -> ClientProblems: Get "/v3/console/nacre/problems" {
        namespace_id: Option<String>,
        client: Option<String>,
        /// Fails instead of reporting nothing, if the caller could not have seen a problem.
        strict: bool,
    }

    ExplainConfig() -> ConfigExplanation: Get "/v3/console/nacre/explain/config" {
        data_id: String,
        group_name: String,
        namespace: NamespaceParam,
        client: Option<String>,
    }

    ExplainService() -> ServiceExplanation: Get "/v3/console/nacre/explain/service" {
        service: ServiceParams,
        client: Option<String>,
    }

    ListEvents() -> TimelinePage: Get "/v3/console/nacre/timeline" {
        since: Option<u64>,
        until: Option<u64>,
        filter: EventFilter,
        oldest_first: bool,
        merge_requests: bool,
        page_size: Option<u64>,
        large_pages: bool,
        cursor: Option<String>,
    }

    GetEventHistogram() -> TimelineHistogram: Get "/v3/console/nacre/timeline/histogram" {
        period: PeriodParams,
        filter: EventFilter,
        buckets: Option<u64>,
    }

    GetAvailability() -> AvailabilityHistory: Get "/v3/console/nacre/timeline/availability" {
        service: ServiceParams,
        period: PeriodParams,
        buckets: Option<u64>,
    }

    ListRelatedChanges() -> RelatedChanges: Get "/v3/console/nacre/timeline/changes" {
        service: ServiceParams,
        period: PeriodParams,
    }

    ListOutages() -> OpenOutages: Get "/v3/console/nacre/timeline/outages" {
        namespace_id: Option<String>,
        per_service: bool,
        /// Fails if the caller could not see an outage in the namespace.
        strict: bool,
    }

    DismissOutage() -> Confirmation: Delete "/v3/console/nacre/timeline/outage" {
        service: ServiceParams,
    }
}
