//! Caches instance lists as encoded messages. The shards keep lists as JSON for Nacos clients, and
//! parsing it dominates the cost of a query.

use super::RpcResult;
use super::body_cache::BodyCache;
use super::error::RpcError;
use bytes::Bytes;
use nacre_proto::client::{Instance as Listed, ServiceInfo};
use nacre_proto::standard::Message;
use nacre_proto::typed::naming::{Instance, QueryInstancesResponse};
use nacre_runtime::heap;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::view::{Filter, View};
use nacre_transport::grpc::Status;

/// The latest message for each service and filter, with its revision, on one core.
#[derive(Debug, Default)]
pub struct ListCache(BodyCache<(ServiceKey, Filter), u64>);

impl ListCache {
    pub fn get_or_encode(&self, view: &View, filter: &Filter) -> RpcResult<Bytes> {
        let key = (view.service().clone(), filter.clone());
        if let Some(message) = self.0.get(&key, |revision| *revision == view.revision) {
            return Ok(message);
        }
        // Reserve memory for the JSON, its parsed form and the message.
        let _reservation = heap::reserve(view.json_len() * 3)
            .ok_or_else(|| CallError::busy(heap::RESPONSE_REJECTED))?;
        let message = parse_list(&view.body(filter))?.encode_to_vec();
        // Do not cache a service without instances: it gets a new revision on every query.
        if view.is_empty() {
            return Ok(message.into());
        }
        let key_bytes = key.0.text().len() + filter.clusters.as_deref().map_or(0, str::len);
        Ok(self.0.insert(key, key_bytes, view.revision, message))
    }
}

pub(super) fn to_proto(host: Listed) -> Instance {
    Instance {
        ip: host.ip,
        port: u32::try_from(host.port).unwrap_or_default(),
        cluster: host.cluster_name.unwrap_or_default(),
        weight: Some(host.weight),
        enabled: Some(host.enabled),
        healthy: Some(host.healthy),
        persistent: !host.ephemeral,
        metadata: host.metadata.unwrap_or_default().into_iter().collect(),
    }
}

/// Converts a JSON instance list to a `QueryInstancesResponse`. A full `SubscribeResponse` has the
/// same protobuf fields, so one encoding serves both the query and the subscribe call.
fn parse_list(list: &[u8]) -> RpcResult<QueryInstancesResponse> {
    let info: ServiceInfo = serde_json::from_slice(list).map_err(|error| {
        RpcError::new(Status::Internal, format!("failed to decode the instance list: {error}"))
    })?;
    let revision = u64::try_from(info.last_ref_time).unwrap_or_default();
    Ok(QueryInstancesResponse {
        instances: info.hosts.into_iter().map(to_proto).collect(),
        revision,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ahash::RandomState;
    use nacre_shards::key::Core;
    use nacre_shards::naming::host::{Host, IdGenerator};
    use nacre_shards::naming::view::ViewParams;
    use nacre_shards::time::Now;

    fn view(service: &str, revision: u64, ip: &str) -> View {
        let service = ServiceKey::new("public", "g", service).unwrap();
        let instance = nacre_proto::naming::Instance {
            ip: Some(ip.to_owned().into()),
            port: 80,
            ..Default::default()
        };
        let now = Now { tick_ms: 0, unix_ms: 1 };
        let host = Host::new(&instance, &service, &mut IdGenerator::new(Core(0)), now);
        let hasher = RandomState::with_seed(7);
        let service = &service;
        let frame = ViewParams { service, revision, cache_ms: 1, metadata: None, hasher: &hasher };
        View::build(&frame, std::iter::once(&host))
    }

    #[test]
    fn list_cache_keeps_the_latest_encoded_list_per_filter() {
        let lists = ListCache::default();
        let east = Filter { clusters: Some("east".into()), healthy_only: false };
        let summary = |view: &View, filter: &Filter| {
            let message = lists.get_or_encode(view, filter).expect("a list");
            let read = QueryInstancesResponse::decode(&message[..]).expect("a message");
            let ips: Vec<String> = read.instances.into_iter().map(|one| one.ip).collect();
            (read.revision, ips.join(","))
        };
        for (revision, ip) in [(7, "10.0.0.1"), (8, "10.0.0.2")] {
            let view = view("s", revision, ip);
            for _ in 0..2 {
                assert_eq!(summary(&view, &Filter::all()), (revision, ip.to_owned()));
                assert_eq!(summary(&view, &east), (revision, String::new()));
            }
        }
        assert_eq!(summary(&view("t", 8, "10.0.0.3"), &Filter::all()).1, "10.0.0.3");
        let message = || lists.get_or_encode(&view("s", 8, "10.0.0.2"), &east).expect("a list");
        let (first, second) = (message(), message());
        assert_eq!(first.as_ptr(), second.as_ptr());
    }
}
