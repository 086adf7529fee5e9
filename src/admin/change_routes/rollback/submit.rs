//! Submits the confirmed items of a rollback as one change.

use super::CONCURRENT_READS;
use super::planner::{Decision, PlannedConfig, Planner, SkipReason};
use crate::change_routes::json;
use crate::config::batch::{parse_item, with_attributes};
use futures_util::future::try_join_all;
use nacre_api::changes::{ChangeDraft, ChangeSession};
use nacre_api::denial::missing_permission;
use nacre_messages::changes::{ItemAction, ItemRequest};
use nacre_messages::rollback::{RollbackRequest, RollbackResult, RollbackTarget};
use nacre_node::hooks::PluginSettings;
use nacre_node::memory;
use nacre_node::telemetry::counter::Counter;
use nacre_shards::auth::Action;
use nacre_shards::auth::resource::for_config;
use nacre_shards::config::change::plan::Plan;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::config::change::{Change, ChangeAction, ChangeItem};
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::limits::BATCH_BYTES_MAX;
use nacre_shards::message::config::ConfigBatchRequest;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::date::plain_date;
use std::sync::Arc;

/// How often a change is built. If another write makes it stale, the next one skips that config.
const ATTEMPTS_MAX: usize = 3;

/// A change takes no further item beyond this size, which bounds the memory of a request.
const FILL_BYTES_MAX: usize = BATCH_BYTES_MAX / 3;

/// An upper bound for what an item needs besides its content and attributes.
const ITEM_OVERHEAD_BYTES: usize = 2_048;

/// Copies of a content in memory: the request, and the encodings of its command.
const CONTENT_COPIES: usize = 7;

/// The items of one change.
#[derive(Default)]
struct Selection {
    items: Vec<ItemRequest>,
    summaries: Vec<ChangeItem>,
    bytes: usize,
    result: RollbackResult,
}

/// Saves a change for as many of the items as fit, and publishes it unless it needs approvals or
/// is only proposed. A repeated call finds nothing left to undo, or the identical draft.
pub(super) async fn submit(
    session: ChangeSession<'_>,
    planner: &Planner<'_>,
    request: &RollbackRequest,
) -> Result<RollbackResult, CallError> {
    // Like a revert, restore exactly what was stored, whether it was encrypted or not.
    let plugins = &PluginSettings { encryption: false, formats: false, ..Default::default() };
    let session = ChangeSession { plugins, ..session };
    let keys = request.items.iter().map(|target| readable_key(planner, session.namespace, target));
    let keys = keys.collect::<Result<Vec<_>, _>>()?;

    let comment = request.comment.clone().filter(|comment| !comment.trim().is_empty());
    let comment = comment
        .unwrap_or_else(|| format!("Roll back to {} UTC", plain_date(planner.lookback.since_ms)));

    let requested_plan =
        request.plan.clone().map(json::parse_plan).transpose().map_err(CallError::invalid)?;

    let mut attempts = 1;
    loop {
        let Selection { items, summaries, result, .. } =
            select(planner, &keys, &request.items).await?;
        if items.is_empty() {
            return Ok(result);
        }

        let batch = ConfigBatchRequest {
            namespace: session.namespace.to_owned(),
            source: String::new(),
            apply: None,
            dry_run: None,
            items: items.into_iter().map(|item| parse_item(item, session.namespace)).collect(),
        };
        let plan = requested_plan.clone().or_else(|| minimum_plan(&session, summaries));
        let draft = ChangeDraft {
            needs_check: request.plan.as_ref().is_some_and(|plan| plan.check),
            replaces: None,
            comment: comment.clone(),
            plan,
            batch,
        };
        let saved = match request.propose {
            true => session.save_draft(draft).await,
            false => save_and_publish(&session, draft).await,
        };
        match saved {
            Err(error) if error.reason == ErrorKind::Conflict && attempts < ATTEMPTS_MAX => {
                attempts += 1;
            }
            saved => {
                let change = Some(json::detail(&session, &saved?.change));
                return Ok(RollbackResult { change, ..result });
            }
        }
    }
}

fn readable_key(
    planner: &Planner<'_>,
    namespace: &str,
    target: &RollbackTarget,
) -> Result<ConfigKey, CallError> {
    let name = ConfigName { data_id: &target.data_id, group: &target.group_name, namespace };
    let key = ConfigKey::new(name)?;
    if !planner.reader.may_read_config(&key) {
        return Err(missing_permission(Action::Read, &for_config(&key)));
    }
    Ok(key)
}

