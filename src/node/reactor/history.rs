//! Reads rows of the configuration history from the storage thread.

use super::limits::HISTORY_ROWS_PER_JOB;
use super::replica::Replica;
use nacre_shards::durable::Table;
use nacre_shards::durable::history::ContentLocation;
use nacre_shards::durable::query::{HistoryRow, RowsToRead, StateQuery, StateReply};
use nacre_storage::raft::{Group, StoreError};

/// Executes a history query over the selected rows.
pub async fn read(group: &Group<Replica>, query: &StateQuery, selection: RowsToRead) -> StateReply {
    let reply = match query {
        StateQuery::Row { .. } => match selection.numbers.last() {
            Some(number) => row_with_content(group, *number, &selection).await,
            None => Ok(None),
        }
        .map(StateReply::Row),
        StateQuery::Previous { id, .. } => {
            read_previous(group, *id, selection).await.map(StateReply::Row)
        }
        StateQuery::Recent { .. } => read_rows(group, &selection.numbers, false)
            .await
            .map(|rows| StateReply::Recent { rows, rest: selection.rest }),
        _ => read_rows(group, &selection.numbers, false)
            .await
            .map(|rows| StateReply::Page { total: selection.total, rows }),
    };
    reply.unwrap_or_else(|error| StateReply::Failed(error.message().to_owned()))
}

/// Reads history rows by number, skipping rows that have been deleted.
async fn read_rows(
    group: &Group<Replica>,
    numbers: &[u64],
    with_content: bool,
) -> Result<Vec<HistoryRow>, StoreError> {
    let mut all = Vec::with_capacity(numbers.len());
    for numbers in numbers.chunks(HISTORY_ROWS_PER_JOB) {
        let keys = numbers.iter().map(|number| HistoryRow::key(*number)).collect();
        let numbers = numbers.to_vec();
        let read = move |at: usize, value: Option<&[u8]>| {
            let read = value.map(|value| HistoryRow::read(numbers[at], value, with_content));
            read.transpose().map_err(|error| format!("history row {}: {error}", numbers[at]))
        };
        all.extend(group.records(Table::History, keys, read).await?.into_iter().flatten());
    }
    Ok(all)
}

/// A row with its content; `None` if it was deleted in the meantime.
async fn row_with_content(
    group: &Group<Replica>,
    number: u64,
    selection: &RowsToRead,
) -> Result<Option<Box<HistoryRow>>, StoreError> {
    let Some(mut row) = read_rows(group, &[number], true).await?.pop() else { return Ok(None) };
    row.content = match row.location {
        ContentLocation::Inline => row.content,
        ContentLocation::Separate => read_content(group, number).await?,
        ContentLocation::After => match read_successor(group, &row, selection).await? {
            Successor::Row(next) if next.md5 != row.md5 => return Err(missing_content(number)),
            Successor::Row(next) => match next.location {
                ContentLocation::Inline => next.content,
                _ => read_content(group, next.number).await?,
            },
            Successor::None => selection.entry.as_ref().and_then(|entry| row.content_in(entry)),
            Successor::Dropped => None,
        },
    };
    // Content is deleted together with its row, so an existing row without content is an error.
    if row.content.is_none() && !read_rows(group, &[number], false).await?.is_empty() {
        return Err(missing_content(number));
    }
    Ok(row.content.is_some().then(|| Box::new(row)))
}

/// The successor of a history row.
enum Successor {
    Row(Box<HistoryRow>),
    /// No newer row: the current config follows.
    None,
    /// A newer row has been deleted, which means that all older rows have been too.
    Dropped,
}

/// The next row of the same variant.
async fn read_successor(
    group: &Group<Replica>,
    row: &HistoryRow,
    selection: &RowsToRead,
) -> Result<Successor, StoreError> {
    let newer: Vec<u64> =
        selection.numbers.iter().rev().copied().filter(|n| *n > row.number).collect();
    for numbers in newer.chunks(HISTORY_ROWS_PER_JOB) {
        let found = read_rows(group, numbers, true).await?;
        if found.len() < numbers.len() {
            return Ok(Successor::Dropped);
        }
        if let Some(next) = found.into_iter().find(|newer| row.is_same_variant(newer)) {
            return Ok(Successor::Row(Box::new(next)));
        }
    }
    Ok(Successor::None)
}

/// The content of a row whose content is stored separately.
async fn read_content(group: &Group<Replica>, number: u64) -> Result<Option<String>, StoreError> {
    let read = move |_, value: Option<&[u8]>| {
        let read = value.map(HistoryRow::read_content).transpose();
        read.map_err(|error| format!("content of history row {number}: {error}"))
    };
    let mut contents =
        group.records(Table::HistoryRow, vec![HistoryRow::key(number)], read).await?;
    Ok(contents.pop().flatten())
}

fn missing_content(number: u64) -> StoreError {
    StoreError::Rejected(format!(
        "the content of history row {number} is missing; run `nacre verify`"
    ))
}

/// Reads the row with `id`, or else the newest with a lower number, including its content.
async fn read_previous(
    group: &Group<Replica>,
    id: u64,
    selection: RowsToRead,
) -> Result<Option<Box<HistoryRow>>, StoreError> {
    let mut before = None;
    let mut found = None;
    for chunk in selection.numbers.chunks(HISTORY_ROWS_PER_JOB) {
        for row in read_rows(group, chunk, false).await? {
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
        Some(number) => row_with_content(group, number, &selection).await,
        None => Ok(None),
    }
}
