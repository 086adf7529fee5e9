//! Searches and lists of configs.
//!
//! There are three kinds of searches. Exact names and prefixes use the sorted name index. Other
//! name patterns check every name, in steps of a few tenths of a millisecond. Filters on contents
//! or details run on the core's helper thread. A core runs four searches of a tenant at a time.
//!
//! Results are sorted by row id, as in Nacos, up to `SORT_BY_ID_MAX`. Permissions are checked for
//! each row that is selected by id.

use super::reader::ReadAccess;
use super::{HandlerError, HandlerResult, NameParams, render, required_param};
use crate::http_api::document::Document;
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{Api, CallError, pages};
use nacre_messages::requests::{ConfigFilter, PageParams};
use nacre_node::jobs::{self, Deadline};
use nacre_proto::list;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Action, Resource, ResourceKind};
use nacre_shards::config::entry::Entry;
use nacre_shards::config::search::{Filter, FullScan, NameScan, Pattern, RangeSearch, ScanResult};
use nacre_shards::key::{ConfigKey, PUBLIC};
use nacre_shards::validate::read::{self, check_ready};
use nacre_transport::http1::pause;
use serde_json::json;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// Names checked per step of a full name scan, which takes some tenths of a millisecond.
const NAMES_PER_STEP: usize = 8_192;

/// Groups searched per step in the sorted index, which takes some tenths of a millisecond.
const GROUPS_PER_STEP: usize = 64;

/// Up to this many results of a search by name are sorted by row id, as in Nacos. More are sorted
/// by name, so that a page is found without reading the others.
const SORT_BY_ID_MAX: usize = 4_096;

/// Pause between the steps of a name search, during which the core serves its clients.
const STEP_PAUSE: Duration = Duration::from_micros(100);

/// Names copied from the sorted index per step, which takes some tenths of a millisecond.
const KEYS_PER_STEP: usize = 2_048;

/// Maximum rows per page of the history, as in Nacos, and of the searches that have a cursor.
const CAPPED_PAGE_SIZE_MAX: usize = 500;

const IDS_MAX: usize = 1_000;

/// Finds all matching configs by a full scan on the core's helper thread.
pub async fn scan_configs(
    api: &Api,
    matches: impl Fn(&Entry) -> bool + Send + 'static,
) -> Result<Vec<Arc<Entry>>, CallError> {
    Ok(scan_lowest_ids(api, usize::MAX, matches).await?.1)
}

/// Returns the number of matching configs, and the `keep` matches with the lowest row ids.
async fn scan_lowest_ids(
    api: &Api,
    keep: usize,
    matches: impl Fn(&Entry) -> bool + Send + 'static,
) -> Result<(usize, Vec<Arc<Entry>>), CallError> {
    check_ready(&api.tables)?;
    let _searching = api.searches.acquire()?;
    let tables = api.tables.clone();
    let scan = move |deadline: Deadline| {
        let is_late = Cell::new(false);
        let scan = FullScan::run(&tables, keep, |entry| {
            is_late.set(is_late.get() || deadline.has_passed());
            !is_late.get() && matches(entry)
        });
        (!is_late.get()).then(|| (scan.total(), scan.into_matches()))
    };
    Ok(jobs::run_with_deadline("search", scan).await?)
}

/// With a `reader`, omits the configs that it may not read.
async fn find_total_and_page(
    api: &Api,
    filter: Filter,
    reader: Option<ReadAccess>,
    from: usize,
    size: usize,
) -> Result<(usize, Vec<Arc<Entry>>), CallError> {
    check_ready(&api.tables)?;
    let by_name = match reader {
        Some(_) => None,
        None => search_by_name(api, &filter, from, size).await?,
    };
    let Some((total, results)) = by_name else {
        let is_listed = move |entry: &Entry| {
            filter.matches(entry) && reader.as_ref().is_none_or(|it| it.may_read_config(&entry.key))
        };
        let keep = from.saturating_add(size);
        let (total, mut results) = scan_lowest_ids(api, keep, is_listed).await?;
        let page = results.split_off(from.min(results.len()));
        for_each(results, drop).await;
        return Ok((total, page));
    };
    Ok(match results {
        ScanResult::Page(keys) => (total, formal_entries(api, keys).await),
        ScanResult::All(keys) => {
            let mut all = formal_entries(api, keys).await;
            all.sort_by_key(|entry| entry.formal.as_ref().map(|formal| formal.id));
            (total, all.into_iter().skip(from).take(size).collect())
        }
    })
}

