//! The writes that have changed one key.
//!
//! A row of the history stores what its write has replaced. So the result of an update is in the
//! next row, or else in the config.

use super::source::{Job, PageBudget, Source, authorize, run_job};
use crate::config::history::query_history;
use crate::config::history_json::take_config_state;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerResult;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::typed_reply::Encoded;
use nacre_keys::report;
use nacre_messages::keys::{KeyHistory, KeyRevision, KeySource};
use nacre_messages::requests::GetKeyHistory;
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_shards::durable::history::Operation;
use nacre_shards::durable::query::{HistoryRow, StateQuery, StateReply};
use nacre_shards::key::ConfigKey;
use nacre_shards::message::result::CallError;

const LIST_ROWS: usize = 500;

/// A page ends with the version that reaches one of these limits.
const PAGE_VERSIONS: usize = 50;
const PAGE_BYTES: usize = 1024 * 1024;

pub async fn list_revisions(
    api: &Api,
    input: &Input<'_>,
    request: GetKeyHistory,
) -> HandlerResult<Encoded<KeyHistory>> {
    ReadAccess::new(api, input).require_configs(input, request.namespace.id())?;
    let source = KeySource {
        namespace_id: request.namespace.id().to_owned(),
        group_name: request.group_name.clone(),
        data_id: request.data_id.clone(),
        ..KeySource::default()
    };
    let config = authorize(api, input, source).await?.key()?;
    let name = request.key.trim().to_owned();
    let from = request.from.as_deref().map(str::parse::<u64>).transpose().map_err(|_| {
        CallError::invalid(
            "invalid cursor 'from': expected the 'next' value of a previous response",
        )
    })?;

    let entry = api.tables.get(config.name());
    let numbers = list_rows(api, input, &config, from.unwrap_or(u64::MAX)).await?;
    let current = entry.as_ref().and_then(|it| it.formal.as_ref());
    let latest = api.tables.get(config.name()).and_then(|it| Some(it.formal.as_ref()?.md5));
    if from.is_none() && latest != current.map(|it| it.md5) {
        return Err(CallError::busy("the config has changed while its history was read").into());
    }

    let newer = match from {
        Some(number) => load_row(api, input, &config, number).await?.map(|(_, stored)| stored),
        None => current.map(|it| Source::from_variant(config.name(), it)).transpose()?,
    };
    let mut rows = Vec::new();
    let mut bytes = 0;
    for number in numbers.iter().take(PAGE_VERSIONS) {
        // The oldest rows may expire meanwhile.
        let Some(row) = load_row(api, input, &config, *number).await? else { break };
        bytes += row.1.text.len();
        rows.push(row);
        if bytes >= PAGE_BYTES {
            break;
        }
    }

    run_job(api, input, request.show_secrets, move |job| {
        let mut page = compare_rows(job, &name, newer.as_ref(), &rows)?;
        let last = numbers[..page.searched].last().filter(|_| page.searched < numbers.len());
        page.next = last.map(u64::to_string);
        Ok(page)
    })
    .await
}

/// The numbers of the rows before `before`, newest first: more than a page, if there are as many.
async fn list_rows(
    api: &Api,
    input: &Input<'_>,
    key: &ConfigKey,
    before: u64,
) -> Result<Vec<u64>, CallError> {
    let mut numbers = Vec::new();
    for number in 1.. {
        let query = StateQuery::Page { key: key.clone(), number, size: LIST_ROWS };
        let StateReply::Page { rows, .. } = query_history(api, input, query).await? else {
            return Err(unexpected_reply());
        };

        let before = numbers.last().copied().unwrap_or(before);
        let older = rows.iter().filter(|row| row.gray.is_none() && row.number < before);
        numbers.extend(older.map(|row| row.number));
        if rows.len() < LIST_ROWS || numbers.len() > PAGE_VERSIONS {
            break;
        }
    }
    Ok(numbers)
}

async fn load_row(
    api: &Api,
    input: &Input<'_>,
    key: &ConfigKey,
    number: u64,
) -> Result<Option<(HistoryRow, Source)>, CallError> {
    let query = StateQuery::Row { key: key.clone(), number };
    let StateReply::Row(Some(mut row)) = query_history(api, input, query).await? else {
        return Ok(None);
    };

    let state = take_config_state(&mut row)?;
    let mut stored = Source::new(key.name(), state.content, row.details.unpack().config_type)?;
    stored.is_ciphertext = state.is_ciphertext;
    Ok(Some((*row, stored)))
}

fn compare_rows<'a>(
    job: &Job,
    name: &str,
    mut newer: Option<&'a Source>,
    rows: &'a [(HistoryRow, Source)],
) -> Result<KeyHistory, CallError> {
    let budget = PageBudget::start();
    let mut page = KeyHistory::default();
    for (row, stored) in rows {
        let absent = Source::new(stored.name(), String::new(), &stored.config_type)?;
        let (before, after) = match row.operation {
            Operation::Insert => (&absent, stored),
            Operation::Update => (stored, newer.unwrap_or(stored)),
            Operation::Delete => (stored, &absent),
        };
        let masking = job.masking(&[stored]);
        let changes = before
            .parse()
            .and_then(|old| Ok(report::changes_of(name, &old, &after.parse()?, masking)));

        if before.text != after.text && !changes.as_ref().is_ok_and(Vec::is_empty) {
            page.revisions.push(KeyRevision {
                id: row.number.to_string(),
                time: row.at_ms,
                user: row.source_user.to_string(),
                address: row.source_ip.to_string(),
                comment: row.comment.to_string(),
                problem: changes.as_ref().err().map(|error| report::problem(error, None)),
                changes: changes.unwrap_or_default(),
            });
        }

        newer = Some(stored);
        page.searched += 1;
        if budget.is_spent() {
            break;
        }
    }
    Ok(page)
}
