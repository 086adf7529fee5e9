//! The routes of the AI registry, which a crate above this one adds at startup. They pass the
//! same checks as the built-in routes.

pub use super::encoding::{text, unmarked};
pub use super::input::Input;
pub use super::response::{failure, result};

use super::route::{Route, Routes, Scope};
use super::{Api, Facts, REFUSED_DELAY, Reply, rights, table};
use nacre_auth::Authenticator;
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_shards::config::rules::Rules;
use nacre_shards::config::table::Tables;
use nacre_transport::http1::{StatusCode, pause, reply};
use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

/// The usual limits of a request body.
pub const FORM_BYTES_MAX: usize = super::FORM_BYTES_MAX;
pub const CONTENT_BYTES_MAX: usize = super::CONTENT_BYTES_MAX;

static INSTALLED: OnceLock<Installed> = OnceLock::new();

struct Installed {
    /// The built-in routes, followed by the added ones.
    rows: Vec<Route>,
    registry_rows: Vec<Route>,
}

/// What a route requires of its caller while authentication is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// The caller is always anonymous.
    Nothing,
    Authentication,
    /// The permission for the named AI resource.
    Permission,
    /// The permission for a fixed resource.
    Resource(&'static str),
}

pub type Handler =
    Box<dyn Fn(HttpRequest<'_>) -> Pin<Box<dyn Future<Output = Reply>>> + Send + Sync>;

/// The endpoint of an added route.
pub struct Operation {
    pub requirement: Requirement,
    /// A request without credentials is exempt from the requirement.
    pub allows_anonymous: bool,
    pub scope: Scope,
    /// The parameter that names the resource; empty if there is none.
    pub name_field: &'static str,
    /// In the notation of the OpenAPI generator.
    pub parameters: &'static str,
    pub body_bytes_max: usize,
    pub handler: Handler,
}

impl fmt::Debug for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Operation").field("requirement", &self.requirement).finish_non_exhaustive()
    }
}

impl PartialEq for Operation {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Operation {}

/// A request that has met the [`Requirement`] of its route.
pub struct HttpRequest<'a> {
    pub backend: Backend,
    pub input: &'a Input<'a>,
    /// Authentication is required elsewhere, but this caller was admitted without it.
    pub is_anonymous: bool,
}

/// What a handler needs of its core; cheap to clone.
#[derive(Debug, Clone)]
pub struct Backend {
    pub tables: Arc<Tables>,
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    /// `None` on a standalone node.
    pub read_barrier: Option<ReadBarrier>,
    facts: Arc<Facts>,
}

impl Backend {
    pub fn rules(&self) -> &Rules {
        &self.facts.config
    }

    /// Whether configs are in an external database.
    pub fn has_database(&self) -> bool {
        self.facts.database.is_some()
    }
}

/// Adds routes to the main and console ports, and sets those of the registry port. Call it before
/// the first [`Api`] is created. Only the first call has an effect.
pub fn install(rows: Vec<Route>, registry_rows: Vec<Route>) {
    INSTALLED.get_or_init(|| Installed { rows: [table::ROWS, &rows].concat(), registry_rows });
}

/// Every route of the main port, with the permission that it requires.
pub fn rows() -> &'static [Route] {
    INSTALLED.get().map_or(table::ROWS, |installed| &installed.rows)
}

/// The index of a route in [`rows`]; `usize::MAX` for one of the registry port.
pub(super) fn number_of(route: &'static Route) -> usize {
    let (rows, address) = (rows().as_ptr_range(), std::ptr::from_ref(route));
    match rows.contains(&address) {
        true => (address.addr() - rows.start.addr()) / size_of::<Route>(),
        false => usize::MAX,
    }
}

impl Api {
    /// Whether the AI registry is enabled.
    pub fn has_ai(&self) -> bool {
        INSTALLED.get().is_some()
    }

    pub fn backend(&self) -> Backend {
        Backend {
            tables: Arc::clone(&self.tables),
            shard_client: self.shard_client.clone(),
            authenticator: self.authenticator.clone(),
            read_barrier: self.read_barrier.clone(),
            facts: Arc::clone(&self.facts),
        }
    }

    /// A copy for the registry port, which serves only its own routes.
    pub fn of_registry(&self) -> Self {
        let rows = INSTALLED.get().map_or(&[][..], |installed| &installed.registry_rows);
        Self { routes: Rc::new(Routes::new(rows, "")), is_registry: true, ..self.clone() }
    }
}

pub(super) async fn call(api: &Api, operation: &Operation, input: &Input<'_>) -> Reply {
    let is_anonymous = operation.requirement == Requirement::Nothing
        || input.who.is_none() && rights::guards(api, operation.scope);
    let request = HttpRequest { backend: api.backend(), input, is_anonymous };
    let reply = (operation.handler)(request).await;
    if reply.status() == StatusCode::SERVICE_UNAVAILABLE {
        pause(REFUSED_DELAY).await;
    }
    reply
}

/// The registry port's response to an unknown path.
pub(super) fn registry_not_found() -> Reply {
    reply::json(StatusCode::NOT_FOUND, r#"{"error":"Not found"}"#)
}