/// Looks up the results of a search, omitting the configs that were removed since.
async fn formal_entries(api: &Api, keys: Vec<ConfigKey>) -> Vec<Arc<Entry>> {
    let mut entries = Vec::with_capacity(keys.len());
    for_each(keys, |key| {
        entries.extend(api.tables.get(key.name()).filter(|entry| entry.formal.is_some()));
    })
    .await;
    entries
}

/// Copies the names of one page from the index, pausing between steps.
async fn copy_page(
    ranges: &RangeSearch<'_>,
    from: usize,
    size: usize,
) -> Result<Vec<ConfigKey>, CallError> {
    let count = ranges.match_count().saturating_sub(from).min(size);
    let mut keys = Vec::new();
    for copied in (0..count).step_by(KEYS_PER_STEP) {
        if copied > 0 {
            pages::check_memory(copied)?;
            pause(STEP_PAUSE).await;
        }
        keys.extend(ranges.page(from + copied, KEYS_PER_STEP.min(count - copied)));
    }
    Ok(keys)
}

/// Searches by config name, pausing between steps. `None` if the filter also tests other fields.
async fn search_by_name(
    api: &Api,
    filter: &Filter,
    from: usize,
    size: usize,
) -> Result<Option<(usize, ScanResult)>, CallError> {
    if let Some(mut ranges) = RangeSearch::new(filter, &api.tables) {
        let _searching = api.searches.acquire()?;
        while !ranges.search_groups(GROUPS_PER_STEP) {
            pause(STEP_PAUSE).await;
        }
        let total = ranges.match_count();
        let results = match total > SORT_BY_ID_MAX {
            true => ScanResult::Page(copy_page(&ranges, from, size).await?),
            false => ScanResult::All(ranges.page(0, total)),
        };
        return Ok(Some((total, results)));
    }
    let page = from..from.saturating_add(size);
    let Some(mut scan) = NameScan::new(filter, &api.tables, SORT_BY_ID_MAX, page) else {
        return Ok(None);
    };
    let _searching = api.searches.acquire()?;
    while !scan.scan_names(NAMES_PER_STEP) {
        pages::check_memory(scan.total_matches().saturating_sub(from).min(size))?;
        pause(STEP_PAUSE).await;
    }
    Ok(Some((scan.total_matches(), scan.into_result())))
}

/// Returns one page of configs, with their contents in v1 and v2 but not in v3.
pub async fn list_configs(api: &Api, input: &Input<'_>, exact: bool) -> HandlerResult {
    if input.version != Version::V3 {
        for name in ["dataId", "group"] {
            required_param(input, name, input.verbatim(name))?;
        }
    }
    let (number, size) = page_params(input)?;
    let from = (number - 1).saturating_mul(size);
    let is_set = |name| input.flag(name).map(|it| it == Some(true));
    if input.version == Version::V3 && (is_set("orphanedGrays")? || is_set("grays")?) {
        let all = find_with_grays(api, input, is_set("orphanedGrays")?).await?;
        let item = |entry: Arc<Entry>| {
            let name = entry.key.name();
            let grays = render::gray_names(&entry);
            Some(json!({ "groupName": name.group, "dataId": name.data_id, "grayNames": grays }))
        };
        let total = all.len();
        let items = Document::default().array(all.into_iter().skip(from).take(size), item);
        return Ok(pages::respond(input, pages::page(total, number, size, items))?);
    }

    let requested: ConfigFilter = input.parameters()?;
    let filter = parse_filter(api, input, &requested, exact);
    let reader = input.is_for_console().then(|| ReadAccess::new(api, input));
    let reader = reader.filter(|it| !it.is_granted_all(ResourceKind::Config, &filter.namespace));
    let (total, page) = find_total_and_page(api, filter, reader, from, size).await?;
    page_reply(input, requested.namespace.id(), (number, size), total, page).await
}

