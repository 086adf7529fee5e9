//! Parses JDBC URLs, as used in Nacos' settings.

use super::jdbc_options::JdbcOptions;
use super::zone::JdbcZone;
use nacre_transport::tls::VerifyMode;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Platform {
    MySql,
    PostgreSql,
}

impl Platform {
    /// Returns the value of `spring.sql.init.platform` that selects this database.
    pub const fn name(self) -> &'static str {
        match self {
            Platform::MySql => "mysql",
            Platform::PostgreSql => "postgresql",
        }
    }

    const fn default_port(self) -> u16 {
        match self {
            Platform::MySql => 3306,
            Platform::PostgreSql => 5432,
        }
    }
}

/// A password. `Debug` hides it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encryption {
    None,
    /// Unverified TLS if the server supports it, else plaintext: the Java drivers' default.
    Preferred,
    /// TLS is required, but the certificate is not verified.
    Unverified,
    /// TLS is required, and the certificate is verified.
    Verified(VerifyMode),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseTarget {
    pub platform: Platform,
    pub host: String,
    pub port: u16,
    pub database: String,
    /// The PostgreSQL schema; `None`: the server's default.
    pub schema: Option<String>,
    pub user: String,
    pub password: Password,
    pub encryption: Encryption,
    /// The CA file; `None`: the system trust store.
    pub ca_file: Option<PathBuf>,
    pub connect_timeout: Duration,
    pub response_timeout: Duration,
    /// MySQL's `serverTimezone`; `None`: the server's own zone.
    pub zone: Option<JdbcZone>,
    pub ignored: Vec<String>,
}

/// Default timeouts. Nacos' example URL has 1 s and 3 s, but reading a table may take longer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Multi-host modes of the MySQL and MariaDB drivers. nacre always uses the first writable host.
const MULTI_HOST_MODES: [&str; 4] = ["loadbalance:", "replication:", "sequential:", "failover:"];

/// JDBC parameters that are ignored: they tune the Java driver, or set behaviour fixed in nacre.
const NO_OP_PARAMS: &[&str] = &[
    "allowLoadLocalInfile",
    "allowMultiQueries",
    "allowPublicKeyRetrieval",
    "ApplicationName",
    "autoReconnect",
    "autoReconnectForPools",
    "binaryTransfer",
    "cachePrepStmts",
    "characterEncoding",
    "connectionTimeZone",
    "failOverReadOnly",
    "fallbackToSystemTrustStore",
    "forceConnectionTimeZoneToSession",
    "initialTimeout",
    "loginTimeout",
    "maxReconnects",
    "nullCatalogMeansCurrent",
    "preparedStatementCacheQueries",
    "prepareThreshold",
    "prepStmtCacheSize",
    "prepStmtCacheSqlLimit",
    "reWriteBatchedInserts",
    "rewriteBatchedStatements",
    "serverTimezone",
    "stringtype",
    "tcpKeepAlive",
    "tinyInt1isBit",
    "trustCertificateKeyStoreType",
    "useAffectedRows",
    "useLegacyDatetimeCode",
    "useLocalSessionState",
    "useServerPrepStmts",
    "useUnicode",
    "zeroDateTimeBehavior",
];

/// Name fragments of security-relevant parameters, which are not safe to ignore.
const SECURITY_TERMS: &str = "ssl tls cert trust keystore cipher rsa fips secure security \
    encrypt auth password credential gss kerberos jaas channelbinding socketfactory socks readonly \
    options";

/// Whether an unsupported parameter must stop startup instead of being ignored.
fn affects_security(name: &str, value: &str) -> bool {
    let (name, value) = (name.to_ascii_lowercase(), value.to_ascii_lowercase());
    match (&*name, &*value) {
        (_, "false") | ("gssencmode" | "channelbinding", "disable" | "allow" | "prefer") => false,
        // Only TLS 1.2 or later is negotiated, so a list that allows 1.2 can be ignored.
        ("enabledtlsprotocols" | "enabledsslprotocolsuites" | "tlsversions", versions) => {
            !versions.contains("tlsv1.2")
        }
        _ => name == "user" || SECURITY_TERMS.split(' ').any(|term| name.contains(term)),
    }
}

