//! Generates `PATHS.md` and the OpenAPI document (`/nacos/openapi.json`) from the route table.
//!
//! An operation of Nacos lists its parameters in a short notation, which `README.md` explains.

pub mod openapi;

use super::admission::disabled_module;
use super::route::{Route, Verb};
use super::{Api, Reply};
use bytes::Bytes;
use nacre_messages::Message;
use nacre_messages::requests::Description;
use nacre_messages::requests::form::{ParamLocation, ParamType, Parameter};
use nacre_transport::http1::{StatusCode, reply};
use serde_json::Value;
use std::sync::OnceLock;

/// The OpenAPI document, generated once per process, because the settings do not change.
pub(super) fn openapi_response(api: &Api) -> Reply {
    static DOCUMENT: OnceLock<Bytes> = OnceLock::new();
    let make = || {
        let is_enabled = |route: &&Route| disabled_module(api.function_mode(), route).is_none();
        let routes: Vec<Route> =
            super::installed_routes().iter().filter(is_enabled).copied().collect();
        openapi::openapi_document(&routes, &api.info.context_path).to_string().into()
    };
    reply::json(StatusCode::OK, DOCUMENT.get_or_init(make).clone())
}

fn parse_parameter(word: &'static str) -> Parameter {
    let (location, word) = match word.split_at(1) {
        ("@", name) => (ParamLocation::Header, name),
        ("&" | "%", name) => (ParamLocation::Form, name),
        _ => (ParamLocation::Query, word),
    };
    let (word, kind) = match word.split_once(':') {
        Some((word, "i")) => (word, ParamType::Integer),
        Some((word, "n")) => (word, ParamType::Number),
        Some((word, _)) => (word, ParamType::Flag),
        None if word.starts_with("file") => (word, ParamType::File),
        None => (word, ParamType::Text),
    };
    let name = word.trim_end_matches('!');
    Parameter { name, location, kind, required: name.len() < word.len() }
}

/// Describes a route by its request type, or else by its parameter notation.
pub fn describe_route(route: &Route) -> Description {
    let routes = http_methods(route.verb).iter().map(|method| (*method, route.path)).collect();
    if let Some(request) = route.operation.request {
        return Description { routes, ..(request.describe)() };
    }

    let mut input = Description { routes, parameters: Vec::new(), body: None, response: None };
    let braced = |part: &'static str| part.strip_prefix('{')?.strip_suffix('}');
    for name in route.path.split('/').filter_map(braced) {
        let name = name.trim_start_matches('*');
        let location = ParamLocation::Path;
        input.parameters.push(Parameter { name, location, kind: ParamType::Text, required: true });
    }
    let version = ['1', '2', '3'][route.version() as usize];
    let words = route.operation.parameters.iter().flat_map(|words| words.split_whitespace());
    let in_version = |word: &'static str| match word.split_once('/') {
        Some((versions, word)) => versions.contains(version).then_some(word),
        None => Some(word),
    };
    for word in words.filter_map(in_version) {
        match word {
            "{}" => input.body = Some(Value::schema()),
            word => {
                let parameter = parse_parameter(word);
                if input.parameters.iter().all(|existing| existing.name != parameter.name) {
                    input.parameters.push(parameter);
                }
            }
        }
    }
    input
}

fn http_methods(verb: Verb) -> &'static [&'static str] {
    match verb {
        Verb::Get => &["GET"],
        Verb::Post => &["POST"],
        Verb::Put => &["PUT"],
        Verb::Delete => &["DELETE"],
        Verb::Patch => &["PATCH"],
        Verb::Any => &["GET", "POST", "PUT", "DELETE"],
    }
}