/// Contents are shared with the table and encoded while they are sent, so only the largest one is
/// charged to the memory budget.
pub async fn page_reply(
    input: &Input<'_>,
    namespace: &str,
    (number, size): (usize, usize),
    total: usize,
    page: Vec<Arc<Entry>>,
) -> HandlerResult {
    let with_content = input.version != Version::V3;
    let bytes = |entry: &Arc<Entry>| entry.formal.as_ref().map_or(0, |f| f.escaped.len());
    let mut largest = 0;
    if with_content {
        for_each(&page, |entry| largest = largest.max(bytes(entry))).await;
    }

    let tenant = render::tenant_as_requested(input, namespace).to_owned();
    let is_console = input.is_for_console();
    let item = move |entry: Arc<Entry>| {
        let (name, formal) = render::name_and_formal_variant(&entry)?;
        Some(match with_content {
            true => render::info_json(name, &tenant, formal, true),
            // `grayCount` is a nacre extension: the console marks configs with gray releases.
            false if is_console => render::merge_fields(
                render::basic_info_json(name, formal),
                json!({ "grayCount": entry.gray_releases().len() }),
            ),
            false => render::basic_info_json(name, formal),
        })
    };

    let items = Document::default().array(page, item).with_largest_item(largest);
    let document = pages::page(total, number, size, items);
    // v2 search responses have no envelope.
    let document = if with_content { document } else { document.in_success_envelope() };
    Ok(pages::respond_without_envelope(input, document)?)
}

/// Finds the readable configs that have gray releases, sorted by name. Orphans lack formal content.
/// Searches the whole namespace unless the request names one config.
async fn find_with_grays(
    api: &Api,
    input: &Input<'_>,
    is_orphan_required: bool,
) -> Result<Vec<Arc<Entry>>, HandlerError> {
    let (reader, requested) = (ReadAccess::new(api, input), namespace_param(input).to_owned());
    let is_listed = move |entry: &Entry| {
        (entry.formal.is_none() || !is_orphan_required && !entry.gray_releases().is_empty())
            && entry.key.name().namespace == requested
            && reader.may_read_config(&entry.key)
    };
    if input.get("dataId").is_some() {
        let entry =
            read::lookup(&api.tables, &api.info.config, NameParams::from_input(input)?.to_array())?;
        return Ok(entry.into_iter().filter(|entry| is_listed(entry)).collect());
    }
    let mut all = scan_configs(api, is_listed).await?;
    all.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(all)
}

/// Like [`check_page`], but caps the size. The response must show whether more rows follow.
pub fn capped_page(page: &PageParams) -> Result<(usize, usize), CallError> {
    let (number, size) = check_page(page)?;
    Ok((number, size.min(CAPPED_PAGE_SIZE_MAX)))
}

/// Returns the page number, which starts at 1, and the page size.
pub fn check_page(page: &PageParams) -> Result<(usize, usize), CallError> {
    let positive = |name: &str, value: i32| match value {
        1.. => Ok(value as usize),
        _ => Err(CallError::invalid(format!("'{name}' must be positive: {value}"))),
    };
    let number = positive("pageNo", page.page_no.unwrap_or(1))?;
    Ok((number, positive("pageSize", page.page_size.unwrap_or(100))?))
}

/// Reads the page of a search, which v1 requires.
fn page_params(input: &Input<'_>) -> Result<(usize, usize), HandlerError> {
    if input.version == Version::V1 {
        for name in ["pageNo", "pageSize"] {
            required_param(input, name, input.get(name))?;
        }
    }
    Ok(check_page(&input.parameters()?)?)
}

