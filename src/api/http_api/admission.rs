//! Rejects requests by function mode or rate limit, before the body is read.

use super::route::Route;
use super::{Api, REJECT_DELAY, Reply, response, unsupported};
use nacre_shards::config::function_mode::{FunctionMode, Module};
use nacre_transport::http1::{StatusCode, header, pause, reply};

/// The module of a route, if the mode disables it.
pub fn disabled_module(mode: FunctionMode, route: &Route) -> Option<Module> {
    route.operation.module.filter(|module| !mode.serves(*module))
}

/// Responds with 501 for a disabled route. Nacos responds with 404, which a config client mistakes
/// for a deleted config and then discards its local copy.
pub async fn reject(route: &Route, module: Module) -> Reply {
    if route.operation.is_poll() {
        pause(REJECT_DELAY).await;
    }
    response::rejection_reply(&unsupported(module.disabled_message()), route.version())
}

/// Rejects a request over its rate limit after a one-second delay, as Nacos does.
pub async fn rate_limit(api: &Api, route: &Route) -> Option<Reply> {
    let now_ms = || api.authenticator.now().unix_ms;
    let over = api.info.limits.check(route.operation.point?, now_ms).err()?;
    pause(REJECT_DELAY).await;
    let reply = reply::text(StatusCode::SERVICE_UNAVAILABLE, format!("{over}\n"));
    Some(reply::with_header(reply, header::PRAGMA, "no-cache"))
}
