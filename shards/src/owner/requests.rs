//! Stateless handlers for gRPC requests to register, deregister and query.

use crate::key::{Core, ServiceKey};
use crate::message::CoreReply;
use crate::message::inspection::clients::Address;
use crate::message::waiter::{QueryPurpose, Waiter};
use crate::naming::host::Publication;
use crate::naming::services::ViewContext;
use crate::naming::view::{Filter, View, ViewParams};
use crate::owner::admission::admit_among;
use crate::owner::context::Context;
use crate::owner::retention::Retention;
use crate::response;
use nacre_proto::code::Code;
use nacre_proto::request::Kind;
use std::sync::Arc;

pub fn register_instances(
    cx: &mut Context<'_>,
    retention: &mut Retention,
    waiter: Waiter,
    key: &ServiceKey,
    publication: Box<Publication>,
    age_ms: u32,
) -> CoreReply {
    let (kind, response): (_, fn() -> _) = match *publication {
        Publication::One(_) => (Kind::Instance, response::naming::register_response),
        Publication::Batch(_) => (Kind::BatchInstance, response::naming::batch_register_response),
    };
    let publisher = waiter.conn.into();
    let publishers = cx.services.service(key).map(|service| &service.publishers);
    let previous = publishers.and_then(|all| all.get(publisher));
    if let Err(rejection) = admit_among(cx, key, publishers, Some(publisher), &publication) {
        let unpublished = previous.is_none().then(|| key.clone());
        return CoreReply::Rejected { waiter, kind, rejection, unpublished };
    }

    let replaced = previous.and_then(|previous| replaced_address(previous, &publication));
    let writable = cx.services.check_not_mirrored(key);
    match writable.and_then(|()| retention.store_local(cx, key, publisher, publication)) {
        Ok(id) => {
            let has_moved = retention.has_just_moved(id, publisher);
            cx.services.on_connection_registered(cx.now, (id, publisher), age_ms.into(), has_moved);
            match replaced.filter(|_| waiter.response_stream().is_some()) {
                Some(addresses) => CoreReply::Replaced { waiter, service: key.clone(), addresses },
                None => success_reply(waiter, response),
            }
        }
        Err(text) if waiter.response_stream().is_some() => CoreReply::Response {
            waiter,
            body: response::naming::exception_response(Code::InvalidParam.number(), &text),
        },
        Err(_) => CoreReply::Confirmed,
    }
}

/// Both addresses, if one instance takes the place of another. A batch does so on purpose.
fn replaced_address(previous: &Publication, next: &Publication) -> Option<Box<[Address; 2]>> {
    let (Publication::One(previous), Publication::One(next)) = (previous, next) else {
        return None;
    };
    (!previous.has_addr(next.ip(), next.port())).then(|| Box::new([previous.into(), next.into()]))
}

pub fn deregister_instances(
    cx: &mut Context<'_>,
    retention: &mut Retention,
    waiter: Waiter,
    key: &ServiceKey,
) -> CoreReply {
    if let Some(id) = cx.services.find(key) {
        retention.on_withdrawn(cx, id, waiter.conn.into(), waiter.response_stream().is_some());
    }
    success_reply(waiter, response::naming::deregister_response)
}

pub fn query_service(
    cx: &mut Context<'_>,
    (from, waiter): (Core, Waiter),
    key: &ServiceKey,
    filter: &Filter,
    purpose: QueryPurpose,
) -> CoreReply {
    let context = cx.env.view_context();
    let mut subscribed_view = None;
    let mut lease = None;
    let reply =
        |body, view, lease| CoreReply::Queried { waiter, service: key.clone(), view, body, lease };
    let awaits_mirror = cx.services.awaits_mirror(key);
    if purpose == QueryPurpose::Query && awaits_mirror {
        return reply(response::naming::unloaded_mirror_response(Kind::ServiceQuery), None, None);
    }

    let info = match cx.services.find_with_sources(cx.now, cx.env, key) {
        Some(id) => {
            if purpose == QueryPurpose::Query {
                cx.services.record_query(cx.now, key, filter);
            }
            let service = cx.services.get(id).expect("indexed services exist");
            let view = service.view(context);
            if service.subscribed_cores.contains(from) && !awaits_mirror && cx.env.is_push_enabled()
            {
                subscribed_view = Some(Arc::clone(&view));
            }
            lease = service.lease_view();
            let is_filtered = filter.clusters.as_deref() != Some("") || filter.healthy_only;
            if is_filtered
                && purpose == QueryPurpose::Query
                && let Err(rejection) = cx.env.tables.budget().admit_buffer(view.json_len())
            {
                let error = response::naming::GrpcRejection::from(rejection);
                return reply(error.body(Kind::ServiceQuery), None, None);
            }
            view.message_body(filter)
        }
        None => {
            let revision = cx.services.revision_for_missing_service(cx.now.unix_ms);
            empty_view(key, revision, context).build_body(filter, true).into()
        }
    };
    let body = match purpose {
        QueryPurpose::Query => response::naming::query_service_response(info),
        QueryPurpose::Unsubscribe => response::naming::subscribe_response(info),
    };
    reply(body, subscribed_view, lease)
}

/// Returns the empty view of an unknown service. The view is not stored, so that queries for random
/// names cannot accumulate memory.
pub fn empty_view(key: &ServiceKey, revision: u64, context: ViewContext<'_>) -> Arc<View> {
    let frame = ViewParams {
        service: key,
        revision,
        cache_ms: context.cache_ms,
        metadata: None,
        hasher: context.hasher,
    };
    Arc::new(View::build(&frame, std::iter::empty()))
}

pub fn success_reply(waiter: Waiter, body: fn() -> crate::message::body::Body) -> CoreReply {
    match waiter.response_stream() {
        None => CoreReply::Confirmed,
        Some(_) => CoreReply::Response { waiter, body: body() },
    }
}
