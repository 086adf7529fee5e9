//! `config_info_beta` and `config_info_tag`, which hold the gray releases of Nacos before 2.5.
//!
//! An upgraded database keeps these tables. Later versions of Nacos write each beta or tag release
//! to them as well, and at startup copy every row that is missing or older in `config_info_gray`. A
//! row that outlives its release would therefore start the release again.

use crate::legacy_schema::TableSchemas;
use crate::session::{Session, SqlError, Value};
use crate::statements as sql;
use nacre_shards::config::entry::Gray;
use nacre_shards::config::gray::{BETA, RuleKind, TAG_PREFIX};
use nacre_shards::key::ConfigName;

enum LegacyRow<'a> {
    Beta,
    Tag(&'a str),
}

impl<'a> LegacyRow<'a> {
    /// Returns `None` if the database has no legacy table for a gray variant of this name.
    fn new(tables: &TableSchemas, gray: &'a str) -> Option<Self> {
        let (row, table) = match gray {
            BETA => (Self::Beta, "config_info_beta"),
            _ => (Self::Tag(gray.strip_prefix(TAG_PREFIX)?), "config_info_tag"),
        };
        tables.exists(table, "").then_some(row)
    }

    fn key_values(&self, name: ConfigName<'_>) -> Vec<Value> {
        let mut key = vec![name.data_id.into(), name.group.into(), name.namespace.into()];
        if let Self::Tag(tag) = *self {
            key.push(tag.into());
        }
        key
    }
}

/// Writes a gray variant to its legacy table; `source` holds the `src_ip` and `src_user` columns.
/// Call this first: the row in `config_info_gray` must not be older than the legacy row.
pub fn upsert(
    session: &mut dyn Session,
    tables: &TableSchemas,
    name: ConfigName<'_>,
    gray: &Gray,
    source: &[Value; 2],
) -> Result<(), SqlError> {
    let Some(row) = LegacyRow::new(tables, &gray.name) else { return Ok(()) };
    let (variant, rule) = (&gray.variant, gray.rule());
    let details = variant.details();
    let mut values: Vec<Value> = vec![
        details.app_name.into(),
        (&*variant.content()).into(),
        (&*variant.md5.to_hex()).into(),
    ];
    values.extend_from_slice(source);
    let (update, insert) = match (&row, rule.kind) {
        (LegacyRow::Beta, RuleKind::Beta) => {
            values.extend([rule.expression.into(), details.encrypted_data_key.into()]);
            (sql::SET_LEGACY_BETA, sql::ADD_LEGACY_BETA)
        }
        (LegacyRow::Tag(tag), RuleKind::Tag) if *tag == rule.expression => {
            (sql::SET_LEGACY_TAG, sql::ADD_LEGACY_TAG)
        }
        // The variant's rule cannot be expressed in the legacy tables, so remove any old row.
        _ => return remove(session, tables, name, &gray.name),
    };
    values.extend(row.key_values(name));
    if session.write(update, &values)? == 0 {
        session.write(insert, &values)?;
    }
    Ok(())
}

/// Deletes a gray variant's legacy row under the tenant `name.namespace`, if there is one.
pub fn remove(
    session: &mut dyn Session,
    tables: &TableSchemas,
    name: ConfigName<'_>,
    gray: &str,
) -> Result<(), SqlError> {
    let Some(row) = LegacyRow::new(tables, gray) else { return Ok(()) };
    let statement = match row {
        LegacyRow::Beta => sql::DROP_LEGACY_BETA,
        LegacyRow::Tag(_) => sql::DROP_LEGACY_TAG,
    };
    session.write(statement, &row.key_values(name)).map(drop)
}
