//! Nacos' parameter check (`grpc-protocol.md` 9.3), with exactly its error texts.
//!
//! Blank values are skipped. Lengths count UTF-16 units. Within one set the order is namespace,
//! dataId, service, group, cluster, ip, port, metadata; the first failure is returned.

use crate::naming::host::HeartbeatTimes;
use nacre_proto::text::{Pairs, Text};

/// This and the following maximum lengths count UTF-16 code units, as Java does.
const NAMESPACE_UNITS_MAX: usize = 64;
const DATA_ID_UNITS_MAX: usize = 256;
const SERVICE_UNITS_MAX: usize = 512;
const GROUP_UNITS_MAX: usize = 128;
const CLUSTER_UNITS_MAX: usize = 64;
const IP_UNITS_MAX: usize = 128;
const PORT_MAX: i64 = 65_535;

/// The request parameters to validate together. Absent ones are skipped.
#[derive(Debug, Clone, Copy, Default)]
pub struct Params<'a> {
    pub namespace: Option<&'a str>,
    pub data_id: Option<&'a str>,
    pub service: Option<&'a str>,
    pub group: Option<&'a str>,
    /// Comma-separated cluster names.
    pub clusters: Option<&'a str>,
    pub cluster: Option<&'a str>,
    pub ip: Option<&'a str>,
    pub port: Option<i64>,
    pub metadata: Option<&'a Pairs<'a>>,
}

/// An invalid parameter. The messages are Nacos'.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParamError {
    #[error("{}", too_long_message(.name, *.max))]
    TooLong { name: &'static str, max: usize },
    #[error("Param '{name}' is illegal, illegal characters should not appear in the param.")]
    IllegalCharacters { name: &'static str },
    #[error("{BAD_PORT}")]
    Port,
    #[error(
        "Instance 'heart beat interval' must less than 'heart beat timeout' and 'ip delete \
         timeout'."
    )]
    HeartbeatInterval,
    #[error("Instance 'clusterName' should be characters with only 0-9a-zA-Z-. (current: {0})")]
    ClusterName(Box<str>),
}

/// Validates a set of parameters. The error text lacks Nacos' prefix `Param check invalid:`.
pub fn validate_params(params: &Params<'_>, metadata_units_max: usize) -> Result<(), ParamError> {
    check_field(params.namespace, "namespaceId/tenant", NAMESPACE_UNITS_MAX, is_valid_namespace)?;
    check_field(params.data_id, "dataId", DATA_ID_UNITS_MAX, is_valid_group)?;
    check_field(params.service, "serviceName", SERVICE_UNITS_MAX, is_valid_service)?;
    check_field(params.group, "group", GROUP_UNITS_MAX, is_valid_group)?;
    for cluster in params.clusters.into_iter().flat_map(|clusters| clusters.split(',')) {
        check_field(Some(cluster), "cluster", CLUSTER_UNITS_MAX, is_valid_cluster)?;
    }
    check_field(params.cluster, "cluster", CLUSTER_UNITS_MAX, is_valid_cluster)?;
    check_field(params.ip, "ip", IP_UNITS_MAX, is_valid_ip)?;
    if params.port.is_some_and(|port| !(0..=PORT_MAX).contains(&port)) {
        return Err(ParamError::Port);
    }
    if params.metadata.is_some_and(|metadata| is_metadata_oversized(metadata, metadata_units_max)) {
        return Err(ParamError::TooLong { name: "Metadata", max: metadata_units_max });
    }
    Ok(())
}

pub const BAD_PORT: &str = "Param 'port' is illegal, the value should be between 0 and 65535.";

pub fn too_long_message(name: &str, max: usize) -> String {
    format!("Param '{name}' is illegal, the param length should not exceed {max}.")
}

/// Validates an ephemeral registration over gRPC or HTTP. The error texts are those of Nacos.
pub fn validate_registration(times: HeartbeatTimes, cluster: &str) -> Result<(), ParamError> {
    if times.timeout_ms < times.interval_ms || times.delete_ms < times.interval_ms {
        return Err(ParamError::HeartbeatInterval);
    }
    if !cluster.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(ParamError::ClusterName(cluster.into()));
    }
    Ok(())
}

#[inline(always)]
fn check_field(
    value: Option<&str>,
    name: &'static str,
    units_max: usize,
    is_legal: fn(&str) -> bool,
) -> Result<(), ParamError> {
    let Some(value) = value.filter(|value| !is_blank(value)) else { return Ok(()) };
    if is_longer_than(value, units_max) {
        return Err(ParamError::TooLong { name, max: units_max });
    }
    if !is_legal(value) {
        return Err(ParamError::IllegalCharacters { name });
    }
    Ok(())
}

