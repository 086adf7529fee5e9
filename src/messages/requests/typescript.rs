//! Renders routes as a TypeScript interface, against which `tsc` checks the console's calls.

use super::Description;
use super::form::{ParamLocation, ParamType, Parameter};
use serde_json::Value;
use std::collections::BTreeMap;

/// The console's requests are relative to this path.
const PREFIX: &str = "/v3/";

/// Returns the interface `name`, with a property `"METHOD path"` for each route of the console.
/// Its types refer to the messages as `messages.Name`.
pub fn interface(name: &str, operations: &[Description]) -> String {
    let mut routes = BTreeMap::new();
    for operation in operations {
        for (method, path) in &operation.routes {
            let path = path.strip_prefix(PREFIX).filter(|path| is_for_console(path));
            routes.extend(path.map(|path| ((path, method), operation)));
        }
    }

    let properties = routes.iter().map(|((path, method), operation)| {
        format!("  \"{method} {path}\": {{\n{}  }};\n", properties(operation))
    });
    format!("export interface {name} {{\n{}}}\n", properties.collect::<String>())
}

fn is_for_console(path: &str) -> bool {
    (path.starts_with("console/") || path.starts_with("auth/")) && !path.contains('{')
}

fn properties(operation: &Description) -> String {
    let parameters = operation.parameters.iter().filter(|it| it.location != ParamLocation::Header);
    let parameters: String = parameters.map(parameter).collect();
    let mut text = match &*parameters {
        "" => "    parameters: object;\n".to_owned(),
        _ => format!("    parameters: {{\n{parameters}    }};\n"),
    };

    for (name, schema) in [("body", &operation.body), ("response", &operation.response)] {
        text.extend(schema.iter().map(|schema| format!("    {name}: {};\n", message(schema))));
    }
    text
}

fn parameter(&Parameter { name, kind, required, .. }: &Parameter) -> String {
    let kind = match kind {
        ParamType::Text => "string",
        // An input field holds a number as text.
        ParamType::Integer | ParamType::Long | ParamType::Number => "number | string",
        ParamType::Flag => "boolean",
        ParamType::File => "Blob",
    };
    match required {
        true => format!("      {name}: {kind};\n"),
        false => format!("      {name}?: {kind} | null;\n"),
    }
}

/// Converts the schemas that [`crate::Message::schema`] returns.
fn message(schema: &Value) -> String {
    if let Some(items) = schema.get("items") {
        return format!("{}[]", message(items));
    }
    if let Some(variants) = schema.get("anyOf") {
        return format!("{} | null", message(&variants[0]));
    }
    match schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        Some("Any") | None => "object".to_owned(),
        Some(name) => format!("messages.{name}"),
    }
}
