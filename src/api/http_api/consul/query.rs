//! Consul API queries that return the instances of a given service.

use super::blocking::{self, WaitParams};
use super::cache::{self, CacheKey, Freshness};
use super::catalog;
use super::document::{Document, Rows};
use super::entry::{Format, Instance, QueryFilter, SidecarFilter};
use super::pace::wait_for_budget;
use super::request::Request;
use crate::http_api::{Api, Outcome};
use futures_lite::future;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_shards::auth::Action;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{Call, ExistenceCheck, RawName};
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::view::View;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

const FILTER_SERVICES_MAX: usize = 256;

const TAGS_MAX: usize = 32;

/// Interval at which a blocking query checks the node's state and the user's permissions.
const CHECK_INTERVAL_MS: u64 = 1_000;

/// Bytes rendered per step, and each byte's cost in the CPU budget of [`wait_for_budget`].
const SLICE_BYTES: usize = 16 << 10;
const RENDER_WORK: usize = 32;

pub async fn get_service_health(request: &Request<'_>, name: &str) -> Outcome {
    let (passing_only, tags) = (request.flag("passing"), requested_tags(request)?);
    // Dapr does not identify itself, so it is recognized by its parameters: `passing`, no tag, and
    // `cached` unless it has its own cache or query options.
    let sidecars = match passing_only && tags.is_empty() {
        true if request.flag("cached") => SidecarFilter::Required,
        true if request.may_be_dapr() => SidecarFilter::Preferred,
        _ => SidecarFilter::Optional,
    };
    get_service(request, name, QueryFilter { format: Format::Health, sidecars, passing_only, tags })
        .await
}

pub async fn get_catalog_service(request: &Request<'_>, name: &str) -> Outcome {
    let (format, sidecars, tags) =
        (Format::Catalog, SidecarFilter::Optional, requested_tags(request)?);
    get_service(request, name, QueryFilter { format, sidecars, passing_only: false, tags }).await
}

fn requested_tags(request: &Request<'_>) -> Result<BTreeSet<String>, CallError> {
    if request.query_param_values("tag").count() > TAGS_MAX {
        request.api.count_list_too_long_rejection();
        return Err(CallError::invalid(format!("the query has more than {TAGS_MAX} tags")));
    }
    Ok(request.query_param_values("tag").map(str::to_owned).collect())
}

async fn get_service(request: &Request<'_>, name: &str, selection: QueryFilter) -> Outcome {
    request.reject_parameters(&["filter"])?;
    let key = request.parse_service_key(name)?;
    request.authorize(Action::Read, &key).await?;
    respond(request, &[key], selection).await
}

