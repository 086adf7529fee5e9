//! Decides whether mirrors could take over one service. No I/O.

use super::dubbo;
use super::usage::Usage;
use crate::link_problems::{broken_link, link_problem};
use nacre_messages::reason;
use nacre_messages::reasons::{Reason, ReasonCode};
use nacre_messages::sites::{ServiceFailover, Sites};
use nacre_messages::verdict::Verdict;
use nacre_shards::config::sharing::Sharing;
use nacre_shards::config::sharing::record::{Kind, Link, Mode};
use nacre_shards::config::table::Tables;
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_shards::naming::host::Host;
use nacre_shards::naming::linked::LinkedSource;
use nacre_shards::naming::view::Filter;
use std::collections::BTreeSet;

/// An older mirror has missed two checkpoints of its origin, although it is not stale yet.
const CONFIRMED_AGE_MS_MAX: u64 = 5_000;

#[derive(Clone, Copy)]
pub struct Evidence<'a> {
    pub tables: &'a Tables,
    pub sharing: &'a Sharing,
    pub sites: &'a Sites,
    pub usage: &'a Usage,
}

/// Why a failover would not work, or is not known to work.
pub struct FailoverError {
    verdict: Verdict,
    cause: &'static str,
    reason: Reason,
}

pub type CheckResult<T = ()> = Result<T, FailoverError>;

pub fn fail<T>(cause: &'static str, reason: Reason) -> CheckResult<T> {
    Err(FailoverError { verdict: Verdict::No, cause, reason })
}

fn unknown(cause: &'static str, reason: Reason) -> CheckResult {
    Err(FailoverError { verdict: Verdict::Unknown, cause, reason })
}

fn available(hosts: &[Host]) -> impl Iterator<Item = &Host> {
    hosts.iter().filter(|host| host.is_available())
}

pub struct UsedService<'a> {
    pub evidence: Evidence<'a>,
    pub key: &'a ServiceKey,
    pub own: &'a [Host],
    /// Each list of clusters that a client selects.
    pub clusters: &'a BTreeSet<String>,
}

