//! Reads the timelines of all nodes.

use super::outages::observe::observe_services;
use super::outages::state::OutageState;
use super::reader::Reader;
use super::state::Timeline;
use crate::context::Context;
use crate::query::{NodeQuery, gather, local_address};
use nacre_messages::timeline::{
    AvailabilityHistory, ClockOffset, RelatedChanges, TimelineHistogram, TimelinePage,
    TimelineRequest,
};
use nacre_node::reactor::scan;
use nacre_proto::code::Code;
use nacre_runtime::executor::run_on_new_thread;
use nacre_runtime::panic::isolate;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::inspection::InstanceFilter;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::naming::history::hash_host;
use nacre_timeline::charts::{BUCKETS_MAX, Buckets, Counts, Levels};
use nacre_timeline::filter::{Filter, KindSet};
use nacre_timeline::page::{self, NodeRecords, PageRequest};
use nacre_timeline::record::{Category, Kind, Record, host_of};
use nacre_timeline::snapshot::{WINDOW_RECORDS, Window};
use nacre_transport::http1::lower_thread_priority;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const RELATED_ROWS_MAX: usize = 100;
const RECENT_ROWS_MAX: usize = 20;

/// A larger difference between two clocks can put an effect before its cause.
const CLOCK_OFFSET_MS_MAX: u64 = 1_000;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TimelineQuery {
    reader: Reader,
    filter: Filter,
    output: Output,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Output {
    Records(Window),
    Counts(Buckets),
    Levels(Buckets),
}

/// Only the requested output is filled.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct TimelineReply {
    recorded_since: u64,
    records: Vec<Record>,
    counts: Counts,
    levels: Levels,
    /// The node's clock when it received the query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    now_ms: Option<u64>,
}

impl NodeQuery for TimelineQuery {
    const NAME: &str = "Timeline";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = TimelineReply;

    async fn run_locally(&self, cx: &Context) -> Result<TimelineReply, CallError> {
        let timeline = cx.state::<Timeline>();
        if !timeline.is_enabled() {
            let text = "the timeline is disabled on this node; see nacre.timeline.enabled";
            return Err(CallError::new(ErrorKind::Invalid, Code::ApiFunctionDisabled, text));
        }
        let unopened = || CallError::busy("This node has not opened its timeline; see its log.");
        let snapshot = timeline.snapshot.load_full().ok_or_else(unopened)?;

        let Self { reader, filter, output } = self.clone();
        let filter = Filter { reader: reader.user.clone(), ..filter };
        let identities = cx.tables.identities().load_full();
        let node = local_address(cx);
        let now_ms = Some(cx.epoch.unix_ms());
        run_off_core(cx, move || {
            let mut reply = TimelineReply {
                recorded_since: snapshot.recorded_since,
                now_ms,
                ..Default::default()
            };
            reader.with_access(&identities, |access| match output {
                Output::Records(window) => {
                    reply.records = snapshot.select(&filter, window, access, &node)
                }
                Output::Counts(buckets) => reply.counts = snapshot.count(&filter, buckets, access),
                Output::Levels(buckets) => reply.levels = snapshot.levels(&filter, buckets, access),
            });
            reply
        })
        .await
    }
}

/// Runs a part of a query at low priority. Fails if too many are running.
pub async fn run_off_core<T: Send + 'static>(
    cx: &Context,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, CallError> {
    let busy = || CallError::busy("Too many timeline queries, please try again later.");
    let permit = cx.state::<Timeline>().admit_query().ok_or_else(busy)?;

    let result = run_on_new_thread("timeline-query", move || {
        let _permit = permit;
        lower_thread_priority();
        isolate("timeline", work).ok()
    });
    result.await.ok().flatten().ok_or_else(|| CallError::busy("The timeline query has failed."))
}

struct Replies {
    nodes: Vec<(String, TimelineReply)>,
    recorded_since: u64,
    silent: Vec<String>,
    clock_offsets: Vec<ClockOffset>,
}

