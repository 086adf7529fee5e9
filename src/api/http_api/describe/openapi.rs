//! Generates the OpenAPI 3.1 document from the route table.

use super::describe_route;
use crate::http_api::operation::{Handler, ReplyFormat};
use crate::http_api::permissions::is_public;
use crate::http_api::route::{Action, CompatibilityLabel, Route, Scope, Version, WILDCARD};
use nacre_messages::requests::Description;
use nacre_messages::requests::form::{ParamLocation, ParamType, Parameter};
use nacre_transport::http1::Method;
use serde_json::{Map, Value, json};

pub fn openapi_document(rows: &[Route], context_path: &str) -> Value {
    let mut paths = Map::new();
    for row in rows {
        // In OpenAPI, a path parameter cannot contain slashes.
        let path = paths.entry(row.path.replace(WILDCARD, "{")).or_insert_with(|| json!({}));
        if row.ignores_context_path() {
            path["servers"] = json!([{ "url": "/" }]);
        }
        let input = describe_route(row);
        for (name, _) in &input.routes {
            let method = name.parse().expect("the name of a method");
            path[name.to_ascii_lowercase()] = operation_json(row, &input, &method);
        }
    }
    let url = if context_path.is_empty() { "/" } else { context_path };
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "nacre",
            "summary": "The HTTP API of Nacos, as nacre serves it",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": "Apache License 2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": url }],
        "tags": tags_json(rows),
        "paths": paths,
        "components": { "securitySchemes": security_schemes(), "schemas": component_schemas() },
    })
}

fn tag_for_path(path: &str) -> String {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let is_versioned = |part: &&&str| part.starts_with('v') && part.len() == 2;
    let depth = match parts.first().filter(is_versioned) {
        Some(&"v3") if parts.get(1).is_some_and(|part| *part != "auth") => 3,
        Some(_) => 2,
        None => 1,
    };
    parts[..depth.min(parts.len())].join("/")
}

fn tags_json(rows: &[Route]) -> Value {
    let mut names: Vec<String> = rows.iter().map(|row| tag_for_path(row.path)).collect();
    names.sort();
    names.dedup();
    names.into_iter().map(|name| json!({ "name": name })).collect()
}

fn operation_json(row: &Route, input: &Description, method: &Method) -> Value {
    let parameters: Vec<Value> = input
        .parameters
        .iter()
        .filter(|parameter| !is_in_body(parameter, method))
        .map(parameter_json)
        .collect();
    let mut operation = json!({
        "operationId": operation_id(row.path, method),
        "tags": [tag_for_path(row.path)],
        "parameters": parameters,
        "responses": responses_json(row, input),
        "security": if is_public(row, method) {
            json!([])
        } else {
            json!([{ "accessToken": [] }, { "bearer": [] }])
        },
    });
    if let Some(body) = request_body_json(input, method) {
        operation["requestBody"] = body;
    }
    if let Some((action, scope)) = row.access {
        operation["x-action"] = if action == Action::Read { "read" } else { "write" }.into();
        operation["x-scope"] = scope_name(scope).into();
    }
    if let Some(switch) = compatibility_switch(row.label) {
        operation["x-compatibility"] = switch.into();
    }
    operation
}

fn operation_id(path: &str, method: &Method) -> String {
    let mut id = method.as_str().to_ascii_lowercase();
    for part in path.split(['/', '.', '_', '-', '{', '}', '*']).filter(|part| !part.is_empty()) {
        let (first, rest) = part.split_at(1);
        id.push_str(&first.to_ascii_uppercase());
        id.push_str(rest);
    }
    id
}

pub fn scope_name(scope: Scope) -> &'static str {
    match scope {
        Scope::Open => "open",
        Scope::Admin => "admin",
        Scope::Console => "console",
        Scope::Inner => "inner",
    }
}

pub fn compatibility_switch(label: CompatibilityLabel) -> Option<&'static str> {
    match label {
        CompatibilityLabel::Open => Some("client"),
        CompatibilityLabel::Admin => Some("admin"),
        CompatibilityLabel::Console => Some("console"),
        CompatibilityLabel::Inner => Some("inner"),
        CompatibilityLabel::None => None,
    }
}

/// Form fields are only sent in the body of POST and PUT; other methods have them in the query.
fn is_in_body(parameter: &Parameter, method: &Method) -> bool {
    parameter.location == ParamLocation::Form && [Method::POST, Method::PUT].contains(method)
}

fn type_schema(kind: ParamType) -> Value {
    match kind {
        ParamType::Text => json!({ "type": "string" }),
        ParamType::Integer => json!({ "type": "integer", "format": "int32" }),
        ParamType::Long => json!({ "type": "integer", "format": "int64" }),
        ParamType::Number => json!({ "type": "number", "format": "double" }),
        ParamType::Flag => json!({ "type": "boolean" }),
        ParamType::File => json!({ "type": "string", "format": "binary" }),
    }
}

