//! How an instance is probed (`naming.md` 10).

use percent_encoding::{CONTROLS, utf8_percent_encode};
use std::fmt;
use std::sync::Arc;

/// Maximum total size of a check's strings: path and headers, or login and command. Longer checks
/// are rejected when set, and skipped if already stored.
pub const PROBE_TEXT_BYTES_MAX: usize = 4_096;

/// Headers that the probe controls. Configured values for them are ignored.
const RESERVED_HEADERS: [&str; 4] =
    ["connection", "content-length", "transfer-encoding", "upgrade"];

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Probe {
    Connect,
    /// Sends one GET request, and expects status 200.
    Get(Arc<HttpProbe>),
    /// Calls `grpc.health.v1.Health/Check` for this gRPC service, or for the whole server if empty.
    Grpc(Arc<str>),
    /// Logs in to MySQL or MariaDB and sends one command, which must succeed.
    Query(Arc<MysqlProbe>),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HttpProbe {
    /// The request path. It starts with a slash and has no character that ends a request line.
    pub path: Box<str>,
    /// The `Host` header; defaults to the instance's address.
    pub host: Option<Box<str>>,
    /// Header lines with their line ends, without `Host`.
    pub headers: Box<str>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct MysqlProbe {
    pub user: Box<str>,
    pub password: Box<str>,
    pub command: Box<str>,
}

impl MysqlProbe {
    /// The query that Nacos users configure to fail the check if the server is read-only.
    pub const IS_READ_ONLY: &str = "show global variables where variable_name='read_only'";
}

impl fmt::Debug for MysqlProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Query({:?} as {:?})", self.command, self.user)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProbeError {
    #[error("healthChecker of type MYSQL requires cmd, such as \"select 1\"")]
    MissingCommand,
    #[error("user, pwd and cmd exceed {PROBE_TEXT_BYTES_MAX} bytes")]
    QueryTooLong,
    #[error("user or pwd contains a NUL character")]
    NulInCredentials,
    #[error("path and headers exceed {PROBE_TEXT_BYTES_MAX} bytes")]
    RequestTooLong,
    #[error("headers must be name:value|…")]
    HeaderSyntax,
    #[error("'{}' is not a valid header", .0.escape_debug())]
    InvalidHeader(Box<str>),
    #[error("path '{}' is not a valid URL path", .0.escape_debug())]
    InvalidPath(Box<str>),
}

impl Probe {
    /// Creates a MySQL probe. Fails on an empty command, oversized input or NUL in the credentials.
    pub fn mysql(user: &str, password: &str, command: &str) -> Result<Self, ProbeError> {
        if command.trim().is_empty() {
            return Err(ProbeError::MissingCommand);
        }
        if user.len() + password.len() + command.len() > PROBE_TEXT_BYTES_MAX {
            return Err(ProbeError::QueryTooLong);
        }
        if user.contains('\0') || password.contains('\0') {
            return Err(ProbeError::NulInCredentials);
        }
        let [user, password, command] = [user, password, command].map(Box::from);
        Ok(Probe::Query(Arc::new(MysqlProbe { user, password, command })))
    }

    /// Creates an HTTP GET probe. A blank `path` means `/`; `headers` has the form
    /// `name:value|name:value`. Fails if either would produce an invalid request.
    pub fn http(path: &str, headers: &str) -> Result<Self, ProbeError> {
        HttpProbe::new(path, headers).map(|get| Probe::Get(Arc::new(get)))
    }
}

impl HttpProbe {
    fn new(path: &str, headers: &str) -> Result<Self, ProbeError> {
        if path.len() + headers.len() > PROBE_TEXT_BYTES_MAX {
            return Err(ProbeError::RequestTooLong);
        }
        let mut get = Self { path: request_target(path)?, host: None, headers: Box::default() };
        let mut lines = String::new();
        for header in headers.split('|').filter(|header| !header.trim().is_empty()) {
            let (name, value) = header.split_once(':').ok_or(ProbeError::HeaderSyntax)?;
            let (name, value) = (name.trim(), value.trim());
            if !is_http_token(name) || value.chars().any(|c| c.is_control() && c != '\t') {
                return Err(ProbeError::InvalidHeader(header.into()));
            }
            if name.eq_ignore_ascii_case("host") {
                get.host = Some(value.into());
            } else if !RESERVED_HEADERS.iter().any(|reserved| name.eq_ignore_ascii_case(reserved)) {
                lines.extend([name, ": ", value, "\r\n"]);
            }
        }
        get.headers = lines.into();
        Ok(get)
    }
}

/// Percent-encodes `path` as an HTTP request target. Rejects spaces and control characters.
fn request_target(path: &str) -> Result<Box<str>, ProbeError> {
    if path.contains(|it: char| it == ' ' || it.is_ascii_control()) {
        return Err(ProbeError::InvalidPath(path.into()));
    }

    let slash = if path.starts_with('/') { "" } else { "/" };
    Ok(format!("{slash}{}", utf8_percent_encode(path, CONTROLS)).into())
}

fn is_http_token(name: &str) -> bool {
    let is_token_char =
        |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !name.is_empty() && name.bytes().all(is_token_char)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mysql_probe_rejects_invalid_input_and_redacts_its_password() {
        let long = "x".repeat(4_096);
        for (user, password, command, expected) in [
            ("u", "p", " ", "requires cmd"),
            ("u\0", "p", "select 1", "NUL"),
            ("u", "p\0", "select 1", "NUL"),
            ("u", "p", &*long, "exceed 4096 bytes"),
        ] {
            let error = Probe::mysql(user, password, command).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
        let debug = format!("{:?}", Probe::mysql("u", "top-secret", "select 1").unwrap());
        assert!(debug.contains("select 1") && !debug.contains("top-secret"), "{debug}");
    }

    #[test]
    fn http_check_rejects_request_injection() {
        let plain = HttpProbe::new("", "").unwrap();
        assert_eq!((&*plain.path, &*plain.headers, plain.host), ("/", "", None));
        let full = HttpProbe::new("up?x=é", "A:1| host : h |Connection:x").unwrap();
        assert_eq!((&*full.path, &*full.headers), ("/up?x=%C3%A9", "A: 1\r\n"));
        assert_eq!(full.host.as_deref(), Some("h"));
        for (path, headers) in [
            ("/ HTTP/1.1\r\nX: y", ""),
            ("/a b", ""),
            ("", "A:1\r\nB:2"),
            ("", "A"),
            ("", "A B:1"),
            ("", "host:a\nb"),
            (&"x".repeat(4_097), ""),
        ] {
            assert!(Probe::http(path, headers).is_err(), "{path} {headers}");
        }
    }
}
