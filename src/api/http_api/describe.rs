//! Generates `PATHS.md` and the OpenAPI document (`/nacos/openapi.json`) from the route table.
//!
//! An operation lists its parameters in a short notation, which `README.md` explains.

pub mod openapi;

use super::admission::disabled_module;
use super::route::Route;
use super::{Api, Reply};
use bytes::Bytes;
use nacre_transport::http1::{StatusCode, reply};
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParamType {
    Text,
    Integer,
    Number,
    Flag,
    File,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParamLocation {
    /// Documented as a query parameter, but also accepted in a form.
    Query,
    Path,
    Header,
    /// Documented as a form field, but also accepted in the query.
    Form,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    pub name: &'static str,
    pub location: ParamLocation,
    pub kind: ParamType,
    pub required: bool,
}

impl Parameter {
    fn parse(word: &'static str) -> Self {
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
        Self { name, location, kind, required: name.len() < word.len() }
    }
}

#[derive(Debug, Clone, Default)]
pub struct RouteInput {
    pub parameters: Vec<Parameter>,
    pub json: bool,
}

/// Parses a route's parameter notation. The parameters are in the order in which they are read.
pub fn parse_route_input(route: &Route) -> RouteInput {
    let mut input = RouteInput::default();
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
            "{}" => input.json = true,
            word => {
                let parameter = Parameter::parse(word);
                if input.parameters.iter().all(|existing| existing.name != parameter.name) {
                    input.parameters.push(parameter);
                }
            }
        }
    }
    input
}
