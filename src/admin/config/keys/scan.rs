//! Searches all readable configs for a key, or for a value to replace.

use super::edit::{preview, refusal};
use super::leftovers;
use super::source::{Job, PageBudget, Source, parse_cursor, run_job};
use crate::controllers::RequestCaller;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::search::scan_configs;
use nacre_api::http_api::config::{HandlerError, HandlerResult};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::CheckFuture;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_keys::{Error, Query, Replacement};
use nacre_messages::keys::{KeyList, KeyReplaceRequest, KeyReplacement, KeySearchResult};
use nacre_messages::requests::{NamespaceParam, PreviewKeyReplacement, SearchKeys};
use nacre_shards::auth::resource::{for_all, for_config_name};
use nacre_shards::auth::{Action, ResourceKind};
use nacre_shards::key::ConfigKey;
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use std::collections::BTreeSet;

pub struct Scope {
    /// Empty for all namespaces.
    namespaces: BTreeSet<String>,
    /// Empty for all groups.
    group: String,
    pub from: ResourceName,
}

impl Scope {
    pub fn has_namespace(&self, namespace: &str) -> bool {
        self.namespaces.is_empty() || self.namespaces.contains(namespace)
    }

    /// Whether the request selects a config, and the caller may read it.
    pub fn covers(&self, job: &Job, key: &ConfigKey) -> bool {
        self.has_namespace(key.name().namespace)
            && (self.group.is_empty() || self.group == key.name().group)
            && job.reader.may_read_config(key)
            && job.is_user_config(key)
    }

    /// Visits one page of readable configs, and returns their number and the next cursor. `visit`
    /// returns how many keys it has reported, or `None` if it has not reported the config.
    fn scan(
        &self,
        job: &Job,
        visit: &mut dyn FnMut(&Source) -> Option<usize>,
    ) -> Result<(usize, Option<String>), CallError> {
        let index = job.tables.config_names();
        let ResourceName { namespace, group, name: data_id } = &self.from;
        let start = if namespace.is_empty() {
            0
        } else {
            index.data_id_range(namespace, group, data_id).start
        };

        let mut ranges = Vec::from_iter(self.namespaces.iter().map(|it| index.namespace_range(it)));
        ranges.extend(self.namespaces.is_empty().then(|| 0..index.len()));
        ranges.sort_by_key(|range| range.start);
        let keys = ranges.into_iter().flat_map(|range| {
            let first = start.clamp(range.start, range.end);
            let mut scan = index.scan(first);
            (first..range.end).map_while(move |_| scan.next_name().map(|name| name.key()))
        });

        let mut budget = PageBudget::start();
        let mut searched = 0;
        for key in keys.filter(|key| self.covers(job, key)) {
            let name = key.name();
            if searched > 0 && budget.is_spent() {
                return Ok((searched, Some([name.namespace, name.group, name.data_id].join("/"))));
            }

            let source = job.load_stored(name)?;
            searched += 1;
            if let Some(keys) = visit(&source) {
                budget.charge(&source, keys);
            }
        }
        Ok((searched, None))
    }
}

/// A search without a namespace covers all.
pub fn require_scope<'a>(api: &'a Api, input: &'a Input<'a>) -> CheckFuture<'a> {
    Box::pin(async move {
        let NamespaceParam { namespace_id } = input.parameters()?;
        authorize(api, input, &namespace_id.iter().map(|id| id.trim().to_owned()).collect())
    })
}

fn authorize(api: &Api, input: &Input<'_>, namespaces: &BTreeSet<String>) -> HandlerResult<()> {
    let reader = ReadAccess::new(api, input);
    for namespace in namespaces {
        reader.require_configs(input, namespace)?;
    }

    let (caller, kind) = (RequestCaller { api, input }, ResourceKind::Config);
    if !caller.has_any_permission(Action::Read, kind) {
        return Err(HandlerError::forbidden(input, Action::Read, &for_all(kind, "*")));
    }
    Ok(())
}

