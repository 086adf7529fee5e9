//! The metrics of Nacos (`ops.md` 10), which published dashboards use.
//!
//! Some of these metrics duplicate nacre's own. Metrics of components that this server lacks
//! (certain queues) are 0. Misleading ones are omitted: `jvm_*`, data sources, top lists.

use super::{
    CONNECTION_GAUGES, Labels, MetricsPage, Scrape, to_seconds, write_counter, write_gauge,
    write_timer,
};
use crate::telemetry::counter::{Counter, Gauge};
use crate::telemetry::request::{self, OUTCOMES};
use nacre_proto::request::Kind;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use std::fmt;

/// One `nacos_monitor` sample: (module, name, value).
type MonitorValue = (&'static str, &'static str, f64);

/// The metrics label of Nacos' gRPC thread pool. nacre has no such pool and reports its cores.
const EXECUTOR: &str = "grpcSdkServer";

pub(super) fn write_nacos_metrics(scrape: &Scrape, out: &mut DescriptorEncoder) -> fmt::Result {
    scrape.write_nacos_monitor(out)?;
    scrape.write_nacos_timers(out)?;
    scrape.write_nacos_exceptions(out)?;
    scrape.write_executor_gauges(out)?;
    match scrape.page {
        MetricsPage::Conformant => Ok(()),
        MetricsPage::Full => {
            scrape.write_server_requests(out)?;
            scrape.write_summaries(out)
        }
    }
}

impl Scrape {
    fn write_nacos_monitor(&self, out: &mut DescriptorEncoder) -> fmt::Result {
        let help = "Values of Nacos' dashboards, by module and name";
        let mut metric = out.encode_descriptor("nacos_monitor", help, None, MetricType::Gauge)?;
        for (module, name, value) in
            self.naming_monitor_values().into_iter().chain(self.non_naming_monitor_values())
        {
            write_gauge(&mut metric, &[("module", module), ("name", name)], value)?;
        }
        for (name, help, old, new) in [
            ("nacos_naming_subscriber", "Subscriptions", Gauge::Pollers, Gauge::Subscribers),
            (
                "nacos_naming_publisher",
                "Clients with registered instances",
                Gauge::HeartbeatInstances,
                Gauge::Publishers,
            ),
            ("nacos_config_subscriber", "Listeners", Gauge::LongPolls, Gauge::Listeners),
        ] {
            let mut metric = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
            write_gauge(&mut metric, &[("version", "v1")], self.metrics.gauge(old))?;
            write_gauge(&mut metric, &[("version", "v2")], self.metrics.gauge(new))?;
        }
        Ok(())
    }

    fn naming_monitor_values(&self) -> Vec<MonitorValue> {
        let gauge = |gauge| self.metrics.gauge(gauge) as f64;
        let counter = |counter| self.metrics.counter(counter) as f64;
        let (costs, cost_us, cost_max_us) = self.metrics.push_ack_latency();
        let milliseconds = |us: u64| us as f64 / 1_000.0;
        let average = if costs == 0 { 0.0 } else { milliseconds(cost_us) / costs as f64 };
        let services = gauge(Gauge::Services);
        let values = [
            ("serviceCount", services),
            // The oldest dashboards use this name for `serviceCount`.
            ("domCount", services),
            ("ipCount", gauge(Gauge::Instances)),
            ("subscriberCount", gauge(Gauge::Subscribers)),
            ("leaderStatus", gauge(Gauge::RaftLeader)),
            ("mysqlHealthCheck", counter(Counter::ProbesQuery)),
            ("httpHealthCheck", counter(Counter::ProbesRequest)),
            ("tcpHealthCheck", counter(Counter::ProbesConnect)),
            ("pushPendingTaskCount", gauge(Gauge::PushesPending)),
            ("serviceSubscribedEventQueueSize", 0.0),
            ("serviceChangedEventQueueSize", 0.0),
            ("totalPush", counter(Counter::PushAcknowledged)),
            ("failedPush", counter(Counter::PushFailed)),
            ("emptyPush", counter(Counter::PushEmpty)),
            ("totalPushCountForAvg", costs as f64),
            ("totalPushCostForAvg", milliseconds(cost_us)),
            ("avgPushCost", average),
            ("maxPushCost", milliseconds(cost_max_us)),
        ];
        values.map(|(name, value)| ("naming", name, value)).into()
    }