/// Returns the offset of a node's clock, if the delays of the query cannot explain it.
fn clock_offset(node: &str, now_ms: u64, query_ms: &Range<u64>) -> Option<ClockOffset> {
    let nearest_ms = now_ms.max(query_ms.start).min(query_ms.end);
    let offset_ms = now_ms.checked_signed_diff(nearest_ms)?;
    (offset_ms.unsigned_abs() > CLOCK_OFFSET_MS_MAX)
        .then(|| ClockOffset { node: node.to_owned(), offset_ms })
}

impl Replies {
    async fn fetch(
        cx: &Context,
        reader: &Reader,
        filter: Filter,
        output: Output,
    ) -> Result<Self, CallError> {
        let query = TimelineQuery { reader: reader.clone(), filter, output };
        let sent_ms = cx.epoch.unix_ms();
        let (nodes, silent) = gather(cx, &query).await?.into_parts();
        let query_ms = sent_ms..cx.epoch.unix_ms();

        let clock_offsets = nodes
            .iter()
            .filter_map(|(node, it)| clock_offset(node, it.now_ms?, &query_ms))
            .collect();
        let recorded_since = nodes.iter().map(|(_, it)| it.recorded_since).min().unwrap_or(0);
        Ok(Self { nodes, recorded_since, silent, clock_offsets })
    }

    /// The gaps of the nodes that were replaced or removed.
    fn lost_timelines(&self, cx: &Context, filter: &Filter, window: Window) -> Vec<Record> {
        cx.state::<OutageState>().table().timelines.gaps(filter, window, self.recorded_since)
    }

    fn take_records(&mut self) -> NodeRecords {
        self.nodes.drain(..).map(|(node, reply)| (node, reply.records)).collect()
    }
}

/// Returns one page of the events that `reader` may see.
pub async fn fetch_page(
    cx: &Context,
    reader: &Reader,
    request: &TimelineRequest,
) -> Result<TimelinePage, CallError> {
    let filter = Filter::from_request(request).map_err(CallError::invalid)?;
    fetch_filtered(cx, reader, request, filter).await
}

async fn fetch_filtered(
    cx: &Context,
    reader: &Reader,
    request: &TimelineRequest,
    filter: Filter,
) -> Result<TimelinePage, CallError> {
    let page = PageRequest::new(request).map_err(CallError::invalid)?;
    let mut replies =
        Replies::fetch(cx, reader, filter.clone(), Output::Records(page.window)).await?;

    let mut records = replies.take_records();
    records.push((String::new(), replies.lost_timelines(cx, &filter, page.window)));
    let (rows, next) = run_off_core(cx, move || page.build(records)).await?;

    let Replies { recorded_since, silent, clock_offsets, .. } = replies;
    Ok(TimelinePage { rows, next, recorded_since, silent, clock_offsets })
}

/// Returns the latest events of some services and configs of one namespace.
pub(crate) async fn fetch_recent(
    cx: &Context,
    reader: &Reader,
    names: BTreeSet<ResourceName>,
    since: u64,
) -> Result<TimelinePage, CallError> {
    let Some(first) = names.first() else { return Ok(TimelinePage::default()) };
    let request = TimelineRequest {
        since,
        namespaces: vec![first.namespace.clone()],
        merge_requests: true,
        limit: Some(RECENT_ROWS_MAX),
        ..TimelineRequest::default()
    };

    let names = Vec::from_iter(names);
    let filter = Filter { names, ..Filter::from_request(&request).map_err(CallError::invalid)? };
    fetch_filtered(cx, reader, &request, filter).await
}

