//! A service at one revision, immutable and shared between cores.
//!
//! A view is encoded once: the default body (`clusters` `""`, unhealthy instances included) with
//! every enabled instance, followed by the disabled ones. The body for a filter is assembled from
//! slices of that text.

use crate::key::ServiceKey;
use crate::limits::{FILTERED_BODIES_MAX, FILTERED_BYTES_MAX, VIEW_BYTES_MAX};
use crate::naming::check::is_blank;
use crate::naming::digits::Decimal;
use crate::naming::host::{EscapedName, Host};
use crate::naming::linked::{SOURCES_MAX, SourceSelection};
use ahash::RandomState;
use bytes::Bytes;
use nacre_proto::json;
use std::borrow::Borrow;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

mod api;
mod diff;
mod lease;
mod protection;

pub use api::HostState;
pub use diff::ViewDiff;
pub use lease::ViewLease;
pub use protection::Protection;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Filter {
    /// Comma-separated cluster names; `None` or blank selects all. A response echoes it if set.
    pub clusters: Option<Box<str>>,
    pub healthy_only: bool,
}

impl Filter {
    /// The filter that every SDK subscribes with: all clusters, including unhealthy instances.
    pub fn all() -> Self {
        Self { clusters: Some("".into()), healthy_only: false }
    }

    pub fn selects_cluster(&self, cluster: &str) -> bool {
        self.selected_clusters().is_none_or(|mut all| all.any(|other| other == cluster))
    }

    /// The clusters to select, or `None` for all (`naming.md` 5.2, step 1).
    fn selected_clusters(&self) -> Option<impl Iterator<Item = &str>> {
        let clusters = self.clusters.as_deref().filter(|clusters| !is_blank(clusters))?;
        let mut parts = clusters.split(',').filter(|part| !part.is_empty()).peekable();
        // Java splits a string of only commas into no parts, which selects all clusters.
        parts.peek()?;
        Some(parts)
    }
}

/// A service's explicit settings, set through the console or the API; a registration creates none.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ServiceMetadata {
    /// If at most this fraction is healthy, all instances are reported healthy. Negative means 0.
    pub protect_threshold: f32,
}

/// A snapshot of all instances of a service at one revision, encoded as JSON.
#[derive(Debug, PartialEq)]
pub struct View {
    /// Strictly increasing per service. Sent as `lastRefTime`; Go clients ignore a repeated value.
    pub revision: u64,
    /// The monotonic time until which pushes of the whole list wait for further changes.
    pub(crate) push_due_ms: u64,
    /// The number of clusters that have an available instance; at most 64.
    pub(crate) available_clusters: u32,
    cache_ms: u64,
    service: ServiceKey,
    metadata: Option<ServiceMetadata>,
    /// The settings of a linked service's sources; `None` if no source has any.
    source_metadata: Option<Box<SourceMetadata>>,
    /// The JSON list of enabled instances (without protect threshold), then the disabled ones.
    text: Bytes,
    /// The prebuilt instance list JSON for [`Filter::all`].
    body: Bytes,
    hosts: Box<[HostSpan]>,
    clusters: Box<[Box<str>]>,
}

type SourceMetadata = [Option<ServiceMetadata>; SOURCES_MAX];

#[derive(Debug, Clone, Copy, PartialEq)]
struct HostSpan {
    start: u32,
    bytes: u32,
    /// Byte offset of the JSON value of `healthy`, relative to `start`.
    healthy_at: u32,
    /// Index into `View::clusters`, combined with the origin, `HEALTHY_BIT` and `ENABLED_BIT`.
    cluster: u32,
}

const HEALTHY_BIT: u32 = 1 << 31;
const ENABLED_BIT: u32 = 1 << 30;
const ORIGIN_SHIFT: u32 = 27;

const _: () = assert!(size_of::<HostSpan>() == 16);
const _: () = assert!(SOURCES_MAX < (ENABLED_BIT >> ORIGIN_SHIFT) as usize);
// Offsets fit in 32 bits: the last instance starts below the limit, and came in one gRPC message.
const _: () = assert!(VIEW_BYTES_MAX < u32::MAX as usize / 2);

impl HostSpan {
    fn is_healthy(self) -> bool {
        self.cluster & HEALTHY_BIT != 0
    }

    fn is_enabled(self) -> bool {
        self.cluster & ENABLED_BIT != 0
    }

    fn cluster_number(self) -> usize {
        (self.cluster & ((1 << ORIGIN_SHIFT) - 1)) as usize
    }

    fn origin(self) -> usize {
        ((self.cluster & !(HEALTHY_BIT | ENABLED_BIT)) >> ORIGIN_SHIFT) as usize
    }
}

/// Numbers the origins of instances: 0 is the service itself, and its sources follow in order.
fn origin_of(source: Option<usize>) -> usize {
    source.map_or(0, |index| index + 1)
}

