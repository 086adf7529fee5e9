//! Finds parameters that a handler reads, but its route does not declare. The server logs each read
//! under `nacre::parameters`. The AI registry and the Consul API have parsers of their own.

use super::boundary::http::{
    Parameter, create_config_and_instance, parameters, target_headers_and_body,
};
use nacre_testkit::catalog::all_routes;
use nacre_testkit::http::raw::RawConnection;
use nacre_testkit::http::send_ok;
use nacre_testkit::server::{Server, setting_args};
use serde_json::Value;
use std::collections::BTreeSet;

/// Names that Nacos accepts for the same parameter. A route declares that of its API version.
const SYNONYMS: [&[&str]; 8] = [
    &["namespaceId", "tenant"],
    &["groupName", "group"],
    &["clusterName", "cluster"],
    &["configDetail", "config_detail"],
    &["configTags", "config_tags"],
    &["type", "types"],
    &["srcUser", "src_user"],
    &["enabled", "enable"],
];

/// The values with which a parameter selects another branch of its handler.
fn selecting_values(parameter: &Parameter) -> &'static [&'static str] {
    match &*parameter.name {
        "search" => &["blur", "accurate"],
        "show" => &["all"],
        "delType" => &["ids"],
        "beta" | "export" | "exportV2" => &["true"],
        _ if parameter.value == "false" => &["true"],
        _ => &[],
    }
}

/// Returns requests with the required and with all parameters, and their variants for each branch.
fn sample_requests(all: &[Parameter]) -> Vec<Vec<Parameter>> {
    let is_needed = |it: &&Parameter| it.is_required || it.name.starts_with("page");
    let mut requests = Vec::new();

    for base in [all.iter().filter(is_needed).cloned().collect(), all.to_vec()] {
        for selector in all {
            for value in selecting_values(selector) {
                let others = base.iter().filter(|it| it.name != selector.name).cloned();
                let selector = Parameter { value: (*value).to_owned(), ..selector.clone() };
                requests.push(others.chain([selector]).collect());
            }
        }
        requests.push(base);
    }
    requests
}

fn send_samples(server: &Server, method: &str, path: &str, operation: &Value) {
    let mut http = RawConnection::connect(server);
    create_config_and_instance(&mut http, "");

    for request in sample_requests(&parameters(operation)) {
        let (target, lines, body) = target_headers_and_body(path, &Vec::from_iter(&request));
        http.request_with(method, &target, &lines, body.as_bytes());
    }
}

/// The method, the route and the parameter of each read.
fn logged_reads(server: &Server) -> BTreeSet<[String; 3]> {
    let log = server.log();
    let records = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let reads = records.filter(|record| record["target"] == "nacre::parameters");
    let text = |value: &Value| value.as_str().expect("a field of the log").to_owned();
    reads
        .map(|read| ["method", "route", "parameter"].map(|name| text(&read["fields"][name])))
        .collect()
}

#[test]
fn every_parameter_that_a_handler_reads_is_declared() {
    let settings = ["nacre.log=nacre::parameters=trace", "nacre.log.format=json"];
    let server = Server::start_with(&setting_args(&settings));
    let document = send_ok(&server, "GET", "/nacos/openapi.json").json();
    let operation = |method: &str, path: &str| &document["paths"][path][method.to_lowercase()];

    for route in all_routes() {
        for method in route.methods() {
            if operation(method, route.path)["responses"]["200"].is_object() {
                send_samples(&server, method, route.path, operation(method, route.path));
            }
        }
    }

    let reads = logged_reads(&server);
    let is_declared = |[method, path, name]: &[String; 3]| {
        let synonyms = SYNONYMS.iter().find(|names| names.contains(&&**name));
        let is_same = |other: &str| other == name || synonyms.is_some_and(|it| it.contains(&other));
        parameters(operation(method, path)).iter().any(|it| is_same(&it.name))
    };
    let undeclared = reads.iter().filter(|read| !is_declared(read));
    let undeclared = Vec::from_iter(undeclared.map(|read| read.join(" ")));

    assert!(undeclared.is_empty(), "read, but not declared:\n{}", undeclared.join("\n"));
    assert!(reads.len() > 1_000, "only {} reads were logged", reads.len());
}
