//! The route table's types, and how a request is matched to a route.
//!
//! Paths are compared byte by byte, never decoded or normalised, so no encoding of a path can
//! bypass the permission of its route. One trailing slash is ignored. A segment in braces matches
//! any text without a slash and becomes a parameter of that name. `{*path}` at the end matches the
//! rest of the path, if no other route does. One route is at the root instead of below the context
//! path; it is tried last.

use super::operation::{AuthTarget, Operation};
use nacre_shards::config::function_mode::Module;
use nacre_transport::http1::Method;
use std::collections::HashMap;

/// The address server's route, outside the context path. Matches any otherwise unmatched `/a/b`.
pub const PRODUCT_LIST: &str = "/{product}/{cluster}";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Get,
    Post,
    Put,
    Delete,
    Patch,
    Any,
}

impl Verb {
    /// Maps HEAD to GET; the response body is not sent for HEAD.
    fn from_method(method: &Method) -> Option<Self> {
        Some(match *method {
            Method::GET | Method::HEAD => Verb::Get,
            Method::POST => Verb::Post,
            Method::PUT => Verb::Put,
            Method::DELETE => Verb::Delete,
            Method::PATCH => Verb::Patch,
            _ => return None,
        })
    }

    pub fn allowed_methods(self) -> &'static str {
        match self {
            Verb::Get => "GET, HEAD",
            Verb::Post => "POST",
            Verb::Put => "PUT",
            Verb::Delete => "DELETE",
            Verb::Patch => "PATCH",
            Verb::Any => "GET, HEAD, POST, PUT, DELETE, PATCH",
        }
    }
}

/// The Nacos compatibility setting that can turn a route off (`http-api.md` 1.7).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompatibilityLabel {
    /// Controlled by `nacos.core.api.compatibility.client.enabled`.
    Open,
    /// Controlled by `nacos.core.api.compatibility.admin.enabled`.
    Admin,
    /// Controlled by `nacos.core.api.compatibility.console.enabled`.
    Console,
    /// Routes between the nodes of a mixed-version Nacos cluster. Always off.
    Inner,
    None,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Read,
    Write,
}

/// A group of routes for which authentication is enabled by one setting (`auth.md` 1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    Open,
    Admin,
    Console,
    Inner,
}

/// The permission that a route requires; `None` if it requires none.
pub type Access = Option<(Action, Scope)>;

/// The version of the API that a path belongs to. It decides the format of responses and errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// Responses are plain text, or JSON without an envelope.
    V1,
    /// JSON in the envelope `{"code","message","data"}`.
    V2,
    V3,
}

/// A method and path, with the required permission and the [`Operation`] that handles it.
#[derive(Debug, Clone, Copy)]
pub struct Route {
    pub verb: Verb,
    /// The path, relative to the context path unless the route [is at the
    /// root](Route::ignores_context_path).
    pub path: &'static str,
    pub label: CompatibilityLabel,
    pub access: Access,
    pub target: AuthTarget,
    pub operation: &'static Operation,
}

impl Route {
    pub fn version(&self) -> Version {
        match self.path.as_bytes() {
            [b'/', b'v', b'2', b'/', ..] => Version::V2,
            [b'/', b'v', b'3', b'/', ..] => Version::V3,
            _ => Version::V1,
        }
    }

    /// Whether the response depends on the node's lists of services and instances. True for every
    /// naming read whose operation does not set `describes_node`.
    pub fn reads_naming_lists(&self) -> bool {
        self.operation.module == Some(Module::Naming)
            && matches!(self.verb, Verb::Get | Verb::Any)
            && !self.operation.describes_node
    }

    /// Whether only operators use the route: the console, the catalog, the v3 admin API, and the
    /// administration of users, roles and tokens.
    pub fn is_for_operators(&self) -> bool {
        self.label == CompatibilityLabel::Console
            || self.path.starts_with("/v3/auth/") && self.access.is_some()
            || matches!(self.access, Some((_, Scope::Admin | Scope::Console)))
    }

    /// The scope of a v1 or v2 route that administers the server. Nacos declares these as open, so
    /// they need a login if either this scope or the clients' scope does.
    pub fn legacy_scope(&self) -> Option<Scope> {
        let is_legacy = self.path.starts_with("/v1/") || self.path.starts_with("/v2/");
        match self.label {
            _ if !is_legacy || self.operation.serves_clients => None,
            CompatibilityLabel::Open => None,
            CompatibilityLabel::Console => Some(Scope::Console),
            _ => Some(Scope::Admin),
        }
    }

    pub fn ignores_context_path(&self) -> bool {
        self.path == PRODUCT_LIST
    }

    pub fn full_path(&self, context_path: &str) -> String {
        let before = if self.ignores_context_path() { "" } else { context_path };
        format!("{before}{}", self.path)
    }

