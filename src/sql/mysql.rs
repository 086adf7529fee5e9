//! The [`Session`] implementation for MySQL and MariaDB.

use super::ca;
use super::session::{Row, Session, SqlError, Value};
use super::statements::{expand_tags, expand_time_columns};
use super::target::{DatabaseTarget, Encryption};
use super::zone::JdbcZone;
use mysql::consts::CapabilityFlags;
use mysql::prelude::Queryable;
use mysql::{Conn, DriverError, Error, OptsBuilder, Params, SslOpts};
use nacre_runtime::executor::resolve_blocking;
use nacre_transport::tls::VerifyMode;
use std::collections::HashMap;
use std::error::Error as _;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

/// Size of the prepared statement cache; exceeds the number of distinct statements.
const STATEMENT_CACHE_SIZE: usize = 128;

/// The protocol's largest packet. Rows may be larger than the server's `max_allowed_packet`, which
/// only limits what it receives.
const PACKET_BYTES_MAX: usize = 1 << 30;

/// Bytes of a packet that are reserved for everything but its string values.
const PACKET_OVERHEAD_BYTES: usize = 512;

/// Session settings that differ from the server's defaults.
const SESSION_SETUP: [&str; 4] = [
    // The shortest possible lock timeout lets other jobs run before the statement is retried.
    "SET SESSION innodb_lock_wait_timeout = 1, lock_wait_timeout = 1",
    // With READ COMMITTED, two nodes that insert different configs do not block each other.
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
    // A value that does not fit is rejected, never truncated.
    "SET SESSION sql_mode = CONCAT(@@sql_mode, ',STRICT_ALL_TABLES')",
    // `GROUP_CONCAT` must not truncate the tags of a config.
    "SET SESSION group_concat_max_len = 1048576",
];

pub struct MySql {
    conn: Conn,
    translations: HashMap<String, TranslatedStatement>,
    /// The server's `max_allowed_packet`.
    packet_bytes: usize,
    zone: Option<JdbcZone>,
    /// The session's UTC offset in seconds, if it was set from `zone`.
    offset_s: Option<i32>,
}

impl MySql {
    pub fn connect(target: &DatabaseTarget) -> Result<Self, SqlError> {
        let tls = tls_options(target)?;
        let connected = match open_connection(target, tls) {
            Err(error) if target.encryption == Encryption::Preferred && is_tls_error(&error) => {
                open_connection(target, None)
            }
            connected => connected,
        };
        let mut conn = connected.map_err(classify_login_error)?;
        for statement in SESSION_SETUP {
            conn.query_drop(statement).map_err(classify_error)?;
        }
        let (zone, translations) = (target.zone.clone(), HashMap::new());
        let mut session = Self { conn, translations, packet_bytes: 0, zone, offset_s: None };
        session.packet_bytes =
            session.query_one_row("SELECT @@max_allowed_packet")?.next_number() as usize;
        Ok(session)
    }

    /// The seconds by which the URL's time zone is ahead of the server's. Call it before any
    /// statement, while the session is still in the server's zone.
    pub fn zone_lead_seconds(&mut self) -> Result<i32, SqlError> {
        let Some(offset_s) = self.zone.as_ref().map(JdbcZone::offset_s) else { return Ok(0) };
        let own =
            self.query_one_row("SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), NOW())")?.next_text();
        Ok(own.parse().map_or(0, |own: i32| offset_s - own))
    }

    fn query_one_row(&mut self, query: &str) -> Result<Row, SqlError> {
        let first: Option<mysql::Value> = self.conn.query_first(query).map_err(classify_error)?;
        Ok(Row::new(first.into_iter().map(from_mysql_value).collect()))
    }

    /// Keeps the session in the URL's time zone. It is set as an offset, because most servers have
    /// no time zone tables; the offset changes with daylight saving time.
    fn apply_time_zone(&mut self) -> Result<(), SqlError> {
        let offset_s = self.zone.as_ref().map(JdbcZone::offset_s);
        if let Some(seconds) = offset_s.filter(|_| offset_s != self.offset_s) {
            let (sign, minutes) = (if seconds < 0 { '-' } else { '+' }, seconds.abs() / 60);
            let set = format!("SET time_zone = '{sign}{:02}:{:02}'", minutes / 60, minutes % 60);
            self.conn.query_drop(set).map_err(classify_error)?;
            self.offset_s = offset_s;
        }
        Ok(())
    }