/// Returns the latest requests of operators that concern the services, newest first.
pub(crate) async fn fetch_actions(
    cx: &Context,
    reader: &Reader,
    services: BTreeSet<ResourceName>,
) -> Result<Vec<Record>, CallError> {
    if services.is_empty() {
        return Ok(Vec::new());
    }
    let filter = Filter {
        until: u64::MAX,
        kinds: KindSet::of(&[Kind::OperatorAction]),
        names: Vec::from_iter(services),
        ..Filter::default()
    };

    let window = Window::all(false);
    let mut replies = Replies::fetch(cx, reader, filter, Output::Records(window)).await?;
    run_off_core(cx, move || page::merge(replies.take_records(), window)).await
}

fn divide(period: &Range<u64>, count: u64) -> Result<Buckets, CallError> {
    match u16::try_from(count) {
        Ok(count @ 1..=BUCKETS_MAX) => Ok(Buckets::new(period.start, period.end, count)),
        _ => {
            Err(CallError::invalid(format!("invalid buckets {count}: expected 1 to {BUCKETS_MAX}")))
        }
    }
}

/// Counts the events in at most `buckets` intervals. The request must have an end.
pub async fn fetch_histogram(
    cx: &Context,
    reader: &Reader,
    request: &TimelineRequest,
    buckets: u64,
) -> Result<TimelineHistogram, CallError> {
    let filter = Filter::from_request(request).map_err(CallError::invalid)?;
    let buckets = divide(&(filter.since..filter.until), buckets)?;
    let replies = Replies::fetch(cx, reader, filter.clone(), Output::Counts(buckets)).await?;

    let mut counts = Counts::new(buckets);
    replies.nodes.iter().for_each(|(_, reply)| counts.merge(&reply.counts));
    for gap in replies.lost_timelines(cx, &filter, Window::all(true)) {
        counts.add_gap(buckets, gap.time, gap.time + gap.details.duration_ms.unwrap_or(0));
    }

    Ok(TimelineHistogram {
        since: buckets.since,
        interval_ms: buckets.interval_ms,
        instance: counts.series(Category::Instance),
        outage: counts.series(Category::Outage),
        config: counts.series(Category::Config),
        operator: counts.series(Category::Operator),
        node: counts.series(Category::Node),
        gap: counts.series(Category::Gap),
        recorded_since: replies.recorded_since,
        silent: replies.silent,
    })
}

fn service_filter(service: &ServiceKey) -> Filter {
    let [namespace, group, service] = service.parts().map(str::to_owned);
    Filter { namespaces: vec![namespace], group, service, until: u64::MAX, ..Filter::default() }
}

/// Returns a service's available instances over time. The reader must be permitted to read it.
pub async fn fetch_availability(
    cx: &Context,
    reader: &Reader,
    service: &ServiceKey,
    period: Range<u64>,
    buckets: u64,
) -> Result<AvailabilityHistory, CallError> {
    let buckets = divide(&period, buckets)?;
    let states = observe_services(cx, &[(service.parts().into(), false)]).await?;
    let current = states.first().filter(|_| super::convert::is_recorded(service));
    let current = current.map(|it| u64::from(it.available));

    let replies =
        Replies::fetch(cx, reader, service_filter(service), Output::Levels(buckets)).await?;
    let parts = Vec::from_iter(replies.nodes.into_iter().map(|(_, reply)| reply.levels));
    let (lowest, last) = Levels::merge(&parts, buckets, current, cx.epoch.unix_ms());

    let Buckets { since, interval_ms, .. } = buckets;
    Ok(AvailabilityHistory { since, interval_ms, lowest, last, silent: replies.silent })
}