impl UsedService<'_> {
    pub fn check(&self) -> ServiceFailover {
        // Other namespaces of this site are assumed to fail together with the own instances.
        let sharing = self.evidence.sharing;
        let mut mirrors = sharing.new_source_selection(self.key).unwrap_or_default().sources;
        mirrors.retain(|it| sharing.rules.mirror(it.key.namespace()).is_some());

        let (verdict, cause, reason) = match self.check_takeover(&mirrors) {
            Ok(reason) => (Verdict::Yes, "", reason),
            Err(FailoverError { verdict, cause, reason }) => (verdict, cause, reason),
        };
        ServiceFailover {
            group_name: self.key.group().to_owned(),
            name: self.key.service().to_owned(),
            verdict,
            cause: cause.to_owned(),
            message: reason.text.clone(),
            coded_message: Some(reason),
            local_count: available(self.own).count(),
            remote_count: mirrors.iter().flat_map(|it| available(it.hosts())).count(),
        }
    }

    fn check_takeover(&self, mirrors: &[LinkedSource]) -> CheckResult<Reason> {
        let link = self.find_link(mirrors)?;
        let mut hosts = Vec::new();
        let mut names = Vec::new();
        let mut first_error = None;

        for mirror in mirrors {
            if link.mode == Mode::Fallback && hosts.len() >= link.min_available as usize {
                break;
            }
            match self.remote_instances(mirror) {
                Ok(more) => {
                    hosts.extend(more);
                    names.push(mirror.key.namespace());
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        if let Some(error) = first_error.filter(|_| hosts.is_empty()) {
            return Err(error);
        }

        self.check_clusters(&hosts)?;
        dubbo::check_metadata(self, &hosts)?;
        self.check_local_removal()?;

        let mirrors = names.join(", ");
        Ok(reason!(TakenOver, "from {mirrors}", mirrors))
    }

    /// Returns the service's link, if it has a mirror among its sources.
    fn find_link(&self, mirrors: &[LinkedSource]) -> CheckResult<&Link> {
        let sharing = self.evidence.sharing;
        let Some(link) = sharing.rules.find_link(Kind::Service, self.key.parts()) else {
            return fail("no-link", reason!(NoLink, "no link matches its group and name"));
        };
        if !mirrors.is_empty() {
            return Ok(link);
        }

        let name = &link.header.name;
        match link.sources.iter().find_map(|source| link_problem(sharing, link, source)) {
            Some(problem) => fail("not-exported", broken_link(name, problem)),
            None => fail(
                "no-link",
                reason!(LinkWithoutMirror, "its most specific link, {name}, names no mirror", name),
            ),
        }
    }

    /// The mirror's instances that would remain available without the local providers.
    fn remote_instances<'a>(&self, source: &'a LinkedSource) -> CheckResult<Vec<&'a Host>> {
        let [mirror, group, name] = source.key.parts();
        self.check_mirror_state(mirror)?;

        let exports = self.evidence.sharing.origin_exports(mirror).unwrap_or_default();
        if !exports.iter().any(|it| it.overlaps(Kind::Service, group, name)) {
            let reason = reason!(
                ServiceNotExported,
                "the origin of {mirror} does not export {group}/{name} to this site",
                mirror,
                group,
                name
            );
            return fail("not-exported", reason);
        }

        let all = source.hosts();
        if all.is_empty() {
            let reason = reason!(
                NoRemoteInstances,
                "{mirror} has no instance of {group}/{name}",
                mirror,
                group,
                name
            );
            return fail("no-instances", reason);
        }
        if available(all).next().is_none() {
            let unhealthy = all.iter().filter(|it| !it.healthy()).count();
            let disabled = all.iter().filter(|it| !it.enabled()).count();
            let weightless = all.iter().filter(|it| it.weight() <= 0.0).count();
            let reason = reason!(
                RemoteUnavailable,
                "no instance in {mirror} is available: {unhealthy} unhealthy, {disabled} disabled \
                 there or by `nacre site disable`, {weightless} with weight 0",
                mirror,
                unhealthy,
                disabled,
                weightless
            );
            return fail("unavailable", reason);
        }

        let local = BTreeSet::from_iter(self.own.iter().map(|it| (it.ip(), it.port())));
        let remote = available(all).filter(|it| !local.contains(&(it.ip(), it.port())));
        let remote = Vec::from_iter(remote);
        if remote.is_empty() {
            let reason = reason!(
                SameInstances,
                "{mirror} has only the addresses of the local providers",
                mirror
            );
            return fail("same-instances", reason);
        }
        Ok(remote)
    }

    /// Clients can move to any node, so every node must be reading the origin.
    fn check_mirror_state(&self, mirror: &str) -> CheckResult {
        let found = self.evidence.sites.mirrors.iter().find(|it| it.namespace_id == mirror);
        let Some(found) = found.filter(|it| !it.nodes.is_empty()) else {
            return unknown(
                "stale-mirror",
                reason!(MirrorStarting, "{mirror} is starting", mirror),
            );
        };

        let mut result = Ok(());
        for status in &found.nodes {
            let describe = |code, state: &str| {
                let node = if status.node.is_empty() { "this node" } else { &status.node };
                let text = format!("{mirror} is {state} on {node}: {}", status.last_error);
                let reason = Reason::new(code, text.trim_end_matches(": ").to_owned())
                    .with_argument("mirror", &mirror)
                    .with_argument("node", &status.node);
                Reason { cause: status.coded_last_error.clone().map(Box::new), ..reason }
            };

            if status.state == "stale" {
                return fail("stale-mirror", describe(ReasonCode::MirrorStale, "stale"));
            }
            if status.server.is_empty() || status.age_ms.is_none_or(|it| it > CONFIRMED_AGE_MS_MAX)
            {
                let reason = describe(ReasonCode::MirrorWaiting, "waiting for its origin");
                result = unknown("stale-mirror", reason);
            }
        }
        result
    }

    fn check_clusters(&self, hosts: &[&Host]) -> CheckResult {
        let remote = BTreeSet::from_iter(hosts.iter().map(|it| it.cluster()));
        for clusters in self.clusters {
            let filter = Filter { clusters: Some(clusters.as_str().into()), healthy_only: false };
            if !remote.iter().any(|it| filter.selects_cluster(it)) {
                let selected = format!("{clusters:.128}");
                let offered = format!("{:.128}", Vec::from_iter(remote).join(","));
                let reason = reason!(
                    ClusterMismatch,
                    "clients select the cluster {selected}, but the other site has only \
                     {offered}: use --rename-cluster on the mirror",
                    selected,
                    offered
                );
                return fail("cluster", reason);
            }
        }
        Ok(())
    }

    /// Persistent instances stay registered when their providers stop.
    fn check_local_removal(&self) -> CheckResult {
        let entry = self.evidence.tables.services().get(self.key);
        let threshold = entry.and_then(|it| Some(it.explicit.as_ref()?.settings.protect_threshold));
        let stays = |it: &Host| it.enabled() && !it.ephemeral() && !it.is_from_kubernetes();
        if threshold.is_some_and(|it| it > 0.0) && self.own.iter().any(stays) {
            let reason = reason!(
                ProtectionThreshold,
                "the protection threshold would report the stopped persistent instances as \
                 healthy: set it to 0"
            );
            return fail("protection", reason);
        }

        if self.evidence.usage.unchecked.contains(self.key.grouped()) {
            let reason = reason!(
                InstanceUnchecked,
                "a local persistent instance has no health check, so it is used until it is \
                 deregistered"
            );
            return unknown("unchecked", reason);
        }
        Ok(())
    }
}
