//! The settings that a PostgreSQL session needs beyond the server's defaults.

use crate::target::DatabaseTarget;
use crate::zone::JdbcZone;

pub fn setup_statements(target: &DatabaseTarget, zone: &str) -> String {
    let set = |name: &str, value: &str| {
        let value = value.replace('\\', "\\\\").replace('\'', "''");
        format!("set_config('{name}', E'{value}', true)")
    };
    let mut settings = vec![
        // Keep lock waits short, so that other jobs run before the statement is retried.
        set("lock_timeout", "200ms"),
        // A node that is frozen or partitioned must not keep rows locked.
        set("idle_in_transaction_session_timeout", "60s"),
        // Timestamp columns have no time zone. Like Nacos' driver, write them in the host's zone.
        set("TimeZone", zone),
    ];
    settings.extend(target.schema.as_ref().map(|schema| set("search_path", schema)));
    // On a `SQL_ASCII` server, disable encoding validation, or one invalid row would fail a query.
    format!(
        "SELECT {}; SELECT {} WHERE current_setting('server_encoding') = 'SQL_ASCII'",
        settings.join(", "),
        set("client_encoding", "SQL_ASCII")
    )
}

/// This host's time zone name, from `TZ` or `/etc/localtime`. PostgreSQL may not recognize it.
pub fn local_zone_name() -> String {
    let variable = std::env::var("TZ").unwrap_or_else(|_| "/etc/localtime".to_owned());
    let zone = variable.trim_start_matches(':');
    if !zone.starts_with('/') {
        return if zone.is_empty() { "UTC" } else { zone }.to_owned();
    }
    let link = std::fs::read_link(zone).unwrap_or_else(|_| zone.into());
    let name = link.to_str().and_then(|path| path.split_once("zoneinfo/"));
    name.map_or_else(local_zone_offset, |(_, name)| name.to_owned())
}

/// The current offset of this host as a POSIX time zone, whose sign is positive west of UTC.
pub fn local_zone_offset() -> String {
    let minutes = JdbcZone::Local.offset_s() / 60;
    let sign = if minutes > 0 { '-' } else { '+' };
    format!("LOCAL{sign}{:02}:{:02}", minutes.abs() / 60, minutes.abs() % 60)
}
