//! Finds the registered addresses at which callers do not reach their instance.
//!
//! Every node has all instances, but knows only its own clients. So each lists its clients that
//! share an address with another connection, and the node that asks compares their hosts.

use super::convert::to_message;
use super::scan::CACHE_TTL_US;
use crate::context::Context;
use crate::query::{NodeQuery, gather};
use arc_swap::ArcSwapOption;
use nacre_messages::problems::ClientProblem;
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::for_service;
use nacre_shards::key::{ConnKey, ServiceKey};
use nacre_shards::message::inspection::clients::Address;
use nacre_shards::message::inspection::diagnosis::RegistrationFilter;
use nacre_shards::message::inspection::rollout::Publisher;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::networks::{is_local_address, is_uncallable};
use nacre_shards::problems::{Kind, PER_ADDRESS_MAX, PER_KIND_MAX, Problem};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

/// Maximum rows of a node. Each namespace gets at most [`PER_KIND_MAX`] of each kind.
const ROWS_MAX: usize = 16 * PER_KIND_MAX;

/// The latest scan of all namespaces, shared by all cores.
struct CachedScan {
    expiry_us: u64,
    rows: Vec<ClientProblem>,
}

/// Lists the node's problems `local-address`, and its candidates for `duplicate-address`.
#[derive(Serialize, Deserialize)]
pub struct AddressesQuery {
    /// Without it, every instance is examined, which takes a second in a large fleet.
    namespace: Option<Box<str>>,
}

impl NodeQuery for AddressesQuery {
    const NAME: &str = "SuspectAddresses";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = Vec<ClientProblem>;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        if self.namespace.is_some() {
            return AddressScan::new(cx).run(self.namespace.clone()).await;
        }

        let cache = cx.state::<ArcSwapOption<CachedScan>>();
        if let Some(last) = cache.load_full().filter(|it| cx.epoch.elapsed_us() < it.expiry_us) {
            return Ok(last.rows.clone());
        }

        let rows = AddressScan::new(cx).run(None).await?;
        let expiry_us = cx.epoch.elapsed_us() + CACHE_TTL_US;
        cache.store(Some(Arc::new(CachedScan { expiry_us, rows: rows.clone() })));
        Ok(rows)
    }
}

/// Returns the problems of each node that responds.
pub async fn find(
    cx: &Context,
    namespace: Option<&str>,
) -> Result<Vec<(String, Vec<ClientProblem>)>, CallError> {
    let query = AddressesQuery { namespace: namespace.map(Into::into) };
    let (mut replies, _) = gather(cx, &query).await?.into_parts();
    let is_candidate = |row: &ClientProblem| row.kind == Kind::DuplicateAddress.name();
    let instance = |row: &ClientProblem| {
        let service = row.resource.clone().unwrap_or_default();
        [service.namespace_id, service.group_name, service.name, row.detail.clone()]
    };

    // For each instance, its first host and whether it has another.
    let mut hosts = HashMap::new();
    for_each(replies.iter().flat_map(|(_, rows)| rows).filter(|row| is_candidate(row)), |row| {
        let host = (row.address.clone(), row.reported_address.clone());
        let (first, has_other) = hosts.entry(instance(row)).or_insert((host.clone(), false));
        *has_other |= *first != host;
    })
    .await;

    for (_, rows) in &mut replies {
        rows.retain(|row| !is_candidate(row) || hosts[&instance(row)].1);
    }
    Ok(replies)
}

struct AddressScan<'a> {
    cx: &'a Context,
    /// The remote clients without a connection that have recently named a local address, by
    /// service and address.
    recorded: HashMap<(ServiceKey, Box<str>), Vec<Problem>>,
    /// The service that is being read.
    service: Option<ServiceKey>,
    /// Its addresses, each with its first connection until a second one is found.
    seen: BTreeMap<Address, Option<Publisher>>,
    /// The instances whose clients are still to be looked up.
    suspects: Vec<(ConnKey, Kind, ServiceKey, Address)>,
    /// The number of rows of each kind and namespace, in total and for each client address.
    counts: HashMap<(Kind, Box<str>, Option<IpAddr>), usize>,
    rows: Vec<ClientProblem>,
}

