//! Supports the schemas of Nacos before 2.5, which lack some columns and tables.
//!
//! Statements are written for the current schema and adapted here: a missing column is read as
//! empty, and omitted if its value is empty. Data that the schema cannot store is rejected, never
//! dropped. Gray releases are read from the two legacy tables.

use super::rows::parse_comment;
use super::session::{Row, Session, SqlError, Value};
use super::statements as sql;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A table or column that a later version of Nacos added.
struct SchemaAddition {
    table: &'static str,
    /// The added column; empty if the whole table was added.
    column: &'static str,
    /// The feature whose data cannot be stored if this column or table is missing.
    feature: &'static str,
    /// If true, a value for the missing column is silently dropped instead of failing the write.
    is_optional: bool,
}

const fn schema_addition(
    table: &'static str,
    column: &'static str,
    feature: &'static str,
) -> SchemaAddition {
    SchemaAddition { table, column, feature, is_optional: false }
}

const KEYS_FEATURE: &str = "keys of encrypted configs (Nacos 2.1)";
const HISTORY_FEATURE: &str = "types, tags and descriptions in the history (Nacos 2.5)";
const COMMENTS_FEATURE: &str = "comments on publishes (Nacos 2.5)";

const ADDITIONS: &[SchemaAddition] = &[
    schema_addition("permissions", "", "permissions of roles (Nacos 1.2)"),
    schema_addition("config_info", "encrypted_data_key", KEYS_FEATURE),
    schema_addition("his_config_info", "encrypted_data_key", KEYS_FEATURE),
    schema_addition("config_info_beta", "encrypted_data_key", KEYS_FEATURE),
    schema_addition("config_info_gray", "", "new gray releases (Nacos 2.5)"),
    SchemaAddition {
        is_optional: true,
        ..schema_addition("his_config_info", "publish_type", HISTORY_FEATURE)
    },
    SchemaAddition {
        is_optional: true,
        ..schema_addition("his_config_info", "gray_name", HISTORY_FEATURE)
    },
    SchemaAddition {
        is_optional: true,
        ..schema_addition("his_config_info", "ext_info", HISTORY_FEATURE)
    },
];

/// The legacy gray release tables, each with SQL expressions for a row's gray name and rule.
const LEGACY_GRAY_TABLES: [(&str, &str, &str); 2] = [
    (
        "config_info_beta",
        "'beta'",
        r#"CONCAT('{"type":"beta","expr":"', COALESCE(beta_ips, ''), '"}')"#,
    ),
    (
        "config_info_tag",
        "CONCAT('tag_', tag_id)",
        r#"CONCAT('{"type":"tag","expr":"', tag_id, '"}')"#,
    ),
];

/// The columns of [`LEGACY_GRAY_TABLES`] that are read, besides name and rule.
const GRAY_COLUMNS: [&str; 11] = [
    "data_id",
    "group_id",
    "tenant_id",
    "md5",
    "gmt_create",
    "gmt_modified",
    "content",
    "app_name",
    "src_user",
    "src_ip",
    "encrypted_data_key",
];

#[derive(Debug, Default)]
pub struct TableSchemas(BTreeMap<String, BTreeSet<String>>);

impl TableSchemas {
    pub fn read(session: &mut dyn Session) -> Result<Self, SqlError> {
        let mut tables = Self::default();
        for mut row in session.read(sql::COLUMNS, &[])? {
            let (table, column) = (row.next_text().to_lowercase(), row.next_text().to_lowercase());
            tables.0.entry(table).or_default().insert(column);
        }
        Ok(tables)
    }

    fn unsupported_features(&self) -> Option<String> {
        let mut features: Vec<&str> =
            self.missing_additions().iter().map(|addition| addition.feature).collect();
        features.dedup();
        // A database without `config_info` is not a legacy schema; its first query will fail.
        (!features.is_empty() && self.exists("config_info", "")).then(|| features.join("; "))
    }

    /// Whether a column exists or, if `column` is empty, a table.
    pub fn exists(&self, table: &str, column: &str) -> bool {
        let columns = self.0.get(table);
        columns.is_some_and(|columns| column.is_empty() || columns.contains(column))
    }

