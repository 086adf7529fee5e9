//! The point whose rule limits a request (`wire/plugins.md` 7.4). The decision is in
//! `plugins::limits`.

use super::{Api, Endpoint, REFUSED_DELAY, Reply, config::Op};
use nacre_node::rate_limit::Point;
use nacre_transport::http1::header::{self, HeaderValue};
use nacre_transport::http1::{StatusCode, pause, reply};

/// Refuses a request that is beyond the limit of its point, after a second, as Nacos does.
pub async fn limited(api: &Api, endpoint: Endpoint) -> Option<Reply> {
    let now_ms = || api.authenticator.now().unix_ms;
    let over = api.facts.limits.check(point(endpoint)?, now_ms).err()?;
    pause(REFUSED_DELAY).await;
    let mut reply = reply::text(StatusCode::SERVICE_UNAVAILABLE, format!("{over}\n"));
    reply.headers_mut().insert(header::PRAGMA, HeaderValue::from_static("no-cache"));
    Some(reply)
}

fn point(endpoint: Endpoint) -> Option<Point> {
    Some(match endpoint {
        Endpoint::InstanceRegister | Endpoint::InstanceClient => Point::NamingInstanceRegister,
        Endpoint::InstanceDeregister => Point::NamingInstanceDeregister,
        Endpoint::InstanceUpdate | Endpoint::InstancePatch | Endpoint::InstancePartial => {
            Point::NamingInstanceUpdate
        }
        Endpoint::MetadataAdd | Endpoint::MetadataRemove => Point::NamingInstanceMetadataUpdate,
        Endpoint::InstanceDetail => Point::NamingInstanceQuery,
        Endpoint::InstanceList
        | Endpoint::HostList
        | Endpoint::AllHosts
        | Endpoint::DomainInstances => Point::NamingServiceSubscribe,
        Endpoint::InstanceBeat => Point::HttpHealthCheck,
        Endpoint::ServiceCreate => Point::NamingServiceRegister,
        Endpoint::ServiceDelete => Point::NamingServiceDeregister,
        Endpoint::ServiceUpdate => Point::NamingServiceUpdate,
        Endpoint::ServiceDetail => Point::NamingServiceQuery,
        Endpoint::ServiceList => Point::NamingServiceListQuery,
        Endpoint::Config(op) => return of_config(op),
        _ => return None,
    })
}

fn of_config(op: Op) -> Option<Point> {
    Some(match op {
        Op::Get | Op::Content | Op::ClientQuery | Op::Detail => Point::ConfigQuery,
        Op::Post | Op::Publish | Op::PublishGray | Op::Batch => Point::ConfigPublish,
        Op::Delete | Op::Remove | Op::RemoveGray => Point::ConfigRemove,
        Op::Poll => Point::ConfigListen,
        _ => return None,
    })
}
