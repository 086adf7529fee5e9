//! Lists of instances as messages, kept for those who ask for the same list next. The shards keep
//! lists as JSON, for clients of Nacos, and reading it costs more than all else in a query.

use super::Outcome;
use super::refusal::Refusal;
use ahash::RandomState;
use nacre_proto::client::{Instance as Listed, ServiceInfo};
use nacre_proto::standard::Message;
use nacre_proto::typed::naming::{Instance, QueryInstancesResponse};
use nacre_runtime::heap;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::answer::Refused;
use nacre_shards::naming::view::{Filter, View};
use nacre_transport::grpc::Status;
use std::cell::RefCell;
use std::collections::HashMap;

/// Bytes of messages kept on a core. Beyond it all are forgotten.
const KEPT_BYTES_MAX: usize = 4 << 20;

/// Bytes that count for each message besides its own.
const OVERHEAD_BYTES: usize = 128;

/// Filters of a service whose messages are kept.
const FILTERS_MAX: usize = 16;

/// The latest messages of one core.
#[derive(Debug, Default)]
pub struct Lists {
    kept: RefCell<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    /// One for each filter in use; a newer one replaces the older.
    messages: HashMap<ServiceKey, Vec<Known>, RandomState>,
    bytes: usize,
}

#[derive(Debug)]
struct Known {
    filter: Filter,
    revision: u64,
    message: Vec<u8>,
}

impl Lists {
    /// What a filter shows of a service, as a message. One revision of a service never has two
    /// contents.
    pub fn message(&self, view: &View, filter: &Filter) -> Outcome<Vec<u8>> {
        if let Some(known) = self.kept.borrow().find(view, filter) {
            return Ok(known.message.clone());
        }
        // The JSON, its parsed form and the message.
        let _room = heap::reserve(view.bytes() * 3)
            .ok_or_else(|| Refused::busy(heap::RESPONSE_REJECTED))?;
        let message = instances(&view.body(filter))?.encode_to_vec();
        // Services that nobody has registered have a new revision each time.
        if !view.is_empty() {
            self.kept.borrow_mut().keep(view, filter, &message);
        }
        Ok(message)
    }
}

impl Kept {
    fn find(&self, view: &View, filter: &Filter) -> Option<&Known> {
        let known = self.messages.get(view.service())?;
        known.iter().find(|known| known.revision == view.revision && known.filter == *filter)
    }

    fn keep(&mut self, view: &View, filter: &Filter, message: &[u8]) {
        let bytes = message.len() + OVERHEAD_BYTES;
        if self.bytes + bytes > KEPT_BYTES_MAX {
            *self = Self::default();
        }
        if bytes > KEPT_BYTES_MAX {
            return;
        }
        let known = self.messages.entry(view.service().clone()).or_default();
        let older = known.iter().position(|known| known.filter == *filter);
        if let Some(at) = older.or((known.len() >= FILTERS_MAX).then_some(0)) {
            self.bytes -= known.swap_remove(at).message.len() + OVERHEAD_BYTES;
        }
        self.bytes += bytes;
        let (filter, revision) = (filter.clone(), view.revision);
        known.push(Known { filter, revision, message: message.to_vec() });
    }
}

/// `SubscribeResponse` has the same fields, so one encoding serves both calls.
fn instances(list: &[u8]) -> Outcome<QueryInstancesResponse> {
    let info: ServiceInfo = serde_json::from_slice(list).map_err(|error| {
        Refusal::new(Status::Internal, format!("failed to decode the instance list: {error}"))
    })?;
    let instance = |host: Listed| Instance {
        ip: host.ip,
        port: u32::try_from(host.port).unwrap_or_default(),
        cluster: host.cluster_name.unwrap_or_default(),
        weight: Some(host.weight),
        enabled: Some(host.enabled),
        healthy: Some(host.healthy),
        persistent: !host.ephemeral,
        metadata: host.metadata.unwrap_or_default().into_iter().collect(),
    };
    let revision = u64::try_from(info.last_ref_time).unwrap_or_default();
    Ok(QueryInstancesResponse {
        instances: info.hosts.into_iter().map(instance).collect(),
        revision,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::key::Core;
    use nacre_shards::naming::host::{Host, Ids};
    use nacre_shards::naming::view::Frame;
    use nacre_shards::time::Now;

    /// The state of a service with one instance.
    fn view(service: &str, revision: u64, ip: &str) -> View {
        let service = ServiceKey::new("public", "g", service).unwrap();
        let instance = nacre_proto::naming::Instance {
            ip: Some(ip.to_owned().into()),
            port: 80,
            ..Default::default()
        };
        let now = Now { tick_ms: 0, unix_ms: 1 };
        let host = Host::new(&instance, &service, &mut Ids::new(Core(0)), now);
        let hasher = RandomState::with_seed(7);
        let service = &service;
        let frame = Frame { service, revision, cache_ms: 1, metadata: None, hasher: &hasher };
        View::build(&frame, std::iter::once(&host))
    }

    #[test]
    fn the_latest_message_of_each_filter_is_kept() {
        let lists = Lists::default();
        let east = Filter { clusters: Some("east".into()), healthy_only: false };
        let shown = |view: &View, filter: &Filter| {
            let message = lists.message(view, filter).expect("a list");
            let read = QueryInstancesResponse::decode(&message[..]).expect("a message");
            let ips: Vec<String> = read.instances.into_iter().map(|one| one.ip).collect();
            (read.revision, ips.join(","))
        };
        for (revision, ip) in [(7, "10.0.0.1"), (8, "10.0.0.2")] {
            let view = view("s", revision, ip);
            for _ in 0..2 {
                assert_eq!(shown(&view, &Filter::all()), (revision, ip.to_owned()));
                assert_eq!(shown(&view, &east), (revision, String::new()));
            }
        }
        assert_eq!(shown(&view("t", 8, "10.0.0.3"), &Filter::all()).1, "10.0.0.3");
        let kept = lists.kept.borrow();
        assert_eq!(kept.messages.values().map(Vec::len).sum::<usize>(), 3);
        let known = kept.messages.values().flatten();
        let bytes: usize = known.map(|known| known.message.len() + OVERHEAD_BYTES).sum();
        assert_eq!(kept.bytes, bytes);
    }

    #[test]
    fn what_is_kept_has_a_limit() {
        let lists = Lists::default();
        for number in 0..KEPT_BYTES_MAX / OVERHEAD_BYTES {
            let view = view(&format!("s{number}"), 1, "10.0.0.1");
            lists.message(&view, &Filter::all()).expect("a list");
            assert!(lists.kept.borrow().bytes <= KEPT_BYTES_MAX);
        }
        assert!(lists.kept.borrow().messages.len() < KEPT_BYTES_MAX / OVERHEAD_BYTES);
    }
}