/// Builds the filter of a search. Without `exact`, its names may have wildcards.
pub fn parse_filter(api: &Api, input: &Input<'_>, requested: &ConfigFilter, exact: bool) -> Filter {
    fn text(value: &Option<String>) -> &str {
        value.as_deref().unwrap_or_default()
    }

    let pattern = |text: &str| if exact { Pattern::exact(text) } else { Pattern::wildcard(text) };
    let namespace = requested.namespace.id();
    let group = text(&requested.group_name).trim();
    let is_one_group = !group.is_empty() && !group.contains('*');
    let filter = Filter {
        namespace: namespace.to_owned(),
        data_id: pattern(text(&requested.data_id).trim()),
        group: pattern(group),
        app_name: Pattern::exact(text(&requested.app_name).trim()),
        tags: list::entries(text(&requested.config_tags)).map(pattern).collect(),
        types: list::entries(text(&requested.r#type)).map(str::to_owned).collect(),
        content: Pattern::containing(text(&requested.config_detail)),
        ids: Vec::new(),
        hides_ai_groups: api.has_ai_routes() && !is_one_group && !requested.include_internal,
        hidden: input.claims.as_ref().and_then(|claims| {
            api.tables.identities().load().hidden_items(&claims.user, namespace)
        }),
    };
    if !requested.ignore_case {
        return filter;
    }
    let all = Resource::Item { namespace, group: "", kind: ResourceKind::Config, name: "" };
    if api.is_allowed(input, Action::Read, &all) {
        return filter.ignoring_case();
    }
    // Name patterns stay case-sensitive: the request was authorized for exactly these names.
    let (data_id, group) = (filter.data_id.clone(), filter.group.clone());
    Filter { data_id, group, ..filter.ignoring_case() }
}

/// Builds an export's filter: by `ids` if given, else by the search parameters except content.
pub fn export_filter(
    api: &Api,
    input: &Input<'_>,
    requested: &ConfigFilter,
    ids: Option<&str>,
) -> Result<Filter, CallError> {
    let mut filter = parse_filter(api, input, requested, false);
    filter.content = Pattern::default();
    let ids = parse_ids(ids.unwrap_or_default())?;
    if ids.is_empty() {
        return Ok(filter);
    }
    let Filter { namespace, data_id, group, hidden, .. } = filter;
    let all =
        Resource::Item { namespace: &namespace, group: "", kind: ResourceKind::Config, name: "" };
    // Only the name patterns were authorized, so keep them unless the whole namespace is readable.
    let (data_id, group) = match api.is_allowed(input, Action::Read, &all) {
        true => Default::default(),
        false => (data_id, group),
    };
    Ok(Filter { data_id, group, hidden, ..id_filter(&namespace, ids) })
}

/// Selects configs by row id within one namespace. Other ids are skipped.
fn id_filter(namespace: &str, ids: Vec<u64>) -> Filter {
    Filter { namespace: namespace.to_owned(), ids, ..Filter::default() }
}

/// Finds configs by row id, in `namespace`. Without one, searches all namespaces: clients from
/// before Nacos 3.2.3 send only the ids. The caller must authorize each result.
pub async fn find_by_ids(
    api: &Api,
    namespace: Option<&str>,
    mut ids: Vec<u64>,
) -> Result<Vec<Arc<Entry>>, CallError> {
    ids.sort_unstable();
    let scope = namespace.map(|namespace| id_filter(namespace, ids.clone()));
    let is_selected = move |entry: &Entry| {
        entry.formal.as_ref().is_some_and(|formal| ids.binary_search(&formal.id).is_ok())
            && scope.as_ref().is_none_or(|scope| scope.matches(entry))
    };
    scan_configs(api, is_selected).await
}

/// The request's namespace; `public` if it names none.
pub fn namespace_param<'a>(input: &'a Input<'_>) -> &'a str {
    input.get_or_alias("namespaceId", "tenant").map_or(PUBLIC, str::trim)
}

/// Parses a bounded list of row ids, and sorts it.
pub fn parse_ids(text: &str) -> Result<Vec<u64>, CallError> {
    let number = |text: &str| {
        text.parse::<u64>().map_err(|_| CallError::invalid(format!("For input string: \"{text}\"")))
    };
    let mut ids = list::words(text).take(IDS_MAX + 1).map(number).collect::<Result<Vec<_>, _>>()?;
    if ids.len() > IDS_MAX {
        return Err(CallError::invalid(format!("more than {IDS_MAX} ids")));
    }
    ids.sort_unstable();
    Ok(ids)
}
