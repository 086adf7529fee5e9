//! Watches the instances of a service.
//!
//! A server keeps a service for some time after its last instance has left. If a stream begins with
//! an empty list of a service that the server does not have, the server may have lost its data, so
//! the last list is retained.
//!
//! A server without a quorum rejects the stream if it may have missed changes of persistent
//! instances. If the agent has no list, a query provides an unconfirmed one instead.

use super::WatchState;
use crate::client::Connection;
use crate::client::grpc::{CallError, PERMISSION_DENIED, Responses, UNAVAILABLE};
use crate::store::{self, Instance, Origin, Slot};
use nacre_proto::typed::naming::{
    ListServicesRequest, ListServicesResponse, QueryInstancesRequest, QueryInstancesResponse,
    Service, SubscribeRequest, SubscribeResponse,
};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

const SUBSCRIBE: &str = "/nacre.naming.v1.NamingService/Subscribe";
const QUERY_INSTANCES: &str = "/nacre.naming.v1.NamingService/QueryInstances";
const LIST_SERVICES: &str = "/nacre.naming.v1.NamingService/ListServices";

/// The largest page that a server accepts.
const PAGE_SIZE: u32 = 1_000;

const LIST_RETAINED_ERROR: &str = "the service has 0 healthy instances, but the server may have lost its \
                        data; keeping the last list for `retain-instances`";

pub(super) async fn watch_service(watch: WatchState, slot: Slot<Vec<Instance>>) {
    let (context, retained_until) = (&watch.context, Cell::new(None));
    let retention = context.settings.retain_instances;
    let last_list = || store::slot_value(&slot).filter(|list| !list.is_empty());
    let attempt = async |connection: &Connection| {
        let read = async |mut responses: Responses| -> Result<(), CallError> {
            let mut response: SubscribeResponse = responses.next().await?;
            while response.instances.is_empty()
                && !retention.is_zero()
                && let Some(list) = last_list()
                && !server_lists_service(&watch, connection).await?
            {
                watch.report_failure(LIST_RETAINED_ERROR);
                // Mark the retained list as confirmed: no server has a better one to wait for.
                context.store.update(&slot, list.to_vec(), Origin::Confirmed);
                let deadline = retained_until.get().unwrap_or(Instant::now() + retention);
                retained_until.set(Some(deadline));
                let Ok(next) = timeout_at(deadline, responses.next()).await else { break };
                response = next?;
            }
            retained_until.set(None);
            watch.mark_live();
            loop {
                let instances = store::enabled_instances(response.instances);
                context.store.update(&slot, instances, Origin::Confirmed);
                response = responses.next().await?;
            }
        };
        let request = SubscribeRequest {
            service: Some(super::qualified_service(context, &watch.key)),
            // Given any nonzero revision, a newly started server delays an empty list until
            // providers have had time to re-register. Send 1 if there is a list, because its real
            // revision could be ahead of the server's clock.
            after_revision: last_list().is_some().into(),
            require_current: true,
            ..SubscribeRequest::default()
        };
        let result = context.client.call_streaming(connection, SUBSCRIBE, &request, read).await;
        let is_rejected = matches!(result, Err(CallError::Status(UNAVAILABLE, _)));
        if is_rejected && store::value_source(&slot).is_none() {
            let request = QueryInstancesRequest { service: request.service, ..Default::default() };
            let query = context.client.unary(connection, QUERY_INSTANCES, &request, Duration::ZERO);
            let QueryInstancesResponse { instances, .. } = query.await?;
            context.store.update(&slot, store::enabled_instances(instances), Origin::Unconfirmed);
        }
        result
    };
    watch.run_with_retries(attempt).await;
}

/// Whether the server's service list has the watched service. False if listing is not permitted.
async fn server_lists_service(
    watch: &WatchState,
    connection: &Connection,
) -> Result<bool, CallError> {
    for page in 1.. {
        match list_service_names(watch, connection, page).await {
            Ok(names) if names.contains(&watch.key.name) => return Ok(true),
            Ok(names) if names.len() == PAGE_SIZE as usize => {}
            Ok(_) | Err(CallError::Status(PERMISSION_DENIED, _)) => break,
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}

pub(super) async fn list_service_names(
    watch: &WatchState,
    connection: &Connection,
    page: u32,
) -> Result<Vec<String>, CallError> {
    let Service { namespace, group, .. } = super::qualified_service(&watch.context, &watch.key);
    let request = ListServicesRequest { namespace, group, page, page_size: PAGE_SIZE };
    let call = watch.context.client.unary(connection, LIST_SERVICES, &request, Duration::ZERO);
    call.await.map(|response: ListServicesResponse| response.names)
}