/// Plans the targets again, and takes them in order until the change is full.
async fn select(
    planner: &Planner<'_>,
    keys: &[ConfigKey],
    targets: &[RollbackTarget],
) -> Result<Selection, CallError> {
    let mut selection = Selection::default();
    let mut concurrency = 1;
    while selection.result.handled < keys.len() {
        let next = keys.iter().zip(targets).skip(selection.result.handled).take(concurrency);
        let loads = next.map(|(key, target)| async move {
            let mut config = planner.plan(key).await?;
            let is_write = matches!(config.decision, Decision::Restore(_) | Decision::Delete);
            if is_write && config.base_md5() != target.base_md5 {
                config.decision = Decision::Skip(SkipReason::Modified);
            }
            load_item(planner, &mut config).await.map(|item| (config, item))
        });

        for (config, item) in try_join_all(loads).await? {
            if let Some((item, bytes)) = item {
                if !selection.items.is_empty() && selection.bytes + bytes > FILL_BYTES_MAX {
                    return Ok(selection);
                }
                drop(memory::reserve_copies(selection.bytes + bytes, CONTENT_COPIES)?);
                selection.bytes += bytes;
                selection.summaries.push(summarize(&config));
                selection.items.push(item);
            }
            if matches!(config.decision, Decision::Skip(_)) {
                selection.result.skipped.push(planner.describe(&config));
            }
            selection.result.handled += 1;
        }

        // Load only as many contents together as are likely to fit.
        let average_bytes = selection.bytes / selection.items.len().max(1);
        let room = FILL_BYTES_MAX.saturating_sub(selection.bytes) / average_bytes.max(1);
        concurrency = room.clamp(1, CONCURRENT_READS);
    }
    Ok(selection)
}

/// Builds a config's item, and returns it with the size of the larger of its two versions. If a
/// write is impossible after all, changes the decision.
async fn load_item(
    planner: &Planner<'_>,
    config: &mut PlannedConfig,
) -> Result<Option<(ItemRequest, usize)>, CallError> {
    let name = config.key.name();
    let deletion = ItemRequest {
        action: ItemAction::Delete,
        group_name: name.group.to_owned(),
        data_id: name.data_id.to_owned(),
        base_md5: config.base_md5(),
        ..ItemRequest::default()
    };
    let (item, new_bytes) = match &config.decision {
        Decision::Hidden | Decision::Unchanged | Decision::Skip(_) => return Ok(None),
        Decision::Delete => (deletion, 0),
        Decision::Restore(row) => {
            let Some(content) = planner.load_content(row).await? else {
                config.decision = Decision::Skip(SkipReason::History);
                return Ok(None);
            };
            let details = row.details.unpack();
            let bytes = content.len() + details.byte_len();
            let item = ItemRequest { action: ItemAction::Publish, content, ..deletion };
            // An omitted attribute may be inherited, but an empty one is cleared.
            (with_attributes(item, details.attributes().map(Some)), bytes)
        }
    };

    let replaced_bytes =
        config.current().map_or(0, |it| it.escaped.len() + it.details().byte_len());
    let bytes = new_bytes.max(replaced_bytes) + ITEM_OVERHEAD_BYTES;
    if bytes > BATCH_BYTES_MAX {
        planner.api.metrics.inc(Counter::LimitChanges);
        config.decision = Decision::Skip(SkipReason::TooLarge);
        return Ok(None);
    }
    Ok(Some((item, bytes)))
}

fn summarize(config: &PlannedConfig) -> ChangeItem {
    let name = config.key.name();
    ChangeItem {
        group: name.group.to_owned(),
        data_id: name.data_id.to_owned(),
        base: config.current().map(|current| current.md5),
        md5: match &config.decision {
            Decision::Restore(row) => Some(row.md5),
            _ => None,
        },
    }
}

/// The stages that a policy requires for these items, if any.
fn minimum_plan(session: &ChangeSession<'_>, items: Vec<ChangeItem>) -> Option<Plan> {
    let namespace = session.namespace.to_owned();
    let editors = vec![session.user().to_owned()];
    let mut change = Change { namespace, editors, items, ..Change::default() };
    change.extras.overrides = session.find_overrides(&change);

    let changes = session.tables.changes();
    let stages = changes.review(&change).unmet_minimum_plan()?.minimum_stages.clone();
    Some(Plan { stages, ..Plan::default() })
}

async fn save_and_publish(
    session: &ChangeSession<'_>,
    draft: ChangeDraft,
) -> Result<Arc<StoredChange>, CallError> {
    let saved = session.save_draft(draft).await?;
    let needs_approval = session.tables.changes().review(&saved.change).approvals_missing() > 0;
    if needs_approval || saved.change.state.in_rollout() {
        return Ok(saved);
    }

    let (id, target) = (saved.change.id, (Some(saved.change.digest), None));
    match session.apply_action(id, ChangeAction::Publish, target, "").await {
        Ok(published) => Ok(published.unwrap_or(saved)),
        Err(error) if error.reason == ErrorKind::Conflict => {
            // This draft can never be published, and would count against the open changes.
            session.apply_action(id, ChangeAction::Withdraw, target, "").await?;
            Err(error)
        }
        Err(error) => Err(error),
    }
}