/// `GET /v1/health/state/any`. As in Consul, services that the user may not read are omitted: an
/// error would make Dapr drop its cache of all the others.
pub async fn get_health_state(request: &Request<'_>) -> Outcome {
    request.reject_parameters(&["tag"])?;
    let Some(filter) = request.param("filter") else { return catalog::list_checks(request).await };
    let names = parse_filter(filter).ok_or_else(|| {
        CallError::invalid(r#"expected a filter of the form ServiceName=="a" or ServiceName=="b""#)
    })?;
    if names.len() > FILTER_SERVICES_MAX {
        request.api.count_list_too_long_rejection();
        let text = format!("the filter names more than {FILTER_SERVICES_MAX} services");
        return Err(CallError::invalid(text));
    }
    request.service_key("any")?;
    let mut keys = Vec::new();
    // Skip invalid names instead of failing: Dapr watches every app ID ever requested.
    for key in names.into_iter().filter_map(|name| request.parse_service_key(name).ok()) {
        match request.authorize(Action::Read, &key).await {
            Ok(()) => keys.push(key),
            Err(error) if error.reason == ErrorKind::Forbidden => {}
            Err(error) => return Err(error),
        }
    }
    let sidecars =
        if request.may_be_dapr() { SidecarFilter::Required } else { SidecarFilter::Optional };
    let (format, tags) = (Format::Check, BTreeSet::new());
    respond(request, &keys, QueryFilter { format, sidecars, passing_only: false, tags }).await
}

/// Extracts the service names from a filter of the form `ServiceName=="a" or ServiceName=="b"`.
fn parse_filter(mut filter: &str) -> Option<BTreeSet<&str>> {
    let mut names = BTreeSet::new();
    loop {
        for token in ["ServiceName", "==", "\""] {
            filter = filter.trim_start().strip_prefix(token)?;
        }
        let (name, rest) = filter.split_once('"')?;
        names.insert(name);
        if rest.trim().is_empty() {
            return Some(names);
        }
        filter = rest.trim_start().strip_prefix("or ")?;
    }
}

async fn respond(request: &Request<'_>, keys: &[ServiceKey], selection: QueryFilter) -> Outcome {
    let (api, wait) = (request.api, WaitParams::from_request(request)?);
    let selection = Rc::new(selection);
    let mut documents = Vec::new();
    for key in keys {
        documents
            .push(cached_document(api, fetch_current_view(api, key).await?, &selection).await?);
    }
    if blocking::consul_index(&documents) != wait.index {
        return blocking::respond(request, documents, "[]").await;
    }
    let mut blocked = wait.start_query(request, keys)?;
    let watch = |position: usize, after: u64| async move {
        (position, next_view(api, &keys[position], after).await)
    };
    let mut watches: FuturesUnordered<_> = (0..keys.len()).map(|at| watch(at, 0)).collect();
    let mut is_changed = false;
    while !blocked.is_finished()? && !is_changed {
        let update = async {
            let Some(update) = watches.next().await else { return future::pending().await };
            Some(update)
        };
        let timeout = async {
            blocked.sleep_within_deadline(CHECK_INTERVAL_MS).await;
            None
        };
        if let Some((position, view)) = future::or(update, timeout).await {
            let view = view?;
            let revision = view.revision;
            let latest = cached_document(api, view, &selection).await?;
            is_changed = latest.digest != documents[position].digest;
            documents[position] = latest;
            if !is_changed {
                watches.push(watch(position, revision));
            }
        }
    }
    blocking::respond(request, documents, "[]").await
}

async fn fetch_current_view(api: &Api, key: &ServiceKey) -> Result<Arc<View>, CallError> {
    let (name, clusters, needs) = (RawName::from_key(key), String::new(), ExistenceCheck::Nothing);
    let call = Call::List { name, clusters, healthy_only: false, needs, poller: None };
    Ok(api.fetch_view(call).await?.0)
}

async fn next_view(api: &Api, key: &ServiceKey, after: u64) -> Result<Arc<View>, CallError> {
    let call =
        Call::Watch { name: RawName::from_key(key), after, merges: false, is_consumer: true };
    match api.shard_client.call_cancellable(call, Call::CancelWatch).await {
        CallResult::View(view) => Ok(view),
        CallResult::Rejected(error) => Err(error),
        other => Err(unexpected_result(&other)),
    }
}

/// Returns the rendered instances of a service, at least as new as `view`.
async fn cached_document(
    api: &Api,
    view: Arc<View>,
    selection: &Rc<QueryFilter>,
) -> Result<Rc<Document>, CallError> {
    if view.is_empty() {
        return Ok(Rc::default());
    }
    let (service, revision) = (view.service().clone(), view.revision);
    drop(view);
    let key = CacheKey::Service(service.clone(), selection.clone());
    let build =
        async |_| render_instances(&*fetch_current_view(api, &service).await?, selection).await;
    Ok(cache::get(&key, revision, Freshness::Current, build).await?.document)
}

/// Renders the selected instances as Consul JSON, ignoring Nacos' protection threshold.
async fn render_instances(view: &View, selection: &QueryFilter) -> Result<Document, CallError> {
    let (mut rows, mut row, mut sidecars) = (Rows::default(), Vec::new(), selection.sidecars);
    let mut slice_left = 0;
    for host in view.enabled_hosts() {
        if slice_left == 0 {
            rows.check_size_and_reserve()?;
            slice_left = SLICE_BYTES.min(view.json_len());
            wait_for_budget(slice_left * RENDER_WORK).await;
        }
        slice_left = slice_left.saturating_sub(host.len());
        let Some(instance) = Instance::from_json(&host)? else { continue };
        if sidecars == SidecarFilter::Preferred && instance.has_sidecar() {
            (rows, sidecars) = (Rows::default(), SidecarFilter::Required);
        }
        if (sidecars != SidecarFilter::Required || instance.has_sidecar())
            && selection.matches(&instance)
        {
            instance.encode(view.service(), selection.format, &mut row);
            rows.add(&row);
        }
    }
    rows.into_document().await
}
