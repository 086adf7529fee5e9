//! Lists of services and instances for consoles and synchronisation tools (`http-api.md` 3.2, 7.3).
//!
//! The directory core returns a page of names; the owner cores are then queried in parallel.

use super::service_pattern::{self, ServicePattern};
use crate::controllers::control;
use crate::dead_services;
use crate::top_k::TopK;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::pages::{self, ListEncoder};
use nacre_api::http_api::route::Version;
use nacre_api::http_api::service::{fetch_service_json, hide_passwords, items_hidden_from_caller};
use nacre_api::http_api::service_detail::ServiceFormat;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_control::service_status::StatusRules;
use nacre_messages::requests::ListServices;
use nacre_messages::resource_status::ResourceStatus;
use nacre_messages::services::ServicePage;
use nacre_messages::to_json;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::for_service;
use nacre_shards::auth::{Action, ResourceKind};
use nacre_shards::key::{PUBLIC, ServiceKey};
use nacre_shards::message::call::{Call, CaseSensitivity, ExistenceCheck, Page, RawName};
use nacre_shards::message::inspection::RowFilter;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::detail::ServiceDetail;
use nacre_shards::naming::view::{Filter, HostState, View};
use std::cmp::Ordering;
use std::collections::BTreeSet;

#[derive(Clone, Copy)]
struct ListScope {
    readable_only: bool,
    /// Includes the services that are down and have been cleaned up.
    with_outages: bool,
}

pub(super) async fn get_services(api: &Api, input: &Input<'_>) -> Outcome {
    let mut request: ListServices = input.parameters()?;
    if input.version != Version::V3 {
        request.ignore_empty_service = input.flag("hasIpCount")? == Some(true);
    }

    let namespace = request.namespace_id.as_deref().unwrap_or_default();
    let scope = ListScope {
        readable_only: !ReadAccess::new(api, input).is_granted_all(ResourceKind::Naming, namespace),
        with_outages: input.flag("withOutages")? == Some(true),
    };
    list_services(api, input, &request, scope).await
}

/// Handles `/v3/console/nacre/services`, which omits the services that the caller may not read.
pub async fn get_readable_services(
    api: &Api,
    input: &Input<'_>,
    request: ListServices,
) -> Result<Encoded<ServicePage>, CallError> {
    let scope = ListScope { readable_only: true, with_outages: true };
    list_services(api, input, &request, scope).await.map(Encoded::new)
}

async fn find_services(
    api: &Api,
    input: &Input<'_>,
    request: &ListServices,
    ListScope { readable_only, with_outages }: ListScope,
) -> Result<(usize, Vec<ServiceKey>), CallError> {
    let mut name = RawName {
        namespace: request.namespace_id.clone().unwrap_or_default(),
        group: request.group_name_param.clone().unwrap_or_default(),
        service: request.service_name_param.clone().unwrap_or_default(),
    };
    let (page_no, page_size) = input.page(&request.page, 20)?;
    let (skips_empty, has_unhealthy) = (request.ignore_empty_service, request.has_unhealthy);
    let case = match request.ignore_case {
        true => CaseSensitivity::Insensitive,
        false => CaseSensitivity::Sensitive,
    };
    let pattern = ServicePattern::take_from(&mut name, case);
    // The search also validates the names, so it runs even if its result is replaced below.
    let search = Call::Search { name: name.clone(), case, page_no, page_size };
    let unfiltered = match api.call_shard(search).await? {
        CallResult::Services { count, services } => (count, services),
        other => return Err(unexpected_result(&other)),
    };
    let size = usize::try_from(page_size).unwrap_or_default();
    let from = usize::try_from(page_no.saturating_sub(1)).unwrap_or_default().saturating_mul(size);
    let by_health = skips_empty || has_unhealthy;
    let hidden = items_hidden_from_caller(api, input, &name.namespace);
    let shows_dead = with_outages && !by_health;
    let dead = if shows_dead { dead_services::search(api, &name, case) } else { BTreeSet::new() };
    if pattern.is_none() && !readable_only && hidden.is_none() && dead.is_empty() {
        return match by_health {
            true => list_services_by_health(api, &name, case, has_unhealthy, (from, size)).await,
            false => Ok(unfiltered),
        };
    }
    let _permit = api.searches.acquire()?;
    let candidates = match by_health {
        true => list_services_by_health(api, &name, case, has_unhealthy, (0, usize::MAX)).await?.1,
        false => service_pattern::fetch_substring_matches(api, &name, case).await?,
    };
    let candidates =
        dead.iter().cloned().chain(candidates.into_iter().filter(|it| !dead.contains(it)));

    let mut listed = Vec::new();
    for_each(candidates, |service| {
        let is_hidden = hidden.as_ref().is_some_and(|hidden| hidden.has_service(&service));
        if !is_hidden
            && (!readable_only || api.is_allowed(input, Action::Read, &for_service(&service)))
        {
            listed.push(service);
        }
    })
    .await;
    match pattern {
        Some(pattern) => pattern.filter_page(listed, from, size).await,
        None => Ok((listed.len(), listed.into_iter().skip(from).take(size).collect())),
    }
}

