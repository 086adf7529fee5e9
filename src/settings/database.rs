//! Settings of the external database, with Nacos' keys (`ops.md` 5).

use super::Reader;
use crate::settings::keys::{self, Key};
use crate::settings::source::Origin;
use nacre_sql::target::{DatabaseTarget, Encryption, Password, Platform};
use std::collections::BTreeSet;
use std::time::Duration;

/// A database with Nacos' tables, which holds configs, namespaces and users.
#[derive(Debug, Clone)]
pub struct DatabaseSettings {
    /// The database servers; never empty. One of them is the primary.
    pub(crate) targets: Vec<DatabaseTarget>,
    /// Whether the default namespace's configs are stored under both names, `''` and `public`.
    pub(crate) both_names: bool,
    /// How long startup waits for an unreachable database server.
    pub(crate) startup_timeout: Duration,
    /// Whether old config history is deleted. True only with an explicit retention setting, because
    /// other servers that share the tables may keep history longer.
    pub(crate) prunes_history: bool,
    /// False if the config module is disabled.
    pub(crate) reads_configs: bool,
}

/// The URL, user and password keys of each database. `db.num` selects how many are used.
const SERVER_KEYS: [[&Key; 3]; 4] = [
    [&keys::DB_URL, &keys::DB_USER, &keys::DB_PASSWORD],
    [&keys::DB_URL_1, &keys::DB_USER_1, &keys::DB_PASSWORD_1],
    [&keys::DB_URL_2, &keys::DB_USER_2, &keys::DB_PASSWORD_2],
    [&keys::DB_URL_3, &keys::DB_USER_3, &keys::DB_PASSWORD_3],
];

/// Reads the external database's settings; `None` if the embedded store is used.
pub(super) fn read(reader: &mut Reader<'_>, reads_configs: bool) -> Option<DatabaseSettings> {
    let (platform, origin) = read_platform(reader)?;
    let mut targets = Vec::new();
    for keys in SERVER_KEYS.into_iter().take(reader.integer(&keys::DB_NUM) as usize) {
        match read_targets(reader, platform, keys) {
            Some(parsed) => targets.extend(parsed),
            None => {
                let reason = format!("missing database URL: set {}", keys[0].name);
                reader.reject(&keys::DATASOURCE, platform.name(), origin.clone(), reason);
            }
        }
    }
    let timeout = Duration::from_millis(reader.integer(&keys::DB_STARTUP_TIMEOUT));
    let both_names = reader.flag(&keys::DB_BOTH_NAMES);
    let prunes_history = reader.valid_value(&keys::RETENTION).is_some();
    let settings = DatabaseSettings {
        targets,
        both_names,
        startup_timeout: timeout,
        prunes_history,
        reads_configs,
    };
    (!settings.targets.is_empty()).then_some(settings)
}

pub(super) fn unused_key_warnings(
    reader: &mut Reader<'_>,
    database: Option<&DatabaseSettings>,
) -> Vec<String> {
    let (used, reason) = match database {
        Some(_) => (reader.integer(&keys::DB_NUM) as usize, "db.num does not include it"),
        None => (
            0,
            "spring.sql.init.platform is neither mysql nor postgresql, so configs and users are \
             stored in the data directory",
        ),
    };
    let mut warnings = Vec::new();
    for [url, ..] in SERVER_KEYS.into_iter().skip(used) {
        if matches!(reader.layers.peek(url), Ok(Some((value, _))) if !value.is_empty()) {
            warnings.push(format!("{} is ignored: {reason}", url.name));
        }
    }
    let targets = database.iter().flat_map(|database| &database.targets);
    let is_unverified =
        |target: &DatabaseTarget| !matches!(target.encryption, Encryption::Verified(_));
    if targets.clone().any(|target| target.ca_file.is_some() && is_unverified(target)) {
        let warning = "the CA file in the JDBC URL is ignored: the server's certificate is not \
                       verified; set sslMode=VERIFY_IDENTITY, or sslmode=verify-full for PostgreSQL";
        warnings.push(warning.to_owned());
    }
    let ignored: BTreeSet<_> = targets.flat_map(|target| &target.ignored).collect();
    if !ignored.is_empty() {
        warnings.push(format!("unknown parameters of the JDBC URL are ignored: {ignored:?}"));
    }
    warnings
}

pub(super) fn environment_warning(
    environment: &[(String, String)],
    database: Option<&DatabaseSettings>,
) -> Option<String> {
    let get = |name: &str| super::image::variable(environment, name);
    let Some(database) = database else {
        // Kubernetes injects `MYSQL_SERVICE_HOST` and `MYSQL_PORT=tcp://…` for a `mysql` Service.
        let is_service_link = get("MYSQL_PORT").is_some_and(|port| port.starts_with("tcp://"));
        let (host, name) = ("MYSQL_SERVICE_HOST", "MYSQL_SERVICE_DB_NAME");
        return match (get(host), get(name)) {
            (Some(_), None) if !is_service_link => Some(format!("{host} is ignored: set {name}")),
            (None, Some(_)) => Some(format!("{name} is ignored: set {host}")),
            _ => None,
        };
    };
    let zone = get("TZ").filter(|_| database.targets[0].platform == Platform::PostgreSql)?;
    let offset = ["GMT", "UTC"].into_iter().find_map(|prefix| zone.strip_prefix(prefix))?;
    offset.contains(|digit| matches!(digit, '1'..='9')).then(|| {
        format!(
            "TZ={zone} is read as in POSIX, where + is west of UTC; Java may read the opposite \
             sign, so Nacos could miss changes in the database; use a name such as Asia/Shanghai"
        )
    })
}

fn read_platform(reader: &mut Reader<'_>) -> Option<(Platform, Origin)> {
    let mut selected = None;
    for key in [&keys::DATASOURCE_OLD, &keys::DATASOURCE] {
        let Some((value, origin)) = reader.valid_value(key) else { continue };
        let is = |word: &str| word.eq_ignore_ascii_case(&value);
        let found = [Platform::MySql, Platform::PostgreSql]
            .into_iter()
            .find(|candidate| is(candidate.name()));
        selected = found.map(|platform| (platform, origin.clone()));
        if selected.is_none() && !["derby", "embedded"].into_iter().any(is) {
            let reason = "unsupported database; allowed: mysql, postgresql, embedded or derby";
            reader.reject(key, &value, origin, reason.to_owned());
        }
    }
    selected
}

/// Parses one JDBC URL's servers; `None` if it is unset. Credentials default to the first URL's.
fn read_targets(
    reader: &mut Reader<'_>,
    platform: Platform,
    [url_key, user, password]: [&'static Key; 3],
) -> Option<Vec<DatabaseTarget>> {
    let (url, origin) = reader.valid_value(url_key).filter(|(url, _)| !url.is_empty())?;
    let mut or_first = |key: &'static Key, first: &'static Key| {
        let own = reader.valid_value(key).map(|(value, _)| value);
        own.or_else(|| reader.valid_value(first).map(|(value, _)| value)).unwrap_or_default()
    };
    let user = or_first(user, &keys::DB_USER);
    let password = Password(or_first(password, &keys::DB_PASSWORD));
    let targets =
        DatabaseTarget::parse(platform, &url, &user, &password).map_err(|error| error.to_string());
    Some(targets.unwrap_or_else(|reason| {
        reader.reject(url_key, &url, origin, reason);
        Vec::new()
    }))
}
