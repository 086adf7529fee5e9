//! Reads rows of the configuration history from the storage thread.

use super::limits::HISTORY_ROWS_PER_JOB;
use super::replica::Replica;
use nacre_runtime::heap;
use nacre_shards::durable::Table;
use nacre_shards::durable::history::ContentLocation;
use nacre_shards::durable::history::since::{PastConfig, PastQuery, Replay};
use nacre_shards::durable::query::{HistoryRow, RowsToRead, StateQuery, StateReply};
use nacre_storage::raft::{Group, StoreError};

#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{}", heap::RESPONSE_REJECTED)]
    NoMemory,
}

pub async fn execute_history_query(
    group: &Group<Replica>,
    query: &StateQuery,
    selection: RowsToRead,
) -> StateReply {
    let reply = match query {
        StateQuery::Row { .. } => match selection.numbers.last() {
            Some(number) => read_full_row(group, *number, &selection).await,
            None => Ok(None),
        }
        .map(StateReply::Row),
        StateQuery::Previous { id, .. } => {
            read_previous(group, *id, selection).await.map(StateReply::Row)
        }
        StateQuery::Past(query) => {
            read_past(group, query, &selection).await.map(|past| StateReply::Past(Box::new(past)))
        }
        StateQuery::Recent { .. } => read_rows(group, &selection.numbers)
            .await
            .map(|rows| StateReply::Recent { rows, rest: selection.rest }),
        _ => read_rows(group, &selection.numbers)
            .await
            .map(|rows| StateReply::Page { total: selection.total, rows }),
    };
    reply.unwrap_or_else(|error| match error {
        ReadError::Store(error) => StateReply::Failed(error.message().to_owned()),
        ReadError::NoMemory => StateReply::NoMemory,
    })
}

/// Reads history rows by number, without contents, skipping rows that have been deleted.
async fn read_rows(group: &Group<Replica>, numbers: &[u64]) -> Result<Vec<HistoryRow>, ReadError> {
    let mut all = Vec::with_capacity(numbers.len());
    for numbers in numbers.chunks(HISTORY_ROWS_PER_JOB) {
        let keys = numbers.iter().map(|number| HistoryRow::key(*number)).collect();
        let numbers = numbers.to_vec();
        let decode_row = move |at: usize, value: Option<&[u8]>| {
            let decode_row = value.map(|value| HistoryRow::read(numbers[at], value, false));
            decode_row.transpose().map_err(|error| format!("history row {}: {error}", numbers[at]))
        };
        all.extend(
            group.read_records(Table::History, keys, decode_row).await?.into_iter().flatten(),
        );
    }
    Ok(all)
}

/// Replays a config's rows since a time, as far as the query needs them.
async fn read_past(
    group: &Group<Replica>,
    query: &PastQuery,
    selection: &RowsToRead,
) -> Result<PastConfig, ReadError> {
    let mut replay = Replay::new(query, selection);
    for numbers in selection.numbers.chunks(HISTORY_ROWS_PER_JOB) {
        read_rows(group, numbers).await?.into_iter().for_each(|row| replay.push(row));
        if replay.is_complete() {
            break;
        }
    }
    Ok(replay.finish())
}

async fn read_full_row(
    group: &Group<Replica>,
    number: u64,
    selection: &RowsToRead,
) -> Result<Option<Box<HistoryRow>>, ReadError> {
    let Some(mut row) = read_rows(group, &[number]).await?.pop() else { return Ok(None) };
    row.content = match row.location {
        ContentLocation::Inline | ContentLocation::Separate => read_content(group, &row).await?,
        ContentLocation::After => read_inserted_content(group, &row, selection).await?,
    };
    // Content is deleted together with its row, so an existing row without content is an error.
    if row.content.is_none() && !read_rows(group, &[number]).await?.is_empty() {
        return Err(missing_content_error(number));
    }
    Ok(row.content.is_some().then(|| Box::new(row)))
}

/// Reads the content of an insert's row from the next row of the same variant, or else from the
/// config. A limit may delete the next row meanwhile, if the one after it has the same content.
async fn read_inserted_content(
    group: &Group<Replica>,
    row: &HistoryRow,
    selection: &RowsToRead,
) -> Result<Option<String>, ReadError> {
    let newer: Vec<u64> =
        selection.numbers.iter().rev().copied().filter(|n| *n > row.number).collect();
    for numbers in newer.chunks(HISTORY_ROWS_PER_JOB) {
        for next in read_rows(group, numbers).await?.iter().filter(|it| row.is_same_variant(it)) {
            if next.md5 != row.md5 {
                return Ok(None);
            }
            if let Some(content) = read_content(group, next).await? {
                return Ok(Some(content));
            }
        }
    }

    let current = selection.entry.as_ref().and_then(|entry| row.matching_variant(entry));
    current.map(|it| copy_within_budget(it.escaped.len(), || it.content().into_owned())).transpose()
}

/// Reads a history row's content, whether it is stored inline or in a separate record.
async fn read_content(
    group: &Group<Replica>,
    row: &HistoryRow,
) -> Result<Option<String>, ReadError> {
    let (number, is_inline) = (row.number, row.location == ContentLocation::Inline);
    let decode = move |value: &[u8]| match is_inline {
        true => HistoryRow::read(number, value, true).map(|row| row.content),
        false => HistoryRow::read_content(value).map(Some),
    };
    let decode_record = move |_, value: Option<&[u8]>| match value
        .map(|value| copy_within_budget(value.len(), || decode(value)))
        .transpose()
    {
        Ok(Some(Err(error))) => Err(format!("content of history row {number}: {error}")),
        loaded => Ok(loaded.map(|content| content.and_then(Result::ok).flatten())),
    };
    let table = if is_inline { Table::History } else { Table::HistoryRow };
    group
        .read_records(table, vec![HistoryRow::key(number)], decode_record)
        .await?
        .pop()
        .unwrap_or(Ok(None))
}

fn copy_within_budget<T>(bytes: usize, copy: impl FnOnce() -> T) -> Result<T, ReadError> {
    let reservation = heap::reserve_copies(bytes, HistoryRow::CONTENT_COPIES);
    reservation.map(|_reservation| copy()).ok_or(ReadError::NoMemory)
}

fn missing_content_error(number: u64) -> ReadError {
    let text = format!("the content of history row {number} is missing; run `nacre verify`");
    StoreError::Rejected(text).into()
}

/// Reads history row `id` with its content or, if it is absent, the closest earlier row.
async fn read_previous(
    group: &Group<Replica>,
    id: u64,
    selection: RowsToRead,
) -> Result<Option<Box<HistoryRow>>, ReadError> {
    let mut before = None;
    let mut found = None;
    for chunk in selection.numbers.chunks(HISTORY_ROWS_PER_JOB) {
        for row in read_rows(group, chunk).await? {
            if row.id == id {
                found = Some(row.number);
                break;
            }
            if before.is_none() && row.number < id {
                before = Some(row.number);
            }
        }
        if found.is_some() {
            break;
        }
    }
    match found.or(before) {
        Some(number) => read_full_row(group, number, &selection).await,
        None => Ok(None),
    }
}
