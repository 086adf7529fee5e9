//! `nacre settings`: the keys with their defaults.

use crate::cli::report::to_output;
use crate::settings::keys::{self, Key};
use serde_json::json;
use std::fmt::Write;

const SOURCES: &str = "
In the environment, write a key as it is or in upper case with underscores for dots and dashes:
nacos.server.main.port is NACOS_SERVER_MAIN_PORT. Values may contain ${NAME:default}.
Files are UTF-8, or UTF-16 with a byte order mark. Comments may be in any encoding.
Every ignored setting is logged at startup and listed by nacre check-config. A near miss of a key
for authentication, TLS, external authorization or encryption aborts startup.
";

/// Lists the keys that have an effect, and whose name or description contains `filter`.
pub fn format(filter: &str, as_json: bool) -> String {
    let filter = filter.to_lowercase();
    let contains = |field: &str| field.to_lowercase().contains(&filter);
    let matching = keys::documented().filter(|key| contains(key.name) || contains(key.help));
    let keys = Vec::from_iter(matching);

    let rows = Vec::from_iter(keys.iter().map(|key| {
        json!({
            "key": key.name,
            "default": key.default.to_string(),
            "type": key.value_type.describe(),
            "description": key.help,
        })
    }));
    to_output(as_json, &json!({ "settings": rows }), || format_text(&keys))
}

fn format_text(keys: &[&Key]) -> String {
    let mut text = String::from("Keys (file, then environment, then command line; later wins):\n");
    for key in keys {
        let separator = if key.default.is_empty() { "" } else { " = " };
        let _ = writeln!(text, "  {}{separator}{}", key.name, key.default);
        let _ = writeln!(text, "      {} ({})", key.help, key.value_type.describe());
    }
    text + SOURCES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_lists_every_key_or_those_that_match() {
        let all = format("", false);
        assert!(keys::documented().all(|key| all.contains(key.name)));

        let some = format("PROXY-protocol", false);
        assert!(some.contains("nacre.proxy-protocol.optional") && !some.contains("nacre.cores"));
    }
}
