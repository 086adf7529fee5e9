//! Streams every change that the client may read.

use super::access::Caller;
use super::error::RpcError;
use super::reader::StreamAccess;
use super::{RpcResult, decode_request};
use futures_lite::future;
use nacre_node::reactor::events::{EventBatch, EventReader};
use nacre_node::reactor::task_calls::ClientHandle;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::standard::Message;
use nacre_proto::typed::config::Key;
use nacre_proto::typed::events::event::Subject;
use nacre_proto::typed::events::{
    ConfigEvent, Event, InstanceEvent, WatchEventsRequest, WatchEventsResponse,
};
use nacre_proto::typed::naming::{Instance, Service};
use nacre_shards::auth::ResourceKind;
use nacre_shards::auth::enforcement::ALL_NAMESPACES;
use nacre_shards::auth::resource::{for_config, for_service};
use nacre_shards::config::function_mode::{FunctionMode, Module};
use nacre_shards::key::{ConfigName, PUBLIC};
use nacre_shards::message::event;
use nacre_shards::message::event::{Cause, EventFilter, Kind};
use nacre_shards::message::result::ErrorKind;
use nacre_shards::naming::host::Host;

const FILTER_ENTRIES_MAX: usize = 256;
const NAMESPACE_BYTES_MAX: usize = 128;

pub async fn watch_events(
    caller: &Caller<'_>,
    message: &[u8],
    client: &ClientHandle,
) -> RpcResult<Vec<u8>> {
    let request: WatchEventsRequest = decode_request(message)?;
    check_filter_limits(&request)
        .inspect_err(|_| caller.api.metrics.inc(Counter::LimitEventFilter))?;
    let filter = parse_filter(&request)?;
    let Caller { api, metadata, peer, .. } = caller;
    let mut reader = StreamAccess::new(&api.authenticator, (*metadata).clone(), *peer).await?;
    let all = request.namespaces.is_empty().then_some(ALL_NAMESPACES);
    for namespace in request.namespaces.iter().map(String::as_str).chain(all) {
        reader.observe_namespace(namespace, ResourceKind::Naming);
        reader.observe_namespace(namespace, ResourceKind::Config);
    }

    let shard_client = api.shard_client.clone();
    let started = EventReader::open(shard_client, api.cores, filter, &request.resume).await;
    let mut events = started.map_err(|error| match error.reason {
        ErrorKind::Invalid => RpcError::invalid("resume", error.text),
        _ => error.into(),
    })?;
    let mode = api.tables.modules().local();
    let mut batch = EventBatch { events: Vec::new(), is_lost: false };
    loop {
        let visible = batch.events.iter().filter(|event| is_visible(&reader, mode, event));
        let response = WatchEventsResponse {
            events: visible.map(|event| to_message(event)).collect(),
            resume: events.resume_token(),
            lost: batch.is_lost,
        };
        // Skip a batch if the client may read none of its events.
        if batch.events.is_empty() || !response.events.is_empty() {
            client.push(response.encode_to_vec()).await;
        }
        batch = future::or(reader.fail_when_revoked(), async { Ok(events.next().await?) }).await?;
        // A permission may be revoked, or the token expire, during the watch.
        reader.poll_permission_change()?;
    }
}

/// Limits the filter's size, as the stream holds it and every core matches each event to it.
fn check_filter_limits(request: &WatchEventsRequest) -> RpcResult<()> {
    let WatchEventsRequest { namespaces, kinds, .. } = request;
    for (field, entries) in [("namespaces", namespaces.len()), ("kinds", kinds.len())] {
        if entries > FILTER_ENTRIES_MAX {
            let text = format!("{field} has {entries} entries; the limit is {FILTER_ENTRIES_MAX}");
            return Err(RpcError::invalid(field, text));
        }
    }
    if namespaces.iter().any(|name| name.len() > NAMESPACE_BYTES_MAX) {
        let text = format!("a name in namespaces exceeds {NAMESPACE_BYTES_MAX} bytes");
        return Err(RpcError::invalid("namespaces", text));
    }
    Ok(())
}

fn parse_filter(request: &WatchEventsRequest) -> RpcResult<EventFilter> {
    let namespace = |name: &String| match name.trim() {
        "" => PUBLIC.into(),
        name => name.into(),
    };
    let kind = |number: &i32| {
        let at = usize::try_from(*number).ok().and_then(|number| number.checked_sub(1));
        let unknown = || {
            let max = Kind::ALL.len();
            RpcError::invalid("kinds", format!("invalid kind {number}: expected 1 to {max}"))
        };
        at.and_then(|at| Kind::ALL.get(at)).copied().ok_or_else(unknown)
    };
    Ok(EventFilter {
        namespaces: request.namespaces.iter().map(namespace).collect(),
        kinds: request.kinds.iter().map(kind).collect::<RpcResult<_>>()?,
    })
}

fn is_visible(reader: &StreamAccess, mode: FunctionMode, event: &event::Event) -> bool {
    match &event.subject {
        event::Subject::Instance { service, .. } => {
            mode.serves(Module::Naming) && reader.may_read(&for_service(service))
        }
        event::Subject::Config { key, .. } => {
            mode.serves(Module::Config) && reader.may_read(&for_config(key))
        }
    }
}

fn to_message(event: &event::Event) -> Event {
    let subject = match &event.subject {
        event::Subject::Instance { service, host, cause } => Subject::Instance(InstanceEvent {
            service: Some(Service {
                namespace: service.namespace().to_owned(),
                group: service.group().to_owned(),
                name: service.service().to_owned(),
            }),
            instance: Some(to_instance(host)),
            cause: match cause {
                Cause::Request => 1,
                Cause::Disconnect => 2,
                Cause::Heartbeat => 3,
                Cause::HealthCheck => 4,
                Cause::Node => 5,
            },
        }),
        event::Subject::Config { key, gray, md5, author } => {
            let ConfigName { data_id, group, namespace } = key.name();
            let [namespace, group, data_id] = [namespace, group, data_id].map(str::to_owned);
            Subject::Config(ConfigEvent {
                key: Some(Key { namespace, group, data_id }),
                gray: gray.to_string(),
                md5: md5.map(|md5| md5.to_hex()).unwrap_or_default(),
                user: author.user.to_string(),
                client_ip: author.ip.to_string(),
            })
        }
    };
    Event { kind: event.kind as i32 + 1, unix_ms: event.unix_ms, subject: Some(subject) }
}

fn to_instance(host: &Host) -> Instance {
    let pairs = host.metadata_pairs();
    Instance {
        ip: host.ip().to_owned(),
        port: u32::try_from(host.port()).unwrap_or_default(),
        cluster: host.cluster().to_owned(),
        weight: Some(host.weight()),
        enabled: Some(host.enabled()),
        healthy: Some(host.healthy()),
        persistent: !host.ephemeral(),
        metadata: pairs.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_kind_numbers_match_the_schema() {
        for (number, kind) in (1..).zip(Kind::ALL) {
            assert_eq!(kind as i32 + 1, number);
            let request = WatchEventsRequest { kinds: vec![number], ..Default::default() };
            assert_eq!(parse_filter(&request).expect("a kind").kinds, [kind]);
        }
        for kinds in [vec![0], vec![1, 7], vec![-1], vec![i32::MIN]] {
            let request = WatchEventsRequest { kinds, ..Default::default() };
            assert!(parse_filter(&request).expect_err("no kind").text.contains("1 to 6"));
        }
    }
}
