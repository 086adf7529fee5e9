//! Finds the problems of this node's clients. Failed requests are in the table of problems; the
//! listeners, subscribers and publishers are scanned when someone asks.

use super::catalog::{self, Namespaces};
use super::convert::to_message;
use super::near::{CASE, EXTENSION, GROUP};
use super::text::describe_check;
use crate::context::Context;
use crate::query::NodeQuery;
use crate::watchers;
use arc_swap::ArcSwapOption;
use nacre_messages::problems::{ClientProblem, NearMatch};
use nacre_node::memory;
use nacre_node::reactor::scan;
use nacre_runtime::executor::run_blocking;
use nacre_shards::auth::resource::{for_config, for_service};
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::config::sharing::record::Kind as SharedKind;
use nacre_shards::config::sharing::rules::RuleSet;
use nacre_shards::config::table::linked::config_name;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::inspection::Topic;
use nacre_shards::message::inspection::rollout::Publisher;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::problems::names::{Relation, dubbo_interface, stem};
use nacre_shards::problems::{Client, Kind, PER_ADDRESS_MAX, PER_KIND_MAX, Problem, Target};
use nacre_transport::outbound::authority;
use nacre_types::ResourceName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

pub(super) const CACHE_TTL_US: u64 = 2_000_000;

/// Maximum listeners of missing configs that one scan examines.
const SUSPECTS_MAX: usize = 100_000;

/// Maximum subscribers that are reported for one service.
const SUBSCRIBERS_MAX: usize = 16;

/// Maximum unknown namespaces whose publishers are listed. Each takes a pass over all services.
const NAMESPACES_MAX: usize = 8;

/// The latest scan and the time of its expiry, shared by all cores.
type ScanCache = ArcSwapOption<(u64, Arc<Vec<Finding>>)>;

#[derive(Debug)]
pub struct Finding {
    problem: Problem,
    matches: Vec<NearMatch>,
    is_ongoing: bool,
}

impl Finding {
    fn identity(&self) -> (Kind, IpAddr, Option<ResourceName>) {
        (self.problem.kind, self.problem.client.address, self.problem.target.as_ref().map(name_of))
    }
}

fn name_of(target: &Target) -> ResourceName {
    ResourceName::new(&target.namespace, &target.group, &target.name)
}

/// All services of a fleet may be in it, so it is sorted on the helper thread.
struct SortedServices(Vec<ServiceKey>);

impl SortedServices {
    async fn new(mut keys: Vec<ServiceKey>) -> Self {
        run_blocking(move || {
            keys.sort_unstable();
            Self(keys)
        })
        .await
    }

    fn contains(&self, key: &ServiceKey) -> bool {
        self.0.binary_search(key).is_ok()
    }
}

/// Whether a link supplies a service with an instance that clients can use.
fn has_available_source(rules: &RuleSet, available: &SortedServices, key: &ServiceKey) -> bool {
    rules.sources(SharedKind::Service, key.parts()).any(|[namespace, group, name]| {
        ServiceKey::new(namespace, group, name).is_ok_and(|source| available.contains(&source))
    })
}

/// Lists the problems of the node's clients.
#[derive(Serialize, Deserialize)]
pub struct ProblemsQuery;

impl NodeQuery for ProblemsQuery {
    const NAME: &str = "Problems";
    const HAS_LARGE_REPLY: bool = true;
    type State = Context;
    type Reply = Vec<ClientProblem>;

    async fn run_locally(&self, cx: &Context) -> Result<Self::Reply, CallError> {
        node_problems(cx).await
    }
}

async fn node_problems(cx: &Context) -> Result<Vec<ClientProblem>, CallError> {
    let namespaces = Namespaces::load(cx).await?;
    let findings = cached_scan(cx, &namespaces).await?;
    let mut rows: Vec<_> = findings
        .iter()
        .map(|it| to_message(&it.problem, it.matches.clone(), it.is_ongoing))
        .collect();

    let now_ms = cx.now().unix_ms;
    for kind in Kind::ALL.iter().filter(|kind| !kind.is_miss()) {
        for problem in cx.tables.local().problems().recent(*kind, now_ms) {
            let target = problem.target.as_ref().filter(|target| target.kind.is_some());
            let matches = target.map(|target| namespaces.matches(&target.namespace));
            rows.push(to_message(&problem, matches.unwrap_or_default(), false));
        }
        nacre_runtime::executor::yield_if_slice_ended().await;
    }
    Ok(rows)
}

