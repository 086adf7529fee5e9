//! Which processes have had the old content of some configs, and whether each is known to be gone.
//!
//! A process holds a config if it listens to it, or has read it. It is free of the old content if
//! it has started since the change, with the new one. A holder without a connection is gone only
//! once its SDK has had the time to return.

#[cfg(test)]
mod simulation;

use super::contents::ExpectedContent;
use super::list::{JOB, ROWS_MAX};
use super::starts::count_starts;
use crate::caller::Caller;
use crate::context::Context;
use crate::processes::fleet::{Client, ConfigId, HeldCopy};
use crate::processes::grouping::Process;
use crate::processes::survey::survey_copies;
use crate::processes::view::View;
use nacre_messages::applications::{ProcessStart, RestartReport, StartCounts, StartStatus};
use nacre_messages::verdict::Verdict;
use nacre_node::jobs;
use nacre_shards::absences::ExpectedReturns;
use nacre_shards::key::ConfigName;
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};

/// The most names in [`RestartReport::reconnected`].
const RECONNECTED_MAX: usize = 50;

/// What the user knows, and nacre cannot.
#[derive(Debug, Clone, Copy, Default)]
pub struct Assumptions {
    /// No process has read the configs that have no holder.
    pub ignores_unused: bool,
    /// No process has read the configs before a reconnect, unless it listens to them.
    pub ignores_reconnected: bool,
}

/// Reports on the holders of the configs, also through links. The caller must be permitted to read
/// the configs; processes that it may not see are only counted.
pub async fn report(
    cx: &Context,
    caller: &dyn Caller,
    configs: Vec<ExpectedContent>,
    since: u64,
    assumptions: Assumptions,
) -> Result<RestartReport, CallError> {
    let mut expected = BTreeMap::new();
    for config in configs {
        for key in cx.tables.served_names(config.key.clone()) {
            let ConfigName { namespace, group, data_id } = key.name();
            expected.insert(ResourceName::new(namespace, group, data_id), config.clone());
        }
    }

    let survey = Box::pin(survey_copies(cx, expected.keys().cloned().collect())).await?;
    let view = View::new(survey, &|it| caller.may_see_clients_of(it)).await;
    let now_ms = cx.now().unix_ms;
    let build = move || Audience::new(view, &expected, since, assumptions).to_report(now_ms);
    Ok(jobs::run(JOB, build).await?)
}

/// Some processes with one of their configs.
struct Assessment<'a> {
    process: &'a Process,
    config: ConfigId,
    status: StartStatus,
    count: usize,
    has_other_content: bool,
}

struct Audience {
    view: View,
    configs: BTreeMap<ConfigId, ExpectedContent>,
    unused_configs: Vec<String>,
    since: u64,
    assumptions: Assumptions,
}

impl Audience {
    /// `expected` has the changed config that each name serves.
    fn new(
        view: View,
        expected: &BTreeMap<ResourceName, ExpectedContent>,
        since: u64,
        assumptions: Assumptions,
    ) -> Self {
        let ids = 0..view.survey.fleet.configs.len();
        let configs = ids.filter_map(|id| Some((id, expected.get(view.config(id))?.clone())));
        let configs = BTreeMap::from_iter(configs);

        let mut unused = BTreeSet::from_iter(expected.values().map(|it| &it.key));
        for config in configs.values() {
            unused.remove(&config.key);
        }
        let names = unused.into_iter().map(|key| key.name());
        let labels = BTreeSet::from_iter(names.map(|it| format!("{}/{}", it.group, it.data_id)));
        Self { view, configs, unused_configs: Vec::from_iter(labels), since, assumptions }
    }

    fn returns(&self) -> ExpectedReturns {
        let [holders, others] = self.view.survey.returns;
        if self.assumptions.ignores_reconnected { holders } else { holders.merge(others) }
    }

    /// Whether a client that looks started is known to have started, with the change.
    fn has_content(&self, holder: &Client) -> bool {
        let may_have_returned = self.returns().pause_ms > 0
            && holder.is_start_ambiguous
            && !self.assumptions.ignores_reconnected;
        // Without a read, it may have taken a copy from its disk.
        let has_read = |copy: &HeldCopy| copy.first.is_some() || copy.latest == Some(0);

        !may_have_returned && holder.copies.iter().all(has_read) && !self.has_other_content(holder)
    }

    fn has_other_content(&self, holder: &Client) -> bool {
        let mut copies = holder.copies.iter();
        copies.any(|copy| self.configs.get(&copy.config).is_some_and(|it| it.differs_from(copy)))
    }

