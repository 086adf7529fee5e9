//! History queries, which always read the database.

use super::entry;
use super::limits::HISTORY_SEARCHED_MAX;
use super::rows::{NAMESPACE_COPY_AUTHOR, TenantMapping, parse_comment, parse_ext_info};
use super::session::{Row, Session, SqlError};
use super::statements as sql;
use nacre_runtime::heap;
use nacre_shards::config::details::{self, Details, PackedDetails};
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::history::{ContentLocation, Operation};
use nacre_shards::durable::query::{GrayRuleInfo, HistoryRow, OlderRows, StateQuery, StateReply};

pub fn execute(
    session: &mut dyn Session,
    tenants: TenantMapping,
    query: &StateQuery,
) -> Result<StateReply, SqlError> {
    let named = |key| entry::key_values(tenants, key).to_vec();
    Ok(match query {
        StateQuery::Page { key, number, size } => {
            let mut values = named(key);
            values.push(NAMESPACE_COPY_AUTHOR.into());
            let mut count = session.read(sql::HISTORY_COUNT, &values)?;
            let total = count.first_mut().map_or(0, |row| row.next_number() as usize);
            let skipped = number.saturating_sub(1).saturating_mul(*size);
            values.extend([(*size as u64).into(), (skipped as u64).into()]);
            let rows = session.read(sql::HISTORY_PAGE, &values)?;
            StateReply::Page { total, rows: parse_rows(rows, tenants, false) }
        }
        StateQuery::Recent { namespace, deleted, before, size, .. } => {
            let mut last = session.read(sql::LAST_HISTORY, &[])?;
            let last = last.first_mut().map_or(0, Row::next_number);
            let [one, other] = tenants.tenant_ids(namespace);
            let values = [
                last.saturating_sub(HISTORY_SEARCHED_MAX).into(),
                (*before).min(last + 1).into(),
                one.into(),
                other.into(),
                NAMESPACE_COPY_AUTHOR.into(),
                (*size as u64).into(),
            ];
            let statement = if *deleted { sql::HISTORY_DELETED } else { sql::HISTORY_RECENT };
            let rows = session.read(statement, &values)?;
            let (count, rows) = (rows.len(), parse_rows(rows, tenants, false));
            let rest = match rows.last() {
                Some(row) if count == *size => OlderRows::Before(row.number),
                _ if count == *size || last > HISTORY_SEARCHED_MAX => OlderRows::Unsearched,
                _ => OlderRows::None,
            };
            StateReply::Recent { rows, rest }
        }
        StateQuery::Row { key, number } => {
            let rows = session.read(sql::HISTORY_ROW, &[(*number).into()])?;
            let row = parse_rows(rows, tenants, true).pop().filter(|row| row.key == *key);
            history_row_reply(row)
        }
        StateQuery::Previous { key, id } => {
            let values =
                [vec![(*id).into()], named(key), vec![NAMESPACE_COPY_AUTHOR.into()]].concat();
            let mut rows = session.read(sql::HISTORY_OF_ID, &values)?;
            if rows.is_empty() {
                rows = session.read(sql::HISTORY_BEFORE, &values)?;
            }
            history_row_reply(parse_rows(rows, tenants, true).pop())
        }
        StateQuery::WrittenSince { .. } | StateQuery::Past(_) => {
            StateReply::Failed("this query requires the embedded store".to_owned())
        }
        StateQuery::Namespaces
        | StateQuery::Baselines { .. }
        | StateQuery::Capacity { .. }
        | StateQuery::ReadIndex
        | StateQuery::SyncConfigs(_) => {
            StateReply::Failed("this query is served from memory, not from the database".to_owned())
        }
    })
}

/// Builds the reply, or `NoMemory` if the row exceeds the memory budget. The size can only be
/// checked after the read, but this thread reads only one row at a time.
fn history_row_reply(row: Option<HistoryRow>) -> StateReply {
    let bytes = row.as_ref().and_then(|row| row.content.as_ref()).map_or(0, String::len);
    match heap::reserve_copies(bytes, HistoryRow::CONTENT_COPIES - 1) {
        Some(_) => StateReply::Row(row.map(Box::new)),
        None => StateReply::NoMemory,
    }
}

fn parse_rows(rows: Vec<Row>, tenants: TenantMapping, with_content: bool) -> Vec<HistoryRow> {
    rows.into_iter().filter_map(|row| parse_row(row, tenants, with_content)).collect()
}

fn parse_row(mut row: Row, tenants: TenantMapping, with_content: bool) -> Option<HistoryRow> {
    let (number, id) = (row.next_number(), row.next_number());
    let [data_id, group, tenant] = [row.next_text(), row.next_text(), row.next_text()];
    let operation = match row.next_text().trim_end() {
        "I" => Operation::Insert,
        "D" => Operation::Delete,
        _ => Operation::Update,
    };
    let (at_ms, md5) = (row.next_number(), row.next_text());
    let [app_name, source_user, source_ip, data_key, publish_type, gray, extras] =
        [(); 7].map(|()| row.next_text());
    let ([config_type, tags, _, description, usage, effect, schema], rule) =
        parse_ext_info(&extras);
    let details = Details {
        config_type: details::resolve_type(Some(&config_type)),
        encrypted_data_key: &data_key,
        app_name: &app_name,
        tags: &tags,
        description: &description,
        usage: &usage,
        effect: &effect,
        schema: &schema,
        source_user: &source_user,
        source_ip: &source_ip,
    };
    let rule = rule.filter(|_| publish_type == "gray");
    Some(HistoryRow {
        number,
        operation,
        at_ms,
        key: tenants.config_key(&data_id, &group, &tenant)?,
        gray: rule.map(|(kind, expression, priority)| GrayRuleInfo {
            name: gray.into(),
            kind,
            expression: expression.into(),
            priority,
        }),
        id,
        md5: Md5::parse(&md5).unwrap_or_else(|| Md5::digest("")),
        modified_ms: at_ms,
        details: PackedDetails::new(&details),
        source_user: source_user.into(),
        source_ip: source_ip.into(),
        comment: parse_comment(&extras).into(),
        location: ContentLocation::Inline,
        content: with_content.then(|| row.next_text()),
    })
}