    fn non_naming_monitor_values(&self) -> Vec<MonitorValue> {
        let gauge = |gauge| self.metrics.gauge(gauge) as f64;
        let counter = |counter| self.metrics.counter(counter) as f64;
        let config = [
            ("configCount", gauge(Gauge::Configs)),
            ("getConfig", counter(Counter::ConfigQueries)),
            ("publish", counter(Counter::ConfigPublishes)),
            ("longPolling", gauge(Gauge::LongPolls)),
            ("notifyTask", 0.0),
            ("notifyClientTask", gauge(Gauge::NotificationsPending)),
            ("dumpTask", gauge(Gauge::StoreQueueItems)),
            ("fuzzySearch", 0.0),
        ];
        let (acquired, released) = (counter(Counter::LockAcquired), counter(Counter::LockReleased));
        let lock = [
            ("grpcLockTotal", acquired + counter(Counter::LockBusy)),
            ("grpcLockSuccess", acquired),
            ("grpcUnLockTotal", released + counter(Counter::LockNotHeld)),
            ("grpcUnLockSuccess", released),
            ("aliveLockCount", gauge(Gauge::LocksHeld)),
        ];
        let [naming, config_clients, ai, locks, ..] = CONNECTION_GAUGES.map(gauge);
        let mut values: Vec<MonitorValue> =
            config.map(|(name, value)| ("config", name, value)).into();
        values.extend(lock.map(|(name, value)| ("lock", name, value)));
        values.push(("core", "longConnection", CONNECTION_GAUGES.map(gauge).iter().sum()));
        for (module, connections) in
            [("naming", naming), ("config", config_clients), ("ai", ai), ("lock", locks)]
        {
            values.push((module, "longConnection", connections));
        }
        values
    }

    /// Writes Nacos' config and lock timers. `dumpRt` reports the Raft log's fsync time; `notifyRt`
    /// is not measured.
    fn write_nacos_timers(&self, out: &mut DescriptorEncoder) -> fmt::Result {
        let help = "Duration of config operations over gRPC";
        let mut metric =
            out.encode_descriptor("nacos_timer_seconds", help, None, MetricType::Histogram)?;
        let dumped = self.metrics.counter(Counter::StoreFsyncs);
        let dumping_us = self.metrics.counter(Counter::StoreFsyncMicroseconds);
        let written =
            [Kind::ConfigPublish, Kind::ConfigRemove].map(|kind| self.request_count_and_time(kind));
        for (module, name, (count, sum_us)) in [
            ("config", "readConfigRt", self.request_count_and_time(Kind::ConfigQuery)),
            ("config", "writeConfigRt", (written[0].0 + written[1].0, written[0].1 + written[1].1)),
            ("config", "notifyRt", (0, 0)),
            ("config", "dumpRt", (dumped, dumping_us)),
            ("lock", "lockHandlerRt", self.request_count_and_time(Kind::Lock)),
        ] {
            let labels: Labels = &[("module", module), ("name", name)];
            write_timer(&mut metric, labels, sum_us, count)?;
        }
        let (name, help) = ("nacos_timer_seconds_max", "Maximum over the last 1 to 2 minutes");
        let mut metric = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        let writes =
            [Kind::ConfigPublish, Kind::ConfigRemove].map(|kind| self.metrics.max_latency_us(kind));
        for (name, max_us) in [
            ("readConfigRt", self.metrics.max_latency_us(Kind::ConfigQuery)),
            ("writeConfigRt", writes[0].max(writes[1])),
        ] {
            write_gauge(&mut metric, &[("module", "config"), ("name", name)], to_seconds(max_us))?;
        }
        Ok(())
    }

    fn request_count_and_time(&self, kind: Kind) -> (u64, u64) {
        let outcomes = (0..OUTCOMES).map(|column| self.metrics.outcome_totals(kind, column));
        outcomes.fold((0, 0), |(count, sum), (more, us)| (count + more, sum + us))
    }

