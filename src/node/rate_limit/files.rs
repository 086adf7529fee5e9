//! The rule files (`wire/plugins.md` 7.2): `tps/<point>` and `connection/limitRule`. They are
//! reloaded at run time, and written when a rule is changed through the HTTP API.

use super::{Point, RateLimitRule, RateLimits};
use nacre_proto::charset;
use nacre_runtime::executor::now;
use nacre_runtime::file::write_atomic;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io::{self, Read};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

/// Maximum size of a rule file. A typical rule has about a hundred bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024;

#[derive(Debug)]
pub struct RuleFiles {
    directory: PathBuf,
    limits: Arc<RateLimits>,
    loaded: HashMap<PathBuf, Result<String, String>>,
    errors: BTreeMap<PathBuf, String>,
    reloaded_at: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleTarget {
    Point(Point),
    Connections,
}

impl RuleTarget {
    fn path(self, directory: &Path) -> PathBuf {
        match self {
            RuleTarget::Point(point) => directory.join("tps").join(point.name()),
            RuleTarget::Connections => directory.join("connection").join("limitRule"),
        }
    }
}

/// A control point's rule file. Unknown fields, such as Nacos 2.0's per-key rules, are ignored.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PointRuleFile {
    point_rule: Option<PointRule>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PointRule {
    #[serde(default = "no_limit", deserialize_with = "deserialize_integer")]
    max_count: i64,
    period: Option<Value>,
    monitor_type: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConnectionRuleFile {
    #[serde(default = "no_limit", deserialize_with = "deserialize_integer")]
    count_limit: i64,
    monitor_ip_list: Option<Vec<String>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct ConnectionRule {
    max: i64,
    monitored: Vec<IpAddr>,
    /// Entries of `monitorIpList` that are not IP addresses.
    invalid: Vec<String>,
}

impl ConnectionRule {
    fn apply(self, limits: &RateLimits) {
        limits.set_connection_limit(self.max);
        limits.monitored.set_addresses(self.monitored);
    }
}

#[derive(Debug, thiserror::Error)]
pub enum RuleError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("invalid period '{0}': expected SECONDS, MINUTES or HOURS")]
    Period(String),
    #[error("invalid monitorType '{0}': expected monitor or intercept")]
    MonitorType(String),
    #[error("monitorIpList: '{0}' is not an IP address")]
    Address(String),
    #[error("failed to write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
}

/// Validates, saves and applies a rule; empty text removes it. On error the old rule stays active.
pub fn apply_rule(
    directory: &Path,
    limits: &RateLimits,
    target: RuleTarget,
    text: &str,
) -> Result<(), RuleError> {
    let path = target.path(directory);
    let save = || {
        if read_rule_file(&path).is_ok_and(|saved| saved == text) {
            return Ok(());
        }
        if text.is_empty() {
            return match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => Ok(()),
            };
        }
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        write_atomic(&path, text.as_bytes())
    };
    let save = || save().map_err(|source| RuleError::Write { path: path.clone(), source });
    match target {
        RuleTarget::Point(point) => {
            let rule = parse_point_rule(text)?;
            save()?;
            limits.set_rule(point, rule);
        }
        RuleTarget::Connections => {
            let rule = parse_connection_rule(text)?;
            if let Some(unknown) = rule.invalid.first() {
                return Err(RuleError::Address(unknown.clone()));
            }
            save()?;
            rule.apply(limits);
        }
    }
    Ok(())
}

fn no_limit() -> i64 {
    -1
}

/// Reads an integer as Jackson does: also from a string, and from a float, which is truncated.
/// `null` and `""` are errors; Jackson reads them as 0, which would reject all traffic.
fn deserialize_integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    let value = Value::deserialize(deserializer)?;
    let number = match &value {
        Value::Number(number) => number.as_i64().or(number.as_f64().map(|float| float as i64)),
        Value::String(text) => text.trim().parse().ok(),
        _ => None,
    };
    number.ok_or_else(|| D::Error::custom(format!("invalid limit {value}: expected an integer")))
}

/// Parses a rule. As with Jackson, the last of several members with the same name applies.
fn parse_rule_json<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_value(serde_json::from_str(text.trim_start_matches('\u{FEFF}'))?)
}

impl RuleFiles {
    pub fn new(directory: &Path, limits: Arc<RateLimits>) -> Self {
        let directory = directory.to_owned();
        Self {
            directory,
            limits,
            loaded: HashMap::new(),
            errors: BTreeMap::new(),
            reloaded_at: now(),
        }
    }

