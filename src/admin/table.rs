//! The route table: every path of Nacos (`http-api.md` 14).

#[cfg(test)]
mod tests;

use crate::{
    application_routes, auth, change_routes, cluster, config, console_api, drain_routes, namespace,
    naming, naming_clients, sharing, site_routes, timeline_routes,
};
use nacre_api::http_api::route::Route;
use nacre_api::http_api::table::OWN_ROUTES;
use std::sync::LazyLock;

static ROWS: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let tables = [
        naming::routes::OPERATIONS,
        naming_clients::OPERATIONS,
        drain_routes::OPERATIONS,
        config::routes::OPERATIONS,
        config::keys::OPERATIONS,
        change_routes::OPERATIONS,
        auth::routes::OPERATIONS,
        auth::api_tokens::OPERATIONS,
        auth::enforcement_routes::OPERATIONS,
        console_api::OPERATIONS,
        namespace::OPERATIONS,
        namespace::networks::OPERATIONS,
        sharing::OPERATIONS,
        site_routes::OPERATIONS,
        application_routes::OPERATIONS,
        timeline_routes::OPERATIONS,
        cluster::members::OPERATIONS,
        cluster::maintenance::OPERATIONS,
        cluster::loader::OPERATIONS,
        cluster::plugin::OPERATIONS,
    ];
    let operations = tables.into_iter().flatten();
    OWN_ROUTES.iter().copied().chain(operations.flat_map(|operation| operation.routes())).collect()
});

/// All routes of the main port, except those of the Consul API and the AI registry.
pub fn all_routes() -> &'static [Route] {
    &ROWS
}
