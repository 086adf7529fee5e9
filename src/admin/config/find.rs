//! Finds services and configs by name, instances by address, and configs by content, in all
//! namespaces that the user may read (`/v3/console/nacre/find`).
//!
//! Configs are searched in name order, on the core's helper thread. One response covers a bounded
//! range; `next` is the cursor for the following request.

mod addresses;

use super::history::query_state;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::search::capped_page;
use nacre_api::http_api::config::{HandlerError, HandlerResult};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_messages::configs::{ConfigMatch, ContentMatch, SearchResult};
use nacre_messages::requests::{Find, PageParams};
use nacre_messages::services::ServiceRef;
use nacre_node::hooks::encryption;
use nacre_node::jobs;
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::ResourceKind;
use nacre_shards::config::function_mode::Module;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::key::{ConfigKey, ServiceKey};
use nacre_shards::message::call::{Call, CaseSensitivity, RawName};
use nacre_shards::message::result::{CallError, CallResult};
use nacre_shards::validate::read::check_ready;
use nacre_types::ResourceName;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// Maximum names compared per response, which takes some tens of milliseconds.
const NAMES_MAX: usize = 200_000;

/// Maximum content bytes searched per response, which takes about 100 ms.
const CONTENTS_BYTES_MAX: usize = 32 * 1024 * 1024;

/// How many matching services are fetched and checked for permission at a time.
const SERVICES_PER_QUERY: i64 = 2_000;

/// Characters in the snippet of a matching line, and how many of them precede the match.
const SNIPPET_CHARS: usize = 160;
const CHARS_BEFORE_MATCH: usize = 40;

struct ConfigSearch {
    tables: Arc<Tables>,
    reader: ReadAccess,
    namespace: Option<String>,
    /// The search text, in lower case.
    text: String,
    in_contents: bool,
    rows_max: usize,
}

/// Returns one page of a case-insensitive search.
pub async fn find_in_all_namespaces(
    api: &Api,
    input: &Input<'_>,
    request: Find,
) -> HandlerResult<Json<SearchResult>> {
    let text = request.text.trim().to_ascii_lowercase();
    let in_contents = request.contents;
    let (_, rows_max) = capped_page(&PageParams::first(request.page_size))?;
    let from = request.from.as_deref().map(parse_cursor).transpose()?;
    check_ready(&api.tables)?;
    let reader = ReadAccess::new(api, input);
    let namespace = request.namespace_id.as_deref().map(|id| id.trim().to_owned());

    let mut services = Vec::new();
    let mut instances = Vec::new();
    if from.is_none() && !in_contents && api.function_mode().serves(Module::Naming) {
        let scope = (&reader, namespace.as_deref());
        services = find_services(api, scope, &text, rows_max).await?;
        instances = addresses::find_instances(api, scope, &text, rows_max).await?;
    }

    let _searching = api.searches.acquire()?;
    let tables = api.tables.clone();
    let search = ConfigSearch { tables, reader, namespace, text, in_contents, rows_max };
    let mut result = jobs::run("search", move || search.search_page(from)).await??;

    result.instances_truncated = instances.len() > rows_max;
    instances.truncate(rows_max);
    result.instances = instances;

    result.services_truncated = services.len() > rows_max;
    let row = |service: &ServiceKey| ServiceRef {
        namespace_id: service.namespace().to_string(),
        group_name: service.group().to_string(),
        service_name: service.service().to_string(),
    };
    result.services = services.iter().take(rows_max).map(row).collect();
    Ok(Json::new(&result))
}

/// Parses the cursor of a search: namespace, group and dataId. None of them contains a slash.
fn parse_cursor(text: &str) -> Result<ResourceName, CallError> {
    let parts: Vec<&str> = text.splitn(3, '/').collect();
    let [namespace, group, data_id] = parts[..] else {
        return Err(CallError::invalid(format!(
            "invalid cursor 'from': expected the 'next' value of a previous response, got {text}"
        )));
    };
    Ok(ResourceName::new(namespace, group, data_id))
}

/// Finds readable services matching `text`. More than `rows_max` results means truncation.
async fn find_services(
    api: &Api,
    (reader, only_namespace): (&ReadAccess, Option<&str>),
    text: &str,
    rows_max: usize,
) -> Result<Vec<ServiceKey>, HandlerError> {
    // Clients may register services in a namespace that was never created.
    let mut namespaces = BTreeSet::new();
    match only_namespace {
        Some(namespace) => _ = namespaces.insert(Arc::from(namespace)),
        None => {
            let in_use = api.tables.budget().usage().namespaces();
            for_each(in_use, |namespace| _ = namespaces.insert(namespace)).await;
            if let StateReply::Namespaces(all) = query_state(api, StateQuery::Namespaces).await? {
                namespaces.extend(all.into_iter().map(|(id, ..)| Arc::from(&*id)));
            }
        }
    }
    let mut results = Vec::new();
    for namespace in namespaces.iter().filter(|id| reader.may_read_namespace(id)) {
        let name = RawName {
            namespace: namespace.to_string(),
            group: String::new(),
            service: text.to_owned(),
        };
        for page_no in 1.. {
            let (name, case) = (name.clone(), CaseSensitivity::Insensitive);
            let search = Call::Search { name, case, page_no, page_size: SERVICES_PER_QUERY };
            let (count, services) = match api.call_shard(search).await? {
                CallResult::Services { count, services } => (count, services),
                other => return Err(unexpected_result(&other).into()),
            };
            results.extend(services.into_iter().filter(|service| {
                let name = [service.namespace(), service.group(), service.service()];
                reader.may_read(ResourceKind::Naming, name)
            }));
            if results.len() > rows_max {
                return Ok(results);
            }
            if page_no * SERVICES_PER_QUERY >= count as i64 {
                break;
            }
        }
    }
    Ok(results)
}

