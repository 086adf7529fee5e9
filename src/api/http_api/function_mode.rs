//! Disables the routes of the module that `nacos.functionMode` leaves out.

use super::config::Op as ConfigOp;
use super::console_api::Op as ConsoleOp;
use super::route::Route;
use super::{Endpoint, REFUSED_DELAY, Reply, off, response};
use nacre_shards::config::function_mode::{FunctionMode, Module};
use nacre_transport::http1::pause;

/// The module of a route; `None` if every mode has the route.
fn module(route: &Route) -> Option<Module> {
    match route.endpoint {
        // Searches whichever modules are enabled.
        Endpoint::Config(ConfigOp::Find) => None,
        Endpoint::Config(_) => Some(Module::Config),
        Endpoint::Targets(_)
        | Endpoint::ConsoleApi(
            ConsoleOp::Health
            | ConsoleOp::Changes
            | ConsoleOp::Troubles
            | ConsoleOp::Instances
            | ConsoleOp::ClientState,
        ) => Some(Module::Naming),
        _ if route.path.contains("/ns/") => Some(Module::Naming),
        _ if route.path.contains("/cs/") => Some(Module::Config),
        _ => None,
    }
}

/// The module of a route, if the mode disables it.
pub fn disabled_module(mode: FunctionMode, route: &Route) -> Option<Module> {
    mode.disabled().filter(|disabled| module(route) == Some(*disabled))
}

/// The response of a disabled route: 501. Nacos responds with 404, which a config client takes for
/// a deleted config, so that it discards its local copy.
pub async fn reject(route: &Route, module: Module) -> Reply {
    if route.endpoint == Endpoint::Config(ConfigOp::Poll) {
        // Some clients poll again immediately.
        pause(REFUSED_DELAY).await;
    }
    response::refused(&off(module.disabled_message()), route.version())
}