    fn prepare(
        &mut self,
        statement: &str,
        values: &[Value],
    ) -> Result<(mysql::Statement, Params), SqlError> {
        self.apply_time_zone()?;
        if !self.translations.contains_key(statement) {
            self.translations.insert(statement.to_owned(), translate_to_mysql(statement));
        }
        let TranslatedStatement { text, order } = &self.translations[statement];
        let sent: Vec<_> = order.iter().map(|at| to_mysql_value(&values[*at])).collect();
        let length = |value: &mysql::Value| match value {
            mysql::Value::Bytes(bytes) => bytes.len(),
            _ => 0,
        };
        // Reject an oversized packet here, because the server would close the connection.
        if sent.iter().map(length).sum::<usize>() + PACKET_OVERHEAD_BYTES > self.packet_bytes {
            return Err(SqlError::Rejected("the statement exceeds max_allowed_packet".to_owned()));
        }
        let parameters = if sent.is_empty() { Params::Empty } else { Params::Positional(sent) };
        Ok((self.conn.prep(text).map_err(classify_error)?, parameters))
    }
}

impl Session for MySql {
    fn for_each_row(
        &mut self,
        statement: &str,
        values: &[Value],
        take: &mut dyn FnMut(Row),
    ) -> Result<(), SqlError> {
        let (prepared, parameters) = self.prepare(statement, values)?;
        for row in self.conn.exec_iter(prepared, parameters).map_err(classify_error)? {
            let columns = row.map_err(classify_error)?.unwrap();
            take(Row::new(columns.into_iter().map(from_mysql_value).collect()));
        }
        Ok(())
    }

    fn write(&mut self, statement: &str, values: &[Value]) -> Result<u64, SqlError> {
        let (prepared, parameters) = self.prepare(statement, values)?;
        self.conn.exec_drop(prepared, parameters).map_err(classify_error)?;
        Ok(match statement.contains(" RETURNING ") {
            true => self.conn.last_insert_id(),
            false => self.conn.affected_rows(),
        })
    }

    fn begin(&mut self) -> Result<(), SqlError> {
        self.conn.query_drop("START TRANSACTION").map_err(classify_error)
    }

    fn commit(&mut self) -> Result<(), SqlError> {
        self.conn.query_drop("COMMIT").map_err(classify_error)
    }

    fn roll_back(&mut self) -> Result<(), SqlError> {
        self.conn.query_drop("ROLLBACK").map_err(classify_error)
    }

    fn is_writable(&mut self) -> Result<bool, SqlError> {
        // `read_only` is a number up to MariaDB 11, and `ON` or `OFF` from MariaDB 12.
        let read_only = self.query_one_row("SELECT @@global.read_only")?.next_text();
        Ok(read_only == "0" || read_only.eq_ignore_ascii_case("OFF"))
    }
}

fn open_connection(target: &DatabaseTarget, tls: Option<SslOpts>) -> Result<Conn, Error> {
    let options = OptsBuilder::new()
        .ip_or_hostname(Some(target.host.clone()))
        .tcp_port(target.port)
        .prefer_socket(false)
        .user(Some(target.user.clone()))
        .pass(Some(target.password.0.clone()))
        .db_name(Some(target.database.clone()))
        .tcp_connect_timeout(Some(target.connect_timeout))
        .read_timeout(Some(target.response_timeout))
        .write_timeout(Some(target.response_timeout))
        .stmt_cache_size(STATEMENT_CACHE_SIZE)
        .max_allowed_packet(Some(PACKET_BYTES_MAX))
        // An update counts the rows that match, even if their values stay the same.
        .additional_capabilities(CapabilityFlags::CLIENT_FOUND_ROWS)
        .ssl_opts(tls);
    let error = match Conn::new(options.clone()) {
        Err(error) if is_unreachable(&error) => error,
        connected => return connected,
    };
    // The driver tries only the host's first address, unless it has a bind address: then it tries
    // all addresses of that family. Connecting by IP address would break TLS verification.
    let addresses = resolve_blocking(&target.host, target.port).unwrap_or_default();
    for any in [(Ipv4Addr::UNSPECIFIED, 0).into(), SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0))] {
        if addresses.iter().skip(1).any(|address| address.is_ipv4() == any.is_ipv4()) {
            match Conn::new(options.clone().bind_address(Some(any))) {
                Err(error) if is_unreachable(&error) => {}
                connected => return connected,
            }
        }
    }
    Err(error)
}

