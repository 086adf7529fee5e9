use crate::table::ROWS;
use nacre_api::http_api::describe::describe_route;
use nacre_api::http_api::describe::openapi::openapi_document;
use std::collections::HashSet;

#[test]
fn every_referenced_schema_exists() {
    let document = openapi_document(&ROWS, "/nacos");
    let text = document.to_string();
    let names = text.split("#/components/schemas/").skip(1);
    let names: HashSet<_> = names.filter_map(|rest| rest.split('"').next()).collect();

    assert!(names.contains("ApiToken") && names.contains("ClientProblems"));
    for name in names {
        assert!(document["components"]["schemas"][name].is_object(), "{name}");
    }
}

#[test]
fn operation_ids_are_unique_and_path_parameters_are_declared() {
    let document = openapi_document(&ROWS, "/nacos");
    let mut ids = HashSet::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        let operations = operations.as_object().unwrap();
        for (method, operation) in operations.iter().filter(|(key, _)| *key != "servers") {
            let id = operation["operationId"].as_str().unwrap();
            assert!(ids.insert(id.to_owned()), "{id} twice");
            let parameters = operation["parameters"].as_array().unwrap();
            let mut names = HashSet::new();
            for parameter in parameters {
                let key = (parameter["in"].as_str(), parameter["name"].as_str());
                assert!(names.insert(key), "{method} {path}: {key:?} twice");
            }
            for part in path.split('/').filter(|part| part.starts_with('{')) {
                let name = part.trim_matches(['{', '}']);
                assert!(names.contains(&(Some("path"), Some(name))), "{path}");
            }
        }
    }
    assert!(ids.len() > 250, "{}", ids.len());
}

#[test]
fn every_json_route_of_the_console_has_a_response_schema() {
    let own = ROWS.iter().filter(|row| row.path.starts_with("/v3/console/nacre/"));
    let untyped = own.filter(|row| describe_route(row).response.is_none());
    let paths: Vec<_> = untyped.map(|row| row.path).collect();

    // These respond with Prometheus' text, a part of Nacos' untyped server state, an archive, and a
    // stream of lines and raw bytes.
    let expected = ["metrics", "login-options", "configs/export", "commands"];
    assert_eq!(paths, expected.map(|it| format!("/v3/console/nacre/{it}")));
}