#[derive(Debug, Clone)]
pub struct ViewParams<'a> {
    pub service: &'a ServiceKey,
    pub revision: u64,
    pub cache_ms: u64,
    pub metadata: Option<ServiceMetadata>,
    /// The randomly seeded hasher for hash tables whose keys are chosen by clients.
    pub hasher: &'a RandomState,
}

/// Up to this many instances or clusters, duplicates are found by comparing all pairs.
const LINEAR_SEARCH_MAX: usize = 8;

impl View {
    /// Builds the view, listing equal instances once (`naming.md` 5.1). About 0.1 µs per instance.
    pub fn build<'h>(frame: &ViewParams<'_>, hosts: impl Iterator<Item = &'h Host>) -> Self {
        let hosts = distinct_hosts(hosts.collect(), frame.hasher);
        Self::encode(frame, hosts.iter().map(|host| (None, *host)), None)
    }

    /// Builds the view of a linked service from its `own` instances and those of its included
    /// sources. The protect threshold of each applies only to its own instances.
    pub fn build_linked(
        frame: &ViewParams<'_>,
        own: &[impl Borrow<Host>],
        selection: &SourceSelection,
    ) -> Self {
        let hosts = distinct_hosts(selection.merge(own), frame.hasher);
        let sources = selection.included_sources();
        let metadata: SourceMetadata =
            std::array::from_fn(|index| sources.get(index)?.copy.as_ref()?.metadata);
        let metadata = metadata.iter().any(Option::is_some).then(|| Box::new(metadata));
        Self::encode(frame, hosts.iter().copied(), metadata)
    }

    /// Encodes distinct instances, each with the index of its source.
    fn encode<'h>(
        frame: &ViewParams<'_>,
        hosts: impl ExactSizeIterator<Item = (Option<usize>, &'h Host)> + Clone,
        source_metadata: Option<Box<SourceMetadata>>,
    ) -> Self {
        let mut writer = ViewWriter::new(frame, hosts.clone().map(|(_, host)| host));
        for (source, host) in hosts.clone().filter(|(_, host)| host.enabled()) {
            writer.push(source, host);
        }
        writer.text.extend_from_slice(TAIL_START.as_bytes());
        write_tail(&mut writer.text, frame.revision, false);
        let body_bytes = writer.text.len();
        for (source, host) in hosts.filter(|(_, host)| !host.enabled()) {
            writer.push(source, host);
        }
        let text = Bytes::from(writer.text.into_boxed_slice());
        let mut view = Self {
            revision: frame.revision,
            push_due_ms: 0,
            available_clusters: writer.available_clusters.count_ones(),
            cache_ms: frame.cache_ms,
            service: frame.service.clone(),
            metadata: frame.metadata,
            source_metadata,
            body: text.slice(..body_bytes),
            text,
            hosts: writer.spans.into_boxed_slice(),
            clusters: writer.clusters.into_boxed_slice(),
        };
        if view.has_metadata() {
            view.body = view.build_body(&Filter::all(), true);
        }
        view
    }

    /// Returns an empty view at the same revision, for users who may not read the service.
    pub fn without_instances(&self) -> Self {
        let Self { revision, cache_ms, ref service, .. } = *self;
        // The seed is irrelevant, because an empty view hashes nothing.
        let hasher = &RandomState::with_seeds(0, 0, 0, 0);
        Self::build(&ViewParams { service, revision, cache_ms, metadata: None, hasher }, [].iter())
    }

    pub fn service(&self) -> &ServiceKey {
        &self.service
    }

    /// The number of published instances, including disabled ones.
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// Approximate size of the largest instance list JSON that any filter can produce.
    pub fn json_len(&self) -> usize {
        self.text.len()
    }

    /// The `ServiceInfo` JSON for a filter. Reuses the body of [`Filter::all`] if it is identical.
    pub fn body(&self, filter: &Filter) -> Bytes {
        self.prebuilt_body(filter).unwrap_or_else(|| self.build_body(filter, true))
    }

    /// The length of [`Self::body`], without building it. Escapes in names are not counted.
    pub(crate) fn body_len(&self, filter: &Filter) -> usize {
        match self.prebuilt_body(filter) {
            Some(body) => body.len(),
            None => self.selection_len(&self.select_hosts(filter, true), filter),
        }
    }

    fn selection_len(&self, selected: &[HostSpan], filter: &Filter) -> usize {
        let bytes = selected.iter().map(|span| span.bytes as usize + 1).sum::<usize>();
        let clusters = filter.clusters.as_deref();
        let frame = envelope_json_len(&self.service, clusters, self.cache_ms, self.revision);
        bytes.saturating_sub(1) + frame
    }

    /// Returns the JSON prebuilt for [`Filter::all`], if `filter` would produce the same JSON.
    pub(crate) fn prebuilt_body(&self, filter: &Filter) -> Option<Bytes> {
        let is_unfiltered = filter.clusters.as_deref() == Some("");
        let unhealthy = |span: &HostSpan| span.is_enabled() && !span.is_healthy();
        let same = is_unfiltered && !(filter.healthy_only && self.hosts.iter().any(unhealthy));
        same.then(|| self.body.clone())
    }

    /// Builds the body for a filter (`naming.md` 5.2). Only admins pass `enabled_only = false`.
    pub fn build_body(&self, filter: &Filter, enabled_only: bool) -> Bytes {
        let selected = self.select_hosts(filter, enabled_only);
        let protection = self.protection_of(&selected);
        let mut out = Vec::with_capacity(self.selection_len(&selected, filter));
        write_head(&mut out, &self.service, filter.clusters.as_deref(), self.cache_ms);
        for (at, span) in selected.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            self.write_host(&mut out, *span, protection);
        }
        out.extend_from_slice(TAIL_START.as_bytes());
        write_tail(&mut out, self.revision, protection.is_active());
        Bytes::from(out.into_boxed_slice())
    }

    fn select_hosts(&self, filter: &Filter, enabled_only: bool) -> Vec<HostSpan> {
        let clusters: Option<Vec<bool>> = filter.selected_clusters().map(|parts| {
            let parts: HashSet<&str> = parts.collect();
            self.clusters.iter().map(|name| parts.contains(&**name)).collect()
        });
        let is_selected = |span: &&HostSpan| {
            (!enabled_only || span.is_enabled())
                && (!filter.healthy_only || span.is_healthy())
                && clusters.as_ref().is_none_or(|clusters| clusters[span.cluster_number()])
        };
        self.hosts.iter().filter(is_selected).copied().collect()
    }

    fn write_host(&self, out: &mut Vec<u8>, span: HostSpan, protection: Protection) {
        let text = &self.text[span.start as usize..][..span.bytes as usize];
        if span.is_healthy() || !protection.covers_host(span) {
            return out.extend_from_slice(text);
        }
        let (before, after) = text.split_at(span.healthy_at as usize);
        out.extend_from_slice(before);
        out.extend_from_slice(b"true");
        out.extend_from_slice(&after[b"false".len()..]);
    }
}