/// Scans at most once per [`CACHE_TTL_US`]. Counts and logs what the previous scan did not find.
async fn cached_scan(
    cx: &Context,
    namespaces: &Namespaces,
) -> Result<Arc<Vec<Finding>>, CallError> {
    let cache = cx.state::<ScanCache>();
    let clock = &cx.epoch;
    let store =
        |findings| cache.store(Some(Arc::new((clock.elapsed_us() + CACHE_TTL_US, findings))));
    let previous = match cache.load_full() {
        Some(last) if clock.elapsed_us() < last.0 => return Ok(last.1.clone()),
        Some(last) => last.1.clone(),
        None => Arc::default(),
    };

    let mut scan = Scan::new(cx, namespaces);
    scan.configs().await?;
    scan.services().await?;
    scan.forbidden_targets().await?;
    scan.failed_checks().await?;
    scan.lingering_drains().await?;

    let known: HashSet<_> = previous.iter().map(Finding::identity).collect();
    for finding in scan.findings.iter().filter(|finding| !known.contains(&finding.identity())) {
        cx.tables.local().problems().confirm(&finding.problem, scan.now_ms);
    }
    let findings = Arc::new(scan.findings);
    store(findings.clone());
    Ok(findings)
}

/// A client that wants a config which does not exist.
struct Suspect {
    problem: Problem,
    relation: Relation,
    is_ongoing: bool,
}

impl Suspect {
    /// Whether a match is more likely a mistake than a name that the framework probes.
    fn is_mistake(&self, found: &NearMatch) -> bool {
        let name = self.problem.target.as_ref().map_or("", |target| &target.name);
        match (self.relation, &*found.difference) {
            // Spring first reads the name without an extension, and a read does not show what
            // else the client has received.
            (_, EXTENSION) => self.is_ongoing || stem(name) != name,
            (Relation::Unrelated, _) | (_, CASE | GROUP) => true,
            _ => false,
        }
    }
}

struct Scan<'a> {
    cx: &'a Context,
    namespaces: &'a Namespaces,
    now_ms: u64,
    findings: Vec<Finding>,
    /// The number of findings of each kind, in total and for each address.
    counts: HashMap<(Kind, Option<IpAddr>), usize>,
    /// The clients and namespaces that are already reported as unknown.
    unknown: HashSet<(IpAddr, Option<String>, Box<str>)>,
}

impl<'a> Scan<'a> {
    fn new(cx: &'a Context, namespaces: &'a Namespaces) -> Self {
        let now_ms = cx.now().unix_ms;
        let (counts, unknown) = Default::default();
        Self { cx, namespaces, now_ms, findings: Vec::new(), counts, unknown }
    }

    fn ongoing(&self, kind: Kind, client: Client, resource: Resource<'_>) -> Problem {
        let first_ms = client.connection.map_or(self.now_ms, |connection| connection.id_ms);
        Problem { first_ms, ..Problem::new(kind, client, Some(resource), self.now_ms) }
    }

    fn add(&mut self, problem: Problem, matches: Vec<NearMatch>, is_ongoing: bool) {
        let limits = [(Some(problem.client.address), PER_ADDRESS_MAX), (None, PER_KIND_MAX)];
        for (address, max) in limits {
            let count = self.counts.entry((problem.kind, address)).or_default();
            if *count >= max {
                return;
            }
            *count += 1;
        }
        self.findings.push(Finding { problem, matches, is_ongoing });
    }

    /// Returns the problem if its namespace exists. Otherwise reports the namespace in its place.
    fn check_namespace(&mut self, mut problem: Problem, is_ongoing: bool) -> Option<Problem> {
        let target = problem.target.as_mut()?;
        if self.namespaces.contains(&target.namespace) {
            return Some(problem);
        }

        let client = &problem.client;
        if self.unknown.insert((client.address, client.id(), target.namespace.clone())) {
            let matches = self.namespaces.matches(&target.namespace);
            (target.group, target.name) = Default::default();
            self.add(Problem { kind: Kind::UnknownNamespace, ..problem }, matches, is_ongoing);
        }
        None
    }

