//! JSON inside HTTP parameters (`http-api.md` 1.6, 3.4), and acknowledgements of UDP pushes.

use crate::fault::ParseError;
use crate::form::{self, form};
use crate::naming::Instance;
use crate::scan::Scanner;
use crate::text::{Pairs, Text};
use crate::value::Value;

/// The `beat` parameter of `PUT /v1/ns/instance/beat`. Absent fields get Nacos' defaults.
#[derive(Debug, Clone, PartialEq)]
pub struct HeartbeatParam<'a> {
    pub ip: Option<Text<'a>>,
    /// Not range-checked here; validation later requires 0..=65535.
    pub port: i64,
    /// The cluster name. If it is `None` or blank, the `clusterName` HTTP parameter is used.
    pub cluster: Option<Text<'a>>,
    pub weight: f64,
    pub metadata: Pairs<'a>,
}

form!(HeartbeatParam {
    "ip" => ip,
    "port" => port,
    "cluster" => cluster,
    "weight" => weight,
    "metadata" => metadata,
});

impl Default for HeartbeatParam<'_> {
    fn default() -> Self {
        Self { ip: None, port: 0, cluster: None, weight: 1.0, metadata: Pairs::default() }
    }
}

impl<'a> HeartbeatParam<'a> {
    /// Parses the parameter's JSON. Returns `None` if it is `null`.
    pub fn parse(text: &'a str) -> Result<Option<Self>, ParseError> {
        form::parse(text.as_bytes())
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Selector<'a> {
    /// The selector type: `none` or `label`.
    pub kind: Option<Text<'a>>,
    pub expression: Option<Text<'a>>,
}

form!(Selector {
    "type" => kind,
    "expression" => expression,
});

impl<'a> Selector<'a> {
    /// Parses the parameter's JSON. Returns `None` if it is `null`.
    pub fn parse(text: &'a str) -> Result<Option<Self>, ParseError> {
        form::parse(text.as_bytes())
    }
}

/// The `healthChecker` parameter of a service's cluster; only the fields that nacre uses.
#[derive(Debug, Clone, PartialEq)]
pub struct HealthChecker<'a> {
    /// The checker type: `TCP`, `HTTP`, `MYSQL` or `NONE`.
    pub kind: Option<Text<'a>>,
    pub path: Option<Text<'a>>,
    /// HTTP request headers in the format `k:v|k:v`.
    pub headers: Option<Text<'a>>,
    pub expected_response_code: i64,
    /// `user`, `password` and `command` apply only to `MYSQL` checks.
    pub user: Option<Text<'a>>,
    pub password: Option<Text<'a>>,
    pub command: Option<Text<'a>>,
}

form!(HealthChecker {
    "type" => kind,
    "path" => path,
    "headers" => headers,
    "expectedResponseCode" => expected_response_code,
    "user" => user,
    "pwd" => password,
    "cmd" => command,
});

impl Default for HealthChecker<'_> {
    fn default() -> Self {
        Self {
            kind: None,
            path: None,
            headers: None,
            expected_response_code: 200,
            user: None,
            password: None,
            command: None,
        }
    }
}

impl<'a> HealthChecker<'a> {
    /// Parses the parameter's JSON. Returns `None` if it is `null`.
    pub fn parse(text: &'a str) -> Result<Option<Self>, ParseError> {
        form::parse(text.as_bytes())
    }
}

/// The `instances` parameter of a batch update: a JSON list; `None` for null.
pub fn parse_instances(text: &str) -> Result<Option<Vec<Instance<'_>>>, ParseError> {
    let mut scan = Scanner::new(text.as_bytes())?;
    if scan.is_at_end() {
        return Err(scan.error("the list is empty"));
    }
    Value::read(&mut scan)
}

/// Parses the `metadata` parameter: a JSON object of strings, or `k=v,k2=v2`. `None` if invalid.
pub fn parse_metadata(text: &str) -> Option<Pairs<'_>> {
    if text.trim().is_empty() {
        return Some(Pairs::default());
    }
    parse_json_object(text).or_else(|| {
        let pairs = text.split(',').map(|item| {
            let (key, value) = item.split_once('=')?;
            let (key, value) = (key.trim(), value.trim());
            let is_valid = !key.is_empty() && !value.is_empty() && !value.contains('=');
            is_valid.then(|| (key.into(), value.into()))
        });
        pairs.collect::<Option<Vec<_>>>().map(Pairs)
    })
}