struct ViewWriter<'a> {
    grouped: EscapedName,
    text: Vec<u8>,
    spans: Vec<HostSpan>,
    clusters: Vec<Box<str>>,
    /// One bit for the index of each cluster that has an available instance, modulo 64.
    available_clusters: u64,
    /// Maps cluster names to their indices, for all clusters after the first [`LINEAR_SEARCH_MAX`].
    index: HashMap<&'a str, u32, RandomState>,
}

impl<'a> ViewWriter<'a> {
    fn new<'h>(frame: &ViewParams<'a>, hosts: impl ExactSizeIterator<Item = &'h Host>) -> Self {
        let count = hosts.len();
        let grouped = EscapedName::new(frame.service);
        // Reserve one comma per instance, although the last instance needs none.
        let bytes = hosts.map(|host| host.json_len_hint(&grouped) + 1).sum::<usize>();
        let bytes = bytes.saturating_sub(1).min(VIEW_BYTES_MAX)
            + envelope_json_len(frame.service, Some(""), frame.cache_ms, frame.revision);
        let mut text = Vec::with_capacity(bytes);
        write_head(&mut text, frame.service, Some(""), frame.cache_ms);
        Self {
            grouped,
            text,
            spans: Vec::with_capacity(count),
            clusters: Vec::new(),
            available_clusters: 0,
            index: HashMap::with_hasher(frame.hasher.clone()),
        }
    }

    /// Appends an instance, unless the view has reached its maximum size.
    fn push<'h: 'a>(&mut self, source: Option<usize>, host: &'h Host) {
        if self.text.len() >= VIEW_BYTES_MAX {
            return;
        }
        if self.text.last() == Some(&b'}') && !self.spans.is_empty() {
            self.text.push(b',');
        }
        let start = self.text.len();
        let healthy_at = host.write_json(&self.grouped, &mut self.text);
        let cluster = self.cluster_index(host.cluster());
        self.available_clusters |= u64::from(host.is_available()) << (cluster % u64::BITS);
        let healthy = if host.healthy() { HEALTHY_BIT } else { 0 };
        let enabled = if host.enabled() { ENABLED_BIT } else { 0 };
        let origin = (origin_of(source) as u32) << ORIGIN_SHIFT;
        self.spans.push(HostSpan {
            start: start as u32,
            bytes: (self.text.len() - start) as u32,
            healthy_at: healthy_at as u32,
            cluster: cluster | origin | healthy | enabled,
        });
    }

    fn cluster_index(&mut self, name: &'a str) -> u32 {
        let listed = &self.clusters[..self.clusters.len().min(LINEAR_SEARCH_MAX)];
        if let Some(at) = listed.iter().position(|listed| **listed == *name) {
            return at as u32;
        }
        let next = self.clusters.len() as u32;
        if self.clusters.len() < LINEAR_SEARCH_MAX {
            self.clusters.push(name.into());
            return next;
        }
        let index = *self.index.entry(name).or_insert(next);
        if index == next {
            self.clusters.push(name.into());
        }
        index
    }
}

