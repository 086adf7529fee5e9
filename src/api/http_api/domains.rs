//! What nacos-coredns-plugin asks for (`ecosystem.md` 7), as Nacos 1.x answers it: its names of
//! hosts are those of services.

use super::input::Input;
use super::{Api, Outcome, client};
use nacre_shards::key::ServiceKey;
use nacre_shards::message::call::{Call, Name, Needs};
use nacre_transport::http1::{StatusCode, reply};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// For how long the plugin keeps a list, as in Nacos.
const CACHE_MS: u64 = 3_000;

/// The names of all services, by namespace and without their groups.
pub(super) async fn names(api: &Api, input: &Input<'_>) -> Outcome {
    let found = client::readable_services(api, input, "").await?;
    let names = |(namespace, keys): (String, Vec<ServiceKey>)| {
        let names: BTreeSet<_> = keys.iter().map(|key| key.service().to_owned()).collect();
        (namespace, json!(names))
    };
    let names: serde_json::Map<_, _> = found.into_iter().map(names).collect();
    let count: usize = names.values().filter_map(|names| Some(names.as_array()?.len())).sum();
    Ok(reply::json(StatusCode::OK, json!({"count": count, "doms": names}).to_string()))
}

/// The instances of a service of the default group. `valid` is what `healthy` is today.
pub(super) async fn instances(api: &Api, input: &Input<'_>) -> Outcome {
    api.facts.readiness.check_lists()?;
    let service = input.required("dom")?.to_owned();
    let name = Name { namespace: input.text("namespaceId"), group: String::new(), service };
    let healthy_only = input.flag("healthyOnly")?.unwrap_or(false);
    let (clusters, needs) = (input.text("clusters"), Needs::Nothing);
    let call = Call::List { name, clusters, healthy_only, needs, poller: None };
    let list = api.instances(call, |view, filter| view.grouped_body(filter)).await?;
    // Two trees of JSON values, each many times the size of the text.
    let _room = super::memory::reserve(20 * list.len())?;
    let list: Value = serde_json::from_slice(&list).expect("our own text");
    let host = |host: &Value| {
        let mut host = host.clone();
        host["valid"] = host["healthy"].clone();
        host
    };
    let shown = json!({
        "dom": input.required("dom")?,
        "name": list["name"],
        "clusters": list["clusters"],
        "cacheMillis": CACHE_MS,
        "lastRefTime": list["lastRefTime"],
        "checksum": list["checksum"],
        "hosts": list["hosts"].as_array().into_iter().flatten().map(host).collect::<Vec<_>>(),
        "env": "",
        "metadata": {},
    });
    Ok(reply::json(StatusCode::OK, shown.to_string()))
}