pub fn is_blank(text: &str) -> bool {
    !text.as_bytes().first().is_some_and(u8::is_ascii_graphic)
        && text.chars().all(char::is_whitespace)
}

pub fn is_longer_than(text: &str, units_max: usize) -> bool {
    // The byte length is a cheap first test: it is never less than the number of UTF-16 units.
    text.len() > units_max && text.encode_utf16().count() > units_max
}

/// Whether the text matches `[\w-]+`, the syntax of a namespace ID.
fn is_valid_namespace(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'))
}

/// Matches `[a-zA-Z0-9-_:\.]*`. Also used for dataIds.
fn is_valid_group(text: &str) -> bool {
    let extra = |byte| matches!(byte, b'_' | b'-' | b':' | b'.');
    text.bytes().all(|byte: u8| byte.is_ascii_alphanumeric() || extra(byte))
}

/// Whether the text matches `[0-9a-zA-Z-_]+`, the syntax of a cluster name.
fn is_valid_cluster(text: &str) -> bool {
    is_valid_namespace(text)
}

/// Accepts any text without common Chinese characters or white space.
fn is_valid_ip(text: &str) -> bool {
    is_printable_ascii_without_at(text)
        || !text.chars().any(|char| is_chinese(char) || is_java_space(char))
}

/// The fast path of name validation. The loop has no early exit, so that it is vectorized.
fn is_printable_ascii_without_at(text: &str) -> bool {
    text.bytes().fold(true, |all, byte| all & byte.is_ascii_graphic() & (byte != b'@'))
}

/// Validates a service name as Nacos does. It must not start with `@` or a line end, and the rest
/// must not contain Chinese characters, white space, line ends or `@@` (as in `group@@service`).
fn is_valid_service(text: &str) -> bool {
    if !text.is_empty() && is_printable_ascii_without_at(text) {
        return true;
    }
    let mut chars = text.chars();
    let first = chars.next();
    if first.is_none_or(|first| first == '@' || is_line_end(first)) {
        return false;
    }
    let rest = chars.as_str();
    let legal = |char| !(is_chinese(char) || is_java_space(char) || is_line_end(char));
    rest.chars().all(legal) && !rest.contains("@@")
}

fn is_chinese(char: char) -> bool {
    ('\u{4e00}'..='\u{9fa5}').contains(&char)
}

/// Matches Java's regex class `\s`, which covers only ASCII white space.
fn is_java_space(char: char) -> bool {
    matches!(char, ' ' | '\t' | '\n' | '\u{b}' | '\u{c}' | '\r')
}

