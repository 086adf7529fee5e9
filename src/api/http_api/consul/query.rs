//! The health queries, and their blocking form.
//!
//! `X-Consul-Index` is a digest of the response, not a counter. So it means the same on every node
//! and after a restart, and a query blocks exactly while its response would be unchanged.

use super::instance::{self, ID_KEY, RESERVED_PREFIX};
use super::request::Request;
use crate::http_api::identity::of_denial;
use crate::http_api::{Api, Outcome, memory, strange, unexpected};
use futures_lite::future;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use nacre_node::telemetry::health::State;
use nacre_shards::auth::Action;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::answer::{Answer, Reason, Refused};
use nacre_shards::message::call::{Call, Needs};
use nacre_shards::naming::view::{Filter, View};
use nacre_transport::http1::header::{self, HeaderName};
use nacre_transport::http1::{StatusCode, pause, reply};
use serde::Deserialize;
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Services in one filter.
const FILTER_SERVICES_MAX: usize = 256;

/// Services that the blocking queries of one core wait for. Each takes one of the core's shard
/// calls, of which at least half remain for other requests.
const WATCHES_MAX: usize = 8_192;

/// Consul's default and maximum of `wait`.
const WAIT_DEFAULT_MS: u64 = 300_000;
const WAIT_MAX_MS: u64 = 600_000;

/// Time for the response after the wait.
const RESPONSE_SECONDS: u16 = 10;

/// Interval at which a blocking query checks for a shutdown and for changed permissions.
const CHECK_INTERVAL_MS: u64 = 1_000;

/// The metadata key with which an instance that was registered through another API opts in.
const DAPR_PORT: &str = "DAPR_PORT";

/// Memory for parsing and rendering a list of instances, as a multiple of its size.
const RENDER_FACTOR: usize = 20;

thread_local! {
    static WATCHES: Cell<usize> = const { Cell::new(0) };
}

/// A blocking query's share of [`WATCHES_MAX`].
struct WatchPermit(usize);

impl WatchPermit {
    fn acquire(api: &Api, services: usize) -> Result<Self, Refused> {
        if WATCHES.get() + services > WATCHES_MAX {
            api.note_limit();
            return Err(Refused::busy("too many services are watched by blocking queries"));
        }
        WATCHES.set(WATCHES.get() + services);
        Ok(Self(services))
    }
}

impl Drop for WatchPermit {
    fn drop(&mut self) {
        WATCHES.set(WATCHES.get() - self.0);
    }
}

/// What a response lists for each instance.
#[derive(Clone, Copy)]
enum Format {
    /// Consul's `ServiceEntry`.
    Entries { passing_only: bool },
    /// Consul's `HealthCheck`.
    Checks,
}

/// An instance in a [`View`].
#[derive(Deserialize)]
struct ListedInstance {
    ip: Option<String>,
    port: i64,
    weight: f64,
    healthy: bool,
    enabled: bool,
    #[serde(default)]
    metadata: BTreeMap<String, String>,
}

/// `GET /v1/health/service/{name}`.
pub async fn service(request: &Request<'_>, name: &str) -> Outcome {
    if request.get("filter").is_some() {
        return Err(Refused::invalid("the parameter 'filter' is not supported for a service"));
    }
    let key = request.service_key(name)?;
    request.authorize(Action::Read, &key).await?;
    respond(request, &[key], Format::Entries { passing_only: request.flag("passing") }).await
}