    fn missing_additions(&self) -> Vec<&'static SchemaAddition> {
        let all = ADDITIONS.iter();
        // Report a missing table once, not each of its columns.
        let is_relevant = |addition: &&SchemaAddition| {
            addition.column.is_empty() || self.exists(addition.table, "")
        };
        all.filter(is_relevant)
            .filter(|addition| !self.exists(addition.table, addition.column))
            .collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum AdaptedStatement {
    /// The table is missing: reads return nothing, and writes are rejected.
    MissingTable(&'static str),
    Rewritten {
        text: String,
        /// The indices of the omitted values, in order. A value that must be empty is paired with
        /// the name of the unsupported feature, for the error message.
        omitted: Vec<(usize, Option<&'static str>)>,
    },
}

pub struct LegacySchemaSession {
    inner: Box<dyn Session>,
    tables: TableSchemas,
    adapted: HashMap<String, AdaptedStatement>,
}

/// Adapts a session to an older Nacos schema if needed. Also returns the features the schema lacks.
pub fn adapt_session(
    mut session: Box<dyn Session>,
) -> Result<(Box<dyn Session>, Option<String>), SqlError> {
    let tables = TableSchemas::read(&mut *session)?;
    let Some(features) = tables.unsupported_features() else { return Ok((session, None)) };
    Ok((
        Box::new(LegacySchemaSession { inner: session, tables, adapted: HashMap::new() }),
        Some(features),
    ))
}

/// Returns the features that the schema cannot store, re-reading it in case it has changed.
pub fn unsupported_features(session: &mut dyn Session) -> Result<Option<String>, SqlError> {
    Ok(TableSchemas::read(session)?.unsupported_features())
}

impl LegacySchemaSession {
    fn adapted_statement(&mut self, statement: &str) -> AdaptedStatement {
        if let Some(cached) = self.adapted.get(statement) {
            return cached.clone();
        }
        let adapted = adapt_statement(statement, &self.tables);
        self.adapted.insert(statement.to_owned(), adapted.clone());
        adapted
    }
}

impl Session for LegacySchemaSession {
    fn for_each_row(
        &mut self,
        statement: &str,
        values: &[Value],
        take: &mut dyn FnMut(Row),
    ) -> Result<(), SqlError> {
        match self.adapted_statement(statement) {
            AdaptedStatement::MissingTable(_) => Ok(()),
            AdaptedStatement::Rewritten { text, .. } => {
                self.inner.for_each_row(&text, values, take)
            }
        }
    }

    fn write(&mut self, statement: &str, values: &[Value]) -> Result<u64, SqlError> {
        let reject = |feature| {
            let reason =
                format!("the database has an older Nacos schema that cannot store {feature}");
            Err(SqlError::Rejected(reason))
        };
        let (text, omitted) = match self.adapted_statement(statement) {
            AdaptedStatement::MissingTable(feature) => return reject(feature),
            AdaptedStatement::Rewritten { text, omitted } => (text, omitted),
        };
        let mut values = values.to_vec();
        for (at, feature) in omitted {
            let value = values.remove(at);
            let is_empty = matches!(&value, Value::Null) || value == Value::Text(String::new());
            if let Some(feature) = feature.filter(|_| !is_empty) {
                return reject(feature);
            }
            // A legacy schema may drop the `ext_info` value, unless that would lose a comment.
            if matches!(&value, Value::Text(text) if !parse_comment(text).is_empty()) {
                return reject(COMMENTS_FEATURE);
            }
        }
        self.inner.write(&text, &values)
    }

    fn begin(&mut self) -> Result<(), SqlError> {
        self.inner.begin()
    }

    fn commit(&mut self) -> Result<(), SqlError> {
        self.inner.commit()
    }

    fn roll_back(&mut self) -> Result<(), SqlError> {
        self.inner.roll_back()
    }

    fn is_writable(&mut self) -> Result<bool, SqlError> {
        self.inner.is_writable()
    }
}

fn adapt_statement(statement: &str, tables: &TableSchemas) -> AdaptedStatement {
    let table = ["FROM ", "INTO ", "UPDATE "].iter().find_map(|word| {
        let (_, rest) = statement.split_once(word)?;
        rest.split(' ').next()
    });
    let table = table.unwrap_or_default();
    let mut text = statement.to_owned();
    let mut omitted = Vec::new();
    for addition in
        tables.missing_additions().into_iter().filter(|addition| addition.table == table)
    {
        if addition.column.is_empty() {
            let is_read = statement.starts_with("SELECT ");
            let old =
                legacy_gray_subquery(statement, tables).filter(|_| is_read && table == GRAY_TABLE);
            return match old {
                Some(old) => AdaptedStatement::Rewritten {
                    text: statement
                        .replace("FROM config_info_gray", &format!("FROM ({old}) AS grays"))
                        .replace(" FOR UPDATE", ""),
                    omitted,
                },
                None => AdaptedStatement::MissingTable(addition.feature),
            };
        }
        if text.starts_with("SELECT ") {
            text = text.replace(&format!(" {},", addition.column), " '',");
        } else if let Some((shorter, value)) = remove_column(&text, addition.column) {
            text = shorter;
            omitted
                .extend(value.map(|at| (at, (!addition.is_optional).then_some(addition.feature))));
        }
    }
    AdaptedStatement::Rewritten { text, omitted }
}

const GRAY_TABLE: &str = "config_info_gray";

/// Builds a subquery that emulates `config_info_gray` from the legacy beta and tag tables, with the
/// columns that `statement` uses. Returns `None` if those tables are missing too.
fn legacy_gray_subquery(statement: &str, tables: &TableSchemas) -> Option<String> {
    let existing =
        LEGACY_GRAY_TABLES.iter().enumerate().filter(|(_, (table, ..))| tables.exists(table, ""));
    let selects = existing.map(|(at, (table, name, rule))| {
        // Interleave the IDs of the beta and tag tables, so that they cannot collide.
        let mut select = format!("SELECT id * 2 + {at} AS id");
        for column in GRAY_COLUMNS.iter().filter(|column| statement.contains(**column)) {
            match tables.exists(table, column) {
                true => select.push_str(&format!(", {column}")),
                false => select.push_str(&format!(", '' AS {column}")),
            }
        }
        if statement.contains("gray_name") {
            select.push_str(&format!(", {name} AS gray_name, {rule} AS gray_rule"));
        }
        select + " FROM " + table
    });
    Some(selects.collect::<Vec<_>>().join(" UNION ALL ")).filter(|text| !text.is_empty())
}

/// Removes a column from an `INSERT` or `UPDATE`. Returns the new statement and the index of the
/// column's parameter, or `None` if the statement does not name the column.
fn remove_column(statement: &str, column: &str) -> Option<(String, Option<usize>)> {
    let placeholders = |parts: &[&str]| parts.iter().filter(|part| part.contains('?')).count();
    if let Some((head, rest)) = statement.split_once(" SET ") {
        let (set, tail) = rest.split_once(" WHERE ")?;
        let mut parts: Vec<&str> = set.split(", ").collect();
        let at = parts.iter().position(|part| part.split(' ').next() == Some(column))?;
        let value = placeholders(&parts[..at]);
        parts.remove(at);
        return Some((format!("{head} SET {} WHERE {tail}", parts.join(", ")), Some(value)));
    }
    let (head, rest) = statement.split_once(" (")?;
    let (columns, rest) = rest.split_once(") VALUES (")?;
    let (values, tail) = rest.rsplit_once(')')?;
    let mut columns: Vec<&str> = columns.split(", ").collect();
    let mut values: Vec<&str> = values.split(", ").collect();
    let at = columns.iter().position(|name| *name == column)?;
    let value = values[at].contains('?').then(|| placeholders(&values[..at]));
    columns.remove(at);
    values.remove(at);
    let (columns, values) = (columns.join(", "), values.join(", "));
    Some((format!("{head} ({columns}) VALUES ({values}){tail}"), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v1_tables() -> TableSchemas {
        let columns = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let old = &GRAY_COLUMNS[..10];
        let tables = ["config_info", "his_config_info", "config_info_beta", "config_info_tag"];
        let with = tables.map(|name| (name.to_owned(), columns(old)));
        let others = ["permissions", "users"].map(|name| (name.to_owned(), columns(&["role"])));
        TableSchemas(with.into_iter().chain(others).collect())
    }

    fn adapt_for_nacos_1_4(statement: &str) -> (String, Vec<(usize, Option<&'static str>)>) {
        match adapt_statement(statement, &v1_tables()) {
            AdaptedStatement::Rewritten { text, omitted } => (text, omitted),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn columns_missing_from_a_legacy_schema_are_omitted_from_statements() {
        let (text, omitted) = adapt_for_nacos_1_4(sql::SET_CONFIG);
        assert!(!text.contains("encrypted_data_key"), "{text}");
        assert!(text.ends_with("c_schema = ? WHERE id = ?"), "{text}");
        assert_eq!(omitted, [(10, Some(KEYS_FEATURE))]);
        let (text, omitted) = adapt_for_nacos_1_4(sql::ADD_HISTORY);
        let expected = "gmt_modified, op_type) VALUES \
                        (?, ?, ?, ?, ?, ?, ?, ?, ?, SOON(), SOON(), ?) RETURNING nid";
        assert!(text.ends_with(expected), "{text}");
        assert_eq!(omitted, [(13, Some(KEYS_FEATURE)), (10, None), (10, None), (10, None)]);
        let (text, _) = adapt_for_nacos_1_4(sql::LAST_CHANGES);
        assert!(text.contains("tenant_id, '', '', op_type"), "{text}");
        assert_eq!(adapt_for_nacos_1_4(sql::USERS), (sql::USERS.to_owned(), Vec::new()));
    }

    #[test]
    fn every_sql_statement_adapts_to_the_legacy_nacos_schema() {
        for statement in [
            sql::CONFIG,
            sql::CONFIG_LOCKED,
            sql::CONFIGS,
            sql::CONFIG_FINGERPRINTS,
            sql::ADD_CONFIG,
            sql::SET_CONFIG,
            sql::DROP_CONFIG,
            sql::GRAYS,
            sql::GRAYS_LOCKED,
            sql::GRAY_FINGERPRINTS,
            sql::FINGERPRINTS_OF_CONFIG[0],
            sql::FINGERPRINTS_OF_CONFIG[1],
            sql::ADD_LEGACY_BETA,
            sql::SET_LEGACY_BETA,
            sql::LAST_CHANGES,
            sql::HISTORY_SINCE,
            sql::ADD_HISTORY,
            sql::HISTORY_COUNT,
            sql::HISTORY_PAGE,
            sql::HISTORY_RECENT,
            sql::HISTORY_DELETED,
            sql::HISTORY_ROW,
            sql::HISTORY_OF_ID,
            sql::HISTORY_BEFORE,
        ] {
            if let AdaptedStatement::Rewritten { text, omitted } =
                adapt_statement(statement, &v1_tables())
            {
                let count = |text: &str| text.matches('?').count();
                assert_eq!(count(&text) + omitted.len(), count(statement), "{text}");
                for addition in v1_tables().missing_additions() {
                    let uses_table = text.contains(&format!(" {} ", addition.table));
                    let is_constant = text.contains(&format!("'' AS {}", addition.column));
                    let named = !addition.column.is_empty()
                        && text.contains(addition.column)
                        && !is_constant;
                    assert!(!uses_table || !named, "{text} has {}", addition.column);
                }
            }
        }
    }

    #[test]
    fn gray_releases_are_read_from_legacy_tables() {
        let (text, _) = adapt_for_nacos_1_4(sql::GRAY_FINGERPRINTS);
        assert!(text.contains("UNION ALL SELECT id * 2 + 1 AS id, data_id"), "{text}");
        assert!(!text.contains("config_info_gray"), "{text}");
        let (text, _) = adapt_for_nacos_1_4(sql::GRAYS_LOCKED);
        assert!(text.contains("'' AS encrypted_data_key, 'beta' AS gray_name"), "{text}");
        assert!(!text.contains("FOR UPDATE"), "{text}");
        for statement in [sql::ADD_GRAY, sql::SET_GRAY, sql::DROP_GRAY] {
            assert!(
                matches!(
                    adapt_statement(statement, &v1_tables()),
                    AdaptedStatement::MissingTable(_)
                ),
                "{statement}"
            );
        }
    }
}