    /// Reloads the files and applies those that changed. An invalid rule is reported once, and the
    /// previous one stays active. A missing or blank file removes its rule.
    pub fn reload(&mut self) {
        let now = now();
        self.limits.measure_request_rates(now.duration_since(self.reloaded_at));
        self.reloaded_at = now;
        for point in Point::ALL {
            let path = RuleTarget::Point(*point).path(&self.directory);
            let limits = Arc::clone(&self.limits);
            self.reload_file(path, parse_point_rule, |rule| limits.set_rule(*point, rule));
        }
        let limits = Arc::clone(&self.limits);
        let path = RuleTarget::Connections.path(&self.directory);
        self.reload_file(path.clone(), parse_connection_rule, |rule| {
            if let Some(unknown) = rule.invalid.first() {
                let shown = path.display();
                tracing::warn!(
                    target: "nacre::plugins::limits::files",
                    file = %shown,
                    entry = %unknown,
                    "ignoring a monitorIpList entry that is not an IP address"
                );
            }
            rule.apply(&limits);
        });
    }

    /// Describes a file whose current content is not in use, if there is one.
    pub fn load_error(&self) -> Option<String> {
        let (path, cause) = self.errors.first_key_value()?;
        Some(format!("failed to load {}: {cause}", path.display()))
    }

    fn reload_file<T>(
        &mut self,
        path: PathBuf,
        parse: impl Fn(&str) -> Result<T, RuleError>,
        apply: impl Fn(T),
    ) {
        let text = read_rule_file(&path).map_err(|error| error.to_string());
        let before = self.loaded.get(&path);
        // Initially there is no rule, so a missing file is not a change.
        if before == Some(&text) || (before.is_none() && text.as_deref() == Ok("")) {
            return;
        }
        let shown = path.display();
        let parse = |text| parse(text).map_err(|error| error.to_string());
        match text.as_deref().map_err(String::clone).and_then(parse) {
            Ok(rule) => {
                apply(rule);
                self.errors.remove(&path);
                tracing::info!(target: "nacre::start", file = %shown, "loaded a rate limit rule");
            }
            Err(cause) => {
                tracing::warn!(
                    target: "nacre::plugins::limits::files",
                    file = %shown,
                    error = %cause,
                    "failed to load the rule; keeping the previous one"
                );
                self.errors.insert(path.clone(), cause);
            }
        }
        self.loaded.insert(path, text);
    }
}

/// Returns the file's trimmed text, or an empty string if the file does not exist.
fn read_rule_file(path: &Path) -> io::Result<String> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(String::new()),
        Err(error) => return Err(error),
    };
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("the file exceeds {FILE_BYTES_MAX} bytes")));
    }
    Ok(charset::decode(&bytes).map_err(io::Error::other)?.trim().to_owned())
}

fn parse_point_rule(text: &str) -> Result<Option<RateLimitRule>, RuleError> {
    if text.is_empty() {
        return Ok(None);
    }
    let file: PointRuleFile = parse_rule_json(text)?;
    let Some(rule) = file.point_rule else { return Ok(None) };
    let period = match rule.period {
        Some(Value::String(name)) => name,
        Some(other) => other.to_string(),
        None => "SECONDS".to_owned(),
    };
    // Jackson also accepts the ordinals of Java's `TimeUnit`.
    let period_ms = match &*period.trim().to_ascii_uppercase() {
        "SECONDS" | "3" => 1_000,
        "MINUTES" | "4" => 60_000,
        "HOURS" | "5" => 3_600_000,
        _ => return Err(RuleError::Period(period)),
    };
    let intercepts = match rule.monitor_type.as_deref().unwrap_or_default() {
        word if word.eq_ignore_ascii_case("intercept") => true,
        word if word.is_empty() || word.eq_ignore_ascii_case("monitor") => false,
        word => return Err(RuleError::MonitorType(word.to_owned())),
    };
    let max = u32::try_from(rule.max_count.min(i64::from(u32::MAX)));
    Ok(max.ok().map(|max| RateLimitRule { max, period_ms, intercepts }))
}