    fn write_nacos_exceptions(&self, out: &mut DescriptorEncoder) -> fmt::Result {
        let help = "Errors, in Nacos' classes";
        let mut metric =
            out.encode_descriptor("nacos_exception", help, None, MetricType::Counter)?;
        let sum = |counters: &[Counter]| {
            counters.iter().map(|counters| self.metrics.counter(*counters)).sum::<u64>()
        };
        let unready = [
            Counter::StoreRefusedReadOnly,
            Counter::StoreRefusedLatched,
            Counter::StoreRefusedNoLeader,
            Counter::StoreInterrupted,
            Counter::DatabaseRefusedAway,
        ];
        let disk = [Counter::StoreRefusedReadOnly, Counter::StoreRefusedLatched];
        for (module, name, count) in [
            ("config", "illegalArgument", sum(&[Counter::RefusedParameter])),
            ("config", "nacos", sum(&[Counter::ConfigRefused])),
            ("config", "configNotify", sum(&[Counter::ConfigNotifyFailed])),
            ("config", "unhealth", 0),
            ("config", "db", sum(&unready)),
            ("naming", "disk", sum(&disk)),
            ("naming", "leaderSendBeatFailed", 0),
        ] {
            write_counter(&mut metric, &[("module", module), ("name", name)], count)?;
        }
        Ok(())
    }

    fn write_executor_gauges(&self, out: &mut DescriptorEncoder) -> fmt::Result {
        let help = "The cores, as Nacos' gRPC executor";
        let mut metric =
            out.encode_descriptor("grpc_server_executor", help, None, MetricType::Gauge)?;
        let cores = self.metrics.core_count() as f64;
        let started = self.metrics.counter(Counter::StreamsOpened) as f64;
        let waiting = self.metrics.gauge(Gauge::PendingCoreRequests) as f64;
        for (name, value) in [
            ("activeCount", cores.min(waiting)),
            ("poolSize", cores),
            ("corePoolSize", cores),
            ("maximumPoolSize", cores),
            ("inQueueTaskCount", waiting),
            ("taskCount", started),
            ("completedTaskCount", (started - waiting).max(0.0)),
        ] {
            let labels: Labels = &[("module", "core"), ("type", EXECUTOR), ("name", name)];
            write_gauge(&mut metric, labels, value)?;
        }
        Ok(())
    }

    /// Writes Nacos' gRPC request timer. Its camel-case labels break Prometheus' naming rules.
    fn write_server_requests(&self, out: &mut DescriptorEncoder) -> fmt::Result {
        let name = "grpc_server_requests_seconds";
        let help = "gRPC requests, by type and outcome";
        let mut metric = out.encode_descriptor(name, help, None, MetricType::Histogram)?;
        for kind in Kind::ALL {
            for column in 0..OUTCOMES {
                let (count, sum_us) = self.metrics.outcome_totals(kind, column);
                if count == 0 {
                    continue;
                }
                let labels: Labels = &[
                    ("requestClass", request::kind_labels(kind).class),
                    ("success", if column == 0 { "true" } else { "false" }),
                    ("errorCode", request::error_code_label(column)),
                    ("throwableClass", "None"),
                    ("module", request::kind_labels(kind).module),
                ];
                write_timer(&mut metric, labels, sum_us, count)?;
            }
        }
        let help = "Maximum gRPC request duration over the last 1 to 2 minutes, by type";
        let name = "grpc_server_requests_seconds_max";
        let mut metric = out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for kind in Kind::ALL {
            let max_us = self.metrics.max_latency_us(kind);
            if max_us > 0 {
                let tag = request::kind_labels(kind);
                let labels: Labels = &[("requestClass", tag.class), ("module", tag.module)];
                write_gauge(&mut metric, labels, to_seconds(max_us))?;
            }
        }
        Ok(())
    }

    /// Writes Nacos' Raft log counts, whose `_summary` suffix breaks Prometheus' naming rules.
    fn write_summaries(&self, out: &mut DescriptorEncoder) -> fmt::Result {
        let help = "Log entries applied, and reads from the leader";
        let name = "nacos_monitor_summary";
        let mut metric = out.encode_descriptor(name, help, None, MetricType::Histogram)?;
        for (name, count) in [
            ("raft_read_index_failed", 0),
            ("raft_read_from_leader", 0),
            ("raft_apply_log_timer", self.metrics.counter(Counter::StoreEntries)),
            ("raft_apply_read_timer", 0),
        ] {
            write_timer(&mut metric, &[("module", "core"), ("name", name)], 0, count)?;
        }
        Ok(())
    }
}
