//! Filters for admin lists, and searches for clients. Both scan the AI records of one namespace.

use crate::Verb::Get;
use crate::agentspec::AgentSpec;
use crate::lifecycle::{Repository, ResourceType, parse_tags};
use crate::prompt::Prompt;
use crate::record::Record;
use crate::skill::Skill;
use crate::{Context, Error, Response, Result, Route};
use serde_json::{Value, json};

const QUERY_CHARS_MAX: usize = 1_024;
const TAGS_MAX: usize = 32;
const RESULTS_DEFAULT: i64 = 20;
const RESULTS_MAX: i64 = 100;

pub fn routes() -> Vec<Route> {
    let parameters = "query resourceTypes tagsAll capabilitiesAny cursor limit:i";
    vec![
        Route::client_api(Get, "/resources/search", search_resources)
            .authn_only()
            .with_params(parameters),
    ]
}

fn query_param<'a>(cx: &'a Context, name: &str) -> Result<&'a str> {
    let text = cx.param(name).unwrap_or_default();
    if text.chars().count() > QUERY_CHARS_MAX {
        return Err(Error::invalid(format!("{name} has more than {QUERY_CHARS_MAX} characters")));
    }
    Ok(text)
}

/// Whether `text` contains `pattern`, in which `*` stands for any text. Case is ignored.
fn contains_pattern(text: &str, pattern: &str) -> bool {
    let text = text.to_lowercase();
    let pattern = pattern.to_lowercase();
    let mut parts = pattern.split('*');
    parts.try_fold(text.as_str(), |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

pub async fn filter_records<T: ResourceType>(cx: &Context) -> Result<Vec<Record>> {
    let name = query_param(cx, T::NAME_FIELD)?;
    let is_exact = match cx.param("search").map(str::to_ascii_lowercase).as_deref() {
        Some("accurate") => !name.is_empty(),
        Some("blur") | None => false,
        Some(other) => {
            let message = format!("invalid search {other:?}: expected accurate or blur");
            return Err(Error::invalid(message));
        }
    };
    let tags = cx.param("bizTag").or(cx.param("bizTags")).map(parse_tags).transpose()?;
    let (tags, scope, owner) = (tags.unwrap_or_default(), cx.param("scope"), cx.param("owner"));
    let mut records = Repository::<T>::new(cx).list().await?;
    records.retain(|record| {
        let has_name =
            if is_exact { record.name == name } else { contains_pattern(&record.name, name) };
        has_name
            && tags
                .iter()
                .all(|tag| record.biz_tags.iter().any(|biz_tag| contains_pattern(biz_tag, tag)))
            && scope.is_none_or(|scope| scope.eq_ignore_ascii_case(record.scope.as_str()))
            && owner.is_none_or(|owner| owner == record.owner)
    });
    Ok(records)
}

/// The description of the latest version. `Record::description` may come from an unpublished draft.
pub fn client_description(record: &Record) -> &str {
    let published = record.latest().and_then(|version| version.extra.get("description"));
    published.and_then(Value::as_str).unwrap_or(&record.description)
}

/// Searches the visible, enabled records that have an online version. A record matches if it has
/// every tag in `tagsAll`, and its name, description or tags contain every word of the query.
pub async fn search_online<T: ResourceType>(cx: &Context, query_name: &str) -> Result<Vec<Record>> {
    let (query, tags) = (query_param(cx, query_name)?, cx.param_values("tagsAll"));
    if tags.len() > TAGS_MAX {
        return Err(Error::invalid(format!("tagsAll has more than {TAGS_MAX} values")));
    }
    let query = query.to_lowercase();
    let mut records = Repository::<T>::new(cx).list().await?;
    records.retain(|record| {
        let text =
            format!("{} {} {}", record.name, client_description(record), record.biz_tags.join(" "));
        let text = text.to_lowercase();
        record.resolve_online(None, None).is_some()
            && tags.iter().all(|tag| record.biz_tags.iter().any(|biz_tag| biz_tag == tag))
            && query.split_whitespace().all(|word| text.contains(word))
    });
    Ok(records)
}

pub async fn search_page<T: ResourceType>(cx: &Context, query_name: &str) -> Result<Response> {
    let (page, records) = (cx.page_params(100)?, search_online::<T>(cx, query_name).await?);
    let total = records.len();
    let item = |record: &Record| {
        json!({
            "namespaceId": record.namespace,
            "name": record.name,
            "description": client_description(record),
            "updateTime": record.update_time,
        })
    };
    let items = page.encode(records, item)?;
    Ok(Response::page(total, page, items))
}

async fn search_resource_type(cx: &Context, kind: &str) -> Result<Vec<Record>> {
    match kind {
        "agent" => search_online::<crate::a2a::Agent>(cx, "query").await,
        "agentspec" => search_online::<AgentSpec>(cx, "query").await,
        "mcp" => search_online::<crate::mcp::Mcp>(cx, "query").await,
        "prompt" => search_online::<Prompt>(cx, "query").await,
        "skill" => search_online::<Skill>(cx, "query").await,
        _ => Err(Error::invalid(format!(
            "invalid resource type {kind:?}: expected agent, agentspec, mcp, prompt or skill"
        ))),
    }
}

fn search_result_json(kind: &str, record: &Record) -> Value {
    json!({
        "namespaceId": record.namespace,
        "resourceType": kind,
        "resourceName": record.name,
        "resourceVersion": record.latest().map(|latest| &latest.version),
        "displayName": record.name,
        "description": client_description(record),
        "tags": record.biz_tags,
        "createTime": record.create_time,
        "updateTime": record.update_time,
    })
}

/// Searches all AI resource types, sorted by type and name. The cursor is the last `type/name`.
async fn search_resources(cx: &Context) -> Result<Response> {
    if cx.param("capabilitiesAny").is_some() {
        return Err(Error::unsupported("capabilitiesAny is not supported in resource searches"));
    }
    let limit = cx.int_param("limit")?.unwrap_or(RESULTS_DEFAULT);
    if !(1..=RESULTS_MAX).contains(&limit) {
        return Err(Error::invalid(format!("limit must be between 1 and {RESULTS_MAX}")));
    }
    let after = match cx.param("cursor") {
        Some(cursor) => cursor.split_once('/').ok_or_else(|| Error::invalid("invalid cursor"))?,
        None => ("", ""),
    };
    let mut kinds: Vec<_> =
        cx.param_values("resourceTypes").into_iter().flat_map(|list| list.split(',')).collect();
    kinds.retain(|kind| !kind.is_empty());
    if kinds.is_empty() {
        kinds = vec!["agent", "agentspec", "mcp", "prompt", "skill"];
    }
    kinds.sort_unstable();
    kinds.dedup();
    let mut results = Vec::new();
    for kind in kinds {
        let records = search_resource_type(cx, kind).await?.into_iter();
        let records = records.filter(|record| (kind, record.name.as_str()) > after);
        results.extend(records.map(|record| (kind, record)));
    }
    let has_more = results.len() > limit as usize;
    results.truncate(limit as usize);
    let last = results.last().filter(|_| has_more);
    let cursor = last.map(|(kind, record)| format!("{kind}/{}", record.name));
    let items: Vec<_> =
        results.iter().map(|(kind, record)| search_result_json(kind, record)).collect();
    Ok(Response::data(json!({"items": items, "nextCursor": cursor})))
}