fn parameter_json(parameter_json: &Parameter) -> Value {
    let location = match parameter_json.location {
        ParamLocation::Query | ParamLocation::Form => "query",
        ParamLocation::Path => "path",
        ParamLocation::Header => "header",
    };
    json!({
        "name": parameter_json.name,
        "in": location,
        "required": parameter_json.required,
        "schema": type_schema(parameter_json.kind),
    })
}

fn component(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn success_json(row: &Route, input: &Description) -> Value {
    let Some(schema) = &input.response else {
        return content_json(row.operation.formats[row.version() as usize]);
    };
    let data = json!({ "type": "object", "properties": { "data": schema } });
    json!({ "application/json": { "schema": { "allOf": [component("Result"), data] } } })
}

fn request_body_json(input: &Description, method: &Method) -> Option<Value> {
    if let Some(schema) = &input.body {
        return Some(json!({ "content": { "application/json": { "schema": schema } } }));
    }
    let fields: Vec<&Parameter> =
        input.parameters.iter().filter(|parameter| is_in_body(parameter, method)).collect();
    if fields.is_empty() {
        return None;
    }
    let properties: Map<String, Value> =
        fields.iter().map(|field| (field.name.to_owned(), type_schema(field.kind))).collect();
    let required: Vec<&str> =
        fields.iter().filter(|field| field.required).map(|field| field.name).collect();
    let has_file = fields.iter().any(|field| field.kind == ParamType::File);
    let kind = if has_file { "multipart/form-data" } else { "application/x-www-form-urlencoded" };
    let schema = json!({ "type": "object", "properties": properties, "required": required });
    Some(json!({ "required": true, "content": { kind: { "schema": schema } } }))
}

fn responses_json(row: &Route, input: &Description) -> Value {
    let result = content_json(ReplyFormat::Envelope);
    match (row.operation.handler, row.label) {
        (_, CompatibilityLabel::Inner) => {
            return json!({ "410": { "description": "For nodes of older versions only", "content": {
                "application/json": { "schema": { "$ref": "#/components/schemas/Error" } } } } });
        }
        (Handler::Unsupported(reason), _) => {
            return json!({ "501": { "description": reason, "content": result } });
        }
        _ => {}
    }
    let rejected = match row.version() {
        Version::V1 => content_json(ReplyFormat::Text),
        Version::V2 | Version::V3 => result,
    };
    let error = json!({
        "application/json": { "schema": { "$ref": "#/components/schemas/Error" } },
    });
    json!({
        "200": { "description": "Done", "content": success_json(row, input) },
        "400": { "description": "A parameter is missing or invalid", "content": rejected },
        "403": { "description": "Permission denied", "content": error },
        "default": { "description": "Refused", "content": rejected },
    })
}

fn content_json(format: ReplyFormat) -> Value {
    let schema_ref = |name: &str| {
        let schema = json!({ "$ref": format!("#/components/schemas/{name}") });
        json!({ "application/json": { "schema": schema } })
    };
    match format {
        ReplyFormat::Text => json!({ "text/plain": { "schema": { "type": "string" } } }),
        ReplyFormat::Zip => json!({ "application/octet-stream": {
            "schema": { "type": "string", "format": "binary" } } }),
        ReplyFormat::Json => schema_ref("Any"),
        ReplyFormat::Envelope => schema_ref("Result"),
        ReplyFormat::RestResult => schema_ref("RestResult"),
    }
}

fn security_schemes() -> Value {
    json!({
        "accessToken": {
            "type": "apiKey", "in": "header", "name": "accessToken",
            "description": "The token that a login returns; a parameter of this name also works.",
        },
        "bearer": { "type": "http", "scheme": "bearer" },
    })
}

fn component_schemas() -> Value {
    let envelope = |code: &str| {
        json!({
            "type": "object",
            "required": ["code"],
            "properties": {
                "code": { "type": "integer", "format": "int32", "description": code },
                "message": { "type": ["string", "null"] },
                "data": {},
            },
        })
    };
    let mut schemas: Map<String, Value> =
        serde_json::from_str(nacre_messages::SCHEMAS).expect("a test generates the file");
    let common = json!({
        "Any": { "description": "JSON in a format of its own" },
        "Result": envelope("0 for success"),
        "RestResult": envelope("200 for success"),
        "Error": {
            "type": "object",
            "required": ["status"],
            "properties": {
                "status": { "type": "integer", "format": "int32" },
                "error": { "type": "string" },
                "message": { "type": "string" },
                "path": { "type": "string" },
            },
        },
    });
    schemas.extend(common.as_object().cloned().unwrap_or_default());
    schemas.into()
}
