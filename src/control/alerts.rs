//! Samples all services, for their metrics and to find the degraded ones. Whether a service is down
//! is not decided here, but read from the table of outages.

mod baselines;
mod sample;
#[cfg(test)]
mod tests;

use crate::context::Context;
use crate::timeline::outages::state::OutageState;
use arc_swap::ArcSwap;
use baselines::Baselines;
use futures_lite::future::BoxedLocal;
use nacre_node::hooks::ServiceAlertSettings;
use nacre_node::telemetry::shared_counter::{GaugeFamily, MetricSource, SharedCounter};
use nacre_runtime::executor::{run_blocking, tick};
use nacre_shards::key::ServiceKey;
use nacre_shards::naming::fuzzy::MatchableName as _;
use nacre_timeline::outages::notifier::Shortfalls;
use nacre_timeline::outages::{Outages, State};
use sample::{Sample, take_sample};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The source of the per-service metrics.
#[derive(Debug, Default)]
pub struct ServiceAvailability {
    gauges: ArcSwap<Vec<GaugeFamily>>,
}

impl MetricSource for ServiceAvailability {
    fn counters(&self) -> Vec<&SharedCounter> {
        Vec::new()
    }

    fn gauges(&self) -> Vec<GaugeFamily> {
        self.gauges.load().to_vec()
    }
}

/// Samples the services, if the settings need that.
pub fn watch_services(cx: Context) -> BoxedLocal<()> {
    Box::pin(async move {
        let is_needed = |it: &ServiceAlertSettings| it.metrics_max > 0 || it.loss_percent < 100;
        let Some(settings) = cx.plugins.service_alerts.filter(is_needed) else { return };
        let mut baselines = Baselines::default();

        loop {
            tick(Duration::from_millis(settings.interval_ms())).await;
            let sample = take_sample(&cx).await.unwrap_or_default();
            let metrics = cx.state::<ServiceAvailability>();
            let outages = cx.state::<OutageState>();

            // The work grows with the number of services, so it must not run on a core.
            baselines = run_blocking(move || {
                let (shortfalls, gauges) =
                    evaluate(&mut baselines, &sample, &outages.table(), settings);
                outages.shortfalls.store(Arc::new(shortfalls));
                metrics.gauges.store(Arc::new(gauges));
                baselines
            })
            .await;
        }
    })
}

fn evaluate(
    baselines: &mut Baselines,
    sample: &Sample,
    outages: &Outages,
    settings: ServiceAlertSettings,
) -> (Shortfalls, Vec<GaugeFamily>) {
    if !sample.is_complete {
        return Default::default();
    }

    let (shortfalls, unwatched) = baselines.update(sample, settings);
    let mut exported = Vec::new();
    if settings.metrics_max > 0 {
        exported = list_services(baselines, sample, outages);
    }

    let unexported = exported.len().saturating_sub(settings.metrics_max);
    exported.truncate(settings.metrics_max);
    (shortfalls, gauges(sample, outages, &exported, [unwatched, unexported]))
}

/// Returns the services that should have metrics, first those that are down.
fn list_services(baselines: &Baselines, sample: &Sample, outages: &Outages) -> Vec<ServiceKey> {
    let down = outages.services.iter().map(|it| it.name());
    let down =
        down.filter_map(|[namespace, group, name]| ServiceKey::new(namespace, group, name).ok());

    let provided = sample.services.iter().filter(|(_, it)| it.instances > 0).map(|(key, _)| key);
    let mut others = BTreeSet::from_iter(provided.chain(baselines.services()));
    others.retain(|it| outages.find(it.parts()).is_none() && !outages.is_dismissed(it.parts()));

    down.chain(others.into_iter().cloned()).collect()
}

/// A dead service has subscribers exactly while it is down, which the alert rule relies on.
fn count_subscribers(sample: &Sample, outages: &Outages, service: &ServiceKey) -> u64 {
    match outages.record_of(service.parts()) {
        Some(outage) if outage.state == State::Unneeded => 0,
        Some(outage) if outage.has_lost_subscribers => outage.subscribers.count,
        _ => sample.get(service).subscribers,
    }
}

fn gauges(
    sample: &Sample,
    outages: &Outages,
    services: &[ServiceKey],
    omitted: [usize; 2],
) -> Vec<GaugeFamily> {
    // Prometheus on Kubernetes gives its targets the labels `namespace` and `service`.
    const LABELS: [&str; 3] = ["namespace_id", "group_name", "service_name"];
    let labels = |name: &ServiceKey| LABELS.into_iter().zip(name.parts().map(Into::into)).collect();
    let omitted = ["alerts", "metrics"].into_iter().zip(omitted);

    let mut families = vec![
        GaugeFamily {
            name: "nacre_service_available_instances",
            help: "A service's own instances that are healthy and enabled, with a weight above 0",
            series: services
                .iter()
                .map(|it| (labels(it), sample.get(it).available.into()))
                .collect(),
        },
        GaugeFamily {
            name: "nacre_service_subscribers",
            help: "A service's subscribers on this node, including those of links",
            series: services
                .iter()
                .map(|it| (labels(it), count_subscribers(sample, outages, it)))
                .collect(),
        },
        GaugeFamily {
            name: "nacre_services_omitted",
            help: "Services beyond the limit of service alerts or of per-service metrics",
            series: omitted
                .map(|(from, count)| (vec![("from", from.into())], count as u64))
                .collect(),
        },
    ];
    families.retain(|family| !family.series.is_empty());
    families
}