fn is_unreachable(error: &Error) -> bool {
    use DriverError::{ConnectTimeout, CouldNotConnect};
    matches!(error, Error::DriverError(CouldNotConnect(_) | ConnectTimeout))
}

/// Builds the TLS options. The driver trusts public CAs in addition to those of the CA file.
fn tls_options(target: &DatabaseTarget) -> Result<Option<SslOpts>, SqlError> {
    let any_host = SslOpts::default().with_danger_skip_domain_validation(true);
    let tls = match target.encryption {
        Encryption::None => return Ok(None),
        Encryption::Preferred | Encryption::Unverified => {
            return Ok(Some(any_host.with_danger_accept_invalid_certs(true)));
        }
        Encryption::Verified(VerifyMode::Ca) => any_host,
        Encryption::Verified(VerifyMode::Full) => SslOpts::default(),
    };
    if let Some(path) = &target.ca_file {
        ca::read_ca_file(path)?;
    }
    Ok(Some(tls.with_root_cert_path(target.ca_file.clone())))
}

/// Whether TLS failed: the server has no TLS, an outdated version, or an invalid certificate.
fn is_tls_error(error: &Error) -> bool {
    match error {
        Error::TlsError(_) | Error::DriverError(DriverError::TlsNotSupported) => true,
        _ => as_io_error(error).is_some_and(is_rustls_error),
    }
}

fn as_io_error(error: &Error) -> Option<&io::Error> {
    match error {
        Error::IoError(error) => Some(error),
        Error::CodecError(error) => error.source()?.downcast_ref(),
        _ => None,
    }
}

fn is_rustls_error(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| {
        let io = inner.downcast_ref::<io::Error>();
        inner.is::<rustls::Error>() || io.is_some_and(is_rustls_error)
    })
}

struct TranslatedStatement {
    text: String,
    /// For each `?` in `text`, the index of the caller's value to bind to it.
    order: Vec<usize>,
}

/// Translates a statement to MySQL: an insert needs no `RETURNING`, and times are rounded up to
/// whole seconds. Nacos polls with `gmt_modified >=` its last poll time, which has milliseconds, so
/// it would miss a time that was rounded down.
fn translate_to_mysql(statement: &str) -> TranslatedStatement {
    let text = statement.split(" RETURNING ").next().unwrap_or(statement);
    let text = text.replace("SOON()", "(NOW() + INTERVAL 1 SECOND)");
    let text = text.replace("CLOCK()", "UNIX_TIMESTAMP()");
    let text = text.replace("DIGEST()", "CRC32(content)");
    let text = text.replace("INCARNATION()", "MS(create_time)");
    let text = text.replace("HERE()", "table_schema = DATABASE()");
    let text = expand_tags(&text, "GROUP_CONCAT(tag_name ORDER BY nid SEPARATOR ',')");
    let text = expand_time_columns(&text, |column| {
        format!("CAST(UNIX_TIMESTAMP({column}) * 1000 AS SIGNED)")
    });
    let mut translated = TranslatedStatement { text: String::new(), order: Vec::new() };
    for (at, part) in text.split_inclusive('?').enumerate() {
        let Some(head) = part.strip_suffix(" == ?") else {
            translated.text.push_str(part);
            translated.order.extend(part.ends_with('?').then_some(at));
            continue;
        };
        let (head, column) = head.split_at(head.rfind([' ', '(']).map_or(0, |at| at + 1));
        // Expand `==` into two comparisons: the first uses the index, the second is byte-exact.
        translated.text.push_str(&format!(
            "{head}({column} = ? AND \
             CAST(CONVERT({column} USING utf8mb4) AS BINARY) = CAST(? AS BINARY))"
        ));
        translated.order.extend([at, at]);
    }
    translated
}

