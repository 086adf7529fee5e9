//! Lets other crates add routes at startup: those of the operators, and of the AI registry. They
//! get the same checks as this crate's routes.

pub use super::input::Input;
pub use super::request::decodable_encodings;
pub use super::response::{error_envelope, ok_envelope};

use super::operation::{AuthRequirement, BoxedHandler, Handler};
use super::route::{Route, Router, Scope};
use super::{Api, CallError, NodeInfo, REJECT_DELAY, Reply, permissions, table};
use nacre_auth::Authenticator;
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::table::Tables;
use nacre_transport::http1::{StatusCode, header, pause, reply};
use std::any::Any;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

/// The default size limits of request bodies, for forms and for config contents.
pub const FORM_BYTES_MAX: usize = super::FORM_BYTES_MAX;
pub const CONTENT_BYTES_MAX: usize = super::CONTENT_BYTES_MAX;

static INSTALLED_ROUTES: OnceLock<InstalledRoutes> = OnceLock::new();

struct InstalledRoutes {
    rows: Vec<Route>,
    registry_rows: Vec<Route>,
    has_ai: bool,
}

/// The routes of the AI registry.
#[derive(Default)]
pub struct AiRoutes {
    /// Those of the main and console ports.
    pub rows: Vec<Route>,
    /// Those of the registry's own port.
    pub registry_rows: Vec<Route>,
}

/// A request that has met the [`AuthRequirement`] of its route.
pub struct HttpRequest<'a> {
    pub backend: Backend,
    pub input: &'a Input<'a>,
    /// True if the caller was admitted without credentials to a route that allows anonymous access.
    pub is_anonymous: bool,
}

/// The per-core state that a handler needs; cheap to clone.
#[derive(Debug, Clone)]
pub struct Backend {
    pub tables: Arc<Tables>,
    pub shard_client: ShardClient,
    pub authenticator: Authenticator,
    /// Waits for this node to catch up with the leader before a read; `None` on a standalone node.
    pub read_barrier: Option<ReadBarrier>,
    info: Arc<NodeInfo>,
}

impl Backend {
    pub fn config_settings(&self) -> &ConfigSettings {
        &self.info.config
    }

    /// Fails while this node's instance lists are too incomplete to serve to clients.
    pub fn check_instances_ready(&self) -> Result<(), CallError> {
        self.info.readiness.check_can_serve()
    }

    pub fn has_database(&self) -> bool {
        self.info.database.is_some()
    }
}

/// Sets the routes of this process; `rows` must include [`table::OWN_ROUTES`]. Call it before the
/// first [`Api`] is created. Only the first call has an effect.
pub fn install_routes(rows: &[Route], ai: Option<AiRoutes>) {
    let has_ai = ai.is_some();
    let ai = ai.unwrap_or_default();
    INSTALLED_ROUTES.get_or_init(|| InstalledRoutes {
        rows: [rows, &ai.rows].concat(),
        registry_rows: ai.registry_rows,
        has_ai,
    });
}

/// Every route of the main port, with the permission that it requires.
pub fn installed_routes() -> &'static [Route] {
    INSTALLED_ROUTES.get().map_or(&table::OWN_ROUTES[..], |installed| &installed.rows)
}

/// Returns a route's index in [`installed_routes`], or `usize::MAX` for the AI registry port.
pub(super) fn route_index(route: &'static Route) -> usize {
    let (rows, address) = (installed_routes().as_ptr_range(), std::ptr::from_ref(route));
    match rows.contains(&address) {
        true => (address.addr() - rows.start.addr()) / size_of::<Route>(),
        false => usize::MAX,
    }
}

impl Api {
    pub fn has_ai_routes(&self) -> bool {
        INSTALLED_ROUTES.get().is_some_and(|installed| installed.has_ai)
    }

    /// Stores what the routes of another crate need on this core.
    pub fn with_extension(self, extension: Rc<dyn Any>) -> Self {
        Self { extension: Some(extension), ..self }
    }

    /// Returns the value of [`Self::with_extension`], if it has this type.
    pub fn extension<T: Any>(&self) -> Option<&T> {
        self.extension.as_deref()?.downcast_ref()
    }

    pub fn backend(&self) -> Backend {
        Backend {
            tables: Arc::clone(&self.tables),
            shard_client: self.shard_client.clone(),
            authenticator: self.authenticator.clone(),
            read_barrier: self.read_barrier.clone(),
            info: Arc::clone(&self.info),
        }
    }

    pub fn for_registry_port(&self) -> Self {
        let rows = INSTALLED_ROUTES.get().map_or(&[][..], |installed| &installed.registry_rows);
        Self { routes: Rc::new(Router::new(rows, "")), is_registry: true, ..self.clone() }
    }
}

pub fn make_handler(
    requirement: AuthRequirement,
    scope: Scope,
    serve: impl Fn(HttpRequest<'_>) -> Pin<Box<dyn Future<Output = Reply>>> + Sync + 'static,
) -> Handler {
    let handler: Box<BoxedHandler> = Box::new(move |api, input| {
        let is_anonymous = requirement == AuthRequirement::Nothing
            || input.claims.is_none() && permissions::requires_auth(api, scope);
        let reply = serve(HttpRequest { backend: api.backend(), input, is_anonymous });
        Box::pin(async move {
            let reply = reply.await;
            if reply.status() == StatusCode::SERVICE_UNAVAILABLE {
                pause(REJECT_DELAY).await;
            }
            Ok(reply)
        })
    });
    Handler::Boxed(Box::leak(handler))
}

/// Lets pages of any origin read a response of the registry port, which serves only public data.
pub(super) fn allow_cross_origin(reply: Reply) -> Reply {
    let reply = reply::with_header(reply, header::ACCESS_CONTROL_ALLOW_ORIGIN, "*");
    let reply =
        reply::with_header(reply, header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, OPTIONS");
    reply::with_header(reply, header::ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, Content-Type")
}

pub(super) fn registry_not_found() -> Reply {
    reply::json(StatusCode::NOT_FOUND, r#"{"error":"Not found"}"#)
}
