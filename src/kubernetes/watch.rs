//! Watches the objects of one kind with `kube`'s watcher, and forwards the events to a reconciler.
//!
//! The reconciler keeps its cache while a watch fails. Only a complete list replaces the cache.

use super::api_error::ApiError;
use super::connection::{ApiConnection, COMPONENT};
use super::counts::SyncCounters;
use super::data_objects::field_selector;
use super::limits::{
    BACKOFF_RESET, OBJECTS_MAX, PAGE_OBJECTS, QUEUE_RETRY_INTERVAL, RELIST_INTERVAL,
    RESPONSE_BYTES_MAX, WATCH_DURATION_MIN, WATCH_SECONDS, retry_backoff,
};
use super::objects::{Kind, Object};
use super::watch_event::{ObjectChange, WatchEvent};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use http::{Request, Response};
use http_body_util::Limited;
use kube::api::DynamicObject;
use kube::client::Body;
use kube::runtime::watcher::{self, Event};
use nacre_runtime::panic::isolate_future;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, TrySendError};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

pub struct Watch {
    /// An ID that is unique among all watches.
    pub id: usize,
    /// The index of this watch's (kind, namespace) pair among those that the reconciler handles.
    pub scope: usize,
    pub kind: Kind,
    /// The watched namespace, or `None` for all namespaces.
    pub namespace: Option<String>,
    pub label_selector: String,
    pub connection: Arc<ApiConnection>,
    pub events: SyncSender<WatchEvent>,
    pub counts: Arc<SyncCounters>,
}

type EventStream = BoxStream<'static, watcher::Result<Event<DynamicObject>>>;

struct WatchError {
    error: ApiError,
    /// Whether the watcher can continue from its last resource version.
    can_resume: bool,
}

impl From<ApiError> for WatchError {
    fn from(error: ApiError) -> Self {
        Self { error, can_resume: false }
    }
}

impl From<watcher::Error> for WatchError {
    fn from(error: watcher::Error) -> Self {
        let error = match error {
            // An event could not be parsed and is lost, so a new list is needed.
            watcher::Error::WatchFailed(error @ kube::Error::SerdeError(_)) => {
                return ApiError::from(error).into();
            }
            watcher::Error::InitialListFailed(error) => return ApiError::from(error).into(),
            watcher::Error::WatchStartFailed(error) | watcher::Error::WatchFailed(error) => {
                ApiError::from(error)
            }
            watcher::Error::WatchError(status) => kube::Error::Api(status).into(),
            watcher::Error::NoResourceVersion => return ApiError::other(error.to_string()).into(),
        };
        // Resume the watch only after a 429. During any other outage etcd may have been restored,
        // and a watch from a future resource version reports neither errors nor events.
        Self { can_resume: error.status == 429, error }
    }
}

impl Watch {
    /// Watches the objects and forwards their events until the task is aborted.
    pub async fn run(self: Arc<Self>, term: u64) {
        let (mut stream, mut failures, mut last_status) = (self.new_stream(), 0, 0);
        let mut relist_at = None;
        loop {
            let started = Instant::now();
            let forward = self.forward_events(&mut stream, &mut relist_at, term);
            let failure = isolate_future(COMPONENT, forward).await;
            let failure = match failure {
                Ok(Ok(())) => ApiError::other("the watcher has stopped").into(),
                Ok(Err(failure)) => failure,
                Err(panicked) => WatchError::from(ApiError::from(panicked)),
            };
            // One expired resource version (410) is normal after an outage; report only repeats.
            let is_recent = started.elapsed() < BACKOFF_RESET;
            let is_routine = failure.error.status == 410 && !(is_recent && last_status == 410);
            failures = if is_recent && !is_routine { failures + 1 } else { 1 };
            last_status = failure.error.status;
            if !is_routine {
                self.report_error(&failure.error);
            }
            if !failure.can_resume {
                (stream, relist_at) = (self.new_stream(), None);
            }
            sleep(retry_backoff(failures)).await;
        }
    }

    fn report_error(&self, error: &ApiError) {
        self.counts.failures.inc();
        let (kind, namespace) = (self.kind.name(), self.namespace.as_deref().unwrap_or("*"));
        let hint = match error.status {
            401 => "; check the credentials",
            403 => "; check the RBAC permissions",
            404 => "; check that the resource definition is installed",
            _ => "",
        };
        let error = format!("{error}{hint}");
        let message = format!("{kind} in namespace {namespace}: {error}");
        if self.counts.problems.set_watch_error(self.id, Some(message)) {
            tracing::warn!(target: "nacre::kubernetes::known", kind, namespace, %error, "Kubernetes watch failed; keeping the last state and retrying");
        }
    }

    fn report_established(&self) {
        if self.counts.problems.set_watch_error(self.id, None) {
            let (kind, namespace) = (self.kind.name(), self.namespace.as_deref().unwrap_or("*"));
            tracing::warn!(target: "nacre::kubernetes::known", kind, namespace, "Kubernetes watch has recovered");
        }
    }

