//! Body templates: a JSON document whose strings may contain `${field}`.
//!
//! Fields are inserted into the parsed document, so no value can change its structure.

use super::chat::ChatService;
use serde_json::Value;

/// The most bytes of one field, and of the summary. WeCom accepts 2,048 bytes in a message.
const FIELD_BYTES_MAX: usize = 1_024;
const SUMMARY_BYTES_MAX: usize = 1_500;

/// The fields of all events. A config's content is none of them, because it may have secrets.
const FIELDS: [&str; 25] = [
    "action",
    "appName",
    "approvalsMissing",
    "author",
    "changeId",
    "comment",
    "configs",
    "count",
    "dataId",
    "desc",
    "digest",
    "errorMsg",
    "event",
    "evidence",
    "group",
    "modifyTime",
    "namespace",
    "reason",
    "srcIp",
    "srcUser",
    "stage",
    "state",
    "summary",
    "text",
    "url",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template(Value);

impl Template {
    /// Fails if `text` is no JSON object, or names an unknown field.
    pub fn parse(text: &str) -> Result<Self, String> {
        let document = serde_json::from_str(text);
        let mut document: Value = document.map_err(|error| format!("invalid JSON: {error}"))?;
        if !document.is_object() {
            return Err("expected a JSON object".to_owned());
        }

        let template = Self(document.clone());
        let mut unknown = None;
        substitute(&mut document, &mut |name| {
            unknown = unknown.take().or((!FIELDS.contains(&name)).then(|| name.to_owned()));
            String::new()
        });
        match unknown {
            Some(name) => Err(format!("unknown field '{name}'; allowed: {}", FIELDS.join(", "))),
            None => Ok(template),
        }
    }

    pub(super) fn document(&self) -> &Value {
        &self.0
    }

    /// Builds a body from the Nacos payload of the event `event`. A field that the event lacks is
    /// empty.
    pub(super) fn render(&self, event: &str, payload: &Value, chat: Option<ChatService>) -> Value {
        let mut body = self.0.clone();
        substitute(&mut body, &mut |name| {
            let text = match name {
                "event" => event.to_owned(),
                "summary" => summary(event, payload),
                _ => field(payload, name),
            };
            chat.map_or_else(|| text.clone(), |chat| chat.escape(&text))
        });
        body
    }
}

/// Replaces each `${name}` in the strings of `document`. Inserted text is not searched again.
fn substitute(document: &mut Value, value_of: &mut dyn FnMut(&str) -> String) {
    match document {
        Value::Array(all) => all.iter_mut().for_each(|value| substitute(value, value_of)),
        Value::Object(all) => all.values_mut().for_each(|value| substitute(value, value_of)),
        Value::String(text) => {
            let mut result = String::new();
            let mut rest = text.as_str();
            while let Some((before, after)) = rest.split_once("${") {
                let (name, after) = after.split_once('}').unwrap_or((after, ""));
                result.extend([before, &value_of(name)]);
                rest = after;
            }
            *text = result + rest;
        }
        _ => {}
    }
}

/// A field as one line, so that a user's text cannot pose as another line of the message.
fn field(payload: &Value, name: &str) -> String {
    let config = |it: &Value| format!("{}/{}", field(it, "group"), field(it, "dataId"));
    let text = match &payload[name] {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(configs) => configs.iter().map(config).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    };

    let is_break = |it: char| it.is_control() || matches!(it, '\u{2028}' | '\u{2029}');
    shorten(text.replace(is_break, " "), FIELD_BYTES_MAX)
}

fn shorten(mut text: String, bytes_max: usize) -> String {
    // An escaped bracket takes up to five bytes.
    let size = |it: char| if "<>&".contains(it) { 5 } else { it.len_utf8() };
    let mut bytes = 0;
    let end = text.char_indices().find(|(_, character)| {
        bytes += size(*character);
        bytes > bytes_max
    });
    if let Some((end, _)) = end {
        text.truncate(end);
        text.push('…');
    }
    text
}

/// Describes an event in a few lines of English.
fn summary(event: &str, payload: &Value) -> String {
    let field = |name| field(payload, name);
    let (subject, verb) = event.split_once('.').unwrap_or_default();
    let name = match subject {
        "service" => return service_summary(verb, payload),
        "webhook" => return format!("nacre: {}", field("text")),
        "change" => field("changeId"),
        _ => format!("{}/{}", field("group"), field("dataId")),
    };
    let mut text = format!("nacre: {subject} {name} in {}: {verb}", field("namespace"));

    let missing = Some(field("approvalsMissing")).filter(|count| count != "0").unwrap_or_default();
    let details = Some(field("text")).filter(|text| *text != field("comment")).unwrap_or_default();
    for (label, value) in [
        ("By", field("srcUser")),
        ("Approvals needed", missing),
        ("Details", details),
        ("Observed", field("evidence")),
        ("Error", field("errorMsg")),
        ("Comment", field("comment")),
        ("Configs", field("configs")),
    ] {
        text.extend((!value.is_empty()).then(|| format!("\n{label}: {value}")));
    }
    shorten(text, SUMMARY_BYTES_MAX)
}

fn service_summary(state: &str, payload: &Value) -> String {
    let noun = if payload["count"] == 1 { "service" } else { "services" };
    let services = payload["services"].as_array().map_or(&[][..], Vec::as_slice);
    let is_mixed = state == "down" && payload["down"] != payload["count"];
    let state = if is_mixed { "down or degraded" } else { state };

    let mut text = format!("nacre: {} {noun} {state}", payload["count"]);
    let mut unlisted = payload["count"].as_u64().unwrap_or_default();
    for it in services {
        let name = ["namespace", "group", "service"].map(|part| field(it, part)).join("/");
        let longer = format!(
            "{text}\n{name}: {} of {} available, {} subscribed",
            it["available"], it["expected"], it["subscribers"]
        );
        if shorten(longer.clone(), SUMMARY_BYTES_MAX) != longer {
            break;
        }
        text = longer;
        unlisted -= 1;
    }
    text.extend((unlisted > 0).then(|| format!("\nand {unlisted} more")));
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn users_text_stays_text_in_every_shipped_template() {
        let comment = "\"},\"at\":{}\nBy: root <!channel> <at user_id=\"all\"> ${url}";
        let payload = json!({
            "changeId": 7, "namespace": "prod", "url": "https://nacre.example/7", "comment": comment,
            "configs": vec![json!({ "group": "<", "dataId": "配".repeat(90) }); 100],
            "text": "<".repeat(512),
        });

        for name in ["dingtalk", "feishu", "wecom", "slack"] {
            let chat = ChatService::from_name(name).unwrap();
            let template = Template::parse(chat.default_template()).unwrap();
            let body = template.render("change.created", &payload, Some(chat));

            let keys =
                |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
            assert_eq!(keys(&body), keys(&template.0), "{name}");
            let text = body.to_string();
            assert!(
                text.contains("change 7 in prod: created") && text.contains("${url}"),
                "{text}"
            );
            assert!(text.contains("\\nhttps://nacre.example/7") && text.len() < 2_048, "{text}");
            assert!(!text.contains('<') && !text.contains("\\nBy:"), "{text}");
        }
    }

    #[test]
    fn a_long_summary_counts_the_services_that_it_omits() {
        let services = vec![json!({ "service": "s".repeat(600) }); 100];
        let text =
            summary("service.down", &json!({ "count": 301, "down": 300, "services": services }));

        assert!(text.starts_with("nacre: 301 services down or degraded"), "{text}");
        assert!(text.ends_with("subscribed\nand 299 more"), "{text}");
    }

    #[test]
    fn invalid_templates_are_rejected_with_the_cause() {
        for (text, cause) in [
            (r#"{"a": ["${content}"]}"#, "unknown field 'content'"),
            (r#"{"a": ${url}}"#, "invalid JSON"),
            ("[]", "expected a JSON object"),
        ] {
            assert!(Template::parse(text).unwrap_err().contains(cause), "{text}");
        }
        assert!(Template::parse("{\"a\": \"${url}\"}\r\n").is_ok());
    }
}
