//! `SubscribeServiceRequest`: (un)subscribes to a service and returns its instances.

use super::{Outcome, UnaryCall, UnaryRequest};
use crate::auth::request::service_permission;
use crate::auth::resource::{Action, Resource};
use crate::home::HomeState;
use crate::home::turn::Turn;
use crate::key::ServiceKey;
use crate::message::waiter::QueryPurpose;
use crate::message::{CoreRequest, SubscribeRequest};
use crate::naming::check::Params;
use crate::naming::rules::NamingSettings;
use crate::naming::view::Filter;
use crate::response::naming::GrpcRejection;
use crate::validate::naming::{RawServiceName, check_clusters, check_params};
use nacre_proto::naming::SubscribeServiceRequest;

impl UnaryRequest for SubscribeServiceRequest<'_> {
    fn permission(&self) -> Option<(Action, Resource<'_>)> {
        service_permission(Action::Read, &self.namespace, &self.group_name, &self.service_name)
    }

    fn creates_subscription(&self) -> bool {
        true
    }

    fn handle(&self, home: &mut HomeState, call: &UnaryCall<'_>, turn: &mut Turn<'_>) -> Outcome {
        let waiter = call.waiter;
        let (service, filter, subscribe) = check_request(self, &home.cx.env.settings.naming)?;
        home.cx.conns.check_naming_client(&mut home.cx.env, waiter)?;
        let owner = home.owner_unless_busy(&service, turn)?;
        if subscribe {
            home.subscriptions.subscribe(&mut home.cx, waiter, &service, &filter)?;
            let filter = Box::new(filter);
            let accepted_ms = home.cx.conns.get(waiter.conn).map(|it| it.accepted_ms);
            let age_ms = accepted_ms.map(|ms| (turn.run_time_ms as u32).wrapping_sub(ms));
            let is_eager = home.cx.env.settings.push_delay_ms.is_some();
            let request = SubscribeRequest { waiter, service, filter, age_ms, is_eager };
            home.cx.env.queues.send(owner, CoreRequest::Subscribe(request), turn);
            return Ok(None);
        }

        let now_ms = turn.now.tick_ms;
        home.consumers.record_unsubscription(
            &home.cx,
            &home.subscriptions,
            waiter.conn,
            &service,
            now_ms,
        );

        // Queue capacity for the query was checked above. If this was the core's last subscriber,
        // unsubscribing also sends `NoSubscribers`, which uses the queue's reserved capacity.
        home.subscriptions.unsubscribe(&mut home.cx, waiter.conn, &service, &home.watchers, turn);
        let (filter, purpose) = (Box::new(filter), QueryPurpose::Unsubscribe);
        home.cx.env.queues.send(
            owner,
            CoreRequest::Query { waiter, service, filter, purpose },
            turn,
        );
        Ok(None)
    }
}

/// Validates the request. Returns the service, the instance filter and the `subscribe` flag.
pub fn check_request(
    request: &SubscribeServiceRequest<'_>,
    rules: &NamingSettings,
) -> Result<(ServiceKey, Filter, bool), GrpcRejection> {
    let name = RawServiceName::new(&request.namespace, &request.group_name, &request.service_name);
    let clusters = request.clusters.as_deref();
    check_params(&Params { clusters, ..name.params() }, rules)?;
    check_clusters(clusters.unwrap_or(""))?;
    let service = name.required_key()?;
    let filter = Filter { clusters: clusters.map(Into::into), healthy_only: false };
    Ok((service, filter, request.subscribe))
}