fn to_mysql_value(value: &Value) -> mysql::Value {
    match value {
        Value::Null => mysql::Value::NULL,
        Value::Number(number) => mysql::Value::Int(*number),
        Value::Text(text) | Value::Lossy(text) => mysql::Value::Bytes(text.clone().into_bytes()),
    }
}

fn from_mysql_value(received: mysql::Value) -> Value {
    match received {
        mysql::Value::NULL => Value::Null,
        mysql::Value::Int(number) => Value::Number(number),
        mysql::Value::UInt(number) => Value::Number(i64::try_from(number).unwrap_or(i64::MAX)),
        mysql::Value::Bytes(bytes) => bytes.into(),
        // No statement selects a column of any other type.
        other => Value::Text(other.as_sql(true)),
    }
}

fn classify_login_error(error: Error) -> SqlError {
    let Error::MySqlError(refusal) = &error else { return classify_error(error) };
    let state = refusal.state.clone();

    classify_error(error).for_login(&state)
}

fn classify_error(error: Error) -> SqlError {
    if is_tls_error(&error) {
        return SqlError::Setup(format!("failed to establish TLS: {error}"));
    }
    if as_io_error(&error).is_some_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
        return SqlError::ConnectionLost("no response within socketTimeout".to_owned());
    }
    let Error::MySqlError(error) = error else {
        return match error {
            Error::IoError(error) => SqlError::ConnectionLost(error.to_string()),
            Error::CodecError(error) => SqlError::ConnectionLost(error.to_string()),
            Error::DriverError(error) => SqlError::ConnectionLost(error.to_string()),
            other => SqlError::ConnectionLost(other.to_string()),
        };
    };
    let reason = format!("{} (error {})", error.message, error.code);
    match error.code {
        // A duplicate key, a deadlock, a changed snapshot or table definition.
        1020 | 1062 | 1213 | 1412 | 1615 => SqlError::Conflict(reason),
        1205 => SqlError::Locked(reason),
        1290 | 1792 | 1836 => SqlError::ReadOnly(reason),
        // Too many connections, a shutdown, a Galera node that is not synced, a killed connection.
        1040 | 1047 | 1053 | 1203 | 1317 | 1927 | 4031 => SqlError::ConnectionLost(reason),
        // Access denied, no such database, column, table.
        1044 | 1045 | 1049 | 1054 | 1130 | 1142 | 1146 | 1698 => SqlError::Setup(reason),
        _ => SqlError::Rejected(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_are_translated_to_mysql() {
        for (statement, expected) in [
            ("SELECT MS(a) FROM t", "SELECT CAST(UNIX_TIMESTAMP(a) * 1000 AS SIGNED) FROM t"),
            ("INSERT INTO t (a) VALUES (?) RETURNING id", "INSERT INTO t (a) VALUES (?)"),
            ("UPDATE t SET a = SOON()", "UPDATE t SET a = (NOW() + INTERVAL 1 SECOND)"),
        ] {
            assert_eq!(translate_to_mysql(statement).text, expected);
        }
    }

    #[test]
    fn byte_exact_comparison_binds_its_value_twice() {
        let TranslatedStatement { text, order } =
            translate_to_mysql("UPDATE t SET a = ? WHERE (b == ?) LIMIT ?");
        let exact = "(b = ? AND CAST(CONVERT(b USING utf8mb4) AS BINARY) = CAST(? AS BINARY))";
        assert_eq!(text, format!("UPDATE t SET a = ? WHERE ({exact}) LIMIT ?"));
        assert_eq!(order, [0, 1, 1, 2]);
    }
}
