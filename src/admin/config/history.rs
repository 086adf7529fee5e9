//! History of configs: `/v1|v2|v3/…/cs/history` (`http-api.md` 2.4, 5, 7.2).

use super::history_json;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::config::search::{capped_page, check_page};
use nacre_api::http_api::config::{HandlerError, HandlerResult, NameParams, required_param};
use nacre_api::http_api::input::Input;
use nacre_api::http_api::pages::{self, ListEncoder};
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, response};
use nacre_messages::requests::{ListRecentChanges, PageParams};
use nacre_node::memory::out_of_memory_error;
use nacre_node::reactor::shard_client::{unexpected_reply, unexpected_result};
use nacre_proto::code::Code;
use nacre_shards::config::class::ConfigClass;
use nacre_shards::durable::history::Operation;
use nacre_shards::durable::query::{HistoryRow, OlderRows, StateQuery, StateReply};
use nacre_shards::key::ConfigKey;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::validate;
use nacre_transport::http1::{StatusCode, reply};
use std::collections::HashSet;

/// History rows read per query of a scan.
const SCAN_PAGE_SIZE: usize = 500;

/// Maximum rows scanned per request for recent changes, including rows hidden from the user.
const RECENT_ROWS_MAX: usize = 20_000;

/// Handles v1 history queries: returns a page if `search=accurate`, otherwise a single row.
pub async fn get_history_v1(api: &Api, input: &Input<'_>) -> HandlerResult {
    match input.get("search") {
        Some("accurate") => list_history(api, input).await,
        _ => get_history_row(api, input).await,
    }
}

/// Returns one page of a config's history, newest first, without the contents.
pub async fn list_history(api: &Api, input: &Input<'_>) -> HandlerResult {
    let key = config_key_param(api, input)?;
    let (number, size) = capped_page(&input.parameters()?)?;
    match query_history(api, input, StateQuery::Page { key, number, size }).await? {
        StateReply::Page { total, rows } => {
            let mut items = ListEncoder::new(api);
            for row in rows {
                items.push(&history_json::history_row_json(input, &row)).await?;
            }
            Ok(pages::respond(input, pages::page(total, number, size, items.finish()))?)
        }
        other => Err(unexpected_state_reply(&other)),
    }
}

/// The latest changes of all configs of a namespace, newest first, without contents; with
/// `opType=D`, the configs that were deleted and not recreated. Nacos has no such list.
pub async fn list_recent_changes(
    api: &Api,
    input: &Input<'_>,
    request: ListRecentChanges,
) -> HandlerResult {
    let namespace = request.namespace.id();
    let (_, size) = check_page(&PageParams::first(request.page_size))?;
    let deleted = match request.op_type.as_deref().map(str::trim) {
        None => false,
        Some("D") => true,
        Some(other) => {
            let text = format!("invalid opType {other}: expected D (deleted configs)");
            return Err(CallError::invalid(text).into());
        }
    };
    let (reader, mut seen) = (ReadAccess::new(api, input), HashSet::new());
    let mut is_listed = |row: &HistoryRow| {
        // Check existence: an external database also lists deleted configs that were recreated.
        let exists = || api.tables.get(row.key.name()).is_some_and(|it| it.formal.is_some());
        row.class().is_user()
            && reader.may_read_config(&row.key)
            && (!deleted || row.gray.is_none() && !exists() && seen.insert(row.key.clone()))
    };

    let (mut items, mut listed) = (ListEncoder::new(api), 0);
    let (mut rest, mut scanned) = (OlderRows::Before(u64::MAX), 0);
    while let OlderRows::Before(before) = rest
        && listed < size
        && scanned < RECENT_ROWS_MAX
    {
        let batch = if scanned == 0 { size.min(SCAN_PAGE_SIZE) } else { SCAN_PAGE_SIZE };
        let query = StateQuery::Recent {
            namespace: namespace.into(),
            deleted,
            before,
            size: batch,
            reader: input.claims.as_ref().map(|claims| Box::new(claims.user.clone())),
        };
        let (rows, older) = match query_state(api, query).await? {
            StateReply::Recent { rows, rest } => (rows, rest),
            other => return Err(unexpected_state_reply(&other)),
        };
        (rest, scanned) = (older, scanned + rows.len());

        for row in rows.into_iter().filter(&mut is_listed).take(size - listed) {
            items.push(&history_json::history_row_json(input, &row)).await?;
            listed += 1;
        }
    }

    let is_truncated = listed < size && rest != OlderRows::None;
    Ok(pages::mark_truncated_if(is_truncated, pages::respond(input, items.finish())?))
}

pub async fn get_history_row(api: &Api, input: &Input<'_>) -> HandlerResult {
    let key = config_key_param(api, input)?;
    let number = id_param(input, "nid")?;
    row_response(input, query_history(api, input, StateQuery::Row { key, number }).await?, number)
}

/// Returns one config change, with the state before and after it (`ConfigHistoryInfoDetail`).
pub async fn get_change_detail(api: &Api, input: &Input<'_>) -> HandlerResult {
    let key = config_key_param(api, input)?;
    let number = id_param(input, "nid")?;
    let mut row =
        match query_history(api, input, StateQuery::Row { key: key.clone(), number }).await? {
            StateReply::Row(Some(row)) => row,
            other => return row_response(input, other, number),
        };
    let state = Some(history_json::take_config_state(&mut row)?);
    let (before, after) = match row.operation {
        Operation::Insert => (None, state),
        Operation::Delete => (state, None),
        Operation::Update => (state, state_after_update(api, &key, &row).await?),
    };
    Ok(history_json::history_change_document(input, &row, before, after)
        .into_reply(input.deadline)?)
}