/// Parses a JSON object with string values and no trailing input. `None` for anything else.
pub fn parse_json_object(text: &str) -> Option<Pairs<'_>> {
    let mut scan = Scanner::new(text.as_bytes()).ok()?;
    if scan.is_at_end() || scan.peek().ok()? != b'{' {
        return None;
    }
    let pairs = Pairs::read(&mut scan).ok()?;
    scan.is_at_end().then_some(pairs)
}

/// The acknowledgement of a UDP push by a 1.x client.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DatagramAck<'a> {
    /// The message type, which is `push-ack` for an acknowledgement.
    pub kind: Option<Text<'a>>,
    /// The number of the acknowledged push; clients send it as a number or as text.
    pub last_ref_time: Option<Text<'a>>,
}

form!(DatagramAck {
    "type" => kind,
    "lastRefTime" => last_ref_time,
});

impl<'a> DatagramAck<'a> {
    /// The number of the acknowledged push; `None` for any other message.
    pub fn push_number(&self) -> Option<u64> {
        let is_ack = self.kind.as_deref() == Some("push-ack");
        self.last_ref_time.as_ref().filter(|_| is_ack)?.parse().ok()
    }

    /// Parses a datagram. Returns `None` if it is the JSON value `null`.
    pub fn parse(body: &'a [u8]) -> Result<Option<Self>, ParseError> {
        form::parse(body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed_pairs(text: &str) -> Option<Vec<(String, String)>> {
        let own = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
        parse_metadata(text).map(|pairs| pairs.iter().map(own).collect())
    }

    #[test]
    fn metadata_parses_from_json_or_key_value_list() {
        type ExpectedPairs = Option<&'static [(&'static str, &'static str)]>;
        let table: &[(&str, ExpectedPairs)] = &[
            ("", Some(&[])),
            ("  ", Some(&[])),
            ("{}", Some(&[])),
            (r#"{"a": "b"}"#, Some(&[("a", "b")])),
            (r#"{"a":1,"b":null,"c":true}"#, Some(&[("a", "1"), ("c", "true")])),
            ("a=b", Some(&[("a", "b")])),
            ("a=b,c=d", Some(&[("a", "b"), ("c", "d")])),
            ("a", None),
            ("a=", None),
            ("a=b=c", None),
            ("a=b,", None),
            ("[1]", None),
            (r#"{"a":{}}"#, None),
            (r#"{"a":"b"} x"#, None),
            ("{", None),
        ];
        for (text, expected) in table {
            let expected = expected.map(|pairs| {
                pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect()
            });
            assert_eq!(parsed_pairs(text), expected, "{text}");
        }
    }

    /// The inputs were recorded from Java 1.4.8, the Python SDKs and use-nacos.
    #[test]
    fn parses_heartbeats_of_real_clients() {
        let java = r#"{"port":8080,"ip":"192.0.2.11","weight":1.0,"serviceName":"G@@s",
            "metadata":{"version":"1"},"scheduled":false,"period":5000,"stopped":false}"#;
        let beat = HeartbeatParam::parse(java).unwrap().unwrap();
        assert_eq!((beat.ip.as_deref(), beat.port), (Some("192.0.2.11"), 8080));
        assert_eq!((beat.cluster, beat.metadata.get("version")), (None, Some("1")));
        let python = r#"{"serviceName": "s", "ip": "6.6.6.6", "port": 80, "weight": 1.0,
            "cluster": "c1", "ephemeral": null}"#;
        let beat = HeartbeatParam::parse(python).unwrap().unwrap();
        assert_eq!(beat.cluster.as_deref(), Some("c1"));
        for wrong in ["", "x", "[]", "{", r#"{"port":{}}"#] {
            assert!(HeartbeatParam::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn ack_number_parses_from_number_or_string() {
        for text in [
            r#"{"type": "push-ack", "lastRefTime":"8895867734685", "data":""}"#,
            r#"{"type":"push-ack","lastRefTime":8895867734685,"data":""}"#,
        ] {
            let ack = DatagramAck::parse(text.as_bytes()).unwrap().unwrap();
            assert_eq!(ack.push_number(), Some(8_895_867_734_685));
        }
        for other in [r#"{"type":"unknown-ack","lastRefTime":1}"#, r#"{"type":"push-ack"}"#, "{}"] {
            assert_eq!(DatagramAck::parse(other.as_bytes()).unwrap().unwrap().push_number(), None);
        }
        assert!(DatagramAck::parse(b"\xff\xfe").is_err());
    }
}
