//! What the server declares in its tables, for tests that cover every route, method or name.
//!
//! It is read from a generated file, so that those tests do not link the server. The test
//! `catalog_matches_the_server` fails while the file is stale.

use crate::paths::repository;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::LazyLock;

/// One line of the catalog.
#[derive(Debug, Serialize, Deserialize)]
pub enum Entry {
    ClusterVersion(u16),
    ClientVariable(&'static str),
    ConfigAttribute(&'static str),
    TypedMethod(&'static str),
    Route(Route),
    AiRoute(Route),
    ConsulRoute(Route),
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Route {
    pub verb: Verb,
    /// The path without the context path.
    pub path: &'static str,
    pub label: CompatibilityLabel,
    /// The permission that the route checks.
    pub action: Option<Action>,
    pub body_bytes_max: usize,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub traits: Vec<Trait>,
    /// The first route of the same operation, as its verb and path, unless this is that route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias_of: Option<(Verb, &'static str)>,
    /// The parameter that names the resource of an AI route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ai_name_field: Option<&'static str>,
    /// The parameters of a Consul route. The OpenAPI document has those of the other routes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parameters: Vec<&'static str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verb {
    Get,
    Post,
    Put,
    Delete,
    Patch,
    Any,
}

/// The switch of `nacos.core.api.compatibility` that applies to a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompatibilityLabel {
    Open,
    Admin,
    Console,
    Inner,
    None,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    Read,
    Write,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trait {
    ConfigModule,
    /// The response has only the rows that the user may read.
    FiltersRows,
    IgnoresContextPath,
    /// Any user may call the route, and its handler checks the permissions.
    NeedsOnlyLogin,
    Unsupported,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    V1,
    V2,
    V3,
}

impl Route {
    pub fn has(&self, wanted: Trait) -> bool {
        self.traits.contains(&wanted)
    }

    /// Identifies the handler. The routes of one operation have the same value.
    pub fn operation(&self) -> (Verb, &'static str) {
        self.alias_of.unwrap_or((self.verb, self.path))
    }

    /// The methods with which tests call the route.
    pub fn methods(&self) -> &'static [&'static str] {
        match self.verb {
            Verb::Get => &["GET"],
            Verb::Post => &["POST"],
            Verb::Put => &["PUT"],
            Verb::Delete => &["DELETE"],
            Verb::Patch => &["PATCH"],
            Verb::Any => &["GET", "POST", "PUT", "DELETE"],
        }
    }

    /// The path on a server with the default context path.
    pub fn full_path(&self) -> String {
        let context_path = if self.has(Trait::IgnoresContextPath) { "" } else { "/nacos" };
        format!("{context_path}{}", self.path)
    }

    pub fn version(&self) -> Version {
        match self.path.get(..4) {
            Some("/v2/") => Version::V2,
            Some("/v3/") => Version::V3,
            _ => Version::V1,
        }
    }
}

pub fn file() -> PathBuf {
    repository().join("tests/testkit/catalog.jsonl")
}

/// Returns the values of one kind of entry. There is at least one, so that no loop passes idly.
fn select<T>(value: impl Fn(&'static Entry) -> Option<T>) -> Vec<T> {
    static ENTRIES: LazyLock<Vec<Entry>> = LazyLock::new(|| {
        let text = std::fs::read_to_string(file()).expect("read the catalog").leak();
        text.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
    });

    let values: Vec<T> = ENTRIES.iter().filter_map(value).collect();
    assert!(!values.is_empty(), "the catalog has no entry of this kind");
    values
}

/// The highest cluster version that the server supports.
pub fn cluster_version() -> u16 {
    select(|entry| if let Entry::ClusterVersion(version) = entry { Some(*version) } else { None })
        [0]
}

/// The environment variables of the remote commands.
pub fn client_variables() -> Vec<&'static str> {
    select(|entry| if let Entry::ClientVariable(name) = entry { Some(*name) } else { None })
}

/// The HTTP parameters that set the attributes of a config.
pub fn config_attributes() -> Vec<&'static str> {
    select(|entry| if let Entry::ConfigAttribute(name) = entry { Some(*name) } else { None })
}

/// The paths of the typed gRPC API.
pub fn typed_methods() -> Vec<&'static str> {
    select(|entry| if let Entry::TypedMethod(path) = entry { Some(*path) } else { None })
}

/// The HTTP routes, except those of the AI registry and of Consul's catalog.
pub fn all_routes() -> Vec<&'static Route> {
    select(|entry| if let Entry::Route(route) = entry { Some(route) } else { None })
}

pub fn ai_routes() -> Vec<&'static Route> {
    select(|entry| if let Entry::AiRoute(route) = entry { Some(route) } else { None })
}

pub fn consul_routes() -> Vec<&'static Route> {
    select(|entry| if let Entry::ConsulRoute(route) = entry { Some(route) } else { None })
}

/// The built-in routes and the AI registry's routes, excluding the console's AI routes.
pub fn routes_with_ai() -> Vec<&'static Route> {
    let ai = ai_routes().into_iter().filter(|route| !route.path.starts_with("/v3/console/"));
    all_routes().into_iter().chain(ai).collect()
}