    async fn configs(&mut self) -> Result<(), CallError> {
        let mut suspects = self.listeners_of_missing_configs().await?;
        for problem in self.cx.tables.local().problems().recent(Kind::MissingConfig, self.now_ms) {
            let Some(problem) = self.check_namespace(problem, false) else { continue };
            let name = problem.target.as_ref().map(name_of).unwrap_or_default();
            let parts = name.parts();
            let is_listener = |it: &Suspect| it.problem.client.address == problem.client.address;
            if self.cx.tables.resolve(config_name(parts), |_| true).is_some()
                || suspects.get(&name).is_some_and(|all| all.iter().any(is_listener))
            {
                continue;
            }

            // An application that is still connected may be starting, and will listen afterwards.
            let conn = problem.client.connection.map(|connection| connection.key);
            let is_open = !watchers::clients(self.cx, Vec::from_iter(conn)).await?.is_empty();
            let relation = if is_open { Relation::Profile } else { Relation::Unrelated };
            suspects.entry(name).or_default().push(Suspect {
                problem,
                relation,
                is_ongoing: false,
            });
        }

        suspects.retain(|_, all| {
            all.retain(|suspect| suspect.relation != Relation::SameStem);
            !all.is_empty()
        });
        let matches = catalog::match_configs(self.cx, suspects.keys().cloned().collect()).await?;
        for (suspects, matches) in suspects.into_values().zip(matches) {
            for suspect in suspects {
                let mistakes = matches.iter().filter(|found| suspect.is_mistake(found));
                let mistakes: Vec<_> = mistakes.cloned().collect();
                if !mistakes.is_empty() {
                    self.add(suspect.problem, mistakes, suspect.is_ongoing);
                }
            }
            nacre_runtime::executor::yield_if_slice_ended().await;
        }
        Ok(())
    }

    async fn listeners_of_missing_configs(
        &mut self,
    ) -> Result<BTreeMap<ResourceName, Vec<Suspect>>, CallError> {
        let (mut suspects, mut count) = (BTreeMap::<_, Vec<_>>::new(), 0);

        for polls in [false, true] {
            let namespaces = self.namespaces.ids.clone();
            let mut pages = self.cx.core_query.scan(scan::SuspectConfigs { polls, namespaces });
            while count < SUSPECTS_MAX
                && let Some(rows) = pages.next_page().await?
            {
                count += rows.len();
                memory::check_memory_for_rows(count)?;
                for row in rows {
                    let problem =
                        self.ongoing(Kind::MissingConfig, row.client, for_config(&row.key));
                    let Some(problem) = self.check_namespace(problem, true) else { continue };
                    let name = problem.target.as_ref().map(name_of).unwrap_or_default();
                    let suspect = Suspect { problem, relation: row.relation, is_ongoing: true };
                    suspects.entry(name).or_default().push(suspect);
                }
            }
        }
        Ok(suspects)
    }

    async fn services(&mut self) -> Result<(), CallError> {
        let mut available = Vec::new();
        let mut watched = BTreeSet::new();
        let mut unknown_namespaces = BTreeSet::new();
        catalog::for_each_service(self.cx, |row| {
            let is_known = self.namespaces.contains(row.service.namespace());
            if !is_known && row.instances > 0 {
                unknown_namespaces.insert(row.service.namespace().to_owned());
            }
            if (row.watched || row.pollers > 0) && (row.available == 0 || !is_known) {
                watched.insert(row.service.clone());
            }
            available.extend((row.available > 0).then_some(row.service));
        })
        .await?;
        let available = SortedServices::new(available).await;

        for namespace in unknown_namespaces.into_iter().take(NAMESPACES_MAX) {
            self.publishers(namespace).await?;
        }

        let rules = self.cx.tables.sharing().rules();
        watched.retain(|key| !has_available_source(&rules, &available, key));

        let mut reads = BTreeMap::<ServiceKey, Vec<Problem>>::new();
        for problem in self.cx.tables.local().problems().recent(Kind::NoProviders, self.now_ms) {
            let ResourceName { namespace, group, name } =
                problem.target.as_ref().map(name_of).unwrap_or_default();
            let key = ServiceKey::new(&namespace, &group, &name).ok();
            let key = key.filter(|it| !available.contains(it));
            let key = key.filter(|it| !has_available_source(&rules, &available, it));
            key.into_iter().for_each(|key| reads.entry(key).or_default().push(problem.clone()));
        }

        let wanted: BTreeSet<_> = watched.iter().chain(reads.keys()).cloned().collect();
        let names = wanted.iter().map(|key| name_of(&for_service(key).into())).collect();
        let matches = catalog::match_services(names, available.0).await?;
        let mut queried = 0;
        for (key, matches) in wanted.into_iter().zip(matches) {
            let is_known = self.namespaces.contains(key.namespace());
            let is_probed = matches.is_empty() && dubbo_interface(key.service()).is_some();
            if is_known && is_probed {
                continue;
            }

            // A single read of an unknown name is no problem, but a subscription is.
            let reads = reads.remove(&key).filter(|_| !matches.is_empty() || !is_known);
            let mut problems: Vec<_> = reads.into_iter().flatten().map(|it| (it, false)).collect();
            if watched.contains(&key) && queried < 4 * PER_KIND_MAX {
                queried += 1;
                let topic = Topic::Service(key.clone());
                for watcher in watchers::list(self.cx, &topic, None, SUBSCRIBERS_MAX).await? {
                    let problem =
                        self.ongoing(Kind::NoProviders, watcher.client, for_service(&key));
                    problems.push((problem, true));
                }
            }
            for (problem, is_ongoing) in problems {
                if let Some(problem) = self.check_namespace(problem, is_ongoing) {
                    self.add(problem, matches.clone(), is_ongoing);
                }
            }
        }
        Ok(())
    }

