//! Requests of gRPC connections: publishing, withdrawing and querying. The handlers have no state.

use crate::key::{Core, ServiceKey};
use crate::message::event::Cause;
use crate::message::waiter::{QueryPurpose, Waiter};
use crate::message::{CoreReply, Retain};
use crate::naming::host::Publication;
use crate::naming::services::ViewContext;
use crate::naming::view::{Filter, Frame, View};
use crate::owner::admission::admit;
use crate::owner::context::Context;
use crate::owner::retention::Retention;
use crate::response;
use nacre_proto::code::Code;
use nacre_proto::request::Kind;
use std::sync::Arc;

pub fn publish(
    cx: &mut Context<'_>,
    retention: &mut Retention,
    waiter: Waiter,
    key: &ServiceKey,
    publication: Box<Publication>,
) -> CoreReply {
    let (kind, answer): (_, fn() -> _) = match *publication {
        Publication::One(_) => (Kind::Instance, response::naming::registered),
        Publication::Batch(_) => (Kind::BatchInstance, response::naming::batch),
    };
    let publisher = waiter.conn.into();
    if let Err(rejection) = admit(cx, key, Some(publisher), &publication) {
        let is_published =
            cx.services.service(key).is_some_and(|it| it.publishers.get(publisher).is_some());
        let unpublished = (!is_published).then(|| key.clone());
        return CoreReply::Rejected { waiter, kind, rejection, unpublished };
    }
    match retention.put(cx, key, publisher, publication) {
        Ok(_) => done(waiter, answer),
        Err(text) if waiter.response_stream().is_some() => CoreReply::Answer {
            waiter,
            body: response::naming::exception(Code::InvalidParam.number(), &text),
        },
        Err(_) => CoreReply::Confirmed,
    }
}

pub fn withdraw(
    cx: &mut Context<'_>,
    retention: &mut Retention,
    waiter: Waiter,
    key: &ServiceKey,
) -> CoreReply {
    if let Some(id) = cx.services.find(key) {
        let cause = waiter.response_stream().map_or(Cause::Disconnect, |_| Cause::Request);
        if cause == Cause::Disconnect && retention.is_still_moving(id, waiter.conn.into()) {
            retention.retain(cx, key, waiter.conn.into(), Retain::Disconnected);
        } else {
            cx.take(id, waiter.conn.into(), cause);
        }
    }
    done(waiter, response::naming::deregistered)
}

pub fn query(
    cx: &mut Context<'_>,
    (from, waiter): (Core, Waiter),
    key: &ServiceKey,
    filter: &Filter,
    purpose: QueryPurpose,
) -> CoreReply {
    let showing = cx.env.showing();
    let mut followed = None;
    let info = match cx.services.find(key) {
        Some(id) => {
            let service = cx.services.get(id).expect("indexed services exist");
            let view = service.view(showing);
            followed = service.interest.contains(from).then_some(view.revision);
            if filter.clusters.as_deref() == Some("") && !filter.healthy_only {
                view.body(filter)
            } else if purpose == QueryPurpose::Query
                && let Err(rejection) = cx.env.tables.budget().admit_buffer(view.bytes())
            {
                let refusal = response::naming::Refusal::from(rejection);
                let body = refusal.body(nacre_proto::request::Kind::ServiceQuery);
                return CoreReply::Answer { waiter, body };
            } else {
                service.bodies().get(&view, filter)
            }
        }
        None => {
            let revision = cx.services.absent_revision(cx.now.unix_ms);
            nobody(key, revision, showing).body(filter)
        }
    };
    let body = match purpose {
        QueryPurpose::Query => response::naming::query(info),
        QueryPurpose::Unsubscribe => response::naming::subscribe(info),
    };
    match followed {
        Some(revision) => CoreReply::Queried { waiter, service: key.clone(), revision, body },
        None => CoreReply::Answer { waiter, body },
    }
}

/// The view of a service that is not in the table. It is not stored, so queries for random names
/// use no memory permanently.
pub fn nobody(key: &ServiceKey, revision: u64, showing: ViewContext<'_>) -> Arc<View> {
    let frame = Frame {
        service: key,
        revision,
        cache_ms: showing.cache_ms,
        metadata: None,
        hasher: showing.hasher,
    };
    Arc::new(View::build(&frame, std::iter::empty()))
}

pub fn done(waiter: Waiter, body: fn() -> crate::message::body::Body) -> CoreReply {
    match waiter.response_stream() {
        None => CoreReply::Confirmed,
        Some(_) => CoreReply::Answer { waiter, body: body() },
    }
}