impl fmt::Display for DatabaseTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { platform, host, port, database, .. } = self;
        let address = nacre_transport::outbound::authority(host, Some(*port));
        write!(f, "{} at {address}, database {database}", platform.name())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    #[error("unsupported scheme: expected a JDBC URL such as {example}")]
    Scheme { example: &'static str },
    #[error("missing or invalid database name: expected a JDBC URL such as {example}")]
    Database { example: &'static str },
    #[error("credentials in the URL are not supported: set db.user and db.password")]
    Credentials,
    #[error("invalid host or port {host:?}: expected a JDBC URL such as {example}")]
    Host { host: String, example: &'static str },
    #[error("invalid value {value:?} of parameter {name}: expected {expected}")]
    Value { name: String, value: String, expected: &'static str },
    #[error(
        "parameter {name:?} is not supported, and ignoring it could weaken security; supported: \
         connectTimeout, socketTimeout, {supported}"
    )]
    Unsupported { name: String, supported: &'static str },
    #[error("invalid percent-encoding: % must be followed by two hexadecimal digits")]
    Escape,
    #[error("a percent-encoded value is not UTF-8")]
    Utf8,
}

impl DatabaseTarget {
    /// Parses a JDBC URL into one target per host.
    pub fn parse(
        platform: Platform,
        url: &str,
        user: &str,
        password: &Password,
    ) -> Result<Vec<Self>, UrlError> {
        let (schemes, example) = match platform {
            Platform::MySql => (
                &["jdbc:mysql:", "jdbc:mariadb:"][..],
                "jdbc:mysql://127.0.0.1:3306/nacos?connectTimeout=1000",
            ),
            Platform::PostgreSql => {
                (&["jdbc:postgresql:"][..], "jdbc:postgresql://127.0.0.1:5432/nacos")
            }
        };

        let (scheme, rest) = url.split_once("//").ok_or(UrlError::Scheme { example })?;
        let mode = schemes.iter().find_map(|driver| scheme.strip_prefix(driver));
        let is_valid = |mode: &str| {
            mode.is_empty() || (platform == Platform::MySql && MULTI_HOST_MODES.contains(&mode))
        };
        let rest = mode.is_some_and(is_valid).then_some(rest);
        let rest = rest.ok_or(UrlError::Scheme { example })?;
        let (location, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        if location.contains('@') || location.to_ascii_lowercase().contains("password=") {
            return Err(UrlError::Credentials);
        }
        let (hosts, database) = location.split_once('/').ok_or(UrlError::Database { example })?;
        if database.is_empty() || database.contains('/') {
            return Err(UrlError::Database { example });
        }
        let mut target = Self {
            platform,
            host: String::new(),
            port: platform.default_port(),
            database: percent_decode(database)?,
            schema: None,
            user: user.to_owned(),
            password: password.clone(),
            encryption: Encryption::Preferred,
            ca_file: None,
            connect_timeout: CONNECT_TIMEOUT,
            response_timeout: RESPONSE_TIMEOUT,
            zone: None,
            ignored: Vec::new(),
        };
        let mut options = JdbcOptions::default();
        for parameter in parameters.split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let value = percent_decode(value)?;
            if !options.set(platform, name, &value)? {
                target.set_param(name, &value)?;
            }
        }
        target.encryption = options.encryption(platform);
        target.ca_file = options.ca_file;
        let with_host = |host: &str| {
            let (host, port) = parse_host_and_port(host)
                .ok_or_else(|| UrlError::Host { host: host.to_owned(), example })?;
            Ok(Self { host, port: port.unwrap_or(platform.default_port()), ..target.clone() })
        };
        split_hosts(hosts).map(with_host).collect()
    }

    fn set_param(&mut self, name: &str, value: &str) -> Result<(), UrlError> {
        let is = |known: &str| name.eq_ignore_ascii_case(known);
        match self.platform {
            _ if is("connectTimeout") => {
                set_timeout(&mut self.connect_timeout, self.platform, name, value)?
            }
            _ if is("socketTimeout") => {
                set_timeout(&mut self.response_timeout, self.platform, name, value)?
            }
            // PostgreSQL's JDBC driver ignores these two parameters, so they apply only to MySQL.
            Platform::MySql if is("serverTimezone") || is("connectionTimeZone") => {
                let allowed = "a time zone such as Asia/Shanghai, UTC or GMT%2B8";
                self.zone = match value {
                    "" | "SERVER" => None,
                    _ => Some(
                        JdbcZone::parse(value)
                            .ok_or_else(|| invalid_value_error(name, value, allowed))?,
                    ),
                };
            }
            Platform::PostgreSql if is("currentSchema") => {
                let plain = |c: char| c.is_alphanumeric() || matches!(c, '_' | ',' | '$');
                if value.is_empty() || !value.chars().all(plain) {
                    return Err(invalid_value_error(name, value, "the name of a schema"));
                }
                self.schema = Some(value.to_owned());
            }
            _ if NO_OP_PARAMS.iter().any(|known| is(known)) => {}
            _ if !affects_security(name, value) => self.ignored.push(name.to_owned()),
            _ => {
                let supported = match self.platform {
                    Platform::MySql => "serverTimezone, sslMode and trustCertificateKeyStoreUrl",
                    Platform::PostgreSql => "currentSchema, sslmode and sslrootcert",
                };
                return Err(UrlError::Unsupported { name: name.to_owned(), supported });
            }
        }
        Ok(())
    }
}

pub(super) fn invalid_value_error(name: &str, value: &str, expected: &'static str) -> UrlError {
    UrlError::Value { name: name.to_owned(), value: value.to_owned(), expected }
}

/// Sets a timeout in ms (MySQL) or seconds (PostgreSQL). 0, JDBC's "no limit", keeps the default.
fn set_timeout(
    time: &mut Duration,
    platform: Platform,
    name: &str,
    value: &str,
) -> Result<(), UrlError> {
    let number = value
        .parse::<u32>()
        .map_err(|_| invalid_value_error(name, value, "a non-negative integer"))?;
    if number > 0 {
        *time = match platform {
            Platform::MySql => Duration::from_millis(number.into()),
            Platform::PostgreSql => Duration::from_secs(number.into()),
        };
    }
    Ok(())
}

/// Splits a host list at the commas outside of parentheses.
fn split_hosts(hosts: &str) -> impl Iterator<Item = &str> {
    let mut is_inside = false;
    hosts.split(move |character| {
        is_inside = character == '(' || (is_inside && character != ')');
        character == ',' && !is_inside
    })
}

/// Converts `(host=h)(port=1)` or `(host=h,port=1)` to `h:1`. `None` if it has an unknown property,
/// which may affect security.
fn host_properties_to_authority(properties: &str) -> Option<String> {
    let (mut host, mut port) = (None, None);
    for property in properties.split(['(', ')', ',']).filter(|part| !part.trim().is_empty()) {
        let (name, value) = property.split_once('=')?;
        match (name.trim().to_ascii_lowercase().as_str(), value.trim()) {
            ("host", value) => host = Some(value),
            ("port", value) => port = Some(value.parse().ok()?),
            ("type", _) | ("protocol", "tcp") => {}
            _ => return None,
        }
    }
    Some(nacre_transport::outbound::authority(host?, port))
}

fn parse_host_and_port(text: &str) -> Option<(String, Option<u16>)> {
    let properties = text.strip_prefix("address=").unwrap_or(text);
    let text = match properties.starts_with('(') {
        true => &host_properties_to_authority(properties)?,
        false => text,
    };
    let endpoint = nacre_transport::outbound::Endpoint::parse(&format!("jdbc://{text}")).ok()?;
    let is_valid = !endpoint.has_credentials && endpoint.port != Some(0) && !text.ends_with(':');
    is_valid.then_some((endpoint.host, endpoint.port))
}

fn percent_decode(text: &str) -> Result<String, UrlError> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, tail @ ..] = rest {
        rest = tail;
        if *first != b'%' {
            bytes.push(*first);
            continue;
        }
        let digits = tail.get(..2).and_then(|digits| std::str::from_utf8(digits).ok());
        let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.ok_or(UrlError::Escape)?);
        rest = &tail[2..];
    }
    String::from_utf8(bytes).map_err(|_| UrlError::Utf8)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(platform: Platform, url: &str) -> Result<Vec<DatabaseTarget>, String> {
        DatabaseTarget::parse(platform, url, "nacos", &Password("secret".to_owned()))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn parses_typical_jdbc_urls() {
        let url = "jdbc:mysql://db.example:3307/nacos_config?characterEncoding=utf8&\
                   connectTimeout=1000&socketTimeout=3000&autoReconnect=true&useUnicode=true&\
                   useSSL=false&serverTimezone=Asia%2FShanghai";
        let [target] = &parse(Platform::MySql, url).unwrap()[..] else { panic!() };
        assert_eq!(
            (&*target.host, target.port, &*target.database),
            ("db.example", 3307, "nacos_config")
        );
        assert_eq!(target.connect_timeout, Duration::from_secs(1));
        assert_eq!(target.response_timeout, Duration::from_secs(3));
        assert_eq!(target.encryption, Encryption::None);
        let two = parse(Platform::MySql, "jdbc:mariadb://a,[::1]:1/n?sslMode=REQUIRED").unwrap();
        let addresses: Vec<_> = two.iter().map(|target| (&*target.host, target.port)).collect();
        assert_eq!(addresses, [("a", 3306), ("::1", 1)]);
        assert_eq!(two[1].encryption, Encryption::Unverified);
        let url = "jdbc:postgresql://h/nacos?currentSchema=own&socketTimeout=7&\
                   sslmode=verify-ca&sslrootcert=/etc/a%20b.pem";
        let [target] = &parse(Platform::PostgreSql, url).unwrap()[..] else { panic!() };
        assert_eq!((target.port, target.schema.as_deref()), (5432, Some("own")));
        assert_eq!(target.response_timeout, Duration::from_secs(7));
        assert_eq!(target.encryption, Encryption::Verified(VerifyMode::Ca));
        assert_eq!(target.ca_file, Some("/etc/a b.pem".into()));
        assert!(!format!("{target:?} {target}").contains("secret"));
    }

    #[test]
    fn parses_mysql_multi_host_urls() {
        for url in [
            "jdbc:mysql:loadbalance://a,[::1]:1/n",
            "jdbc:mariadb:sequential://a:3306,[::1]:1/n",
            "jdbc:mysql:replication://address=(type=master)(host=a),address=(host=::1)(port=1)/n",
            "jdbc:mysql://(host=a,port=3306),(port=1,host=[::1])/n",
        ] {
            let targets = parse(Platform::MySql, url).unwrap();
            let names: Vec<_> = targets.iter().map(ToString::to_string).collect();
            assert_eq!(names, ["mysql at a:3306, database n", "mysql at [::1]:1, database n"]);
        }
        for hosts in ["address=(host=a)(sslMode=REQUIRED)", "address=(port=1)", "(host=a,port=x)"] {
            let error = parse(Platform::MySql, &format!("jdbc:mysql://{hosts}/n")).unwrap_err();
            assert!(error.contains("invalid host or port"), "{error}");
        }
    }

    #[test]
    fn invalid_urls_report_the_cause() {
        for (url, expected) in [
            ("mysql://h/n", "scheme: expected a JDBC URL such as jdbc:mysql://"),
            ("jdbc:postgresql://h/n", "scheme: expected a JDBC URL such as jdbc:mysql://"),
            ("jdbc:mysql://h", "invalid database name"),
            ("jdbc:mysql://h/", "invalid database name"),
            ("jdbc:mysql://:3306/n", "invalid host or port"),
            ("jdbc:mysql://h:0/n", "invalid host or port"),
            ("jdbc:mysql://h:x/n", "invalid host or port"),
            ("jdbc:mysql://h/n?connectTimeout=soon", "\"soon\" of parameter connectTimeout"),
            ("jdbc:mysql://h/n?sslMode=VERIFY", "\"VERIFY\" of parameter sslMode"),
            ("jdbc:mysql://h/n?sslMod=REQUIRED", "\"sslMod\" is not supported"),
            ("jdbc:mysql://h/n?clientCertificateKeyStoreUrl=file:/a", "weaken security"),
            ("jdbc:mysql://h/n?tlsVersions=TLSv1.3", "weaken security"),
            ("jdbc:mysql://h/n?serverTimezone=Asia/Shangai", "of parameter serverTimezone"),
            ("jdbc:mysql://h/%zz", "hexadecimal"),
        ] {
            let error = parse(Platform::MySql, url).unwrap_err();
            assert!(error.contains(expected), "{url}: {error}");
        }
    }
}
