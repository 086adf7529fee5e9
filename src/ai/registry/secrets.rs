//! Removes secret values from a `server.json`.

use serde_json::Value;

/// Authentication schemes that may precede a placeholder in a header value.
const SCHEMES: [&str; 7] = ["bearer", "basic", "token", "key", "apikey", "api-key", "bot"];

/// Removes the values of inputs that are marked as secret. Templates without literal text are kept.
pub fn remove_secrets(server: &mut Value) {
    remove_recursively(server, false);
}

/// Removes secrets recursively. The variables of a secret input are secret too.
fn remove_recursively(value: &mut Value, is_secret: bool) {
    let is_secret = is_secret || value["isSecret"] == true || value["isSecret"] == "true";
    let is_secret = is_secret || value["is_secret"] == true;
    let keeps_value =
        value["value"].as_str().is_some_and(|it| has_only_placeholders(it, &value["variables"]));
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| remove_recursively(item, false)),
        Value::Object(members) => {
            members.retain(|name, _| match name.as_str() {
                "value" => !is_secret || keeps_value,
                name => !is_secret || !(name == "choices" || name.starts_with("default")),
            });
            for (name, member) in members {
                match (name.as_str(), member) {
                    ("variables", Value::Object(variables)) => {
                        variables.values_mut().for_each(|it| remove_recursively(it, is_secret));
                    }
                    (_, member) => remove_recursively(member, false),
                }
            }
        }
        _ => {}
    }
}

/// Whether a value consists only of placeholders and separators, optionally preceded by an
/// authentication scheme or `NAME=`. Any other text may be a secret.
fn has_only_placeholders(value: &str, variables: &Value) -> bool {
    let is_word = |text: &str, is_letter: fn(&u8) -> bool| {
        !text.is_empty() && text.bytes().all(|byte| is_letter(&byte) || byte == b'_')
    };
    let is_upper = |text: &str| is_word(text, u8::is_ascii_uppercase);
    // Public MCP servers often use a placeholder without declaring it as a variable.
    let is_placeholder = |name: &str| {
        variables.get(name).is_some() || is_upper(name) || is_word(name, u8::is_ascii_lowercase)
    };
    let Some((start, rest)) = value.split_once('{') else { return false };
    let has_plain_start = start.is_empty()
        || SCHEMES.iter().any(|scheme| start.trim_end().eq_ignore_ascii_case(scheme))
        || start.strip_suffix('=').is_some_and(is_upper);
    let is_plain = |part: &str| {
        part.split_once('}').is_some_and(|(name, after)| {
            is_placeholder(name)
                && after.len() <= 3
                && after.bytes().all(|it| b" :/@".contains(&it))
        })
    };
    has_plain_start && rest.split('{').all(is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_placeholder_values_count_as_templates() {
        let variables = json!({"user-1": {}});
        for value in ["{user-1}", "Bearer {api_key}", "GITHUB_TOKEN={token}", "{user-1}:{PASS}"] {
            assert!(has_only_placeholders(value, &variables), "{value}");
        }
        for value in ["x", "Bearer x", "x{user-1}", "{user-1}:x", "{0f8f-ad}", "{\"a\":1}", "{a"] {
            assert!(!has_only_placeholders(value, &variables), "{value}");
        }
    }
}