async fn list_services(
    api: &Api,
    input: &Input<'_>,
    request: &ListServices,
    scope: ListScope,
) -> Outcome {
    let (version, with_instances) = (input.version, request.with_instances);
    let (page_no, page_size) = input.page(&request.page, 20)?;
    let (count, services) = find_services(api, input, request, scope).await?;
    let form = match (with_instances, version) {
        (false, _) if input.path.contains("/v3/console/") => ServiceFormat::ConsoleSummary,
        (false, _) => ServiceFormat::Summary,
        (true, Version::V3) => ServiceFormat::Full,
        (true, _) => ServiceFormat::Hosts,
    };
    let items = encode_services(api, input, services, form).await?;
    let page = match (version, with_instances) {
        (Version::V3, _) => pages::page(count, page_no as usize, page_size as usize, items),
        (_, true) => items,
        (_, false) => pages::counted_list(count, "serviceList", items),
    };
    pages::respond(input, page)
}

/// Returns the count and one page of the non-empty services that match `name`, in search order.
/// With `unhealthy`, lists only dead services and those with an instance that is not available,
/// unavailable ones first. Queries all owner cores, because the directory has no instance data.
async fn list_services_by_health(
    api: &Api,
    name: &RawName,
    case: CaseSensitivity,
    unhealthy: bool,
    (skipped, size): (usize, usize),
) -> Result<(usize, Vec<ServiceKey>), CallError> {
    let namespace = if name.namespace.trim().is_empty() { PUBLIC } else { &name.namespace };
    let (mut top, mut count) = (TopK::new(skipped.saturating_add(size)), 0);
    let namespace = Some(namespace.to_owned());
    let filter = RowFilter {
        namespace,
        text: if case == CaseSensitivity::Sensitive { name.service.clone() } else { String::new() },
        limit: usize::MAX,
        degraded: unhealthy,
        ..RowFilter::default()
    };
    let dead = if unhealthy { dead_services::search(api, name, case) } else { BTreeSet::new() };
    count += dead.len();
    for service in &dead {
        top.push((false, NameOrderedService(service.clone())));
    }

    let mut pages = api.core_query.scan(scan::Services { filter });
    while let Some(rows) = pages.next_page().await? {
        let matches = rows.into_iter().filter(|row| {
            (row.instances > 0 || unhealthy && row.listed)
                && !dead.contains(&row.service)
                && case.contains(row.service.group(), &name.group)
                && case.contains(row.service.service(), &name.service)
        });
        for row in matches {
            count += 1;
            top.push((unhealthy && row.available > 0, NameOrderedService(row.service)));
        }
    }
    let page = top.into_page(skipped).await;
    Ok((count, page.into_iter().map(|(_, NameOrderedService(service))| service).collect()))
}

#[derive(PartialEq, Eq)]
struct NameOrderedService(ServiceKey);

impl Ord for NameOrderedService {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0.group(), self.0.service()).cmp(&(other.0.group(), other.0.service()))
    }
}