pub async fn search(
    api: &Api,
    input: &Input<'_>,
    request: SearchKeys,
) -> HandlerResult<Encoded<KeySearchResult>> {
    let scope = Scope {
        namespaces: request.namespace_id.iter().map(|id| id.trim().to_owned()).collect(),
        group: request.group_name.unwrap_or_default(),
        from: parse_cursor::<3>(request.from.as_deref())?.into(),
    };
    authorize(api, input, &scope.namespaces)?;
    let prefix = request.key;

    run_job(api, input, request.show_secrets, move |job| {
        let query = Query::new(&prefix);
        let mut page = KeySearchResult::default();
        let (searched, next) =
            scope.scan(job, &mut |it| search_config(job, &query, it, &mut page))?;
        Ok(KeySearchResult { searched, next, ..page })
    })
    .await
}

fn search_config(
    job: &Job,
    query: &Query,
    source: &Source,
    page: &mut KeySearchResult,
) -> Option<usize> {
    if !source.is_ciphertext && !query.may_match(&source.text) {
        return None;
    }

    let parsed = source.format().and_then(|format| query.parse(format, &source.text));
    let config = match &parsed {
        Ok(config) => config,
        Err(error) if error.is_limit() || source.is_ciphertext || query.occurs_in(&source.text) => {
            page.skipped.push(job.describe(source, &parsed));
            return Some(0);
        }
        Err(_) => return None,
    };

    let keys = query.entries(config, job.masking(&[source]));
    let count = Some(keys.len()).filter(|count| *count > 0)?;
    page.configs.push(KeyList { file: job.describe(source, &parsed), keys });
    Some(count)
}

pub async fn preview_replacement(
    api: &Api,
    input: &Input<'_>,
    PreviewKeyReplacement { show_secrets }: PreviewKeyReplacement,
) -> HandlerResult<Encoded<KeyReplacement>> {
    let request: KeyReplaceRequest = input.json_body()?;
    if request.find.is_empty() {
        return Err(CallError::invalid("the text to replace must not be empty").into());
    }
    let replacement = Replacement::new(&request.find, &request.replacement, &request.key)
        .map_err(|error| CallError::invalid(error.to_string()))?;

    let scope = Scope {
        namespaces: request.namespace_ids.into_iter().collect(),
        group: request.group_name,
        from: parse_cursor::<3>(request.from.as_deref().filter(|it| !it.is_empty()))?.into(),
    };
    authorize(api, input, &scope.namespaces)?;
    let granted =
        input.claims.as_ref().map(|it| api.tables.identities().load().permissions_of(&it.user));
    let mut with_grays = scan_configs(api, |entry| !entry.grays.is_empty()).await?;
    with_grays.retain(|entry| scope.has_namespace(entry.key.name().namespace));

    run_job(api, input, show_secrets, move |job| {
        let may_write = |source: &Source| {
            let resource = for_config_name(source.name());
            granted.as_ref().is_none_or(|it| it.authorize(Action::Write, &resource).is_ok())
        };
        let mut page = KeyReplacement::default();
        let mut visit =
            |it: &Source| replace_in_config(job, &replacement, it, may_write(it), &mut page);
        let (searched, mut next) = match scope.from.namespace.starts_with(leftovers::CURSOR_PREFIX)
        {
            true => (0, None),
            false => scope.scan(job, &mut visit)?,
        };

        if next.is_none() {
            next = leftovers::find(job, &scope, &replacement, &with_grays, &mut page.skipped)?;
        }
        Ok(KeyReplacement { searched, next, ..page })
    })
    .await
}

fn replace_in_config(
    job: &Job,
    replacement: &Replacement,
    source: &Source,
    may_write: bool,
    page: &mut KeyReplacement,
) -> Option<usize> {
    if !source.is_ciphertext && !replacement.may_match(&source.text) {
        return None;
    }

    let parsed = source.parse();
    let outcome = match &parsed {
        Ok(config) => replacement.apply(config).transpose()?.map_err(refusal),
        Err(_) if source.is_ciphertext || replacement.occurs_in(&source.text) => {
            page.skipped.push(job.describe(source, &parsed));
            return Some(0);
        }
        Err(_) => return None,
    };

    let mut result = preview(job, source, None, &parsed, outcome);
    if !may_write && result.item.take().is_some() {
        result.refused = refusal(Error::ReadOnly);
    }
    let count = result.changes.len();
    page.configs.push(result);
    Some(count)
}
