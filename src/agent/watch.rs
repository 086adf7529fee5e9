//! Watches configs and services on the server, and updates the store.

use crate::backoff::Backoff;
use crate::client::grpc::{CallError, Responses};
use crate::context::Context;
use crate::report::Component;
use crate::store::{self, Config, Key, Store};
use nacre_proto::standard::Message;
use nacre_proto::typed::config::{self, WatchConfigRequest, WatchConfigResponse};
use nacre_proto::typed::naming::{Service, SubscribeRequest, SubscribeResponse};
use std::cell::RefCell;
use std::rc::Rc;
use tokio::task::spawn_local;
use tokio::time::sleep;

const WATCH_CONFIG: &str = "/nacre.config.v1.ConfigService/WatchConfig";
const SUBSCRIBE: &str = "/nacre.naming.v1.NamingService/Subscribe";

pub fn start(context: &Rc<Context>) {
    for key in context.store.configs.keys() {
        spawn_local(watch_config(context.clone(), key.clone()));
    }
    for key in context.store.services.keys() {
        spawn_local(watch_service(context.clone(), key.clone()));
    }
}

pub fn service(context: &Context, key: &Key) -> Service {
    let namespace = context.settings.connection.namespace.clone();
    Service { namespace, group: key.group.clone(), name: key.name.clone() }
}

async fn watch_config(context: Rc<Context>, key: Key) {
    let request = || {
        let Service { namespace, group, name } = service(&context, &key);
        let cached = store::get(&context.store.configs[&key]);
        let cached_md5 = cached.and_then(|it| Some(Option::as_ref(&it)?.md5.clone()));
        // Without `after_md5`, the first response is immediate and shows that the watch is live.
        let key = Some(config::Key { namespace, group, data_id: name });
        WatchConfigRequest {
            key,
            after_md5: String::new(),
            cached_md5: cached_md5.unwrap_or_default(),
        }
    };
    let apply = |WatchConfigResponse { absent, content, r#type, md5 }| {
        let config = (!absent).then_some(Config { content, r#type, md5 });
        context.store.update(&context.store.configs[&key], config);
    };
    watch(&context, (Component::Config, &key), WATCH_CONFIG, request, apply).await;
}

async fn watch_service(context: Rc<Context>, key: Key) {
    let slot = &context.store.services[&key];
    let request = || SubscribeRequest {
        service: Some(service(&context, &key)),
        // With any revision, a server that has just started withholds an empty list until the
        // providers had time to register again. The real one could be ahead of the server's clock.
        after_revision: store::get(slot).is_some_and(|list| !list.is_empty()).into(),
        ..SubscribeRequest::default()
    };
    let apply = |response: SubscribeResponse| {
        context.store.update(slot, store::instances(response.instances));
    };
    watch(&context, (Component::Service, &key), SUBSCRIBE, request, apply).await;
}

async fn watch<Request: Message, Response: Message + Default>(
    context: &Context,
    (component, key): (Component, &Key),
    path: &str,
    request: impl Fn() -> Request,
    apply: impl Fn(Response),
) {
    let (subject, backoff) = (key.to_string(), RefCell::new(Backoff::short()));
    let read = async |mut responses: Responses| -> Result<(), CallError> {
        let first = responses.next().await?;
        let _live = LiveWatch::new(&context.store);
        context.report.clear(component, &subject);
        backoff.replace(Backoff::short());
        apply(first);
        loop {
            apply(responses.next().await?);
        }
    };
    loop {
        let (connection, request) = (context.client.connection().await, request());
        tokio::select! {
            biased;
            () = context.client.closed(&connection) => {}
            Err(error) = context.client.stream(&connection, path, &request, &read) => {
                context.report.fail(component, &subject, error);
                let delay = backoff.borrow_mut().next_delay();
                sleep(delay).await;
            }
        }
    }
}

/// Counts a watch as live while it exists.
struct LiveWatch<'a>(&'a Store);

impl<'a> LiveWatch<'a> {
    fn new(store: &'a Store) -> Self {
        store.live_watches.update(|count| count + 1);
        Self(store)
    }
}

impl Drop for LiveWatch<'_> {
    fn drop(&mut self) {
        // Records the time, if the store was live until now.
        self.0.current_at_unix_ms();
        self.0.live_watches.update(|count| count - 1);
    }
}
