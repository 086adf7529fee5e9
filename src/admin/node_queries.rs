//! Responds to the queries of other nodes.

#[cfg(test)]
mod tests;

use crate::cluster::plugin::PluginsQuery;
use crate::config::listeners::ListenerQuery;
use crate::config::metrics::query::ClientMetricsQuery;
use crate::console_api::clients::{ClientPageQuery, ClientQuery, VisibleClientsQuery};
use crate::console_api::explain::config::ConfigClientsQuery;
use crate::console_api::explain::service::ServiceClientsQuery;
use crate::console_api::instance_health::InstanceHealthQuery;
use crate::console_api::rate_limits::{PutRuleQuery, RulesQuery};
use crate::console_api::service_problems::ServiceProblemsQuery;
use crate::delivery::all_nodes::DeliveryStatusQuery;
use crate::delivery::polls::PollReceiptsQuery;
use crate::naming_clients::subscribers::SubscriberPageQuery;
use bytes::Bytes;
use futures_lite::future::BoxedLocal;
use nacre_api::http_api::Api;
use nacre_control::context::Context;
use nacre_control::query::handler::{QueryHandler, ReceivedQuery};
use nacre_control::query_table;

/// The queries of this crate to which a node responds.
static QUERIES: &[QueryHandler<Api>] = &[
    QueryHandler::new::<ClientMetricsQuery>(),
    QueryHandler::new::<ClientPageQuery>(),
    QueryHandler::new::<ClientQuery>(),
    QueryHandler::new::<ConfigClientsQuery>(),
    QueryHandler::new::<DeliveryStatusQuery>(),
    QueryHandler::new::<InstanceHealthQuery>(),
    QueryHandler::new::<ListenerQuery>(),
    QueryHandler::new::<PluginsQuery>(),
    QueryHandler::new::<PollReceiptsQuery>(),
    QueryHandler::new::<PutRuleQuery>(),
    QueryHandler::new::<RulesQuery>(),
    QueryHandler::new::<ServiceClientsQuery>(),
    QueryHandler::new::<ServiceProblemsQuery>(),
    QueryHandler::new::<SubscriberPageQuery>(),
    QueryHandler::new::<VisibleClientsQuery>(),
];

/// Handles a query from another node, on the Raft core. `cx` must be the health monitor's context.
/// An unknown or failed query gets an empty reply.
pub fn handle_node_query(api: Api, cx: Context, query: Bytes) -> BoxedLocal<Bytes> {
    Box::pin(async move { respond(&api, &cx, &query).await.unwrap_or_default() })
}

async fn respond(api: &Api, cx: &Context, query: &[u8]) -> Option<Bytes> {
    let query = ReceivedQuery::parse(query)?;
    if let Some(handler) = query_table::QUERIES.iter().find(|it| it.name == query.name) {
        return (handler.respond)(cx, query).await;
    }

    let handler = QUERIES.iter().find(|it| it.name == query.name)?;
    (handler.respond)(api, query).await
}