    /// The parameters in a path that matched this route, not decoded.
    pub fn path_params<'p>(&self, path: &'p str) -> Vec<(&'static str, &'p str)> {
        if !has_params(self.path) || self.path.contains(WILDCARD) {
            return Vec::new();
        }
        let path = path.strip_suffix('/').unwrap_or(path);
        // Match segments from the end, because only the request path includes the context path.
        let parts = self.path.rsplit('/').zip(path.rsplit('/'));
        parts.filter_map(|(pattern, text)| Some((param_name(pattern)?, text))).collect()
    }

    /// Whether the console's own port serves this route, too (`http-api.md` 1.1).
    pub fn is_console_route(&self) -> bool {
        const PREFIXES: [&str; 7] = [
            "/v1/console/",
            "/v2/console/",
            "/v3/console/",
            "/v3/auth/",
            "/v1/auth/oidc/",
            "/actuator",
            "/metrics",
        ];
        PREFIXES.iter().any(|prefix| self.path.starts_with(prefix))
    }

    /// Whether the route is also served without the context path. This applies to the routes of
    /// Nacos 3's console port, which has none, and to the usual health and metrics paths.
    fn is_served_without_prefix(&self) -> bool {
        const UNPREFIXED_PATHS: [&str; 7] = [
            "/v1/console/",
            "/v2/console/",
            "/v3/console/",
            "/v3/auth/",
            "/v3/admin/core/state",
            "/actuator",
            "/metrics",
        ];
        UNPREFIXED_PATHS.iter().any(|prefix| self.path.starts_with(prefix))
    }
}

/// Prefix of a segment that matches the rest of the path.
pub const WILDCARD: &str = "{*";

fn param_name(part: &'static str) -> Option<&'static str> {
    part.strip_prefix('{')?.strip_suffix('}')
}

fn has_params(path: &'static str) -> bool {
    path.split('/').any(|part| param_name(part).is_some())
}

fn matches_pattern(row: &'static str, path: &str) -> bool {
    let (mut parts, mut texts) = (row.split('/'), path.split('/'));
    loop {
        match (parts.next(), texts.next()) {
            (None, None) => return true,
            (Some(part), Some(text)) if part.starts_with(WILDCARD) => return !text.is_empty(),
            (Some(part), Some(text)) => match param_name(part) {
                Some(_) if !text.is_empty() => {}
                None if part == text => {}
                _ => return false,
            },
            _ => return false,
        }
    }
}

#[derive(Debug)]
pub enum RouteMatch {
    Route(&'static Route),
    /// The path matches only routes of other methods. Holds the route table and their indexes.
    OtherMethods(&'static [Route], Vec<usize>),
    NotFound,
}

#[derive(Debug)]
pub struct Router {
    rows: &'static [Route],
    by_path: HashMap<&'static str, Vec<usize>, ahash::RandomState>,
    parameterized: Vec<&'static str>,
    at_root: Vec<usize>,
    context_path: Box<str>,
}

impl Router {
    pub fn new(rows: &'static [Route], context_path: &str) -> Self {
        Self::with_filter(rows, context_path, |_| true)
    }

    pub fn for_console(rows: &'static [Route], context_path: &str) -> Self {
        Self::with_filter(rows, context_path, Route::is_console_route)
    }

    fn with_filter(
        rows: &'static [Route],
        context_path: &str,
        include: fn(&Route) -> bool,
    ) -> Self {
        let mut by_path: HashMap<_, Vec<usize>, _> = HashMap::default();
        let (mut parameterized, mut at_root) = (Vec::new(), Vec::new());
        for (at, row) in rows.iter().enumerate().filter(|(_, row)| include(row)) {
            if row.ignores_context_path() {
                at_root.push(at);
                continue;
            }
            let rows_of_path: &mut Vec<usize> = by_path.entry(row.path).or_default();
            if rows_of_path.is_empty() && has_params(row.path) {
                parameterized.push(row.path);
            }
            rows_of_path.push(at);
        }
        Self { rows, by_path, parameterized, at_root, context_path: context_path.into() }
    }

    fn lookup(&self, path: &str) -> Option<&Vec<usize>> {
        let exact = self.by_path.get(path);
        let by_pattern =
            || self.by_path.get(self.parameterized.iter().find(|row| matches_pattern(row, path))?);
        exact.or_else(by_pattern)
    }

    pub fn find(&self, method: &Method, path: &str) -> RouteMatch {
        let path = path.strip_suffix('/').filter(|path| !path.is_empty()).unwrap_or(path);
        let below = path.strip_prefix(&*self.context_path);
        let below = below.and_then(|below| self.lookup(below));
        let bare = || {
            let rows = self.by_path.get(path)?;
            rows.iter().all(|at| self.rows[*at].is_served_without_prefix()).then_some(rows)
        };
        let fits_root = |at: &usize| matches_pattern(self.rows[*at].path, path);
        let at_root = || Some(&self.at_root).filter(|rows| rows.iter().any(fits_root));
        let Some(rows) = below.or_else(bare).or_else(at_root) else { return RouteMatch::NotFound };
        let verb = Verb::from_method(method);
        let fits = |row: &&Route| row.verb == Verb::Any || Some(row.verb) == verb;
        match rows.iter().map(|at| &self.rows[*at]).find(fits) {
            Some(route) if verb.is_some() => RouteMatch::Route(route),
            _ => RouteMatch::OtherMethods(self.rows, rows.clone()),
        }
    }
}

pub fn allow_header_value(rows: &[Route], at: &[usize]) -> String {
    let mut allowed: Vec<&str> = at.iter().map(|at| rows[*at].verb.allowed_methods()).collect();
    allowed.dedup();
    allowed.push("OPTIONS");
    allowed.join(", ")
}
