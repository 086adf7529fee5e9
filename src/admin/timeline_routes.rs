//! The routes under `/v3/console/nacre/timeline`.

use crate::controllers::{RequestCaller, control};
use nacre_api::denial::missing_permission;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::typed_reply::Json;
use nacre_control::timeline::outages::state::{OutageState, has_quorum, prepare_list};
use nacre_control::timeline::queries::{self, run_off_core};
use nacre_control::timeline::reader::Reader;
use nacre_messages::admin::Confirmation;
use nacre_messages::requests::{
    DismissOutage, EventFilter, GetAvailability, GetEventHistogram, ListEvents, ListOutages,
    ListRelatedChanges, PeriodParams, ServiceParams,
};
use nacre_messages::timeline::{
    AvailabilityHistory, OpenOutage, OpenOutages, RelatedChanges, TimelineHistogram, TimelinePage,
    TimelineRequest,
};
use nacre_node::audit;
use nacre_node::audit::action::{Action as AuditAction, Object, ServiceAction};
use nacre_proto::code::Code;
use nacre_runtime::executor::run_blocking;
use nacre_shards::auth::resource::for_service;
use nacre_shards::auth::{Action, ResourceKind};
use nacre_shards::config::sharing::record::Kind;
use nacre_shards::key::{DEFAULT_GROUP, PUBLIC, ServiceKey};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::fuzzy::MatchableName as _;
use std::ops::Range;
use std::sync::Arc;

const DEFAULT_BUCKETS: u64 = 60;

/// More outages are not listed on a core.
const INLINE_OUTAGES_MAX: usize = 100;

pub static OPERATIONS: &[Operation] = &[
    handler!(ListEvents => list_events).authenticated().exceeds_target().access(&[READ_CONSOLE]),
    handler!(GetEventHistogram => get_histogram)
        .authenticated()
        .exceeds_target()
        .access(&[READ_CONSOLE]),
    naming!(GetAvailability => get_availability).exceeds_target().access(&[READ_CONSOLE]),
    naming!(ListRelatedChanges => list_related_changes).exceeds_target().access(&[READ_CONSOLE]),
    handler!(ListOutages => list_outages).authenticated().exceeds_target().access(&[READ_CONSOLE]),
    naming!(DismissOutage => retire_service).access(&[WRITE_CONSOLE]),
];

pub(crate) fn reader_of(api: &Api, input: &Input<'_>) -> Reader {
    let identities = api.tables.identities().load();
    let roles = match &input.claims {
        Some(claims) => identities.roles_of(&claims.user).map(str::to_owned).collect(),
        None => Reader::administrator().roles,
    };
    let user = input.claims.as_ref().map(|it| it.user.name.to_string()).unwrap_or_default();
    Reader { user, roles, denied_namespaces: input.namespace_access.unreadable_namespaces() }
}

fn selection(filter: &EventFilter, since: u64, until: Option<u64>) -> TimelineRequest {
    let text = |text: &Option<String>| text.as_deref().unwrap_or_default().trim().to_owned();
    let list = |text: &Option<String>| {
        let items = text.as_deref().unwrap_or_default().split(',').map(str::trim);
        items.filter(|it| !it.is_empty()).map(str::to_owned).collect()
    };

    TimelineRequest {
        since,
        until,
        namespaces: list(&filter.namespace_id),
        group: text(&filter.group_name),
        service: text(&filter.service_name),
        config: text(&filter.data_id),
        address: text(&filter.address),
        user: text(&filter.user),
        kinds: list(&filter.kind),
        ..TimelineRequest::default()
    }
}

fn check_period(
    api: &Api,
    &PeriodParams { since, until }: &PeriodParams,
) -> Result<Range<u64>, CallError> {
    let until = until.unwrap_or_else(|| control(api).epoch.unix_ms() + 1);

    let invalid =
        || CallError::invalid("invalid period: expected `until` to be later than `since`");
    (since < until).then_some(since..until).ok_or_else(invalid)
}

pub(crate) fn permitted_service(
    api: &Api,
    input: &Input<'_>,
    name: &ServiceParams,
    action: Action,
) -> Result<ServiceKey, CallError> {
    let namespace = name.namespace_id.as_deref().unwrap_or(PUBLIC);
    let group = name.group_name.as_deref().unwrap_or(DEFAULT_GROUP);
    let service = ServiceKey::new(namespace, group, &name.service_name)?;

    if !api.is_allowed(input, action, &for_service(&service)) {
        return Err(missing_permission(action, &for_service(&service)));
    }
    Ok(service)
}