/// `GET /v1/health/state/any`. As in Consul, services that the user may not read are omitted: an
/// error would make Dapr drop its cache of all the others.
pub async fn state(request: &Request<'_>) -> Outcome {
    let names = parse_filter(request.get("filter").unwrap_or_default()).ok_or_else(|| {
        Refused::invalid(r#"expected a filter of the form ServiceName=="a" or ServiceName=="b""#)
    })?;
    if names.len() > FILTER_SERVICES_MAX {
        request.api.note_limit();
        let text = format!("the filter names more than {FILTER_SERVICES_MAX} services");
        return Err(Refused::invalid(text));
    }
    request.service_key("any")?;
    let mut keys = Vec::new();
    // Dapr watches every app ID that it was ever asked for. An invalid one has no instances.
    for key in names.into_iter().filter_map(|name| request.service_key(name).ok()) {
        match request.authorize(Action::Read, &key).await {
            Ok(()) => keys.push(key),
            Err(error) if error.reason == Reason::Forbidden => {}
            Err(error) => return Err(error),
        }
    }
    respond(request, &keys, Format::Checks).await
}

/// The names in `ServiceName=="a" or ServiceName=="b"`.
fn parse_filter(mut filter: &str) -> Option<BTreeSet<&str>> {
    let mut names = BTreeSet::new();
    loop {
        for token in ["ServiceName", "==", "\""] {
            filter = filter.trim_start().strip_prefix(token)?;
        }
        let (name, rest) = filter.split_once('"')?;
        names.insert(name);
        if rest.trim().is_empty() {
            return Some(names);
        }
        filter = rest.trim_start().strip_prefix("or ")?;
    }
}

/// A duration with one unit. Consul's client always sends milliseconds.
fn parse_wait(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|char: char| !char.is_ascii_digit())?);
    let units = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)];
    let (_, unit_ms) = units.into_iter().find(|(name, _)| *name == unit)?;
    Some(number.parse::<u64>().ok()?.saturating_mul(unit_ms))
}

async fn respond(request: &Request<'_>, keys: &[ServiceKey], format: Format) -> Outcome {
    let index = request.get("index").map_or(Ok(0), str::parse::<u64>);
    let index = index.map_err(|_| Refused::invalid("invalid index: expected a whole number"))?;
    let wait_ms = request.get("wait").map_or(Some(0), parse_wait);
    let wait_ms = match wait_ms {
        None => return Err(Refused::invalid("invalid wait: expected a duration such as 30s")),
        Some(0) => WAIT_DEFAULT_MS,
        Some(wait_ms) => wait_ms.min(WAIT_MAX_MS),
    };
    request.api.facts.readiness.check_lists()?;
    let mut response = Response { format, services: Vec::new() };
    for key in keys {
        let (name, clusters, needs) = (instance::name(key), String::new(), Needs::Nothing);
        let call = Call::List { name, clusters, healthy_only: false, needs, poller: None };
        let (view, _) = request.api.view(call).await?;
        response.services.push(render(&view, format)?);
    }
    let mut body = response.body();
    if index_of(&body) == index {
        drop(body);
        block(request, keys, &mut response, wait_ms).await?;
        body = response.body();
    }
    let index = index_of(&body);
    let mut reply = reply::json(StatusCode::OK, body);
    reply.headers_mut().insert(HeaderName::from_static("x-consul-index"), index.into());
    // Consul's client fails without it.
    let reply = reply::and(reply, HeaderName::from_static("x-consul-lastcontact"), "0");
    Ok(match request.api.facts.readiness.get() {
        State::Stopping => reply::and(reply, header::CONNECTION, "close"),
        _ => reply,
    })
}

/// The rows of each queried service, as JSON without the enclosing brackets.
struct Response {
    format: Format,
    services: Vec<String>,
}

impl Response {
    fn body(&self) -> String {
        let rows: Vec<&str> =
            self.services.iter().map(String::as_str).filter(|rows| !rows.is_empty()).collect();
        format!("[{}]", rows.join(","))
    }
}

/// Never 0, which means "do not block".
fn index_of(body: &str) -> u64 {
    instance::digest(body.as_bytes()) + 1
}