/// Whether `char` is a line terminator, which `.` does not match in a Java regex.
fn is_line_end(char: char) -> bool {
    matches!(char, '\n' | '\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

/// Whether the metadata's non-blank keys and values together exceed `units_max` UTF-16 units.
fn is_metadata_oversized(metadata: &Pairs<'_>, units_max: usize) -> bool {
    let bytes: usize = metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
    if bytes <= units_max {
        return false;
    }
    let units = |text: &Text<'_>| match is_blank(text) {
        true => 0,
        false => text.encode_utf16().count(),
    };
    metadata.0.iter().map(|(key, value)| units(key) + units(value)).sum::<usize>() > units_max
}

#[cfg(test)]
mod tests {
    use super::*;

    const ILLEGAL: &str = "illegal characters should not appear in the param.";

    fn error_text(input: Params<'_>) -> Option<String> {
        validate_params(&input, 1_024).err().map(|error| error.to_string())
    }

    fn illegal_chars_message(name: &str) -> Option<String> {
        Some(format!("Param '{name}' is illegal, {ILLEGAL}"))
    }

    #[test]
    fn service_name_check_matches_nacos() {
        let table = [
            ("orders", true),
            ("a", true),
            ("", true),
            ("  ", true),
            ("服", true),
            ("服务", false),
            ("a服", false),
            ("a b", false),
            (" a", true),
            ("a\u{2028}", false),
            ("\na", false),
            ("@a", false),
            ("a@", true),
            ("a@b@c", true),
            ("a@@", false),
            ("g@@s", false),
            ("com.x.Y:1.0:", true),
            ("é€😀", true),
        ];
        for (service, legal) in table {
            let input = Params { service: Some(service), ..Params::default() };
            let expected = if legal { None } else { illegal_chars_message("serviceName") };
            assert_eq!(error_text(input), expected, "{service:?}");
        }
    }

    #[test]
    fn namespace_group_cluster_and_ip_checks_match_nacos() {
        type MakeParams = fn(&str) -> Params<'_>;
        let namespace: MakeParams = |text| Params { namespace: Some(text), ..Params::default() };
        let group: MakeParams = |text| Params { group: Some(text), ..Params::default() };
        let cluster: MakeParams = |text| Params { cluster: Some(text), ..Params::default() };
        let clusters: MakeParams = |text| Params { clusters: Some(text), ..Params::default() };
        let ip: MakeParams = |text| Params { ip: Some(text), ..Params::default() };
        let table: &[(MakeParams, &str, Option<&str>)] = &[
            (namespace, "public", None),
            (namespace, "a_b-9", None),
            (namespace, " ", None),
            (namespace, "a.b", Some("namespaceId/tenant")),
            (namespace, "é", Some("namespaceId/tenant")),
            (group, "DEFAULT_GROUP", None),
            (group, "a:b.c-d_e", None),
            (group, "a b", Some("group")),
            (group, "g@@s", Some("group")),
            (cluster, "DEFAULT", None),
            (cluster, "a_b", None),
            (cluster, "a,b", Some("cluster")),
            (clusters, "a,b,,c", None),
            (clusters, "a, b", Some("cluster")),
            (clusters, "a,b.c", Some("cluster")),
            (ip, "10.0.0.1", None),
            (ip, "host.name", None),
            (ip, "fe80::1%eth0", None),
            (ip, "10.0. 0.1", Some("ip")),
            (ip, "一", Some("ip")),
        ];
        for (set, text, name) in table {
            assert_eq!(error_text(set(text)), name.and_then(illegal_chars_message), "{text:?}");
        }
    }

    #[test]
    fn length_limits_are_measured_in_utf16_code_units() {
        let table: &[(&str, usize, &str)] = &[
            ("namespaceId/tenant", 64, "a"),
            ("serviceName", 512, "a"),
            ("serviceName", 512, "é"),
            ("group", 128, "a"),
            ("cluster", 64, "a"),
            ("ip", 128, "a"),
        ];
        for (name, max, char) in table {
            let at_limit = char.repeat(*max);
            let over = char.repeat(max + 1);
            fn params_with<'a>(name: &str, text: &'a str) -> Params<'a> {
                let text = Some(text);
                match name {
                    "namespaceId/tenant" => Params { namespace: text, ..Params::default() },
                    "serviceName" => Params { service: text, ..Params::default() },
                    "group" => Params { group: text, ..Params::default() },
                    "cluster" => Params { cluster: text, ..Params::default() },
                    _ => Params { ip: text, ..Params::default() },
                }
            }
            assert_eq!(error_text(params_with(name, &at_limit)), None);
            assert_eq!(error_text(params_with(name, &over)), Some(too_long_message(name, *max)));
        }
        let emojis = "😀".repeat(257);
        let input = Params { service: Some(&emojis), ..Params::default() };
        assert_eq!(error_text(input), Some(too_long_message("serviceName", 512)));
    }

    #[test]
    fn out_of_range_port_and_oversized_metadata_are_rejected() {
        for (port, bad) in [(0, false), (65_535, false), (-1, true), (65_536, true)] {
            let input = Params { port: Some(port), ..Params::default() };
            assert_eq!(error_text(input), bad.then(|| BAD_PORT.to_owned()));
        }
        let long = "v".repeat(1_022);
        let blank = " ".repeat(5_000);
        for (value, bad) in [(long.as_str(), false), (blank.as_str(), false)] {
            let metadata: Pairs = [("k1", value)].into_iter().collect();
            let input = Params { metadata: Some(&metadata), ..Params::default() };
            assert_eq!(error_text(input).is_some(), bad);
        }
        let metadata: Pairs = [("k12", long.as_str())].into_iter().collect();
        let input = Params { metadata: Some(&metadata), ..Params::default() };
        assert_eq!(error_text(input), Some(too_long_message("Metadata", 1_024)));
    }

    #[test]
    fn first_invalid_parameter_is_reported() {
        let input = Params {
            namespace: Some("a.b"),
            service: Some("@"),
            group: Some(" x "),
            port: Some(-1),
            ..Params::default()
        };
        assert_eq!(error_text(input), illegal_chars_message("namespaceId/tenant"));
        assert_eq!(
            error_text(Params { namespace: None, ..input }),
            illegal_chars_message("serviceName")
        );
        assert_eq!(
            error_text(Params { namespace: None, service: None, ..input }),
            illegal_chars_message("group")
        );
    }
}