    /// Returns the next watch event. At `relist_at`, it restarts the stream with a full list.
    async fn next_event(
        self: &Arc<Self>,
        stream: &mut EventStream,
        relist_at: &mut Option<Instant>,
    ) -> Option<watcher::Result<Event<DynamicObject>>> {
        if let Some(deadline) = *relist_at {
            if Instant::now() < deadline
                && let Ok(event) = timeout_at(deadline, stream.next()).await
            {
                return event;
            }
            (*stream, *relist_at) = (self.new_stream(), None);
        }
        stream.next().await
    }

    /// Forwards watch events until the first error. `relist_at` is `None` while a list is running.
    async fn forward_events(
        self: &Arc<Self>,
        stream: &mut EventStream,
        relist_at: &mut Option<Instant>,
        term: u64,
    ) -> Result<(), WatchError> {
        let mut listed = Vec::new();
        while let Some(event) = self.next_event(stream, relist_at).await {
            let change = match event? {
                Event::Init => {
                    listed.clear();
                    continue;
                }
                Event::InitApply(_) if listed.len() == OBJECTS_MAX => {
                    return Err(ApiError::other(format!("more than {OBJECTS_MAX} objects")).into());
                }
                Event::InitApply(object) => {
                    listed.push(self.parse_object(object)?);
                    continue;
                }
                Event::InitDone => {
                    let jitter = rand::random_range(0.75..1.0);
                    *relist_at = Some(Instant::now() + RELIST_INTERVAL.mul_f64(jitter));
                    ObjectChange::Listed { scope: self.scope, objects: std::mem::take(&mut listed) }
                }
                Event::Apply(object) => ObjectChange::Applied(self.parse_object(object)?),
                Event::Delete(object) => ObjectChange::Deleted(self.parse_object(object)?),
            };
            if matches!(change, ObjectChange::Listed { .. }) {
                self.counts.lists.inc();
            } else {
                self.counts.events.inc();
            }
            // Do not block on a full queue: the reconciler may be waiting for an API request.
            let mut event = WatchEvent { term, change };
            while let Err(TrySendError::Full(rejected)) = self.events.try_send(event) {
                event = rejected;
                sleep(QUEUE_RETRY_INTERVAL).await;
            }
        }
        Ok(())
    }

    fn parse_object(&self, mut object: DynamicObject) -> Result<Object, ApiError> {
        object.metadata.managed_fields = None;
        serde_json::to_value(&object).and_then(|json| self.kind.parse(&json)).map_err(|error| {
            let name = object.metadata.name.unwrap_or_default();
            ApiError::other(format!("cannot parse the object '{name}': {error}"))
        })
    }

    fn new_stream(self: &Arc<Self>) -> EventStream {
        let (client, resource) = (self.build_client(), self.kind.api_resource());
        let api = match &self.namespace {
            Some(namespace) => kube::Api::namespaced_with(client, namespace, &resource),
            None => kube::Api::all_with(client, &resource),
        };
        let non_empty = |selector: String| Some(selector).filter(|it| !it.is_empty());
        let config = watcher::Config {
            label_selector: non_empty(self.label_selector.clone()),
            field_selector: non_empty(field_selector(self.kind)),
            timeout: Some(WATCH_SECONDS),
            page_size: Some(PAGE_OBJECTS),
            ..watcher::Config::default()
        };
        watcher::watcher(api, config).boxed()
    }

    /// Builds a `kube` client on [`ApiConnection`], so that credential rotation needs no new list.
    /// It also delays the watcher, which would silently reopen an ended watch without a pause.
    fn build_client(self: &Arc<Self>) -> kube::Client {
        let (watch, mut pacer) = (self.clone(), WatchPacer::default());
        let service = tower::service_fn(move |request: Request<Body>| {
            let query = request.uri().query().unwrap_or_default();
            let is_watch = query.split('&').any(|parameter| parameter == "watch=true");
            let delay = is_watch.then(|| pacer.next_delay(Instant::now()));
            watch.clone().send_list_or_watch(request, delay)
        });
        kube::Client::new(service, "")
    }

    /// Sends a list request if `watch_delay` is `None`, or else a watch request after that delay.
    async fn send_list_or_watch(
        self: Arc<Self>,
        request: Request<Body>,
        watch_delay: Option<Duration>,
    ) -> Result<Response<Limited<Body>>, ApiError> {
        let body = match watch_delay {
            None => Body::from(self.connection.fetch_body(request).await?),
            Some(delay) => {
                sleep(delay).await;
                let body = self.connection.open_watch(request).await?;
                self.report_established();
                body
            }
        };
        Ok(Response::new(Limited::new(body, RESPONSE_BYTES_MAX)))
    }
}

/// Delays a new Kubernetes watch request if the previous ones ended immediately.
#[derive(Default)]
struct WatchPacer {
    started: Option<Instant>,
    short_watches: u32,
}

impl WatchPacer {
    fn next_delay(&mut self, now: Instant) -> Duration {
        let was_short = self.started.is_some_and(|started| now < started + WATCH_DURATION_MIN);
        self.short_watches = if was_short { self.short_watches + 1 } else { 0 };
        let delay = if was_short { retry_backoff(self.short_watches) } else { Duration::ZERO };
        self.started = Some(now + delay);
        delay
    }
}
