//! Boundary values for every parameter of every HTTP route.

use super::{BoundaryValues, IP, NAME, abbreviate, run_with_validation_on_and_off};
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::send_ok;
use nacre_testkit::server::Server;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

/// Longer parameters are sent as a form, because the length of a request target is limited.
const QUERY_BYTES_MAX: usize = 60_000;

#[derive(Debug, Clone)]
pub struct Parameter {
    pub name: String,
    /// Where the parameter is sent: `query`, `path`, `header` or `json`.
    pub location: String,
    pub is_number: bool,
    pub is_required: bool,
    pub value: String,
}

pub fn parameter(name: &str, location: &str, schema: &Value, is_required: bool) -> Parameter {
    let is_number = schema["type"] == "integer" || schema["type"] == "number";
    let value = match name {
        "ip" | "ips" => IP,
        "healthChecker" => r#"{"type":"NONE"}"#,
        "metadata" => "a=b",
        "instances" => r#"[{"ip":"127.0.0.1","port":1}]"#,
        "Listening-Configs" => "b\u{2}b\u{2}stale\u{1}",
        "Long-Pulling-Timeout-No-Hangup" => "true",
        "action" => "r",
        "nid" | "id" | "ids" => "1",
        _ if is_number => "1",
        _ if schema["type"] == "boolean" => "false",
        _ => NAME,
    };
    let is_required = is_required || name == "Long-Pulling-Timeout-No-Hangup";
    let (name, location, value) = (name.to_owned(), location.to_owned(), value.to_owned());
    Parameter { name, location, is_number, is_required, value }
}

pub fn parameters(operation: &Value) -> Vec<Parameter> {
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    let listed = operation["parameters"].as_array().expect("parameters").iter();
    let mut all: Vec<_> = listed
        .map(|it| {
            parameter(&text(&it["name"]), &text(&it["in"]), &it["schema"], it["required"] == true)
        })
        .collect();
    for (kind, body) in operation["requestBody"]["content"].as_object().into_iter().flatten() {
        if kind == "application/json" {
            all.push(parameter("body", "json", &Value::Null, true));
        }
        let required = body["schema"]["required"].as_array().cloned().unwrap_or_default();
        for (name, schema) in body["schema"]["properties"].as_object().into_iter().flatten() {
            all.push(parameter(name, "query", schema, required.contains(&json!(name))));
        }
    }
    all
}

pub fn target_headers_and_body(path: &str, parameters: &[&Parameter]) -> (String, String, String) {
    let (mut path, mut lines) = (path.to_owned(), String::new());
    let (mut query, mut json) = (Vec::new(), None);
    for Parameter { name, location, value, .. } in parameters {
        let encoded = utf8_percent_encode(value, NON_ALPHANUMERIC).to_string();
        match location.as_str() {
            "path" => {
                let end = encoded.len().min(QUERY_BYTES_MAX);
                path = path.replace(&format!("{{{name}}}"), &encoded[..end]);
            }
            "header" => lines += &format!("{name}: {}\r\n", value.replace(char::is_control, "")),
            "json" if value.starts_with(['{', '[']) => json = Some(value.clone()),
            "json" => {
                let item = json!({"cfgId": 1, "dataId": value, "group": value, "address": value});
                json = Some(json!([item]).to_string());
            }
            _ => query.push(format!("{name}={encoded}")),
        }
    }
    let query = query.join("&");
    match json {
        None if query.len() > QUERY_BYTES_MAX => {
            lines += "content-type: application/x-www-form-urlencoded\r\n";
            (format!("/nacos{path}"), lines, query)
        }
        json => {
            let query = &query[..query.len().min(QUERY_BYTES_MAX)];
            (format!("/nacos{path}?{query}"), lines, json.unwrap_or_default())
        }
    }
}

/// Creates the config and instance that the requests name, so that handlers find them.
pub fn create_config_and_instance(http: &mut RawConnection, token: &str) {
    let end = format!("content=x&ip={IP}&port=1&accessToken={token}");
    for group in [NAME, "DEFAULT_GROUP"] {
        http.request("POST", &format!("/nacos/v1/cs/configs?dataId={NAME}&group={group}&{end}"));
    }
    http.request("POST", &format!("/nacos/v1/ns/instance?serviceName={NAME}&{end}"));
}

fn send_boundary_requests(server: &Server, values: &mut BoundaryValues) -> usize {
    let document = send_ok(server, "GET", "/nacos/openapi.json").json();
    let (mut http, mut requests) = (RawConnection::connect(server), 0);
    for (path, operations) in document["paths"].as_object().expect("paths") {
        // The console's AI routes have the same handlers as the admin API's.
        let admin_path = path.replace("/v3/console/ai/", "/v3/admin/ai/");
        if admin_path != *path && document["paths"].get(&admin_path).is_some() {
            continue;
        }
        let operations = operations.as_object().expect("operations").iter();
        for (method, operation) in operations.filter(|(_, it)| it["responses"]["200"].is_object()) {
            let (method, all) = (method.to_ascii_uppercase(), parameters(operation));
            create_config_and_instance(&mut http, "");
            for tested in &all {
                for value in
                    if tested.is_number { values.numbers() } else { values.boundary_strings() }
                {
                    let tested = Parameter { value, ..tested.clone() };
                    let others = all.iter().filter(|it| it.is_required && it.name != tested.name);
                    let sent: Vec<_> = others.chain([&tested]).collect();
                    let (target, lines, body) = target_headers_and_body(path, &sent);
                    http.send_request(&method, &target, &lines, body.as_bytes());
                    let Some(response) = http.response() else {
                        let value = abbreviate(&tested.value);
                        panic!("no response to {method} {path} with {}={value}", tested.name);
                    };
                    // The server closes the connection if it has not read the whole request.
                    if !body.is_empty() || response.header("connection") == Some("close") {
                        http = RawConnection::connect(server);
                    }
                    requests += 1;
                }
            }
        }
    }
    requests
}

#[test]
fn every_http_parameter_handles_boundary_values() {
    run_with_validation_on_and_off(send_boundary_requests, 5_000);
}
