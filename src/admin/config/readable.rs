//! Lists, sorts and exports the configs that the caller may read (`/v3/console/nacre/configs`).
//!
//! Nacos' routes are authorized by their filter, so they deny a user who may read only some groups.
//! These routes check each config instead.

use super::{audience, transfer};
use crate::archive::MetadataFormat;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::search::{
    check_page, export_filter, page_reply, parse_filter, scan_configs,
};
use nacre_api::http_api::config::{HandlerError, HandlerResult};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::CheckFuture;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_messages::configs::ConfigPage;
use nacre_messages::requests::{ExportConfigs, ListConfigs, NamespaceParam};
use nacre_node::jobs;
use nacre_shards::config::entry::Entry;
use nacre_shards::config::search::Filter;
use nacre_shards::message::result::CallError;

#[derive(Clone, Copy)]
enum SortField {
    Id,
    DataId,
    Group,
    Type,
    Application,
    Modified,
}

impl SortField {
    fn parse(name: Option<&str>) -> Result<Self, CallError> {
        match name {
            None => Ok(Self::Id),
            Some("dataId") => Ok(Self::DataId),
            Some("groupName") => Ok(Self::Group),
            Some("type") => Ok(Self::Type),
            Some("appName") => Ok(Self::Application),
            Some("modifyTime") => Ok(Self::Modified),
            Some(_) => Err(CallError::invalid(
                "invalid sort: expected dataId, groupName, type, appName or modifyTime",
            )),
        }
    }

    /// Returns a config's sort key. The name breaks ties, so that pages do not overlap.
    fn key(self, entry: &Entry) -> Option<(u64, [&str; 3])> {
        let (name, formal) = (entry.key.name(), entry.formal.as_ref()?);
        let (number, text) = match self {
            Self::Id => (formal.id, ""),
            Self::DataId => (0, ""),
            Self::Group => (0, name.group),
            Self::Type => (0, formal.details().config_type),
            Self::Application => (0, formal.details().app_name),
            Self::Modified => (formal.modified_ms, ""),
        };
        Some((number, [text, name.data_id, name.group]))
    }
}

/// Fails if nothing in the request's namespace is readable.
pub fn require_configs<'a>(api: &'a Api, input: &'a Input<'a>) -> CheckFuture<'a> {
    Box::pin(async move {
        let namespace: NamespaceParam = input.parameters()?;
        ReadAccess::new(api, input).require_configs(input, namespace.id())
    })
}

/// Restricts a filter to readable configs. Fails if nothing in its namespace is readable.
async fn restrict_to_readable(
    api: &Api,
    input: &Input<'_>,
    mut filter: Filter,
    ignores_case: bool,
    without_listeners: bool,
) -> Result<impl Fn(&Entry) -> bool + Send + use<>, HandlerError> {
    let reader = ReadAccess::new(api, input);
    reader.require_configs(input, &filter.namespace)?;
    if ignores_case {
        filter = filter.ignoring_case();
    }

    let counts = match without_listeners {
        true => Some(audience::counts_for_filter(api, &filter.namespace).await?),
        false => None,
    };
    Ok(move |entry: &Entry| {
        filter.matches(entry)
            && reader.may_read_config(&entry.key)
            && counts.as_ref().is_none_or(|it| it.has_none(&entry.key))
    })
}

pub async fn list_readable(
    api: &Api,
    input: &Input<'_>,
    request: ListConfigs,
) -> HandlerResult<Encoded<ConfigPage>> {
    let filter = parse_filter(api, input, &request.filter, false);
    let matches = restrict_to_readable(
        api,
        input,
        filter,
        request.filter.ignore_case,
        request.without_listeners,
    )
    .await?;
    let (number, size) = check_page(&request.page)?;
    let field = SortField::parse(request.sort.as_deref())?;
    let is_descending = request.descending;
    let all = scan_configs(api, matches).await?;
    let total = all.len();
    let select = move || {
        let mut rows: Vec<_> = all.iter().collect();
        rows.sort_by_cached_key(|&entry| field.key(entry));
        if is_descending {
            rows.reverse();
        }
        let skipped = (number - 1).saturating_mul(size);
        rows.into_iter().skip(skipped).take(size).cloned().collect::<Vec<_>>()
    };
    let _searching = api.searches.acquire()?;
    let page = jobs::run("search", select).await?;
    page_reply(input, request.filter.namespace.id(), (number, size), total, page)
        .await
        .map(Encoded::new)
}

pub async fn export_readable(
    api: &Api,
    input: &Input<'_>,
    request: ExportConfigs,
) -> HandlerResult {
    let filter = export_filter(api, input, &request.filter, request.ids.as_deref())?;
    let matches = restrict_to_readable(
        api,
        input,
        filter,
        request.filter.ignore_case,
        request.without_listeners,
    )
    .await?;
    transfer::export_matching_configs(api, input, MetadataFormat::New, matches).await
}