async fn list_events(
    api: &Api,
    input: &Input<'_>,
    request: ListEvents,
) -> Result<Json<TimelinePage>, CallError> {
    let request = TimelineRequest {
        oldest_first: request.oldest_first,
        merge_requests: request.merge_requests,
        limit: request.page_size.map(|size| size as usize),
        large_pages: request.large_pages,
        cursor: request.cursor.unwrap_or_default(),
        ..selection(&request.filter, request.since.unwrap_or(0), request.until)
    };

    let page = queries::fetch_page(control(api), &reader_of(api, input), &request).await?;
    run_off_core(control(api), move || Json::new(&page)).await
}

async fn get_histogram(
    api: &Api,
    input: &Input<'_>,
    request: GetEventHistogram,
) -> Result<Json<TimelineHistogram>, CallError> {
    let period = check_period(api, &request.period)?;
    let buckets = request.buckets.unwrap_or(DEFAULT_BUCKETS);
    let request = selection(&request.filter, period.start, Some(period.end));

    let reader = reader_of(api, input);
    Ok(Json::new(&queries::fetch_histogram(control(api), &reader, &request, buckets).await?))
}

async fn get_availability(
    api: &Api,
    input: &Input<'_>,
    request: GetAvailability,
) -> Result<Json<AvailabilityHistory>, CallError> {
    let service = permitted_service(api, input, &request.service, Action::Read)?;
    let period = check_period(api, &request.period)?;
    let buckets = request.buckets.unwrap_or(DEFAULT_BUCKETS);

    let reader = reader_of(api, input);
    Ok(Json::new(
        &queries::fetch_availability(control(api), &reader, &service, period, buckets).await?,
    ))
}

async fn list_related_changes(
    api: &Api,
    input: &Input<'_>,
    request: ListRelatedChanges,
) -> Result<Json<RelatedChanges>, CallError> {
    let service = permitted_service(api, input, &request.service, Action::Read)?;
    let period = check_period(api, &request.period)?;

    let reader = reader_of(api, input);
    Ok(Json::new(&queries::fetch_related_changes(control(api), &reader, &service, period).await?))
}

async fn list_outages(
    api: &Api,
    input: &Input<'_>,
    request: ListOutages,
) -> Result<Json<OpenOutages>, CallError> {
    if request.strict {
        RequestCaller { api, input }.select_namespaces(request.namespace_id.as_deref()).await?;
    }

    let namespace = request.namespace_id.unwrap_or_default();
    let merges = !request.per_service;
    let reader = ReadAccess::new(api, input);
    let denied = input.namespace_access.unreadable_namespaces();

    let is_selected = Arc::new(move |name: [&str; 3]| {
        (namespace.is_empty() || namespace == name[0])
            && (reader.may_read(ResourceKind::Naming, name)
                || reader.is_on_call() && !denied.iter().any(|it| it == name[0]))
    });
    let rules = api.tables.sharing().rules();
    let is_linked = {
        let is_selected = Arc::clone(&is_selected);
        move |name: [&str; 3]| {
            !is_selected(name)
                && rules.dependents(Kind::Service, name).into_iter().any(&*is_selected)
        }
    };

    let list_own = prepare_list(control(api), merges, move |name| is_selected(name));
    let list_linked = prepare_list(control(api), merges, is_linked);
    let list = move || {
        // The consumers of a link may not see the other subscribers.
        let linked = list_linked().rows.into_iter();
        let mut outages = list_own();
        outages.rows.extend(linked.map(|row| OpenOutage { subscribers: Vec::new(), ..row }));
        outages
    };

    // `nacre status` reads this, and the helper thread may be waiting for a disk that hangs.
    if control(api).state::<OutageState>().table().services.len() <= INLINE_OUTAGES_MAX {
        return Ok(Json::new(&list()));
    }
    Ok(run_blocking(move || Json::new(&list())).await)
}

/// Ends the outage of a service that is gone for good. The record of this action is the evidence
/// from which the leader does that.
async fn retire_service(
    api: &Api,
    input: &Input<'_>,
    request: DismissOutage,
) -> Result<Json<Confirmation>, CallError> {
    let service = permitted_service(api, input, &request.service, Action::Write)?;
    if !has_quorum(control(api)) {
        return Err(CallError::busy("An outage cannot be dismissed without a quorum."));
    }
    if control(api).state::<OutageState>().table().find(service.parts()).is_none() {
        let [namespace, group, name] = service.parts();
        let text =
            format!("the service has no open outage: {group}/{name} in namespace {namespace}");
        return Err(CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text));
    }

    let action = AuditAction::Service(ServiceAction::DismissOutage);
    audit::describe_change(action, Object::service(service.parts()));
    Ok(Json::new(&Confirmation { done: "the outage ends in a few seconds".to_owned(), user: None }))
}
