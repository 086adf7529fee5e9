//! Lists the current instances of a namespace that a list of networks would not have accepted.

use crate::caller::Caller;
use crate::context::Context;
use crate::query::{NodeQuery, gather};
use nacre_messages::networks::{NetworkPreview, RefusedInstance};
use nacre_node::reactor::scan;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::key::{ConnKey, ServiceKey};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::inspection::clients::Address;
use nacre_shards::message::inspection::diagnosis::RegistrationFilter;
use nacre_shards::message::inspection::rollout::Publisher;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::networks::AllowedNetworks;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

/// A node ends its scan when it has found this many instances.
const NODE_ROWS_MAX: usize = 10_000;

/// Maximum instances in a response.
const ROWS_MAX: usize = 200;

/// Lists the instances that, as far as the node knows, come from outside the networks.
#[derive(Serialize, Deserialize)]
pub struct SourcesQuery {
    namespace: String,
    /// Separated by commas.
    networks: String,
}

#[derive(Default, Serialize, Deserialize)]
pub struct NodeSources {
    connected: Vec<RefusedInstance>,
    /// Those whose source or own address is outside, with the Unix time at which the source was
    /// seen. Any node may have received the request, so the latest time decides.
    connectionless: Vec<(RefusedInstance, u64)>,
    is_truncated: bool,
}

impl NodeQuery for SourcesQuery {
    const NAME: &str = "RegistrationSources";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = NodeSources;

    async fn run_locally(&self, cx: &Context) -> Result<NodeSources, CallError> {
        let allowed = AllowedNetworks::parse(&self.networks)
            .map_err(|error| CallError::invalid(error.to_string()))?;
        let filter = RegistrationFilter::Namespace(self.namespace.as_str().into());
        let mut pages = cx.core_query.scan(scan::Registrations { filter });
        let mut found = NodeSources::default();

        while !found.is_truncated
            && let Some(page) = pages.next_page().await?
        {
            let mut connected = Vec::new();
            let mut connectionless = Vec::new();
            for (service, instances) in &page {
                for (address, publisher) in instances {
                    match publisher {
                        Publisher::Connection(conn) => connected.push((service, address, *conn)),
                        Publisher::Connectionless => connectionless.push((service, address)),
                        Publisher::Remote => {}
                    }
                }
            }

            found.add_connected(cx, &allowed, &connected).await?;
            for chunk in connectionless.chunks(INSPECTION_ROWS_MAX) {
                found.add_connectionless(cx, &allowed, chunk).await?;
            }
            found.is_truncated = found.connected.len() + found.connectionless.len() > NODE_ROWS_MAX;
        }
        Ok(found)
    }
}

impl NodeSources {
    async fn add_connected(
        &mut self,
        cx: &Context,
        allowed: &AllowedNetworks,
        instances: &[(&ServiceKey, &Address, ConnKey)],
    ) -> Result<(), CallError> {
        let conns: Vec<_> = instances.iter().map(|(.., conn)| *conn).collect();
        let clients = cx.core_query.look_up(&conns, |conns| scan::Identities { conns }).await?;
        let clients: HashMap<_, _> = clients.into_iter().collect();

        for_each(instances, |(service, address, conn)| {
            if let Some(Some(client)) = clients.get(conn)
                && !allowed.allows(client.address)
            {
                let row = to_row(service, address, Some(client.address));
                self.connected.push(RefusedInstance { app_name: client.app.to_string(), ..row });
            }
        })
        .await;
        Ok(())
    }

    async fn add_connectionless(
        &mut self,
        cx: &Context,
        allowed: &AllowedNetworks,
        instances: &[(&ServiceKey, &Address)],
    ) -> Result<(), CallError> {
        let mut latest = vec![None; instances.len()];
        let query = scan::Origins { instances: instances.iter().map(|it| it.1.clone()).collect() };
        let mut pages = cx.core_query.scan(query);
        while let Some(origins) = pages.next_page().await? {
            for (latest, origin) in latest.iter_mut().zip(origins) {
                *latest = origin.map(|(source, at_ms)| (at_ms, source)).max(*latest);
            }
        }

        for ((service, address), origin) in instances.iter().zip(latest) {
            let (at_ms, source) = origin.unzip();
            let is_inside = address.ip.parse().is_ok_and(|ip| allowed.allows(ip));
            if !is_inside || source.is_some_and(|source| !allowed.allows(source)) {
                self.connectionless.push((to_row(service, address, source), at_ms.unwrap_or(0)));
            }
        }
        Ok(())
    }
}

fn to_row(service: &ServiceKey, address: &Address, source: Option<IpAddr>) -> RefusedInstance {
    RefusedInstance {
        group_name: service.group().to_owned(),
        service_name: service.service().to_owned(),
        instance: address.to_string(),
        source,
        app_name: String::new(),
    }
}

/// Asks all nodes. Instances that the caller may not see are only counted.
pub async fn preview(
    cx: &Context,
    caller: &dyn Caller,
    namespace: &str,
    allowed: &AllowedNetworks,
) -> Result<NetworkPreview, CallError> {
    let networks = allowed.to_strings().join(",");
    if networks.is_empty() {
        return Ok(NetworkPreview::default());
    }

    let query = SourcesQuery { namespace: namespace.to_owned(), networks };
    let (replies, silent) = gather(cx, &query).await?.into_parts();
    let truncated = replies.iter().any(|(_, reply)| reply.is_truncated);

    let mut refused = BTreeSet::new();
    let mut origins = BTreeMap::new();
    for (_, reply) in replies {
        for_each(reply.connected, |row| _ = refused.insert(row)).await;
        for_each(reply.connectionless, |(mut row, at_ms)| {
            let origin = (at_ms, row.source.take());
            let latest = origins.entry(row).or_insert(origin);
            *latest = origin.max(*latest);
        })
        .await;
    }
    for_each(origins, |(row, (_, source))| {
        if source.is_none_or(|source| !allowed.allows(source)) {
            refused.insert(RefusedInstance { source, ..row });
        }
    })
    .await;

    let is_visible = |row: &RefusedInstance| {
        caller.may_see_clients_of(&Resource::Item {
            namespace,
            group: &row.group_name,
            kind: ResourceKind::Naming,
            name: &row.service_name,
        })
    };
    let total = refused.len();
    let rows = refused.into_iter().filter(is_visible).take(ROWS_MAX).collect();
    Ok(NetworkPreview { total, rows, truncated, silent })
}