impl ConfigSearch {
    fn search_page(&self, from: Option<ResourceName>) -> Result<SearchResult, CallError> {
        let names = self.tables.config_names();
        let all = match &self.namespace {
            _ if !self.tables.modules().local().serves(Module::Config) => 0..0,
            Some(namespace) => names.namespace_range(namespace),
            None => 0..names.len(),
        };
        let start = from.map_or(all.start, |ResourceName { namespace, group, name: data_id }| {
            names.data_id_range(&namespace, &group, &data_id).start.clamp(all.start, all.end)
        });
        // Neither results, counts nor the cursor may reveal configs that the user may not read.
        let readable = |range: Range<usize>| {
            let mut scan = names.scan(range.start);
            range
                .map_while(move |_| scan.next_name().map(|name| name.key()))
                .filter(|key| self.may_read(key))
        };
        let count = |range: Range<usize>| match self.may_read_all() {
            true => range.len(),
            false => readable(range).count(),
        };
        let (mut searched, mut bytes) = (0, 0);
        let (mut rows, mut next) = (Vec::new(), None);
        for key in readable(start..all.end) {
            let name = key.name();
            if searched == NAMES_MAX || bytes >= CONTENTS_BYTES_MAX || rows.len() == self.rows_max {
                next = Some([name.namespace, name.group, name.data_id].join("/"));
                break;
            }
            searched += 1;
            if self.in_contents {
                let entry = self.tables.get(name);
                let Some(formal) = entry.as_ref().and_then(|it| it.formal.as_ref()) else {
                    continue;
                };
                let content = encryption::try_plaintext(name.data_id, formal)?;
                bytes += content.len();
                rows.extend(self.search_content(&key, &content));
            } else if contains_ignore_case(name.data_id.as_bytes(), self.text.as_bytes()) {
                rows.push(config_match(&key, None));
            }
        }
        Ok(SearchResult {
            configs: rows,
            next,
            searched: count(all.start..start) + searched,
            total: count(all.clone()),
            ..SearchResult::default()
        })
    }

    fn may_read_all(&self) -> bool {
        self.reader
            .may_read(ResourceKind::Config, [self.namespace.as_deref().unwrap_or("*"), "", ""])
    }

    fn may_read(&self, key: &ConfigKey) -> bool {
        self.reader.may_read_config(key)
    }

    /// Returns the first match in a config's content, and the number of matches.
    fn search_content(&self, key: &ConfigKey, content: &str) -> Option<ConfigMatch> {
        // ASCII lowercasing preserves byte offsets.
        let lower = content.to_ascii_lowercase();
        let mut hits = lower.match_indices(&self.text);
        let (at, _) = hits.next()?;

        let line_start = content[..at].rfind('\n').map_or(0, |end| end + 1);
        let column = content[line_start..at].chars().count();
        let text = content[line_start..].lines().next().unwrap_or_default().chars();
        let snippet = text.skip(column.saturating_sub(CHARS_BEFORE_MATCH)).take(SNIPPET_CHARS);

        let found = ContentMatch {
            line: 1 + content[..at].matches('\n').count(),
            column: 1 + column,
            text: snippet.collect(),
            bytes: content.len(),
            places: 1 + hits.count(),
        };
        Some(config_match(key, Some(found)))
    }
}

fn config_match(key: &ConfigKey, content: Option<ContentMatch>) -> ConfigMatch {
    let name = key.name();
    ConfigMatch {
        namespace_id: name.namespace.to_string(),
        group_name: name.group.to_string(),
        data_id: name.data_id.to_string(),
        content,
    }
}

fn contains_ignore_case(name: &[u8], text: &[u8]) -> bool {
    name.windows(text.len().max(1)).any(|part| part.eq_ignore_ascii_case(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_search_ignores_case() {
        for (name, text, expected) in [
            ("Pay.yaml", "pay", true),
            ("old-PAY", "pay", true),
            ("pay", "pays", false),
            ("a", "b", false),
            ("", "b", false),
        ] {
            assert_eq!(
                contains_ignore_case(name.as_bytes(), text.as_bytes()),
                expected,
                "{name} {text}"
            );
        }
    }

    #[test]
    fn search_cursor_requires_namespace_group_and_data_id() {
        assert_eq!(parse_cursor("public/g/a.b").unwrap().parts(), ["public", "g", "a.b"]);
        assert!(parse_cursor("public").is_err());
    }
}