/// Waits until the response changes, the time is over, or the node stops.
async fn block(
    request: &Request<'_>,
    keys: &[ServiceKey],
    response: &mut Response,
    wait_ms: u64,
) -> Result<(), Refused> {
    let (api, clock) = (request.api, &request.api.counted.1);
    let _permit = WatchPermit::acquire(api, keys.len())?;
    request.ends.patience.lasts(wait_ms.div_ceil(1_000) as u16 + RESPONSE_SECONDS);
    let deadline_ms = clock.elapsed_ms() + wait_ms;
    let watch = |position: usize, after: u64| async move {
        (position, next_view(api, &keys[position], after).await)
    };
    let mut watches: FuturesUnordered<_> = (0..keys.len()).map(|at| watch(at, 0)).collect();
    let (mut epoch, mut is_changed) = (None, false);
    loop {
        let left_ms = deadline_ms.saturating_sub(clock.elapsed_ms());
        let update = async {
            let Some(update) = watches.next().await else { return future::pending().await };
            Some(update)
        };
        let timeout = async {
            pause(Duration::from_millis(left_ms.min(CHECK_INTERVAL_MS))).await;
            None
        };
        if let Some((position, view)) = future::or(update, timeout).await {
            let view = view?;
            let rendered = render(&view, response.format)?;
            is_changed = rendered != response.services[position];
            response.services[position] = rendered;
            watches.push(watch(position, view.revision));
        }
        let current = Some(api.authenticator.identities().now().epoch());
        if std::mem::replace(&mut epoch, current) != current {
            check_access(request, keys)?;
        }
        let is_stopping = api.facts.readiness.get() == State::Stopping;
        if is_changed || is_stopping || clock.elapsed_ms() >= deadline_ms {
            return Ok(());
        }
    }
}

/// Fails if the user was revoked or has lost a permission while the query was blocked.
fn check_access(request: &Request<'_>, keys: &[ServiceKey]) -> Result<(), Refused> {
    if let Some(claims) = &request.claims {
        request.api.authenticator.check_current(&claims.user).map_err(of_denial)?;
    }
    keys.iter().try_for_each(|key| request.check_permission(Action::Read, key)).map_err(of_denial)
}

async fn next_view(api: &Api, key: &ServiceKey, after: u64) -> Result<Arc<View>, Refused> {
    let call = Call::Follow { name: instance::name(key), after };
    match api.shard_client.ask_held(call, Call::Unfollow).await {
        Answer::View(view) => Ok(view),
        Answer::Refused(refused) => Err(refused),
        other => Err(unexpected(&other)),
    }
}

/// The rows of one service, sorted. The protection threshold does not apply. Instances without a
/// sidecar are omitted, because Dapr picks an entry at random and fails if it has no Dapr port.
fn render(view: &View, format: Format) -> Result<String, Refused> {
    let _memory = memory::reserve(RENDER_FACTOR * view.bytes())?;
    let (_, list) = view.hosts_page(&Filter::all(), 0, usize::MAX);
    let instances: Vec<ListedInstance> = serde_json::from_slice(&list).map_err(|_| strange())?;
    let is_listed = |it: &ListedInstance| {
        (it.metadata.contains_key(ID_KEY) || it.metadata.contains_key(DAPR_PORT))
            && (it.enabled && it.weight > 0.0)
            && (it.healthy || !matches!(format, Format::Entries { passing_only: true }))
    };
    let service = view.service().service();
    let rows = instances.into_iter().filter(is_listed).map(|it| row(service, it, format));
    let mut rows: Vec<String> = rows.map(|row| row.to_string()).collect();
    rows.sort_unstable();
    Ok(rows.join(","))
}

fn row(service: &str, instance: ListedInstance, format: Format) -> Value {
    let ListedInstance { ip, port, healthy, mut metadata, .. } = instance;
    let ip = ip.unwrap_or_default();
    let id = metadata.remove(ID_KEY).unwrap_or_else(|| format!("{service}-{ip}-{port}"));
    metadata.retain(|key, _| !key.starts_with(RESERVED_PREFIX));
    // Dapr reloads a service only if a (Node, ServiceID) comes, goes or changes its status. With a
    // digest of the metadata in Node, it also notices a new DAPR_PORT under the same ID.
    let digest = instance::digest(json!([port, metadata]).to_string().as_bytes());
    let node = format!("{ip}-{digest:012x}");
    let check = json!({
        "Node": node,
        "CheckID": format!("service:{id}"),
        "ServiceID": id,
        "ServiceName": service,
        "Status": if healthy { "passing" } else { "critical" },
    });
    match format {
        Format::Checks => check,
        Format::Entries { .. } => json!({
            "Node": {"Node": node, "Address": ip},
            "Service": {"ID": id, "Service": service, "Address": ip, "Port": port, "Meta": metadata},
            "Checks": [check],
        }),
    }
}