    /// Reports the instances that health checks may not probe.
    async fn forbidden_targets(&mut self) -> Result<(), CallError> {
        let mut pages = self.cx.core_query.scan(scan::ForbiddenInstances {});
        while let Some(rows) = pages.next_page().await? {
            for row in rows {
                let detail = format!("{}:{}", row.host, row.port);
                self.add_instance(Kind::ForbiddenTarget, &row.service, &row.host, detail);
            }
        }
        Ok(())
    }

    /// Reports the ephemeral instances that fail their check, because lists soon omit them.
    async fn failed_checks(&mut self) -> Result<(), CallError> {
        let mut pages = self.cx.core_query.scan(scan::FailedChecks {});
        while let Some(rows) = pages.next_page().await? {
            let conns = Vec::from_iter(rows.iter().filter_map(|it| it.conn));
            let clients = self.cx.core_query.look_up(&conns, |conns| scan::Identities { conns });
            let clients = HashMap::<_, _>::from_iter(clients.await?);

            for row in rows {
                let detail = describe_check(&row);
                if let Some(client) = row.conn.and_then(|conn| clients.get(&conn)?.clone()) {
                    let problem =
                        self.ongoing(Kind::FailedCheck, client, for_service(&row.service));
                    self.add(Problem { detail: detail.into(), ..problem }, Vec::new(), true);
                } else {
                    self.add_instance(Kind::FailedCheck, &row.service, &row.instance.ip, detail);
                }
            }
        }
        Ok(())
    }

    /// Reports the running instances whose drain has no deadline, and may have missed a restart.
    async fn lingering_drains(&mut self) -> Result<(), CallError> {
        let mut pages = self.cx.core_query.scan(scan::Drained { namespace: None });
        while let Some(rows) = pages.next_page().await? {
            for row in rows {
                if row.is_running && row.drain.is_lingering(self.now_ms) {
                    let detail = authority(&row.target.ip, u16::try_from(row.target.port).ok());
                    self.add_instance(Kind::Drained, &row.key, &row.target.ip, detail);
                }
            }
        }
        Ok(())
    }

    /// Adds the problem of an instance, which stands in for its client.
    fn add_instance(&mut self, kind: Kind, service: &ServiceKey, host: &str, detail: String) {
        // What a name resolves to is not revealed.
        let address = host.parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let client = Client { reported_address: host, ..Client::at(address) };

        let problem = self.ongoing(kind, client.into_owned(), for_service(service));
        self.add(Problem { detail: detail.into(), ..problem }, Vec::new(), true);
    }

    /// Reports the clients that have registered instances in an unknown namespace.
    async fn publishers(&mut self, namespace: String) -> Result<(), CallError> {
        let (mut conns, mut addresses) = (HashSet::new(), BTreeSet::new());
        let query = scan::Providers { namespace: Some(namespace.clone()) };
        let mut pages = self.cx.core_query.scan(query);
        while conns.len() + addresses.len() < PER_KIND_MAX
            && let Some(rows) = pages.next_page().await?
        {
            for (address, publisher) in rows.into_iter().flat_map(|(_, instances)| instances) {
                match publisher {
                    Publisher::Connection(conn) => conns.extend([conn]),
                    Publisher::Connectionless => addresses.extend(address.ip.parse::<IpAddr>()),
                    Publisher::Remote => {}
                }
            }
        }

        let mut clients = watchers::clients(self.cx, conns.into_iter().collect()).await?;
        clients.extend(addresses.into_iter().map(|address| Client::at(address).into_owned()));
        for client in clients {
            let kind = ResourceKind::Naming;
            let resource = Resource::Item { namespace: &namespace, group: "", kind, name: "" };
            self.check_namespace(self.ongoing(Kind::UnknownNamespace, client, resource), true);
        }
        Ok(())
    }
}
