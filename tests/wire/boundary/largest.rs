//! Sends each route and gRPC method its largest allowed request, made of many small elements, with
//! and without permission, to a node with 256 MiB. The node must respond and stay up.

use super::grpc::{call_encoded, json_pointers, recorded_requests, valid_message};
use super::http::{Parameter, create_config_and_instance, parameters, target_headers_and_body};
use crate::wire::memory::memory_limited_server_with;
use crate::wire::support::*;
use nacre_proto::standard::reflection::DESCRIPTORS;
use nacre_testkit::auth_checks::{AuthNode, PASSWORD};
use nacre_testkit::catalog::{consul_routes, routes_with_ai};
use nacre_testkit::http::raw::RawConnection;
use prost::Message;
use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MapKey, MessageDescriptor, Value as Field,
};
use serde_json::{Value, json};

/// Size of the large field: the 10 MiB gRPC message limit, less space for the other fields.
const MESSAGE_BYTES: usize = (10 << 20) - 4_096;
const LIST_ITEMS: usize = 65_536;

/// Templates for large values: prefix, repeated element and suffix.
const TEMPLATES: [[&str; 3]; 3] =
    [["[", "{},", "{}]"], [r#"{"items":["#, "0,", "0]}"], ["", "a=b,", "a=b"]];

/// Parameters that are parsed into lists or trees. Only these are tested with all `TEMPLATES`.
const STRUCTURED_PARAMS: [&str; 6] =
    ["body", "instances", "metadata", "beat", "selector", "healthChecker"];

/// Returns the node, and the tokens of an unprivileged user and of an administrator.
fn start_memory_limited_node() -> (AuthNode, [String; 2]) {
    let arguments = AuthNode::auth_arguments();
    let arguments = arguments.iter().map(String::as_str).chain(crate::wire::consul::ENABLED);
    let server = memory_limited_server_with(&arguments.collect::<Vec<_>>());
    let mut node = AuthNode { server, admin_token: String::new() };
    node.admin_ok("POST", &format!("/v3/auth/user/admin?password={PASSWORD}"));
    node.admin_token = node.login("nacos", PASSWORD);
    let tokens = [node.create_user("guest", "other:*:*", "r"), node.admin_token.clone()];
    (node, tokens)
}

fn assert_alive(node: &AuthNode) {
    node.admin_ok("POST", "/v1/cs/configs?dataId=after&group=g&content=x");
    assert_eq!(metric(&node.server, "nacre_panics_recovered_total"), 0.0);
}

fn expand_template([start, element, end]: [&str; 3], bytes: usize) -> String {
    [start, &element.repeat((bytes - start.len() - end.len()) / element.len()), end].concat()
}

/// Sends one request whose parameter `tested` is padded so that the body has `bytes` bytes.
fn send_largest(
    (node, token): (&AuthNode, &str),
    (method, path): (&str, &str),
    (all, tested): (&[Parameter], &Parameter),
    (template, bytes): ([&str; 3], usize),
) {
    let is_other = |it: &&Parameter| it.is_required && it.name != tested.name;
    let others: Vec<_> = all.iter().filter(is_other).filter(|it| it.location != "json").collect();
    let (target, mut lines, _) = target_headers_and_body(path, &others);
    let mut body = String::new();
    if tested.location != "json" {
        lines += "content-type: application/x-www-form-urlencoded\r\n";
        body = format!("{}=", tested.name);
    }
    body += &expand_template(template, bytes - body.len());
    let mut http = RawConnection::connect(&node.server);
    http.send_request(
        method,
        &target,
        &format!("{lines}accessToken: {token}\r\n"),
        body.as_bytes(),
    );
    let what = format!("{method} {path} with {}={}", tested.name, template.concat());
    assert!(http.response().is_some(), "no response to {what}\n{}", node.server.log_tail());
}

#[test]
fn every_http_route_survives_its_largest_request() {
    let (node, [guest, admin]) = start_memory_limited_node();
    let is_complete = std::env::var_os("NACRE_BOUNDARY_ALL").is_some();
    let document = node.admin_ok("GET", "/openapi.json").json();
    let (mut handlers, mut requests) = (Vec::new(), 0);
    for route in routes_with_ai() {
        for method in route.methods() {
            let operation = &document["paths"][route.path][method.to_ascii_lowercase()];
            let handler = (route.operation(), method);
            let is_duplicate =
                handlers.contains(&handler) || route.path.starts_with("/v3/console/ai/");
            if !operation["responses"]["200"].is_object() || is_duplicate && !is_complete {
                continue;
            }
            handlers.push(handler);
            let (all, bytes) = (parameters(operation), route.body_bytes_max);
            let is_text = |it: &&Parameter| {
                !it.is_number && it.value != "false" && ["query", "json"].contains(&&*it.location)
            };
            let mut tested: Vec<_> = all.iter().filter(is_text).cloned().collect();
            tested.push(super::http::parameter("unknown", "query", &Value::Null, false));
            create_config_and_instance(&mut RawConnection::connect(&node.server), &admin);
            let route = (*method, route.path);
            send_largest((&node, &guest), route, (&all, &tested[0]), (TEMPLATES[0], bytes));
            for (index, parameter) in tested.iter().enumerate() {
                let is_structured = STRUCTURED_PARAMS.contains(&&*parameter.name);
                // By default, only a sample of the unstructured parameters is tested.
                let is_sampled = (index + handlers.len()) % tested.len() == 0;
                for (number, template) in TEMPLATES.into_iter().enumerate() {
                    if is_complete || is_structured || is_sampled && number == requests % 3 {
                        send_largest((&node, &admin), route, (&all, parameter), (template, bytes));
                    }
                }
            }
            requests += 1;
        }
    }
    assert!(requests > 150, "only {requests} operations were found");
    assert_alive(&node);
}

#[test]
fn every_consul_route_survives_its_largest_request() {
    /// The longest request target that hyper accepts, less space for the path.
    const QUERY_BYTES: usize = 65_000;
    let (node, tokens) = start_memory_limited_node();
    for route in consul_routes() {
        let (method, path) = (route.methods()[0], route.path.replace(['{', '}'], ""));
        let body = match method {
            "PUT" => expand_template([r#"{"Tags":["#, r#""a","#, r#""a"]}"#], route.body_bytes_max),
            _ => String::new(),
        };
        let names = route.parameters.iter().flat_map(|names| names.split(' '));
        for name in names.map(|name| name.trim_end_matches(":b")).filter(|name| *name != "{}") {
            let (start, repeated) = (format!("{name}="), format!("{name}=a&"));
            for template in [["", &*repeated, ""], [&*start, "a,", "a"]] {
                let target = format!("{path}?{}", expand_template(template, QUERY_BYTES));
                for token in &tokens {
                    let mut http = RawConnection::connect(&node.server);
                    let lines = format!("x-consul-token: {token}\r\n");
                    http.send_request(method, &target, &lines, body.as_bytes());
                    assert!(http.response().is_some(), "no response to {path} with {name}");
                }
            }
        }
    }
    assert_alive(&node);
}

/// Returns, for each repeated field (including nested ones), a message with a single element in
/// that field. Repeating its encoding appends elements.
fn single_element_messages(descriptor: &MessageDescriptor) -> Vec<DynamicMessage> {
    let mut all = Vec::new();
    for field in descriptor.fields() {
        let values = match field.kind() {
            _ if field.is_map() => {
                let pair = (MapKey::String("KEY!".into()), Field::String(String::new()));
                vec![Field::Map([pair].into())]
            }
            kind if field.is_list() => vec![Field::List(vec![Field::default_value(&kind)])],
            Kind::Message(inner) => {
                single_element_messages(&inner).into_iter().map(Field::Message).collect()
            }
            Kind::String => vec![Field::String(",".repeat(MESSAGE_BYTES - 64))],
            _ => Vec::new(),
        };
        for value in values {
            let mut message = DynamicMessage::new(descriptor.clone());
            message.set_field(&field, value);
            all.push(message);
        }
    }
    all
}

#[test]
fn every_typed_api_method_survives_its_largest_request() {
    let (node, tokens) = start_memory_limited_node();
    let pool = DescriptorPool::decode(DESCRIPTORS).unwrap();
    let mut requests = 0;
    for service in pool.services().filter(|service| !service.package_name().is_empty()) {
        for method in service.methods() {
            let path = format!("/{}/{}", service.full_name(), method.name());
            for (index, element) in single_element_messages(&method.input()).iter().enumerate() {
                let unit = element.encode_to_vec();
                // One long string per method is enough.
                if unit.len() > 1_000 && index > 0 {
                    continue;
                }
                let mut repeated = unit.repeat(MESSAGE_BYTES / unit.len());
                if let Some(at) = unit.windows(4).take(100).position(|part| part == b"KEY!") {
                    for (number, unit) in repeated.chunks_mut(unit.len()).enumerate() {
                        let key = [0, 6, 12, 18].map(|shift| b'0' + (number >> shift & 63) as u8);
                        unit[at..at + 4].copy_from_slice(&key);
                    }
                }
                let message = [valid_message(&method.input()).encode_to_vec(), repeated].concat();
                for token in &tokens {
                    call_encoded(&node.server, &path, &message, token, &format!("{path} {index}"));
                    requests += 1;
                }
            }
        }
    }
    assert!(requests > 40, "only {requests} requests were generated");
    assert_alive(&node);
}

fn oversized_json_values(pointer: &str, recorded: &Value) -> Vec<String> {
    let members = |count| (0..count).map(|key| format!(r#""{key:x}":0"#)).collect::<Vec<_>>();
    let list = |item: String| format!("[{}]", vec![item; LIST_ITEMS].join(","));
    match recorded {
        Value::Array(_) => {
            let metadata = members(19).join(",");
            let instance = format!(r#"{{"ip":"127.0.0.1","metadata":{{{metadata}}}}}"#);
            [instance, "{}".to_owned(), r#""""#.to_owned()].map(list).into()
        }
        Value::Object(_) => vec![format!("{{{}}}", members(LIST_ITEMS).join(","))],
        _ if pointer == "/content" => vec![json!(",".repeat(MESSAGE_BYTES)).to_string()],
        _ => Vec::new(),
    }
}

#[test]
fn server_survives_the_largest_request_of_every_nacos_type() {
    let (node, [guest, admin]) = start_memory_limited_node();
    let mut requests = 0;
    for ((kind, _), body) in recorded_requests() {
        for pointer in json_pointers(&body) {
            for value in oversized_json_values(&pointer, body.pointer(&pointer).unwrap()) {
                let mut body = body.clone();
                *body.pointer_mut(&pointer).unwrap() = "PLACEHOLDER".into();
                let body = body.to_string().replace(r#""PLACEHOLDER""#, &value);
                let client = node.connect_client("naming");
                for token in ["", &guest, &admin] {
                    let response =
                        client.call_raw(&kind, body.as_bytes(), &[("accessToken", token)]);
                    let response =
                        response.unwrap_or_else(|error| panic!("{kind} {pointer}: {error}"));
                    // A request without credentials is denied before it is parsed.
                    assert!(!token.is_empty() || summary(&response).2 == 403, "{kind} {pointer}");
                    requests += 1;
                }
            }
        }
    }
    assert!(requests > 50, "only {requests} requests were generated");
    assert_alive(&node);
}
