//! Describes the API, generated from the route table: `PATHS.md` for people, an OpenAPI document
//! for programs (`/nacos/openapi.json`).
//!
//! An operation lists its parameters in a short notation, one word each: `name!` is required, `:i`
//! an integer, `:n` a number, `:b` a boolean, `@name` a header, `&name` a form field that may be
//! too long for a URL, `%name` a file, `{}` a JSON body. `23/name` exists only in v2 and v3. Of two
//! words with the same name, the first wins. A test omits each required parameter and checks that
//! the server rejects the request.

use super::admission::disabled_module;
use super::route::Route;
use super::{Api, Reply};
use bytes::Bytes;
use nacre_transport::http1::{StatusCode, reply};
use std::sync::OnceLock;

mod document;
#[cfg(test)]
mod paths;

/// The OpenAPI document, generated once per process, because the settings do not change.
pub(super) fn answer(api: &Api) -> Reply {
    static DOCUMENT: OnceLock<Bytes> = OnceLock::new();
    let make = || {
        let is_enabled = |route: &&Route| disabled_module(api.function_mode(), route).is_none();
        let routes: Vec<Route> = super::rows().iter().filter(is_enabled).copied().collect();
        document::document(&routes, &api.facts.context_path).to_string().into()
    };
    reply::json(StatusCode::OK, DOCUMENT.get_or_init(make).clone())
}

/// The type of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Text,
    Whole,
    Number,
    Flag,
    File,
}

/// Where a parameter is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// In the query; a form also works.
    Query,
    /// In the path.
    Path,
    Header,
    /// In the form; the query also works.
    Form,
}

/// One parameter of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    pub name: &'static str,
    pub place: Place,
    pub kind: Kind,
    pub required: bool,
}

impl Parameter {
    fn of(word: &'static str) -> Self {
        let (place, word) = match word.split_at(1) {
            ("@", name) => (Place::Header, name),
            ("&" | "%", name) => (Place::Form, name),
            _ => (Place::Query, word),
        };
        let (word, kind) = match word.split_once(':') {
            Some((word, "i")) => (word, Kind::Whole),
            Some((word, "n")) => (word, Kind::Number),
            Some((word, _)) => (word, Kind::Flag),
            None if word.starts_with("file") => (word, Kind::File),
            None => (word, Kind::Text),
        };
        let name = word.trim_end_matches('!');
        Self { name, place, kind, required: name.len() < word.len() }
    }
}

/// The input of a route.
#[derive(Debug, Clone, Default)]
pub struct Taken {
    pub parameters: Vec<Parameter>,
    /// Whether the body is JSON.
    pub json: bool,
}

/// The input of a route, in the order in which it is read.
pub fn taken(route: &Route) -> Taken {
    let mut taken = Taken::default();
    let braced = |part: &'static str| part.strip_prefix('{')?.strip_suffix('}');
    for name in route.path.split('/').filter_map(braced) {
        let name = name.trim_start_matches('*');
        let place = Place::Path;
        taken.parameters.push(Parameter { name, place, kind: Kind::Text, required: true });
    }
    let version = ['1', '2', '3'][route.version() as usize];
    let words = route.operation.parameters.iter().flat_map(|words| words.split_whitespace());
    let in_version = |word: &'static str| match word.split_once('/') {
        Some((versions, word)) => versions.contains(version).then_some(word),
        None => Some(word),
    };
    for word in words.filter_map(in_version) {
        match word {
            "{}" => taken.json = true,
            word => {
                let parameter = Parameter::of(word);
                if taken.parameters.iter().all(|known| known.name != parameter.name) {
                    taken.parameters.push(parameter);
                }
            }
        }
    }
    taken
}