impl PartialOrd for NameOrderedService {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Maximum concurrent calls to owner cores, so that they do not fill the inter-core queues.
const CONCURRENT_CALLS: usize = 64;

/// Fetches and encodes each service. Services that were removed meanwhile are omitted.
async fn encode_services(
    api: &Api,
    input: &Input<'_>,
    services: Vec<ServiceKey>,
    form: ServiceFormat,
) -> Result<Document, CallError> {
    let rules = StatusRules::new(control(api));
    let encode = |service: &ServiceDetail| match form {
        ServiceFormat::ConsoleSummary => {
            with_status(form.encode(service), rules.status_of(service))
        }
        _ => form.encode(service),
    };

    let mut items = ListEncoder::new(api);
    // Use small batches if instances are included, because each reply then copies a whole service.
    let batch_size = if form.has_hosts() { 2 } else { CONCURRENT_CALLS };
    for services in services.chunks(batch_size) {
        let send = |service: &ServiceKey| {
            let name = RawName::from_key(service);
            api.call_shard(Call::Service { name, with_instances: form.has_hosts() })
        };
        // Send all requests before awaiting any reply, so that they run concurrently.
        let pending: Vec<_> = services.iter().map(send).collect();
        for (call, key) in pending.into_iter().zip(services) {
            match call.await {
                Ok(CallResult::Service(mut service)) => {
                    hide_passwords(api, input, &mut service);
                    items.push_encoded(&encode(&service)).await?;
                }
                Err(error) if error.reason == ErrorKind::Busy => return Err(error),
                _ => {
                    if let Some(service) = dead_services::detail(api, key) {
                        items.push_encoded(&encode(&service)).await?;
                    }
                }
            }
        }
    }
    for_each(services, drop).await;
    Ok(items.finish())
}

/// Adds the field `status` to a JSON object that has other fields.
fn with_status(mut object: Vec<u8>, status: ResourceStatus) -> Vec<u8> {
    object.pop();
    object.extend_from_slice(format!(",\"status\":{}}}", to_json(&status)).as_bytes());
    object
}

/// Returns the number of selected instances, and one page of them.
fn encode_hosts(
    view: &View,
    filter: &Filter,
    state: HostState,
    page: Page,
) -> Result<(usize, Document), CallError> {
    let (start, items) = page.offset_and_count();
    let estimate = view.json_len() / view.len().max(1) * items.min(view.len());
    let _reservation = memory::reserve(estimate).map_err(|_| pages::out_of_memory_error())?;

    let (count, hosts) = view.hosts_page_in_state(filter, state, start, items);
    Ok((count, Document::default().raw(hosts)))
}

pub(super) async fn get_service(api: &Api, input: &Input<'_>) -> Outcome {
    let json = fetch_service_json(api, input, ServiceFormat::Catalog).await?;
    Ok(response::json_for_version(input.version, json.into()))
}

pub(super) async fn get_instance_page(api: &Api, input: &Input<'_>) -> Outcome {
    let (clusters, name) = (input.string("clusterName"), input.service_name()?);
    let (page_no, page_size) = input.paging(100)?;
    let healthy_only = input.flag("healthyOnly")?.unwrap_or(false);
    let call =
        Call::List { name, clusters, healthy_only, needs: ExistenceCheck::Service, poller: None };
    let (view, filter) = api.fetch_view(call).await?;
    let page = Page { page_no, page_size };
    let (count, hosts) = encode_hosts(&view, &filter, HostState::default(), page)?;
    pages::respond(input, pages::page(count, page_no as usize, page_size as usize, hosts))
}

/// `/catalog/instances`: one page of a service's instances, including disabled ones.
pub(super) async fn get_instances(api: &Api, input: &Input<'_>) -> Outcome {
    let (key, clusters) = match input.version {
        Version::V1 => ("list", input.required("clusterName")?),
        _ => ("instances", input.get("clusterName").unwrap_or_default()),
    };
    let (clusters, name) = (clusters.to_owned(), input.grouped_service_name()?);
    let page_no = input.required_int("pageNo")?;
    let page_size = input.required_int("pageSize")?;
    let state = requested_state(input)?;
    let needs = ExistenceCheck::Service;
    let call = Call::List { name, clusters, healthy_only: false, needs, poller: None };
    let (view, filter) = match api.fetch_view(call).await {
        Err(error) if error.reason == ErrorKind::NotFound && input.version == Version::V2 => {
            let empty = Document::default().raw("[]");
            return pages::respond(input, pages::counted_list(0, key, empty));
        }
        result => result?,
    };
    let (count, hosts) = encode_hosts(&view, &filter, state, Page { page_no, page_size })?;
    pages::respond(input, pages::counted_list(count, key, hosts))
}

/// In v2, `false` selects the unhealthy or the disabled instances, as in Nacos.
fn requested_state(input: &Input<'_>) -> Result<HostState, CallError> {
    let healthy = input.flag("healthyOnly")?;
    Ok(match input.version {
        Version::V1 => HostState { healthy: healthy.filter(|only| *only), enabled: None },
        _ => HostState { healthy, enabled: input.flag("enabledOnly")? },
    })
}