/// Returns the offset of the JSON key `allIps`, and the rest of the body with that key spelled
/// `allIPs`. No user data follows the key, so its last occurrence is the right one.
pub(crate) fn tail_with_legacy_all_ips(body: &[u8]) -> Option<(usize, Vec<u8>)> {
    const NAME: &[u8] = b"\"allIps\"";
    let at = body.windows(NAME.len()).rposition(|window| window == NAME)?;
    Some((at, [b"\"allIPs\"".as_slice(), &body[at + NAME.len()..]].concat()))
}

const TAIL_START: &str = "],\"lastRefTime\":";

fn write_head(out: &mut Vec<u8>, service: &ServiceKey, clusters: Option<&str>, cache_ms: u64) {
    out.extend_from_slice(b"{\"name\":");
    json::write_string(out, service.service());
    out.extend_from_slice(b",\"groupName\":");
    json::write_string(out, service.group());
    if let Some(clusters) = clusters {
        out.extend_from_slice(b",\"clusters\":");
        json::write_string(out, clusters);
    }
    out.extend_from_slice(b",\"cacheMillis\":");
    out.extend_from_slice(Decimal::new(cache_ms).as_str().as_bytes());
    out.extend_from_slice(b",\"hosts\":[");
}

fn write_tail(out: &mut Vec<u8>, revision: u64, protected: bool) {
    out.extend_from_slice(Decimal::new(revision).as_str().as_bytes());
    out.extend_from_slice(b",\"checksum\":\"\",\"allIps\":false,\"reachProtectionThreshold\":");
    json::write_bool(out, protected);
    out.extend_from_slice(b",\"valid\":true}");
}

/// Returns the length of a list's JSON without its instances. Exact, unless a name needs escaping
/// or the protect threshold is reached.
fn envelope_json_len(
    service: &ServiceKey,
    clusters: Option<&str>,
    cache_ms: u64,
    revision: u64,
) -> usize {
    const FIXED_JSON_BYTES: usize = concat!(
        r#"{"name":"","groupName":"","cacheMillis":,"hosts":[],"lastRefTime":,"checksum":"","#,
        r#""allIps":false,"reachProtectionThreshold":false,"valid":true}"#
    )
    .len();
    let digits = |number| Decimal::new(number).as_str().len();
    let clusters = clusters.map_or(0, |clusters| r#","clusters":"""#.len() + clusters.len());
    FIXED_JSON_BYTES
        + service.service().len()
        + service.group().len()
        + clusters
        + digits(cache_ms)
        + digits(revision)
}

/// Removes duplicate hosts, keeping the first occurrence of each.
fn distinct_hosts<T: Copy + Eq + Hash>(hosts: Vec<T>, hasher: &RandomState) -> Vec<T> {
    if hosts.len() <= LINEAR_SEARCH_MAX {
        let repeated = (1..hosts.len()).any(|at| hosts[..at].contains(&hosts[at]));
        if !repeated {
            return hosts;
        }
    }
    let mut seen = HashSet::with_capacity_and_hasher(hosts.len(), hasher.clone());
    hosts.into_iter().filter(|host| seen.insert(*host)).collect()
}

/// Caches a service's instance list JSON per filter, for the latest revision only. Beyond
/// [`FILTERED_BODIES_MAX`] filters, the JSON is rebuilt for each use.
#[derive(Debug, Default)]
pub struct BodyCache {
    revision: u64,
    entries: Vec<(Filter, Bytes)>,
}

impl BodyCache {
    pub fn get(&mut self, view: &View, filter: &Filter) -> Bytes {
        if let Some(body) = view.prebuilt_body(filter) {
            return body;
        }
        if self.revision != view.revision {
            self.entries.clear();
            self.revision = view.revision;
        }
        if let Some((_, body)) = self.entries.iter().find(|(cached, _)| cached == filter) {
            return body.clone();
        }
        let body = view.build_body(filter, true);
        let cached_bytes: usize = self.entries.iter().map(|(_, body)| body.len()).sum();
        if self.entries.len() < FILTERED_BODIES_MAX && cached_bytes < FILTERED_BYTES_MAX {
            self.entries.push((filter.clone(), body.clone()));
        }
        body
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

#[cfg(test)]
mod tests;