fn parse_connection_rule(text: &str) -> Result<ConnectionRule, RuleError> {
    if text.is_empty() {
        return Ok(ConnectionRule { max: no_limit(), monitored: Vec::new(), invalid: Vec::new() });
    }
    let file: ConnectionRuleFile = parse_rule_json(text)?;
    let (mut watched, mut invalid_entries) = (Vec::new(), Vec::new());
    for text in file.monitor_ip_list.unwrap_or_default() {
        match text.trim().parse::<IpAddr>() {
            Ok(address) => watched.push(address.to_canonical()),
            Err(_) => invalid_entries.push(text),
        }
    }
    Ok(ConnectionRule { max: file.count_limit, monitored: watched, invalid: invalid_entries })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_nacos_rule_files() {
        let text = r#"{"pointName":"ConfigPublish","pointRule":{"ruleName":"x","maxCount":100,
            "period":"SECONDS","monitorType":"intercept","model":"FUZZY"},"monitorKeyRule":{}}"#;
        let rule = RateLimitRule { max: 100, period_ms: 1_000, intercepts: true };
        assert_eq!(parse_point_rule(text).unwrap(), Some(rule));
        let text = r#"{"pointRule":{"maxCount":5,"period":"minutes"}}"#;
        let rule = RateLimitRule { max: 5, period_ms: 60_000, intercepts: false };
        assert_eq!(parse_point_rule(text).unwrap(), Some(rule));
        for none in ["", "{}", r#"{"pointRule":{"maxCount":-1,"monitorType":"intercept"}}"#] {
            assert_eq!(parse_point_rule(none).unwrap(), None, "{none}");
        }
        for bad in ["{", r#"{"pointRule":{"period":"DAYS"}}"#, r#"{"pointRule":{"monitorType":1}}"#]
        {
            assert!(parse_point_rule(bad).is_err(), "{bad}");
        }
        let rule = |max, watched: &[&str], unknown: &[&str]| ConnectionRule {
            max,
            monitored: watched.iter().map(|text| text.parse().unwrap()).collect(),
            invalid: unknown.iter().map(|text| (*text).to_owned()).collect(),
        };
        for (text, expected) in [
            ("", rule(-1, &[], &[])),
            ("{}", rule(-1, &[], &[])),
            (r#"{"countLimit":7,"monitorIpList":null}"#, rule(7, &[], &[])),
            (
                r#"{"countLimit":7,"monitorIpList":["1.2.3.4","::ffff:1.2.3.5","me"]}"#,
                rule(7, &["1.2.3.4", "1.2.3.5"], &["me"]),
            ),
        ] {
            assert_eq!(parse_connection_rule(text).unwrap(), expected, "{text}");
        }
        assert!(parse_connection_rule(r#"{"monitorIpList":"1.2.3.4"}"#).is_err());
    }

    #[test]
    fn rule_file_numbers_are_coerced_as_by_jackson() {
        let rule = |max: &str| {
            parse_point_rule(&format!(r#"{{"pointRule":{{"maxCount":{max},"period":4}}}}"#))
        };
        for max in ["20", "20.0", "20.9", "2e1", r#""20""#, r#"" +20 ""#, r#"1,"maxCount":20"#] {
            let expected = RateLimitRule { max: 20, period_ms: 60_000, intercepts: false };
            assert_eq!(rule(max).unwrap(), Some(expected), "{max}");
            let connections = format!("\u{FEFF}{{\"countLimit\":{max}}}");
            let connections = connections.replace("maxCount", "countLimit");
            assert_eq!(parse_connection_rule(&connections).unwrap().max, 20, "{max}");
        }
        for max in ["null", r#""""#, r#""many""#, "true"] {
            assert!(rule(max).unwrap_err().to_string().contains("expected an integer"), "{max}");
        }
    }

    #[test]
    fn rate_limit_rules_are_saved_to_files_and_applied() {
        let dir = std::env::temp_dir().join(format!("nacre-rules-{}", std::process::id()));
        let limits = Arc::new(RateLimits::default());
        let publish = RuleTarget::Point(Point::ConfigPublish);
        let text = r#"{"pointRule":{"maxCount":5,"monitorType":"intercept"}}"#;
        apply_rule(&dir, &limits, publish, text).unwrap();
        let rule = RateLimitRule { max: 5, period_ms: 1_000, intercepts: true };
        assert_eq!(limits.rule_statuses()[0].rule, rule);
        // A rejected rule changes nothing.
        apply_rule(&dir, &limits, publish, "{").unwrap_err();
        let result =
            apply_rule(&dir, &limits, RuleTarget::Connections, r#"{"monitorIpList":["me"]}"#);
        assert!(result.unwrap_err().to_string().contains("'me' is not an IP address"));
        apply_rule(&dir, &limits, RuleTarget::Connections, r#"{"countLimit":9}"#).unwrap();
        let next = Arc::new(RateLimits::default());
        RuleFiles::new(&dir, Arc::clone(&next)).reload();
        assert_eq!((next.rule_statuses()[0].rule, next.connection_limit_status()), (rule, (9, 0)));
        for target in [publish, RuleTarget::Connections, publish] {
            apply_rule(&dir, &limits, target, "").unwrap();
        }
        assert_eq!(
            (limits.rule_statuses(), limits.connection_limit_status()),
            (Vec::new(), (-1, 0))
        );
        fs::remove_dir_all(dir).unwrap();
    }
}