impl<'a> AddressScan<'a> {
    fn new(cx: &'a Context) -> Self {
        let mut recorded = HashMap::<_, Vec<_>>::new();
        for problem in cx.tables.local().problems().recent(Kind::LocalAddress, cx.now().unix_ms) {
            if let Some(target) = &problem.target
                && let Ok(service) = ServiceKey::new(&target.namespace, &target.group, &target.name)
            {
                recorded.entry((service, problem.detail.clone())).or_default().push(problem);
            }
        }

        Self {
            cx,
            recorded,
            service: None,
            seen: BTreeMap::new(),
            suspects: Vec::new(),
            counts: HashMap::new(),
            rows: Vec::new(),
        }
    }

    async fn run(mut self, namespace: Option<Box<str>>) -> Result<Vec<ClientProblem>, CallError> {
        let filter = RegistrationFilter::SuspectAddresses { namespace };
        let mut pages = self.cx.core_query.scan(scan::Registrations { filter });

        while self.rows.len() < ROWS_MAX
            && let Some(page) = pages.next_page().await?
        {
            for (service, instances) in page {
                if self.service.replace(service.clone()).as_ref() != Some(&service) {
                    self.seen.clear();
                }
                for_each(instances, |(address, publisher)| {
                    self.examine(&service, address, publisher)
                })
                .await;
            }

            memory::check_memory_for_rows(self.seen.len())?;
            self.identify_suspects().await?;
        }
        Ok(self.rows)
    }

    fn examine(&mut self, service: &ServiceKey, address: Address, publisher: Publisher) {
        let is_local = is_local_address(&address.ip);
        if publisher == Publisher::Connectionless {
            if is_local {
                let recorded = self.recorded.remove(&(service.clone(), address.to_string().into()));
                recorded.iter().flatten().for_each(|problem| self.add(service, problem));
            }
            return;
        }

        let mut suspect = |kind, publisher| {
            if let Publisher::Connection(conn) = publisher {
                self.suspects.push((conn, kind, service.clone(), address.clone()));
            }
        };
        if is_local {
            suspect(Kind::LocalAddress, publisher);
        }

        if let Some(first) = self.seen.get_mut(&address) {
            first
                .take()
                .into_iter()
                .chain([publisher])
                .for_each(|it| suspect(Kind::DuplicateAddress, it));
        } else {
            self.seen.insert(address, Some(publisher));
        }
    }

    async fn identify_suspects(&mut self) -> Result<(), CallError> {
        let suspects = std::mem::take(&mut self.suspects);
        let conns: Vec<_> = suspects.iter().map(|(conn, ..)| *conn).collect();
        let clients =
            self.cx.core_query.look_up(&conns, |conns| scan::Identities { conns }).await?;
        let clients: HashMap<_, _> = clients.into_iter().collect();
        let now_ms = self.cx.now().unix_ms;

        for_each(suspects, |(conn, kind, service, address)| {
            let Some(Some(client)) = clients.get(&conn) else { return };
            // An instance gets one problem, and a local address explains a duplicate.
            if is_uncallable(&address.ip, client.address) != (kind == Kind::LocalAddress) {
                return;
            }

            let problem = Problem {
                detail: address.to_string().into(),
                first_ms: client.connection.map_or(now_ms, |it| it.id_ms),
                ..Problem::new(kind, client.clone(), Some(for_service(&service)), now_ms)
            };
            self.add(&service, &problem);
        })
        .await;
        Ok(())
    }

    fn add(&mut self, service: &ServiceKey, problem: &Problem) {
        for (address, max) in
            [(Some(problem.client.address), PER_ADDRESS_MAX), (None, PER_KIND_MAX)]
        {
            let key = (problem.kind, service.namespace().into(), address);
            let count = self.counts.entry(key).or_default();
            if *count >= max {
                return;
            }
            *count += 1;
        }
        self.rows.push(ClientProblem { count: 1, ..to_message(problem, Vec::new(), true) });
    }
}
