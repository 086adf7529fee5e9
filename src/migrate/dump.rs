//! Reads configs and namespaces from a MySQL or PostgreSQL dump of Nacos' tables.
//!
//! Nothing is executed. `script` splits the dump as the database's client would, `statement`
//! parses the statements about Nacos' tables with `sqlparser`, and `tables` collects their rows.

mod database;
mod footer;
mod garbling;
mod literal;
mod script;
mod statement;
mod tables;
#[cfg(test)]
mod tests;

use crate::file::ConfigFile;
use nacre_proto::charset::{self, TextError};
use script::Script;
use statement::Target;
use std::borrow::Cow;
use tables::Tables;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    MySql,
    PostgreSql,
}

/// Has a line number or names, but no other text of the dump, which may contain passwords.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DumpError {
    #[error("expected a zip file of configs, or an SQL dump with rows of Nacos' table config_info")]
    NoConfigs,
    #[error("the file is compressed or binary; unpack it, or convert it to SQL with pg_restore -f")]
    Binary,
    #[error("line {0}: the SQL is not UTF-8; convert the file, for example with iconv -f GBK")]
    Encoding(usize),
    #[error(transparent)]
    Text(TextError),
    #[error("line {0}: the SQL statement does not end; the dump may be truncated")]
    Truncated(usize),
    #[error(
        "the dump is truncated, because it lacks the line `{0}` of its tool; dump the database \
         again, or append that line if you have removed it"
    )]
    NoFooter(&'static str),
    #[error(
        "the dump was written with a wrong encoding, as the checksum of config {0} shows; dump the \
         database again with --default-character-set=utf8mb4, and with --result-file instead of >"
    )]
    Garbled(String),
    #[error("the dump has the configs of several databases: {0}; choose one with --database")]
    SeveralDatabases(String),
    #[error("the dump has no configs in that database; available: {0}")]
    NoDatabase(String),
    #[error("line {0}: cannot read the SQL statement; expected rows of literal values")]
    Syntax(usize),
    #[error("line {0}: the values do not match the table's columns; dump them with column names")]
    Columns(usize),
    #[error("line {0}: the dump changes the meaning of backslashes, which is not supported")]
    Escapes(usize),
    #[error("line {0}: the SQL statement has too many values; dump fewer rows per statement")]
    TooLong(usize),
}

/// Reads a dump in linear time and memory. Fails unless it has a config or a namespace, and if it
/// has several databases of which `database` names none.
pub fn read(bytes: &[u8], database: Option<&str>) -> Result<ConfigFile, DumpError> {
    let text = decode(bytes)?;
    footer::check(&text)?;
    if let Some(dialect) = detect_dialect(&text) {
        return read_tables(&text, dialect, database)?.into_file();
    }

    // The dialects differ in backslashes, and the column `md5` shows which reading is right.
    let mysql = read_tables(&text, Dialect::MySql, database);
    let verified = mysql.as_ref().map_or(0, |tables| tables.verified);
    match read_tables(&text, Dialect::PostgreSql, database) {
        Ok(tables) if tables.verified > verified => tables.into_file(),
        _ => mysql?.into_file(),
    }
}

fn read_tables(text: &[u8], dialect: Dialect, wanted: Option<&str>) -> Result<Tables, DumpError> {
    let selected = database::select(text, dialect, wanted)?;
    let mut tables = Tables::default();
    let mut script = Script::new(text, dialect);

    while let Some(source) = script.next_statement()? {
        let target = Target::new(&source);
        let is_other = |name: &String| *name != database::name_of(&source, &target, dialect);
        if target.verb == "set" || !selected.as_ref().is_some_and(is_other) {
            statement::read(&source, &target, dialect, &mut tables)?;
        }
    }
    Ok(tables)
}

/// Removes a byte order mark. PowerShell redirects the output of a dump tool as UTF-16.
fn decode(bytes: &[u8]) -> Result<Cow<'_, [u8]>, DumpError> {
    if matches!(bytes, [0x1f, 0x8b, ..] | [b'P', b'G', b'D', b'M', b'P', ..]) {
        return Err(DumpError::Binary);
    }

    match charset::to_utf8(bytes) {
        // Only the start must be text, because other tables may have binary columns.
        Ok(text) if !text.iter().take(4).any(|byte| *byte == 0) => Ok(text),
        Ok(_) => Err(DumpError::Text(TextError::Nul { line: 1 })),
        Err(error) => Err(DumpError::Text(error)),
    }
}

/// Looks for syntax that only one database accepts, before the first string of each statement.
fn detect_dialect(text: &[u8]) -> Option<Dialect> {
    const STATEMENTS_MAX: usize = 100;
    const MYSQL: [&str; 4] = ["`", "auto_increment", "longtext", "lock tables"];
    const POSTGRESQL: [&str; 7] = [
        "pg_catalog",
        "client_encoding",
        "bigserial",
        "comment on",
        "create sequence",
        "from stdin",
        "\"public\".",
    ];

    let mut script = Script::new(text, Dialect::MySql);
    let mut has_quoted_names = false;
    for source in std::iter::from_fn(|| script.next_statement().ok()?).take(STATEMENTS_MAX) {
        let head = source.head();
        let head = head.split('\'').next()?.split("values").next()?;
        if MYSQL.iter().any(|it| head.contains(it)) {
            return Some(Dialect::MySql);
        }
        if POSTGRESQL.iter().any(|it| head.contains(it)) {
            return Some(Dialect::PostgreSql);
        }
        has_quoted_names |=
            head.contains("\"config_info\"") || head.contains(" public.config_info");
    }
    has_quoted_names.then_some(Dialect::PostgreSql)
}