/// Returns a config's state after an update. A history row stores the state before its change, so
/// the result comes from the next row of the same gray or formal version, or the current config.
async fn state_after_update(
    api: &Api,
    key: &ConfigKey,
    row: &HistoryRow,
) -> Result<Option<history_json::RenderedConfig>, HandlerError> {
    let gray = |record: &HistoryRow| record.gray.as_ref().map(|gray| gray.name.clone());
    let variant = gray(row);
    let mut next = None;
    for page in 1.. {
        let query = StateQuery::Page { key: key.clone(), number: page, size: SCAN_PAGE_SIZE };
        let StateReply::Page { rows, .. } = query_state(api, query).await? else { break };
        let newer = rows.iter().take_while(|other| other.number > row.number);
        let newer: Vec<&HistoryRow> = newer.collect();
        next = newer.iter().rev().find(|other| gray(other) == variant).map(|o| o.number).or(next);
        if newer.len() < SCAN_PAGE_SIZE {
            break;
        }
    }
    if let Some(number) = next {
        return match query_state(api, StateQuery::Row { key: key.clone(), number }).await? {
            StateReply::Row(Some(mut next)) => {
                Ok(Some(history_json::take_config_state(&mut next)?))
            }
            _ => Ok(None),
        };
    }
    let Some(entry) = api.tables.get(key.name()) else { return Ok(None) };
    let current = match &variant {
        None => entry.formal.as_ref(),
        Some(name) => entry.grays.iter().find(|gray| gray.name == *name).map(|gray| &gray.variant),
    };
    Ok(current
        .map(|current| history_json::config_state(key.name().data_id, current))
        .transpose()?)
}

pub async fn get_previous_version(api: &Api, input: &Input<'_>) -> HandlerResult {
    let key = config_key_param(api, input)?;
    let id = id_param(input, "id")?;
    row_response(input, query_history(api, input, StateQuery::Previous { key, id }).await?, id)
}

fn row_response(input: &Input<'_>, state: StateReply, id: u64) -> HandlerResult {
    match state {
        StateReply::Row(Some(row)) => {
            Ok(history_json::history_document(input, *row)?.into_reply(input.deadline)?)
        }
        // A history row that belongs to another config is reported as missing.
        StateReply::Row(None) if input.version == Version::V1 => {
            Ok(reply::json(StatusCode::OK, ""))
        }
        StateReply::Row(None) if input.version == Version::V2 => Ok(response::ok_envelope(b"null")),
        StateReply::Row(None) => {
            let text = format!("certain config history for nid = {id} not exist");
            Err(CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text).into())
        }
        other => Err(unexpected_state_reply(&other)),
    }
}

fn config_key_param(api: &Api, input: &Input<'_>) -> Result<ConfigKey, HandlerError> {
    let parts = NameParams::from_input(input)?.to_array();
    let name = validate::config::check_name(parts, &api.info.config).map_err(CallError::from)?;
    Ok(ConfigKey::new(name).map_err(CallError::from)?)
}

fn id_param(input: &Input<'_>, name: &str) -> Result<u64, HandlerError> {
    let text = required_param(input, name, input.get(name))?.trim();
    let number = text.parse::<u64>();
    Ok(number.map_err(|_| CallError::invalid(format!("For input string: \"{text}\"")))?)
}

/// Queries a config's history on behalf of the caller. For a config that publishes an AI resource,
/// only administrators may do so: history outlives the resource and omits whether it was private.
pub async fn query_history(
    api: &Api,
    input: &Input<'_>,
    query: StateQuery,
) -> Result<StateReply, CallError> {
    let (name, empty) = match &query {
        StateQuery::Page { key, .. } => {
            (key.name(), StateReply::Page { total: 0, rows: Vec::new() })
        }
        StateQuery::Row { key, .. } | StateQuery::Previous { key, .. } => {
            (key.name(), StateReply::Row(None))
        }
        _ => return query_state(api, query).await,
    };
    let is_visible = ConfigClass::from_key(name.group, name.data_id).is_user()
        || input
            .claims
            .as_ref()
            .is_none_or(|claims| api.authenticator.is_administrator(&claims.user));
    if is_visible { query_state(api, query).await } else { Ok(empty) }
}

pub async fn query_state(api: &Api, query: StateQuery) -> Result<StateReply, CallError> {
    match api.call_shard(Call::ReadState(Box::new(query))).await? {
        CallResult::StateReply(reply) => match *reply {
            StateReply::Failed(reason) => {
                Err(CallError::new(ErrorKind::Failed, Code::DataAccessError, reason))
            }
            StateReply::NoMemory => Err(out_of_memory_error()),
            reply => Ok(reply),
        },
        other => Err(unexpected_result(&other)),
    }
}

fn unexpected_state_reply(reply: &StateReply) -> HandlerError {
    debug_assert!(false, "unexpected reply: {reply:?}");
    HandlerError::Rejected(unexpected_reply())
}
