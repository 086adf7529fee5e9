//! Checks that the server requires exactly the parameters that its OpenAPI document marks required.

use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::{Response, send_ok};
use nacre_testkit::server::Server;
use serde_json::Value;

/// A query parameter or form field of an API route. The server accepts both in the query string.
struct Parameter {
    name: String,
    value: &'static str,
    required: bool,
}

fn sample_value(name: &str, schema: &Value) -> &'static str {
    match (name, schema["type"].as_str()) {
        ("ip", _) => "192.0.2.7",
        ("healthChecker", _) => "%7B%22type%22:%22NONE%22%7D",
        ("metadata", _) => "a=b",
        ("Listening-Configs", _) => "d%02G%02x%01",
        ("logName", _) => "core",
        ("logLevel", _) => "WARN",
        ("entry", _) => "distroThreshold",
        ("value" | "protectThreshold", _) => "0.7",
        ("type", _) => "file",
        ("action", _) => "r",
        ("resourceType", _) => "mcp",
        (_, Some("integer")) => "1",
        (_, Some("number")) => "1",
        (_, Some("boolean")) => "false",
        _ => "described",
    }
}

fn query_and_form_parameters(operation: &Value) -> Vec<Parameter> {
    let mut all = Vec::new();
    for parameter in operation["parameters"].as_array().expect("parameters") {
        if parameter["in"] == "query" {
            let name = parameter["name"].as_str().expect("a name").to_owned();
            let required = parameter["required"] == true;
            all.push(Parameter {
                value: sample_value(&name, &parameter["schema"]),
                name,
                required,
            });
        }
    }
    let content = operation["requestBody"]["content"].as_object();
    for form in content.into_iter().flatten().filter(|(kind, _)| kind.contains("urlencoded")) {
        let schema = &form.1["schema"];
        let required = schema["required"].as_array().expect("names");
        for (name, schema) in schema["properties"].as_object().expect("fields") {
            let required = required.iter().any(|required| *required == **name);
            all.push(Parameter { value: sample_value(name, schema), name: name.clone(), required });
        }
    }
    all
}

fn requires_header_or_file(operation: &Value) -> bool {
    let mut parameters = operation["parameters"].as_array().into_iter().flatten();
    let multipart = &operation["requestBody"]["content"]["multipart/form-data"];
    parameters.any(|it| it["in"] == "header" && it["required"] == true)
        || multipart["schema"]["required"][0].is_string()
}

fn send_with_parameters(
    http: &mut RawConnection,
    method: &str,
    path: &str,
    parameters: &[&Parameter],
) -> Response {
    let query: Vec<String> = parameters
        .iter()
        .map(|parameter| format!("{}={}", parameter.name, parameter.value))
        .collect();
    http.request(method, &format!("/nacos{path}?{}", query.join("&")))
}

fn is_missing_parameter_error(response: &Response) -> bool {
    let text = response.text_lossy();
    response.status == 400
        && ["is required", "not present", "is missing", "parameter missing"]
            .iter()
            .any(|words| text.contains(words))
}

#[test]
fn required_parameters_match_the_openapi_document() {
    let server = Server::start();
    let document = send_ok(&server, "GET", "/nacos/openapi.json").json();
    assert_eq!(document["openapi"], "3.1.0");
    assert_eq!(document["servers"][0]["url"], "/nacos");
    let mut http = RawConnection::connect(&server);
    let (mut checked, mut mismatches) = (0, Vec::new());
    for (path, operations) in document["paths"].as_object().expect("paths") {
        for (method, operation) in operations.as_object().expect("operations") {
            let is_served = operation["responses"]["200"].is_object();
            let is_json = operation["requestBody"]["content"]["application/json"].is_object();
            if !is_served || is_json {
                continue;
            }
            let all = query_and_form_parameters(operation);
            let method = method.to_ascii_uppercase();
            let required: Vec<&Parameter> =
                all.iter().filter(|parameter| parameter.required).collect();
            let minimal = send_with_parameters(&mut http, &method, path, &required);
            let summary = format!("{method} {path}: {} {}", minimal.status, minimal.text_lossy());
            // A few routes need one of several parameters, which OpenAPI cannot express.
            let needs_one_of = path.ends_with("/capacity")
                || path == "/v1/cs/history"
                || path.contains("/auth")
                || path.ends_with("/ai/mcp") && matches!(&*method, "GET" | "DELETE")
                || path.ends_with("/draft") && method == "POST";
            if !needs_one_of
                && !requires_header_or_file(operation)
                && is_missing_parameter_error(&minimal)
            {
                mismatches.push(format!("more is required than is said: {summary}"));
            }
            for omitted in &required {
                let sent: Vec<&Parameter> = required
                    .iter()
                    .copied()
                    .filter(|parameter| parameter.name != omitted.name)
                    .collect();
                let response = send_with_parameters(&mut http, &method, path, &sent);
                let summary =
                    format!("{method} {path}: {} {}", response.status, response.text_lossy());
                // No 4xx is expected from v1's namespace routes, which return `false`, or from
                // logins, which always succeed with authentication off.
                let never_returns_4xx = path == "/v1/console/namespaces"
                    && response.text() == "false"
                    || path.ends_with("/login");
                if !never_returns_4xx && !(400..500).contains(&response.status) {
                    mismatches.push(format!("{} is not required: {summary}", omitted.name));
                }
                checked += 1;
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    assert!(checked > 200, "{checked}");
}
