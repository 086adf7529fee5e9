//! Returns the configs of a namespace to an earlier time (`docs/config-history.md`).
//!
//! A preview lists what [`planner`] decides for each config. A submission names up to one change's
//! worth of those configs, and the planner decides again, so no content passes through the client.

mod planner;
mod submit;

use super::open_session;
use crate::config::history::query_state;
use futures_util::future::try_join_all;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::config::search::scan_configs;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Json;
use nacre_messages::requests::{PreviewRollback, SubmitRollback};
use nacre_messages::rollback::{RollbackPlan, RollbackRequest, RollbackResult};
use nacre_node::jobs;
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_runtime::executor::now;
use nacre_shards::auth::Action;
use nacre_shards::config::entry::Entry;
use nacre_shards::durable::history::since::EDITORS_MAX;
use nacre_shards::durable::query::{StateQuery, StateReply};
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::result::CallError;
use nacre_shards::naming::check::Params;
use planner::{Decision, Planner};
use std::collections::BTreeSet;
use std::time::Duration;

/// A page of a plan ends after this many configs, or after this time.
const PAGE_CONFIGS_MAX: usize = 1_000;
const PAGE_TIME_MAX: Duration = Duration::from_secs(2);

/// Configs whose history one request reads concurrently.
const CONCURRENT_READS: usize = 16;

/// The configs that may differ from their earlier state.
struct Candidates {
    keys: Vec<ConfigKey>,
    deletions_unknown_before_ms: Option<u64>,
}

pub(super) async fn preview(
    api: &Api,
    input: &Input<'_>,
    request: PreviewRollback,
) -> HandlerResult<Json<RollbackPlan>> {
    let session = open_session(api, input, &request.rollback.namespace, Action::Read).await?;
    let planner = Planner::open(api, input, &request.rollback).await?;
    let group = request.group_name.as_deref().map(str::trim);
    api.validate_name_params(&Params { group, ..Params::default() })?;
    let from =
        request.from.as_deref().map(|from| parse_cursor(from, session.namespace)).transpose()?;

    let candidates = find_candidates(&planner).await?;
    let reader = planner.reader.clone();
    let selected_group = group.map(str::to_owned);
    let select = move || {
        let mut keys = candidates.keys;
        keys.retain(|key| {
            selected_group.as_ref().is_none_or(|group| group == key.name().group)
                && from.as_ref().is_none_or(|from| sort_key(key) >= sort_key(from))
                && reader.may_read_config(key)
        });
        keys.sort_unstable_by(|one, other| sort_key(one).cmp(&sort_key(other)));
        keys.dedup();
        keys.truncate(PAGE_CONFIGS_MAX + 1);
        keys
    };
    let keys = jobs::run("search", select).await.map_err(CallError::from)?;

    Ok(Json::new(&RollbackPlan {
        deletions_unknown_before: candidates.deletions_unknown_before_ms,
        is_partial: !planner.may_read_all(group),
        ..plan_page(&planner, &keys).await?
    }))
}

pub(super) async fn submit(
    api: &Api,
    input: &Input<'_>,
    SubmitRollback { rollback }: SubmitRollback,
) -> HandlerResult<Json<RollbackResult>> {
    let session = open_session(api, input, &rollback.namespace, Action::Write).await?;
    let planner = Planner::open(api, input, &rollback).await?;
    let request = input.json_body::<RollbackRequest>()?;
    let plan_size =
        request.plan.as_ref().map(|it| (it.stages.len(), it.services.len(), it.conditions.len()));
    session.check_limits(request.items.len(), plan_size)?;

    Ok(Json::new(&submit::submit(session, &planner, &request).await?))
}

fn sort_key(key: &ConfigKey) -> (&str, &str) {
    (key.name().group, key.name().data_id)
}

fn parse_cursor(text: &str, namespace: &str) -> Result<ConfigKey, CallError> {
    let name =
        text.split_once('/').map(|(group, data_id)| ConfigName { data_id, group, namespace });
    name.and_then(|name| ConfigKey::new(name).ok()).ok_or_else(|| {
        CallError::invalid(
            "invalid cursor 'from': expected the 'next' value of a previous response",
        )
    })
}

async fn find_candidates(planner: &Planner<'_>) -> Result<Candidates, CallError> {
    let Planner { api, namespace, lookback, .. } = *planner;

    // These include the configs whose history is gone.
    let scanned_namespace = namespace.to_owned();
    let is_modified = move |entry: &Entry| {
        entry.key.name().namespace == scanned_namespace
            && (entry.formal.iter().chain(entry.gray_releases().iter().map(|it| &it.variant)))
                .any(|it| it.modified_ms > lookback.since_ms)
            && entry.class().is_user()
    };
    let modified = scan_configs(api, is_modified).await?;
    let mut keys: Vec<_> = modified.iter().map(|entry| entry.key.clone()).collect();
    keys.extend(planner.later_rollouts.iter().cloned());

    let mut from = 0;
    loop {
        let query = StateQuery::WrittenSince { namespace: namespace.into(), lookback, from };
        let StateReply::Written(written) = query_state(api, query).await? else {
            return Err(unexpected_reply());
        };
        keys.extend(written.keys);

        let Some(next) = written.next else {
            let deletions_unknown_before_ms = written.deletions_unknown_before_ms;
            return Ok(Candidates { keys, deletions_unknown_before_ms });
        };
        from = next;
    }
}

/// Plans the first of the sorted `keys`.
async fn plan_page(planner: &Planner<'_>, keys: &[ConfigKey]) -> Result<RollbackPlan, CallError> {
    let deadline = now() + PAGE_TIME_MAX;
    let mut page = RollbackPlan::default();
    let mut editors = BTreeSet::new();
    let mut planned = 0;

    for chunk in keys[..keys.len().min(PAGE_CONFIGS_MAX)].chunks(CONCURRENT_READS) {
        for config in try_join_all(chunk.iter().map(|key| planner.plan(key))).await? {
            match config.decision {
                Decision::Hidden => continue,
                Decision::Unchanged => page.unchanged += 1,
                _ => page.items.push(planner.describe(&config)),
            }
            page.gray_releases.extend(planner.later_gray_releases(&config));
            for editor in config.editors {
                if editors.len() < EDITORS_MAX || planner.editor == Some(&*editor) {
                    editors.insert(String::from(editor));
                }
            }
        }

        planned += chunk.len();
        if now() >= deadline {
            break;
        }
    }

    page.editors = editors.into_iter().collect();
    page.next = keys.get(planned).map(sort_key).map(|(group, name)| format!("{group}/{name}"));
    Ok(page)
}
