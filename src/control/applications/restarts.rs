//! Which listeners of some configs have started since those changed.

use super::departures;
use super::dependencies::namespaces_of;
use super::list::{JOB, ROWS_MAX, load_view};
use super::starts::{InstanceHistory, LOOKBACK_MS, count_starts, examined_instances};
use crate::caller::Caller;
use crate::context::Context;
use crate::processes::fleet::ConfigId;
use crate::processes::grouping::Process;
use crate::processes::view::View;
use crate::timeline::queries::fetch_registrations;
use nacre_messages::applications::{ProcessStart, RestartReport, StartCounts, StartStatus};
use nacre_messages::verdict::Verdict;
use nacre_node::jobs;
use nacre_runtime::executor::run_blocking;
use nacre_shards::key::{ConfigKey, ConfigName};
use nacre_shards::message::result::CallError;
use nacre_types::ResourceName;
use std::collections::{BTreeMap, BTreeSet};

/// Without a readable timeline, the history is empty and proves nothing.
pub(super) async fn load_history(
    cx: &Context,
    services: BTreeSet<ResourceName>,
    since: u64,
) -> InstanceHistory {
    match fetch_registrations(cx, services, since.saturating_sub(LOOKBACK_MS)).await {
        Some((from, records)) => run_blocking(move || InstanceHistory::new(from, records)).await,
        None => InstanceHistory::default(),
    }
}

/// The services whose history may matter, because a client has connected since that time.
pub(super) fn examined_services<'a>(
    view: &'a View,
    processes: impl Iterator<Item = &'a Process>,
    since: u64,
) -> BTreeSet<ResourceName> {
    let newer = processes
        .filter(|it| view.clients(it).any(|it| it.connected_ms.is_none_or(|ms| ms >= since)));
    newer
        .flat_map(|it| examined_instances(&view.survey.fleet, it))
        .map(|(service, _)| service.clone())
        .collect()
}

/// What a config without listeners means for the verdict. Processes may have read it only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnusedConfigs {
    Unknown,
    Ignored,
}

/// Reports on the listeners of the configs, also through links. The caller must be permitted to
/// read the configs; listeners that it may not see are only counted.
pub async fn report(
    cx: &Context,
    caller: &dyn Caller,
    configs: Vec<ConfigKey>,
    since: u64,
    unused: UnusedConfigs,
) -> Result<RestartReport, CallError> {
    let mut labels = BTreeMap::new();
    for config in configs {
        let label = format!("{}/{}", config.name().group, config.name().data_id);
        for key in cx.tables.served_names(config) {
            let ConfigName { namespace, group, data_id } = key.name();
            labels.insert(ResourceName::new(namespace, group, data_id), label.clone());
        }
    }
    let names = BTreeSet::from_iter(labels.keys().cloned());
    let view = load_view(cx, caller, namespaces_of(&names)).await?;

    // After the survey, so that a connection that closes during it is not missed.
    let (returning_ms, silent) = departures::remaining_ms(cx, Vec::from_iter(names)).await?;

    let select = move || {
        let audience = Audience::new(view, &labels);
        let listening =
            audience.view.survey.processes.iter().filter(|it| audience.config_of(it).is_some());
        (examined_services(&audience.view, listening, since), audience)
    };
    let (services, audience) = jobs::run(JOB, select).await?;

    let history = load_history(cx, services, since).await;
    let mut report = jobs::run(JOB, move || audience.to_report(&history, since)).await?;

    report.coverage.add_silent(silent);
    decide(&mut report, unused, returning_ms);
    Ok(report)
}

/// `returning_ms` is the time for which a listener that has just left may still return.
fn decide(report: &mut RestartReport, unused: UnusedConfigs, returning_ms: u64) {
    let is_complete = report.coverage.gaps().is_empty()
        && (report.unused_configs.is_empty() || unused == UnusedConfigs::Ignored);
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

struct Audience {
    view: View,
    configs: BTreeSet<ConfigId>,
    unused_configs: Vec<String>,
}

impl Audience {
    /// `labels` has the changed config that each name serves.
    fn new(view: View, labels: &BTreeMap<ResourceName, String>) -> Self {
        let ids = 0..view.survey.fleet.configs.len();
        let configs = BTreeSet::from_iter(ids.filter(|id| labels.contains_key(view.config(*id))));

        let mut unused = BTreeSet::from_iter(labels.values());
        for id in &configs {
            unused.remove(&labels[view.config(*id)]);
        }
        Self { view, configs, unused_configs: unused.into_iter().cloned().collect() }
    }

    /// One of the configs that the process listens to.
    fn config_of(&self, process: &Process) -> Option<ConfigId> {
        self.view
            .clients(process)
            .flat_map(|it| &it.listens)
            .copied()
            .find(|id| self.configs.contains(id))
    }

    /// Returns each affected process with one of its configs, a status and a count.
    fn assess(
        &self,
        history: &InstanceHistory,
        since: u64,
    ) -> Vec<(&Process, ConfigId, StartStatus, usize)> {
        let survey = &self.view.survey;
        let mut found = Vec::new();
        let mut applications = BTreeMap::new();
        let mut ambiguous_hosts = BTreeSet::new();
        for process in &survey.processes {
            let Some(config) = self.config_of(process) else { continue };
            let listeners = self
                .view
                .clients(process)
                .filter(|it| it.listens.iter().any(|id| self.configs.contains(id)));
            let counts =
                count_starts(&survey.fleet, process, &Vec::from_iter(listeners), history, since);
            found
                .extend(counts.into_iter().map(|(status, count)| (process, config, status, count)));

            ambiguous_hosts.extend((!process.is_named()).then_some(&process.address));
            if let Some(name) = process.name() {
                applications.insert((&self.view.config(config).namespace, &name.text), config);
            }
        }

        // A process of the same application that listens to nothing may have lost its connection.
        for process in survey.processes.iter().filter(|it| !ambiguous_hosts.contains(&it.address)) {
            let listening = self.view.clients(process).filter(|it| !it.listens.is_empty()).count();
            if listening < process.count
                && let Some(name) = process.name()
                && let Some((service, _)) = examined_instances(&survey.fleet, process).next()
                && let Some(config) = applications.get(&(&service.namespace, &name.text))
            {
                found.push((process, *config, StartStatus::Unknown, process.count - listening));
            }
        }
        found
    }

    /// The verdict is left unknown.
    fn to_report(&self, history: &InstanceHistory, since: u64) -> RestartReport {
        let mut counts = StartCounts::default();
        let mut visible = BTreeMap::<_, usize>::new();
        for (process, config, status, count) in self.assess(history, since) {
            counts.add(status, count);
            if self.view.may_see_config(config) {
                let application = self.view.name(process).map(|(name, _)| name);
                let key =
                    (status, &self.view.config(config).namespace, application, &process.address);
                *visible.entry(key).or_default() += count;
            }
        }

        let mut coverage = self.view.survey.coverage.clone();
        coverage.reconnecting |= self.view.survey.node_started_ms > Some(since);

        let rows = visible.into_iter().take(ROWS_MAX).map(
            |((status, namespace, application, address), count)| ProcessStart {
                status,
                namespace_id: namespace.clone(),
                application: application.map(str::to_owned),
                address: address.clone(),
                count,
            },
        );
        RestartReport {
            verdict: Verdict::Unknown,
            retry_after_ms: None,
            since,
            reverted_by: None,
            counts,
            rows: rows.collect(),
            unused_configs: self.unused_configs.clone(),
            coverage,
        }
    }
}