    fn assess(&self) -> Vec<Assessment<'_>> {
        let survey = &self.view.survey;
        let mut found = Vec::new();
        let mut applications = BTreeMap::new();
        let mut ambiguous_hosts = BTreeSet::new();
        for process in &survey.processes {
            let holders =
                Vec::from_iter(self.view.clients(process).filter(|it| !it.copies.is_empty()));
            let Some(config) = holders.first().map(|it| it.copies[0].config) else { continue };
            let differs = holders.iter().any(|it| self.has_other_content(it));
            let has_content = |it: &Client| self.has_content(it);
            for (status, count) in
                count_starts(&survey.fleet, process, &holders, self.since, &has_content)
            {
                let has_other_content = differs && status == StartStatus::Unknown;
                found.push(Assessment { process, config, status, count, has_other_content });
            }

            ambiguous_hosts.extend((!process.is_named()).then_some(&process.address));
            if let Some(name) = process.name() {
                applications.insert((&self.view.config(config).namespace, &name.text), config);
            }
        }

        // A process of the same application that uses no config may have lost its connection.
        for process in survey.processes.iter().filter(|it| !ambiguous_hosts.contains(&it.address)) {
            let clients = || self.view.clients(process);
            let using = clients().filter(|it| it.has_started || !it.listens.is_empty()).count();
            if using < process.count
                && let Some(name) = process.name()
                && let Some(service) = clients().flat_map(Client::registers).next()
                && let Some(config) =
                    applications.get(&(&self.view.service(service).namespace, &name.text))
            {
                found.push(Assessment {
                    process,
                    config: *config,
                    status: StartStatus::Unknown,
                    count: process.count - using,
                    has_other_content: false,
                });
            }
        }
        found
    }

    /// The number of the other connections that may have read the configs, and their visible names.
    fn reconnected(&self) -> (usize, Vec<String>) {
        let (mut count, mut names) = (0, BTreeSet::new());
        for process in &self.view.survey.processes {
            let clients = self.view.clients(process);
            for client in clients.filter(|it| it.has_unknown_reads && it.copies.is_empty()) {
                count += 1;
                let mut configs = client
                    .listens
                    .iter()
                    .chain(self.configs.keys().filter(|_| client.listens.is_empty()));
                if configs.any(|id| self.view.may_see_config(*id)) {
                    names.insert(
                        self.view.name(process).map_or(&*process.address, |(name, _)| name),
                    );
                }
            }
        }
        (count, names.into_iter().take(RECONNECTED_MAX).map(str::to_owned).collect())
    }

    /// For how much longer a holder that has no connection may return. A proxy may have kept it out
    /// until the oldest of the present holders got through.
    fn returning_ms(&self, now_ms: u64) -> u64 {
        let ExpectedReturns { wait_ms, pause_ms } = self.returns();
        let holders = self.view.survey.fleet.clients.iter().filter(|it| !it.copies.is_empty());
        let reachable_ms = holders.filter_map(|it| it.connected_ms).min().unwrap_or(now_ms);
        wait_ms.max(pause_ms.saturating_sub(now_ms.saturating_sub(reachable_ms)))
    }

    fn to_report(&self, now_ms: u64) -> RestartReport {
        let mut counts = StartCounts::default();
        let mut visible = BTreeMap::<_, usize>::new();
        for Assessment { process, config, status, count, has_other_content } in self.assess() {
            counts.add(status, count);
            if self.view.may_see_config(config) {
                let application = self.view.name(process).map(|(name, _)| name);
                let namespace = &self.view.config(config).namespace;
                let key = (status, namespace, application, &process.address, has_other_content);
                *visible.entry(key).or_default() += count;
            }
        }

        let rows = visible.into_iter().take(ROWS_MAX).map(
            |((status, namespace, application, address, has_other_content), count)| ProcessStart {
                status,
                namespace_id: namespace.clone(),
                application: application.map(str::to_owned),
                address: address.clone(),
                count,
                has_other_content,
            },
        );
        let (reconnected_count, reconnected) = self.reconnected();
        let mut report = RestartReport {
            verdict: Verdict::Unknown,
            retry_after_ms: None,
            since: self.since,
            reverted_by: None,
            overwritten_configs: Vec::new(),
            counts,
            rows: rows.collect(),
            unused_configs: self.unused_configs.clone(),
            reconnected_count,
            reconnected,
            coverage: self.view.survey.coverage.clone(),
        };
        decide(&mut report, self.assumptions, self.returning_ms(now_ms));
        report
    }
}

fn decide(report: &mut RestartReport, assumptions: Assumptions, returning_ms: u64) {
    let is_complete = report.coverage.gaps().is_empty()
        && (report.unused_configs.is_empty() || assumptions.ignores_unused)
        && (report.reconnected_count == 0 || assumptions.ignores_reconnected);
    report.verdict = match report.counts {
        StartCounts { not_started: 1.., .. } => Verdict::No,
        StartCounts { started: 1.., unknown: 0, .. } if is_complete => Verdict::Yes,
        _ => Verdict::Unknown,
    };

    if report.verdict == Verdict::Yes && returning_ms > 0 {
        report.verdict = Verdict::Unknown;
        report.coverage.reconnecting = true;
        report.retry_after_ms = Some(returning_ms);
    }
}