/// Returns the changes that reached the hosts of a service's providers. The reader must be
/// permitted to read the service.
pub async fn fetch_related_changes(
    cx: &Context,
    reader: &Reader,
    service: &ServiceKey,
    period: Range<u64>,
) -> Result<RelatedChanges, CallError> {
    // Whoever was a provider in the period either still is, or has been removed since its start.
    let mut hosts = current_hosts(cx, service).await?;
    let kinds = KindSet::of(&[Kind::Removed]);
    let filter = Filter { since: period.start, kinds, ..service_filter(service) };
    let mut removals =
        Replies::fetch(cx, reader, filter, Output::Records(Window::all(true))).await?;

    let records = removals.take_records();
    let is_partial = records.iter().any(|(_, it)| it.len() >= WINDOW_RECORDS);
    let listeners = run_off_core(cx, move || {
        for record in records.iter().flat_map(|(_, records)| records) {
            let host = String::from_utf8_lossy(host_of(record.address.as_bytes()));
            hosts.extend(
                [&*host, &record.source].into_iter().filter(|it| !it.is_empty()).map(hash_host),
            );
        }
        Some(Vec::from_iter(hosts))
    })
    .await?;

    let kinds = KindSet::of(&[Kind::ConfigPublished, Kind::ConfigRemoved, Kind::RolloutStep]);
    let filter =
        Filter { since: period.start, until: period.end, kinds, listeners, ..Filter::default() };
    let mut related = RelatedChanges {
        rows: Vec::new(),
        uncertain: Vec::new(),
        truncated: is_partial,
        silent: removals.silent,
    };
    let records = fetch_latest(cx, reader, filter.clone(), &mut related).await?;
    let (mut uncertain, mut certain): (Vec<_>, Vec<_>) =
        records.into_iter().partition(|it| it.details.has_more_listeners);

    // Later changes of the same configs matter too: a fix finds no listener if all have crashed.
    let first_ms = BTreeMap::from_iter(certain.iter().map(|it| (it.name.clone(), it.time)));
    let is_certain =
        |record: &Record| first_ms.get(&record.name).is_some_and(|it| record.time >= *it);
    if !first_ms.is_empty() {
        let filter =
            Filter { listeners: None, names: first_ms.keys().cloned().collect(), ..filter };
        certain = fetch_latest(cx, reader, filter, &mut related).await?;
    }
    certain.retain(is_certain);
    uncertain.retain(|record| !is_certain(record));

    // Only some nodes have replied with their listeners of these.
    uncertain.iter_mut().for_each(|record| record.details.count = None);
    Ok(RelatedChanges {
        rows: page::to_rows(certain),
        uncertain: page::to_rows(uncertain),
        ..related
    })
}

/// Returns the latest records, newest first, and notes in `related` what is missing.
async fn fetch_latest(
    cx: &Context,
    reader: &Reader,
    filter: Filter,
    related: &mut RelatedChanges,
) -> Result<Vec<Record>, CallError> {
    let window = Window::all(false);
    let mut replies = Replies::fetch(cx, reader, filter, Output::Records(window)).await?;
    replies.silent.retain(|node| !related.silent.contains(node));
    related.silent.append(&mut replies.silent);

    let mut records = run_off_core(cx, move || page::merge(replies.take_records(), window)).await?;
    related.truncated |= records.len() > RELATED_ROWS_MAX;
    records.truncate(RELATED_ROWS_MAX);
    Ok(records)
}

async fn current_hosts(cx: &Context, service: &ServiceKey) -> Result<BTreeSet<u32>, CallError> {
    let [namespace, _, name] = service.parts().map(|part| Some(part.to_owned()));
    let filter = InstanceFilter { namespace, service: name };
    let mut pages = cx.core_query.scan(scan::Instances { filter });

    let mut hosts = BTreeSet::new();
    while let Some(rows) = pages.next_page().await? {
        let own = rows.iter().filter(|(key, _)| key == service).flat_map(|(_, hosts)| hosts);
        hosts.extend(own.map(|host| hash_host(host.ip())));
    }
    Ok(hosts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_reply_is_no_clock_offset() {
        let offset = |now_ms| clock_offset("n", now_ms, &(50_000..55_000)).map(|it| it.offset_ms);
        assert_eq!([49_000, 54_000, 56_000].map(offset), [None; 3]);
        assert_eq!([20_000, 57_000].map(offset), [Some(-30_000), Some(2_000)]);
    }
}
