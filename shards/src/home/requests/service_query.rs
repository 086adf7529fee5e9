//! Handles `ServiceQueryRequest`, which lists the instances of a service.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::request::service_permission;
use crate::auth::resource::{Action, Resource, for_service};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::key::ServiceKey;
use crate::message::CoreRequest;
use crate::message::body::Body;
use crate::message::waiter::QueryPurpose;
use crate::naming::check::Params;
use crate::naming::rules::NamingSettings;
use crate::naming::view::Filter;
use crate::response::naming::{GrpcRejection, query_service_response};
use crate::validate::naming::{RawServiceName, check_clusters, check_params};
use nacre_proto::naming::ServiceQueryRequest;

impl UnaryRequest for ServiceQueryRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        service_permission(Action::Read, &self.namespace, &self.group_name, &self.service_name)
    }

    fn creates_subscription(&self) -> bool {
        false
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let (service, filter) = validate_service_query(self, &home.cx.env.settings.naming)?;
        if let Some(body) = cached_response(home, &service, &filter) {
            home.cx.respond_if_fits(call.waiter, body, || for_service(&service), turn);
            return Ok(None);
        }
        let owner = home.owner_unless_busy(&service, turn)?;
        home.query_cache.on_query_sent(&service, call.waiter, &home.cx.env.tables);
        let (waiter, filter, purpose) = (call.waiter, Box::new(filter), QueryPurpose::Query);
        home.cx.env.queues.send(
            owner,
            CoreRequest::Query { waiter, service, filter, purpose },
            turn,
        );
        Ok(None)
    }
}

/// Builds the response without the owner core, if the query cache has the list.
fn cached_response(home: &HomeState, service: &ServiceKey, filter: &Filter) -> Option<Body> {
    let view = home.query_cache.get(service, &home.cx.env.tables)?;
    // While this core's subscribers lag behind the view, the owner's reply orders the pushes.
    let topic = home.subscriptions.find_topic(service);
    if topic.is_some_and(|topic| home.subscriptions.topics()[topic].revision < view.revision) {
        return None;
    }
    view.is_unfiltered_by(filter).then(|| query_service_response(view.message_body(filter)))
}

/// Validates the query. A blank service name is allowed, and yields an empty service.
pub fn validate_service_query(
    request: &ServiceQueryRequest<'_>,
    rules: &NamingSettings,
) -> Result<(ServiceKey, Filter), GrpcRejection> {
    let name = RawServiceName::new(&request.namespace, &request.group_name, &request.service_name);
    let clusters = request.cluster.as_deref().unwrap_or("");
    check_params(
        &Params { clusters: Some(clusters), port: Some(request.udp_port), ..name.params() },
        rules,
    )?;
    check_clusters(clusters)?;
    let filter = Filter { clusters: Some(clusters.into()), healthy_only: request.healthy_only };
    Ok((name.key()?, filter))
}
